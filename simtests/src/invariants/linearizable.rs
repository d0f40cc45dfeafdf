//! The calls of all clients about one run are linearizable, by the checker of Wing, Gong and Lowe.
//!
//! The model is the revision of the run. A write creates its row of the journal. A read or a refusal fits some revisions. The
//! guarantees check that the journal itself follows the rules.
//!
//! Clients see only some revisions: timers and calls without an answer add others. So a read or a refusal must also fit a revision that
//! was the latest on the disks at some moment of the call.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::RunId;
use quorate_statemachine::shard::event::Event;
use quorate_statemachine::shard::head::{Head, StepState};
use serde_json::{Value, json};
use todc_utils::{Action, History, Specification, WGLChecker};

use crate::clients::call::{Attempt, Requests, run_id};
use crate::clients::processes::SHORT_LIVED;
use crate::clients::{OPERATOR, access, payments};
use crate::record::Run;

#[derive(Clone, Debug)]
enum Operation {
    Write(u64),
    /// In ascending order. 0: the run does not exist.
    Read(Vec<u64>),
}

struct Revision;

impl Specification for Revision {
    type State = u64;
    type Operation = Operation;

    fn init() -> u64 {
        0
    }

    /// Timers add rows at any time, so an operation may skip revisions.
    fn apply(operation: &Operation, present: &u64) -> (bool, u64) {
        match operation {
            Operation::Write(revision) => (revision > present, *revision),
            Operation::Read(fitting) => {
                fitting.iter().find(|revision| *revision >= present).map_or((false, 0), |revision| (true, *revision))
            }
        }
    }
}

pub fn check(runs: &[Run], attempts: &[Attempt], requests: &Requests) {
    let mut by_run = BTreeMap::<RunId, Vec<Attempt>>::new();
    for attempt in attempts {
        for run in runs_of(attempt) {
            by_run.entry(run).or_default().push(*attempt);
        }
    }
    for run in runs.iter().filter(|run| !run.may_be_deleted()) {
        check_run(run, &by_run.remove(&run.id).unwrap_or_default(), requests);
    }
}

/// The runs that a call names, lists or takes a step of.
fn runs_of(attempt: &Attempt) -> BTreeSet<RunId> {
    let data = attempt.data().unwrap_or(&Value::Null);
    let shown = data["items"].as_array().into_iter().flatten().chain([&data["claim"]]);
    shown.filter_map(|item| run_id(&item["runId"])).chain(attempt.call.run()).collect()
}

fn check_run(run: &Run, attempts: &[Attempt], requests: &Requests) {
    let (id, mut operations) = (run.id.to_string(), Vec::new());
    for (revision, write) in (1..).zip(&run.rows).filter_map(|(revision, row)| Some((revision, row.write.as_ref()?))) {
        // A take names no run. After its run is deleted, its id is free, and the same call can take a step of another one.
        let took_other = |attempt: &Attempt| {
            attempt.call.tool == "quorate_take" && attempt.data().is_some_and(|data| data["claim"]["runId"] != id)
        };
        let own = || requests.get(write.request.as_str()).into_iter().flatten().filter(|attempt| !took_other(attempt));
        // Retention frees ids, so another call may have used this one before.
        let accepted = own().filter_map(|attempt| attempt.data().and(attempt.answer)).map(|answer| answer.received);
        let is_shared = own().any(|attempt| Some(attempt.call) != own().next().map(|first| first.call));
        let accepted = accepted.min().filter(|_| !is_shared && run.started.process != SHORT_LIVED);
        operations.extend(
            own().next().map(|first| (first.sent, accepted.unwrap_or(Duration::MAX), Operation::Write(revision))),
        );
    }
    let heads: Vec<_> = (1..=run.rows.len()).map(|revision| run.head_at(revision)).collect();
    let claims = claims_by_token(run, &heads, requests);
    for attempt in attempts {
        let fitting = if attempt.call.arguments["runId"] == id {
            fitting_revisions(run, &heads, attempt)
        } else {
            let claim = attempt.call.arguments["token"].as_str().and_then(|token| claims.get(token));
            claim.and_then(|claim| revisions_that_refuse(*claim, &heads, attempt))
        };
        let Some((answer, mut fitting)) = attempt.answer.zip(fitting) else { continue };
        fitting.retain(|revision| run.had_revision(*revision, attempt.sent, answer.received));
        require!(
            !fitting.is_empty(),
            "no state of {id} between {:.3?} and {:.3?} explains the answer to {:?}: {:?}",
            attempt.sent,
            answer.received,
            attempt.call,
            answer.result
        );
        operations.push((attempt.sent, answer.received, Operation::Read(fitting)));
    }
    for attempt in attempts.iter().filter(|attempt| attempt.call.tool == "get_work") {
        let Some((answer, page)) = attempt.answer.zip(attempt.data()) else { continue };
        for item in page["items"].as_array().into_iter().flatten().filter(|item| item["runId"] == id) {
            // The items of people name no step.
            let Some(step) = item["stepId"].as_str().and_then(|step| run.document.process.step_index(step)) else {
                continue;
            };
            let ready = heads.iter().filter(|head| head.steps[step].state == Some(StepState::Ready));
            operations.push((
                attempt.sent,
                answer.received,
                Operation::Read(ready.map(|head| head.revision).collect()),
            ));
        }
    }
    operations.extend(takes(run, &heads, attempts, requests));
    require!(is_linearizable(operations.clone()), "no order explains the calls about {id}: {operations:.3?}");
}

/// Each claim that a call has taken is one of the journal, and no other call has got it.
fn takes(run: &Run, heads: &[Head], attempts: &[Attempt], requests: &Requests) -> Vec<Timed> {
    let (id, mut takers, mut operations) = (run.id.to_string(), BTreeMap::new(), Vec::new());
    for attempt in attempts {
        let Some((answer, data)) = attempt.answer.zip(attempt.data()) else { continue };
        let (claim, call) = (&data["claim"], attempt.call);
        let step = claim["stepId"].as_str().and_then(|step| run.document.process.step_index(step));
        let Some(step) = step.filter(|_| claim["runId"] == id) else { continue };
        let is_own = |head: &&Head| {
            let held = head.steps[step].claim.as_ref();
            held.is_some_and(|held| held.holder == call.caller && claim["expiresAt"] == held.expires.to_string())
        };
        let fitting: Vec<_> = heads.iter().filter(is_own).map(|head| head.revision).collect();
        require!(!fitting.is_empty(), "{call:?} has taken a step of {id}, whose journal has no such claim");
        let first = *takers.entry(claim["token"].as_str()).or_insert(call);
        require!(first == call, "two calls have taken one claim of {id}: {first:?} and {call:?}");
        let same_id = &requests[call.request().expect("a take is a write")];
        let sent = same_id.iter().find(|earlier| earlier.call == call).map_or(attempt.sent, |earlier| earlier.sent);
        operations.push((sent, answer.received, Operation::Read(fitting)));
    }
    operations
}

/// An operation with the times of its call and its response.
type Timed = (Duration, Duration, Operation);

/// The checker tries the calls in their order, and after a wrong guess all subsets of the concurrent ones. So each call is delayed
/// until its turn. A history that is linearizable with later calls is so with the real ones.
fn is_linearizable(operations: Vec<Timed>) -> bool {
    // No client has called about this run of a trigger. The checker panics without calls.
    if operations.is_empty() {
        return true;
    }
    let Some(operations) = in_order_of_revisions(operations) else { return false };
    let (mut actions, mut called) = (Vec::new(), Duration::ZERO);
    for (client, (sent, received, operation)) in operations.into_iter().enumerate() {
        called = called.max(sent);
        if called > received {
            return false;
        }
        actions.push((called, client, Action::Call(operation.clone())));
        actions.push((received, client, Action::Response(operation)));
    }
    actions.sort_by_key(|(at, _, action)| (*at, matches!(action, Action::Response(_))));
    let history = History::from_actions(actions.into_iter().map(|(_, client, action)| (client, action)).collect());
    WGLChecker::<Revision>::is_linearizable(history)
}

/// Each read gets the first revision that the responses before its call allow. Revisions only rise, so if any order is right, this one is.
fn in_order_of_revisions(mut operations: Vec<Timed>) -> Option<Vec<Timed>> {
    operations.sort_by_key(|(sent, ..)| *sent);
    let mut placed: Vec<(u64, Timed)> = Vec::new();
    for timed in operations {
        let earlier = placed.iter().filter(|(_, (_, received, _))| *received < timed.0);
        let present = earlier.map(|(revision, _)| *revision).max().unwrap_or(0);
        let (fits, revision) = Revision::apply(&timed.2, &present);
        placed.push((fits.then_some(revision)?, timed));
    }
    placed.sort_by_key(|(revision, (.., operation))| (*revision, matches!(operation, Operation::Read(_))));
    Some(placed.into_iter().map(|(_, timed)| timed).collect())
}

/// `None` if the answer says nothing about the state of the run.
fn fitting_revisions(run: &Run, heads: &[Head], attempt: &Attempt) -> Option<Vec<u64>> {
    let fitting =
        |fits: &dyn Fn(&Head) -> bool| Some(heads.iter().filter(|head| fits(head)).map(|head| head.revision).collect());
    let step = run.document.process.steps.iter().position(|step| attempt.call.arguments["stepId"] == step.id);
    match (attempt.call.tool, &attempt.answer?.result) {
        ("get_run", Ok(view)) => fitting(&|head| shows(view, head)),
        (_, Ok(_)) => None,
        // A process with bindings lacks the step that a crowd claims.
        ("claim", Err(error)) if step.is_none() && error["message"].to_string().contains("No such step") => {
            fitting(&|_| true)
        }
        // A restricted run is also unknown to those who may not read it.
        (_, Err(error)) if error["code"] == "not_found" => {
            let (process, caller) = (&run.started.process, attempt.call.caller.as_str());
            let is_reader = [OPERATOR, payments::TREASURER, &run.started.by].contains(&caller)
                || caller.starts_with(payments::PAYER);
            let is_outsider = payments::is_process(process) && !is_reader;
            (process != access::NAME && !is_outsider).then(|| vec![0])
        }
        (_, Err(error)) => match (error["issues"][0].as_str()?, step) {
            ("run_ended", _) => fitting(&|head| head.ended.is_some()),
            ("claimed_by_other" | "claimed_by_you", Some(step)) => fitting(&|head| head.steps[step].claim.is_some()),
            ("not_ready", Some(step)) => fitting(&|head| head.steps[step].state != Some(StepState::Ready)),
            _ => None,
        },
    }
}

/// A token is valid while its step has the claim with this number.
#[derive(Clone, Copy)]
struct Claim {
    step: usize,
    number: u64,
}

/// The tokens of this run that clients have received.
fn claims_by_token(run: &Run, heads: &[Head], requests: &Requests) -> BTreeMap<&'static str, Claim> {
    let (id, mut claims) = (run.id.to_string(), BTreeMap::new());
    for (row, head) in run.rows.iter().zip(heads) {
        let step = row.events.iter().find_map(|event| {
            let (Event::Claimed { step, .. } | Event::Renewed { step, .. }) = event else { return None };
            Some(*step as usize)
        });
        let Some((step, write)) = step.zip(row.write.as_ref()) else { continue };
        let Some(claim) = &head.steps[step].claim else { continue };
        for attempt in requests.get(write.request.as_str()).into_iter().flatten() {
            // Retention frees ids, so a call about another run may have used this one.
            let arguments = &attempt.call.arguments;
            let is_own =
                arguments["runId"] == id || arguments["token"].as_str().is_some_and(|old| claims.contains_key(old));
            if let Some(token) = attempt.data().and_then(|data| data["token"].as_str()).filter(|_| is_own) {
                claims.insert(token, Claim { step, number: claim.number });
            }
        }
    }
    claims
}

/// Like [`fitting_revisions`], for a call with a token.
fn revisions_that_refuse(claim: Claim, heads: &[Head], attempt: &Attempt) -> Option<Vec<u64>> {
    let error = attempt.answer?.result.as_ref().err()?;
    let is_stale = error["code"] == "stale";
    let is_current =
        |head: &Head| head.steps[claim.step].claim.as_ref().is_some_and(|held| held.number == claim.number);
    let fitting = heads.iter().filter(|head| head.ended.is_some() || (is_stale && !is_current(head)));
    (is_stale || error["issues"][0] == "run_ended").then(|| fitting.map(|head| head.revision).collect())
}

fn shows(view: &Value, head: &Head) -> bool {
    view["run"]["updatedAt"] == head.updated_at.to_string()
        && head
            .steps
            .iter()
            .enumerate()
            .all(|(index, step)| view["steps"][index]["state"] == json!(step.state.map(StepState::as_str)))
}
