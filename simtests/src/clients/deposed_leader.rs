//! Calls at a leader that is cut off, and does not know yet that another node leads.
//!
//! Its state differs from the true one only in the runs that have changed since. So this client advances a run at the new leader. After
//! each write, it sends the old leader calls that are valid only since that write. The old leader must not refuse them, or list a step
//! that has been claimed since.

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_proto::RunId;
use serde_json::{Value, json};

use super::call::{Call, run_id};
use super::owner::publish_source;
use crate::dice::dice;
use crate::machine::RunningNode;
use crate::report;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

const NAME: &str = "two-steps";
const AGENT: &str = "agent-7";
/// A node that asks no other one answers at once.
const LOCAL_PATIENCE: Duration = Duration::from_millis(50);
/// A list waits 1.7 seconds for the other shards, and then shows the rows that it has.
const LIST_PATIENCE: Duration = Duration::from_secs(2);

/// A new run with the agent steps `s0` and `s1`.
pub async fn start_run() -> Option<RunId> {
    static IS_PUBLISHED: Shared<bool> = Shared::new(false);
    if !IS_PUBLISHED.get() {
        let step = |id, next| json!({ "id": id, "agent": "Work.", "output": { "n": "number" }, "next": next });
        let steps = json!([step("s0", "s1"), step("s1", "end"), { "id": "end", "finish": "done" }]);
        let front = json!({ "name": NAME, "description": "Has two steps.", "steps": steps });
        publish_source(NAME, format!("---\n{front}\n---\nBody {}.\n", dice().roll())).await.ok()?;
        IS_PUBLISHED.set(true);
    }
    let view = Call::write(AGENT, "start_run", json!({ "process": NAME, "inputs": {} })).send().await?;
    run_id(&view["run"]["id"])
}

/// Gives the old leader log entries that it cannot commit.
pub async fn write_at(old: &RunningNode, run: &str) {
    let event = || write(run, "send_event", json!({ "runId": run, "name": "other" }));
    join_all((0..dice().of(&[1, 3, 12])).map(|_| event().attempt_at(old, LOCAL_PATIENCE))).await;
}

pub async fn advance_and_ask(new: &RunningNode, old: &RunningNode, run: &str) -> Option<()> {
    let patience = Duration::from_millis(world().setup.patience_ms);
    let at_new = async |call: &'static Call| call.attempt_at(new, patience).await?.result.as_ref().ok();
    let at_old = async |call: &'static Call, patience| {
        // A call counts as later than an answer only if time has passed.
        sleep_ms(1).await;
        call.attempt_at(old, patience).await;
    };
    let claim = |step| write(run, "claim", json!({ "runId": run, "stepId": step }));

    let token = &at_new(claim("s0")).await?["token"];
    let submit = || write(run, "submit", json!({ "token": token, "output": { "n": 1 }, "summary": "done" }));
    let list = at_old(Call::read(AGENT, "get_work", json!({ "process": NAME })), LIST_PATIENCE);
    let local_calls = async {
        at_old(Call::read(AGENT, "quorate_files", json!({ "token": token })), LOCAL_PATIENCE).await;
        at_old(write(run, "renew", json!({ "token": token })), LOCAL_PATIENCE).await;
        at_old(submit(), LOCAL_PATIENCE).await;

        at_new(submit()).await?;
        at_old(claim("s1"), LOCAL_PATIENCE).await;
        at_old(Call::read(AGENT, "get_run", json!({ "runId": run })), LOCAL_PATIENCE).await;
        report::count("event", "CalledDeposedLeader");
        Some(())
    };
    let ((), has_advanced) = join(list, local_calls).await;
    has_advanced
}

/// The home of its request id is the shard of the run, so the call needs no other shard.
fn write(run: &str, tool: &'static str, mut arguments: Value) -> &'static Call {
    arguments["requestId"] = json!(format!("{run}:request-{}", dice().roll()));
    Call::write(AGENT, tool, arguments)
}
