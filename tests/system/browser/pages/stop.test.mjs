// On a phone, an operator pauses the writes of a process and of a tool, and resumes.
//
//   node stop.test.mjs CHROMIUM SITE_JSON SCREENSHOTS

import assert from "node:assert/strict";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { Server } from "./server.mjs";

const [executablePath, siteFile, screenshots] = process.argv.slice(2);
const args = ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server"];
args.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });

try {
  const page = await browser.newPage({ baseURL: new Server(siteFile).pages[0], viewport: { width: 390, height: 664 } });
  /** @param {string} name */
  const press = name => page.getByRole("button", { name }).click();
  /** @type {(name: string, text: string) => Promise<void>} */
  const check = async (name, text) => {
    await page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();
    await page.waitForLoadState();
    await page.screenshot({ path: join(screenshots, `stop-${name}.png`), fullPage: name !== "notice" });
    assert.deepEqual([...await accessibilityIssues(page), ...await fitsPhone(page)], [], name);
  };
  await page.goto("/sign-in");
  await press("ops@example.com");
  await page.getByRole("heading", { name: "Inbox" }).waitFor();

  await page.goto("/processes/supplier-onboarding");
  await page.getByText("Pause the writes of this process").click();
  await page.getByLabel("Reason for the pause").fill("Duplicate orders.");
  await press("Pause the writes");
  await check("confirmed", "No further call begins.");
  await page.getByLabel("The writes of").selectOption("tool");
  await page.getByLabel("Name").fill("bank/transfre");
  await page.getByLabel("Reason", { exact: true }).fill("The bank is down.");
  await press("Pause the writes");
  await check("misspelt", "No bindings name the tool");

  await page.goto("/processes/supplier-onboarding");
  await check("notice", "are paused.");
  await page.getByRole("link", { name: "See why, or resume" }).click();
  await page.locator("main summary").first().click();
  await page.getByLabel("Reason to resume").first().fill("Checked.");
  await press("Resume the writes");
  await check("resumed", "are resumed.");
  console.log("ok: an operator pauses and resumes writes on a phone");
} finally {
  await browser.close();
}
