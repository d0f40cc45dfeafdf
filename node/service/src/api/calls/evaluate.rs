//! Asks an evaluator the questions of a step's check about submitted work (profile-check). This happens outside the log, on
//! the node that executes the call.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use agentprocess::json::{Object, Value};
use agentprocess::{Question, QuestionKind};
use futures_util::future::BoxFuture;
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_proto::shard::{Decision, Submission, Write, WriteAction};
use quorate_proto::{Caller, Evaluation, Refusal, RunRevision};
use quorate_statemachine::shard::read::{self, EvaluationInput};
use quorate_views::Fields as _;
use quorate_views::record::{Evidence, Record};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::route::group_of;
use crate::api::Api;
use crate::api::envelope::storage_error;

/// Answers questions about submitted work.
pub trait Evaluate: Send + Sync {
    /// Returns `None` if the evaluator does not answer in time.
    fn evaluate<'a>(&'a self, caller: &'a Caller, request: &'a EvaluatorRequest) -> BoxFuture<'a, Option<Evaluated>>;
}

impl Api {
    /// Asks the evaluator about the work in `write`.
    pub(crate) async fn evaluate(
        &self,
        write: &Write,
        revision: &RunRevision,
        step: u32,
    ) -> Result<Evaluation, Refusal> {
        let state = self.groups.state_with_own_writes(group_of(revision.run)).await?;
        let checks = &self.settings.checks;
        let material = read::material(&state, &self.definitions, revision, step, checks.data_bytes_max);
        let material = material.map_err(|e| storage_error(&e))?;
        drop(state);
        let truncated = material.truncated;
        let request = evaluator_request(material, submission(&write.action));
        let evaluated = if let Some(evaluator) = &self.evaluator {
            evaluator.evaluate(&write.caller, &request).await
        } else {
            tracing::warn!(run = %revision.run, "a step has a check, but no evaluator is configured");
            None
        };
        let may_have_members = self.may_have_decider(&write.caller.org, revision.run).await?;
        let (model, answers) = evaluated.map_or((String::new(), None), |e| (e.model, Some(e.answers)));
        Ok(Evaluation { model, answers, truncated, thresholds: checks.thresholds.clone(), may_have_members })
    }
}

fn evaluator_request(material: EvaluationInput, submission: Option<&Submission>) -> EvaluatorRequest {
    let mut json = Object::new();
    json.set("instructions", material.instructions).set("body", material.body).set("data", material.data);
    json.set(EvaluatorRequest::SUBMISSION, submission.map(submission_json));
    json.set("questions", material.questions.iter().map(question_json).collect::<Vec<_>>());
    EvaluatorRequest { questions: material.questions, json }
}

fn submission(action: &WriteAction) -> Option<&Submission> {
    if let Some((_, submission)) = action.submitted() {
        return Some(submission);
    }
    let WriteAction::Decide(decide) = action else { return None };
    if let Decision::Completed(submission) = &decide.decision { Some(submission) } else { None }
}

/// The evidence contains references only, never the files.
fn submission_json(submission: &Submission) -> Object {
    let Submission { output, evidence, summary, next, reason } = submission.clone();
    let evidence = evidence.into_iter().flatten().map(|item| Evidence {
        kind: item.kind.as_str().to_owned(),
        reference: item.reference,
        sha256: None,
        url: None,
    });
    let output = Some(output.unwrap_or_default());
    let mut json =
        Record { output, evidence: Some(evidence.collect()), summary, next, reason, ..Record::default() }.into_object();
    json.remove(Record::BY);
    json.remove(Record::AT);
    json
}

/// A question without its thresholds, which are not for the evaluator.
fn question_json(question: &Question) -> Value {
    let mut json = Object::new();
    json.set("ask", question.ask.as_str());
    match &question.kind {
        QuestionKind::YesNo { .. } => json.set("kind", "yes_no"),
        QuestionKind::Choice { one_of, .. } => {
            let mut answers = Object::new();
            for (name, description) in one_of {
                answers.set(name.as_str(), description.as_str());
            }
            json.set("kind", "choice").set("one_of", answers)
        }
        QuestionKind::Rubric { levels, .. } => {
            let levels: Vec<Value> = levels.iter().map(|level| level.as_str().into()).collect();
            json.set("kind", "rubric").set("levels", levels)
        }
    };
    json.into()
}

/// The calls whose work is evaluated on this node, by fingerprint. A repeated call waits for the first one, so that the
/// evaluator is asked once (IDEM-INFLIGHT).
#[derive(Default)]
pub(crate) struct RunningEvaluations(Mutex<BTreeMap<[u8; 32], Arc<Semaphore>>>);

impl RunningEvaluations {
    /// Waits until no other try of the call is evaluated, and stores the permit for this one. Returns whether it had to wait.
    pub(crate) async fn begin(&self, permit: &mut Option<OwnedSemaphorePermit>, call: [u8; 32]) -> bool {
        if permit.is_some() {
            return false;
        }
        let semaphore = {
            let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            // Permits and waiting calls hold references.
            running.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
            Arc::clone(running.entry(call).or_insert_with(|| Arc::new(Semaphore::new(1))))
        };
        *permit = Arc::clone(&semaphore).try_acquire_owned().ok();
        if permit.is_some() {
            return false;
        }
        *permit = semaphore.acquire_owned().await.ok();
        true
    }
}
