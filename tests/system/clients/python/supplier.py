"""Runs the supplier-onboarding example through the official Python client, as an agent, a person and an operator.

    supplier.py --dev DIR/dev.json --mode legacy|modern

`legacy` starts with the `initialize` handshake (protocol 2025-11-25 and older). `modern` is protocol 2026-07-28, which
has no handshake and needs client 2.x. The exit status is 0 if all assertions held.
"""

import argparse
import asyncio
import base64
import contextlib
import hashlib
import importlib.metadata
import json
import urllib.request
import uuid

CLIENT = importlib.metadata.version("mcp")


@contextlib.asynccontextmanager
async def connect(url, token, mode):
    """Yields a connected client."""
    headers = {"Authorization": f"Bearer {token}"}
    if CLIENT.startswith("1."):
        from mcp import ClientSession
        from mcp.client.streamable_http import streamablehttp_client

        async with streamablehttp_client(url, headers=headers) as (read, write, _):
            async with ClientSession(read, write) as session:
                await session.initialize()
                yield session
    else:
        import httpx2
        from mcp import Client
        from mcp.client.streamable_http import streamable_http_client

        async with httpx2.AsyncClient(headers=headers, timeout=30) as http:
            transport = streamable_http_client(url, http_client=http)
            async with Client(transport, mode="legacy" if mode == "legacy" else "2026-07-28") as client:
                yield client


async def call(client, tool, **arguments):
    """Returns the envelope."""
    result = await client.call_tool(tool, arguments)
    structured = getattr(result, "structuredContent", None) or getattr(result, "structured_content", None)
    is_error = getattr(result, "isError", None) or getattr(result, "is_error", None)
    assert not is_error, f"{tool}: the envelope never sets isError"
    text = json.loads(result.content[0].text)
    assert len(result.content) == 1 and text == structured, f"{tool}: text and structured content differ"
    return structured


def expect_ok(envelope):
    assert envelope["ok"], envelope
    return envelope["data"]


def expect_error(envelope, code):
    assert not envelope["ok"] and envelope["error"]["code"] == code, (code, envelope)
    return envelope["error"].get("issues", [])


def new_id():
    return str(uuid.uuid4())


def with_request_id(prepared_call):
    """Completes the arguments that the server prepared."""
    return {**prepared_call["arguments"], "requestId": new_id()}


async def find_work(client, run_id):
    cursor = None
    while True:
        page = expect_ok(await call(client, "get_work", limit=100, **({"cursor": cursor} if cursor else {})))
        for item in page["items"]:
            if item["runId"] == run_id:
                return item
        cursor = page["nextCursor"]
        assert cursor, f"no work on {run_id}"


def download(url):
    with urllib.request.urlopen(url, timeout=10) as response:
        assert response.headers["X-Content-Type-Options"] == "nosniff"
        assert response.headers["Content-Disposition"].startswith("attachment")
        return response.read()


def without_urls(value):
    if isinstance(value, dict):
        return {k: without_urls(v) for k, v in value.items() if k != "url"}
    if isinstance(value, list):
        return [without_urls(v) for v in value]
    return value


async def run_example(dev, mode):
    url, tokens = dev["mcp"][0], dev["tokens"]
    async with contextlib.AsyncExitStack() as stack:
        async def enter(name):
            return await stack.enter_async_context(connect(url, tokens[name], mode))

        agent, fin, ops = await enter("agent-1"), await enter("fin@example.com"), await enter("ops@example.com")

        listed = {t.name for t in (await agent.list_tools()).tools}
        described = expect_ok(await call(agent, "describe"))
        assert listed == set(described["tools"]) and len(listed) == 14, listed
        names, cursor = {}, None
        while True:
            page = expect_ok(await call(agent, "list_processes", **({"cursor": cursor} if cursor else {})))
            names |= {p["name"]: p for p in page["items"]}
            cursor = page["nextCursor"]
            if not cursor:
                break
        assert names["supplier-onboarding"]["inputs"]["vendorName"], names

        run = expect_ok(await call(agent, "start_run", process="supplier-onboarding",
                              inputs={"vendorName": "Acme", "amount": 48000}, requestId=new_id()))
        run_id = run["run"]["id"]
        assert run["run"]["state"] == "active" and run["data"]["inputs"]["amount"] == 48000

        item = await find_work(agent, run_id)
        assert item["claim"]["tool"] == "claim" and item["handoff"] is None
        claim = expect_ok(await call(agent, "claim", **with_request_id(item["claim"])))
        assert claim["step"]["evidence"] == ["file"] and claim["handoff"] is None
        renewed = expect_ok(await call(agent, "renew", token=claim["token"], progress="EU list done", requestId=new_id()))
        old_token = await call(agent, "submit", token=claim["token"], output={}, summary="late", requestId=new_id())
        expect_error(old_token, "stale")
        token = renewed["token"]

        invalid = await call(agent, "submit", token=token, output={"cleared": "yes"}, summary="Searched.", requestId=new_id())
        issues = expect_error(invalid, "not_accepted")
        assert "output.cleared: expected boolean" in issues and "evidence: file required" in issues, issues

        report = b"no hits \x00\xff" + run_id.encode()
        stored = expect_ok(await call(agent, "upload", fileName="report.pdf", contentType="application/pdf",
                                 contentBase64=base64.b64encode(report).decode(), requestId=new_id()))
        assert stored["sha256"] == hashlib.sha256(report).hexdigest() and stored["bytes"] == len(report)

        work = {"output": {"cleared": True, "summary": "No hits."}, "evidence": [{"kind": "file", "ref": stored["id"]}],
                "summary": "Searched both lists by legal name.", "next": "approve", "reason": "Cleared on both lists."}
        submit = {"token": token, **work, "requestId": new_id()}
        first = await call(agent, "submit", **submit)
        assert expect_ok(first)["run"]["state"] == "waiting"
        replay = await call(agent, "submit", **submit)
        assert without_urls(replay) == without_urls(first), "a replay returns the original result"

        item = (await find_work(fin, run_id))["workItem"]
        assert item["decide"]["decisions"] == ["approved", "rejected", "failed"]
        expect_error(await call(agent, "decide", **with_request_id(item["decide"]), decision="approved"), "forbidden")
        view = expect_ok(await call(fin, "decide", **with_request_id(item["decide"]), decision="rejected", note="Which aliases?"))
        assert view["data"]["steps"]["approve"]["note"] == "Which aliases?"
        assert len(view["data"]["steps"]["check_vendor"]["history"]) == 1

        item = await find_work(agent, run_id)
        claim = expect_ok(await call(agent, "claim", **with_request_id(item["claim"])))
        assert claim["data"]["steps"]["approve"]["decision"] == "rejected" and claim["handoff"] is None
        view = expect_ok(await call(agent, "escalate", token=claim["token"], note="The alias list is locked.", requestId=new_id()))
        assert view["workItems"][0]["escalation"]["note"] == "The alias list is locked."

        item = (await find_work(ops, run_id))["workItem"]
        assert item["decide"]["decisions"] == ["returned", "completed", "failed"]
        expect_ok(await call(ops, "decide", **with_request_id(item["decide"]), decision="returned", note="Access granted."))
        item = await find_work(agent, run_id)
        claim = expect_ok(await call(agent, "claim", **with_request_id(item["claim"])))
        assert claim["handoff"]["returned"]["note"] == "Access granted."
        expect_ok(await call(agent, "submit", token=claim["token"], **work, requestId=new_id()))

        item = (await find_work(fin, run_id))["workItem"]
        done = expect_ok(await call(fin, "decide", **with_request_id(item["decide"]), decision="approved"))
        assert done["run"]["state"] == "ended" and done["run"]["outcome"] == "onboarded", done["run"]
        evidence = expect_ok(await call(agent, "get_run", runId=run_id))["data"]["steps"]["check_vendor"]["evidence"][0]
        assert download(evidence["url"]) == report
        expect_error(await call(ops, "cancel", runId=run_id, reason="too late", requestId=new_id()), "conflict")
        return run_id


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--dev", required=True)
    arguments.add_argument("--mode", choices=["legacy", "modern"], default="legacy")
    options = arguments.parse_args()
    with open(options.dev, encoding="utf-8") as file:
        dev = json.load(file)
    run_id = asyncio.run(asyncio.wait_for(run_example(dev, options.mode), 60))
    print(f"python mcp {CLIENT}, {options.mode}: {run_id} onboarded")


if __name__ == "__main__":
    main()
