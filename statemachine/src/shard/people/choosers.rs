//! Who has chosen the assignee of an approval or an escalation. With `second_person` in the bindings, these people cannot approve, or
//! release a call.
//!
//! The rule is checked at the decision, so it does not matter how the approval has reached her: through a group, another address or a
//! deputy. For example, Olga gives an approval to a group, and joins that group later. She can approve only after another person has
//! reassigned it. The choosers are recorded also without the rule, so that it holds for open items at once.

use agentprocess::{Assignee, DataPath, Process, StepIndex};
use quorate_proto::codec;

use super::four_eyes::{actor, approval_of, is_approval, names_of, requester};
use crate::replay;
use crate::shard::run::change::Change;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Returns the ids and addresses of the people who chose the assignee. Until a reassignment, that is who entered it in the run's data.
pub(crate) fn get(store: &dyn Read, head: &Head, process: &Process, step: StepIndex) -> Result<Vec<String>, Fatal> {
    let Some(key) = key(store, head, process, step)? else { return Ok(Vec::new()) };
    if let Some(names) = read::row(store, &key)? {
        return Ok(names);
    }
    match approval_of(store, head, process, step)?.and_then(|approval| process.steps[approval].person()) {
        Some(Assignee::Path(DataPath::Input(_))) => requester(store, head),
        Some(Assignee::Path(DataPath::Output { step: source, .. })) => {
            let Some(completion) = head.steps[*source].current else { return Ok(Vec::new()) };
            let by = actor(&Journal::new(store, head.run), completion.at)?;
            by.map_or(Ok(Vec::new()), |by| names_of(store, head, &by))
        }
        Some(Assignee::Role(_) | Assignee::Initiator) | None => Ok(Vec::new()),
    }
}

/// Replaces the choosers after a reassignment. Its author is the second person for the earlier ones.
pub(crate) fn replace(change: &mut Change, step: StepIndex, names: &[String]) -> Result<(), Fatal> {
    if let Some(key) = key(change.store, &change.head, change.process(), step)?
        && replay::CHOOSERS.applies(change.store)?
    {
        change.rows.put(&key, codec::encode(&names));
    }
    Ok(())
}

/// Adds choosers after a hand-over to a deputy. No person has looked at the item, so the earlier ones stay.
pub(crate) fn add(change: &mut Change, step: StepIndex, names: &[String]) -> Result<(), Fatal> {
    if names.is_empty() {
        return Ok(());
    }
    let mut all = get(change.store, &change.head, change.process(), step)?;
    all.retain(|name| !names.contains(name));
    all.extend_from_slice(names);
    replace(change, step, &all)
}

fn key(store: &dyn Read, head: &Head, process: &Process, step: StepIndex) -> Result<Option<Key>, Fatal> {
    let Some(item) = &head.steps[step].item else { return Ok(None) };
    let has_choosers = is_approval(process, step) || (item.escalation.is_some() && replay::QUESTIONS.applies(store)?);
    Ok(has_choosers.then_some(Key::Choosers { run: head.run, item: item.number }))
}
