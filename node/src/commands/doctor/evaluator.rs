//! Asks the evaluator one short question.

use agentprocess::json::{Object, Value};
use agentprocess::{Question, QuestionKind};
use quorate_env::evaluator::{EvaluatorError, EvaluatorRequest};
use quorate_model::outcome::Outcome;

use super::{Check, environment, with_causes};
use crate::config::{Config, EvaluatorConfig};

const QUESTION: &str = "Does the summary greet somebody?";

pub(super) fn check(config: &Config) -> Check<'_> {
    match &config.evaluator {
        Some(evaluator) => Check::new("evaluator", "question", ask(evaluator)),
        None => Check::known("evaluator", "question", Outcome::not_configured("evaluator")),
    }
}

async fn ask(config: &EvaluatorConfig) -> Outcome {
    let evaluator = match config.evaluator(environment) {
        Ok(evaluator) => evaluator,
        Err(error) => return Outcome::call_failed(with_causes(error), "Check the CA certificates of this machine."),
    };
    match evaluator.probe(&request()).await {
        Ok(evaluated) => Outcome::works(format!("the model {} answered a yes/no question", evaluated.model)),
        Err(error) => {
            let status =
                if let EvaluatorError::Status(rejection) = &error { Some(rejection.status.as_u16()) } else { None };
            let repair = match status {
                _ if matches!(error, EvaluatorError::TimedOut(_)) => {
                    "Check that the evaluator is up. If its model is slow, raise evaluator.timeout_s."
                }
                Some(401 | 403) => {
                    "Check the key in the variable that evaluator.api_key_env names, and that it may use this model."
                }
                Some(404) => "Check evaluator.model and the URL. base_url ends before /chat/completions.",
                Some(429) => "Check the quota and the rate limit of the key.",
                Some(500..600) => "The evaluator has a fault of its own. Read its log, or try again later.",
                _ => {
                    return Outcome::call_failed(
                        error.to_string(),
                        "Check that evaluator.kind, the URL and the model fit the service.",
                    );
                }
            };
            Outcome::failed(error.to_string(), repair)
        }
    }
}

/// The form of a real check.
fn request() -> EvaluatorRequest {
    let mut question = Object::new();
    question.set("ask", QUESTION).set("kind", "yes_no");
    let mut submission = Object::new();
    submission.set("output", Object::new()).set("evidence", Vec::<Value>::new()).set("summary", "Hello, world.");
    let mut json = Object::new();
    json.set("instructions", "Write a greeting.").set("body", "A test by quorate doctor.").set("data", Object::new());
    json.set(EvaluatorRequest::SUBMISSION, submission).set("questions", vec![Value::from(question)]);
    let kind = QuestionKind::YesNo { pass: None, fail: None };
    EvaluatorRequest { questions: vec![Question { ask: QUESTION.to_owned(), kind }], json }
}
