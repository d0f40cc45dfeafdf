"""The checks of tests/system/services/egress/run, which starts this program in namespaces of its own."""

import base64
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from services import NAMES, Request, Services, url

PROXY_PORT = 3128
PUBLIC_URL = "http://127.0.0.1:8080"
ADMIN_URL = "http://127.0.0.1:8081"
WEBHOOK_KEY = b"0123456789abcdef01234567"
PROCESS = """---
name: egress
description: Calls each outside service.
steps:
  - { id: write, agent: Write., check: [{ ask: It is written. }], next: review }
  - { id: review, approve: Review it., person: reviewer, due: 1m, next: done }
  - { id: done, finish: ok }
---
"""


def start_proxy(folder: Path) -> None:
    """Only the proxy knows the outside names. The node knows one, by a private address."""
    files = {
        "hosts": "127.0.0.1 localhost inside.outside.test\n",
        "nsswitch.conf": "hosts: files\n",
        "proxy-hosts": f"127.0.0.1 localhost {' '.join(f'{name}.outside.test' for name in NAMES)}\n",
        "proxy.conf": f"Listen 127.0.0.1\nPort {PROXY_PORT}\nBasicAuth quorate proxypass\nLogLevel Connect\n",
    }
    for name, text in files.items():
        (folder / name).write_text(text)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for name in ["hosts", "nsswitch.conf"]:
        subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
    proxy = "mount --bind proxy-hosts /etc/hosts && exec tinyproxy -d -c proxy.conf >proxy.log 2>&1"
    subprocess.Popen(["unshare", "--mount", "sh", "-c", proxy], cwd=folder)
    if not wait_until(lambda: socket.socket().connect_ex(("127.0.0.1", PROXY_PORT)) == 0, 10):
        sys.exit(f"tinyproxy did not start: {(folder / 'proxy.log').read_text()}")


def wait_until(condition: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


def settings() -> dict[str, object]:
    def rule(kind: str) -> dict[str, object]:
        clients = {"pointer": "/azp", "one_of": [kind]}
        identity = {"organization": {"value": "acme"}, "id": {"pointer": "/sub"}, "groups": {"pointer": "/groups"}}
        return {"name": kind, "kind": kind, "clients": clients, **identity}

    issuer = {
        "issuer": url("issuer"),
        "audience": [f"{PUBLIC_URL}/mcp"],
        "jwks_url": url("issuer", "/jwks"),
        "algorithms": ["RS256"],
        "identities": [rule("agent"), {**rule("human"), "operator_group": "operators"}],
    }
    channels = [f"teams+{url('teams', '/invoke?sig=1')}", f"slack+{url('inside', '/hook')}"]
    return {
        "data_dir": "data",
        "public_url": PUBLIC_URL,
        "auth": {"issuers": [issuer]},
        "organizations": {"acme": {"members": {"operators": channels}}},
        "notifications": {"webhook_url": url("webhook", "/hook?code=1"), "secret_env": "HOOK_SECRET"},
        "evaluator": {"url": url("evaluator", "/check?api-version=1")},
        "tracing": {"otlp_endpoint": url("traces"), "sample": 1},
        "backup": {"url": "s3://backup", "key_env": "BACKUP_KEY"},
    }


def environment(folder: Path) -> dict[str, str]:
    """Without NO_PROXY: calls to this machine must not need it."""
    proxy = f"http://quorate:proxypass@127.0.0.1:{PROXY_PORT}"
    return {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "HTTPS_PROXY": proxy,
        "HTTP_PROXY": proxy,
        "SSL_CERT_FILE": str(folder / "ca.pem"),
        "HOOK_SECRET": f"whsec_{base64.b64encode(WEBHOOK_KEY).decode()}",
        "BACKUP_KEY": base64.b64encode(os.urandom(32)).decode(),
        "AWS_ENDPOINT": url("store"),
        "AWS_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "proof",
        "AWS_SECRET_ACCESS_KEY": "proof-secret",
        "OTEL_EXPORTER_OTLP_HEADERS": "authorization=Bearer%20key",
        "OTEL_RESOURCE_ATTRIBUTES": "site=north%20wing",
    }


def prove(binary: str, folder: Path) -> bool:
    services, variables = Services(folder), environment(folder)
    start_proxy(folder)
    services.start()
    (folder / "settings.json").write_text(json.dumps(settings()))
    (folder / "PROCESS.md").write_text(PROCESS)
    with (folder / "node.log").open("w") as log:
        subprocess.Popen([binary, "serve", "--config", "settings.json"], cwd=folder, env=variables, stderr=log)

    def run(command: str, client: str = "human", **changes: str) -> subprocess.CompletedProcess[str]:
        own = {"QUORATE_SERVER": ADMIN_URL, "QUORATE_TOKEN": services.token(client, f"{PUBLIC_URL}/mcp"), **changes}
        words = [binary, *command.split()]
        return subprocess.run(
            words, cwd=folder, env=variables | own, capture_output=True, text=True, timeout=60, check=False
        )

    for command, client in [
        (f"ready --wait 30 {ADMIN_URL}", "human"),
        ("process import PROCESS.md", "human"),
        ("process publish egress --role reviewer=operators", "human"),
        (f"runs start egress --server {PUBLIC_URL}", "human"),
        (f"worker --once --server {PUBLIC_URL} --model m --base-url {url('model', '/v1?api-version=1')}", "agent"),
    ]:
        if (result := run(command, client)).returncode != 0:
            print(f"FAILED  quorate {command}\n{result.stdout}{result.stderr}")
            return False

    def got(service: str, condition: Callable[[Request], bool]) -> Callable[[], bool]:
        return lambda: any(request.service == service and condition(request) for request in services.requests)

    def logged(file: str, text: str) -> bool:
        return text in (folder / file).read_text()

    listing = f"process list --server {url('model')}"
    untrusted = run(listing, SSL_CERT_FILE=str(folder / "missing.pem"))
    run(listing)
    checks: dict[str, Callable[[], bool]] = {
        "the issuer's keys": got("issuer", lambda r: r.path == "/jwks"),
        "the evaluator": got("evaluator", lambda r: r.path == "/check?api-version=1"),
        "the worker's model": got("model", lambda r: r.path == "/v1/chat/completions?api-version=1"),
        "a command": got("model", lambda r: r.path.startswith("/admin/")),
        "no call without the CA": lambda: "certificate" in untrusted.stderr,
        "a Teams channel": got("teams", lambda r: r.path == "/invoke?sig=1" and b"AdaptiveCard" in r.body),
        "traces": got("traces", lambda r: r.headers.get("authorization") == "Bearer key" and b"north wing" in r.body),
        "the S3 store": got("store", lambda r: r.method == "PUT"),
        "the webhook": got("webhook", lambda r: r.path == "/hook?code=1" and r.has_standard_signature(WEBHOOK_KEY)),
        "the guard refuses a private address": lambda: logged("node.log", "inside.outside.test has a private address"),
        "the proxy sees outside calls only": lambda: logged("proxy.log", "CONNECT webhook.")
        and not any(logged("proxy.log", text) for text in ["inside.", ":8080/", ":8081/"]),
    }
    # The webhook is called when the step is overdue.
    wait_until(lambda: all(check() for check in checks.values()), 90)
    for name, check in checks.items():
        print("ok     " if check() else "FAILED ", name)
    return all(check() for check in checks.values())


def main() -> int:
    if os.getpid() != 1:
        sys.exit("run tests/system/services/egress/run, which keeps the mounts and the network of this program apart")
    with tempfile.TemporaryDirectory(prefix="quorate-egress.", ignore_cleanup_errors=True) as name:
        if prove(sys.argv[1], Path(name)):
            return 0
        print(*(Path(name) / "node.log").read_text().splitlines()[-20:], sep="\n")
        return 1


if __name__ == "__main__":
    sys.exit(main())
