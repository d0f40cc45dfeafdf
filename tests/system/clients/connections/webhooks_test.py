"""Inbound and outbound webhooks. The makers' libraries sign or verify where they can."""

import base64
import hmac
import http.server
import json
import threading
import time
import urllib.parse
import uuid
from datetime import UTC, datetime

import shopify_app
import slack_sdk.signature
import standardwebhooks
import stripe
import svix
from dev_test import SECRETS, Dev

SECRET = SECRETS["s"]
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def digest(text):
    return hmac.digest(SECRET.encode(), text.encode(), "sha256")


def standard(body, now, secret=SECRET, library=standardwebhooks, prefix="webhook"):
    delivery = str(uuid.uuid4())
    signature = library.Webhook(secret).sign(delivery, datetime.fromtimestamp(now, UTC), body)
    return {f"{prefix}-id": delivery, f"{prefix}-timestamp": str(now), f"{prefix}-signature": signature}


def of_stripe(body, now):
    signature = stripe.WebhookSignature._compute_signature(f"{now}.{body}", SECRET)
    header = f"t={now},v1={'0' * 64},v1={signature},v0={'0' * 64}"
    stripe.WebhookSignature.verify_header(body, header, SECRET, tolerance=None)
    return {"Stripe-Signature": header}


def of_slack(body, now):
    signature = slack_sdk.signature.SignatureVerifier(SECRET).generate_signature(timestamp=str(now), body=body)
    return {"X-Slack-Signature": signature, "X-Slack-Request-Timestamp": str(now)}


def of_shopify(body, _):
    headers = {
        "X-Shopify-Hmac-SHA256": base64.b64encode(digest(body)).decode(),
        "X-Shopify-Webhook-Id": str(uuid.uuid4()),
        "X-Shopify-Shop-Domain": "shop.myshopify.com",
    }
    request = {"method": "POST", "headers": headers, "url": "https://app.example", "body": body}
    assert shopify_app.ShopifyApp(client_id="app", client_secret=SECRET).verify_webhook_req(request).ok
    return headers


def of_zendesk(body, now):
    moment = datetime.fromtimestamp(now, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "X-Zendesk-Webhook-Signature": base64.b64encode(digest(moment + body)).decode(),
        "X-Zendesk-Webhook-Signature-Timestamp": moment,
        "X-Zendesk-Webhook-Invocation-Id": str(uuid.uuid4()),
    }


def of_github(body, _):
    return {"X-Hub-Signature-256": f"sha256={digest(body).hex()}", "X-GitHub-Delivery": str(uuid.uuid4())}


SENDERS = {
    "standard": standard,
    "svix": lambda body, now: standard(body, now, library=svix, prefix="svix"),
    "stripe": of_stripe,
    "slack": of_slack,
    "shopify": of_shopify,
    "zendesk": of_zendesk,
    "github": of_github,
    "jira": lambda body, _: {"X-Hub-Signature": f"sha256={digest(body).hex()}", "X-Atlassian-Webhook-Identifier": "1"},
    "gitlab": lambda *_: {"X-Gitlab-Token": SECRET, "X-Gitlab-Event-UUID": "1"},
}


class Webhooks(Dev):
    def deliver(self, path, body, sign=standard, age=0, headers=None):
        text = body if isinstance(body, str) else json.dumps(body)
        return self.send(f"{self.url}/hooks/demo/{path}", text, sign(text, int(time.time()) - age) | (headers or {}))

    def test_each_preset_takes_its_sender_and_no_changed_or_old_request(self):
        inbound = {name: {"secret": "s", "sender": name, "fields": {"text": "/text"}} for name in SENDERS}
        parts = {"header": "Stripe-Signature", "prefix": "v1=", "signed": "{timestamp}.{body}"}
        parts["timestamp"] = {"header": "Stripe-Signature", "prefix": "t="}
        inbound["parts"] = {"secret": "s", "signature": parts, "id": "/id", "fields": {"text": "/text"}}
        self.apply("presets", {"text": "string"}, {"inbound": inbound})
        body = '{ "id": "evt_1", "event_id": "Ev1", "text": "Grüße, 請求書" }\n'
        for name, sign in (SENDERS | {"parts": of_stripe}).items():
            with self.subTest(name):
                url, headers = f"{self.url}/hooks/demo/presets/{name}", sign(body, int(time.time()))
                wrong = headers | {"X-Gitlab-Token": SECRET[:-1]}
                self.assertEqual(self.send(url, body.replace("ü", "u"), wrong)[0], 401)
                if name not in {"shopify", "github", "jira", "gitlab"}:
                    self.assertEqual(self.deliver(f"presets/{name}", body, sign, age=400)[0], 401)
                first = self.send(url, body, headers)
                self.assertEqual((first[0], first), (200, self.send(url, body, headers)))
        self.assertEqual([run["inputs"] for run in self.runs("presets")], [{"text": "Grüße, 請求書"}] * 10)

    def test_a_standard_signature_covers_the_id_and_the_time(self):
        self.apply("covered", {}, {"inbound": {"new": {"secret": "s"}}})
        now = int(time.time())
        url, headers = f"{self.url}/hooks/demo/covered/new", standard("{}", now)
        for change in [{"webhook-id": "other"}, {"webhook-timestamp": str(now + 1)}, {"webhook-signature": "v1,"}]:
            self.assertEqual(self.send(url, "{}", headers | change)[0], 401, change)
        several = {"webhook-signature": f"v1a,AAAA v1,AAAA {headers['webhook-signature']}"}
        self.assertEqual(self.send(url, "{}", headers | several)[0], 200)

    def test_the_published_examples_of_github_and_atlassian_are_verified(self):
        self.apply(
            "published", {}, {"inbound": {it: {"secret": "published", "sender": it} for it in ["github", "jira"]}}
        )
        for name, header, body, signature in [
            (
                "github",
                "X-Hub-Signature-256",
                "Hello, World!",
                "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17",
            ),
            (
                "jira",
                "X-Hub-Signature",
                "Hello World!",
                "a4771c39fbe90f317c7824e83ddef3caae9cb3d976c214ace1f2937e133263c9",
            ),
        ]:
            url, headers = f"{self.url}/hooks/demo/published/{name}", {header: f"sha256={signature}"}
            # These bodies are verified, but have no delivery id.
            self.assertEqual([self.send(url, text, headers)[0] for text in [body, body + "!"]], [422, 401])

    def test_one_issue_starts_one_run(self):
        wanted = {"headers.X-GitHub-Event": {"equals": "issues"}, "/action": {"equals": "opened"}}
        webhook = {"secret": "s", "sender": "github", "if": wanted, "fields": {"issue": "/issue/number"}}
        self.apply("triage", {"issue": "string"}, {"inbound": {"issues": webhook}})
        self.assertIn(
            "ignored", self.deliver("triage/issues", {"zen": "."}, of_github, headers={"X-GitHub-Event": "ping"})[1]
        )
        for action in ["opened", "labeled", "assigned", "edited", "closed"]:
            form = urllib.parse.urlencode({"payload": json.dumps({"action": action, "issue": {"number": 7301}})})
            self.assertEqual(
                self.deliver("triage/issues", form, of_github, headers=FORM | {"X-GitHub-Event": "issues"})[0], 200
            )
        self.assertEqual([run["inputs"] for run in self.runs("triage")], [{"issue": "7301"}])
        self.assertIn("5 ignored", self.command("webhooks", "show", "triage"))
        self.assertIn("/action has another value", json.dumps(self.webhooks("triage")))

    def test_each_payment_of_a_list_is_delivered_once_and_a_failed_one_never(self):
        paid = {"secret": "s", "event": "paid", "each": "/events", "id": "/id", "key": ["body/supplier", "/bill"]}
        paid["if"] = {"/type": {"equals": "payment.succeeded"}}
        new = {"secret": "s", "fields": {"supplier": "/supplier", "bill": "/bill"}}
        inbound = {"new": new, "paid": paid, "lenient": paid | {"on_conflict": "ignore"}}
        self.apply("bills", {"supplier": "string", "bill": "string"}, {"key": ["supplier", "bill"], "inbound": inbound})

        def start(supplier, bill, query=""):
            return self.deliver(f"bills/new{query}", {"supplier": supplier, "bill": bill})[0]

        def pay(path, *events):
            listed = [{"id": f"{bill} {kind}", "bill": bill, "type": f"payment.{kind}"} for bill, kind in events]
            return self.deliver(f"bills/{path}", {"supplier": "A", "events": listed})

        def ended():
            return sorted((run["inputs"]["bill"], run["mode"]) for run in self.runs("bills") if run["state"] == "ended")

        keys = [("A", 1), ("A", 2), ("A", 3), ("B", 1), ("A:1", "x"), ("A", "1:x"), ("山田\u3000商事", 1), ("A", "1")]
        self.assertEqual([start(*key) for key in keys], [200] * 7 + [409])
        self.assertEqual([start("A", it) for it in ["1\u00a0", "\ufeff1", "1\u200b1", "1\u3000", "1\t1"]], [422] * 5)
        self.assertIn("waiting", self.command("runs", "show", "bills", "--key", "B:1", "--json"))
        status, answer = pay("paid", (1, "succeeded"), (2, "failed"), (9, "succeeded"), (3, "succeeded"))
        self.assertEqual(
            (status, answer["error"]["issues"]), (409, ["element 2: No open run of this process has this key."])
        )
        self.assertEqual(start("A", 1), 200)
        self.assertEqual(pay("paid", (3, "succeeded"), (1, "succeeded")), (200, {"results": [{"repeated": True}] * 2}))
        self.assertIn("No open run", pay("lenient", (9, "succeeded"))[1]["results"][0]["ignored"])
        self.assertEqual(pay("paid", *[(2, "succeeded")] * 251)[0], 422)
        self.assertEqual(ended(), [("1", "live"), ("3", "live")])

        self.assertEqual([start("A", 2, "?mode=test"), start("A", 4, "?mode=tset")], [200, 422])
        test_run = pay("paid?mode=test", (2, "succeeded"))[1]["results"][0]["run"]
        self.assertEqual(self.api(f"/api/v1/runs/{test_run}")[1]["run"]["mode"], "test")
        self.assertEqual(pay("paid", (2, "succeeded")), (200, {"results": [{"repeated": True}]}))
        self.assertNotIn(("2", "live"), ended())

    def test_a_sender_can_check_the_url_first(self):
        slack = {"secret": "s", "sender": "slack", "fields": {"amount": "/text"}}
        self.apply(
            "asks", {"amount": "number"}, {"inbound": {"slack": slack, "get": slack | {"challenge": "hub.challenge"}}}
        )
        url = f"{self.url}/hooks/demo/asks"
        self.assertEqual([self.send(f"{url}/{name}", method="HEAD")[0] for name in ["slack", "other"]], [200, 404])
        self.assertEqual(self.send(f"{url}/get?hub.challenge=1158201444"), (200, "1158201444"))
        self.assertNotIn("<b>", self.send(f"{url}/get?hub.challenge=%3Cb%3E")[1])
        self.assertEqual(
            self.deliver("asks/slack", {"type": "url_verification", "challenge": "c"}, of_slack),
            (200, {"challenge": "c"}),
        )
        commands = [f"trigger_id={number}&text={text}" for number, text in enumerate(["40.50", "1%2C250"])]
        self.assertEqual([self.deliver("asks/slack", it, of_slack, headers=FORM)[0] for it in commands], [200, 422])
        self.assertEqual([run["inputs"] for run in self.runs("asks")], [{"amount": 40.5}])

    def test_both_secrets_of_a_rotation_work_in_both_directions(self):
        received = []

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                received.append((self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers)))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_):
                pass

        receiver = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        self.addCleanup(receiver.shutdown)
        secrets = ["old", "unpadded"]
        erp = {
            "url": f"http://127.0.0.1:{receiver.server_port}/",
            "secret": secrets,
            "headers": {"Authorization": "gateway"},
        }
        bindings = {"inbound": {"new": {"secret": secrets}}, "outbound": {"erp": erp}}
        elsewhere = bindings | {"outbound": {"erp": erp | {"url": "https://other.example/"}}}
        self.assertIn("secrets.gateway.hosts", self.apply("rotates", {}, elsewhere, "--dry-run", status=1))
        output = self.apply("rotates", {}, bindings)
        self.assertIn("whsec_$(", output)
        self.assertNotIn(SECRETS["old"], output)
        as_text = base64.b64encode(SECRETS["old"].encode()).decode()
        valid = [SECRETS["old"], as_text, SECRETS["unpadded"] + "=="]
        answers = [
            self.deliver("rotates/new", {}, lambda *given, it=it: standard(*given, it)) for it in [*valid, SECRET]
        ]
        self.assertEqual([status for status, _ in answers], [200, 200, 200, 401])
        self.api(f"/api/v1/runs/{answers[0][1]['run']}/events/paid", "{}")
        self.until(lambda: received)
        body, headers = received[0]
        self.assertEqual(headers["authorization"].encode("latin-1").decode(), SECRETS["gateway"])
        for secret in valid[1:]:
            standardwebhooks.Webhook(secret).verify(body, headers)

    def test_a_saved_delivery_is_tried_without_a_server(self):
        webhook = {
            "secret": "s",
            "sender": "stripe",
            "if": {"/type": {"equals": "paid"}},
            "fields": {"amount": "/amount"},
        }
        self.write("tried", {"amount": "number"}, {"inbound": {"new": webhook}})
        for body, change, status, expected in [
            ('{"id": "e", "type": "paid", "amount": "40.50"}', "", 0, "accepted e: Starts a run.\n  amount: 40.50"),
            ('{"id": "e", "type": "failed"}', "", 0, "ignored e: /type has another value"),
            ('{"id": "e", "type": "paid", "amount": "1,250"}', "", 1, "refused e: inputs.amount: expected number"),
            ("{}", " ", 1, "unverified: Stripe-Signature does not match"),
        ]:
            header = of_stripe(body, 1_700_000_000)["Stripe-Signature"]
            (self.folder / "saved").write_bytes(
                f"POST / HTTP/1.1\r\nStripe-Signature: {header}\r\n\r\n{body}{change}".encode()
            )
            options = ["--secret-file", ".quorate-dev/secrets/s"]
            self.assertIn(expected, self.command("webhooks", "try", "tried", "new", "saved", *options, status=status))
