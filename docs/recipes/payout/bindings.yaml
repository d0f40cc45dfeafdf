roles: { finance: g_finance }
key: invoice
tools:
  pay:
    bank/transfer:
      approval: finance_ok
      calls: 1
      required: true
      arguments: { invoice: inputs.invoice, amount: inputs.amount }
