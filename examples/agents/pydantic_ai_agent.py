"""Lets a language model work all ready steps, with Pydantic AI. The skill explains to the model how.

    pip install "pydantic-ai-slim[mcp,openai]"
    QUORATE_URL=http://127.0.0.1:8080/mcp QUORATE_TOKEN=... OPENAI_API_KEY=... python pydantic_ai_agent.py openai:MODEL

Outside of Quorate's source tree, set `SKILL` to a copy of its skills/agentprocess/SKILL.md.
"""

import json
import os
import sys
import uuid
from pathlib import Path

from pydantic_ai import Agent
from pydantic_ai.mcp import MCPToolset

SKILL = Path(__file__).parents[2] / "skills" / "agentprocess" / "SKILL.md"
RUN_OF_TOKEN = {}
REQUEST_IDS = {}


async def add_request_id(context, call_tool, name, arguments):
    """Models repeat the ids that they make up, so the program makes them. The same call again gets the same id."""
    if "requestId" in arguments:
        # An id that starts with the id of its run is fastest.
        run = arguments.get("runId") or RUN_OF_TOKEN.get(arguments.get("token"))
        if name == "upload":
            # The file is for the latest claim.
            run = next(reversed(RUN_OF_TOKEN.values()), None)
        call = (name, run, json.dumps(arguments, sort_keys=True))
        new_id = f"{run}:{uuid.uuid4()}" if run else str(uuid.uuid4())
        arguments = {**arguments, "requestId": REQUEST_IDS.setdefault(call, new_id)}
    result = await call_tool(name, arguments)
    if name == "get_work":
        # A step that is ready again needs a new claim.
        ready = {item["runId"] for item in result["data"]["items"] if "claim" in item} if result["ok"] else set()
        for call in [call for call in REQUEST_IDS if call[0] == "claim" and call[1] in ready]:
            del REQUEST_IDS[call]
    if name in ("claim", "renew") and result["ok"]:
        RUN_OF_TOKEN[result["data"]["token"]] = arguments.get("runId") or RUN_OF_TOKEN.get(arguments["token"])
    return result


def create_agent(model):
    headers = {"Authorization": f"Bearer {os.environ['QUORATE_TOKEN']}"}
    server = MCPToolset(os.environ["QUORATE_URL"], headers=headers, process_tool_call=add_request_id)
    # Add your own tools here, for example to search the sanctions lists.
    return Agent(model, instructions=SKILL.read_text(encoding="utf-8"), toolsets=[server])


if __name__ == "__main__":
    print(create_agent(sys.argv[1]).run_sync("Work all ready steps.").output)
