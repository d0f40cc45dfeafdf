//! Checks who has answered the questions about calls. It has its own list of what each answer needs, so that a fault in the server's table
//! shows here.

use std::collections::BTreeMap;

use agentprocess::json::Object;

use super::rules::{is_set, number, object, texts};
use super::verify::string;

#[derive(Default)]
pub(super) struct Answers {
    /// The first of two people, by step and number of the call. A call that has not begun has the number 0.
    first_people: BTreeMap<(String, u64), String>,
}

/// Whether the answer can cause a call, or ends a step with other calls than the approved ones.
pub fn changes_calls(event: &Object) -> bool {
    let is_retry = |kind: &str| matches!(kind, "escalated_actions" | "impossible_action" | "missing_result");
    match string(event, "answer") {
        "failed" | "happened" | "reassigned" => false,
        "returned" if is_set(event, "waivesNoLimit") => texts(event, "question").any(|kind| kind != "limit"),
        "returned" | "returned_with_others" => !texts(event, "question").all(is_retry),
        _ => true,
    }
}

impl Answers {
    /// For each `answered`. An error continues "PERSON answers at STEP".
    pub(super) fn add(&mut self, by: &str, requester: &str, event: &Object) -> Result<(), &'static str> {
        let (rules, answer) = (object(event, "rules"), string(event, "answer"));
        let is_requester = by == requester || is_set(event, "byRequester");
        if is_set(&rules, "protected") && is_requester && (changes_calls(event) || answer == "happened") {
            return Err("and has requested this run of a protected process");
        }
        if answer == "returned_with_others" && changes_calls(event) {
            return Err("together with other runs, without seeing the question");
        }
        // These leave the question open, so the first of two people still counts.
        if matches!(answer, "confirmed" | "reassigned") {
            return Ok(());
        }
        let asks = |wanted: &str| texts(event, "question").any(|kind| kind == wanted);
        let passes_limit = asks("limit") && answer == "returned" && !is_set(event, "waivesNoLimit");
        let repeats_effect = asks("done_call") && matches!(answer, "again" | "freed");
        let needs_two = (is_set(&rules, "protected") && (passes_limit || repeats_effect))
            || (is_set(&rules, "secondPerson") && repeats_effect);
        let (step, call) = (string(event, "step").to_owned(), number(event, "call"));
        if is_set(event, "needsSecondPerson") {
            self.first_people.insert((step, call), by.to_owned());
        } else if self.first_people.remove(&(step, call)).is_none_or(|first| first == by) && needs_two {
            return Err("alone, although that needs two people");
        }
        Ok(())
    }

    /// For a question whose first of two answers came with her approval.
    pub(super) fn add_approver(&mut self, step: &str, approver: &str) {
        self.first_people.insert((step.to_owned(), 0), approver.to_owned());
    }

    /// For each `call_settled`. A record of 0.4.0 has the first of two people only there.
    pub(super) fn add_settlement(&mut self, by: &str, event: &Object) {
        if is_set(event, "needsSecondPerson") {
            self.first_people.insert((string(event, "step").to_owned(), number(event, "call")), by.to_owned());
        }
    }
}
