// An approver leaves. An operator reassigns her work, and repairs other runs.
//
//   node repair_test.mjs CHROMIUM SITE_JSON QUORATE MAIL_PORT SCREENSHOTS

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { signInAtProvider } from "./provider_sign_in.mjs";
import { Server } from "./server.mjs";

const [executablePath, siteFile, binary, mailPort, screenshots] = process.argv.slice(2);
const args = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-sync"];
// The provider's pages ask for fonts on the internet. The test stays on this machine.
args.push("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });
const server = new Server(siteFile);
const [MIRA, FIN, PIA, OPS] = ["mira", "fin", "pia", "ops"].map(name => `${name}@example.com`);
const ITEMS = 200;
const PROCESS = `---
name: pay-invoice
description: Approve an invoice, and pay it.
inputs: { supplier: string, approver: person }
steps:
  - { id: approve_invoice, person: inputs.approver, approve: Is the invoice correct?, next: pay }
  - { id: pay, person: treasury, approve: Pay it now?, next: paid }
  - { id: paid, finish: paid }
---
# Pay an invoice
`;
const problems = [];
const say = text => console.log(`ok: ${text}`);

/** The accepted e-mails, each with `to` and `text`. */
const mails = [];
const sink = createServer(socket => {
  let [to, text] = ["", null];
  socket.on("error", () => {}).write("220 sink\r\n");
  createInterface({ input: socket, crlfDelay: Infinity }).on("error", () => {}).on("line", line => {
    if (text !== null && line !== ".") return void (text += `${line}\n`);
    if (text !== null) mails.push({ to, text });
    to = line.match(/^RCPT TO:<(.*)>/)?.[1] ?? to;
    text = line === "DATA" ? "" : null;
    socket.write(line === "DATA" ? "354 go on\r\n" : line === "QUIT" ? "221 bye\r\n" : "250 ok\r\n");
  });
}).listen(Number(mailPort), "127.0.0.1").unref();
const mailsTo = person => mails.filter(mail => mail.to === person);

async function eventually(what, check) {
  for (const end = Date.now() + 30_000; !(await check()); await sleep(200)) assert(Date.now() < end, `no ${what}`);
}

async function signIn(person) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, timezoneId: "Europe/Berlin", locale: "en-GB" });
  context.setDefaultTimeout(30_000);
  const page = await context.newPage();
  await page.goto(server.pages[0]);
  await signInAtProvider(page, server.issuer, person);
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

const open = (page, path) => page.goto(server.pages[0] + path);
const click = (page, role, name) => page.getByRole(role, { name }).first().click();
const see = (page, text) => page.getByText(text).first().waitFor();
const getRun = run => server.call("agent-1", "get_run", { runId: run });
const start = async (supplier, approver) =>
  (await server.call("agent-1", "start_run", { process: "pay-invoice", inputs: { supplier, approver } })).run.id;

/** Checks the page with axe-core and at 320 pixels, and takes its pictures. */
async function check(page, name) {
  await page.waitForLoadState();
  const issues = [...(await accessibilityIssues(page)), ...(await fitsPhone(page))];
  problems.push(...issues.map(issue => `${name}: ${issue}`));
  const size = page.viewportSize();
  await page.screenshot({ path: `${screenshots}/${name}.png` });
  await page.setViewportSize({ width: 320, height: 1100 });
  await page.screenshot({ path: `${screenshots}/${name}-320.png` });
  await page.setViewportSize(size);
}

async function publish(ops, text) {
  await open(ops, "/import");
  await ops.getByLabel("Text of PROCESS.md").fill(text);
  await click(ops, "button", "Import as a draft");
  await ops.locator("input[name='role.treasury']").fill("g_treasury");
  await click(ops, "button", /^Publish version/);
  await see(ops, "is published");
}

async function approve(page) {
  await click(page, "radio", /^Approve/);
  await click(page, "button", /^Approve/);
}

/** Downloads a signed file, lets `quorate audit verify` check it, and returns its text. */
async function verified(ops, link) {
  const [download] = await Promise.all([ops.waitForEvent("download"), link.click()]);
  const file = await download.path();
  execFileSync(binary, ["audit", "verify", file], { timeout: 60_000 });
  return readFileSync(file, "utf8");
}

async function anApproverLeaves(ops, fin, pia) {
  const runs = [];
  for (let number = 1; number <= ITEMS; number++) runs.push(await start(`Northwind ${number}`, FIN));
  // An id starts with its shard.
  assert(new Set(runs.map(run => run.slice(0, 5) + ("0123456789abcdefghjkmnpqrstvwxyz".indexOf(run[5]) >> 4))).size > 1);
  const [run] = runs;
  const item = `/runs/${run}/items/${(await getRun(run)).workItems[0].id}`;
  // She still has the page open when her work is reassigned.
  await open(fin, item);
  await eventually("mail to the first approver", () => mailsTo(FIN).length > 0);
  say(`${ITEMS} items wait for the approver`);

  await open(ops, "/work");
  await ops.getByLabel("Person, by e-mail address").fill(FIN);
  await ops.locator("main").getByRole("button", { name: "Search" }).click();
  await see(ops, `Open work items: ${ITEMS}`);
  await check(ops, "work");
  await click(ops, "link", "Reassign all");
  await ops.getByLabel("Person who gets the work").fill(PIA);
  await click(ops, "button", "Show what would change");
  await see(ops, `Nothing has changed yet. Possible: ${ITEMS}.`);
  await check(ops, "reassign");
  assert.equal((await getRun(run)).workItems[0].assignedTo.person, FIN, "a dry run changes nothing");
  await ops.getByLabel(/^Reason/).fill("Has left the company.");
  await ops.getByLabel(/has left/).check();
  await click(ops, "button", `Reassign ${ITEMS} work items`);
  await see(ops, `Work items reassigned: ${ITEMS}`);
  await see(ops, `Open work items: ${ITEMS}`);
  say("the operator reassigns them in one action");

  await Promise.all([fin.waitForResponse(response => response.request().method() === "POST"), approve(fin)]);
  await fin.waitForLoadState();
  assert.equal((await getRun(run)).workItems[0].stepId, "approve_invoice", "the former approver has decided");
  await open(fin, "/");
  assert.equal(await fin.locator("a.name").count(), 0, "her inbox is empty");
  say("the former approver cannot decide");

  await eventually("mail to the new approver", () => mailsTo(PIA).length > 0);
  await open(pia, item);
  await approve(pia);
  await see(pia, /^You approved/);
  // Each shard sends its first message within a second.
  await sleep(3000);
  assert.equal(mailsTo(PIA).length, 1);
  assert.match(mailsTo(PIA)[0].text, new RegExp(`^Subject: ${ITEMS} work items are reassigned to you`, "m"));
  say("the new approver is told once, and decides");

  await open(ops, `/runs/${run}`);
  const record = await verified(ops, ops.getByRole("link", { name: "Signed record" }));
  assert.match(record, /"what":"reassigned"/);
  assert.match(record, /"by":"[0-9a-f]{8}-[0-9a-f-]{27}"/, "the subjects are opaque");
  await open(ops, "/audit");
  const log = await verified(ops, ops.locator("a[href^='/audit/export']").first());
  assert.equal(log.match(/"what":"reassigned"/g).length, ITEMS);
  say("audit verify accepts the record and the log");

  const later = await start("Lumen Optics", FIN);
  await eventually("work for the deputy", async () => (await getRun(later)).workItems[0].assignedTo.person === PIA);
  await open(ops, "/deputies");
  await check(ops, "deputies");
  say("later work goes to the new approver, too");
}

async function aRequesterStops(ops, mira) {
  await open(mira, "/processes/pay-invoice/start");
  await mira.getByLabel("Supplier").fill("Contoso Paper");
  await mira.getByLabel("Approver").fill(PIA);
  await click(mira, "button", "Start the run");
  await mira.getByText("Ask the operators to stop this run").click();
  await mira.getByLabel(/^Reason/).fill("I sent this invoice twice.");
  await check(mira, "ask-to-stop");
  await click(mira, "button", "Ask the operators");
  await see(mira, "has asked the operators to stop it");
  await open(ops, "/stuck");
  await see(ops, "I sent this invoice twice.");
  await check(ops, "stuck");
  await ops.goto(mira.url());
  await check(ops, "asked-to-stop");
  await ops.getByLabel(/^Reason/).fill("As asked.");
  await click(ops, "button", "Cancel the run");
  await eventually("mail to the requester", () => mailsTo(MIRA).some(mail => mail.text.includes("Your run was cancelled")));
  say("a requester asks to stop her run, and is told of its end");
}

async function aVersionIsWrong(ops) {
  await publish(ops, `${PROCESS}\nCompare the bank account with the contract.\n`);
  await ops.getByText("Change the groups").click();
  await ops.locator("input[name='role.treasury']").fill("g_finance");
  await click(ops, "button", "Save the groups");
  await see(ops, "Reassign them to g_finance");
  await check(ops, "rebound");
  await open(ops, "/processes/pay-invoice/versions");
  await click(ops, "button", "Retire version 1");
  await see(ops, "Restore");
  await check(ops, "versions");
  const call = { process: "pay-invoice", version: 1, inputs: { supplier: "Late", approver: PIA } };
  await assert.rejects(server.call("agent-1", "start_run", call), /not_found/);
  await click(ops, "link", "Open runs of version 1");
  await check(ops, "runs-of-version");
  await click(ops, "link", "Cancel all open runs of this version");
  await ops.getByLabel(/^Reason/).fill("Version 1 lacks a check.");
  await click(ops, "button", `Cancel ${ITEMS + 1} runs`);
  await see(ops, `Runs cancelled: ${ITEMS + 1}`);
  say("the operator retires a version, and cancels its runs");
}

async function aServiceIsDown(ops) {
  await publish(ops, `---
name: book-order
description: Book an order.
inputs: { order: string }
steps:
  - { id: book, agent: Book it., next: pay }
  - { id: pay, person: treasury, approve: Pay it now?, next: paid }
  - { id: paid, finish: paid }
---
`);
  const agent = (tool, args) => server.call("agent-1", tool, args);
  const runs = [];
  for (let n = 0; n < 25; n++) {
    runs.push((await agent("start_run", { process: "book-order", inputs: { order: `A-${n}` } })).run.id);
    const note = n < 23 ? `Order A-${n}: https://erp.example.com/api/orders/book answered 503 Service Unavailable` : "The customer is unknown.";
    await agent("escalate", { token: await server.claim(runs[n], "book"), note });
  }
  await open(ops, "/stuck");
  await click(ops, "link", "Return many at once");
  await check(ops, "escalations");
  await click(ops, "link", /^Return …/);
  await check(ops, "escalation-group");
  await ops.getByLabel(/^What has changed/).fill("The ERP system is back.");
  await click(ops, "button", "Return 23 steps");
  await see(ops, "Steps returned: 23.");

  const [run] = runs;
  for (let n = 0; n < 3; n++) {
    await agent("quorate_give_back", { token: await server.claim(run, "book"), note: "The ERP system answers 503.", pauseSeconds: 600 });
  }
  await server.claim(run, "book");
  await open(ops, `/runs/${run}`);
  await ops.getByText("End this claim").click();
  await ops.getByLabel("Reason", { exact: true }).fill("The pod is gone.");
  await check(ops, "end-claim");
  await click(ops, "button", "End the claim");
  await see(ops, "claim ended by");
  const token = await server.claim(run, "book");
  await agent("quorate_report", { token, model: "small-model", tools: [{ name: "book_order", calls: 2 }], turns: 3, inputTokens: 9100 });
  const { workItems } = await agent("submit", { token, output: {}, summary: "Booked as 4711." });
  for (const [name, path] of [["report-in-run", `/runs/${run}`], ["report-in-decision", `/runs/${run}/items/${workItems[0].id}`]]) {
    await open(ops, path);
    await ops.getByText("called book_order (2×)").scrollIntoViewIfNeeded();
    await check(ops, name);
  }
  say("the operator gives a group of escalations back, ends a claim, and sees the agent's report");
}

try {
  const [ops, mira, fin, pia] = [await signIn(OPS), await signIn(MIRA), await signIn(FIN), await signIn(PIA)];
  await publish(ops, PROCESS);
  await anApproverLeaves(ops, fin, pia);
  await aRequesterStops(ops, mira);
  await aVersionIsWrong(ops);
  await aServiceIsDown(ops);
  assert.deepEqual(problems, []);
  say("all pages pass axe-core, and fit 320 pixels");
} finally {
  await browser.close();
  sink.close();
}
