"""Lets a real agent framework do one step with a scripted model: agent_test.py all|steps FRAMEWORK

Reads QUORATE_URL and QUORATE_TOKEN. The first argument chooses the list of tools.
"""

import asyncio
import os
import sys

from scripted_model import ScriptedModel

# No framework may send traces or telemetry.
os.environ |= {
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
    "OTEL_SDK_DISABLED": "true",
    "FASTMCP_CHECK_FOR_UPDATES": "off",
    "NO_PROXY": "127.0.0.1",
    "no_proxy": "127.0.0.1",
}
URL = f"{os.environ['QUORATE_URL']}?tools={sys.argv[1]}"
HEADERS = {"Authorization": f"Bearer {os.environ['QUORATE_TOKEN']}"}
TASK = "Do the next step."
FREE_FORM = {"start_run": "inputs", "submit": "output", "decide": "output", "send_event": "data", "list_runs": "inputs"}
model = ScriptedModel()


async def openai_agents() -> None:
    from agents import Agent, OpenAIChatCompletionsModel, Runner
    from agents.mcp import MCPServerStreamableHttp
    from openai import AsyncOpenAI

    chat = OpenAIChatCompletionsModel("m", AsyncOpenAI(base_url=model.url, api_key="key"))
    async with MCPServerStreamableHttp({"url": URL, "headers": HEADERS}, client_session_timeout_seconds=60) as server:
        agent = Agent("agent", model=chat, mcp_servers=[server], mcp_config={"convert_schemas_to_strict": True})
        await Runner.run(agent, TASK)
    assert "get_work" in model.strict


async def pydantic_ai() -> None:
    from pydantic_ai import Agent
    from pydantic_ai.mcp import MCPToolset
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    chat = OpenAIChatModel("m", provider=OpenAIProvider(base_url=model.url, api_key="key"))
    await Agent(chat, toolsets=[MCPToolset(URL, headers=HEADERS)]).run(TASK)


async def langchain() -> None:
    from fastmcp import Client
    from fastmcp.client.transports import StreamableHttpTransport
    from langchain.mcp import MCPAdapter
    from langchain_core.messages import HumanMessage
    from langchain_core.utils.function_calling import convert_to_openai_tool
    from langchain_openai import ChatOpenAI

    chat = ChatOpenAI(model="m", base_url=model.url, api_key="key")
    async with MCPAdapter(Client(StreamableHttpTransport(URL, headers=HEADERS))) as adapter:
        tools = {tool.name: tool for tool in await adapter.list_tools()}
        # All tools load in strict mode. But it has no free-form objects, so later turns do without it for those.
        some_strict = [convert_to_openai_tool(tool, strict=name not in FREE_FORM) for name, tool in tools.items()]
        messages = [HumanMessage(TASK)]
        reply = await chat.bind_tools(list(tools.values()), strict=True).ainvoke(messages)
        assert len(model.strict) == len(tools)
        while reply.tool_calls:
            messages += [reply, *[await tools[call["name"]].ainvoke(call) for call in reply.tool_calls]]
            reply = await chat.bind_tools(some_strict).ainvoke(messages)


async def google_genai() -> None:
    import httpx2
    from google import genai
    from mcp import ClientSession
    from mcp.client.streamable_http import streamable_http_client

    client = genai.Client(api_key="key", vertexai=False, http_options={"base_url": model.url})
    async with (
        httpx2.AsyncClient(headers=HEADERS, timeout=60) as http,
        streamable_http_client(URL, http_client=http) as streams,
        ClientSession(*streams[:2]) as session,
    ):
        await session.initialize()
        await client.aio.chats.create(model="m", config={"tools": [session]}).send_message(TASK)


asyncio.run({run.__name__: run for run in [openai_agents, pydantic_ai, langchain, google_genai]}[sys.argv[2]]())
assert len(model.schemas) == {"all": 14, "steps": 6}[sys.argv[1]], list(model.schemas)
for tool in FREE_FORM.keys() & model.schemas.keys():
    assert model.schemas[tool]["properties"][FREE_FORM[tool]].get("additionalProperties") is not False, tool
print(f"the model has read {model.characters} characters", file=sys.stderr)
