// Works a month of expense claims on a server with a test clock, and reads their figures as the owner does.
//
//   node figures.mjs CHROMIUM DEV_JSON SCREENSHOTS

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { Server } from "./server.mjs";

const [executablePath, siteFile, screenshots] = process.argv.slice(2);
const server = new Server(siteFile);
const site = JSON.parse(readFileSync(siteFile, "utf8"));
const [MIRA, FIN, OPS] = ["mira@example.com", "fin@example.com", "ops@example.com"];
const CLAIMS = 48;
const PURPOSES = ["Train to Lyon", "Hotel in Gdańsk", "Trade fair tickets", "Team dinner", "Monitor for home", "Taxi to the airport"];
const PROCESS = `---
name: expense-claim
description: Review, approve and pay an expense claim.
inputs: { purpose: string, amount: number }
steps:
  - id: review_receipts
    agent: Compare the receipts with the travel policy.
    check: [{ ask: The review covers every receipt., pass: 0.9, fail: 0.7 }]
    advisory: true
  - { id: approve, person: finance, approve: Pay this claim., due: 1d, on_reject: review_receipts }
  - { id: pay, agent: Pay the claim. }
  - { id: done, finish: paid }
---
# Expense claim
`;

/** @param {string} path @param {string} body */
async function administer(path, body) {
  const headers = { authorization: `Bearer ${site.tokens[OPS]}` };
  const url = new URL(`/admin/v1${path}`, site.admin[0]);
  const response = await fetch(url, { method: "POST", headers, body, signal: AbortSignal.timeout(60_000) });
  assert(response.ok, `${path}: ${await response.text()}`);
}

/** @param {number} minutes */
const advance = minutes => administer("/test/clock", JSON.stringify({ advance: `${minutes}m` }));

/** @param {string} runId @param {string} step @param {string} summary @param {number} minutes */
async function work(runId, step, summary, minutes) {
  await advance(3 * minutes);
  const token = await server.claim(runId, step);
  await advance(minutes);
  return server.call("agent-1", "submit", { token, output: {}, summary });
}

/** @param {string} who @param {string} runId @param {{id: string, snapshot: string}} item @param {string} decision */
const decide = (who, runId, item, decision) =>
  server.call(who, "decide", { runId, workItemId: item.id, snapshot: item.snapshot, decision, note: "See the hotel bill." });

/** @param {number} n */
async function claim(n) {
  const inputs = { purpose: `${PURPOSES[n % PURPOSES.length]}, claim ${4100 + n}`, amount: 40 + 17 * n };
  const runId = (await server.call(MIRA, "start_run", { process: "expense-claim", inputs })).run.id;
  if (n === 20) return server.call(OPS, "cancel", { runId, reason: "Sent twice." });
  if (n % 16 === 9) {
    const token = await server.claim(runId, "review_receipts");
    const { workItems } = await server.call("agent-1", "escalate", { token, note: "A receipt is unreadable." });
    await advance(95);
    await decide(OPS, runId, workItems[0], "returned");
  }
  const doubt = n % 12 === 5 ? " [fail]" : n % 12 === 7 ? " [unsure]" : "";
  let view = await work(runId, "review_receipts", `Within the policy.${doubt}`, 1 + (n % 7));
  if (n >= CLAIMS - 3) return view;
  await advance(240 + ((n * 137) % 700));
  if ([5, 14, 29].includes(n)) {
    await decide(FIN, runId, view.workItems[0], "rejected");
    view = await work(runId, "review_receipts", "The hotel bill is within the policy, too.", 6);
    await advance(180);
  }
  await decide(FIN, runId, view.workItems[0], "approved");
  return work(runId, "pay", "Paid.", 1 + (n % 3));
}

/** @param {import("playwright-core").Page} page @param {string} name */
async function check(page, name) {
  for (const [kind, width] of /** @type {const} */ ([["phone", 320], ["desktop", 1280]])) {
    await page.setViewportSize({ width, height: 900 });
    for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: `${screenshots}/${name}-${kind}-${colorScheme}.png`, fullPage: true });
      assert.deepEqual(await accessibilityIssues(page), [], `${name}, ${kind}, ${colorScheme}`);
    }
  }
  assert.deepEqual(await fitsPhone(page), [], `${name} is wider than 320 pixels`);
}

/** @param {string} text */
async function publish(text) {
  await administer("/drafts", text);
  await administer("/processes/expense-claim/publish", JSON.stringify({ roles: { finance: "g_finance" } }));
}

await publish(PROCESS);
for (let n = 0; n < CLAIMS; n++) {
  if (n === CLAIMS - 1) await publish(PROCESS.replace("due: 1d", "due: 2d"));
  await claim(n);
}
await advance(25 * 60);
await server.call(MIRA, "start_run", { process: "expense-claim", inputs: { purpose: "A test", amount: 1 }, mode: "test" });

const browser = await chromium.launch({ executablePath, args: ["--no-sandbox", "--disable-gpu", "--disable-background-networking"] });
try {
  const page = await (await browser.newContext({ locale: "en-GB" })).newPage();
  page.setDefaultTimeout(15_000);
  await page.goto(site.web[0]);
  await page.getByRole("button", { name: MIRA }).click();
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  await page.goto(new URL("/processes/expense-claim", site.web[0]).href);
  await page.getByRole("link", { name: "Analytics", exact: true }).click();
  await page.getByText("People rejected 1 of 39 cases that passed").waitFor();
  assert.equal(await page.locator("#step-approve td").first().innerText(), "3");
  await page.getByText("their agreement is not independent").waitFor();
  assert.match(await page.locator(".headlines").innerText(), /^Most work waits at\s+Approve\s+3 runs, for a median of 2\d h so far\s+Overdue now\s+2 runs/);
  assert.match((await page.locator(".has-most-work").first().textContent()) ?? "", /Approve.*3 here now/);
  assert.equal(await page.locator(".chart").count(), 2);
  for (const width of [320, 1280]) {
    await page.setViewportSize({ width, height: 640 });
    const box = await page.locator(".headlines > div").first().boundingBox();
    assert(box && box.y + box.height <= 640, `the answer is not on the first screen at ${width} pixels`);
  }
  for (const summary of await page.locator("main summary").all()) await summary.click();
  await check(page, "figures");

  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Export CSV" }).click()]);
  assert(readFileSync(await download.path(), "utf8").includes(`,true,,started,,${CLAIMS}\r\n`));

  await page.getByRole("link", { name: "The check and a person disagreed in 3 cases." }).click();
  await page.getByRole("link", { name: "claim 4114" }).waitFor();
  assert.equal(await page.locator("main tbody tr").count(), 3);
  await check(page, "figure-runs");
  console.log(`ok: the figures of ${CLAIMS} claims, and the runs behind one`);
} finally {
  await browser.close();
}
