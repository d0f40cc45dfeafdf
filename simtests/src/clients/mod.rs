//! Agents, people and operators who call any node.

pub mod access;
pub mod agent;
mod agent_keys;
pub mod bound;
pub mod call;
pub mod crowd;
pub mod deposed_leader;
mod drafts;
mod fleet;
pub mod four_eyes;
mod gateway;
pub mod give_back;
pub mod owner;
pub mod payments;
mod person;
pub mod processes;
mod protected;
pub mod repairs;
mod run_keys;
pub mod schedules;
pub mod webhooks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::Document;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::{Caller, CallerKind, RunId};
use serde_json::{Value, json};
use tokio::task::spawn_local;

use crate::dice::dice;
use crate::invariants::versions;
use crate::machine::Machine;
use crate::plan::Story;
use crate::swarm::people;
use crate::world::{sleep_ms, world};

use call::{Attempt, Call};

pub const ORG: &str = "acme";
/// The group of all tasks and approvals. `person-1` and `person-2` are its members.
pub const DECIDERS: &str = "deciders";
/// Decides escalations.
pub const OPERATOR: &str = "operator";

/// What the clients have seen.
#[derive(Default)]
pub struct History {
    pub attempts: Vec<Attempt>,
    /// By content hash.
    pub documents: BTreeMap<String, &'static Document>,
    /// The runs that the operator has tried to erase.
    pub erased: BTreeSet<RunId>,
    /// In the order of their answers. The last is the run that was changed last. Most changes of payments are left out.
    runs: Vec<Value>,
}

pub fn caller(name: &str) -> Caller {
    let id = name.trim_end_matches(payments::PAST_GATEWAY);
    let is_agent = id.starts_with("agent");
    let group = match id {
        OPERATOR => Some("operators"),
        payments::TREASURER | payments::CONTROLLER => Some(payments::TREASURY),
        _ if id.starts_with(payments::PAYER) => Some(payments::PAYERS),
        _ => id.starts_with("person").then_some(DECIDERS),
    };
    let mut caller = Caller {
        person: (!is_agent).then(|| format!("{id}@example.com")),
        groups: group.iter().chain(people::groups(id)).map(|group| (*group).to_owned()).collect(),
        operator: id == OPERATOR,
        ..Caller::new(ORG, if is_agent { CallerKind::Agent } else { CallerKind::Human }, id)
    };
    if group == Some(payments::PAYERS) {
        caller.grant(quorate_proto::Grant::Journal);
    }
    if group == Some(payments::PAYERS) || id == payments::CONTROLLER || !people::groups(id).is_empty() {
        caller.grant(quorate_proto::Grant::Actions);
    }
    if name.ends_with(payments::AT_GATEWAY) { caller.through("gateway") } else { caller }
}

/// The clients work until the handles are dropped.
pub fn start() -> Vec<AbortOnDropHandle<()>> {
    if world().setup.story == Story::Race {
        return vec![AbortOnDropHandle::new(spawn_local(payments::race::play()))];
    }
    let mut clients = vec![
        repeat(1200, owner::manage),
        repeat(6000, owner::manage_deletion),
        repeat(5000, agent_keys::use_and_revoke),
        repeat(8000, drafts::write),
        repeat(3000, repairs::repair),
        repeat(2000, give_back::race),
        repeat(8000, fleet::compete),
        repeat(4000, four_eyes::race),
        repeat(5000, protected::race),
        repeat(3000, protected::change_and_pay),
        repeat(5000, access::change),
        repeat(1500, access::read),
        repeat(3000, webhooks::send),
        repeat(2000, schedules::manage),
        repeat(2500, run_keys::race),
        repeat(8000, gateway::race),
        repeat(1200, start_run),
        repeat(1200, start_run),
        repeat(400, read),
        repeat(600, read),
        repeat(1000, repeat_a_write),
    ];
    clients.extend(
        (1..=world().setup.agents)
            .map(|number| repeat(500, async move || agent::work(&format!("agent-{number}")).await)),
    );
    clients.extend(["person-1", "person-2", OPERATOR].map(|id| repeat(1500, async move || person::decide(id).await)));
    clients.extend(payments::start());
    clients
}

/// A client that starts runs at the other nodes, and reads each of them at this machine as soon as it has started.
pub fn read_writes_at(machine: &'static Machine) -> AbortOnDropHandle<()> {
    let write_and_read = async move || {
        let mut others = world().nodes();
        others.retain(|node| node.machine.number != machine.number);
        let (other, patience) = (dice().any(&others)?, Duration::from_secs(3));
        let start = Call::write("agent-1", "start_run", processes::start_arguments(dice().of(&processes::NAMES)));
        let run = &start.attempt_at(&other, patience).await?.result.as_ref().ok()?["run"]["id"];
        // A call counts as later than an answer only if time has passed.
        sleep_ms(1).await;
        Call::read("person-1", "get_run", json!({ "runId": run })).attempt_at(&machine.node()?, patience).await
    };
    repeat(400, async move || {
        spawn_local(async move { write_and_read().await });
        Some(())
    })
}

/// Starts runs at one machine, without waiting for the earlier answers.
pub fn start_runs_at(machine: &'static Machine, process: &'static str) -> AbortOnDropHandle<()> {
    let start = async move || {
        let published = versions::published(process);
        let call = Call::write("agent-1", "start_run", processes::start_arguments(process));
        let view = call.attempt_at(&machine.node()?, Duration::from_secs(3)).await?.result.as_ref().ok()?;
        versions::check(&view["run"], published);
        Some(())
    };
    repeat(200, async move || {
        spawn_local(async move { start().await });
        Some(())
    })
}

pub fn repeat(pause_ms_max: u64, action: impl AsyncFn() -> Option<()> + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(spawn_local(async move {
        loop {
            action().await;
            sleep_ms(dice().between(1, pause_ms_max)).await;
        }
    }))
}

fn recent_run() -> Option<Value> {
    world().history.with(|history| dice().any(&history.runs[history.runs.len().saturating_sub(5)..]))
}

async fn start_run() -> Option<()> {
    start_latest(dice().of(&processes::NAMES)).await
}

async fn start_latest(process: &str) -> Option<()> {
    let mut arguments = processes::start_arguments(process);
    arguments["mode"] = json!(if dice().percent(10) { "test" } else { "live" });
    let published = versions::published(process);
    let view = Call::write(dice().of(&["agent-1", "person-1"]), "start_run", arguments).send().await?;
    versions::check(&view["run"], published);
    Some(())
}

async fn read() -> Option<()> {
    let call = match dice().between(1, 16) {
        1 => Call::read("agent-1", "describe", json!({})),
        2 => Call::read("agent-1", "list_processes", json!({})),
        3 => Call::read("person-1", "list_runs", json!({ "limit": 5, "state": "active" })),
        _ => Call::read("person-1", "get_run", json!({ "runId": recent_run()? })),
    };
    // Readers do not wait for each other, so they also reach a node that is cut off.
    spawn_local(async move { call.attempt().await });
    sleep_ms(1).await;
    Some(())
}

/// Sends an earlier write again, or another write with its request id.
async fn repeat_a_write() -> Option<()> {
    // Otherwise the many calls about payments would displace the others.
    let is_payment = dice().percent(15);
    let earlier = world().history.with(|history| {
        let writes = history.attempts.iter().map(|attempt| attempt.call).filter(|call| call.request().is_some());
        let writes: Vec<_> = writes.filter(|call| payments::is_caller(&call.caller) == is_payment).collect();
        dice().any(&writes)
    })?;
    if dice().percent(60) {
        return earlier.send().await.map(drop);
    }
    let arguments = json!({ "runId": recent_run()?, "name": "other", "requestId": earlier.request() });
    Call::write(&earlier.caller, "send_event", arguments).send().await.map(drop)
}
