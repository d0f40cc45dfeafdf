"""The official Python MCP client goes from a 401 through OAuth to a claimed step, and refreshes its token.

assistant_test.py MCP_URL CA_FILE ISSUER RUN
"""

import asyncio
import hashlib
import html
import re
import ssl
import sys
import urllib.parse
import urllib.request
import uuid
from typing import Any

import httpx2
from mcp import Client
from mcp.client.oauth import BrowserAuth, RegisteredClient, ServerSettings
from mcp.client.streamable_http import streamable_http_client

# The subject of this person at the provider.
PERSON = str(uuid.UUID(hashlib.md5(b"ops@example.com", usedforsecurity=False).hexdigest()))
# The provider's tokens for assistants are valid for five seconds.
EXPIRED_AFTER_S = 7


def sign_in(url: str) -> None:
    """Does what the person does in the browser: sends the provider's forms for the name and for consent."""
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({}))
    response = browser.open(url, timeout=30)
    for prompt in ["login", "consent"]:
        page = response.read().decode()
        action = re.search(r'<form[^>]* action="([^"]*)"', page)
        assert action, page
        form = urllib.parse.urlencode({"prompt": prompt, "login": PERSON, "password": "x"}).encode()
        response = browser.open(urllib.parse.urljoin(response.url, html.unescape(action[1])), form, timeout=30)


async def call(client: Client, tool: str, **arguments: object) -> dict[str, Any]:
    answer = (await client.call_tool(tool, arguments)).structured_content
    assert answer["ok"], answer
    return answer["data"]


async def main(url: str, ca_file: str, issuer: str, run: str) -> None:
    tls = ssl.create_default_context(cafile=ca_file)
    sign_ins: list[asyncio.Task[None]] = []
    responses: list[httpx2.Response] = []

    async def open_url(address: str) -> None:
        sign_ins.append(asyncio.create_task(asyncio.to_thread(sign_in, address)))

    async def record(response: httpx2.Response) -> None:
        responses.append(response)

    registered = RegisteredClient(issuer=issuer, client_id="assistant")
    callback = "http://127.0.0.1:0/callback"
    settings = ServerSettings(client=registered, redirect_uri=callback, allow_fixed_redirect_uri=True)
    auth = BrowserAuth(
        "assistant",
        server_settings={url: settings},
        http_client_factory=lambda: httpx2.AsyncClient(verify=tls, trust_env=False),
        open_url=open_url,
    )
    http = httpx2.AsyncClient(auth=auth, verify=tls, trust_env=False, timeout=60, event_hooks={"response": [record]})
    async with http, Client(streamable_http_client(url, http_client=http)) as client:
        claim = await call(client, "claim", runId=run, stepId="scan", requestId=str(uuid.uuid4()))
        first_token = responses[-1].request.headers["authorization"]
        await asyncio.sleep(EXPIRED_AFTER_S)
        await call(client, "escalate", token=claim["token"], note="No scanner.", requestId=str(uuid.uuid4()))
        assert responses[-1].request.headers["authorization"] != first_token
        # The escalation is work for the person, who is an operator. The assistant must not get it.
        work = await call(client, "get_work")
        assert not [item for item in work["items"] if item["runId"] == run], work
        view = await call(client, "get_run", runId=run)
        assert f"assistant:{PERSON}" in str(view), view

    assert responses[0].status_code == 401 and 'scope="processes"' in responses[0].headers["www-authenticate"]
    assert len(sign_ins) == 1, "the refresh token replaces a second sign-in"
    await sign_ins[0]
    print("ok: the Python client signs in after a 401, claims a step as an agent, and refreshes its token")


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
