//! The evaluator's answers about a submission (profile-check).

use agentprocess::json::Number;
use serde::{Deserialize, Serialize};

/// What a node learned from the evaluator about a submission. The state machine decides what follows from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evaluation {
    pub model: String,
    /// One answer to each question of the step. `None` if the evaluator did not answer.
    pub answers: Option<Vec<EvaluatorAnswer>>,
    /// Whether the evaluator saw only a part of the run data (CHK-TRUNC).
    pub truncated: bool,
    pub thresholds: Thresholds,
    /// Whether the escalation group may have members (ESC-WHERE).
    pub may_have_members: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EvaluatorAnswer {
    /// The probability of "yes".
    YesNo(Number),
    /// The name of the chosen answer.
    Choice { name: String, confidence: Number },
    /// The index of the level.
    Rubric { level: usize, confidence: Number },
}

/// The thresholds for questions without their own (profile-check §5).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Thresholds {
    /// The default threshold for passing (`limits.checkPass`).
    pub pass: Number,
    /// The default threshold for failing (`limits.checkFail`).
    pub fail: Option<Number>,
    /// The default minimum confidence (`limits.checkConfidence`).
    pub confidence: Number,
}
