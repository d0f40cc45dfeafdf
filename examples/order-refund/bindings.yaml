roles: { finance-approver: g_finance }
actions:
  shop/refund:
    amount: { at: /amount, currency: EUR }
    require:
      /order: { equals: { path: inputs.order } }
      /amount: { at_most: { EUR: 500 } }
    calls: 1
    valid_for: 7d
    headline: "Refund {/amount} to {/account}"
    correctable: [/amount]
    success: { /payment: { exists: true } }
    receipt: true
access:
  agents: { "*": [agent:agent-1, agent:assistant] }
