// People in many groups sign in through the proxy, publish for a group with a space in its name, and upload 10 MiB.
//
//   node groups.test.mjs CHROMIUM SITE_JSON

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { chromium } from "playwright-core";
import { signInAtProvider } from "./provider_sign_in.mjs";
import { Server } from "./server.mjs";

const SCAN = `---
name: scan
description: Scan a document.
steps:
  - { id: scan, agent: Scan it., evidence: [file], next: scanned }
  - { id: scanned, finish: scanned }
---
`;
const RECEIPT = `---
name: receipt
description: Hand in a receipt.
steps:
  - { id: attach, person: clerk, task: Attach the receipt., evidence: [file], next: filed }
  - { id: filed, finish: filed }
---
`;

const [executablePath, siteFile] = process.argv.slice(2);
const args = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"];
// The provider's pages ask for fonts on the internet. The test stays on this machine.
args.push("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });
const server = new Server(siteFile);
const [pages] = server.pages;
/** @type {string[]} */
const failures = [];

/** @param {string} issuer @param {string} person */
async function signIn(issuer, person) {
  const context = await browser.newContext();
  context.setDefaultTimeout(60_000);
  context.on("response", response => {
    const isOurs = new URL(response.url()).origin === new URL(pages).origin;
    if (isOurs && response.status() >= 400) failures.push(`${response.status()} ${response.url()}`);
  });
  const page = await context.newPage();
  await page.goto(`${pages}/`);
  await signInAtProvider(page, issuer, person);
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

try {
  const ops = await signIn("Acme Europe", "ops@example.com");
  for (const text of [SCAN, RECEIPT]) {
    await ops.goto(`${pages}/import`);
    await ops.getByLabel("Text of PROCESS.md").fill(text);
    await ops.getByRole("button", { name: "Import as a draft" }).click();
    const publish = ops.getByRole("button", { name: /^Publish version/ });
    await publish.waitFor();
    for (const role of await ops.locator("input[name^='role']").all()) await role.fill("Finance Approvers");
    await publish.click();
    await ops.getByRole("link", { name: "Start a run" }).first().waitFor();
  }
  console.log("ok: an operator binds a role to a group with a space in its name");

  const { run } = await server.call("agent-1", "start_run", { process: "receipt", inputs: {} });
  const fin = await signIn("Acme Asia", "fin@example.com");
  await fin.locator("li a.name").first().click();
  const receipt = { name: "receipt.bin", mimeType: "application/octet-stream", buffer: randomBytes(10 << 20) };
  await fin.locator("#file").setInputFiles(receipt);
  // A script may send the file before the form.
  await fin.waitForResponse(response => response.request().method() === "POST", { timeout: 15_000 }).catch(() => null);
  await fin.getByRole("button", { name: "Complete this task" }).click();
  await fin.getByText(/^You completed/).waitFor();
  assert.equal((await server.call("agent-1", "get_run", { runId: run.id })).run.outcome, "filed");
  console.log("ok: a person signs in with an opaque access token, and uploads 10 MiB");

  await ops.goto(`${pages}/sign-in`);
  await ops.getByRole("button", { name: "Sign out" }).click();
  await ops.getByRole("button", { name: "Yes, sign me out" }).click();
  await ops.waitForURL(url => url.href.startsWith(`${pages}/sign-in`));
  assert.deepEqual(failures, []);
  console.log("ok: sign-out returns to the pages");
} finally {
  await browser.close();
}
