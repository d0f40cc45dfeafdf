// A complete agent over plain HTTP, for Node.js 26 or later:
// QUORATE_URL=http://127.0.0.1:8080 QUORATE_TOKEN=... node http_agent.mts
import { setTimeout } from "node:timers/promises";

const api = `${process.env.QUORATE_URL?.replace(/\/mcp$/, "")}/api/v1`;
const wanted = { processes: ["supplier-onboarding"], leaseSeconds: 300 };

type Claim = { token: string; data: { inputs: { vendorName: string } } };
type Taken = { claim: Claim | null };

/** The run was cancelled or deleted, or the lease has ended. */
class StepLost extends Error {}

/** The status and the body, or `null` without a whole answer. */
async function send(path: string, request: RequestInit): Promise<[number, string] | null> {
  try {
    const response = await fetch(`${api}/${path}`, { ...request, signal: AbortSignal.timeout(60_000) });
    return [response.status, response.ok ? JSON.stringify(await response.json()) : await response.text()];
  } catch {
    return null;
  }
}

/** Repeats the request with the same key until its outcome is known. */
async function post<Answer>(path: string, body: object): Promise<Answer> {
  const headers = { authorization: `Bearer ${process.env.QUORATE_TOKEN}`, "idempotency-key": crypto.randomUUID() };
  for (;; await setTimeout(1000)) {
    const [status, answer] = (await send(path, { method: "POST", headers, body: JSON.stringify(body) })) ?? [503, ""];
    if (status < 300) return JSON.parse(answer) as Answer;
    if ([404, 409].includes(status) && path === "work/submit") throw new StepLost(answer);
    if (status < 500 && ![408, 429].includes(status)) throw new Error(`${path}: ${answer}`);
  }
}

let claim: Claim | null = null;
while ((claim ??= (await post<Taken>("work/take", { ...wanted, waitSeconds: 2 })).claim)) {
  const report: { id: string } = await post("files?name=report.json", { searched: claim.data.inputs.vendorName }); // Your work goes here.
  const work = { output: { cleared: true, summary: "No match." }, evidence: [{ kind: "file", ref: report.id }] };
  const route = { summary: "Searched both lists.", next: "approve", reason: "Neither list has a match." };
  try {
    ({ claim } = await post<Taken>("work/submit", { token: claim.token, ...work, ...route, take: wanted, answer: "short" }));
  } catch (error) {
    if (!(error instanceof StepLost)) throw error;
    console.error(`The step is no longer ours: ${error.message}`);
    claim = null;
  }
}
