roles: { finance: g_finance }
access:
  owners: [kim@example.com]
  agents: { "*": [agent:agent-1, agent:agent-2] }
withdraw_at: [review, manager_approval, prepare_payment, finance_approval]
units: { amount: EUR, payable: EUR, price: EUR }
actions:
  bank/transfer:
    proposed_in: prepare_payment
    made_in: pay
    valid_for: 7d
    amount: { at: /amount, currency: /currency }
    approvals: { finance_approval: { above: { EUR: 400 } } }
    require:
      /amount: { at_most: { path: steps.review.output.payable } }
      /currency: { equals: EUR }
    headline: "Transfer {/amount} to {/payee}"
    correctable: [/amount]
    success: { /status: { equals: booked } }
