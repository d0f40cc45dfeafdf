//! The calls of all clients about one run are linearizable, by the checker of Wing, Gong and Lowe.
//!
//! The model is the revision of the run. A write creates its row of the journal. A read or a refusal fits some revisions. The
//! guarantees check that the journal itself follows the rules.

use std::time::Duration;

use quorate_statemachine::shard::head::{Head, StepState};
use serde_json::{Value, json};
use todc_utils::{Action, History, Specification, WGLChecker};

use crate::clients::call::Attempt;
use crate::clients::processes::SHORT_LIVED;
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

pub fn check(run: &Run, attempts: &[Attempt]) {
    let (id, mut operations) = (run.id.to_string(), Vec::new());
    for (revision, write) in (1..).zip(&run.rows).filter_map(|(revision, row)| Some((revision, row.write.as_ref()?))) {
        let own = || attempts.iter().filter(|attempt| attempt.call.request() == Some(&write.request));
        // Retention frees ids, so another call may have used this one before.
        let accepted = own().filter_map(|attempt| attempt.data().and(attempt.answer)).map(|answer| answer.received);
        let is_shared = own().any(|attempt| Some(attempt.call) != own().next().map(|first| first.call));
        let accepted = accepted.min().filter(|_| !is_shared && run.started.process != SHORT_LIVED);
        operations.extend(
            own().next().map(|first| (first.sent, accepted.unwrap_or(Duration::MAX), Operation::Write(revision))),
        );
    }
    let heads: Vec<_> = (1..=run.rows.len()).map(|revision| run.head_at(revision)).collect();
    for attempt in attempts.iter().filter(|attempt| attempt.call.arguments["runId"] == id) {
        if let Some((answer, fitting)) = attempt.answer.zip(fitting_revisions(run, &heads, attempt)) {
            operations.push((attempt.sent, answer.received, Operation::Read(fitting)));
        }
    }
    let mut actions = Vec::new();
    for (client, (sent, received, operation)) in operations.iter().cloned().enumerate() {
        actions
            .extend([(sent, client, Action::Call(operation.clone())), (received, client, Action::Response(operation))]);
    }
    actions.sort_by_key(|(at, ..)| *at);
    let history = History::from_actions(actions.into_iter().map(|(_, client, action)| (client, action)).collect());
    require!(
        WGLChecker::<Revision>::is_linearizable(history),
        "no order explains the calls about {id}: {operations:.3?}"
    );
}

/// `None` if the answer says nothing about the state of the run.
fn fitting_revisions(run: &Run, heads: &[Head], attempt: &Attempt) -> Option<Vec<u64>> {
    let fitting =
        |fits: &dyn Fn(&Head) -> bool| Some(heads.iter().filter(|head| fits(head)).map(|head| head.revision).collect());
    let step = run.document.process.steps.iter().position(|step| attempt.call.arguments["stepId"] == step.id);
    match (attempt.call.tool, &attempt.answer?.result) {
        ("get_run", Ok(view)) => fitting(&|head| shows(view, head)),
        (_, Ok(_)) => None,
        (_, Err(error)) if error["code"] == "not_found" => Some(vec![0]),
        (_, Err(error)) => match (error["issues"][0].as_str()?, step) {
            ("run_ended", _) => fitting(&|head| head.ended.is_some()),
            ("claimed_by_other" | "claimed_by_you", Some(step)) => fitting(&|head| head.steps[step].claim.is_some()),
            ("not_ready", Some(step)) => fitting(&|head| head.steps[step].state != Some(StepState::Ready)),
            _ => None,
        },
    }
}

fn shows(view: &Value, head: &Head) -> bool {
    view["run"]["updatedAt"] == head.updated_at.to_string()
        && head
            .steps
            .iter()
            .enumerate()
            .all(|(index, step)| view["steps"][index]["state"] == json!(step.state.map(StepState::as_str)))
}
