// A server of the official SDK with what the conformance suite asks for, except for questions to the client. The suite's package has no server.
//
//   node fixtures.mjs PORT RESULTS_JSON
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { toNodeHandler } from "@modelcontextprotocol/node";
import * as sdk from "@modelcontextprotocol/server";

const [, , port, resultsFile] = process.argv;
const { tools, resources, prompts } = JSON.parse(readFileSync(resultsFile, "utf8"));
const toolNames = [...Object.keys(tools), "test_tool_with_progress", "test_tool_with_logging", "test_streaming_elicitation", "test_missing_capability"];
const description = "For the official suite.";

/**
 * @param {sdk.CallToolRequest} request
 * @param {sdk.ServerContext} context
 */
async function call({ params }, { mcpReq }) {
  if (!toolNames.includes(params.name)) throw new sdk.ProtocolError(sdk.INVALID_PARAMS, "unknown tool");
  if (params.name === "test_missing_capability") throw new sdk.MissingRequiredClientCapabilityError({ requiredCapabilities: { sampling: {} } });
  const progressToken = params._meta?.progressToken;
  for (const progress of [0, 50, 100]) {
    if (params.name === "test_tool_with_logging") await mcpReq.log("info", `${progress} percent`);
    if (params.name === "test_tool_with_progress" && progressToken !== undefined) {
      await mcpReq.notify({ method: "notifications/progress", params: { progressToken, progress, total: 100 } });
    }
  }
  return tools[params.name] ?? tools.test_simple_text;
}

function newServer() {
  const capabilities = { tools: {}, prompts: {}, resources: { subscribe: true }, completions: {}, logging: {} };
  const server = new sdk.Server({ name: "fixtures", version: "1" }, { capabilities });
  const inputSchema = /** @type {const} */ ({ type: "object" });
  server.setRequestHandler("tools/list", () => ({ tools: toolNames.map(name => ({ name, description, inputSchema })) }));
  server.setRequestHandler("tools/call", call);
  server.setRequestHandler("prompts/list", () => ({ prompts: Object.keys(prompts).map(name => ({ name, description })) }));
  server.setRequestHandler("prompts/get", ({ params }) =>
    JSON.parse(JSON.stringify(prompts[params.name]).replace(/\{(\w+)\}/g, (_, name) => params.arguments?.[name] ?? "")),
  );
  server.setRequestHandler("completion/complete", () => ({ completion: { values: ["tested"] } }));
  const listed = Object.keys(resources).filter(uri => !uri.includes("template"));
  server.setRequestHandler("resources/list", () => ({ resources: listed.map(uri => ({ uri, name: uri, description })) }));
  server.setRequestHandler("resources/templates/list", () => ({ resourceTemplates: [{ name: "data", uriTemplate: "test://template/{id}/data" }] }));
  server.setRequestHandler("resources/read", ({ params: { uri } }) => {
    if (!resources[uri]) throw new sdk.ResourceNotFoundError(uri);
    return { contents: [{ uri, ...resources[uri] }] };
  });
  server.setRequestHandler("resources/subscribe", () => ({}));
  server.setRequestHandler("resources/unsubscribe", () => ({}));
  return server;
}

const withoutSessions = sdk.createMcpHandler(newServer, { legacy: "reject" });
/** @type {Map<string | null, sdk.WebStandardStreamableHTTPServerTransport>} */
const sessions = new Map();

async function newSession() {
  const id = randomUUID();
  const transport = new sdk.WebStandardStreamableHTTPServerTransport({ sessionIdGenerator: () => id });
  sessions.set(id, transport);
  await newServer().connect(transport);
  return transport;
}

/** @param {Request} request */
async function answer(request) {
  const refusal = sdk.hostHeaderValidationResponse(request, sdk.localhostAllowedHostnames());
  if (refusal) return refusal;
  if (!(await sdk.isLegacyRequest(request))) return withoutSessions.fetch(request);
  const session = sessions.get(request.headers.get("mcp-session-id")) ?? (await newSession());
  return session.handleRequest(request);
}

createServer(toNodeHandler({ fetch: answer })).listen(Number(port), "127.0.0.1");
