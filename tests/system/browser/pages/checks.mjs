// What every page must fulfil.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const PAGE_BYTES_MAX = 150_000;

/** Returns what axe-core finds on the page, as one line for each rule. */
export async function accessibilityIssues(page) {
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  return violations.map(({ id, nodes }) => `${id}: ${nodes.map(node => node.target).slice(0, 3).join(", ")}`);
}

/** Fails if a person has to scroll sideways on the narrowest telephone. */
export async function fitsPhone(page) {
  const size = page.viewportSize();
  await page.setViewportSize({ width: 320, height: 640 });
  const wide = await page.evaluate(() => {
    const all = [...document.querySelectorAll("body *")].filter(it => it.getBoundingClientRect().right > innerWidth + 1);
    const scrolls = it => it && (["auto", "scroll"].includes(getComputedStyle(it).overflowX) || scrolls(it.parentElement));
    return document.documentElement.scrollWidth > innerWidth
      ? all.filter(it => !scrolls(it)).slice(0, 3).map(it => it.outerHTML.slice(0, 120)) : [];
  });
  await page.setViewportSize(size);
  return wide;
}

/** Opens the page in a browser without a cache. Nothing may move after it was drawn. */
export async function firstVisit(page, url) {
  let bytes = 0;
  const session = await page.context().newCDPSession(page);
  await session.send("Network.enable");
  session.on("Network.loadingFinished", ({ encodedDataLength }) => { bytes += encodedDataLength; });
  await page.goto(url, { waitUntil: "networkidle" });
  const shift = await page.evaluate(() => new Promise(done => {
    new PerformanceObserver(list => done(list.getEntries().reduce((sum, entry) => sum + entry.value, 0)))
      .observe({ type: "layout-shift", buffered: true });
    setTimeout(() => done(0), 300);
  }));
  assert(bytes < PAGE_BYTES_MAX, `the first page has ${bytes} bytes`);
  assert(shift < 0.01, `the page moves while it loads: ${shift}`);
  return bytes;
}
