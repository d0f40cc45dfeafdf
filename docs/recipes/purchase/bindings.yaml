roles: { finance: g_finance }
access: { agents: { "*": [agent:agent-1] } }
actions:
  shop/order:
    amount: { at: /price, currency: EUR }
    approvals: { finance_ok: { above: { EUR: 1000 } } }
    valid_for: 7d
    success: { /status: { equals: ordered } }
