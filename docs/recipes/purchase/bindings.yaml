roles: { finance: g_finance }
actions:
  shop/order:
    approval_if: { /price: { above: 1000 } }
    valid_for: 7d
    show: { /price: { currency: EUR } }
