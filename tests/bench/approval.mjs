// Measures the server's CPU time for the page of an approval, on Linux. It takes turns between the binaries, and needs no browser.
//
//   node tests/bench/approval.mjs QUORATE [OTHER_QUORATE]

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { Proposals } from "../system/browser/pages/proposals.mjs";

const ROUNDS = 5;
const PAGES = 4;
const MS_PER_TICK = 10;
const LIMIT_MS = 900_000;
const RULES = "actions: { bank/pay: { amount: { at: /amount, currency: EUR }, success: { /user: { exists: true } } }, notes/save: {} }";

/** @param {number} pid */
function cpuMs(pid) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11);
  return (Number(user) + Number(system)) * MS_PER_TICK;
}

/** About 63 KiB of the same few words. Their order depends on `seed`, which is the worst case of a diff. @param {number} seed */
const text = seed => Array.from({ length: 21_500 }, () => 10 + (seed = seed * 48_271 % 2_147_483_647) % 90).join(" ");

/** Returns the paths of the pages by their names. @param {Proposals} server */
async function prepare(server) {
  server.publish("bench", "name: string", RULES);
  /** @type {import("../system/browser/pages/proposals.mjs").Call[]} */
  const payments = Array.from({ length: 1000 }, (_, index) => ["bank/pay", { amount: 100 + index, payee: `Supplier ${index}`, invoice: `INV-${index}` }]);
  const many = await server.propose(await server.start("bench", { name: "Payroll" }), payments, "Ready.");
  const runId = await server.start("bench", { name: "Note" });
  await server.propose(runId, [["notes/save", { body: text(1) }]], "Ready.");
  const [{ id, snapshot }] = (await server.call("ops@example.com", "get_run", { runId })).workItems;
  await server.call("ops@example.com", "decide", { runId, workItemId: id, snapshot, decision: "rejected", note: "Again." });
  return { "1,000 actions": many, "a reworked text of 63 KiB": await server.propose(runId, [["notes/save", { body: text(2) }]], "Ready.") };
}

const folder = mkdtempSync(join(tmpdir(), "quorate-bench-"));
const children = [];
try {
  /** @type {{ name: string, pid: number, url: string, cookie: string, times: number[], bytes: number }[]} */
  const cases = [];
  for (const [index, binary] of process.argv.slice(2).entries()) {
    const data = join(folder, `data-${index}`);
    const child = spawn(binary, ["dev", "--data", data, "--listen", "127.0.0.1:0"], { stdio: "ignore", timeout: LIMIT_MS });
    children.push({ child, exit: once(child, "exit") });
    while (!existsSync(join(data, "dev.json")) && child.exitCode === null && child.signalCode === null) await setTimeout(100);
    const server = new Proposals(join(data, "dev.json"), binary);
    const body = new URLSearchParams({ person: "ops@example.com", to: "/" });
    const session = await fetch(`${server.pages[0]}/sign-in`, { method: "POST", body, redirect: "manual" });
    const cookie = session.headers.getSetCookie()[0].split(";")[0];
    for (const [name, path] of Object.entries(await prepare(server))) {
      cases.push({ name: `${binary}, ${name}`, pid: Number(child.pid), url: server.pages[0] + path, cookie, times: [], bytes: 0 });
    }
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const one of cases) {
      const before = cpuMs(one.pid);
      for (let page = 0; page < PAGES; page++) {
        const answer = await fetch(one.url, { headers: { cookie: one.cookie }, redirect: "error" });
        assert.equal(answer.status, 200);
        one.bytes = (await answer.arrayBuffer()).byteLength;
      }
      one.times.push((cpuMs(one.pid) - before) / PAGES);
    }
  }
  for (const { name, times, bytes } of cases) {
    times.sort((a, b) => a - b);
    console.log(`${name}: ${times[ROUNDS >> 1]} ms of CPU time (${times[0]} to ${times.at(-1)}), ${Math.round(bytes / 1000)} KB`);
  }
} finally {
  for (const { child } of children) child.kill();
  await Promise.all(children.map(({ exit }) => exit));
  rmSync(folder, { recursive: true });
}
