//! Stores a new copy of the pauses, and gives the steps that have waited back to the agents.

use agentprocess::time::Timestamp;
use quorate_proto::pauses::{InstallPauses, PauseScope};
use quorate_proto::{Code, Outcome, Refusal, Reply, RunId, codec};

use super::{ShardPauses, get};
use crate::key_bytes::range;
use crate::shard::access::processes_in;
use crate::shard::finish::finish;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::Event;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::ranges::{ready_by_process, ready_range};
use crate::shard::storage::read;
use crate::store::{Fatal, Store};

/// One entry wakes at most this many steps, so that it does not block the shard. The job `rules` repeats the command for the rest.
pub const WOKEN_PER_ENTRY_MAX: usize = 64;

/// Refuses with `conflict` if the shard has a newer copy, or another one with this number.
pub(crate) fn apply(
    store: &mut dyn Store,
    definitions: &Definitions,
    at: Timestamp,
    install: &InstallPauses,
) -> Result<Outcome, Fatal> {
    let before = get(store, &install.org)?;
    if before.number > install.number || (before.number == install.number && before.scopes != install.scopes) {
        return Ok(Err(Refusal::new(Code::Conflict, "The shard has newer pauses.")));
    }
    if !before.scopes.is_subset(&install.scopes) {
        announce_ready_steps(store, &install.org)?;
    }
    let mut row = with_copy(before, install);
    let mut room = WOKEN_PER_ENTRY_MAX;
    while let Some(scope) = row.resumed.first().filter(|_| room > 0) {
        room -= wake_steps(store, definitions, at, (&install.org, scope), room)?;
        if room > 0 {
            row.resumed.pop_first();
        }
    }
    put(store, &install.org, &row);
    Ok(Ok(Reply::Done))
}

/// Stores the pauses in a restore, whose catalog has the newest ones. It wakes no step.
pub fn store_copy(store: &mut dyn Store, install: &InstallPauses) -> Result<(), Fatal> {
    let row = with_copy(get(store, &install.org)?, install);
    put(store, &install.org, &row);
    Ok(())
}

fn with_copy(before: ShardPauses, InstallPauses { number, scopes, .. }: &InstallPauses) -> ShardPauses {
    let resumed = before.resumed.into_iter().chain(before.scopes).filter(|scope| !scopes.contains(scope)).collect();
    ShardPauses { number: *number, scopes: scopes.clone(), resumed }
}

fn put(store: &mut dyn Store, org: &str, row: &ShardPauses) {
    store.put(Key::WritePauses { org: org.to_owned() }.encode(), codec::encode(row));
}

/// Steps that were left out of lists have kept their rows. Agents that wait learn of work from written rows
/// ([`crate::shard::topics`]), so this writes one row of each list again.
fn announce_ready_steps(store: &mut dyn Store, org: &str) -> Result<(), Fatal> {
    let processes = processes_in(store, &ready_by_process(org))?;
    for process in processes.iter().map(|process| Some(process.as_str())).chain([None]) {
        if let Some((key, value)) = store.scan(ready_range(org, process, None), false, 1)?.pop() {
            store.put(key, value);
        }
    }
    Ok(())
}

/// Returns how many parked steps it has found.
fn wake_steps(
    store: &mut dyn Store,
    definitions: &Definitions,
    at: Timestamp,
    (org, scope): (&str, &PauseScope),
    limit: usize,
) -> Result<usize, Fatal> {
    let rows = store.scan(range(Tag::ParkedStep.prefix().text(org).text(&scope.to_string()), None), false, limit)?;
    let count = rows.len();
    for (key, _) in rows {
        let Some(Key::ParkedStep { run, position, .. }) = Key::decode(&key) else {
            return Err(Fatal("a parked step without a key of one".to_owned()));
        };
        store.delete(key);
        wake(store, definitions, at, run, position)?;
    }
    Ok(count)
}

/// The step may have moved on, and its run may be gone.
fn wake(store: &mut dyn Store, definitions: &Definitions, at: Timestamp, run: RunId, step: u32) -> Result<(), Fatal> {
    let Some(head) = read::any_head(store, run)? else { return Ok(()) };
    if head.ended.is_some() || head.steps.get(step as usize).is_none_or(|step| step.paused_until().is_none()) {
        return Ok(());
    }
    let mut change = Change::open(store, definitions, head, at)?;
    change.emit(Event::PauseEnded { step })?;
    finish(change, SERVER)?.apply(store);
    Ok(())
}
