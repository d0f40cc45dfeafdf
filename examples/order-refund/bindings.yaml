roles: { finance-approver: g_finance }
gates:
  pay: [{ needs: finance_ok }]
tools:
  assess: { shop/get_order: {} }
  pay:
    shop/refund:
      approval: finance_ok
      calls: 1
      required: true
      success: { /payment: { exists: true } }
      arguments:
        order: inputs.order
        amount: steps.assess.output.amount
        account: steps.assess.output.account
      free: [note]
receipts:
  pay:
    approval: finance_ok
    values:
      order: inputs.order
      amount: steps.assess.output.amount
      account: steps.assess.output.account
