roles: { service-lead: g_requesters, finance-approver: g_finance }
actions:
  payments/refund:
    proposed_in: assess
    approval: finance_approval
    made_in: pay
    valid_for: 7d
    approval_if: { /amount: { above: 100 } }
    require:
      /order: { equals: { path: inputs.orderId } }
      /currency: { equals: { path: inputs.currency } }
      /amount: { at_most: { path: inputs.amount } }
    show: { /amount: { title: Refund, currency: /currency } }
gates:
  pay:
    - needs: finance_approval
      if: { steps.assess.output.cause: { not_equals: our_fault } }
