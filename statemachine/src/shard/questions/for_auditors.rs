//! Shows questions and answers in the record of a run, and in the audit log.

use agentprocess::json::{Object, Value};
use quorate_proto::WorkItemId;
use quorate_proto::question::{GivenAnswer, Question, QuestionKind};

use super::note;
use crate::shard::run::head::Head;

pub(super) fn names(kinds: &[QuestionKind]) -> Vec<Value> {
    kinds.iter().map(|kind| kind.as_str().into()).collect()
}

/// `action` is the one that the server has stopped before its call.
pub(crate) fn add_question(fields: &mut Object, question: &Question) {
    fields.set("note", note::of(question)).set("question", names(&question.kinds()));
    if let Some(action) = question.stopped_action() {
        fields.set("action", u64::from(action));
    }
    if let Question::StoppedCall(stopped) = question
        && let Some(person) = stopped.first_person.first()
    {
        fields.set("firstPerson", person.as_str());
    }
}

pub(crate) fn add_answer(fields: &mut Object, head: &Head, given: &GivenAnswer) {
    let GivenAnswer { question, answer, item, call, note, needs_second_person, is_by_requester, waives_no_limit } =
        given;
    fields.set("question", names(question)).set("answer", answer.as_str()).set("note", note.as_str());
    fields.set("needsSecondPerson", *needs_second_person).set("byRequester", *is_by_requester);
    if *waives_no_limit {
        fields.set("waivesNoLimit", true);
    }
    if let Some(number) = *item {
        fields.set("item", WorkItemId { run: head.run, number }.to_string());
    }
    if let Some(call) = *call {
        fields.set("call", u64::from(call));
    }
}
