//! Parses the response of an evaluator: `{"model": "…", "answers": […]}` with `{"probability"}`, `{"choice", "confidence"}`
//! or `{"level", "confidence"}` for each question.

use agentprocess::json::{Number, Object, Value};
use agentprocess::{Question, QuestionKind};
use quorate_proto::EvaluatorAnswer;

use super::EvaluatorError;
use crate::evaluator::Evaluated;

/// Maximum length of a number. Longer ones are refused, since verdicts are stored in run data.
const NUMBER_CHARS_MAX: usize = 32;
const MODEL_CHARS_MAX: usize = 200;

/// Fails if an answer is missing or does not fit its question.
pub fn parse_response(response: &Object, questions: &[Question]) -> Result<Evaluated, EvaluatorError> {
    let model = response.get("model").and_then(Value::as_str).ok_or_else(|| unexpected("no model"))?;
    let answers = response.get("answers").and_then(Value::as_array).ok_or_else(|| unexpected("no answers"))?;
    if answers.len() != questions.len() {
        return Err(unexpected(&format!("{} answers to {} questions", answers.len(), questions.len())));
    }
    let answers = questions.iter().zip(answers).map(|(question, answer)| {
        let parsed = answer.as_object().and_then(|answer| parse_answer(answer, &question.kind));
        parsed.ok_or_else(|| unexpected("an answer does not fit its question"))
    });
    let tokens = response.get("tokens").and_then(Value::as_u64).unwrap_or(0);
    Ok(Evaluated { model: shortened(model), answers: answers.collect::<Result<_, _>>()?, tokens })
}

fn parse_answer(answer: &Object, question: &QuestionKind) -> Option<EvaluatorAnswer> {
    Some(match question {
        QuestionKind::YesNo { .. } => EvaluatorAnswer::YesNo(probability(answer.get("probability")?)?),
        QuestionKind::Choice { one_of, .. } => {
            let name = answer.get("choice")?.as_str()?;
            one_of.iter().find(|(known, _)| known == name)?;
            EvaluatorAnswer::Choice { name: name.to_owned(), confidence: probability(answer.get("confidence")?)? }
        }
        QuestionKind::Rubric { levels, .. } => {
            let level = usize::try_from(answer.get("level")?.as_u64()?).ok().filter(|level| *level < levels.len())?;
            EvaluatorAnswer::Rubric { level, confidence: probability(answer.get("confidence")?)? }
        }
    })
}

/// A number from 0 to 1.
pub fn probability(value: &Value) -> Option<Number> {
    let number = value.as_number().filter(|number| number.as_str().len() <= NUMBER_CHARS_MAX)?;
    (Number::from(0)..=Number::from(1)).contains(number).then(|| number.clone())
}

pub fn unexpected(what: &str) -> EvaluatorError {
    EvaluatorError::Unexpected(what.to_owned())
}

/// The name of a model, as verdicts show it.
pub fn shortened(model: &str) -> String {
    model.chars().take(MODEL_CHARS_MAX).collect()
}
