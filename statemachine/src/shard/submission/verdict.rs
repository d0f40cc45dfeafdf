//! Turns the evaluator's answers into a verdict (profile-check §3, CHK-THRESH).

use agentprocess::json::{Number, Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Check, Question, QuestionKind};
use quorate_proto::released_texts::CHECK_ISSUE;
use quorate_proto::{Evaluation, EvaluatorAnswer, Thresholds};
use quorate_views::Fields;
use quorate_views::record::{self, CheckAnswer};

/// The result of an answer or of a whole check. The worst one is the highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckResult {
    Pass,
    Fail,
    /// The model is unsure, so a person decides.
    Unsure,
    /// The evaluator did not answer all questions.
    Error,
}

impl CheckResult {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::Unsure => "unsure",
            Self::Error => "error",
        }
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub result: CheckResult,
    /// One line for each answer that does not pass.
    pub issues: Vec<String>,
    /// The verdict as callers see it, for example in `steps.<id>.check`.
    pub record: Object,
}

/// Computes the verdict: the worst result of all questions.
pub fn judge(check: &Check, evaluation: &Evaluation, at: Timestamp) -> Verdict {
    let (mut result, mut issues, mut questions) = (CheckResult::Pass, Vec::new(), Vec::new());
    match judge_all(&check.questions, evaluation) {
        Some(judged) => {
            for (question, judged) in check.questions.iter().zip(judged) {
                result = result.max(judged.result);
                if judged.result != CheckResult::Pass {
                    issues.push(format!("{CHECK_ISSUE}{} → {}", question.ask, judged.text));
                }
                questions.push(judged.record(question));
            }
        }
        None => result = CheckResult::Error,
    }
    let record = record::Verdict {
        verdict: result.as_str().to_owned(),
        advisory: check.advisory,
        model: evaluation.model.clone(),
        questions,
        truncated: evaluation.truncated,
        at: at.to_string(),
    };
    Verdict { result, issues, record: record.into_object() }
}

/// The result of one answer.
struct JudgedAnswer {
    result: CheckResult,
    answer: Value,
    confidence: Option<Number>,
    /// The answer as an issue shows it.
    text: String,
}

impl JudgedAnswer {
    fn record(self, question: &Question) -> CheckAnswer {
        let kind = match question.kind {
            QuestionKind::YesNo { .. } => "yes_no",
            QuestionKind::Choice { .. } => "choice",
            QuestionKind::Rubric { .. } => "rubric",
        };
        CheckAnswer {
            ask: question.ask.clone(),
            kind: kind.to_owned(),
            answer: self.answer,
            confidence: self.confidence.map(Value::from),
            result: self.result.as_str().to_owned(),
        }
    }
}

/// Judges each question of a check. `None` if an answer is missing or does not fit its question.
fn judge_all(questions: &[Question], evaluation: &Evaluation) -> Option<Vec<JudgedAnswer>> {
    let answers = evaluation.answers.as_ref().filter(|answers| answers.len() == questions.len())?;
    let judged = questions.iter().zip(answers);
    judged.map(|(question, answer)| judge_answer(&question.kind, answer, &evaluation.thresholds)).collect()
}

fn judge_answer(question: &QuestionKind, answer: &EvaluatorAnswer, defaults: &Thresholds) -> Option<JudgedAnswer> {
    let sure = |given: &Number, needed: &Option<Number>| given >= needed.as_ref().unwrap_or(&defaults.confidence);
    Some(match (question, answer) {
        (QuestionKind::YesNo { pass, fail }, EvaluatorAnswer::YesNo(probability)) => {
            let passes = probability >= pass.as_ref().unwrap_or(&defaults.pass);
            let result = match fail.as_ref().or(defaults.fail.as_ref()) {
                _ if passes => CheckResult::Pass,
                Some(fail) if probability >= fail => CheckResult::Unsure,
                Some(_) | None => CheckResult::Fail,
            };
            let text = format!("{} ({})", if passes { "yes" } else { "no" }, rounded(probability));
            JudgedAnswer { result, answer: probability.clone().into(), confidence: None, text }
        }
        (
            QuestionKind::Choice { one_of, pass, unsure, confidence: needed },
            EvaluatorAnswer::Choice { name, confidence },
        ) => {
            one_of.iter().find(|(known, _)| known == name)?;
            let result = if !sure(confidence, needed) || unsure.contains(name) {
                CheckResult::Unsure
            } else if pass.contains(name) {
                CheckResult::Pass
            } else {
                CheckResult::Fail
            };
            let text = format!("{name} ({})", rounded(confidence));
            JudgedAnswer { result, answer: name.as_str().into(), confidence: Some(confidence.clone()), text }
        }
        (QuestionKind::Rubric { levels, pass, confidence: needed }, EvaluatorAnswer::Rubric { level, confidence }) => {
            let description = levels.get(*level)?;
            let result = if !sure(confidence, needed) {
                CheckResult::Unsure
            } else if level >= pass {
                CheckResult::Pass
            } else {
                CheckResult::Fail
            };
            let text = format!("level {level}: {description} ({})", rounded(confidence));
            JudgedAnswer { result, answer: (*level as u64).into(), confidence: Some(confidence.clone()), text }
        }
        (QuestionKind::YesNo { .. } | QuestionKind::Choice { .. } | QuestionKind::Rubric { .. }, _) => return None,
    })
}

/// A number from 0 to 1 with at most two decimals, such as `0.9`. Halves are rounded up.
pub fn rounded(number: &Number) -> String {
    let decimal = |text: String| Number::parse(&text);
    let is_below = |percent: &u32| decimal(format!("{}e-3", percent * 10 + 5)).is_some_and(|limit| *number < limit);
    let percent = (0..100).find(is_below).unwrap_or(100);
    decimal(format!("{percent}e-2")).map_or_else(String::new, |rounded| rounded.canonical())
}
