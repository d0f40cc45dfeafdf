"""An agent on a real framework, or on the official Python SDK: agent_test.py CLIENT

Reads QUORATE_URL, QUORATE_TOKEN and MODEL_URL. It knows nothing of gateways, and changes no time-out or other limit.
It starts new conversations until the model says that it has finished.
"""

import asyncio
import json
import os
import sys
import urllib.request

# No framework may send traces or telemetry.
os.environ |= {
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
    "OTEL_SDK_DISABLED": "true",
    "FASTMCP_CHECK_FOR_UPDATES": "off",
}
URL = os.environ["QUORATE_URL"]
MODEL_URL = os.environ["MODEL_URL"]
HEADERS = {"Authorization": f"Bearer {os.environ['QUORATE_TOKEN']}"}
TASK = "Do your work."
LAST_WORD = "Finished."
FREE_FORM = ["start_run", "submit", "decide", "send_event", "list_runs"]


async def openai_agents() -> None:
    from agents import Agent, OpenAIChatCompletionsModel, Runner
    from agents.mcp import MCPServerStreamableHttp
    from openai import AsyncOpenAI

    chat = OpenAIChatCompletionsModel("m", AsyncOpenAI(base_url=MODEL_URL, api_key="key"))
    async with MCPServerStreamableHttp({"url": URL, "headers": HEADERS}) as server:
        agent = Agent("agent", model=chat, mcp_servers=[server], mcp_config={"convert_schemas_to_strict": True})
        while (await Runner.run(agent, TASK)).final_output != LAST_WORD:
            pass


async def pydantic_ai() -> None:
    from pydantic_ai import Agent
    from pydantic_ai.mcp import MCPToolset
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    chat = OpenAIChatModel("m", provider=OpenAIProvider(base_url=MODEL_URL, api_key="key"))
    agent = Agent(chat, toolsets=[MCPToolset(URL, headers=HEADERS)])
    while (await agent.run(TASK)).output != LAST_WORD:
        pass


async def langchain() -> None:
    from fastmcp import Client
    from fastmcp.client.transports import StreamableHttpTransport
    from langchain.mcp import MCPAdapter
    from langchain_core.messages import HumanMessage
    from langchain_core.utils.function_calling import convert_to_openai_tool
    from langchain_openai import ChatOpenAI

    chat = ChatOpenAI(model="m", base_url=MODEL_URL, api_key="key")
    async with MCPAdapter(Client(StreamableHttpTransport(URL, headers=HEADERS))) as adapter:
        tools = {tool.name: tool for tool in await adapter.list_tools()}
        # All tools load in strict mode. But it has no free-form objects, so later turns do without it for those.
        some_strict = [convert_to_openai_tool(tool, strict=name not in FREE_FORM) for name, tool in tools.items()]
        reply = await chat.bind_tools(list(tools.values()), strict=True).ainvoke([HumanMessage(TASK)])
        messages = [HumanMessage(TASK)]
        while reply.content != LAST_WORD:
            results = [await tools[call["name"]].ainvoke(call) for call in reply.tool_calls]
            messages = [*messages, reply, *results] if results else [HumanMessage(TASK)]
            reply = await chat.bind_tools(some_strict).ainvoke(messages)


async def google_genai() -> None:
    import httpx2
    from google import genai
    from mcp import ClientSession
    from mcp.client.streamable_http import streamable_http_client

    client = genai.Client(api_key="key", vertexai=False, http_options={"base_url": MODEL_URL})
    async with (
        httpx2.AsyncClient(headers=HEADERS) as http,
        streamable_http_client(URL, http_client=http) as streams,
        ClientSession(*streams[:2]) as session,
    ):
        await session.initialize()
        config = {"tools": [session]}
        while (await client.aio.chats.create(model="m", config=config).send_message(TASK)).text != LAST_WORD:
            pass


async def converse(client, protocol_error) -> None:
    """The loop of an agent without a framework. It passes on any call, also that of a tool which is not listed."""
    listed = [tool.model_dump(by_alias=True) for tool in (await client.list_tools()).tools]
    tools = [{"function": {"name": tool["name"], "parameters": tool["inputSchema"]}} for tool in listed]

    def ask(content):
        request = json.dumps({"tools": tools, "messages": [{"content": content}]}).encode()
        with urllib.request.urlopen(MODEL_URL, request) as response:
            return json.load(response)["choices"][0]["message"]

    content = TASK
    while (reply := await asyncio.to_thread(ask, content))["content"] != LAST_WORD:
        content = TASK
        for call in reply.get("tool_calls", []):
            try:
                result = await client.call_tool(call["function"]["name"], json.loads(call["function"]["arguments"]))
                content = result.model_dump_json(by_alias=True)
            except protocol_error as error:
                content = repr(error)


async def python_1() -> None:
    from mcp import ClientSession, McpError
    from mcp.client.streamable_http import streamablehttp_client

    async with streamablehttp_client(URL, headers=HEADERS) as streams, ClientSession(*streams[:2]) as session:
        await session.initialize()
        await converse(session, McpError)


async def python_2() -> None:
    import httpx2
    from mcp import Client, MCPError
    from mcp.client.streamable_http import streamable_http_client

    async with (
        httpx2.AsyncClient(headers=HEADERS) as http,
        Client(streamable_http_client(URL, http_client=http), mode="2026-07-28") as client,
    ):
        await converse(client, MCPError)


CLIENTS = [openai_agents, pydantic_ai, langchain, google_genai, python_1, python_2]
asyncio.run({run.__name__: run for run in CLIENTS}[sys.argv[1]]())
