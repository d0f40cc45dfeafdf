roles: { finance-approver: g_finance }
actions:
  shop/refund:
    require:
      /order: { equals: { path: inputs.order } }
      /amount: { at_most: 500 }
    calls: 1
    valid_for: 7d
    show: { /amount: { title: Refund, currency: EUR } }
    success: { /payment: { exists: true } }
    receipt: true
