// The people of the day in Chromium. Each line of input is a task as JSON, and gets a line with its `result` or `error`.
//
//   node browser.mjs CHROMIUM CA_FILE

import { X509Certificate, createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

/** @typedef {import("playwright-core").Page} Page */

const PAGES = "https://quorate.example.com";
const PROVIDER = "https://login.example.com";
const FORMS_MAX = 6;
const REASON = "This order was never paid.";

const [executablePath, caFile] = process.argv.slice(2);
const caKey = new X509Certificate(readFileSync(caFile)).publicKey.export({ type: "spki", format: "der" });
const trust = `--ignore-certificate-errors-spki-list=${createHash("sha256").update(caKey).digest("base64")}`;
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", trust] });

/** @param {Page} page @param {string} selector */
async function follow(page, selector) {
  await Promise.all([page.waitForEvent("load"), page.locator(selector).first().click()]);
}

/** Sends the provider's forms, until there is none. @param {Page} page @param {string} person */
async function signIn(page, person, code = "") {
  for (let form = 0; form < FORMS_MAX && page.url().startsWith(PROVIDER); form++) {
    for (const [name, value] of Object.entries({ user_code: code, login: person, password: "any" })) {
      for (const field of await page.locator(`input[name=${name}]:visible`).all()) await field.fill(value);
    }
    if (!(await page.locator("button").count())) return;
    await follow(page, "button");
  }
}

/** @param {Page} page @param {string} person @param {string} path */
async function open(page, person, path) {
  const response = await page.goto(PAGES + path);
  if (!response?.ok()) throw new Error(`${path} has the status ${response?.status()}`);
  if (page.url().startsWith(`${PAGES}/sign-in`)) await follow(page, "main a[href*='sign-in']");
  await signIn(page, person);
}

/** @type {Record<string, (page: Page, task: Record<string, string>) => Promise<string | void>>} */
const TASKS = {
  async authorize(page, { person, url, code }) {
    await page.goto(url);
    await signIn(page, person, code);
  },
  async start(page, { person, order, amount }) {
    await open(page, person, "/processes/refund/start");
    await page.locator("form.decide").getByLabel("Order").fill(order);
    await page.locator("form.decide").getByLabel("Amount").fill(amount);
    await follow(page, "form.decide button.main:visible");
  },
  /** Opens the first item of the inbox, and returns the visible text of its calls. */
  async read(page, { person }) {
    const item = "main a[href*='/items/']";
    await open(page, person, "/");
    if (!(await page.locator(item).count())) return "";
    await follow(page, item);
    return page.locator("form.decide .allows").innerText();
  },
  async decide(page, { decision }) {
    // Release 0.4.0 has a choice before its button.
    const choice = page.locator(`input[name=decision][value=${decision}]`);
    if (await choice.count()) {
      await choice.check();
      if (decision === "rejected") await page.locator("#note").fill(REASON);
      return follow(page, "#ballot button.main:visible");
    }
    if (decision === "rejected") {
      await page.locator("details.reject > summary").click();
      await page.locator("#why").fill(REASON);
    }
    return follow(page, `#ballot button[value=${decision}]`);
  },
};

/** @type {Map<string, Page>} */
const pages = new Map();
for await (const line of createInterface({ input: process.stdin })) {
  const task = JSON.parse(line);
  const page = pages.get(task.person) ?? (await browser.newPage({ reducedMotion: "reduce" }));
  pages.set(task.person, page);
  try {
    console.log(JSON.stringify({ result: (await TASKS[task.name](page, task)) ?? "" }));
  } catch (error) {
    console.error(error, page.url(), await page.content().catch(String));
    console.log(JSON.stringify({ error: String(error) }));
  }
}
await browser.close();
