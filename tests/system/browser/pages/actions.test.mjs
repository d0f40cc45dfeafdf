// On a phone, an approver sees the calls that she allows, and an owner sees what was done.
//
//   node actions.test.mjs CHROMIUM SITE_JSON SCREENSHOTS QUORATE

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
const PHONE = { width: 390, height: 664 };
const DESK = { width: 1280, height: 800 };
const PROFILES = { "quorate-profiles": "quorate-tools-1, quorate-actions-1" };
const MARKUP = "<img src=x onerror=alert(1)> [link](https://a.example)";
const PROCESS = `---
name: payout
description: Pays a supplier.
inputs: { supplier: string, amount: number }
steps:
  - { id: assess, agent: Propose the transfers. }
  - { id: review, approve: Pay this invoice?, person: lead, on_reject: assess }
  - { id: pay, agent: Make the transfers. }
  - { id: paid, finish: paid }
---
`;
const BINDINGS = `roles: { lead: g_ops }
units: { amount: EUR }
access: { agents: { "*": [agent:agent-1] } }
actions:
  bank/transfer:
    approval_if: { /amount: { above: 10000 } }
    show: { /amount: { title: Payment, currency: /currency, minor_units: true }, /payee: { title: Paid to } }
    success: { text: { not_equals: declined } }
`;

/** @type {(tool: string, fields: object) => Promise<any>} */
const agent = (tool, fields) => server.call("agent-1", tool, fields, PROFILES);
/** @type {(run: string, step: string) => Promise<string>} */
const claim = async (run, step) => (await agent("claim", { runId: run, stepId: step })).token;
/** @type {(amount: number, more?: object) => object} */
const transfer = (amount, more) => ({ reference: "INV-2027-0311", currency: "EUR", payee: "DE89 3704 0044 0532 0130 00", amount, ...more });
/** @type {(page: Page, name: string) => Promise<void>} */
const press = (page, name) => page.getByRole("button", { name }).click();

/** @type {(run: string, calls: object[]) => Promise<string>} */
async function propose(run, calls) {
  const token = await claim(run, "assess");
  // Only a short list needs its order.
  const atOnce = calls.length > 10 ? 25 : 1;
  for (let start = 0; start < calls.length; start += atOnce) {
    const some = calls.slice(start, start + atOnce);
    await Promise.all(some.map(given => agent("quorate_begin_call", { token, tool: "bank/transfer", arguments: given, try: 1 })));
  }
  await agent("submit", { token, output: {}, summary: "A small invoice of **48 euros**. Nothing is unusual." });
  return run;
}

/** @type {(supplier: string, calls: object[]) => Promise<string>} */
async function waiting(supplier, calls) {
  const started = await server.call("mira@example.com", "start_run", { process: "payout", inputs: { supplier, amount: 48 } });
  return propose(started.run.id, calls);
}

/** @param {string} name */
async function signIn(name) {
  const page = await (await browser.newContext({ baseURL: server.pages[0], viewport: PHONE, locale: "en-GB" })).newPage();
  page.setDefaultTimeout(90_000);
  page.on("dialog", () => assert.fail("an argument has run as a script"));
  await page.goto("/sign-in");
  await press(page, `${name}@example.com`);
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

/** @type {(page: Page, run: string) => Promise<string>} */
async function openItem(page, run) {
  const { workItems } = await server.call("ops@example.com", "get_run", { runId: run });
  await page.goto(`/runs/${run}/items/${workItems[0].id}`);
  return page.url();
}

/** @param {Page} page */
const approve = page => page.locator(".go button").click();

/** @type {(page: Page, name: string, text: string) => Promise<void>} */
async function check(page, name, text) {
  await page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();
  await page.waitForLoadState();
  for (const [size, viewport] of Object.entries({ wide: DESK, narrow: PHONE })) {
    await page.setViewportSize(viewport);
    await page.screenshot({ path: join(screenshots, `actions-${name}-${size}.png`), fullPage: true });
  }
  assert.deepEqual([...await accessibilityIssues(page), ...await fitsPhone(page)], [], name);
}

/** @type {(page: Page, selector: string, text: string) => Promise<void>} */
async function assertOnFirstScreen(page, selector, text) {
  const element = page.locator(`.allows [data-action="1"] ${selector}`);
  assert.equal(await element.textContent(), text);
  const box = await element.boundingBox();
  assert(box && box.y > 0 && box.y + box.height <= PHONE.height && box.x + box.width <= PHONE.width, `${text}: ${JSON.stringify(box)}`);
}

try {
  const folder = join(dirname(siteFile), "..", "payout");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "PROCESS.md"), PROCESS);
  writeFileSync(join(folder, "bindings.yaml"), BINDINGS);
  execFileSync(binary, ["process", "apply", "--yes", folder, "--data", dirname(siteFile)], { stdio: "pipe", timeout: 60_000 });
  const [ops, mira] = [await signIn("ops"), await signIn("mira")];

  const letter = `Dear Sir or Madam,\n\n${"We pay your invoice today. ".repeat(30)}\nThe end.`;
  const one = await waiting("Northwind", [transfer(480000, { letter, note: MARKUP, account: "\u202e3021" })]);
  await openItem(ops, one);
  await assertOnFirstScreen(ops, '[data-pointer="/amount"] .shown', "€4,800.00");
  await assertOnFirstScreen(ops, '[data-pointer="/payee"] .shown', "DE89 3704 0044 0532 0130 00");
  assert.equal(await ops.locator('[data-pointer="/note"] .shown').textContent(), MARKUP);
  assert.equal(await ops.locator(".allows :is(img, a)").count(), 0);
  await check(ops, "one", "[U+202E]3021");
  assert.deepEqual(await ops.locator('[data-pointer="/letter"] li:visible').allTextContents(), letter.split("\n"));

  await mira.goto(`/runs/${one}/comments`);
  await mira.getByLabel("Your comment").fill("DO NOT PAY. The supplier has sent a new invoice.");
  await press(mira, "Send the comment");
  await mira.getByText("Your comment is in the record").waitFor();
  await approve(ops);
  await check(ops, "objection", "A message arrived while you were reading");

  const reworked = await waiting("Contoso", [transfer(480000, { urgent: true }), transfer(2500, { reference: "INV-2" })]);
  await openItem(ops, reworked);
  await ops.getByText("Reject all…").click();
  await ops.getByLabel("Why do you reject it?").fill("The amount is wrong.");
  await press(ops, "Reject all 2");
  await ops.getByText("You rejected").waitFor();
  await propose(reworked, [transfer(4800), transfer(2500, { reference: "INV-2" }), transfer(900, { currency: "USD" })]);
  await waiting("Fabrikam", [transfer(12000)]);
  await waiting("Tailspin", [transfer(15000), transfer(7000, { currency: "GBP" })]);
  await ops.goto("/");
  await check(ops, "inbox", "3 actions, €73.00 and USD");
  await ops.goto("/approvals?process=payout&step=review");
  await check(ops, "table", "€270.00 and £70.00");
  const approval = await openItem(ops, reworked);
  await check(ops, "rework", "Changed");
  await approve(ops);
  await ops.getByText("You approved").waitFor();

  const token = await claim(reworked, "pay");
  for (const [action, outcome] of [[3, "done"], [2, "failed"]]) {
    const { call } = await agent("quorate_begin_action", { token, action });
    await agent("quorate_end_call", { token, call, outcome, result: `The bank says: ${outcome}` });
  }
  await openItem(ops, reworked);
  await check(ops, "failed", "Not executed yet");
  await press(ops, "Skip it");
  await ops.getByText("Your answer is recorded").waitFor();
  await ops.goto(`/runs/${reworked}`);
  await check(ops, "run", "Skipped");
  await ops.goto(approval);
  await check(ops, "decided", "The bank says: done");

  const many = await waiting("Payroll", Array.from({ length: 1000 }, (_, index) => transfer(100 + index)));
  await openItem(ops, many);
  assert.equal(await ops.locator(".allows [data-action]").count(), 1000);
  const ballot = await ops.locator("#ballot").boundingBox();
  assert(ballot && ballot.y < 2 * PHONE.height, "the decision is near, even after 1,000 actions");
  await ops.screenshot({ path: join(screenshots, "actions-many-narrow.png") });
  assert.equal(await ops.locator(".allows .sums dd").textContent(), "€5,995.00");
  await approve(ops);
  await ops.getByText("You approved").waitFor();

  writeFileSync(join(folder, "bindings.yaml"), `${BINDINGS}    limits: { daily: { at_most: 0, per: 1d, allowed_by: nobody } }\n`);
  execFileSync(binary, ["process", "apply", "--yes", folder, "--data", dirname(siteFile)], { stdio: "pipe", timeout: 60_000 });
  const stopped = await waiting("Litware", [transfer(39600), transfer(100)]);
  await openItem(ops, stopped);
  await approve(ops);
  await ops.getByText("You approved").waitFor();
  await agent("quorate_begin_action", { token: await claim(stopped, "pay"), action: 1 });
  await openItem(ops, stopped);
  await ops.getByRole("radio", { name: "It was executed by hand" }).check();
  await check(ops, "question", "Check again, and execute the call if it fits");
  await ops.getByLabel("Reference").fill("T-4711");
  await press(ops, "Record it as executed");
  await ops.getByText("You recorded an action by hand").waitFor();
  await ops.goto(`/runs/${stopped}`);
  await check(ops, "by-hand", "Executed by hand");
  console.log("ok: an approver sees the calls that she allows, on a phone");
} finally {
  await browser.close();
}
