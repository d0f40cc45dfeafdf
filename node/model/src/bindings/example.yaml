roles: { approver: g_finance }
escalations: g_ops  # helps the agents
key: invoice  # one open run for each value of this input
files: [pdf]  # inputs that are files
schedules:
  monthly: { cron: "0 6 1 * *", zone: Europe/Berlin, inputs: { invoice: rent }, overlap: false }
inbound:
  new:  # starts a run
    secret: shop  # a name in the settings of the server
    hmac: { header: X-Signature, id: X-Delivery }
    fields: { invoice: /number }
  paid:  # sends an event
    secret: bank
    sender: stripe
    if: { /type: { equals: invoice.paid } }  # ignores other deliveries
    event: payment_received
    key: /data/invoice
outbound:
  erp:
    url: https://erp.example.com/hook
    secret: erp
    when: [run_ended, step_escalated, work_opened]
access:
  starters: [group:g_staff, agent:scanner]
  owners: [hana@example.com, id:7f3a]
  readers: [group:g_hr]  # besides those with a part in a run
  agents: { check: [agent:checker], "*": [group:g_bots] }
four_eyes:  # who may not approve
  second_ok: { requester: true, approvers_of: [first_ok] }
gates:  # the approvals that a step needs
  paid:
    - needs: first_ok
    - { needs: second_ok, if: { inputs.amount: { above: 100 } } }
events: { payment_received: [webhook:paid] }  # the only senders
actions:  # calls that an agent proposes, a person approves, and a later step executes
  bank/transfer:
    proposed_in: check
    approvals: { first_ok: {} }  # always; a threshold is { above: { EUR: 100 } }
    made_in: pay
    valid_for: 7d  # after that, the approvers are asked again
    require: { /reference: { equals: { path: inputs.invoice } } }
    amount: { at: /cents, currency: EUR, minor_units: true }  # rules and the web UI then use ordinary money
    success: { /status: { equals: booked } }  # another answer is no payment
    limits: { month: { at_most: { EUR: 50000 }, per: month, zone: Europe/Berlin } }
    show: { /cents: { title: Betrag }, /due: { kind: time }, /payee: { name: { from: erp/find, id: id, text: name } } }
    headline: "Pay {/cents} to {/payee}"  # the sentence that approvers read first
    correctable: [/cents]  # the arguments that an approver may change
tools:  # the only tools of a step; others get none that write
  check: { erp/find: { writes: false }, erp/note: { calls: 2 } }
protected: true  # nobody alone weakens a rule, takes over an approval, or retries a call that is done
withdraw_at: [check, first_ok]  # the requester may cancel a run at these steps
one_by_one: [second_ok]  # never approved as one of several
titles: { process: Rechnung, steps: { first_ok: Freigabe }, roles: { approver: Finanzen }, fields: { amount: Betrag } }
units: { amount: EUR }
