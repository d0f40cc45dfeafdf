//! The claim of an agent. It finds its step in the work list, as a worker does.

use serde_json::{Value, json};

use super::page::list;
use super::policy::PROCESS;
use super::requests;
use crate::clients::call::Call;
use crate::clients::payments::PAYER;
use crate::dice::dice;

/// More than a seed has ready at one time.
const LISTED_MAX: usize = 50;

pub struct Claim {
    pub run: &'static str,
    pub step: &'static str,
    pub request: &'static Call,
    pub view: &'static Value,
}

impl Claim {
    pub async fn take(run: &'static str, step: &'static str) -> Option<Self> {
        is_listed(run).await.then_some(())?;
        let request = Call::write(PAYER, "claim", json!({ "runId": run, "stepId": step }));
        Some(Self { run, step, request, view: requests::call(request).await.ok()? })
    }

    /// Its request id starts with the id of the run, so it needs no other shard.
    pub fn write(&self, tool: &'static str, mut arguments: Value) -> &'static Call {
        arguments["token"] = self.view["token"].clone();
        arguments["requestId"] = json!(format!("{}:request-{:x}", self.run, dice().roll()));
        Call::write(PAYER, tool, arguments)
    }

    pub async fn send(&self, tool: &'static str, arguments: Value) -> Option<&'static Value> {
        requests::call(self.write(tool, arguments)).await.ok()
    }

    pub async fn escalate(&self, note: &str) {
        self.send("escalate", json!({ "note": note })).await;
    }
}

pub async fn is_listed(run: &str) -> bool {
    let work = requests::call(Call::read(PAYER, "get_work", json!({ "process": PROCESS, "limit": LISTED_MAX }))).await;
    work.is_ok_and(|work| list(&work["items"]).iter().any(|item| item["runId"] == run))
}
