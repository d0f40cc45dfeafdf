// Uses the pages as three people and an operator do.
//
//   node walk.mjs CHROMIUM SITE_JSON SUPPLIER_PROCESS SCREENSHOTS

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { chromium } from "playwright-core";
import { accessibilityIssues, firstVisit, fitsPhone } from "./checks.mjs";
import { signInAtProvider } from "./provider_sign_in.mjs";
import { keyboard, mouse } from "./devices.mjs";
import { writeProcess } from "./rehearse.mjs";
import { forms } from "./forms.test.mjs";
import { Server } from "./server.mjs";

const [executablePath, siteFile, supplierFile, screenshots] = process.argv.slice(2);
const args = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-sync"];
// The provider's pages ask for fonts on the internet. The test stays on this machine.
args.push("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });
const server = new Server(siteFile);
const [MIRA, FIN, OPS] = ["mira@example.com", "fin@example.com", "ops@example.com"];
// The development server has one person for finance, who then uses two windows.
const PIA = server.issuer ? "pia@example.com" : FIN;
const PARALLEL = `---
name: open-office
description: Open an office.
inputs: { city: string }
steps:
  - { id: both, parallel: [find_rooms, hire], next: open }
  - { id: find_rooms, person: lead, task: Find rooms., output: { street: string }, next: join }
  - { id: hire, person: lead, task: Hire somebody., output: { name: string, start: date }, next: join }
  - { id: open, person: lead, approve: Is all there?, next: opened, on_reject: both }
  - { id: opened, finish: opened }
---
# Open an office
`;
const CLAIM = `---
name: travel-claim
description: Pay back the costs of a trip.
inputs: { purpose: string, amount: { type: number, description: In EUR } }
steps:
  - { id: audit, agent: Compare each receipt with the limits., output: { receipts: { type: list, items: object } } }
  - id: lead_ok
    person: lead
    approve: |
      Approve inputs.purpose if **both** are true:

      1. You agreed to the trip.
      2. inputs.amount EUR fits the limits below.
    due: 2d
  - { id: budget_ok, person: lead, approve: Is there money for it this quarter?, due: 3d }
  - { id: paid, finish: paid }
---
# Travel claim

| Kind | Limit |
|---|---|
| Taxi | 60 EUR a day |
| Stand at a fair | 15 000 EUR |
`;
const problems = [];

const say = text => console.log(`ok: ${text}`);

/** A browser window of a person, at another node each time. */
let windows = 0;
async function signIn(name, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, timezoneId: "Europe/Berlin", locale: "en-GB", ...options });
  context.setDefaultTimeout(15_000);
  const page = await context.newPage();
  const isOurs = () => server.pages.some(url => page.url().startsWith(url));
  page.on("pageerror", error => isOurs() && problems.push(`${page.url()}: ${error.message}`));
  page.on("console", message => isOurs() && message.type() === "error" && problems.push(`${page.url()}: ${message.text()}`));
  await page.goto(server.pages[windows++ % server.pages.length]);
  if (server.issuer) await signInAtProvider(page, server.issuer, name);
  else await page.getByRole("button", { name }).click();
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  return page;
}

const open = (page, path) => page.goto(server.pages.find(url => page.url().startsWith(`${url}/`)) + path);
const runOf = page => page.url().match(/\/runs\/(r_[a-z0-9]+)/)[1];
const stateOf = async run => (await server.call("agent-1", "get_run", { runId: run })).run;

async function newcomer() {
  const [start, page] = [Date.now(), await signIn(FIN)];
  await page.getByRole("button", { name: "Try it with a sample" }).click();
  await page.getByRole("radio", { name: /^Approve/ }).click();
  const run = runOf(page);
  await page.getByRole("button", { name: /approve/i }).click();
  await page.getByRole("heading", { name: "Inbox" }).waitFor();
  assert.equal((await stateOf(run)).outcome, "ordered");
  say(`a newcomer approves a sample with 4 clicks, here after ${((Date.now() - start) / 1000).toFixed(1)} s`);
  await page.context().close();
}

async function importAndPublish(device, ops, text, name) {
  await device.choose(ops.getByRole("link", { name: "Processes" }).first());
  await device.choose(ops.locator("main a", { hasText: "Import a process" }));
  await device.write(ops.getByLabel("Text of PROCESS.md"), text.replace(/^name: .*$/m, `name: ${name}`));
  await device.choose(ops.getByRole("button", { name: "Import as a draft" }));
  const publish = ops.getByRole("button", { name: /^Publish version/ });
  await publish.waitFor();
  for (const role of await ops.locator("input[name^='role']").all()) await device.write(role, "g_finance");
  await device.choose(publish);
  await ops.getByRole("link", { name: "Start a run" }).first().waitFor();
}

/** Opens the item in the inbox whose row has this text. */
async function openItem(device, page, text) {
  await open(page, "/");
  await device.choose(page.locator("li", { hasText: text }).locator("a.name").first());
}

async function approve(device, page, text) {
  await openItem(device, page, text);
  await device.choose(page.getByRole("radio", { name: /^Approve/ }));
  await device.choose(page.getByRole("button", { name: /^Approve/ }));
  await page.getByText(/^You approved/).waitFor();
}

async function supplier(device) {
  const [ops, mira, fin] = [await signIn(OPS), await signIn(MIRA), await signIn(FIN)];
  await importAndPublish(device, ops, readFileSync(supplierFile, "utf8"), `${device.name}-suppliers`);
  await device.choose(mira.getByRole("link", { name: "Processes" }).first());
  await device.choose(mira.locator("main a", { hasText: new RegExp(`^${device.name} suppliers$`, "i") }));
  await device.choose(mira.getByRole("link", { name: "Start a run" }).first());
  await device.write(mira.getByLabel("Vendor name"), `Northwind ${device.name}`);
  await device.write(mira.getByLabel("Amount"), "48000");
  await device.choose(mira.getByRole("button", { name: "Start the run" }));
  await mira.waitForURL(/\/runs\/r_/);
  const run = runOf(mira);
  await server.checkVendor(run);
  await approve(device, fin, `Northwind ${device.name}`);
  assert.equal((await stateOf(run)).outcome, "onboarded");
  say(`the supplier process, from its import to its end, with the ${device.name}`);
  for (const page of [ops, mira, fin]) await page.context().close();
}

async function parallelSteps(device) {
  const [ops, fin] = [await signIn(OPS), await signIn(FIN)];
  await importAndPublish(device, ops, PARALLEL, `${device.name}-office`);
  const run = (await server.call("agent-1", "start_run", { process: `${device.name}-office`, inputs: { city: "Riga" } })).run.id;
  for (const [step, fields] of [["Find rooms", { Street: "Elizabetes iela 1" }], ["Hire", { Name: "Ilze", Start: "2027-01-04" }]]) {
    await openItem(device, fin, step);
    for (const [label, value] of Object.entries(fields)) await device.write(fin.getByLabel(label, { exact: true }), value);
    await device.choose(fin.getByRole("button", { name: "Complete this task" }));
    await fin.getByText(/^You completed/).waitFor();
  }
  await approve(device, fin, `${device.name} office`);
  assert.equal((await stateOf(run)).outcome, "opened");
  say(`a process with two parallel branches, with the ${device.name}`);
  for (const page of [ops, fin]) await page.context().close();
}

async function escalation(device) {
  const [ops, fin] = [await signIn(OPS), await signIn(FIN)];
  const vendorName = `Baltic ${device.name}`;
  const run = (await server.call("agent-1", "start_run", { process: "mouse-suppliers", inputs: { vendorName, amount: 9 } })).run.id;
  await server.call("agent-1", "escalate", { token: await server.claim(run, "check_vendor"), note: "The EU list does not answer." });
  await openItem(device, ops, vendorName);
  await ops.getByText("The EU list does not answer.").first().waitFor();
  await device.choose(ops.getByRole("radio", { name: /^Return it/ }));
  await device.write(ops.getByLabel(/^Note/), "It answers again. Please search now.");
  await device.choose(ops.getByRole("button", { name: "Return it" }));
  await ops.getByText(/^You returned/).waitFor();
  await server.checkVendor(run);
  await approve(device, fin, vendorName);
  assert.equal((await stateOf(run)).outcome, "onboarded");
  say(`an operator helps an agent, and the run goes on to its end, with the ${device.name}`);
  for (const page of [ops, fin]) await page.context().close();
}

/** The keys that the pages name. */
async function shortcuts() {
  const [mira, fin] = [await signIn(MIRA), await signIn(FIN)];
  const press = async (page, keys) => { for (const key of keys.split(" ")) await page.keyboard.press(key); };
  await press(mira, "g p");
  await mira.getByRole("heading", { name: "Processes" }).waitFor();
  const links = await mira.locator("[data-rows] a.name, [data-rows] th a").allTextContents();
  for (let n = links.findIndex(text => text.includes("Mouse suppliers")); n >= 0; n--) await press(mira, "j");
  await press(mira, "Enter");
  await mira.getByRole("heading", { name: "Mouse suppliers" }).waitFor();
  await press(mira, "s");
  await mira.getByLabel("Vendor name").focus();
  await mira.keyboard.type("Meridian Labs Ltd");
  await press(mira, "Tab");
  await mira.keyboard.type("1250.50");
  await press(mira, "Control+Enter");
  await mira.waitForURL(/\/runs\/r_/);
  const run = runOf(mira);
  await server.checkVendor(run);
  await press(fin, "g i");
  await fin.getByRole("link", { name: "Meridian Labs Ltd" }).first().waitFor();
  await press(fin, "j Enter");
  await fin.getByRole("heading", { name: /Meridian Labs/ }).waitFor();
  await press(fin, "a Control+Enter");
  await fin.getByText(/^You approved/).waitFor();
  assert.equal((await stateOf(run)).outcome, "onboarded");
  await press(mira, "Control+k");
  await mira.keyboard.type("mouse-suppliers");
  await mira.getByRole("link", { name: "Process: Mouse suppliers" }).click();
  await mira.waitForURL(/\/processes\/mouse-suppliers$/);
  say("the supplier process with shortcuts");
  for (const page of [mira, fin]) await page.context().close();
}

/** Leaves the run open. */
async function twoPeople() {
  const inputs = { vendorName: "Baltic Freight", amount: 9 };
  const run = (await server.call("agent-1", "start_run", { process: "mouse-suppliers", inputs })).run.id;
  await server.checkVendor(run);
  const [first, second] = [await signIn(FIN), await signIn(PIA)];
  for (const page of [first, second]) await page.getByRole("link", { name: "Baltic Freight" }).first().click();
  const form = second.url();
  await first.getByRole("radio", { name: /^Reject/ }).click();
  await first.getByLabel(/^Note/).fill("Please attach the whole report.");
  await first.locator(".ballot .btn.main:visible").click();
  await first.getByRole("heading", { name: "Inbox" }).waitFor();
  const start = Date.now();
  await second.getByText("Somebody has decided this already.").waitFor({ state: "visible", timeout: 5000 });
  const told = Date.now() - start;
  await second.goto(form);
  assert.equal(await second.locator(".ballot .btn.main:visible").count(), 0, "a decided item cannot be decided again");
  say(`the second person learns of the decision within ${told} ms, and cannot decide again`);
  for (const page of [first, second]) await page.context().close();
  await server.checkVendor(run);
  return run;
}

/** Two approvals of a claim, by people whose ids say nothing. Takes the pictures of the guide. */
async function whatPeopleSee() {
  const [ops, mira, fin] = [await signIn(OPS), await signIn(MIRA), await signIn(FIN)];
  const check = async (page, picture, texts) => {
    const shown = await page.locator("main").innerText();
    for (const text of texts) assert(shown.includes(text), `${page.url()} lacks ${text}:\n${shown}`);
    assert.doesNotMatch(shown, /[0-9a-f]{8}-[0-9a-f]{4}-|\*\*/, `${page.url()} shows an id or Markdown`);
    if (picture) await page.screenshot({ path: `${screenshots}/people-${picture}.png`, fullPage: true });
    problems.push(...(await accessibilityIssues(page)).map(issue => `${page.url()}: ${issue}`));
    problems.push(...(await fitsPhone(page)).map(tag => `${page.url()} is wider than 320 pixels: ${tag}`));
  };
  const claim = async purpose => {
    await open(mira, "/processes/travel-claim/start");
    await mira.getByLabel("Purpose").fill(purpose);
    await mira.getByLabel("Amount").fill("12595");
    await mira.getByRole("button", { name: "Start the run" }).click();
    await mira.waitForURL(/\/runs\/r_/);
    await server.call("agent-1", "submit", {
      token: await server.claim(runOf(mira), "audit"),
      output: { receipts: [{ kind: "Stand at a fair", amount: 12500, withinLimit: true }, { kind: "Taxi", amount: 95, withinLimit: false }] },
      summary: `**1 of 2 receipts** is above its limit:\n\n- The taxi for ${purpose} cost 35 EUR too much.`,
    });
    return runOf(mira);
  };
  const [requester, approver] = [`Mira Lee (${MIRA})`, `Fin Berg (${FIN})`];
  await importAndPublish(mouse, ops, CLAIM, "travel-claim");
  const run = await claim("Trade fair in Zürich");
  await open(fin, "/?q=zurich");
  await check(fin, "inbox", ["Trade fair in Zürich", `From ${requester}`]);
  await openItem(mouse, fin, "Trade fair in Zürich");
  await fin.getByRole("radio", { name: /^Approve/ }).click();
  await fin.getByLabel(/^Note/).fill("Only 60 EUR for the taxi.");
  await check(fin, "decision", [requester, "60 EUR a day", "12\u202f500"]);
  await fin.getByRole("button", { name: /^Approve/ }).click();
  await fin.getByText(/^You approved/).first().waitFor();
  await openItem(mouse, fin, "Trade fair in Zürich");
  await check(fin, "second-approval", ["Lead ok: approved by you.", "Only 60 EUR for the taxi.", approver]);
  await open(mira, `/runs/${run}`);
  await check(mira, "run", [requester, approver]);
  await mira.emulateMedia({ media: "print" });
  assert.match(await mira.locator("main").innerText(), /Started \d+ \w+ \d{4}, \d\d:\d\d UTC\+[12] by Mira Lee/);
  await mira.screenshot({ path: `${screenshots}/people-record.png`, fullPage: true });
  await mira.emulateMedia({ media: null });
  await open(ops, "/audit?q=berg");
  await check(ops, null, [approver]);

  const url = `https://intranet.example.com/${"fairs2027".repeat(20)}`;
  const long = await claim(url);
  await openItem(mouse, fin, "fairs2027");
  await check(fin, null, [url]);
  for (const path of ["/", "/runs", `/runs/${long}`]) {
    await open(fin, path);
    await check(fin, null, ["fairs2027"]);
  }
  say("people are shown by name, texts are formatted, and a long URL wraps on a phone");
  for (const page of [ops, mira, fin]) await page.context().close();
}

async function allPages(run) {
  const item = (await server.call(FIN, "get_work", {})).items.find(({ runId }) => runId === run).workItem.id;
  const pages = {
    inbox: "/", decide: `/runs/${run}/items/${item}`, run: `/runs/${run}`, runs: "/runs", stuck: "/stuck", processes: "/processes",
    process: "/processes/supplier-onboarding", versions: "/processes/supplier-onboarding/versions",
    start: "/processes/contractor-offboarding/start", import: "/import", cluster: "/cluster", audit: "/audit", me: "/me", error: "/nothing",
  };
  for (const colorScheme of ["light", "dark"]) {
    for (const [kind, viewport] of Object.entries({ desktop: { width: 1280, height: 900 }, phone: { width: 390, height: 844 } })) {
      const people = { [OPS]: await signIn(OPS, { viewport, colorScheme }), [FIN]: await signIn(FIN, { viewport, colorScheme }) };
      for (const [name, path] of Object.entries(pages)) {
        const page = people[["inbox", "decide"].includes(name) ? FIN : OPS];
        await open(page, path);
        await page.screenshot({ path: `${screenshots}/${name}-${kind}-${colorScheme}.png`, fullPage: true });
        problems.push(...(await accessibilityIssues(page)).map(issue => `${path} (${kind}, ${colorScheme}): ${issue}`));
        if (kind === "phone" && colorScheme === "light") {
          problems.push(...(await fitsPhone(page)).map(tag => `${path} is wider than 320 pixels: ${tag}`));
        }
      }
      for (const page of Object.values(people)) await page.context().close();
    }
  }
  const page = await signIn(FIN);
  const bytes = await firstVisit(await (await browser.newContext({ storageState: await page.context().storageState() })).newPage(), server.pages[0]);
  say(`${Object.keys(pages).length} pages at two sizes, light and dark; the first one has ${Math.round(bytes / 1000)} kB`);
}

try {
  if (!server.issuer) await newcomer();
  for (const device of [mouse, keyboard]) {
    await supplier(device);
    await parallelSteps(device);
    await escalation(device);
  }
  await shortcuts();
  if (!server.issuer) {
    const [ops, fin] = [await signIn(OPS), await signIn(FIN)];
    const before = problems.length;
    await forms({ server, ops, fin, importAndPublish });
    // A form that asks what was meant has this status.
    problems.push(...problems.splice(before).filter(problem => !problem.includes("status of 422")));
    say("forms keep answers and files, ask what was meant, and take a slow double click once");
    for (const page of [ops, fin]) await page.context().close();
  }
  const run = await twoPeople();
  if (server.issuer) {
    await whatPeopleSee();
  } else {
    await allPages(run);
    await writeProcess(await signIn(MIRA), await signIn(OPS), server, screenshots);
    say("from an example to a changed, rehearsed and published process");
  }
  // The page that does not exist is an error on purpose.
  const found = [...new Set(problems)].filter(problem => !problem.includes("/nothing: Failed to load resource"));
  assert.deepEqual(found, []);
} finally {
  await browser.close();
}
