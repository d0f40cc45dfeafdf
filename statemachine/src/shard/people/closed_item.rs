//! How a work item was closed, for people who come too late.

use agentprocess::json::Object;
use quorate_proto::WorkItemId;
use quorate_proto::question::Answer;
use quorate_proto::views::{ClosedItem, Closing};
use quorate_views::Fields;

use crate::shard::audit::act;
use crate::shard::run::event::{Event, Record, ToolEvent};
use crate::shard::run::fold::{begin, fold};
use crate::shard::run::head::{Head, Pointer};
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::timeline::step_id;
use crate::store::{Fatal, Read};

/// The [`ClosedItem`]. `None` if the item is open, or the organization has no such item.
pub fn closed_item(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    item: WorkItemId,
) -> Result<Option<Object>, Fatal> {
    let Some(now) = read::head(store, org, item.run)? else { return Ok(None) };
    if !(1..=now.items).contains(&item.number) || now.open_item(item.number).is_some() {
        return Ok(None);
    }
    let (definition, journal) = (definitions.of(store, &now)?, Journal::new(store, item.run));
    let (mut head, mut step): (Option<Head>, _) = (None, None);
    for revision in 1..=now.revision {
        let row = journal.row(revision)?;
        for (index, event) in (0..).zip(&row.events) {
            match (&mut head, event) {
                (Some(head), _) => fold(head, Pointer { revision, index }, row.at, event)?,
                (None, Event::Started(started)) => head = Some(begin(item.run, row.at, started)),
                (None, _) => {}
            }
            let open = head.as_ref().and_then(|head| head.open_item(item.number)).map(|(step, _)| step);
            if let (Some(step), None) = (step, open) {
                let is_approved = matches!(event, Event::Completed { record: Record::Approved { .. }, .. });
                let (answer, said) = row.events.iter().find_map(special_answer).filter(|_| !is_approved).unzip();
                let what = answer.or_else(|| Closing::parse(act(event)?.0.as_str())).unwrap_or(Closing::Withdrawn);
                let step = u32::try_from(step).ok().and_then(|step| step_id(&definition.process, step));
                let closed = ClosedItem {
                    at: row.at.to_string(),
                    by: row.by.clone(),
                    what,
                    step: step.unwrap_or_default().to_owned(),
                    note: said.or_else(|| note(event)).map(str::to_owned),
                };
                return Ok(Some(closed.into_object()));
            }
            step = open;
        }
    }
    Ok(None)
}

/// The kind and the note of an answer that the event which closes the item does not tell.
fn special_answer(event: &Event) -> Option<(Closing, &str)> {
    if let Event::Answered { answer, .. } = event {
        let given = &answer.0;
        let closing = if given.needs_second_person { Closing::Answered } else { Closing::ExecutedByHand };
        return (given.needs_second_person || given.answer == Answer::ExecutedByHand).then_some((closing, &given.note));
    }
    if let Some(amendment) = event.amendment() {
        let closing = if amendment.correction.is_some() { Closing::Corrected } else { Closing::LeftOut };
        return Some((closing, &amendment.note));
    }
    let Event::Tool { event, .. } = event else { return None };
    if let ToolEvent::Skipped { note, .. } = &**event { Some((Closing::Skipped, note)) } else { None }
}

fn note(event: &Event) -> Option<&str> {
    if let Event::Returned { note, .. } = event {
        return Some(note);
    }
    if let Event::Ended { note, .. } = event {
        return note.as_deref();
    }
    let Event::Completed { record, .. } = event else { return None };
    match record {
        Record::Approved { note } => note.as_deref(),
        Record::Rejected { note, .. } | Record::Failed { note } => Some(note),
        Record::Work(_) | Record::Waited | Record::Delivered(_) => None,
    }
}
