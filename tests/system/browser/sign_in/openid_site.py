"""A server at which agents and people sign in with a real OpenID provider, the npm package oidc-provider."""

import base64
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[3] / "scripts"))

from install import find_node, install_node  # noqa: E402

AUDIENCE = "urn:quorate"
SECRETS = {"SIGN_IN_API_SECRET": "secret of quorate", "SIGN_IN_PAGES_SECRET": "secret of pages"}
START_LIMIT_S = 60


def post(url, body, headers):
    """Returns the status, the headers and the text of the response."""
    request = urllib.request.Request(url, data=body.encode(), headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=20) as response:
            return response.status, response.headers, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read().decode()


def ask_provider(url, client, **form):
    credentials = ":".join(urllib.parse.quote(part) for part in [client, f"secret of {client}"])
    headers = {"Authorization": "Basic " + base64.b64encode(credentials.encode()).decode()}
    status, _, text = post(url, urllib.parse.urlencode(form), headers)
    assert status == 200, (url, status, text)
    return json.loads(text) if text else None


def new_token(issuer, audience=AUDIENCE):
    """A token of an agent."""
    form = {"grant_type": "client_credentials", "scope": "processes", "resource": audience}
    return ask_provider(f"{issuer}/token", "screening-agent", **form)["access_token"]


def wait_for(what, check, limit_s):
    """Returns after how many seconds the check succeeded."""
    start = time.monotonic()
    while not check():
        if time.monotonic() - start > limit_s:
            raise SystemExit(f"FAILED: {what} took longer than {limit_s} s")
        time.sleep(0.2)
    return time.monotonic() - start


def is_up(url):
    with contextlib.suppress(OSError):
        return urllib.request.urlopen(url, timeout=5).status == 200


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for one in sockets:
            one.bind(("127.0.0.1", 0))
        return [one.getsockname()[1] for one in sockets]


def settings(data, listen, admin, signed, opaque):
    agents = {"name": "agents", "kind": "agent", "organization": {"value": "acme"}, "id": {"pointer": "/client_id"},
              "when": [{"pointer": "/scope", "contains": "processes"}, {"pointer": "/groups", "absent": True}]}
    people = {"name": "people", "kind": "human", "clients": {"pointer": "/client_id", "one_of": ["pages"]},
              "organization": {"value": "acme"}, "id": {"pointer": "/sub"}, "groups": {"pointer": "/groups"},
              "email": {"pointer": "/email"}, "operator_group": "g_ops"}
    introspection = {"url": f"{opaque}/token/introspection", "client_id": "quorate", "client_secret_env": "SIGN_IN_API_SECRET"}

    def issuer(url, name, **verification):
        sign_in = {"name": name, "client_id": "pages", "client_secret_env": "SIGN_IN_PAGES_SECRET",
                   "scopes": ["openid", "processes"], "parameters": {"resource": AUDIENCE}}
        return {"issuer": url, "audience": [AUDIENCE], "identities": [agents, people], "sign_in": sign_in, **verification}

    issuers = [
        issuer(signed, "Acme Europe", jwks_url=f"{signed}/jwks", algorithms=["RS256"]),
        issuer(opaque, "Acme Asia", introspection=introspection),
    ]
    return {"data_dir": data, "backup": "none", "listen": listen, "admin_listen": admin, "public_url": f"http://{listen}",
            "operator_group": "g_ops", "auth": {"leeway_s": 0, "issuers": issuers}}


class Site:
    """Runs `quorate serve` and three issuers, until `stack` is closed. The server trusts `signed` and `opaque`."""

    def __init__(self, stack, binary, public_url=None, more_groups=0, adjust=lambda settings: None):
        self.binary, self.stack = binary, stack
        scratch = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-sign-in-")))
        self.log = stack.enter_context(open(scratch / "log", "w"))
        listen, admin, *ports = free_ports(5)
        self.listen = f"127.0.0.1:{listen}"
        self.url = public_url or f"http://{self.listen}"
        self.signed, self.opaque, self.unknown = (f"http://127.0.0.1:{port}" for port in ports)
        folder = install_node(HERE, "provider.mjs")
        self.provider = self.start(find_node(folder), folder / "provider.mjs", self.url, str(more_groups), *map(str, ports))
        self.file = scratch / "quorate.yaml"
        addresses = f"127.0.0.1:{listen}", f"127.0.0.1:{admin}"
        chosen = {**settings(str(scratch / "data"), *addresses, self.signed, self.opaque), "public_url": self.url}
        adjust(chosen)
        self.file.write_text(json.dumps(chosen))
        self.start(binary, "serve", "--config", self.file)
        for url in [f"{self.signed}/jwks", f"{self.opaque}/jwks", f"{self.unknown}/jwks", f"http://127.0.0.1:{admin}/readyz"]:
            wait_for(url, lambda url=url: is_up(url), START_LIMIT_S)

    def start(self, *command):
        child = subprocess.Popen(command, stdout=self.log, stderr=self.log, env={**os.environ, **SECRETS})
        self.stack.callback(child.wait)
        self.stack.callback(child.kill)
        return child

    def explain(self, token):
        """What `quorate auth explain` says about a token."""
        command = [self.binary, "auth", "explain", "--config", self.file, "-"]
        environment = {**os.environ, **SECRETS}
        return subprocess.run(command, input=token, capture_output=True, text=True, env=environment, timeout=60).stdout

    def replace_keys(self):
        self.provider.send_signal(signal.SIGHUP)

    def stop_provider(self):
        self.provider.terminate()
        self.provider.wait(timeout=10)
