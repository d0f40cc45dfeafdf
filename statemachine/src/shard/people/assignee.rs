//! Checks whether a caller is the assignee of a work item. An address can change, or pass to a new employee. So the identity id decides wherever the run knows it: for
//! the requester, and for a member who has taken an item.

use agentprocess::StepIndex;
use quorate_proto::released_texts::TAKEN_REASON;
use quorate_proto::{Assigned, Caller, CallerKind};

use super::marks;
use crate::replay;
use crate::shard::rules;
use crate::shard::run::event::Event;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::read;
use crate::shard::submission::submit_checks::can_decide;
use crate::store::{Fatal, Read};

/// Whether the open work item of a step is assigned to the caller.
pub(crate) fn is_assignee(store: &dyn Read, caller: &Caller, head: &Head, step: StepIndex) -> Result<bool, Fatal> {
    let has_name = head.steps[step].item.as_ref().is_some_and(|item| can_decide(caller, &item.assigned));
    Ok(match known_id(store, head, step)? {
        Some(id) if id == caller.id => caller.kind == CallerKind::Human,
        // Without such rules, people keep their work when a new identity provider gives them other ids.
        Some(_) if has_name => {
            let rules = rules::get(store, &head.org, &head.process)?;
            !rules.controls.is_strict() && rules.access.readers.is_none()
        }
        Some(_) | None => has_name,
    })
}

/// The identity id behind the address of an open work item.
pub(crate) fn known_id(store: &dyn Read, head: &Head, step: StepIndex) -> Result<Option<String>, Fatal> {
    let Some(address @ Assigned::Person(_)) = head.steps[step].item.as_ref().map(|item| &item.assigned) else {
        return Ok(None);
    };
    let is_taken = marks::get(store, head, step)?.taken_from.is_some();
    let is_requester = head.initiator.as_ref().is_some_and(|requester| requester.is_same(address));
    if !(is_taken || is_requester) || !replay::REQUESTER_BY_ID.applies(store)? {
        return Ok(None);
    }
    if !is_taken {
        return Ok(Some(head.started_by.clone()));
    }
    let takes = |event: &Event| matches!(event, Event::Reassigned { step: own, reason, .. } if *own as usize == step && reason == TAKEN_REASON);
    // `head` may be that of a change, whose row is not stored yet.
    let stored = read::any_head(store, head.run)?.map_or(0, |head| head.revision);
    for revision in (1..=stored).rev() {
        let row = Journal::new(store, head.run).row(revision)?;
        if row.events.iter().any(takes) {
            return Ok(Some(row.by.clone()));
        }
    }
    Ok(None)
}
