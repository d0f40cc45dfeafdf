// A complete agent over plain HTTP, for Node.js 22.18 or later:
// QUORATE_URL=http://127.0.0.1:8080 QUORATE_TOKEN=... node http_agent.mts
import { setTimeout } from "node:timers/promises";

const api = `${process.env.QUORATE_URL?.replace(/\/mcp$/, "")}/api/v1`;
const wanted = { processes: ["supplier-onboarding"], leaseSeconds: 300 };

type Claim = { token: string; data: { inputs: { vendorName: string } } };
type Taken = { claim: Claim | null };

/** Repeats the request with the same key until its outcome is known. */
async function post<Answer>(path: string, body: object): Promise<Answer> {
  const headers = { authorization: `Bearer ${process.env.QUORATE_TOKEN}`, "idempotency-key": crypto.randomUUID() };
  for (;; await setTimeout(1000)) {
    const request = { method: "POST", headers, body: JSON.stringify(body), signal: AbortSignal.timeout(60_000) };
    const response = await fetch(`${api}/${path}`, request).catch(() => null);
    if (response?.ok) return (await response.json()) as Answer;
    if (response && response.status < 500 && response.status !== 429) throw new Error(`${path}: ${await response.text()}`);
  }
}

let claim: Claim | null = null;
while ((claim ??= (await post<Taken>("work/take", { ...wanted, waitSeconds: 2 })).claim)) {
  const report: { id: string } = await post("files?name=report.json", { searched: claim.data.inputs.vendorName }); // Your work goes here.
  const work = { output: { cleared: true, summary: "No match." }, evidence: [{ kind: "file", ref: report.id }] };
  const route = { summary: "Searched both lists.", next: "approve", reason: "Neither list has a match." };
  ({ claim } = await post<Taken>("work/submit", { token: claim.token, ...work, ...route, take: wanted, answer: "short" }));
}
