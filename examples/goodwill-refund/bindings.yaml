roles: { service-lead: g_requesters, finance-approver: g_finance }
actions:
  payments/refund:
    proposed_in: assess
    made_in: pay
    valid_for: 7d
    amount: { at: /amount, currency: /currency }
    approvals: { finance_approval: { above: { EUR: 100, USD: 100, GBP: 100 } } }
    require:
      /order: { equals: { path: inputs.orderId } }
      /currency: { equals: { path: inputs.currency } }
      /amount: { at_most: { path: inputs.amount } }
    headline: "Refund {/amount} for order {/order}"
    correctable: [/amount]
    show: { /amount: { title: Refund } }
    success: { /status: { equals: succeeded } }
gates:
  pay:
    - needs: finance_approval
      if: { steps.assess.output.cause: { not_equals: our_fault } }
access:
  agents: { "*": [agent:agent-1, agent:agent-2] }
