//! No unknown call is forgotten: an operator finds it in her list, with its key, also after the end of its run (TOOL-JOURNAL).

use std::sync::Arc;

use quorate_model::admin::{RecordedCall, UnreconciledQuery};
use quorate_proto::tools::CallOutcome;
use quorate_statemachine::shard::head::{StepHead, StepState};

use super::tool_calls::{self, Recorded, Step};
use crate::clients::payments::order::BALANCE;
use crate::clients::{OPERATOR, caller, payments};
use crate::dice::dice;
use crate::record::Run;
use crate::report;
use crate::world::world;

/// Small, so that lists have several pages.
const PAGE: usize = 7;

pub async fn check() {
    if payments::has_outcomes() {
        // A lease can end while the list is read.
        eventually!(async || compare(listed().await?));
    }
}

/// A person who opens a run sees each writing call that its journal had before.
pub async fn check_shown(run: &'static str) -> Option<()> {
    let recorded = tool_calls::calls_of(run);
    let node = dice().any(&world().nodes())?;
    let operator = node.operations.server_operator(&Arc::new(caller(OPERATOR))).ok()?;
    let shown = node.ask(|node| async move { node.operations.run_calls(&operator.inspector(), run).await });
    let shown = shown.await.ok()?.ok()?.calls;
    for call in recorded.iter().filter(|call| call.tool != BALANCE) {
        require!(shown.iter().any(|item| item.call == call.number && item.key == call.key), "{run} hides {call:?}");
    }
    Some(())
}

pub async fn listed() -> Result<Vec<RecordedCall>, String> {
    let mut calls = Vec::new();
    let mut cursor = None;
    loop {
        let node = dice().any(&world().nodes()).ok_or("no node is running")?;
        let operator =
            node.operations.server_operator(&Arc::new(caller(OPERATOR))).map_err(|refusal| refusal.message)?;
        let query = UnreconciledQuery { process: None, cursor, limit: Some(PAGE) };
        let page =
            node.ask(|node| async move { node.operations.unreconciled_calls(&operator.inspector(), &query).await });
        let page = page.await?.map_err(|error| format!("{error:?}"))?;
        calls.extend(page.items);
        cursor = page.next;
        if cursor.is_none() {
            return Ok(calls);
        }
    }
}

fn compare(mut listed: Vec<RecordedCall>) -> Result<(), String> {
    let is_stored = |run: &Run| !world().record.with(|record| record.deleted.contains_key(&run.id));
    for run in Run::all().into_iter().filter(is_stored) {
        let id = run.id.to_string();
        let head = run.head();
        for (step, state) in tool_calls::replay(&run).iter().zip(&head.steps) {
            for call in &step.calls {
                let place =
                    listed.iter().position(|item| item.run == id && item.call == call.number && item.key == call.key);
                let is_listed = place.map(|place| listed.remove(place)).is_some();
                // After a late outcome, the step still waits for one answer. Without bindings, the balance counts as writing.
                let may_wait = (state.item.is_some() || call.tool == BALANCE) && !call.is_freed;
                match (needs_person(step, state, call), is_listed) {
                    (true, true) if head.ended.is_some() => report::count("event", "UnknownAfterEnd"),
                    (true, true) => report::count("event", "UnknownCall"),
                    (true, false) => return Err(format!("{id} has forgotten {call:?}")),
                    (false, true) if !may_wait => return Err(format!("{id} asks a person about {call:?}")),
                    (false, _) => {}
                }
            }
        }
    }
    listed.first().map_or(Ok(()), |call| Err(format!("no run has the listed call {call:?}")))
}

fn needs_person(step: &Step, state: &StepHead, call: &Recorded) -> bool {
    let is_running = state.claim.is_some() && call.running_in == Some(step.claims.len());
    let is_with_agents = matches!(state.state, Some(StepState::Ready | StepState::Claimed));
    let is_done = step.with_key(&call.key).any(|other| other.outcome == CallOutcome::Done);
    let is_left_to_a_repeat = call.is_repeatable && (is_with_agents || is_done);
    let is_last = step.calls.last().is_some_and(|last| last.number == call.number);
    let stops_actions = call.is_failed_action() && is_last && !is_done && state.item.is_some();
    stops_actions || (call.is_unknown() && !is_running && !is_left_to_a_repeat)
}
