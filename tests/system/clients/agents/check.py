"""Starts a run of the supplier-onboarding example, and checks that an agent does the first step.

    check.py DIR/dev.json COMMAND...

The exit status is 0 if the run then waits for its approval.
"""

import json
import os
import subprocess
import sys
import urllib.request
import uuid


def call(dev, caller, tool, **arguments):
    """Returns the data of the result."""
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
    headers = {"Authorization": f"Bearer {dev['tokens'][caller]}", "Content-Type": "application/json",
               "Accept": "application/json, text/event-stream"}
    request = urllib.request.Request(dev["mcp"][0], json.dumps(message).encode(), headers)
    with urllib.request.urlopen(request, timeout=30) as response:
        result = json.load(response)["result"]["structuredContent"]
    assert result["ok"], result
    return result["data"]


def main():
    with open(sys.argv[1], encoding="utf-8") as file:
        dev = json.load(file)
    inputs = {"vendorName": "Acme", "amount": 48000}
    run = call(dev, "mira@example.com", "start_run", process="supplier-onboarding", inputs=inputs, requestId=str(uuid.uuid4()))
    environment = {**os.environ, "QUORATE_URL": dev["mcp"][0], "QUORATE_TOKEN": dev["tokens"]["agent-1"]}
    subprocess.run(sys.argv[2:], env=environment, check=True, timeout=60, stdout=subprocess.DEVNULL)
    view = call(dev, "fin@example.com", "get_run", runId=run["run"]["id"])
    states = {step["id"]: step["state"] for step in view["steps"]}
    assert states["check_vendor"] == "done" and states["approve"] == "waiting", states
    print(f"{os.path.basename(sys.argv[-1])}: {run['run']['id']} waits for its approval")


if __name__ == "__main__":
    main()
