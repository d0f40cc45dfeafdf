"""What people can do only on the pages. `node/tests/released/comments.rs` uses the recording."""

import json
from urllib.parse import urlencode

import payments
import policy
from client import Client, source
from nodes import Json, request

FORM = "application/x-www-form-urlencoded"


class Browser:
    """A person who is signed in at `quorate dev`."""

    def __init__(self, address: str, person: str) -> None:
        self.address = address
        response, _ = request(address, "POST", "/sign-in", {"content-type": FORM}, f"person={person}%40example.com")
        self.cookie = response.headers["set-cookie"].split(";")[0] + "; zone=Europe%2FBerlin"

    def post(self, path: str, fields: Json, expected: str) -> None:
        """`expected` is a part of the redirect's address, or else of the page."""
        headers = {"content-type": FORM, "cookie": self.cookie}
        response, text = request(self.address, "POST", path, headers, urlencode(fields, doseq=True))
        if expected not in response.getheader("location", text):
            raise RuntimeError(f"{path}: {response.status} {text}")


def use(client: Client) -> Json:
    mira, fin, ops = (Browser(client.node.mcp, person) for person in ("mira", "fin", "ops"))
    for browser, mail in ((mira, "all"), (fin, "late"), (ops, "nothing")):
        browser.post("/me", {"mail": mail}, "/me?saved=yes")
    client.publish("refund")
    runs = {name: payments.start(client, name) for name in ("asked", "answered", "together", "other")}
    items = {name: client.view(run, "fin")["workItems"][0] for name, run in runs.items()}
    for name in ("asked", "answered"):
        question = {"request": client.request_id(), "to": "mira@example.com", "text": "Why this amount?"}
        fin.post(f"/runs/{runs[name]}/comments?item={items[name]['id']}", question, "/items/")
    answer = {"request": client.request_id(), "text": "It was broken."}
    mira.post(f"/runs/{runs['answered']}/comments", answer, "sent=")
    picks = [f"{items[name]['id']} {items[name]['snapshot']}" for name in ("together", "other")]
    approvals = {"request": client.request_id(), "pick": picks}
    fin.post("/approvals?process=refund&step=approval", approvals, "You approved 2 items")
    mira.post("/editor", {"do": "hand_over", "text": source("refund") + "Pay at once.\n"}, "It is handed over")
    files = {"text": source(policy.PROCESS), "bindings": json.dumps(policy.bindings(policy.RULE))}
    mira.post("/editor", {"do": "hand_over", **files}, "It is handed over")
    client.admin("POST", "/sessions/end", {"person": "mira@example.com"})
    return runs | {"suggestedWithBindings": policy.PROCESS}
