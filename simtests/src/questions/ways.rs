//! Sends each way of answering through its own entry point, and repeats it until it has an outcome.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::admin::{ConfirmRuns, ReturnGroupRequest};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{Action, Decide, Decision};
use quorate_proto::tools::{CallAnswer, Settlement};
use quorate_proto::{Assigned, Code, Reassign, RunId};
use quorate_service::operations::{OperationError, Owner};
use serde_json::{Value, json};

use super::kind::Question;
use crate::clients::call::Call;
use crate::clients::owner::change_id;
use crate::clients::payments::claim::work;
use crate::clients::{OPERATOR, caller};
use crate::dice::dice;
use crate::invariants::exclusions::{self, Asked, Outcome, Way};
use crate::invariants::tool_calls::Recorded;
use crate::machine::RunningNode;
use crate::report;
use crate::world::{sleep_ms, world};

const ATTEMPTS_MAX: usize = 20;
const NOTE: &str = "checked";

/// `call` is the one to settle or free, and `route` that of a step which she completes.
pub async fn send(asked: &Asked, person: &'static str, way: Way, call: Option<&Recorded>, route: &str) -> Outcome {
    let run = asked.id.run;
    let outcome = match (way, call) {
        (Way::Return, _) => decide(asked, person, json!({ "note": NOTE }), "returned").await,
        (Way::Complete, _) => decide(asked, person, work(1, Some(route)), "completed").await,
        (Way::Skip, _) => decide_on_page(asked, person, Decision::Skipped { note: NOTE.to_owned() }).await,
        (Way::MadeByHand, _) => {
            decide_on_page(asked, person, Decision::MadeByHand { reference: "T-4711".to_owned() }).await
        }
        (Way::Settle(answer), Some(call)) => settle(asked.run, person, call, answer).await,
        (Way::Free, Some(call)) => {
            let step = call.step.to_owned();
            repair(person, run, Action::FreeCall { run, step, number: call.number, reason: NOTE.to_owned() }).await
        }
        (Way::Settle(_) | Way::Free, None) => Outcome::Refused,
        (Way::Confirm, _) => confirm(asked.run, person).await,
        (Way::ReturnGroup, _) => return_groups(asked, person).await,
    };
    report::note(format_args!("{person} answers {:?} of {} with {way:?}: {outcome:?}", asked.question, asked.run));
    outcome
}

pub async fn settle(run: &str, person: &'static str, call: &Recorded, answer: CallAnswer) -> Outcome {
    let run = run.parse().expect("the id of a run");
    let settlement = Box::new(Settlement { answer, note: NOTE.to_owned() });
    repair(person, run, Action::SettleCall { run, step: call.step.to_owned(), number: call.number, settlement }).await
}

pub async fn reassign(asked: &Asked, person: &'static str, to: Assigned) -> Outcome {
    let change = Reassign { item: asked.id, to: to.clone(), reason: NOTE.to_owned(), announced: 1 };
    let outcome = repair(person, asked.id.run, Action::Reassign(Box::new(change))).await;
    report::note(format_args!("{person} reassigns the item of {} to {to:?}: {outcome:?}", asked.run));
    exclusions::reassign(asked, person, outcome);
    outcome
}

async fn decide(asked: &Asked, person: &str, mut arguments: Value, decision: &str) -> Outcome {
    arguments["decision"] = json!(decision);
    for field in ["runId", "workItemId", "snapshot"] {
        arguments[field] = asked.item["decide"]["arguments"][field].clone();
    }
    let call = Call::write(person, "decide", arguments);
    let patience = Duration::from_millis(world().setup.patience_ms);
    persist(async |node| Some(call.attempt_at(&node, patience).await?.result.is_ok())).await
}

/// For the decisions that the tool `decide` lacks.
async fn decide_on_page(asked: &Asked, person: &'static str, decision: Decision) -> Outcome {
    let snapshot = asked.item["snapshot"].as_str().expect("a snapshot").to_owned();
    let decide = Decide { run: asked.id.run, work_item: asked.id.to_string(), snapshot, decision };
    repair(person, asked.id.run, Action::Decide(Box::new(decide))).await
}

async fn repair(person: &'static str, run: RunId, action: Action) -> Outcome {
    operate(move |node, id| {
        let action = action.clone();
        async move {
            node.api.repair_run(&caller(person), id, run, action).await?;
            Ok(true)
        }
    })
    .await
}

async fn confirm(run: &'static str, person: &'static str) -> Outcome {
    operate(move |node, id| async move {
        let owner: Owner = node.operations.allow(&Arc::new(caller(person))).await?;
        let request = ConfirmRuns { runs: vec![run.to_owned()], note: NOTE.to_owned(), dry_run: false };
        Ok(node.operations.confirm_runs(&owner, id, request).await?.runs.iter().all(|run| run.error.is_none()))
    })
    .await
}

/// Returns all groups of the process that have such a question. That also hits other runs.
async fn return_groups(asked: &Asked, person: &'static str) -> Outcome {
    let Asked { process, run, question, .. } = *asked;
    operate(move |node, id| async move {
        let operator = node.operations.server_operator(&Arc::new(caller(OPERATOR)))?;
        let owner: Owner = node.operations.allow(&Arc::new(caller(person))).await?;
        let mut groups = node.operations.escalation_groups(&operator.inspector()).await?.groups;
        groups.retain(|group| group.process == process && Question::of_note(&group.note) == question);
        let mut is_returned = false;
        for group in groups {
            let request = ReturnGroupRequest { note: NOTE.to_owned(), until: None, limit: None, dry_run: false };
            let result = node.operations.return_group(&owner, id, &group.id, request).await?;
            is_returned |= result.returned.iter().any(|returned| returned == run);
        }
        Ok(is_returned)
    })
    .await
}

/// `operation` returns whether the answer is accepted. All attempts have the same id.
async fn operate<F>(operation: impl Fn(RunningNode, ChangeId) -> F) -> Outcome
where
    F: Future<Output = Result<bool, OperationError>> + Send + 'static,
{
    let id = change_id();
    persist(async |node| match node.ask(|node| operation(node, id)).await.ok()? {
        Ok(is_accepted) => Some(is_accepted),
        Err(OperationError::Refused(refusal)) if refusal.code != Code::Retry => {
            report::note(format_args!("it is refused: {}", refusal.message));
            Some(false)
        }
        Err(_) => None,
    })
    .await
}

/// `attempt` returns whether the answer is accepted, or `None` without a reply. Such an attempt can take effect after a refusal.
async fn persist(attempt: impl AsyncFn(RunningNode) -> Option<bool>) -> Outcome {
    let mut if_refused = Outcome::Refused;
    for _ in 0..ATTEMPTS_MAX {
        if let Some(node) = dice().any(&world().nodes()) {
            match attempt(node).await {
                Some(true) => return Outcome::Accepted,
                Some(false) => return if_refused,
                None => if_refused = Outcome::Unknown,
            }
        }
        sleep_ms(300).await;
    }
    if_refused
}
