// Publishes processes with one approval, and plays the agent that proposes and makes their calls.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Server } from "./server.mjs";

/** @typedef {[tool: string, given: object]} Call */

const PROFILES = { "quorate-profiles": "quorate-tools-1, quorate-actions-1" };
const SCHEMA = "unchanged";
/** @type {Record<string, object>} */
const DEFINITIONS = {
  "db/run_sql": { title: "Run SQL", destructive: true, inputSchema: { properties: { password: { type: "string", format: "password" } } } },
  "repo/edit_file": { title: "Edit file" },
  "mail/send": { title: "Send mail", inputSchema: { properties: { html: { type: "string", title: "Text" } } } },
  "it/grant": { title: "Grant access", description: "Adds a person to a group." },
};

export class Proposals extends Server {
  /** @param {string} siteFile @param {string} binary */
  constructor(siteFile, binary) {
    super(siteFile);
    this.data = dirname(siteFile);
    this.binary = binary;
  }

  /** @param {string} name @param {string} inputs @param {string} bindings */
  publish(name, inputs, bindings) {
    const folder = join(this.data, "..", name);
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "PROCESS.md"), `---
name: ${name}
description: Makes the calls that a person approves.
inputs: { ${inputs} }
steps:
  - { id: propose, agent: Propose the calls. }
  - { id: approve, approve: Allow this?, person: lead, on_reject: propose }
  - { id: make, agent: Make the calls. }
  - { id: done, finish: done }
---
`);
    writeFileSync(join(folder, "bindings.yaml"), `roles: { lead: g_ops }\naccess: { agents: { "*": [agent:agent-1] } }\n${bindings}`);
    execFileSync(this.binary, ["process", "apply", "--yes", folder, "--data", this.data], { stdio: "pipe", timeout: 60_000 });
  }

  /** @param {string} tool @param {object} fields */
  agent(tool, fields) {
    return this.call("agent-1", tool, fields, PROFILES);
  }

  /** @param {string} process @param {object} inputs @returns {Promise<string>} */
  async start(process, inputs) {
    return (await this.call("mira@example.com", "start_run", { process, inputs })).run.id;
  }

  /** @param {string} token @param {Call} call */
  begin(token, [tool, given]) {
    const described = tool in DEFINITIONS ? { schema: SCHEMA, definition: DEFINITIONS[tool] } : {};
    return this.agent("quorate_begin_call", { token, tool, arguments: given, try: 1, ...described });
  }

  /**
   * Returns the path of the approval's page.
   * @param {string} run @param {Call[]} calls @param {string} summary @param {(token: string) => Promise<unknown>} [first]
   */
  async propose(run, calls, summary, first) {
    const { token } = await this.agent("claim", { runId: run, stepId: "propose" });
    await first?.(token);
    for (const call of calls) await this.begin(token, call);
    await this.agent("submit", { token, output: {}, summary });
    const { workItems } = await this.call("ops@example.com", "get_run", { runId: run });
    return `/runs/${run}/items/${workItems[0].id}`;
  }

  /** Makes the approved calls, and returns their arguments. @param {string} run @returns {Promise<object[]>} */
  async make(run) {
    const { token, extensions } = await this.agent("claim", { runId: run, stepId: "make" });
    const made = [];
    for (const { action, tool } of extensions.tools.actions.make) {
      const schema = tool in DEFINITIONS ? `same:${SCHEMA}` : undefined;
      const begun = await this.agent("quorate_begin_action", { token, action, schema });
      await this.agent("quorate_end_call", { token, call: begun.call, outcome: "done", result: '{"user":"u-1172"}' });
      made.push(begun.arguments);
    }
    return made;
  }
}
