// Takes the tour of a new `quorate dev` in the browser alone. Its pictures approval.png and refused.png are those in docs.
//
//   node tour.test.mjs CHROMIUM SITE_JSON SCREENSHOTS

import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { Server } from "./server.mjs";

const [executablePath, siteFile, screenshots] = process.argv.slice(2);
const args = ["--no-sandbox", "--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const browser = await chromium.launch({ executablePath, args });
const server = new Server(siteFile);
const page = await browser.newPage({ viewport: { width: 1280, height: 1012 }, timezoneId: "Europe/Berlin" });
page.on("pageerror", error => assert.fail(error));

/** @param {string | RegExp} name */
const press = name => page.getByRole("button", { name }).click();
/** @param {string} text */
const see = text => page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();

/** @param {string} text */
async function seeWithoutScrolling(text) {
  const box = await page.locator("main").getByText(text).filter({ visible: true }).first().boundingBox();
  const top = box.y + await page.evaluate(() => scrollY);
  assert(top + box.height <= page.viewportSize().height, `“${text}” is at ${top}`);
}

/** @param {string} name */
async function check(name) {
  await page.waitForLoadState();
  await page.screenshot({ path: `${screenshots}/${name}.png` });
  assert.deepEqual([...await accessibilityIssues(page), ...await fitsPhone(page)], [], name);
}

async function tour() {
  const start = Date.now();
  await page.goto(server.pages[0]);
  await see("quorate dev --sample");
  await check("tour-offer");
  await press("Take the tour");
  await see("Tour, 1 of 5");
  await check("tour-start");
  await press("Start the run");
  // Nothing reloads the run's page: the button appears by itself.
  await press("Decide as fin@example.com");
  await page.getByText("Reject…").click();
  await page.getByLabel("Why do you reject it?").fill("Please check the price.");
  await press("Reject and send it back");
  await see("Tour, 2 of 5");
  await press("Decide as fin@example.com");
  await press("Refund €48.00");
  await see("Tour, 5 of 5");
  await see("Please check the price.");

  await page.goto(`${server.pages[0]}/sign-in`);
  await press("Take the tour");
  await press("Start the run");
  await press("Decide as fin@example.com");
  await see("Tour, 3 of 5");
  for (const text of ["The agent first tried to refund €4,800.00. The limit is €500.00.", "€48.00", "DE02 1203"]) await seeWithoutScrolling(text);
  await page.setViewportSize({ width: 1280, height: 780 });
  await check("approval");
  await page.setViewportSize({ width: 1280, height: 1012 });
  await press("Refund €48.00");
  await see("Tour, 4 of 5");
  await see("Tour, 5 of 5");
  for (const text of ["scripted-agent", "I am a script"]) await see(text);
  for (const text of ["Refused call", "€4,800.00"]) await seeWithoutScrolling(text);
  await check("tour-record");
  await page.setViewportSize({ width: 1100, height: 1012 });
  const { x, y, width, height } = await page.locator(".story").boundingBox();
  const clip = { x, y: y + await page.evaluate(() => scrollY) - 8, width, height };
  await page.screenshot({ path: `${screenshots}/refused.png`, fullPage: true, clip });
  await see("Executed: Refund €48.00");
  assert(await page.getByText(/^Attempted: /).isHidden());
  await page.getByText("Show all details").click();
  await see("Attempted: ");
  const seconds = Math.round((Date.now() - start) / 1000);
  assert(seconds < 120, `the tour took ${seconds} s`);
  console.log(`ok: the tour, with and without a rejection, in ${seconds} s`);
}

async function tourWithoutTheRule() {
  await page.goto(`${server.pages[0]}/sign-in?to=/processes/refund-tour/bindings`);
  await press("ops@example.com");
  await page.getByLabel("Text of bindings.yaml").fill("roles: { finance-approver: g_finance }");
  await press("Save");
  await see("The bindings are saved");
  await page.goto(`${server.pages[0]}/sign-in`);
  for (const button of ["Take the tour", "Start the run", "Decide as fin@example.com"]) await press(button);
  await page.getByRole("radio", { name: /^Approve/ }).click();
  await press(/approve/i);
  await see("shows no refused call");
  console.log("ok: the tour claims no refusal that did not happen");
}

/** @param {string} run */
async function updatesKeepWhatWasTyped(run) {
  await page.goto(`${server.pages[0]}/sign-in?to=/runs/${run}`);
  await press("ops@example.com");
  await see("worker --mode live --process supplier-onboarding");
  await check("run-without-agent");
  await page.locator("#reason").fill("Not sure yet");
  await page.keyboard.press("Tab");
  await server.checkVendor(run);
  await see("Searched both lists");
  assert.equal(await page.locator(".command").count(), 0);
  assert.equal(await page.locator("#reason").inputValue(), "Not sure yet");
  assert.equal(await page.locator(":focus").textContent(), "Cancel the run");
  console.log("ok: a run's page shows how to start an agent, follows the run, and keeps text and focus");
}

try {
  const other = await server.call("mira@example.com", "start_run", { process: "supplier-onboarding", inputs: { vendorName: "Acme", amount: 1 } });
  await tour();
  await updatesKeepWhatWasTyped(other.run.id);
  await tourWithoutTheRule();
} finally {
  await browser.close();
}
