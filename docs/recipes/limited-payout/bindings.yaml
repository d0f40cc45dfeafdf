roles: { finance: g_finance }
access: { agents: { "*": [agent:agent-1] } }
key: invoice
actions:
  bank/transfer:
    amount: { at: /amount, currency: EUR }
    calls: 1
    valid_for: 7d
    require:
      /invoice: { equals: { path: inputs.invoice } }
      /amount: { at_most: { path: inputs.amount } }
    success: { /status: { equals: booked } }
