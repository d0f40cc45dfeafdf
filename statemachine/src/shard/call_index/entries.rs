//! The entries about calls in the audit log.
//!
//! The row of an entry has the fields that outlast an erasure. The journal has the others: arguments, results and reasons.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_proto::call_list::CallFacet;
use quorate_proto::views::{Answered, AuditAct, AuditEntry, CallEvent};
use quorate_proto::{RunId, codec};
use quorate_views::{Fields, Raw};

use super::consents::Consents;
use super::rows::{ListedCall, Standing};
use super::tool_event;
use crate::shard::audit;
use crate::shard::effects::calls::CallRow;
use crate::shard::effects::results;
use crate::shard::questions::for_auditors;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::{Event, JournalRow, ToolEvent};
use crate::shard::run::head::Head;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::shard::tools::timeline;
use crate::store::{Fatal, Read};

/// An event of a journal, with what its entry needs.
pub(crate) struct NewEntry<'a> {
    pub(crate) revision: u64,
    pub(crate) at: Timestamp,
    pub(crate) by: &'a str,
    pub(crate) step: u32,
    pub(crate) event: &'a ToolEvent,
    /// The call's row, or `None` for a refused call.
    pub(crate) call: Option<&'a CallRow>,
    /// The consents, only for a call that begins.
    pub(crate) consents: Consents,
    /// The result of [`answer_of_requester`].
    pub(crate) answered: Option<Answered>,
    /// The words by which the call is found.
    pub(crate) terms: BTreeSet<String>,
}

/// The number of the call that the event begins, ends or reconciles.
pub(super) fn call_number(event: &ToolEvent) -> Option<u32> {
    match event {
        ToolEvent::Begun { number, .. }
        | ToolEvent::ExecutedByHand { number, .. }
        | ToolEvent::Ended { number, .. }
        | ToolEvent::Reconciled { number, .. }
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
    /// Stores the entry, and lists a call that begins or is refused. Returns `false` if the event is no entry.
    pub(crate) fn store(&self, change: &Change, writes: &mut WriteBatch) -> bool {
        let head = &change.head;
        let tool = match (self.call, self.event) {
            (Some(call), _) => &call.tool,
            (None, ToolEvent::Refused { call, .. }) => &call.tool,
            (None, _) => return false,
        };
        let numbered = call_number(self.event).zip(self.call);
        let mut entry = AuditEntry {
            at: self.at.to_string(),
            by: Some(self.by.to_owned()),
            run: head.run.to_string(),
            process: head.process.clone(),
            step: change.process().steps[self.step as StepIndex].id.clone(),
            tool: Some(tool.clone()),
            call: numbered.map(|(number, _)| number.into()).into(),
            key: numbered.map(|(_, call)| call.key()),
            mode: head.test.then(|| "test".to_owned()),
            answered: self.answered.clone(),
            ..AuditEntry::default()
        };
        self.add_details(head, &mut entry);
        writes.put(&Key::CallEntry { run: head.run, revision: self.revision }, codec::encode(&entry.into_object()));
        if matches!(self.event, ToolEvent::Begun { .. } | ToolEvent::ExecutedByHand { .. } | ToolEvent::Refused { .. })
        {
            let agent = self.call.filter(|call| call.is_foreign_intent()).map_or(self.by, |call| &call.by);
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

    fn add_details(&self, head: &Head, entry: &mut AuditEntry) {
        let what = if let ToolEvent::Begun { rule, .. } | ToolEvent::ExecutedByHand { rule, .. } = self.event {
            entry.rule = Raw::stored(rule.as_ref());
            let rule = entry.rule.get().unwrap_or_default();
            entry.action = rule.action;
            entry.foreign_intent_at = rule.foreign_intent_at;
            entry.requester = Some(head.started_by.clone());
            self.consents.add_to(entry);
            if matches!(self.event, ToolEvent::Begun { .. }) {
                AuditAct::CallBegun
            } else {
                AuditAct::CallExecutedByHand
            }
        } else if let ToolEvent::Refused { .. } = self.event {
            entry.requester = Some(head.started_by.clone());
            AuditAct::CallRefused
        } else if let ToolEvent::Ended { result, .. } = self.event {
            entry.outcome = Raw::new(result.outcome);
            AuditAct::CallEnded
        } else if let ToolEvent::Reconciled { reconciliation, needs_second_person, .. } = self.event {
            entry.answer = Raw::new(reconciliation.answer);
            entry.needs_second_person = Some(*needs_second_person);
            AuditAct::CallReconciled
        } else {
            AuditAct::CallFreed
        };
        entry.what = Raw::new(what);
    }
}

/// The requester's answer to a question about calls, without its note. It can count as her approval, so it must outlast an erasure.
pub(super) fn answer_of_requester(head: &Head, row: &JournalRow) -> Option<Answered> {
    row.events.iter().find_map(|event| {
        let Event::Answered { answer, .. } = event else { return None };
        answer.0.is_by_requester.then(|| Answered { note: None, ..for_auditors::answer(head, &answer.0, None) })
    })
}

/// Gives such an answer an entry. If the change also has an event about a call, the [`NewEntry`] of that replaces it.
pub(super) fn store_answer(change: &Change, by: &str, revision: u64, row: &JournalRow, writes: &mut WriteBatch) {
    let head = &change.head;
    let Some(answered) = answer_of_requester(head, row) else { return };
    let entry =
        AuditEntry { by: Some(by.to_owned()), answered: Some(answered), ..audit::subject(head, change.process(), row) };
    writes.put(&Key::CallEntry { run: head.run, revision }, codec::encode(&entry.into_object()));
}

/// Whether a journal row can have an entry.
pub(crate) fn is_possible(row: &JournalRow) -> bool {
    tool_event(row).is_some() || row.events.iter().any(|event| matches!(event, Event::Answered { .. }))
}

pub(crate) fn exists(store: &dyn Read, run: RunId, revision: u64) -> Result<bool, Fatal> {
    Ok(store.get(Key::CallEntry { run, revision }.writer().as_bytes())?.is_some())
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
    for (name, value) in stored.into_iter().filter(|(name, _)| name != AuditEntry::ANSWERED) {
        fields.set(name, value);
    }
    let mut content = AuditEntry::default();
    if let ToolEvent::Begun { .. } | ToolEvent::ExecutedByHand { .. } | ToolEvent::Refused { .. } = event {
        let CallEvent { arguments, hashed, result, reason, .. } = timeline::call_event(event.clone());
        let hashed = Some(hashed).filter(|hashed| !hashed.is_empty());
        content = AuditEntry { arguments: arguments.into(), hashed: hashed.into(), result, reason, ..content };
    }
    if let ToolEvent::Refused { .. } = event {
        content.objection = Raw::stored(row.events.iter().find_map(objection));
    } else if let ToolEvent::Ended { result, .. } = event {
        content.result = Some(results::shortened(result.clone()).text);
    }
    content.write_fields(fields);
    Ok(())
}

fn objection(event: &Event) -> Option<&Object> {
    let Event::Tool { event, .. } = event else { return None };
    if let ToolEvent::Explained { objection } = &**event { Some(objection) } else { None }
}
