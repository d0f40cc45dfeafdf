// With the sample month, on a phone and without JavaScript: people ask and answer, clear approvals, and change rules.
//
//   node people.test.mjs CHROMIUM SITE_JSON SCREENSHOTS

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";

/** @typedef {import("playwright-core").Page} Page */

const [executablePath, siteFile, screenshots] = process.argv.slice(2);
const site = JSON.parse(readFileSync(siteFile, "utf8"));
const args = ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server"];
args.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });
/** What the bars of a browser leave of a phone's screen. */
const viewport = { width: 390, height: 664 };

/** @type {(page: Page, name: string | RegExp) => Promise<void>} */
const press = (page, name) => page.getByRole("button", { name }).click();
/** @type {(page: Page, name: string | RegExp) => Promise<void>} */
const follow = (page, name) => page.getByRole("link", { name }).first().click();
/** @type {(page: Page, text: string | RegExp) => import("playwright-core").Locator} */
const shown = (page, text) => page.locator("main").getByText(text).filter({ visible: true }).first();

/** @type {(name: string, javaScriptEnabled: boolean) => Promise<Page>} */
async function signIn(name, javaScriptEnabled) {
  const page = await (await browser.newContext({ baseURL: site.web[0], viewport, javaScriptEnabled })).newPage();
  await page.goto("/sign-in");
  assert(!(await page.content()).includes("dev --sample"));
  await press(page, `${name}@example.com`);
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

/** axe-core needs JavaScript, so it checks a copy of the page. @type {(page: Page, name: string) => Promise<void>} */
async function check(page, name) {
  await page.waitForLoadState();
  await page.screenshot({ path: join(screenshots, `people-${name}.png`) });
  const copy = await browser.newPage({ viewport });
  const body = await page.content();
  await copy.route(page.url(), route => route.fulfill({ body, contentType: "text/html; charset=utf-8" }));
  await copy.goto(page.url());
  assert.deepEqual([...await accessibilityIssues(copy), ...await fitsPhone(copy)], [], name);
  await copy.setViewportSize({ width: 1280, height: 900 });
  await copy.screenshot({ path: join(screenshots, `people-${name}-wide.png`) });
  await copy.close();
}

/** @param {import("playwright-core").Locator} part */
async function assertOnFirstScreen(part) {
  const box = await part.boundingBox();
  assert(box && box.y >= 0 && box.y + box.height <= viewport.height, `${part} is at ${box?.y}`);
}

/** @type {(fin: Page, amara: Page) => Promise<void>} */
async function askAndDecide(fin, amara) {
  await fin.goto("/?q=amara&show=approvals&process=travel-expenses");
  await check(fin, "inbox");
  await fin.locator("a.name").first().click();
  const item = fin.url();
  await check(fin, "approval");
  await shown(fin, /^More$/).click();
  await follow(fin, "Ask a question first");
  assert.equal(await fin.getByLabel("Whom you ask").inputValue(), "amara@example.com");
  await fin.getByLabel("Your question").fill("Why a taxi?");
  await check(fin, "question");
  await press(fin, "Send the question");
  await shown(fin, "Waiting for an answer").waitFor();

  await follow(amara, "My requests");
  await check(amara, "requests");
  await follow(amara, "Answer a question");
  await amara.getByLabel("Your answer").fill("The train was cancelled.");
  await amara.getByLabel("A file").setInputFiles({ name: "notice.txt", mimeType: "text/plain", buffer: Buffer.from("Cancelled") });
  await check(amara, "answer");
  await press(amara, "Send the answer");
  await shown(amara, "Your comment is in the record.").waitFor();

  await fin.goto(item);
  await shown(fin, "The train was cancelled.").waitFor();
  for (const part of [/^Transfer.*€/, /^Amara Okafor$/]) await assertOnFirstScreen(shown(fin, part));
  await shown(fin, /^Change$/).click();
  await fin.getByLabel("Amount in EUR").fill("100");
  await check(fin, "correction");
  await press(fin, "Use this amount");
  await shown(fin, "Changed from").waitFor();
  await fin.locator(".go button").press("Enter");
  await shown(fin, /^You approved/).waitFor();
}

/** @param {Page} fin */
async function clearApprovals(fin) {
  await fin.goto("/");
  await follow(fin, /^Finance approval · Travel expenses \(/);
  await fin.getByLabel("Choose all").check();
  const count = await fin.locator("[name=pick]:checked").count();
  await check(fin, "several");
  await press(fin, "Approve the chosen items");
  await shown(fin, `You approved ${count} items`).waitFor();
  await check(fin, "several-done");
  console.log(`approved ${count} items with three taps`);
  await fin.goto("/runs");
  await assertOnFirstScreen(fin.locator("tbody th").first());
  await check(fin, "runs");
}

/** @param {Page} kim */
async function changeRules(kim) {
  /** @type {(sentence: string | RegExp, name: string) => Promise<void>} */
  const save = async (sentence, name) => {
    await kim.locator("details[open]").getByRole("button", { name: "Show the change" }).click();
    await shown(kim, "Not saved yet").waitFor();
    await check(kim, name);
    await press(kim, "Save this change");
    await shown(kim, "The rules are saved.").waitFor();
    await shown(kim, sentence).waitFor();
  };
  await kim.goto("/processes/travel-expenses");
  await follow(kim, "Rules");
  await shown(kim, "Add a gate").click();
  await kim.getByLabel("The step", { exact: true }).selectOption("Pay");
  await kim.getByLabel("needs the approval").selectOption("Finance approval");
  await kim.getByLabel("if the field").selectOption("Amount");
  await kim.getByLabel("the value").fill("100");
  await save("Pay needs Finance approval if Amount is above €100.00.", "gate");
  await shown(kim, "Change who may approve").click();
  await kim.getByLabel("Not the person who approved Manager approval").check();
  await save("The person who approved Manager approval cannot decide Finance approval.", "four-eyes");
  await shown(kim, "Add a schedule").click();
  await kim.getByLabel("Purpose").fill("Rail pass");
  await kim.getByLabel("Amount (EUR)").fill("49");
  await kim.getByLabel("Manager", { exact: true }).fill("kim@example.com");
  await save(/The schedule “monthly” starts a run: At 06:00/, "schedule");
  assert(!(await kim.locator("main").innerText()).includes("* *"));
}

try {
  await askAndDecide(await signIn("fin", false), await signIn("amara", false));
  await clearApprovals(await signIn("fin", true));
  await changeRules(await signIn("kim", false));
  await follow(await signIn("audit", false), "Audit");
  console.log("people ask, answer, approve several items, and change rules");
} finally {
  await browser.close();
}
