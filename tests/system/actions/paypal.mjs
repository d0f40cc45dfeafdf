// PayPal's toolkit has an MCP server, but no program that starts it.
import { StdioServerTransport } from "@modelcontextprotocol/sdk/server/stdio.js";
import { PayPalAgentToolkit } from "@paypal/agent-toolkit/mcp";

const actions = { payments: { createRefund: true }, invoices: { create: true, send: true } };
const server = new PayPalAgentToolkit({ accessToken: "made-up", configuration: { actions, context: { sandbox: true } } });
await server.connect(new StdioServerTransport());
