//! Shows questions and answers in the record of a run, and in the audit log.

use agentprocess::json::Object;
use quorate_proto::WorkItemId;
use quorate_proto::question::{GivenAnswer, Question};
use quorate_proto::views::{Answered, Escalated};
use quorate_views::Raw;

use super::note;
use crate::shard::run::head::Head;

pub(crate) fn question(group: &str, question: &Question) -> Escalated {
    let first_person = if let Question::StoppedCall(stopped) = question { stopped.first_person.first() } else { None };
    Escalated {
        asked_group: Some(group.to_owned()),
        note: note::of(question),
        group: group.to_owned(),
        question: Raw::new(question.kinds()),
        action: question.stopped_action().map(u64::from),
        first_person: first_person.cloned(),
    }
}

pub(crate) fn answer(head: &Head, given: &GivenAnswer, rules: Option<&Object>) -> Answered {
    Answered {
        rules: Raw::stored(rules),
        question: Raw::new(given.question.iter().map(|kind| kind.as_str().to_owned()).collect()),
        answer: Raw::new(given.answer),
        note: Some(given.note.clone()),
        needs_second_person: given.needs_second_person,
        by_requester: given.is_by_requester,
        waives_no_limit: given.waives_no_limit,
        item: given.item.map(|number| WorkItemId { run: head.run, number }.to_string()),
        call: given.call.map(u64::from),
    }
}
