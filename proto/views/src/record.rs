//! The record of a completed step, as run data (§3.1) and the journal show it.

use agentprocess::json::{Object, Value};

use crate::{Raw, View};

/// What somebody did in a step: work, a decision, or the end of a wait.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Record {
    pub output: Option<Object>,
    pub evidence: Option<Vec<Evidence>>,
    pub summary: Option<String>,
    /// The chosen next step, and why.
    pub next: Option<String>,
    pub reason: Option<String>,
    pub check: Raw<Verdict>,
    pub decision: Raw<StepDecision>,
    pub note: Option<String>,
    #[view(required)]
    pub by: String,
    #[view(required)]
    pub at: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, View)]
pub enum StepDecision {
    Approved,
    Rejected,
    Failed,
}

#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct Evidence {
    /// The kind of evidence: `file` or `link`.
    pub kind: String,
    /// File id, URL or document number.
    #[view(rename = "ref")]
    pub reference: String,
    /// The hash of a file in hex.
    #[view(optional)]
    pub sha256: Option<String>,
    /// The signed URL of a file, in the answer of a tool.
    #[view(optional)]
    pub url: Option<String>,
}

/// What a model said about submitted work.
#[derive(Clone, Debug, View)]
#[view(keys)]
pub struct Verdict {
    /// The worst result of its questions, or `error`.
    #[view(default)]
    pub verdict: String,
    /// Whether the work is accepted with any verdict.
    pub advisory: bool,
    pub model: String,
    /// The answer to each question. Empty if the model did not answer.
    pub questions: Vec<CheckAnswer>,
    /// Whether the model got only a part of the work.
    #[view(optional)]
    pub truncated: bool,
    pub at: String,
}

/// One question of a check, with the model's answer.
#[derive(Clone, Debug, View)]
#[view(keys)]
pub struct CheckAnswer {
    pub ask: String,
    /// The kind of question: `yes_no`, `choice` or `rubric`.
    pub kind: String,
    /// The probability of yes, the name of the choice, or the level.
    pub answer: Value,
    /// The confidence in a choice or a level.
    #[view(optional)]
    pub confidence: Option<Value>,
    /// The question's result: `pass`, `fail` or `unsure`.
    pub result: String,
}

impl Record {
    /// Returns the output, or an empty object if the record has none.
    pub fn output(&self) -> Object {
        self.output.clone().unwrap_or_default()
    }

    pub fn evidence(&self) -> &[Evidence] {
        self.evidence.as_deref().unwrap_or_default()
    }

    pub fn has_decision(&self, decision: StepDecision) -> bool {
        self.decision.get() == Some(decision)
    }
}

impl Verdict {
    /// Returns the verdict's caption, such as “Advisory check by model-1”.
    pub fn caption(&self) -> String {
        let kind = if self.advisory { "Advisory check" } else { "Check" };
        let by = if self.model.is_empty() { String::new() } else { format!(" by {}", self.model) };
        format!("{kind}{by}{}", if self.questions.is_empty() { ": not answered" } else { "" })
    }
}

impl CheckAnswer {
    pub fn result_text(&self) -> &'static str {
        match &*self.result {
            "pass" => "Passed",
            "unsure" => "Unsure",
            // Its question is a statement, which would read as true after “Failed”.
            _ if self.kind == "yes_no" => "Not confirmed",
            _ => "Failed",
        }
    }

    /// Describes the answer, such as “Answer: calm, confidence 0.9”.
    pub fn answer_text(&self) -> String {
        let answer = self.answer.as_str().map_or_else(|| self.answer.to_string(), str::to_owned);
        let confidence = self.confidence.as_ref().map_or_default(|sure| format!(", confidence {sure}"));
        match &*self.kind {
            "yes_no" => format!("Probability of yes: {answer}"),
            "rubric" => format!("Answer: level {answer}{confidence}"),
            _ => format!("Answer: {answer}{confidence}"),
        }
    }
}

impl Evidence {
    pub fn is_file(&self) -> bool {
        self.kind == "file"
    }
}
