//! An agent that calls tools through a gateway. It never repeats a request, so that each failure counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::Client;
use quorate_load::tool_server::{self, LOOK_UP, PAY};
use serde_json::{Value, json};

pub(crate) const PROCESS_NAME: &str = "payment";
pub(crate) const PROCESS: &str = "---
name: payment
description: One step that calls a tool.
steps:
  - { id: pay, agent: Pay., next: paid }
  - { id: paid, finish: paid }
---
";
pub(crate) const BINDINGS: &str =
    "tools: { pay: { shop/pay: {} } }\naccess: { agents: { '*': [through:key:gateway] } }\n";
/// Each call takes this long, so that some run when their gateway is told to stop.
const TOOL_DELAY_MS: u64 = 400;
/// A step that a gateway takes in the moment of its stop waits for the end of its first lease, which takes 30 seconds.
const HELD_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Read,
    /// A write that a person approves.
    Held,
    /// A write in a step of [`PROCESS`].
    Claimed,
}

impl Kind {
    pub(crate) const ALL: [Self; 3] = [Self::Read, Self::Held, Self::Claimed];
}

pub(crate) struct Agent {
    pub(crate) kind: Kind,
    pub(crate) http: reqwest::Client,
    pub(crate) url: String,
    pub(crate) token: String,
    /// A person, who calls the nodes directly.
    pub(crate) approver: Client,
}

impl Agent {
    /// Returns the ids of its calls. Ends at the first failure.
    pub(crate) async fn work(self, stop: Arc<AtomicBool>) -> Result<Vec<String>, Error> {
        let mut answered = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let id = request_id();
            let arguments = json!({ "id": id, "delay_ms": TOOL_DELAY_MS });
            let result = match self.kind {
                Kind::Read => self.call(LOOK_UP, &arguments).await?,
                Kind::Held => self.pay_with_approval(&arguments).await?,
                Kind::Claimed => self.pay_in_claim(arguments).await?,
            };
            if result["content"][0]["text"] != id {
                return Err(format!("the call {id} got {result}").into());
            }
            answered.push(id);
        }
        Ok(answered)
    }

    async fn pay_with_approval(&self, arguments: &Value) -> Result<Value, Error> {
        let mut result = self.call(PAY, arguments).await?;
        let run = result["_meta"]["quorate/call"]["id"].clone();
        let start = Instant::now();
        while result["_meta"]["quorate/call"]["state"] != "done" {
            if start.elapsed() > HELD_TIMEOUT {
                return Err(format!("a held call is not done after {HELD_TIMEOUT:?}: {result}").into());
            }
            // The approver cannot read the run before she has work in it.
            if result["_meta"]["quorate/call"]["state"] == "waiting" {
                self.approve(&run).await?;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            result = self.call("wait_for_call", &json!({ "id": run })).await?;
        }
        Ok(result)
    }

    /// Does nothing unless the run has an open approval.
    async fn approve(&self, run: &Value) -> Result<(), Error> {
        let view = self.approver.call("get_run", &json!({ "runId": run })).await.data()?;
        let Some(item) = view["workItems"].get(0) else { return Ok(()) };
        let decision = json!({
            "runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved",
            "requestId": request_id(),
        });
        self.approver.call("decide", &decision).await.data().map(drop)
    }

    async fn pay_in_claim(&self, mut arguments: Value) -> Result<Value, Error> {
        let started = self.write("start_run", json!({ "process": PROCESS_NAME, "inputs": {} })).await?;
        let claim = self.write("claim", json!({ "runId": started["run"]["id"], "stepId": "pay" })).await?;
        arguments["quorate_claim"] = claim["token"].clone();
        let result = self.call(PAY, &arguments).await?;
        self.write("submit", json!({ "token": claim["token"], "output": {}, "summary": "Paid." })).await?;
        Ok(result)
    }

    /// Calls a tool of the protocol, and returns its data.
    async fn write(&self, tool: &str, mut arguments: Value) -> Result<Value, Error> {
        arguments["requestId"] = request_id().into();
        let envelope = &self.call(tool, &arguments).await?["structuredContent"];
        if envelope["ok"] == true { Ok(envelope["data"].clone()) } else { Err(format!("{tool}: {envelope}").into()) }
    }

    async fn call(&self, tool: &str, arguments: &Value) -> Result<Value, Error> {
        tool_server::call(&self.http, &self.url, &self.token, tool, arguments).await
    }
}
