// Calls the tools of a server, as an agent does.

import { readFileSync } from "node:fs";

export class Server {
  /** `issuer` is the name of the OpenID provider where people sign in, if there is one. */
  constructor(siteFile) {
    const { mcp, web, tokens, issuer } = JSON.parse(readFileSync(siteFile, "utf8"));
    Object.assign(this, { mcp: mcp[0], tokens, issuer });
    /** @type {string[]} */
    this.pages = web.map(url => url.replace(/\/$/, ""));
  }

  async call(who, tool, args, moreHeaders = {}) {
    const headers = {
      ...moreHeaders,
      authorization: `Bearer ${this.tokens[who]}`,
      "content-type": "application/json",
      accept: "application/json, text/event-stream",
    };
    const params = { name: tool, arguments: { ...args, requestId: crypto.randomUUID() } };
    if (tool.startsWith("get_") || tool.startsWith("list_")) delete params.arguments.requestId;
    const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "tools/call", params });
    const answer = await (await fetch(this.mcp, { method: "POST", headers, body, signal: AbortSignal.timeout(60000) })).json();
    const { ok, data, error } = answer.result.structuredContent;
    if (!ok) throw new Error(`${tool}: ${JSON.stringify(error)}`);
    return data;
  }

  /** Claims the step of a run, and returns the token. */
  async claim(run, step) {
    return (await this.call("agent-1", "claim", { runId: run, stepId: step })).token;
  }

  /** Does the first step of the supplier process. */
  async checkVendor(run) {
    const token = await this.claim(run, "check_vendor");
    const contentBase64 = Buffer.from("No match on either list.").toString("base64");
    const file = await this.call("agent-1", "upload", { fileName: "report.txt", contentType: "text/plain", contentBase64 });
    await this.call("agent-1", "submit", {
      token,
      output: { cleared: true, summary: "No match on the OFAC and EU lists." },
      evidence: [{ kind: "file", ref: file.id }],
      summary: "Searched both lists by legal name and two known aliases.",
      next: "approve",
      reason: "The supplier is cleared.",
    });
  }
}
