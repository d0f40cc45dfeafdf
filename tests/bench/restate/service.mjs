// The service that Restate calls in `make bench NAME=peers`: one handler with three journaled steps.
// Usage: node service.mjs PORT

import { createServer } from "node:http2";
import { createEndpointHandler, service } from "@restatedev/restate-sdk";

/**
 * @param {import("@restatedev/restate-sdk").Context} context
 * @returns {Promise<number>} The number of completed steps.
 */
async function run(context) {
  let done = 0;
  for (const step of ["first", "second", "third"]) {
    done += await context.run(step, () => 1);
  }
  return done;
}

const services = [service({ name: "load", handlers: { run } })];
createServer(createEndpointHandler({ services })).listen(Number(process.argv[2]), "127.0.0.1");
