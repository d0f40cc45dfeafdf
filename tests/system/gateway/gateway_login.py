"""Signs in at a real OpenID provider, and lets two gateways share the login through refreshes and a revocation.

gateway_login.py BINARY
"""

import json
import re
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from gateway import Agent, Answer, Gateway, approve, environment_of, prepare, token_of
from isolated import isolated_bed, start_hosted
from support.bed import Bed
from support.client import Json, request
from support.launcher import free_port, wait_for

COMMAND = "quorate gateway login shop"


def sign_in_at_provider(url: str, account: str) -> None:
    """Fills in the forms for the name and for the consent, and follows the redirects."""
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
    page = browser.open(url, timeout=60).read().decode()
    for prompt in ["login", "consent"]:
        [action] = re.findall(r'<form[^>]* action="([^"]+)"', page)
        form = urllib.parse.urlencode({"prompt": prompt, "login": account, "password": "any"})
        page = browser.open(urllib.parse.urljoin(url, action), form.encode(), timeout=60).read().decode()
    assert "You can close this page" in page, page


class Proof:
    def __init__(self, bed: Bed) -> None:
        self.bed = bed
        self.provider_port = free_port()
        port = start_hosted(bed, "protected.mjs", self.provider_port)
        servers = {"shop": {"url": f"http://127.0.0.1:{port}/mcp"}}
        (bed.folder / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
        self.gateways = [Gateway(bed), Gateway(bed)]
        self.agents = [Agent(token_of(bed, "ada"), gateway) for gateway in self.gateways]

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [self.bed.binary, "gateway", *arguments],
            cwd=self.bed.folder,
            env=environment_of(self.bed),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def log_in(self, account: str, *options: str) -> None:
        login = self.start("login", "shop", *options)
        assert login.stdout
        first_line = login.stdout.readline()
        assert first_line.startswith("Open this address"), first_line
        sign_in_at_provider(login.stdout.readline().strip(), account)
        # This provider follows OpenID Connect, and ignores offline_access until it has asked for consent.
        lines = [login.stdout.readline() for _ in range(3)]
        assert "wants your consent" in lines[-1], lines
        sign_in_at_provider(login.stdout.readline().strip(), account)
        printed = login.communicate(timeout=60)[0]
        assert login.returncode == 0 and "Warning" not in printed, printed

    def credentials(self) -> Json:
        [file] = (self.bed.folder / "logins").glob("*.json")
        assert file.stat().st_mode & 0o777 == 0o600
        return dict(json.loads(file.read_text())["credentials"])

    def count(self, event: str) -> int:
        return (self.bed.folder / "events.log").read_text().splitlines().count(event)

    def read_at_both(self) -> list[Answer]:
        with ThreadPoolExecutor() as threads:
            return list(threads.map(lambda agent: agent.call("shop__whoami", {}), self.agents * 2))

    def wait_for_answers(self, *parts: str) -> None:
        def check() -> bool:
            for answer in self.read_at_both():
                if not all(part in answer.text for part in parts):
                    raise OSError(answer.text)
            return True

        wait_for(f"answers with {parts}", check)

    def read_through_refreshes(self, account: str, refreshes: int) -> None:
        goal = self.count("refresh_token") + refreshes

        def read() -> bool:
            texts = {answer.text for answer in self.read_at_both()}
            assert texts == {f"{account} with [secret]"}, texts
            return self.count("refresh_token") >= goal

        wait_for("the refreshes", read)

    def init_names_the_command_that_signs_in(self) -> None:
        printed = self.start("init", "--mcp-config=mcp.json", "--agents=assistant").communicate(timeout=60)[0]
        assert COMMAND in printed, printed
        self.log_in("team")
        prepare(self.bed, {})

    def two_gateways_share_a_rotating_refresh_token(self) -> None:
        for gateway in self.gateways:
            gateway.start()
            gateway.wait_until_ready()
        first = self.credentials()["token_response"]["refresh_token"]
        self.read_through_refreshes("team", 3)
        assert self.credentials()["token_response"]["refresh_token"] != first
        for gateway in self.gateways:
            gateway.stop()
            gateway.start()
            gateway.wait_until_ready()
        self.read_through_refreshes("team", 1)

    def the_login_outlasts_an_outage_of_the_provider(self) -> None:
        (self.bed.folder / "provider.down").touch()
        self.wait_for_answers("not executed")
        (self.bed.folder / "provider.down").unlink()
        self.wait_for_answers("team with")
        assert self.count("invalid_grant") == 0

    def after_a_revocation_no_call_is_made_until_the_next_login(self) -> None:
        held = self.agents[0].call("shop__pay", {})
        self.read_through_refreshes("team", 1)
        self.read_at_both()
        saved = self.credentials()
        form = {"client_id": saved["client_id"], "token": saved["token_response"]["refresh_token"]}
        url = f"http://127.0.0.1:{self.provider_port}/token/revocation"
        client = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        client.open(url, urllib.parse.urlencode(form).encode(), timeout=60).close()
        approve(self.bed, held.held["id"])
        # The approved call meets the revoked token first.
        time.sleep(3)
        self.wait_for_answers("not executed", COMMAND)
        wait_for("the status", lambda: COMMAND in request(self.gateways[1].status_port, "/readyz")[1])
        assert self.count("payment") == 0
        assert self.count("invalid_grant") == 1, "a rejected refresh token must not be sent again"

        (self.bed.folder / "secret").write_text("secret-of-the-client\n")
        self.log_in("successor", "--client-id=registered", "--client-secret-file=secret")
        assert self.agents[1].finish(held).text == "paid"
        self.wait_for_answers("successor with")
        self.read_through_refreshes("successor", 1)
        assert self.count("payment") == 1
        logs = "".join(gateway.log.read_text() for gateway in self.gateways)
        assert not any(saved["token_response"][name] in logs for name in ["access_token", "refresh_token"])


def main() -> None:
    with isolated_bed(Path(sys.argv[1])) as bed:
        proof = Proof(bed)
        for check in [
            proof.init_names_the_command_that_signs_in,
            proof.two_gateways_share_a_rotating_refresh_token,
            proof.the_login_outlasts_an_outage_of_the_provider,
            proof.after_a_revocation_no_call_is_made_until_the_next_login,
        ]:
            check()
            print(f"ok: {check.__name__.replace('_', ' ')}", flush=True)


if __name__ == "__main__":
    main()
