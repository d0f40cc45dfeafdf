"""What operators do about runs that do not go on without help."""

from client import Client, source
from nodes import Json, wait_until
from runs import purchase

# These people have no token, so their work must reach somebody else.
ABSENT, RETURNED = "kim@example.com", "sam@example.com"


def crash(client: Client) -> None:
    """Claims the same step each day and never submits it, so that one lease after another ends."""
    client.crashing_run = client.crashing_run or client.start("simple", {"item": "crashes its agent"})
    client.claim(client.crashing_run, "work")


def repair(client: Client) -> None:
    reassign(client, "reassigned to a person", {"person": "mira@example.com"})
    reassign(client, "reassigned to a group", {"group": "g_requesters"})
    name_deputies(client)
    request_stops(client)
    retire_versions(client)
    run = client.start("simple", {"item": "escalated by an operator"})
    client.admin("POST", f"/runs/{run}/escalate", {"step": "work", "reason": "No agent can."}, client.request_id())


def reassign(client: Client, item: str, to: Json) -> str:
    run = purchase(client, item, 1)
    items = [client.view(run, "fin")["workItems"][0]["id"]]
    answer = client.admin("POST", "/work/reassign", {"items": items, "to": to, "reason": "Knows the shop."})
    if answer["items"][0]["error"]:
        raise RuntimeError(f"the item was not reassigned: {answer}")
    return run


def name_deputies(client: Client) -> None:
    client.admin("PUT", "/deputies", {"person": RETURNED, "deputy": {"group": "g_finance"}, "until": "2024-02-01"})
    client.admin("POST", "/deputies/remove", {"person": RETURNED})
    client.admin("PUT", "/deputies", {"person": ABSENT, "deputy": {"person": "fin@example.com"}})
    reassign(client, "handed over to a deputy", {"person": ABSENT})
    wait_until("the deputy", lambda: not client.admin("GET", f"/work?person={ABSENT}")["items"])


def request_stops(client: Client) -> None:
    for item in ("stop requested", "stop declined"):
        run = client.start("simple", {"item": item}, "ops")
        client.admin("POST", f"/runs/{run}/request-stop", {"reason": "A mistake."})
    client.admin("POST", f"/runs/{run}/decline-stop", {"reason": "It is needed."})


def retire_versions(client: Client) -> None:
    for version in (1, 2, 3):
        client.publish("versions", source("simple").replace("simple", "versions") + f"Version {version}.\n")
    client.start("versions", {"item": "retired version"}, version=1)
    for version, act in ((1, "retire"), (2, "retire"), (2, "restore")):
        client.admin("POST", f"/processes/versions/versions/{version}/{act}")
