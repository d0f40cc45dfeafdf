// Runs the supplier-onboarding example through the official TypeScript clients, as an agent, a person and an operator.
//
//   node supplier.mjs DIR/dev.json sdk|client-legacy|client-modern
//
// `sdk` is @modelcontextprotocol/sdk. The others are @modelcontextprotocol/client: `client-legacy` with the `initialize`
// handshake, `client-modern` with protocol 2026-07-28.

import assert from 'node:assert/strict';
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';

const [, , devFile, library] = process.argv;
const dev = JSON.parse(readFileSync(devFile, 'utf8'));
setTimeout(() => { console.error('timed out'); process.exit(1); }, 60_000).unref();

async function connect(name) {
  const info = { name: 'quorate-client-tests', version: '1.0.0' };
  const init = { requestInit: { headers: { Authorization: `Bearer ${dev.tokens[name]}` } } };
  const url = new URL(dev.mcp[0]);
  let client, transport;
  if (library === 'sdk') {
    const { Client } = await import('@modelcontextprotocol/sdk/client/index.js');
    const { StreamableHTTPClientTransport } = await import('@modelcontextprotocol/sdk/client/streamableHttp.js');
    client = new Client(info);
    transport = new StreamableHTTPClientTransport(url, init);
  } else {
    const { Client, StreamableHTTPClientTransport } = await import('@modelcontextprotocol/client');
    const mode = library === 'client-modern' ? { pin: '2026-07-28' } : 'legacy';
    client = new Client(info, { versionNegotiation: { mode } });
    transport = new StreamableHTTPClientTransport(url, init);
  }
  await client.connect(transport);
  return client;
}

async function call(client, name, args = {}) {
  const result = await client.callTool({ name, arguments: args });
  assert.ok(!result.isError, `${name}: the envelope never sets isError`);
  assert.equal(result.content.length, 1);
  assert.deepEqual(JSON.parse(result.content[0].text), result.structuredContent);
  return result.structuredContent;
}

const expectOk = (envelope) => { assert.ok(envelope.ok, JSON.stringify(envelope)); return envelope.data; };
const expectError = (envelope, code) => {
  assert.ok(!envelope.ok && envelope.error.code === code, `expected ${code}: ${JSON.stringify(envelope)}`);
  return envelope.error.issues ?? [];
};
// Completes the arguments that the server prepared.
const withRequestId = (prepared, more = {}) => ({ ...prepared.arguments, ...more, requestId: randomUUID() });
const withoutUrls = (value) => JSON.parse(JSON.stringify(value, (key, v) => (key === 'url' ? undefined : v)));

async function findWork(client, runId) {
  for (let cursor; ;) {
    const page = expectOk(await call(client, 'get_work', { limit: 100, ...(cursor && { cursor }) }));
    const item = page.items.find((i) => i.runId === runId);
    if (item) return item;
    cursor = page.nextCursor;
    assert.ok(cursor, `no work on ${runId}`);
  }
}

const [agent, fin, ops] = [await connect('agent-1'), await connect('fin@example.com'), await connect('ops@example.com')];

const listed = (await agent.listTools()).tools.map((t) => t.name).sort();
const described = expectOk(await call(agent, 'describe'));
assert.deepEqual(listed, [...described.tools].sort());
assert.equal(listed.length, 14);

const names = [];
for (let cursor; ;) {
  const page = expectOk(await call(agent, 'list_processes', cursor ? { cursor } : {}));
  names.push(...page.items.map((p) => p.name));
  cursor = page.nextCursor;
  if (!cursor) break;
}
assert.ok(names.includes('supplier-onboarding'));

const started = expectOk(await call(agent, 'start_run', {
  process: 'supplier-onboarding', inputs: { vendorName: 'Acme', amount: 48000 }, requestId: randomUUID(),
}));
const runId = started.run.id;

let item = await findWork(agent, runId);
let claim = expectOk(await call(agent, 'claim', withRequestId(item.claim)));
const renewed = expectOk(await call(agent, 'renew', { token: claim.token, progress: 'EU list done', requestId: randomUUID() }));
expectError(await call(agent, 'submit', { token: claim.token, output: {}, summary: 'late', requestId: randomUUID() }), 'stale');

const issues = expectError(await call(agent, 'submit', {
  token: renewed.token, output: { cleared: 'yes' }, summary: 'Searched.', requestId: randomUUID(),
}), 'not_accepted');
assert.ok(issues.includes('output.cleared: expected boolean') && issues.includes('evidence: file required'), issues.join('; '));

const report = Buffer.concat([Buffer.from('no hits \0'), Buffer.from([255]), Buffer.from(runId)]);
const stored = expectOk(await call(agent, 'upload', {
  fileName: 'report.pdf', contentType: 'application/pdf', contentBase64: report.toString('base64'), requestId: randomUUID(),
}));
assert.equal(stored.sha256, createHash('sha256').update(report).digest('hex'));

const work = {
  output: { cleared: true, summary: 'No hits.' }, evidence: [{ kind: 'file', ref: stored.id }],
  summary: 'Searched both lists by legal name.', next: 'approve', reason: 'Cleared on both lists.',
};
const submit = { token: renewed.token, ...work, requestId: randomUUID() };
const first = await call(agent, 'submit', submit);
assert.equal(expectOk(first).run.state, 'waiting');
assert.deepEqual(withoutUrls(await call(agent, 'submit', submit)), withoutUrls(first), 'a replay returns the original result');

item = (await findWork(fin, runId)).workItem;
expectError(await call(agent, 'decide', withRequestId(item.decide, { decision: 'approved' })), 'forbidden');
let view = expectOk(await call(fin, 'decide', withRequestId(item.decide, { decision: 'rejected', note: 'Which aliases?' })));
assert.equal(view.data.steps.check_vendor.history.length, 1);

claim = expectOk(await call(agent, 'claim', withRequestId((await findWork(agent, runId)).claim)));
assert.equal(claim.data.steps.approve.decision, 'rejected');
view = expectOk(await call(agent, 'escalate', { token: claim.token, note: 'The alias list is locked.', requestId: randomUUID() }));
assert.equal(view.workItems[0].escalation.note, 'The alias list is locked.');

item = (await findWork(ops, runId)).workItem;
expectOk(await call(ops, 'decide', withRequestId(item.decide, { decision: 'returned', note: 'Access granted.' })));
claim = expectOk(await call(agent, 'claim', withRequestId((await findWork(agent, runId)).claim)));
assert.equal(claim.handoff.returned.note, 'Access granted.');
expectOk(await call(agent, 'submit', { token: claim.token, ...work, requestId: randomUUID() }));

item = (await findWork(fin, runId)).workItem;
const done = expectOk(await call(fin, 'decide', withRequestId(item.decide, { decision: 'approved' })));
assert.equal(done.run.outcome, 'onboarded');
const evidence = expectOk(await call(agent, 'get_run', { runId })).data.steps.check_vendor.evidence[0];
const file = await fetch(evidence.url, { signal: AbortSignal.timeout(30000) });
assert.equal(file.headers.get('x-content-type-options'), 'nosniff');
assert.ok(file.headers.get('content-disposition').startsWith('attachment'));
assert.deepEqual(Buffer.from(await file.arrayBuffer()), report);
expectError(await call(ops, 'cancel', { runId, reason: 'too late', requestId: randomUUID() }), 'conflict');

for (const client of [agent, fin, ops]) await client.close();
console.log(`typescript ${library}: ${runId} onboarded`);
