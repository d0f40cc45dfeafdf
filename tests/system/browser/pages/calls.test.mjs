// On a phone, an owner settles tool calls, and people see what a return or a rework does with them.
//
//   node calls.test.mjs CHROMIUM SITE_JSON SCREENSHOTS QUORATE

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { Server } from "./server.mjs";

/** @typedef {import("playwright-core").Page} Page */

const [executablePath, siteFile, screenshots, binary] = process.argv.slice(2);
const server = new Server(siteFile);
const args = ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server"];
args.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });
const viewport = { width: 390, height: 664 };
const PROCESS = `---
name: payout
description: Pays a supplier.
inputs: { payee: string }
steps:
  - { id: assess, agent: Assess it., next: [{ to: review, when: It is large }, { to: pay, when: It is small }] }
  - { id: review, approve: Pay it?, person: lead }
  - { id: pay, agent: Transfer the money. }
  - { id: check, approve: Is it paid?, person: lead, on_reject: pay }
  - { id: paid, finish: paid }
---
`;

/** @type {(page: Page, name: string) => Promise<void>} */
const press = (page, name) => page.getByRole("button", { name }).click();
/** @type {(page: Page, name: string) => Promise<void>} */
const follow = (page, name) => page.locator("main").getByRole("link", { name }).first().click();

/** @param {string} bindings */
function apply(bindings) {
  const folder = join(dirname(siteFile), "..", "payout");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "PROCESS.md"), PROCESS);
  writeFileSync(join(folder, "bindings.yaml"), `roles: { lead: g_ops }\naccess: { owners: [fin@example.com] }\n${bindings}`);
  execFileSync(binary, ["process", "apply", "--yes", folder, "--data", dirname(siteFile)], { stdio: "pipe", timeout: 60_000 });
}

/** @type {(payee: string, outcome?: string) => Promise<{ run: string, token: string }>} */
async function pay(payee, outcome) {
  const run = (await server.call("agent-1", "start_run", { process: "payout", inputs: { payee } })).run.id;
  const assessed = { output: {}, summary: "It is small.", next: "pay", reason: "It is small." };
  await server.call("agent-1", "submit", { token: await server.claim(run, "assess"), ...assessed });
  const token = await server.claim(run, "pay");
  const given = { amount: 1225.5, iban: "DE89370400440532013000", note: `<img src=x> ${"long".repeat(15)}` };
  await server.call("agent-1", "quorate_begin_call", { token, tool: "bank/transfer", arguments: given, try: 1 });
  if (outcome) await server.call("agent-1", "quorate_end_call", { token, call: 1, outcome, result: `The bank says: ${outcome}` });
  return { run, token };
}

/** @param {string} name */
async function signIn(name) {
  const page = await browser.newPage({ baseURL: server.pages[0], viewport });
  await page.goto("/sign-in");
  await press(page, `${name}@example.com`);
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

/** @type {(page: Page, run: string) => Promise<void>} */
async function openItem(page, run) {
  const { workItems } = await server.call("ops@example.com", "get_run", { runId: run });
  await page.goto(`/runs/${run}/items/${workItems[0].id}`);
}

/** @type {(page: Page, name: string, text: string) => Promise<void>} */
async function check(page, name, text) {
  await page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();
  await page.waitForLoadState();
  await page.screenshot({ path: join(screenshots, `calls-${name}.png`), fullPage: true });
  assert.deepEqual([...await accessibilityIssues(page), ...await fitsPhone(page)], [], name);
}

try {
  apply("");
  const unknown = await pay("Northwind", "unknown");
  await server.call("ops@example.com", "cancel", { runId: (await pay("Contoso")).run, reason: "Sent twice." });
  const [owner, ops, mira] = [await signIn("fin"), await signIn("ops"), await signIn("mira")];
  await openItem(mira, unknown.run);
  await check(mira, "no-owner", "The owners:");

  await check(owner, "inbox", "Did these calls happen?");
  await follow(owner, "Northwind");
  await check(owner, "unknown", "<img src=x>");
  await owner.getByLabel("Reference").fill("T-4711");
  await press(owner, "It happened");
  await check(owner, "settled", "The agents go on");
  await follow(owner, "Go to your inbox");
  await follow(owner, "Contoso");
  await check(owner, "cancelled", "The run has ended");
  await press(owner, "It did not happen");
  await follow(owner, "Go to your inbox");
  await owner.getByText("Nothing waits for you").waitFor();

  const failed = await pay("Fabrikam", "failed");
  await server.call("agent-1", "escalate", { token: failed.token, note: "The bank refuses." });
  await openItem(ops, failed.run);
  await check(ops, "failed", "It may still have had an effect");

  const done = await pay("Tailspin", "done");
  await server.call("agent-1", "submit", { token: done.token, output: {}, summary: "Paid." });
  await openItem(ops, done.run);
  await check(ops, "rework", "It is executed again.");
  await follow(ops, "ask for a second effect");
  await ops.getByText("Ask for a second effect").click();
  await ops.getByLabel("Reason").fill("It bounced.");
  await check(ops, "again", "Allow it once more");
  await press(ops, "Allow it once more");
  await follow(ops, "still needs a decision");

  const blocked = await pay("Litware", "done");
  await server.call("agent-1", "quorate_give_back", { token: blocked.token, pauseSeconds: 0 });
  for (const bindings of ["gates: { pay: [{ needs: review }] }", ""]) {
    apply(bindings);
    // Each write applies the present gates to its run first.
    await server.call("ops@example.com", "send_event", { runId: blocked.run, name: "nudge" });
  }
  await openItem(ops, blocked.run);
  await check(ops, "after-block", "before a gate blocked it");

  await ops.goto("/runs");
  await follow(ops, "Tool calls");
  await check(ops, "list", "Reconciled by");
  await ops.getByLabel("Outcome").selectOption("done");
  await press(ops, "Show");
  await ops.setViewportSize({ width: 1280, height: 800 });
  await ops.getByRole("link", { name: "Litware" }).waitFor();
  await ops.screenshot({ path: join(screenshots, "calls-list-wide.png") });
  console.log("ok: an owner settles tool calls on a phone");
} finally {
  await browser.close();
}
