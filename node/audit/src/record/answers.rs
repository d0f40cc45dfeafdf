//! Checks who has answered the questions about calls. It has its own list of what each answer needs, so that a fault in the server's table
//! shows here.

use std::collections::BTreeMap;

use quorate_proto::question::{Answer, QuestionKind};
use quorate_proto::views::{AnswerRules, Answered, CallEvent};

#[derive(Default)]
pub(super) struct Answers {
    /// The first of two people, by step and number of the call. A call that has not begun has the number 0.
    first_people: BTreeMap<(String, u64), String>,
}

/// Whether the answer can cause a call, or ends a step with other calls than the approved ones.
pub fn changes_calls(answered: &Answered) -> bool {
    let is_retry = |kind| {
        matches!(
            kind,
            Some(QuestionKind::EscalatedActions | QuestionKind::ImpossibleAction | QuestionKind::MissingResult)
        )
    };
    match answered.answer.get() {
        Some(Answer::Fail | Answer::Happened | Answer::Reassign) => false,
        Some(Answer::Return) if answered.waives_no_limit => {
            kinds(answered).any(|kind| kind != Some(QuestionKind::Limit))
        }
        Some(Answer::Return | Answer::ReturnSeveral) => !kinds(answered).all(is_retry),
        Some(_) | None => true,
    }
}

/// Returns the kinds of the answered question, with `None` for a kind that this release does not know.
fn kinds(answered: &Answered) -> impl Iterator<Item = Option<QuestionKind>> {
    answered.question.get().into_iter().flatten().map(|name| QuestionKind::parse(&name))
}

impl Answers {
    /// Checks and adds an `answered` event. An error text continues "PERSON answers at STEP".
    pub(super) fn add(
        &mut self,
        step: &str,
        by: &str,
        requester: &str,
        answered: &Answered,
    ) -> Result<(), &'static str> {
        let AnswerRules { protected, second_person, .. } = answered.rules.get().unwrap_or_default();
        let answer = answered.answer.get();
        let is_requester = by == requester || answered.by_requester;
        if protected && is_requester && (changes_calls(answered) || answer == Some(Answer::Happened)) {
            return Err("and has requested this run of a protected process");
        }
        if answer == Some(Answer::ReturnSeveral) && changes_calls(answered) {
            return Err("together with other runs, without seeing the question");
        }
        // These leave the question open, so the first of two people still counts.
        if matches!(answer, Some(Answer::Confirm | Answer::Reassign)) {
            return Ok(());
        }
        let asks = |wanted| kinds(answered).any(|kind| kind == Some(wanted));
        let passes_limit = asks(QuestionKind::Limit) && answer == Some(Answer::Return) && !answered.waives_no_limit;
        let repeats_effect = asks(QuestionKind::DoneCall) && matches!(answer, Some(Answer::Again | Answer::Free));
        let needs_two = (protected && (passes_limit || repeats_effect)) || (second_person && repeats_effect);
        let call = (step.to_owned(), answered.call.unwrap_or(0));
        if answered.needs_second_person {
            self.first_people.insert(call, by.to_owned());
        } else if self.first_people.remove(&call).is_none_or(|first| first == by) && needs_two {
            return Err("alone, although that needs two people");
        }
        Ok(())
    }

    /// Records an approver as the first of the two people who answer the step's question.
    pub(super) fn add_approver(&mut self, step: &str, approver: &str) {
        self.first_people.insert((step.to_owned(), 0), approver.to_owned());
    }

    /// Adds a `call_settled` event. A record of 0.4.0 names the first of two people only there.
    pub(super) fn add_reconciliation(&mut self, step: &str, by: &str, call: &CallEvent) {
        if call.needs_second_person() {
            self.first_people.insert((step.to_owned(), call.number()), by.to_owned());
        }
    }
}
