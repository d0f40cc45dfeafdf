// The bank of bank.py on the official TypeScript SDK, with sessions. It knows the faults `pays` and `cut`.
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { z } from "zod";

const HOST = "127.0.0.2";
const path = (name) => `${process.argv[2]}/${name}`;
const read = (name) => (existsSync(path(name)) ? readFileSync(path(name), "utf8") : "");
const sessions = new Map();
const responseOfOrder = new Map();

async function refund(values, { _meta: meta }) {
  const { pays = true, cut } = JSON.parse(read("fault") || "{}");
  const payment = `P-${randomUUID()}`;
  if (pays) appendFileSync(path("ledger.jsonl"), `${JSON.stringify({ payment, arguments: values, meta })}\n`);
  const response = responseOfOrder.get(values.order);
  if (cut > 0) {
    while (!response.headersSent) await setTimeout(10);
    await new Promise((resolve) => response.write('event: message\ndata: {"result":', resolve));
  }
  if (cut !== undefined) response.destroy();
  return { content: [{ type: "text", text: JSON.stringify({ payment, status: "succeeded" }) }] };
}

async function newSession() {
  const transport = new StreamableHTTPServerTransport({
    sessionIdGenerator: randomUUID,
    onsessioninitialized: (id) => sessions.set(id, transport),
  });
  const bank = new McpServer({ name: "bank", version: "1" });
  bank.registerTool("refund", { inputSchema: { order: z.string() } }, refund);
  await bank.connect(transport);
  return transport;
}

const server = createServer(async (request, response) => {
  const body = request.method === "POST" ? await json(request).catch(() => ({})) : undefined;
  if (body?.method === "tools/call") responseOfOrder.set(body.params.arguments.order, response);
  const id = request.headers["mcp-session-id"];
  const transport = id ? sessions.get(id) : await newSession();
  if (transport) await transport.handleRequest(request, response, body);
  else response.writeHead(404).end();
});
server.listen(read("bank-url") ? new URL(read("bank-url")).port : 0, HOST, () => {
  writeFileSync(path("bank-url"), `http://${HOST}:${server.address().port}/mcp`);
});
