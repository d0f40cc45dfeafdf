//! The built-in evaluator of `quorate dev`. It uses no model: a word in the summary of the work decides.

use agentprocess::json::{Number, Value};
use agentprocess::{Question, QuestionKind};
use futures_util::future::{BoxFuture, ready};
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_proto::EvaluatorAnswer;
use quorate_views::record::Record;

use super::{Endpoint, EvaluatorError};

/// Fails work whose summary contains `[fail]`, is unsure about `[unsure]`, and passes all other work.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scripted;

#[derive(Clone, Copy)]
enum ScriptedVerdict {
    Pass,
    Fail,
    Unsure,
}

impl Endpoint for Scripted {
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>> {
        let submission = request.submission();
        let summary = submission.and_then(|work| work.get(Record::SUMMARY)).and_then(Value::as_str).unwrap_or_default();
        let wanted = if summary.contains("[fail]") {
            ScriptedVerdict::Fail
        } else if summary.contains("[unsure]") {
            ScriptedVerdict::Unsure
        } else {
            ScriptedVerdict::Pass
        };
        let answers = request.questions.iter().map(|question| answer(question, wanted)).collect();
        Box::pin(ready(Ok(Evaluated { model: "scripted".to_owned(), answers, tokens: 0 })))
    }
}

/// An answer with the wanted result, if the question has one.
fn answer(question: &Question, wanted: ScriptedVerdict) -> EvaluatorAnswer {
    let confidence = Number::from(u64::from(!matches!(wanted, ScriptedVerdict::Unsure)));
    match &question.kind {
        QuestionKind::YesNo { fail, .. } => EvaluatorAnswer::YesNo(match wanted {
            ScriptedVerdict::Pass => Number::from(1),
            ScriptedVerdict::Fail => Number::from(0),
            // Unsure is from `fail` to `pass`. Without `fail`, the answer fails.
            ScriptedVerdict::Unsure => fail.clone().unwrap_or_else(|| Number::from(0)),
        }),
        QuestionKind::Choice { one_of, pass, unsure, .. } => {
            let fails = |name: &&String| !pass.contains(name) && !unsure.contains(name);
            let failing = one_of.iter().map(|(name, _)| name).find(fails);
            let name = if matches!(wanted, ScriptedVerdict::Fail) { failing } else { None }.or(pass.first());
            EvaluatorAnswer::Choice { name: name.cloned().unwrap_or_default(), confidence }
        }
        QuestionKind::Rubric { levels, .. } => {
            let level = if matches!(wanted, ScriptedVerdict::Fail) { 0 } else { levels.len().saturating_sub(1) };
            EvaluatorAnswer::Rubric { level, confidence }
        }
    }
}
