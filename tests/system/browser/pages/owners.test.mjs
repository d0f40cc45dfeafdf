// An owner who is no operator publishes a restricted process, and a CI key publishes its next version.
//
//   node owners.test.mjs CHROMIUM SITE_JSON SCREENSHOTS QUORATE

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { signInAtProvider } from "./provider_sign_in.mjs";

/** @typedef {import("playwright-core").Page} Page */

const [executablePath, siteFile, screenshots, binary] = process.argv.slice(2);
const site = JSON.parse(readFileSync(siteFile, "utf8"));
const args = ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server"];
args.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });
const PROCESS = `---
name: parental-leave
description: Ask for parental leave.
inputs: { child: string }
steps:
  - { id: grant, person: hr, approve: Grant the leave? }
  - { id: granted, finish: granted }
---
`;
const OWNED = "roles: { hr: g_hr }\naccess:\n  owners: [pia@example.com]\n";
const RESTRICTED = `${OWNED}  readers: [group:g_hr]\n`;

/** @type {(page: Page, name: string | RegExp) => Promise<void>} */
const press = (page, name) => page.getByRole("button", { name }).click();
/** @type {(page: Page, name: string) => Promise<void>} */
const follow = (page, name) => page.getByRole("link", { name }).first().click();
/** @type {(page: Page, text: string) => Promise<void>} */
const see = (page, text) => page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();

/** @param {string} name */
async function signIn(name) {
  const page = await browser.newPage({ baseURL: site.web[0], viewport: { width: 1280, height: 900 } });
  await page.goto("/");
  await signInAtProvider(page, site.issuer, `${name}@example.com`);
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

/** @type {(page: Page, name: string) => Promise<void>} */
async function check(page, name) {
  await page.waitForLoadState();
  await page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true });
  assert.deepEqual([...await accessibilityIssues(page), ...await fitsPhone(page)], [], name);
}

/** @type {(page: Page, bindings: string) => Promise<void>} */
async function importAndBind(page, bindings) {
  await follow(page, "Processes");
  await follow(page, "Import a process");
  await page.getByLabel("Text of PROCESS.md").fill(PROCESS);
  await press(page, "Import as a draft");
  await page.locator("main a[href*='/bindings']").first().click();
  await page.getByLabel("Text of bindings.yaml").fill(bindings);
  await page.getByLabel("Also publish the draft").uncheck();
  await press(page, "Save");
  await see(page, "The bindings are saved");
}

/** @param {Page} ops */
async function createKey(ops) {
  await follow(ops, "Processes");
  await check(ops, "keys-link");
  await follow(ops, "Agent keys");
  await ops.getByLabel("Name", { exact: true }).fill("HR pipeline");
  await ops.getByLabel("Publishes").fill("parental-leave");
  await press(ops, "Create the key");
  await see(ops, "Name: use 1 to 64 lower-case letters");
  await ops.getByLabel("Name", { exact: true }).fill("hr-pipeline");
  await press(ops, "Create the key");
  const key = await ops.locator("#token").innerText();
  await check(ops, "keys-created");
  await follow(ops, "Back to the keys");
  await see(ops, "key:hr-pipeline");
  assert(!(await ops.content()).includes(key));
  await check(ops, "keys-list");
  return key;
}

/** What a CI job runs. @type {(key: string, bindings: string) => import("node:child_process").SpawnSyncReturns<string>} */
function apply(key, bindings) {
  const folder = join(dirname(siteFile), "parental-leave");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "PROCESS.md"), `${PROCESS}Ask seven weeks ahead.\n`);
  writeFileSync(join(folder, "bindings.yaml"), bindings);
  const env = { ...process.env, QUORATE_SERVER: site.admin[0], QUORATE_TOKEN: key };
  return spawnSync(binary, ["process", "apply", "--yes", folder], { env, encoding: "utf8", timeout: 60_000 });
}

try {
  const [ops, pia, mira] = await Promise.all(["ops", "pia", "mira"].map(signIn));
  assert.equal((await pia.request.get("/import")).status(), 403);
  await importAndBind(ops, OWNED);
  await importAndBind(pia, RESTRICTED);
  await follow(pia, "See the draft");
  await press(pia, /^Publish version 1/);
  await pia.waitForURL(/published=1/);
  for (const path of ["/cluster", "/audit", "/keys"]) assert.equal((await pia.request.get(path)).status(), 403, path);

  const key = await createKey(ops);
  assert.match(apply(key, OWNED).stderr, /A machine cannot change/);
  const applied = apply(key, RESTRICTED);
  assert.equal(applied.status, 0, applied.stderr);
  await follow(pia, "Versions");
  await see(pia, "key:hr-pipeline");

  await ops.locator("summary", { hasText: "Revoke" }).click();
  await press(ops, "Revoke permanently");
  await see(ops, "has no keys");
  assert.match(apply(key, RESTRICTED).stderr, /revoked key/);

  await ops.goto("/processes/parental-leave/start");
  await ops.getByLabel("Child").fill("Noor");
  await press(ops, "Start the run");
  await ops.waitForURL(/\/runs\/r_/);
  assert.equal((await mira.request.get(ops.url())).status(), 404);
  for (const path of ["/stuck", "/processes/parental-leave/figures"]) {
    assert.deepEqual([(await pia.request.get(path)).status(), (await mira.request.get(path)).status()], [200, 403], path);
  }
  await pia.goto(ops.url());
  await see(pia, "version 2");
  await pia.locator("#reason").fill("Sent twice.");
  await press(pia, "Cancel the run");
  await pia.locator(".tag", { hasText: "Cancelled" }).first().waitFor();
  console.log("ok: an owner publishes a restricted process, and a CI key publishes its next version");
} finally {
  await browser.close();
}
