"""An old cluster and its restored successor both get workers for the same approved payments.

    tests/system/services/backup-proof tests/system/actions/run two_clusters [RUNS]

The old cluster never stops. It is frozen during the release, and a relay hides the store's owner from it. So it
misses the takeover, and only the announcements keep the two apart.
The bank pays each request, and ignores idempotency keys.
"""

import json
import os
import re
import shutil
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import urllib.parse
import uuid
from collections import Counter
from contextlib import suppress
from pathlib import Path

import bank
from support.bed import Bed
from support.client import Json, request
from support.launcher import wait_for, wait_for_text
from support.stand_ins import Call

PROCESS = """
inputs: { order: string }
steps:
  - { id: assess, agent: Propose the refund. }
  - { id: finance_ok, person: finance, approve: Refund this? }
  - { id: pay, agent: Refund. }
  - { id: refunded, finish: refunded }
"""
BINDINGS = "actions: { shop/refund: { proposed_in: assess, approval: finance_ok, made_in: pay } }"
TOOLS = {"refund": {"properties": {"order": {"type": "string"}, "amount": {"type": "number"}}}}
LEASE_S = 60
BANK_DELAY_S = 0.3
NOT_FOUND = b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"
STORE_VARIABLES = ["AWS_ENDPOINT", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION", "AWS_ALLOW_HTTP"]


def hiding_relay(store_port: int, hides: threading.Event) -> int:
    """Returns the port of a relay to the store. While `hides` is set, reads of the owner find nothing."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), socket.create_connection(("127.0.0.1", store_port)) as store:
                threading.Thread(target=self.answer, args=(store,), daemon=True).start()
                while data := self.request.recv(1 << 16):
                    if hides.is_set() and re.match(rb"GET \S*/\.quorate-owner", data):
                        self.request.sendall(NOT_FOUND)
                        break
                    store.sendall(data)
                store.shutdown(socket.SHUT_RDWR)

        def answer(self, store: socket.socket) -> None:
            with suppress(OSError):
                while data := store.recv(1 << 16):
                    self.request.sendall(data)
                self.request.shutdown(socket.SHUT_RDWR)

    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def model(task: Json, messages: list[Json]) -> list[Call] | Json:
    proposal = ("shop__refund", {"order": task["data"]["inputs"]["order"], "amount": 48})
    return {"summary": "Proposed."} if messages else [proposal]


def use_store(bed: Bed, url: str, port: int) -> None:
    bed.cluster.set(backup={"url": url, "key_env": "none", "interval_s": 3600})
    for node in bed.cluster.nodes:
        node.environment |= {name: os.environ[name] for name in STORE_VARIABLES}
        node.environment["AWS_ENDPOINT"] = f"http://127.0.0.1:{port}"


def view(bed: Bed, run: str) -> Json:
    found: Json = bed.call("get_run", {"runId": run})
    return found


def approve(bed: Bed, runs: list[str]) -> None:
    person = ["--data", str(bed.cluster.folder), "--human", "fin@example.com", "--groups", "g_finance"]
    token = subprocess.check_output([str(bed.binary), "token", *person], text=True).strip()
    for run in runs:
        item = view(bed, run)["workItems"][0]
        arguments = {"runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved"}
        call = {"name": "decide", "arguments": arguments | {"requestId": str(uuid.uuid4())}}
        message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
        answer = request(bed.node.port, "/mcp", message, token)[1]
        assert json.loads(answer)["result"]["structuredContent"]["ok"], answer


def settle(bed: Bed, runs: list[str]) -> list[str]:
    """Waits until each run has ended, or waits for a person. Returns the latter."""

    def settled(run: str) -> Json:
        def look() -> Json | None:
            found = view(bed, run)
            return found if found["run"].get("outcome") or found["workItems"] else None

        return wait_for(f"the end of {run}, or its work item", look)

    return [run for run in runs if settled(run)["workItems"]]


def restore(old: Bed, url: str, store_port: int) -> Bed:
    folder = old.folder / "restored"
    folder.mkdir()
    shutil.copy(old.folder / "mcp.json", folder)
    new = Bed(old.binary, folder, 1, LEASE_S)
    new.cluster.set(shards=old.node.settings["shards"])
    use_store(new, url, store_port)
    config = new.node.folder / "quorate.yaml"
    config.write_text(json.dumps(new.node.settings))
    command = [str(new.binary), "restore", "--config", str(config)]
    subprocess.run(command, env=new.node.environment, check=True, stdout=subprocess.DEVNULL, timeout=120)
    return new


def send_signal(bed: Bed, number: signal.Signals) -> None:
    for node in bed.cluster.nodes:
        assert node.process
        node.process.send_signal(number)


def prove(old: Bed, count: int, store_port: int) -> Json:
    url, hides = f"s3://backup/{uuid.uuid4()}", threading.Event()
    old.cluster.kill()
    use_store(old, url, hiding_relay(store_port, hides))
    old.cluster.start()
    old.cluster.wait_until_ready()
    old.apply("refund", PROCESS, BINDINGS)
    starts = [{"process": "refund", "inputs": {"order": str(order)}} for order in range(count)]
    runs = [old.request_run(start)["run"]["id"] for start in starts]
    proposer = old.start_worker("--step=assess", *old.model_options(model))
    assert settle(old, runs) == runs
    proposer.terminate()
    early, late = runs[: count // 5], runs[count // 5 :]
    approve(old, early)
    old.operate("backup", "now")

    with restore(old, url, store_port) as new:
        new.cluster.wait_until_ready()
        hides.set()
        send_signal(old, signal.SIGSTOP)
        new.operate("cluster", "release", "--yes", "--accept-data-loss")
        send_signal(old, signal.SIGCONT)
        old.cluster.wait_until_ready()
        # The owner does not look at the bank.
        new.operate("runs", "confirm", "--all", "--note", "Not checked.", "--yes")
        approve(old, late)
        approve(new, late)
        old.start_worker("--step=pay", "--mcp-config=mcp.json")
        wait_for("the old cluster's first payments", lambda: len(bank.ledger(old)) > 2 * len(early))
        new.start_worker("--step=pay", "--mcp-config=mcp.json")
        waiting = {"old": settle(old, runs), "restored": settle(new, runs)}
        hides.clear()
        for node in old.cluster.nodes:
            wait_for_text(node.readyz, "has taken over")

    payments = Counter(runs[int(line["arguments"]["order"])] for line in bank.ledger(old))
    violations = [f"{run} was paid {times} times" for run, times in payments.items() if times > 1]
    for run in runs:
        ends = sum(run not in of_cluster for of_cluster in waiting.values())
        if ends != payments[run]:
            violations.append(f"{run} has ended in {ends} clusters, and the bank has {payments[run]} payments")
    paid = {name: count - len(of_cluster) for name, of_cluster in waiting.items()}
    violations += [f"the {name} cluster has paid nothing, so there was no race" for name in paid if not paid[name]]
    return {"runs": count, "payments": payments.total(), "paid_by": paid, "violations": violations}


def port_of_store() -> int:
    endpoint = urllib.parse.urlsplit(os.environ.get("AWS_ENDPOINT", ""))
    if endpoint.hostname != "127.0.0.1" or endpoint.port is None:
        sys.exit("run it with tests/system/services/backup-proof, which starts an S3 server on the loopback interface")
    return endpoint.port


def main() -> int:
    store_port = port_of_store()
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 200
    with bank.with_cluster(Path(sys.argv[1]), TOOLS, nodes=3, lease_s=LEASE_S, delay_s=BANK_DELAY_S) as old:
        result = prove(old, count, store_port)
    print(json.dumps(result))
    return 1 if result["violations"] else 0


if __name__ == "__main__":
    sys.exit(main())
