//! Plays the model of a check: finds answers for which the state machine gives the verdict that the author chose.

use std::collections::BTreeSet;

use agentprocess::json::Number;
use agentprocess::time::Timestamp;
use agentprocess::{Check, Question, QuestionKind};
use quorate_model::rehearsal::PlayedVerdict;
use quorate_proto::{Evaluation, EvaluatorAnswer};
use quorate_statemachine::shard::verdict::{CheckResult, judge};

use crate::api::CheckSettings;

/// Returns the verdicts that a check can give. For example, a yes-or-no question without `fail` is never unsure.
pub(super) fn possible(check: &Check) -> Vec<PlayedVerdict> {
    let all = [PlayedVerdict::Pass, PlayedVerdict::Fail, PlayedVerdict::Unsure, PlayedVerdict::Unanswered];
    all.into_iter().filter(|verdict| evaluation(check, *verdict).is_some()).collect()
}

/// Invents answers that give this verdict, or returns `None` if none do. One question decides, and the others pass if they can.
pub(super) fn evaluation(check: &Check, verdict: PlayedVerdict) -> Option<Evaluation> {
    let wanted = match verdict {
        PlayedVerdict::Pass => CheckResult::Pass,
        PlayedVerdict::Fail => CheckResult::Fail,
        PlayedVerdict::Unsure => CheckResult::Unsure,
        PlayedVerdict::Unanswered => return Some(with_answers(None)),
    };
    let (mut answers, mut worst) = (Vec::new(), CheckResult::Pass);
    for question in &check.questions {
        let judged = judged_answers(question);
        let deciding = judged.iter().find(|(result, _)| *result == wanted && worst != wanted);
        let (result, answer) = deciding.or_else(|| judged.iter().min_by_key(|(result, _)| *result))?;
        worst = worst.max(*result);
        answers.push(answer.clone());
    }
    (worst == wanted).then(|| with_answers(Some(answers)))
}

fn with_answers(answers: Option<Vec<EvaluatorAnswer>>) -> Evaluation {
    let (model, thresholds) = ("rehearsal".to_owned(), CheckSettings::default().thresholds);
    Evaluation { model, answers, truncated: false, thresholds, may_have_members: true }
}

fn judged_answers(question: &Question) -> Vec<(CheckResult, EvaluatorAnswer)> {
    let alone = Check { questions: vec![question.clone()], advisory: false };
    let result =
        |answer: &EvaluatorAnswer| judge(&alone, &with_answers(Some(vec![answer.clone()])), Timestamp(0)).result;
    typical_answers(&question.kind).into_iter().map(|answer| (result(&answer), answer)).collect()
}

/// Returns at least one answer for each result that the question can have.
fn typical_answers(kind: &QuestionKind) -> Vec<EvaluatorAnswer> {
    let (zero, one) = (Number::from(0_u64), Number::from(1_u64));
    match kind {
        QuestionKind::YesNo { fail, .. } => {
            [one, zero].into_iter().chain(fail.clone()).map(EvaluatorAnswer::YesNo).collect()
        }
        QuestionKind::Choice { one_of, pass, unsure, .. } => {
            let listed: BTreeSet<&String> = pass.iter().chain(unsure).collect();
            let failing = one_of.iter().map(|(name, _)| name).find(|name| !listed.contains(name));
            let sure = [pass.first(), unsure.first(), failing].into_iter().flatten().map(|name| (name, one.clone()));
            let guessed = one_of.first().map(|(name, _)| (name, zero));
            sure.chain(guessed)
                .map(|(name, confidence)| EvaluatorAnswer::Choice { name: name.clone(), confidence })
                .collect()
        }
        QuestionKind::Rubric { pass, .. } => [(*pass, one.clone()), (0, one), (*pass, zero)]
            .into_iter()
            .map(|(level, confidence)| EvaluatorAnswer::Rubric { level, confidence })
            .collect(),
    }
}
