roles: { finance: g_finance }
key: invoice
actions:
  bank/transfer:
    calls: 1
    require:
      /invoice: { equals: { path: inputs.invoice } }
      /amount: { at_most: { path: inputs.amount } }
    show: { /amount: { currency: EUR } }
