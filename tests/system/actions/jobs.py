"""Does companies' jobs with vendors' own MCP servers, and compares the approval page with what their APIs get.

    jobs.py BINARY [JOB...]

`run` starts this in a network namespace that has only loopback. All keys are made up.
"""

import json
import os
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable
from pathlib import Path

import pages
import stripe_gateway
from apis import Apis
from support.bed import Bed
from support.client import Json
from support.launcher import wait_for
from support.stand_ins import Call

SERVERS = {
    "stripe": (["node_modules/@stripe/mcp/dist/index.js", "--tools=all"], {"STRIPE_SECRET_KEY": "sk_test_made_up"}),
    "paypal": (["paypal.mjs"], {}),
    "square": (["node_modules/square-mcp-server/dist/index.js"], {"ACCESS_TOKEN": "made-up"}),
    "xero": (["node_modules/@xeroapi/xero-mcp-server/dist/index.js"], {"XERO_CLIENT_BEARER_TOKEN": "made-up"}),
    "resend": (["node_modules/resend-mcp/dist/index.js"], {"RESEND_API_KEY": "re_made_up"}),
}
PROCESS = """
inputs: { total: number }
steps:
  - { id: prepare, agent: Propose the calls. }
  - { id: check, person: finance, approve: Do this?, on_reject: prepare }
  - { id: act, agent: Make the calls., output: { reply: string } }
  - { id: done, finish: done }
"""
XERO = (
    "xero/create-payment: { success: { text: { contains: created successfully } },"
    " show: { /amount: { currency: EUR } } }"
)
CAPTURE = "2GG279541U471931P"
PAYPAL = f"api.sandbox.paypal.com/v2/payments/captures/{CAPTURE}/refund"


class Job:
    """One process, with one worker."""

    def __init__(self, bed: Bed, apis: Apis, name: str) -> None:
        self.bed, self.apis, self.name = bed, apis, name.replace("_", "-")
        # By step: the calls of the model, and what it is told.
        self.calls: dict[str, list[Call]] = {}
        self.replies: dict[str, list[str]] = {}
        self.run = ""

    def model(self, task: Json, messages: list[Json]) -> list[Call] | Json:
        step = task["stepId"]
        if not messages and self.calls[step]:
            return self.calls[step]
        self.replies[step] = [message["content"] for message in messages if message["role"] == "tool"]
        return {"summary": "It is only €1.00.", "output": {"reply": "Done."} if step == "act" else {}}

    def start(self, *rules: str) -> None:
        self.bed.apply(self.name, PROCESS, f"actions: {{ {', '.join(rules)} }}")
        vendor = rules[0].split("/")[0]
        if vendor in SERVERS:
            (program, *options), keys = SERVERS[vendor]
            server = {
                "command": "node",
                "args": [f"{os.environ['VENDORS']}/{program}", *options],
                "env": keys | {"NODE_EXTRA_CA_CERTS": str(self.apis.certificate)},
            }
            (self.bed.folder / "mcp.json").write_text(json.dumps({"mcpServers": {vendor: server}}))
            self.bed.start_worker(f"--process={self.name}", *self.bed.model_options(self.model))

    def settled(self) -> Json:
        def view() -> Json | None:
            found: Json = self.bed.call("get_run", {"runId": self.run})
            return found if found["workItems"] or found["run"]["state"] == "ended" else None

        return wait_for("a work item, or the end", view)

    def approve(self, proposals: list[Call], later: list[Call] | None = None) -> list[pages.Shown]:
        """Returns what the page has shown. In the acting step, the model tries the `later` calls."""
        self.calls = {"prepare": proposals, "act": later or []}
        self.apis.writes.clear()
        self.run = self.bed.request_run({"process": self.name, "inputs": {"total": 48}})["run"]["id"]
        item, browser = self.settled()["workItems"][0], self.bed.browser("fin@example.com", "g_finance")
        form = pages.read_item(browser, self.run, item["id"])
        assert form and item["stepId"] == "check", item
        assert self.apis.writes == [], "a proposal was sent"
        pages.decide(browser, form, "approved")
        return form.actions()

    def writes(self) -> list[tuple[str, Json]]:
        view = self.settled()
        assert view["run"]["state"] == "ended", view["workItems"]
        return self.apis.writes

    def was_told(self, step: str, *parts: str) -> None:
        assert all(part in reply for part, reply in zip(parts, self.replies[step], strict=True)), self.replies[step]

    def check_refusal(self, call: Call) -> None:
        """A refusal of the API must reach a person, however the server reports it."""
        self.apis.refuses = True
        try:
            self.approve([call])
            assert self.settled()["workItems"][0]["escalation"]
        finally:
            self.apis.refuses = False
        assert self.bed.admin(f"/runs/{self.run}/actions")["actions"][0]["state"] in ("failed", "unknown")


def xero_call(invoice: str, amount: float) -> Call:
    return "xero__create-payment", {"invoiceId": invoice, "accountId": "bank", "amount": amount}


def xero_payments(job: Job) -> list[tuple[str, float]]:
    return [(body["Invoice"]["InvoiceID"], body["Amount"]) for _, body in job.writes()]


def a_xero_payment(job: Job) -> None:
    job.start(XERO)
    shown = job.approve([xero_call("INV-1", 48.5)])
    assert shown == [("xero/create-payment", {"/invoiceId": "INV-1", "/accountId": "bank", "/amount": "€48.50"})], shown
    assert xero_payments(job) == [("INV-1", 48.5)]
    job.check_refusal(xero_call("INV-2", 1))


def each_line_of_a_list(job: Job) -> None:
    job.start(XERO)
    lines = [(f"INV-{number}", number * 10) for number in range(1, 6)]
    calls = [xero_call(*line) for line in lines]
    shown = job.approve([*calls, calls[0]], later=[calls[1], xero_call("INV-9", 9000)])
    assert [(it["/invoiceId"], it["/amount"]) for _, it in shown] == [(name, f"€{amount}.00") for name, amount in lines]
    assert xero_payments(job) == lines
    job.was_told("act", "Do not make this call", "Do not make this call")


def a_merge_of_an_approved_commit(job: Job) -> None:
    def git(*arguments: str) -> str:
        command = ["git", "-C", str(job.bed.folder), "-c", "user.name=T", "-c", "user.email=t@example.com", *arguments]
        return subprocess.check_output(command, text=True).strip()

    git("init", "--quiet", "--initial-branch=main")
    git("commit", "--quiet", "--allow-empty", "--message=Start")
    approved = git("commit-tree", "-p", "main", "-m", "Change", "main^{tree}")
    git("branch", "change", approved)
    job.start("git/merge: {}")
    propose = (
        """"$QUORATE" call git/merge "{\\"commit\\": \\"$(git rev-parse change)\\"}"; echo '{"summary": "Ready."}'"""
    )
    job.bed.start_worker(f"--process={job.name}", "--step=prepare", "--", "sh", "-c", propose)
    assert job.approve([]) == [("git/merge", {"/commit": approved})]
    # Somebody pushes after the approval.
    git("branch", "--force", "change", git("commit-tree", "-p", approved, "-m", "Unseen", "main^{tree}"))
    merge = """"$QUORATE" actions make -- sh -c 'git merge --ff-only "$(cut -d\\" -f4)"'
echo '{"output": {"reply": "Merged."}, "summary": "Merged."}'"""
    job.bed.start_worker(f"--process={job.name}", "--step=act", "--", "sh", "-c", merge)
    assert job.writes() == [] and git("rev-parse", "main") == approved


def an_email(job: Job) -> None:
    job.start("resend/send-email: { success: { text: { contains: sent successfully } } }")
    text = "Liebe Frau Müller,\n\n" + "„Es tut uns leid“ <b>&amp;</b> 48,00 €. " * 200 + "Ende"
    mail = {"from": "shop@example.com", "to": ["mueller@example.com"], "subject": "Ihre Erstattung", "text": text}
    [(_, shown)] = job.approve([("resend__send-email", mail)])
    assert shown["/text"] == text and "mueller@example.com" in shown.values(), shown
    [(url, body)] = job.writes()
    assert url == "api.resend.com/emails" and body == mail | {"reply_to": []}, body
    job.check_refusal(("resend__send-email", mail))


def a_stripe_refund(job: Job) -> None:
    show = "show: { /amount: { title: Refund, currency: EUR, minor_units: true } }"
    job.start(f"stripe/create_refund: {{ {show}, success: {{ /status: {{ equals: succeeded }} }} }}")
    for cents, amount in [(4800, "€48.00"), (48, "€0.48")]:
        shown = job.approve([("stripe__create_refund", {"payment_intent": "pi_1", "amount": cents})])
        assert shown == [("stripe/create_refund", {"/payment_intent": "pi_1", "/amount": amount})], shown
        assert job.writes() == [("api.stripe.com/v1/refunds", {"payment_intent": "pi_1", "amount": str(cents)})]
    job.check_refusal(("stripe__create_refund", {"payment_intent": "pi_2", "amount": 1}))


def paypal_call(value: str, currency: str = "EUR") -> Call:
    return "paypal__create_refund", {"capture_id": CAPTURE, "amount": {"value": value, "currency_code": currency}}


def start_paypal(job: Job, require: str) -> None:
    show = "show: { /amount/value: { currency: /amount/currency_code } }"
    job.start(f"paypal/create_refund: {{ {show}, success: {{ /status: {{ equals: COMPLETED }} }}{require} }}")


def a_partial_paypal_refund(job: Job) -> None:
    start_paypal(job, "")
    [(_, shown)] = job.approve(
        [("paypal__create_refund", {"capture_id": CAPTURE, "amount.value": "12.50"}), paypal_call("12.50")]
    )
    job.was_told("prepare", "/amount.value is unknown", "proposed as action 1")
    assert shown == {"/capture_id": CAPTURE, "/amount/value": "€12.50", "/amount/currency_code": "EUR"}, shown
    assert job.writes() == [(PAYPAL, paypal_call("12.50")[1])]
    job.check_refusal(paypal_call("1.00"))


def only_in_euros(job: Job) -> None:
    start_paypal(job, ", require: { /amount/currency_code: { equals: EUR } }")
    job.approve([paypal_call("48.00", "USD"), ("paypal__create_refund", {"capture_id": CAPTURE}), paypal_call("48.00")])
    job.was_told("prepare", "Do not make this call", "Do not make this call", "proposed as action 1")
    assert job.writes() == [(PAYPAL, paypal_call("48.00")[1])]


def at_most_the_amount_of_the_order(job: Job) -> None:
    start_paypal(job, ", require: { /amount/value: { at_most: { path: inputs.total }, from_text: true } }")
    job.approve([paypal_call("48.01"), paypal_call("-1"), paypal_call("30.00"), paypal_call("18.00")])
    job.was_told("prepare", "Do not make this call", "Do not make this call", "as action 1", "as action 2")
    assert [body["amount"]["value"] for _, body in job.writes()] == ["30.00", "18.00"]


def a_square_refund_after_a_look_up(job: Job) -> None:
    rule = "reads_if: { /method: { one_of: [get, list] } }, key_argument: /request/idempotency_key"
    job.start(f"square/make_api_request: {{ {rule} }}")
    request = {"payment_id": "P1", "amount_money": {"amount": 4800, "currency": "EUR"}}
    look_up = ("square__make_api_request", {"service": "payments", "method": "get", "request": {"payment_id": "P1"}})
    refund = ("square__make_api_request", {"service": "refunds", "method": "payment", "request": request})
    [(_, shown)] = job.approve([look_up, refund])
    job.was_told("prepare", '"amount": 4800', "proposed as action 1")
    assert (shown["/method"], shown["/request/payment_id"]) == ("payment", "P1"), shown
    [(url, body)] = job.writes()
    assert url == "connect.squareup.com/v2/refunds" and body.pop("idempotency_key") and body == request, body
    job.check_refusal(refund)


def create_an_invoice_and_send_that_one(job: Job) -> None:
    job.start("paypal/create_invoice: { success: { /id: { exists: true } } }", "paypal/send_invoice: {}")
    invoice = {
        "detail": {"currency_code": "EUR"},
        "primary_recipients": [{"billing_info": {"email_address": "mueller@example.com"}}],
        "items": [{"name": "Repair", "quantity": "1", "unit_amount": {"currency_code": "EUR", "value": "48.00"}}],
    }
    send = ("paypal__send_invoice", {"invoice_id": {"$result": {"action": 1, "pointer": "/id"}}})
    shown = job.approve(
        [("paypal__create_invoice", invoice), send], [("paypal__send_invoice", {"invoice_id": "OTHER"})]
    )
    assert "action 1" in shown[1][1]["/invoice_id"], shown
    [(created, body), (sent, _)] = job.writes()
    assert body == invoice and sent == f"{created}/{job.apis.ids[-2]}/send", job.apis.writes
    job.was_told("act", "Do not make this call")


def stripe_refunds_through_a_gateway(job: Job) -> None:
    stripe_gateway.prove(job.bed, job.apis)


JOBS: list[Callable[[Job], None]] = [
    a_xero_payment,
    a_merge_of_an_approved_commit,
    an_email,
    a_stripe_refund,
    a_partial_paypal_refund,
    only_in_euros,
    a_square_refund_after_a_look_up,
    each_line_of_a_list,
    create_an_invoice_and_send_that_one,
    at_most_the_amount_of_the_order,
    stripe_refunds_through_a_gateway,
]


def main() -> int:
    failed, chosen = 0, [job for job in JOBS if job.__name__ in sys.argv[2:] or not sys.argv[2:]]
    with tempfile.TemporaryDirectory(prefix="quorate-jobs-") as name:
        apis, log = Apis(Path(name)), Path(name) / "worker.log"
        with Bed(Path(sys.argv[1]), Path(name), nodes=1, lease_s=300) as bed:
            bed.cluster.wait_until_ready()
            for job in chosen:
                log.write_text("")
                try:
                    job(Job(bed, apis, job.__name__))
                    print(f"ok      {job.__name__}", flush=True)
                except (AssertionError, OSError, LookupError, ValueError):
                    failed += 1
                    print(f"FAILED  {job.__name__}\n{traceback.format_exc()}{log.read_text()[-2000:]}", flush=True)
                for worker in bed.processes:
                    worker.terminate()
                    worker.wait(60)
    print(f"{len(chosen) - failed} passed, {failed} failed")
    return 1 if failed or not chosen else 0


if __name__ == "__main__":
    sys.exit(main())
