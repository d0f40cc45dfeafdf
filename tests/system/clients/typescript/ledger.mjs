// A shop's tool server on the official TypeScript SDK, without sessions: node ledger.mjs FOLDER PORT
//
// It demands the bearer token in LEDGER_KEY. Each write is a line of FOLDER/ledger.jsonl, and each HTTP request one of
// FOLDER/requests.jsonl. It checks no arguments, so the ledger shows whatever a gateway lets through.
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { Server } from "@modelcontextprotocol/sdk/server/index.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { CallToolRequestSchema, ListToolsRequestSchema } from "@modelcontextprotocol/sdk/types.js";
import { AjvJsonSchemaValidator } from "@modelcontextprotocol/sdk/validation/ajv";

const [, , folder, port] = process.argv;
const authorization = `Bearer ${process.env.LEDGER_KEY}`;
const jsonSchemaValidator = new AjvJsonSchemaValidator();
const string = { type: "string" };
let entries = 0;

/** @param {Record<string, object>} properties */
function closed(properties) {
  const type = /** @type {const} */ ("object");
  return { type, properties, required: Object.keys(properties), additionalProperties: false };
}

const tools = [
  {
    name: "get_order",
    description: "Returns an order.",
    inputSchema: closed({ order: string }),
    annotations: { readOnlyHint: true },
  },
  { name: "add_note", description: "Adds a note to an order.", inputSchema: closed({ order: string, note: string }) },
  // Frameworks rewrite or refuse such names and schemas.
  {
    name: "payments.v2.refunds.create_a_refund_for_an_order_of_a_customer",
    description: "Refunds money.",
    inputSchema: {
      $schema: "https://json-schema.org/draft/2020-12/schema",
      $defs: { Money: closed({ amount: { type: "number" }, currency: { type: "string", enum: ["EUR", "USD"] } }) },
      ...closed({ order: string, money: { $ref: "#/$defs/Money" } }),
    },
    outputSchema: closed({ entry: string, status: string }),
  },
  {
    name: "import_orders",
    description: "Is only listed.",
    inputSchema: {
      $schema: "http://json-schema.org/draft-07/schema#",
      definitions: { Range: { type: "array", items: [{ type: "number" }, { type: "number" }] } },
      ...closed({ totals: { $ref: "#/definitions/Range" }, rows: { type: "array", items: true } }),
    },
  },
];

/**
 * @param {string} file
 * @param {object} value
 */
function append(file, value) {
  appendFileSync(`${folder}/${file}`, `${JSON.stringify(value)}\n`);
}

/** @param {Record<string, unknown>} value */
function result(value) {
  return { content: [{ type: "text", text: JSON.stringify(value) }], structuredContent: value };
}

/** @param {import("@modelcontextprotocol/sdk/types.js").CallToolRequest} request */
async function call({ params }) {
  if (params.arguments?.delay_s) await setTimeout(Number(params.arguments.delay_s) * 1000);
  if (params.name !== "get_order") {
    append("ledger.jsonl", { tool: params.name, arguments: params.arguments });
    entries += 1;
    return result({ entry: `E-${entries}`, status: "succeeded" });
  }
  if (params.arguments?.order === "unknown") {
    // Careless servers quote the request to their API in an error.
    return { isError: true, content: [{ type: "text", text: `No such order. Sent with: ${authorization}` }] };
  }
  return result({ order: params.arguments?.order, total: 48 });
}

createServer(async (request, response) => {
  const body = await text(request);
  append("requests.jsonl", { url: request.url, headers: request.rawHeaders, body });
  if (request.headers.authorization !== authorization) return void response.writeHead(401).end();
  if (request.method !== "POST") return void response.writeHead(405).end();

  const server = new Server({ name: "ledger", version: "1" }, { capabilities: { tools: {} }, jsonSchemaValidator });
  server.setRequestHandler(ListToolsRequestSchema, () => ({ tools }));
  server.setRequestHandler(CallToolRequestSchema, call);
  const transport = new StreamableHTTPServerTransport({ sessionIdGenerator: undefined, enableJsonResponse: true });
  response.on("close", () => server.close());
  await server.connect(transport);
  await transport.handleRequest(request, response, JSON.parse(body));
}).listen(Number(port), "127.0.0.1");
