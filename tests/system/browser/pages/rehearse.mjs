// A new author goes from an example to a changed, rehearsed and published process, in the browser alone.

import assert from "node:assert/strict";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";

/** @typedef {import("playwright-core").Page} Page */

/** @type {(page: Page, name: string) => Promise<void>} */
async function press(page, name) {
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name, exact: true }).click()]);
}

/** @type {(page: Page, example: string) => Promise<void>} */
async function openExample(page, example) {
  await page.getByRole("link", { name: "Processes" }).first().click();
  await page.locator("main a", { hasText: "Write a process" }).click();
  await page.getByRole("columnheader", { name: "Example" }).waitFor();
  await page.getByRole("link", { name: example }).click();
  await page.waitForURL(/example=/);
}

/**
 * Checks the page with axe-core and at 320 pixels, and takes its pictures.
 * @type {(page: Page, name: string, screenshots: string) => Promise<void>}
 */
async function inspect(page, name, screenshots) {
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    for (const [kind, width] of Object.entries({ phone: 320, desktop: 1280 })) {
      await page.setViewportSize({ width, height: 900 });
      await page.evaluate(() => scrollTo(0, 0));
      await page.screenshot({ path: `${screenshots}/${name}-${kind}-${colorScheme}.png`, fullPage: true });
      assert.deepEqual(await accessibilityIssues(page), [], `${name} (${kind}, ${colorScheme})`);
    }
  }
  assert.deepEqual(await fitsPhone(page), [], `${name} is wider than 320 pixels`);
}

/** @type {(page: Page, screenshots: string) => Promise<void>} */
async function edit(page, screenshots) {
  await openExample(page, "Supplier onboarding");
  const text = page.getByLabel("Text of PROCESS.md");
  const changed = (await text.inputValue())
    .replace("name: supplier-onboarding", "name: careful-suppliers")
    .replace("    next: done\n", "    next: cool_off\n\n  - id: cool_off\n    wait: 3d\n    next: done\n");
  await text.fill(changed.replace("next: cool_off", "next: cool_of"));
  await page.locator("#issues li", { hasText: "no step named cool_of" }).getByRole("link", { name: /^Line/ }).click();
  const selected = await text.evaluate(it => it instanceof HTMLTextAreaElement && it.value.slice(it.selectionStart, it.selectionEnd));
  assert.equal(selected, "    next: cool_of");
  const marked = page.locator(".source li.current[data-issue*='did you mean cool_off?']");
  assert.equal(await marked.textContent(), selected);
  assert.equal((await page.locator("#text + ol li").allTextContents()).join("\n"), await text.inputValue());
  assert.equal(await page.locator("#text + ol").evaluate(it => it.scrollHeight), await text.evaluate(it => it.scrollHeight), "numbers wrap with their lines");
  await inspect(page, "editor-issues", screenshots);
  await text.fill(changed);
  await page.locator("#map", { hasText: "3 days" }).waitFor();

  // She leaves the page by mistake.
  await openExample(page, "Supplier onboarding");
  await page.getByRole("button", { name: "Restore my text" }).click();
  assert.equal(await text.inputValue(), changed);
  await page.locator("#issues", { hasText: "Careful suppliers" }).waitFor();
}

/** @type {(page: Page, screenshots: string) => Promise<void>} */
async function rehearse(page, screenshots) {
  const panel = page.locator("#rehearsal");
  await panel.getByLabel("Vendor name").fill("Northwind Traders");
  await panel.getByLabel("Amount").fill("48000");
  await press(page, "Start the rehearsal");
  await page.getByRole("radio", { name: "Yes", exact: true }).check();
  await panel.getByLabel("Summary", { exact: true }).fill("No match on the OFAC and EU lists.");
  await inspect(page, "editor-agent", screenshots);
  await press(page, "Submit the work");
  await panel.getByLabel(/^Note/).fill("Please search the aliases, too.");
  await press(page, "Reject");
  await page.getByRole("heading", { name: "Check vendor" }).waitFor();
  await press(page, "Undo the last move");
  await press(page, "Approve");
  await press(page, "Skip the wait");
  await page.getByRole("heading", { name: "The rehearsal ended as onboarded" }).waitFor();
  await inspect(page, "editor-ended", screenshots);
}

/** @type {(page: Page) => Promise<void>} */
async function mapsFit(page) {
  // Three lanes shrink, and five become one column.
  for (const [example, kind] of [["goodwill-refund", ".map:not(.narrow)"], ["release-rollout", ".map.narrow"]]) {
    await page.goto(new URL(`/editor?example=${example}`, page.url()).href);
    await page.locator(kind).waitFor();
    for (const width of [320, 700, 1000, 1280]) {
      await page.setViewportSize({ width, height: 900 });
      assert(await page.locator(".map-box").evaluate(it => it.scrollWidth <= it.clientWidth), `${example} at ${width} pixels`);
    }
  }
}

/** @type {(page: Page) => Promise<void>} */
async function backShowsTheDraft(page) {
  const text = page.getByLabel("Text of PROCESS.md");
  const draft = `${await text.inputValue()}Written after the rehearsal.\n`;
  await text.fill(draft);
  await press(page, "Continue to publish");
  await page.goBack();
  await page.locator(".source li", { hasText: "Written after the rehearsal." }).waitFor({ state: "attached" });
  assert.equal(await text.inputValue(), draft);
  await page.getByRole("button", { name: "Undo the last move" }).waitFor();
}

/** @type {(page: Page, screenshots: string) => Promise<void>} */
async function rulesStayWithTheirSteps(page, screenshots) {
  await openExample(page, "Order refund");
  const rules = page.getByLabel("Rules of the steps");
  const changed = (await rules.inputValue()).replace("EUR: 500", "EUR: 300");
  await rules.fill("{}");
  await page.locator("#writes", { hasText: "No rule limits the tools of Assess and Pay" }).waitFor();
  await rules.fill(changed.replace("calls:", "cals:"));
  await page.locator("#bindings + ol [data-issue*='did you mean calls?']").waitFor({ state: "attached" });
  await rules.fill(changed);
  await openExample(page, "Order refund");
  await page.getByRole("button", { name: "Restore my text" }).click();
  await inspect(page, "editor-rules", screenshots);
  await press(page, "Continue to publish");
  await page.locator(".writing-tool", { hasText: "at most €300.00" }).waitFor();
  await inspect(page, "draft-rules", screenshots);
  await page.locator("input[name^='role']").fill("g_finance");
  await press(page, "Publish version 1");
  await page.locator(".writing-tool", { hasText: /shop\/refund.*Each call needs/s }).waitFor();
}

/**
 * @param {Page} author Of a person who is no operator.
 * @param {Page} operator
 * @param {import("./server.mjs").Server} server
 * @param {string} screenshots A folder.
 */
export async function writeProcess(author, operator, server, screenshots) {
  await author.goto(new URL("/editor", author.url()).href);
  await inspect(author, "examples", screenshots);
  await author.getByRole("link", { name: "reference", exact: true }).click();
  await author.getByRole("heading", { name: "Paths" }).waitFor();
  assert.deepEqual([...await accessibilityIssues(author), ...await fitsPhone(author)], [], "the reference");
  await mapsFit(author);
  await openExample(author, "Review reply");
  await author.getByRole("button", { name: "Start the rehearsal" }).waitFor();
  assert.equal(await author.getByRole("button", { name: "Continue to publish" }).count(), 0);
  const [download] = await Promise.all([author.waitForEvent("download"), author.getByRole("button", { name: "Download PROCESS.md" }).click()]);
  assert.equal(download.suggestedFilename(), "PROCESS.md");

  await edit(operator, screenshots);
  await rehearse(operator, screenshots);
  await backShowsTheDraft(operator);
  await press(operator, "Continue to publish");
  await operator.locator("input[name^='role']").fill("g_finance");
  await press(operator, "Publish version 1");
  await operator.getByText("Version 1 is published.").waitFor();
  const runs = await server.call("agent-1", "list_runs", { process: "careful-suppliers" });
  assert.deepEqual(runs.items, [], "a rehearsal creates no run");
  await operator.getByRole("link", { name: "Edit and rehearse" }).click();
  assert.match(await operator.getByLabel("Text of PROCESS.md").inputValue(), /id: cool_off/);
  await rulesStayWithTheirSteps(operator, screenshots);
  for (const page of [author, operator]) await page.context().close();
}
