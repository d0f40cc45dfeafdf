//! A service that answers the questions of a check with a model (profile-check).

pub mod response;

use std::time::Duration;

use agentprocess::Question;
use agentprocess::json::Object;
use futures_util::future::BoxFuture;
use quorate_proto::EvaluatorAnswer;

use crate::rejection::Rejection;

pub use response::parse_response;

/// A service that answers questions.
pub trait Endpoint: Send + Sync {
    /// Sends one request to the evaluator, without a retry.
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>>;
}

/// What the evaluator sees.
#[derive(Clone, Debug)]
pub struct EvaluatorRequest {
    pub questions: Vec<Question>,
    /// The object with `instructions`, `body`, `data`, `submission` and `questions`.
    pub json: Object,
}

impl EvaluatorRequest {
    pub const SUBMISSION: &str = "submission";

    /// The work, with the fields of a step's record.
    pub fn submission(&self) -> Option<&Object> {
        self.json.get(Self::SUBMISSION)?.as_object()
    }
}

/// The answers, one to each question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evaluated {
    pub model: String,
    pub answers: Vec<EvaluatorAnswer>,
    /// The number of tokens that the model has used, if it is known.
    pub tokens: u64,
}

/// Why an evaluator did not answer.
#[derive(Debug, thiserror::Error)]
pub enum EvaluatorError {
    /// The evaluator did not respond. The error omits the URL, which can contain a secret.
    #[error("no response: {0}")]
    NoResponse(Box<dyn std::error::Error + Send + Sync>),
    #[error("status {0}")]
    Status(Rejection),
    #[error("the response is larger than {0} bytes")]
    TooLarge(usize),
    #[error("unexpected response: {0}")]
    Unexpected(String),
    #[error("no {words} {0:?}", words = quorate_proto::ANSWER_WITHIN)]
    TimedOut(Duration),
}
