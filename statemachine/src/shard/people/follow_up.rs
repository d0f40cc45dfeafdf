//! What people must follow up in a run: comments, open questions (RUN-COMMENT), and steps that were possibly done twice.
//!
//! The journal has all of it. One row repeats it for the few runs that have any, so that lists read no journal.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Process, StepKind};
use quorate_proto::comment::{Comment, Question};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Assigned, Caller, Page, RunId, RunListItem, RunsKey, WorkItemId, codec};
use quorate_views::run::ListedRun;
use serde::{Deserialize, Serialize};

use crate::replay;
use crate::replay::questions::notes::stops_action;
use crate::shard::change::{Change, SERVER, WriteBatch};
use crate::shard::effects::calls::{CallKind, Calls};
use crate::shard::event::{Event, Record, ToolEvent};
use crate::shard::head::{Head, Pointer};
use crate::shard::journal::Journal;
use crate::shard::keys::Key;
use crate::shard::run::notices::Receivers;
use crate::shard::storage::read;
use crate::shard::tools::twice;
use crate::shard::{Definitions, access, index, ranges, search, work};
use crate::store::{Fatal, Read};

/// The kinds of notices. The details of the first two have the `revision` of their comment.
pub const QUESTION: &str = "question";
pub const ANSWER: &str = "answer";
pub const POSSIBLY_TWICE: &str = "possibly_twice";
/// Maximum number of listed items for each person and group, in one shard.
const LISTED_MAX: usize = 200;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowUp {
    pub(crate) comments: u32,
    pub(crate) questions: Vec<OpenQuestion>,
    /// The open steps with a claim that has ended without a result, and may have had effects.
    interrupted: BTreeSet<u32>,
    /// The steps that were completed after such a claim.
    possibly_twice: BTreeSet<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenQuestion {
    pub(crate) question: Question,
    pub(crate) by: Assigned,
}

pub(crate) fn get(store: &dyn Read, run: RunId) -> Result<FollowUp, Fatal> {
    Ok(read::row(store, &Key::FollowUp { run })?.unwrap_or_default())
}

impl FollowUp {
    pub(crate) fn store(&self, change: &mut Change) {
        change.rows.put(&Key::FollowUp { run: change.head.run }, codec::encode(self));
    }

    fn index_rows(&self, head: &Head) -> BTreeSet<Key> {
        let parties = self.questions.iter().flat_map(|OpenQuestion { question, .. }| {
            head.open_item(question.item).map(|(_, item)| &item.assigned).into_iter().chain([&question.to])
        });
        parties
            .map(|party| Key::Question { org: head.org.clone(), party: index::index_form(party), run: head.run })
            .collect()
    }

    /// `before` is the run before the change that has this event.
    fn add_event(&mut self, store: &dyn Read, before: &Head, event: &Event) -> Result<(), Fatal> {
        if matches!(event, Event::Asked { question, .. } if question.0.stopped_action().is_some())
            || matches!(event, Event::Escalated { by, note, .. } if by == SERVER && stops_action(note))
        {
            return Ok(());
        }
        let has_progress =
            |step: &u32| before.steps[*step as usize].claim.as_ref().is_some_and(|it| it.progress.is_some());
        if let Event::LeaseEnded { step } | Event::ClaimEnded { step, .. } = event {
            self.interrupted.insert(*step);
        } else if let Event::GivenBack { step, .. } | Event::Escalated { step, .. } | Event::Asked { step, .. } = event
        {
            self.interrupted.extend(has_progress(step).then_some(*step));
        } else if let Event::Completed { step, record, .. } = event
            && self.interrupted.remove(step)
            && matches!(record, Record::Work(_))
            && !twice::is_ruled_out(&Calls::of_step(store, before.run, *step)?)
        {
            self.possibly_twice.insert(*step);
        }
        Ok(())
    }
}

/// Brings the rows up to date with a change. After a comment, `writes` has a new row already.
pub(crate) fn update(change: &mut Change, before: &Head, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let (store, run) = (change.store, before.run);
    let old = get(store, run)?;
    let mut new = writes.get(&Key::FollowUp { run }).map_or_else(|| Ok(old.clone()), codec::decode)?;
    for event in change.journal.pending.iter().flat_map(|(_, row)| &row.events) {
        new.add_event(store, before, event)?;
        if let Event::Tool { step, event } = event
            && let ToolEvent::Ended { number, .. } | ToolEvent::Reconciled { number, .. } = **event
        {
            let key = Calls::of_call(store, run, *step, number)?.key();
            let calls = Calls::decode(run, *step, writes.get(&key))?;
            new.possibly_twice.extend(twice::was_repeated_in_error(&calls, number).then_some(*step));
        }
        // This event follows the completion. A step that has only read and proposed has had no effect.
        if let Event::Tool { step, event } = event
            && matches!(**event, ToolEvent::Fixed { .. })
            && new.possibly_twice.contains(step)
            && !old.possibly_twice.contains(step)
            && Calls::of_step(store, run, *step)?.rows.iter().all(|row| row.details.kind == CallKind::Read)
        {
            new.possibly_twice.remove(step);
        }
    }
    if new == FollowUp::default() && old == new || !replay::FOLLOW_UP.applies(store)? {
        return Ok(());
    }
    new.questions.retain(|open| change.head.open_item(open.question.item).is_some());
    let (old_rows, new_rows) = (old.index_rows(before), new.index_rows(&change.head));
    old_rows.difference(&new_rows).for_each(|key| writes.delete(key));
    new_rows.difference(&old_rows).for_each(|key| writes.put(key, Vec::new()));
    for step in new.possibly_twice.difference(&old.possibly_twice) {
        tell_owners(change, before, *step)?;
    }
    if new != old {
        writes.put(&Key::FollowUp { run }, codec::encode(&new));
    }
    Ok(())
}

/// Notifies the owners, only about a step that may have had effects: it follows an approval, has a gate, or called a tool that may write.
fn tell_owners(change: &mut Change, before: &Head, position: u32) -> Result<(), Fatal> {
    let steps = &change.process().steps;
    let mut states = steps.iter().zip(&before.steps);
    let matters = states.any(|(step, state)| matches!(step.kind, StepKind::Approve { .. }) && state.current.is_some())
        || change.gates()?.contains_key(&steps[position as usize].id)
        || !Calls::of_step(change.store, before.run, position)?.rows.is_empty();
    if matters {
        // Without owners, the operators get it.
        let owners = change.with_owners(Receivers::default())?;
        change.queue_notice_with(POSSIBLY_TWICE, position as usize, owners, NoticeDetails::default());
    }
    Ok(())
}

/// Adds what a run has of `comments`, `questions` and `possiblyTwice` to its row in a list.
pub(crate) fn add_to_item(store: &dyn Read, head: &Head, process: &Process, item: &mut Object) -> Result<(), Fatal> {
    let FollowUp { comments, questions, possibly_twice, .. } = get(store, head.run)?;
    if comments > 0 {
        item.set("comments", u64::from(comments));
    }
    let questions = questions.iter().map(|OpenQuestion { question, by }| {
        let mut fields = Object::new();
        fields.set("item", WorkItemId { run: head.run, number: question.item }.to_string());
        fields.set("by", by.name()).set("to", question.to.name());
        Value::from(fields)
    });
    let steps = possibly_twice.iter().filter_map(|step| Some(process.steps.get(*step as usize)?.id.as_str().into()));
    for (name, list) in [("questions", questions.collect::<Vec<_>>()), ("possiblyTwice", steps.collect())] {
        if !list.is_empty() {
            item.set(name, list);
        }
    }
    Ok(())
}

/// The runs with an open question to the caller, or about a work item that the caller may decide.
pub(crate) fn with_questions(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    at: Timestamp,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    let mut runs = BTreeSet::new();
    for party in work::assigned_to(caller) {
        for (key, _) in store.scan(ranges::questions_range(&caller.org, &party), false, LISTED_MAX)? {
            let Some(Key::Question { run, .. }) = Key::decode(&key) else {
                return Err(Fatal("a question without a key of one".to_owned()));
            };
            runs.insert(run);
        }
    }
    let mut rows = Vec::new();
    for run in runs {
        let Some(head) = access::readable_head(store, caller, run)? else { continue };
        let mut row = search::item(store, definitions, &head, at)?;
        row.item.remove(ListedRun::INPUTS);
        rows.push((RunsKey { started: head.started_at, run }, row));
    }
    Ok(Page { rows, more: None })
}

/// The comment in a journal row, and the identity id of its author.
pub fn comment(store: &dyn Read, run: RunId, revision: u64) -> Result<(Comment, String), Fatal> {
    let journal = Journal::new(store, run);
    let found = journal.find(Pointer { revision, index: 0 }, |event, _| {
        if let Event::Commented(comment) = event { Some((**comment).clone()) } else { None }
    })?;
    Ok((found, journal.with_row(revision, |row| row.by.clone())?))
}
