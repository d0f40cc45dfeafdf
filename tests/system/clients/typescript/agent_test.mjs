// An agent on an official TypeScript client, with its default time-outs: node agent_test.mjs sdk|client
//
// Like ../frameworks/agent_test.py, it reads QUORATE_URL, QUORATE_TOKEN and MODEL_URL. `sdk` is @modelcontextprotocol/sdk.
// `client` is @modelcontextprotocol/client with protocol 2026-07-28.

const { QUORATE_URL, QUORATE_TOKEN, MODEL_URL } = process.env;
const TASK = "Do your work.";
const LAST_WORD = "Finished.";

async function connect() {
  const info = { name: "quorate-client-tests", version: "1.0.0" };
  const options = { requestInit: { headers: { Authorization: `Bearer ${QUORATE_TOKEN}` } } };
  if (process.argv[2] === "sdk") {
    const { Client } = await import("@modelcontextprotocol/sdk/client/index.js");
    const { StreamableHTTPClientTransport } = await import("@modelcontextprotocol/sdk/client/streamableHttp.js");
    const client = new Client(info);
    await client.connect(new StreamableHTTPClientTransport(new URL(QUORATE_URL), options));
    return client;
  }
  const { Client, StreamableHTTPClientTransport } = await import("@modelcontextprotocol/client");
  const client = new Client(info, { versionNegotiation: { mode: { pin: "2026-07-28" } } });
  await client.connect(new StreamableHTTPClientTransport(new URL(QUORATE_URL), options));
  return client;
}

const client = await connect();
const listed = await client.listTools();
const tools = listed.tools.map(({ name, inputSchema }) => ({ function: { name, parameters: inputSchema } }));

async function ask(content) {
  const body = JSON.stringify({ tools, messages: [{ content }] });
  const response = await fetch(MODEL_URL, { method: "POST", body });
  return (await response.json()).choices[0].message;
}

// It passes on any call, also that of a tool which is not listed.
async function call({ name, arguments: text }) {
  try {
    return JSON.stringify(await client.callTool({ name, arguments: JSON.parse(text) }));
  } catch (error) {
    return String(error);
  }
}

let reply = await ask(TASK);
while (reply.content !== LAST_WORD) {
  reply = await ask(reply.tool_calls ? await call(reply.tool_calls[0].function) : TASK);
}
await client.close();
