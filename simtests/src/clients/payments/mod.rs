//! The clients of the [bank](crate::invariants::bank), with generated processes, rules and misbehaviour.
//!
//! Each client has a process of its own, and plays one run at a time. In each move, an agent or a person does an open step. The owner
//! changes the rules at the worst moments: during a take, during a claim, and while a person has the step.

pub mod actions;
mod agent;
pub mod amendment;
mod approver;
pub mod claim;
pub mod order;
pub mod owner;
pub mod policy;
pub mod race;
pub mod refund;
pub mod routine;
pub mod shape;
pub mod shown;
pub mod treasurer;

use futures_util::future::join;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::FeatureLevels;
use serde_json::{Value, json};
use tokio::task::spawn_local;

use super::call::Call;
use super::{OPERATOR, caller};
use crate::dice::dice;
use crate::invariants::{self, gates, tool_calls, unreconciled};
use crate::record::Run;
use crate::report;
use crate::world::{sleep_ms, world};

use agent::Agent;
use claim::Claim;
use owner::Owner;

/// The ids of the paying agents start with this. Only they say that they record their tool calls.
pub const PAYER: &str = "agent-bank";
/// The end of the id of an agent that comes through a gateway.
pub const AT_GATEWAY: &str = "-at-gateway";
/// After such an id: the same agent, when it calls the cluster directly.
pub const PAST_GATEWAY: &str = " directly";
pub const PAYERS: &str = "payers";
/// Starts the live runs, and has no other part in them.
pub const REQUESTER: &str = "payment-requester";
/// Decides the approvals and escalations of payments. Her client shows only the text of a work item.
pub const TREASURER: &str = "treasurer";
/// Decides them on their pages, in seeds with actions.
pub const CONTROLLER: &str = "controller";
/// The controller is her deputy.
const ABSENT: &str = "absent-controller";
pub const TREASURY: &str = "treasury";
/// Its members own all processes that pay, together with the treasurer.
pub const OWNERS: &str = "payment-owners";
pub const PROCESSES: [&str; 3] = ["payment-1", "payment-2", "payment-3"];
/// Of one client.
const RUNS_MAX: usize = 50;
const MOVES_MAX: usize = 14;

pub fn is_process(name: &str) -> bool {
    name.starts_with("payment-")
}

pub fn is_owner(id: &str) -> bool {
    id == TREASURER || caller(id).groups.iter().any(|group| group == OWNERS)
}

pub fn is_caller(id: &str) -> bool {
    [REQUESTER, TREASURER, CONTROLLER, ABSENT].contains(&id) || id.starts_with(PAYER)
}

pub fn start() -> [AbortOnDropHandle<()>; 3] {
    PROCESSES.map(|process| {
        let is_routine = world().setup.has_actions && process == PROCESSES[2];
        AbortOnDropHandle::new(if is_routine {
            spawn_local(routine::play_runs())
        } else {
            spawn_local(play_runs(process))
        })
    })
}

async fn play_runs(process: &'static str) {
    let mut owner = loop {
        sleep_ms(200).await;
        if has_outcomes()
            && let Some(owner) = Owner::publish_any(process).await
        {
            break owner;
        }
    };
    for _ in 0..RUNS_MAX {
        play_run(&mut owner).await;
        pause().await;
        if dice().percent(50) {
            owner.change_rules().await;
        }
    }
}

/// Whether the running nodes have the rules that the ledger expects.
pub fn has_outcomes() -> bool {
    let nodes = world().nodes();
    !nodes.is_empty() && nodes.iter().all(|node| node.groups.feature_level() >= FeatureLevels::SERVED.oldest)
}

async fn pause() {
    let setup = &world().setup;
    sleep_ms(dice().between(1, if setup.is_payday { 10 } else { 100 * u64::from(setup.nodes) })).await;
}

pub async fn start_run(arguments: Value) -> Option<&'static str> {
    // Only owners and operators start an older version.
    let requester = if arguments["mode"] == "test" { TREASURER } else { REQUESTER };
    let caller = if arguments["version"].is_null() { requester } else { OPERATOR };
    Call::write(caller, "start_run", arguments).send().await?["run"]["id"].as_str()
}

async fn play_run(owner: &mut Owner) -> Option<()> {
    let inputs = if dice().percent(85) { json!({ "n": dice().of(&policy::AMOUNTS) }) } else { json!({}) };
    let mode = if dice().percent(15) { "test" } else { "live" };
    let mut arguments = json!({ "process": owner.process, "inputs": inputs, "mode": mode });
    if dice().percent(20) {
        arguments["version"] = json!(1);
    }
    let run = start_run(arguments).await?;
    if dice().percent(30) {
        owner.change_version().await;
    }
    let mut agent = Agent::generate();
    let mut shown = None;
    for _ in 0..MOVES_MAX {
        pause().await;
        let Some(view) = (if shown.is_some() { shown } else { treasurer::read(run).await }) else { continue };
        if !view["run"]["ended"].is_null() {
            break;
        }
        shown = make_move(owner, &mut agent, view).await.filter(|view| view["run"]["id"] == run);
    }
    // Already now, so that the timeline of a failure ends near its cause.
    let recorded = Run::get(run.parse().ok()?)?;
    invariants::actions::check(&recorded);
    gates::check(&recorded);
    tool_calls::check(&recorded);
    if recorded.head().ended.is_none() && dice().percent(70) {
        treasurer::cancel(run).await;
    }
    match dice().between(1, 5) {
        1 => agent.report_late().await,
        2 => treasurer::reconcile_any(owner.process, run).await,
        3 => unreconciled::check_shown(run).await,
        _ => None,
    }
}

/// Returns a run if the last answer shows one.
async fn make_move(owner: &mut Owner, agent: &mut Agent, view: &'static Value) -> Option<&'static Value> {
    let steps = view["steps"].as_array()?;
    let first = |state: &str| steps.iter().find(|step| step["state"] == state)?["id"].as_str();
    let item = dice().any(&Vec::from_iter(view["workItems"].as_array()?));
    if let Some(item) = item.filter(|_| first("ready").is_none() || dice().percent(50)) {
        if dice().percent(12) {
            owner.tighten(first("waiting")?).await;
        }
        if item["kind"] == "approve" && world().setup.has_actions && dice().percent(25) {
            match dice().between(1, 5) {
                1 => approver::leave_to_deputy(item).await,
                2 => owner.change_rules().await,
                _ => approver::approve_several(view, item).await,
            };
            return None;
        }
        if item["kind"] != "approve" && dice().percent(55) {
            if dice().percent(20) {
                agent.report_late().await;
            }
            if treasurer::reconcile_any(owner.process, view["run"]["id"].as_str()?).await.is_some() {
                return None;
            }
        }
        if treasurer::skip_sometimes(view["run"]["id"].as_str()?, item).await.is_some() {
            return None;
        }
        return treasurer::decide(view, item, treasurer::any_decision(item)).await;
    }
    if let Some(step) = first("ready") {
        let claim = claim_step(owner, view["run"]["id"].as_str()?, step).await?;
        match dice().between(1, 25) {
            1 => owner.change_rules().await,
            2..=3 => owner.tighten(dice().of(&[step, step, "end"])).await,
            _ => None,
        };
        return agent.work(claim, &owner.rules).await;
    }
    if first("claimed").is_none() {
        report::count("event", "BlockedStep");
        owner.remove_gates().await;
    }
    None
}

/// A take can get a step of an earlier run instead.
async fn claim_step(owner: &mut Owner, run: &str, step: &str) -> Option<Claim> {
    let process = owner.process;
    match dice().between(1, 10) {
        1 => Claim::take(process).await,
        2 => {
            let take = async {
                let setup = &world().setup;
                sleep_ms(dice().between(0, 2 * (setup.flush_ms + setup.latency_ms))).await;
                Claim::take(process).await
            };
            join(owner.tighten(step), take).await.1
        }
        _ => Claim::of_step(process, run, step).await,
    }
}
