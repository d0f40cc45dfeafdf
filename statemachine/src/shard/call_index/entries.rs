//! The entries about calls in the audit log.
//!
//! The row of an entry has the fields that outlast an erasure. The journal has the others: arguments, results and reasons.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_proto::call_list::CallFacet;
use quorate_proto::{EventName, RunId, codec};

use super::consents::Consents;
use super::rows::{ListedCall, Standing};
use super::tool_event;
use crate::shard::audit;
use crate::shard::questions::for_auditors;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::{Event, JournalRow, ToolEvent};
use crate::shard::run::head::Head;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::shard::tools::{CallRow, conceal, view};
use crate::store::{Fatal, Read};

/// An event of a journal, with what its entry needs.
pub(super) struct NewEntry<'a> {
    pub(super) revision: u64,
    pub(super) at: Timestamp,
    pub(super) by: &'a str,
    pub(super) step: u32,
    pub(super) event: &'a ToolEvent,
    /// `None` for a refused call.
    pub(super) call: Option<&'a CallRow>,
    /// Only of a call that begins.
    pub(super) consents: Consents,
    /// From [`answer_of_requester`].
    pub(super) answered: Option<Object>,
    /// The words by which the call is found.
    pub(super) terms: BTreeSet<String>,
}

/// The number of the call that the event begins, ends or settles.
pub(super) fn call_number(event: &ToolEvent) -> Option<u32> {
    match event {
        ToolEvent::Begun { number, .. }
        | ToolEvent::MadeByHand { number, .. }
        | ToolEvent::Ended { number, .. }
        | ToolEvent::Settled { number, .. }
        | ToolEvent::Freed { number, .. } => Some(*number),
        ToolEvent::Refused { .. }
        | ToolEvent::Read { .. }
        | ToolEvent::TokensUsed { .. }
        | ToolEvent::Repeated { .. }
        | ToolEvent::Omitted { .. }
        | ToolEvent::ReceiptIssued { .. }
        | ToolEvent::Proposed { .. }
        | ToolEvent::Withdrawn { .. }
        | ToolEvent::Fixed { .. }
        | ToolEvent::Skipped { .. }
        | ToolEvent::Amended(_)
        | ToolEvent::Described { .. }
        | ToolEvent::Explained { .. }
        | ToolEvent::Shown(_) => None,
    }
}

impl NewEntry<'_> {
    /// Also lists a call that begins or is refused. Returns `false` if the event is no entry.
    pub(super) fn store(&self, change: &Change, writes: &mut WriteBatch) -> bool {
        let head = &change.head;
        let tool = match (self.call, self.event) {
            (Some(call), _) => &call.tool,
            (None, ToolEvent::Refused { call, .. }) => &call.tool,
            (None, _) => return false,
        };
        let mut fields = Object::new();
        fields.set("at", self.at.to_string()).set("by", self.by).set("what", view::name(self.event).as_str());
        fields.set("run", head.run.to_string()).set("process", head.process.as_str());
        fields.set("step", change.process().steps[self.step as StepIndex].id.as_str()).set("tool", tool.as_str());
        if let Some((number, call)) = call_number(self.event).zip(self.call) {
            fields.set("call", u64::from(number)).set("key", call.key());
        }
        if head.test {
            fields.set("mode", "test");
        }
        if let Some(answered) = &self.answered {
            fields.set("answered", answered.clone());
        }
        self.add_details(head, &mut fields);
        writes.put(&Key::CallEntry { run: head.run, revision: self.revision }, codec::encode(&fields));
        if matches!(self.event, ToolEvent::Begun { .. } | ToolEvent::MadeByHand { .. } | ToolEvent::Refused { .. }) {
            let agent = self.call.filter(|call| call.is_announced()).map_or(self.by, |call| &call.by);
            let mut facets = vec![
                CallFacet::Process(head.process.clone()),
                CallFacet::Tool(tool.clone()),
                CallFacet::Agent(agent.to_owned()),
            ];
            facets.extend(self.consents.people().into_iter().cloned().map(CallFacet::Approver));
            facets.extend(self.terms.iter().cloned().map(CallFacet::Term));
            let step = &head.steps[self.step as StepIndex];
            let standing = self.call.map_or(Standing::REFUSED, |call| Standing::of(call, step));
            ListedCall { at: self.at, facets, standing }.add(head, self.revision, writes);
        }
        true
    }

    fn add_details(&self, head: &Head, fields: &mut Object) {
        if let ToolEvent::Begun { rule, .. } | ToolEvent::MadeByHand { rule, .. } = self.event {
            view::add_rule(fields, rule.as_ref());
            self.consents.add_to(fields.set("requester", head.started_by.as_str()));
        } else if let ToolEvent::Refused { .. } = self.event {
            fields.set("requester", head.started_by.as_str());
        } else if let ToolEvent::Ended { result, .. } = self.event {
            fields.set("outcome", result.outcome.as_str());
        } else if let ToolEvent::Settled { settlement, needs_second_person, .. } = self.event {
            fields.set("answer", settlement.answer.as_str()).set("needsSecondPerson", *needs_second_person);
        }
    }
}

/// The requester's answer to a question about calls, without its note. It can count as her approval, so it must outlast an erasure.
pub(super) fn answer_of_requester(head: &Head, row: &JournalRow) -> Option<Object> {
    row.events.iter().find_map(|event| {
        let Event::Answered { answer, .. } = event else { return None };
        let mut fields = Object::new();
        for_auditors::add_answer(&mut fields, head, &answer.0);
        fields.remove("note");
        answer.0.is_by_requester.then_some(fields)
    })
}

/// Gives such an answer an entry. If the change also has an event about a call, the [`NewEntry`] of that replaces it.
pub(super) fn store_answer(change: &Change, by: &str, revision: u64, row: &JournalRow, writes: &mut WriteBatch) {
    let head = &change.head;
    let Some(answered) = answer_of_requester(head, row) else { return };
    let mut fields = audit::subject(head, change.process(), row);
    fields.set("by", by).set("answered", answered);
    writes.put(&Key::CallEntry { run: head.run, revision }, codec::encode(&fields));
}

/// Whether a journal row can have an entry.
pub(crate) fn is_possible(row: &JournalRow) -> bool {
    tool_event(row).is_some() || row.events.iter().any(|event| matches!(event, Event::Answered { .. }))
}

pub(crate) fn exists(store: &dyn Read, run: RunId, revision: u64) -> Result<bool, Fatal> {
    Ok(store.get(&Key::CallEntry { run, revision }.encode())?.is_some())
}

/// Adds the fields of a journal row's entry, if it is one about a call.
pub(crate) fn add_fields(
    store: &dyn Read,
    run: RunId,
    revision: u64,
    row: &JournalRow,
    fields: &mut Object,
) -> Result<(), Fatal> {
    let Some((_, event)) = tool_event(row) else { return Ok(()) };
    let Some(stored) = read::row::<Object>(store, &Key::CallEntry { run, revision })? else { return Ok(()) };
    // The journal has the answer with its note.
    for (name, value) in stored.into_iter().filter(|(name, _)| name != "answered") {
        fields.set(name, value);
    }
    if let ToolEvent::Begun { call, .. } = event {
        view::add_call(fields, call);
    } else if let ToolEvent::MadeByHand { call, reference, .. } = event {
        view::add_call(fields, call).set("result", reference.as_str());
    } else if let ToolEvent::Refused { call, reason } = event {
        view::add_call(fields, call).set("reason", reason.as_str());
        if let Some(objection) = details_of(row, EventName::RefusalExplained) {
            fields.set("objection", objection);
        }
    } else if let ToolEvent::Ended { result, .. } = event {
        fields.set("result", conceal::shortened(result.clone()).text);
    }
    Ok(())
}

/// The fields of a row's first event about tools with this name.
pub(super) fn details_of(row: &JournalRow, name: EventName) -> Option<Object> {
    row.events.iter().find_map(|event| {
        let Event::Tool { event, .. } = event else { return None };
        (view::name(event) == name).then(|| {
            let mut fields = Object::new();
            view::add_details(&mut fields, event);
            fields
        })
    })
}
