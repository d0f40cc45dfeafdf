// Fills in forms as people do: they leave the page, attach large files, and click twice.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { accessibilityIssues, fitsPhone } from "./checks.mjs";
import { mouse } from "./devices.mjs";

const processFile = output => `---
name: replaced
description: Inspect a site.
inputs: { site: string }
steps:
  - { id: inspect, person: lead, task: Inspect it.${output} }
  - { id: done, finish: inspected }
---
`;
const OUTPUT = ", output: { rooms: { type: list, items: string }, cost: number, callAt: { type: datetime, optional: true } }";
const SLOW_CLICK_MS = 400;

const rooms = page => page.locator("[name='field.rooms']").evaluateAll(all => all.map(it => it.value));
const complete = page => page.getByRole("button", { name: "Complete this task" });

/** `site` has the server, and pages of an operator and of somebody in the group g_finance. */
export async function forms(site) {
  await site.importAndPublish(mouse, site.ops, processFile(OUTPUT), "site-report");
  await site.importAndPublish(mouse, site.ops, processFile(""), "site-round");
  const run = await openTask(site, "site-report");
  await formKeepsAllAnswers(site.fin);
  await filesAreUploadedOneByOne(site.fin);
  await dateWithoutTimeIsAskedForItsTime(site.fin);
  await unclearNumberIsAskedAbout(site.fin);
  const { output, evidence } = (await site.server.call("agent-1", "get_run", { runId: run })).data.steps.inspect;
  assert.deepEqual(output, { rooms: ["Hall", "Attic", "Cellar"], cost: 48000, callAt: "2027-03-01T10:00:00+01:00" });
  assert.equal(evidence.length, 4);
  await slowDoubleClickCompletesOneTask(site);
}

async function openTask({ server, fin }, name) {
  const { run, workItems } = await server.call("agent-1", "start_run", { process: name, inputs: { site: "Depot" } });
  await fin.goto(new URL(`/runs/${run.id}/items/${workItems[0].id}`, fin.url()).href);
  return run.id;
}

async function formKeepsAllAnswers(page) {
  for (const [row, text] of ["Hall", "Attic", "Cellar"].entries()) {
    if (row) await page.getByRole("button", { name: /^Add a row/ }).click();
    await page.locator("[name='field.rooms']").nth(row).fill(text);
  }
  await page.getByLabel("Cost").fill("48.000");
  await page.getByRole("link", { name: /^Map and timeline/ }).click();
  await page.waitForURL(url => !url.pathname.includes("/items/"));
  for (const comeBack of [() => page.goBack(), () => page.reload()]) {
    await comeBack();
    assert.deepEqual(await rooms(page), ["Hall", "Attic", "Cellar"]);
    assert.equal(await page.getByLabel("Cost").inputValue(), "48.000");
  }
}

async function filesAreUploadedOneByOne(page) {
  await page.getByText("Up to 10 MB each").waitFor();
  // Playwright would send buffers through the page as text, which can exceed its time limit on a busy machine.
  const folder = mkdtempSync(join(tmpdir(), "quorate-photos-"));
  const photo = (megabytes, number) => {
    const path = join(folder, `photo-${number}.jpg`);
    writeFileSync(path, Buffer.alloc(megabytes * 1e6, number));
    return path;
  };
  try {
    await page.locator("#file").setInputFiles([4, 4, 4, 4, 11].map(photo));
    await page.getByText("photo-4.jpg is not attached: it is larger than 10 MB.").waitFor({ timeout: 60_000 });
  } finally {
    rmSync(folder, { recursive: true });
  }
  await page.reload();
  assert.equal(await page.locator("[name=uploaded]:checked").count(), 4);
}

async function dateWithoutTimeIsAskedForItsTime(page) {
  const callAt = page.getByLabel("Call at");
  await callAt.focus();
  await page.keyboard.type("03012027");
  await complete(page).click();
  assert.match(await callAt.evaluate(it => it.validationMessage), /the date and the time/);
  await callAt.fill("2027-03-01T10:00");
}

async function unclearNumberIsAskedAbout(page) {
  await complete(page).click();
  await page.getByText("What do you mean by “48.000”?").waitFor();
  assert.deepEqual([...await accessibilityIssues(page), ...await fitsPhone(page)], []);
  await page.getByRole("radio", { name: "48000", exact: true }).check();
  await complete(page).click();
  await page.getByText(/^You completed/).waitFor();
}

async function slowDoubleClickCompletesOneTask(site) {
  const { fin, server } = site;
  const runs = [await openTask(site, "site-round")];
  const firstTask = fin.url();
  runs.push(await openTask(site, "site-round"), await openTask(site, "site-round"));
  // After the last item of the list, the inbox would open.
  await fin.goto(firstTask);
  await complete(fin).click();
  await fin.getByText(/^You completed/).waitFor();
  // The task that has opened by itself has its button only after a choice.
  assert.equal(await complete(fin).count(), 0);
  await fin.getByRole("radio", { name: /^Complete/ }).check();
  const [{ x, y, width, height }, before] = [await complete(fin).boundingBox(), fin.url()];
  await fin.mouse.click(x + width / 2, y + height / 2);
  await fin.waitForURL(url => url.href !== before);
  await fin.waitForTimeout(SLOW_CLICK_MS);
  await fin.mouse.click(x + width / 2, y + height / 2);
  await fin.waitForTimeout(SLOW_CLICK_MS);
  const states = await Promise.all(runs.map(async runId => (await server.call("agent-1", "get_run", { runId })).run.state));
  assert.deepEqual(states.sort(), ["ended", "ended", "waiting"]);
  // Later checks expect an empty inbox.
  await fin.getByRole("radio", { name: /^Complete/ }).check();
  await complete(fin).click();
  await fin.getByRole("heading", { name: "Inbox" }).waitFor();
}
