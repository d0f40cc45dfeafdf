//! Tells pages, commands and mail which answers are open to one person.

use agentprocess::StepIndex;
use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_proto::bindings::RunRules;
use quorate_proto::question::{Answer, Offer, QuestionKind};
use quorate_proto::{Caller, Grant, WorkItemId};
use quorate_views::View;

use super::pending::PendingQuestion;
use super::respondent::Respondent;
use super::table::{self, Check, Denial, Ruling};
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::head::Head;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// The other answers are about a call or a whole run.
const OF_ITEMS: [Answer; 11] = [
    Answer::Approve,
    Answer::ApproveSeveral,
    Answer::Reject,
    Answer::Return,
    Answer::Skip,
    Answer::ExecutedByHand,
    Answer::Complete,
    Answer::Fail,
    Answer::Reassign,
    Answer::LeaveOut,
    Answer::Correct,
];

/// Returns the answers that a work item offers this reader, or `None` if it is not open.
pub fn of_item(
    store: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    item: WorkItemId,
    reader: &Caller,
) -> Result<Option<Offer>, Fatal> {
    let Some(head) = read::head(store, &reader.org, item.run)? else { return Ok(None) };
    let Some((step, _)) = head.open_item(item.number) else { return Ok(None) };
    let rules = rules::get(store, &head.org, &head.process)?;
    of_step(&Change::open(store, definitions, head, at)?, &rules, step, reader).map(Some)
}

/// Adds `offers` to the view of one run, by the id of each open work item.
pub(crate) fn add_to_view(
    store: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    head: &Head,
    reader: &Caller,
    view: &mut Object,
) -> Result<(), Fatal> {
    let mut offers = Object::new();
    for item in head.steps.iter().filter_map(|step| step.item.as_ref()) {
        let id = WorkItemId { run: head.run, number: item.number };
        if let Some(offer) = of_item(store, definitions, at, id, reader)? {
            offers.set(id.to_string(), offer.into_json());
        }
    }
    if !offers.is_empty() {
        view.set("offers", offers);
    }
    Ok(())
}

/// Adds the question of an escalated step to its row in a list, and whether an operator can return the step together with others.
pub(crate) fn add_to_row(change: &Change, step: StepIndex, row: &mut Object) -> Result<(), Fatal> {
    let pending = PendingQuestion::of_item(change, step)?;
    let is_allowed = takes(&pending.kinds, Answer::ReturnSeveral);
    row.set("question", pending.kinds.clone().into_json()).set("needsOwnDecision", !is_allowed);
    Ok(())
}

fn of_step(change: &Change, rules: &RunRules, step: StepIndex, reader: &Caller) -> Result<Offer, Fatal> {
    // A client that reads offers also shows the calls.
    let mut reader = reader.clone();
    reader.grant(Grant::Actions);
    let pending = PendingQuestion::of_item(change, step)?;
    let respondent = Respondent::new(change, rules, &pending, &reader)?;
    let mut offer = without_answers(&pending.kinds);
    offer.checks_again = respondent.only_checks_again();
    for answer in OF_ITEMS.into_iter().filter(|answer| takes(&pending.kinds, *answer)) {
        let name = answer.as_str().to_owned();
        match respondent.ruling(answer) {
            _ if !pending.is_possible(change, answer)? => {}
            Ruling::Allowed => offer.answers.push(name),
            Ruling::NeedsSecondPerson => {
                offer.answers.push(name.clone());
                offer.needs_second_person.push(name);
            }
            Ruling::Refused(Denial::NotOffered) => {}
            Ruling::Refused(denial) => _ = offer.refused.insert(name, denial.refusal(answer).message),
        }
    }
    Ok(offer)
}

fn takes(question: &[QuestionKind], answer: Answer) -> bool {
    question.iter().all(|kind| table::rows(*kind).iter().any(|(own, _)| *own == answer))
}

fn without_answers(question: &[QuestionKind]) -> Offer {
    Offer {
        question: question.iter().map(|kind| kind.as_str().to_owned()).collect(),
        shows_calls: table::return_needs(question, Check::Shown),
        ..Offer::default()
    }
}
