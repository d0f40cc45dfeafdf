// Takes the tour of a new `quorate dev` in the browser alone. Its picture approval.png is docs/approval.png.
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
  await see("Tour, 1 of 6");
  await press("Start the run");
  // Nothing reloads the run's page: the button appears by itself.
  await press("Decide as fin@example.com");
  await page.getByRole("radio", { name: /^Reject/ }).click();
  await see("410.65");
  await page.locator("#note").fill("We do not pay the minibar.");
  await press(/reject/i);
  await press("Decide as fin@example.com");
  await page.getByRole("radio", { name: /^Approve/ }).click();
  await see("Tour, 5 of 6");
  await see("calculation.txt (new content)");
  await check("approval");
  await press(/approve/i);
  await see("Tour, 6 of 6");
  for (const text of ["scripted-agent", "I am a script", "We do not pay the minibar.", "I removed the minibar"]) await see(text);
  await check("tour-record");
  const seconds = Math.round((Date.now() - start) / 1000);
  assert(seconds < 120, `the tour took ${seconds} s`);
  console.log(`ok: the tour, with a rejection and an approval, in ${seconds} s`);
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
} finally {
  await browser.close();
}
