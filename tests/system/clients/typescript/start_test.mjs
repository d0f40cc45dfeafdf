// Starts the server of mcp.json with the official client, and lists its tools. See tests/system/gateway/sdk_starts_test.py.

import { readFileSync } from 'node:fs';

import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';

const client = new Client({ name: 'start-test', version: '1' });
await client.connect(new StdioClientTransport(JSON.parse(readFileSync('mcp.json', 'utf8')).mcpServers.shop));
await client.listTools();
await client.close();
