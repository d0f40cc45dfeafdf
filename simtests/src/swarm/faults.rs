//! Faults that are aimed at the moment in which a call begins or is executed by hand, or in which a limit takes in earlier calls.

use std::time::Duration;

use quorate_model::admin::WritesChange;
use quorate_proto::{GroupId, RunId};
use quorate_service::operations::Owner;
use quorate_statemachine::shard::limits::recount;

use super::policy::PROCESS;
use super::{claim, requests};
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::dice::dice;
use crate::invariants::{liveness, progress};
use crate::machine::Machine;
use crate::report;
use crate::world::{sleep_ms, within_every, world};

/// Longer than a call waits for its counters.
const OUTAGE_MS: u64 = 7000;
/// The counters have then got the calls that they have missed.
pub const CATCH_UP_MS: u64 = 5000;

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

/// Crashes a machine as soon as a shard begins a recount. Some changes of limits need none.
pub async fn crash_in_recount(happens: bool) {
    let has_begun = async || is_recounting(None).then_some(()).ok_or_else(String::new);
    if !happens || within_every(Duration::from_millis(300), 1, has_begun).await.is_err() {
        return;
    }
    let machine = dice().of(&world().machines.get());
    report::note(format_args!("FAULT m{} crashes in a recount", machine.number));
    let hold = machine.crash();
    sleep_ms(dice().of(&[1, OUTAGE_MS])).await;
    drop(hold);
    liveness::wait_until_healthy().await;
}

/// Whether the shard of this run takes in earlier calls. Without a run, any shard counts.
pub fn is_recounting(run: Option<&str>) -> bool {
    let own = run.map(|run| GroupId::Shard(run.parse::<RunId>().expect("the id of a run").0.shard));
    let counts = |group| own.map_or(group != GroupId::Catalog, |own| own == group);
    world().nodes().iter().any(|node| {
        let shards = node.groups.stats().into_iter().filter(|replica| counts(replica.group));
        let mut states = shards.filter_map(|replica| node.groups.local_state(replica.group).ok());
        states.any(|state| !recount::pending(&state).expect("readable rows").is_empty())
    })
}

/// The operator pauses writes just before the call, and then resumes them.
pub async fn pause_writes(run: &str, tool: &str, begin: &'static Call) {
    let (scope, name) = dice().of(&[("tool", Some(tool)), ("process", Some(PROCESS)), ("organization", None)]);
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
    progress::check_is_woken(run, async || claim::is_listed(run).await).await;
}
