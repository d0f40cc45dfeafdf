//! Faults that are aimed at the moment in which a call begins, or is made by hand.

use quorate_model::admin::WritesChange;
use quorate_proto::{GroupId, RunId};
use quorate_service::operations::Owner;

use super::policy::{PROCESS, TOOL};
use super::{agent, requests};
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::dice::dice;
use crate::invariants::{liveness, progress};
use crate::machine::Machine;
use crate::report;
use crate::world::{sleep_ms, world};

/// Longer than a call waits for its counters.
const OUTAGE_MS: u64 = 7000;
/// The counters have then got the calls that they have missed.
const CATCH_UP_MS: u64 = 5000;

/// Crashes a machine that does not lead the run. It has the only replica of its shard, which can count for a limit.
pub async fn silence_other_shard(run: &str, happens: bool) {
    let RunId(id) = run.parse().expect("the id of a run");
    let leads_run = |machine: &Machine| machine.node().is_some_and(|node| node.replica(GroupId::Shard(id.shard)).leads);
    let mut others = world().machines.get();
    others.retain(|machine| happens && !leads_run(machine));
    let Some(machine) = dice().any(&others) else { return };
    report::note(format_args!("FAULT m{} crashes with its counters", machine.number));
    let hold = machine.crash();
    sleep_ms(OUTAGE_MS).await;
    drop(hold);
    liveness::wait_until_healthy().await;
    sleep_ms(CATCH_UP_MS).await;
}

/// The operator pauses writes just before the call, and then resumes them.
pub async fn pause_writes(run: &str, begin: &'static Call) {
    let (scope, name) = dice().of(&[("tool", Some(TOOL)), ("process", Some(PROCESS)), ("organization", None)]);
    let change = WritesChange { scope: scope.to_owned(), name: name.map(str::to_owned), reason: "fraud".to_owned() };
    let send = async |person, pauses| {
        let change = change.clone();
        requests::operate(person, move |node, caller, id| async move {
            let owner: Owner = node.operations.allow(&caller).await?;
            if pauses {
                node.operations.pause_writes(&owner, id, &change).await.map(drop)
            } else {
                node.operations.resume_writes(&owner, id, &change).await.map(drop)
            }
        })
        .await
    };
    send(OPERATOR, true).await.expect("an operator pauses writes");
    progress::check_is_paused(run, requests::call(begin).await);
    // A protected process needs a second person.
    if send(OPERATOR, false).await.is_none() {
        send("director-1", false).await.expect("two people resume writes");
    }
    progress::check_is_woken(run, async || agent::is_listed(run).await).await;
}
