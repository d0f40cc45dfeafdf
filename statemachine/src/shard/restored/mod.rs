//! Keeps a restored run from doing twice what the backup knows (`docs/contributors/adr/backup-and-recovery.md`).
//!
//! For example, a refund is approved and paid at 12:05, and the cluster is restored to 12:00. The restore ([`compare`]) notes a
//! *doubt* for the step `pay`. Somebody approves again, and the run reaches that step. It goes to the escalation group, with the
//! time of the earlier call. Agents get it only if that person returns it.

pub mod compare;

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::{RunId, codec};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::run::advance::position;
use super::run::change::{Change, SERVER};
use super::run::event::Event;
use super::run::head::{StepHead, StepState};
use super::storage::keys::Key;
use super::storage::read;
use crate::store::{Fatal, Read, Store};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubts {
    /// By step id.
    pub steps: BTreeMap<String, Doubt>,
    /// The outbound webhooks that do not report the end of the run.
    pub skipped_webhooks: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    pub note: String,
    /// Whether a person has got the note. An answer to an earlier escalation does not settle the doubt.
    pub is_shown: bool,
}

pub(super) fn doubts(store: &dyn Read, run: RunId) -> Result<Doubts, Fatal> {
    Ok(read::row(store, &Key::Doubts { run })?.unwrap_or_default())
}

/// A client or a schedule that starts a lost run again uses the same request id.
fn lost_run_key(org: &str, request: &str) -> Key {
    let digest = Sha256::digest(request);
    Key::LostRun { org: org.to_owned(), request: std::array::from_fn(|index| digest[index]) }
}

fn is_with_agents(step: &StepHead) -> bool {
    matches!(step.state, Some(StepState::Ready | StepState::Claimed))
}

/// Ends each change of a run: gives the steps in doubt to people before an agent can claim them.
pub(super) fn escalate_doubts(change: &mut Change, is_new: bool) -> Result<(), Fatal> {
    let own_key = Key::Doubts { run: change.head.run };
    let key = match change.write.as_ref().filter(|_| is_new) {
        Some(start) => lost_run_key(&change.head.org, &start.request),
        None => own_key.clone(),
    };
    let Some(mut doubts) = read::row::<Doubts>(change.store, &key)? else { return Ok(()) };
    for (id, mut doubt) in std::mem::take(&mut doubts.steps) {
        let Some(index) = change.process().step_index(&id) else { continue };
        let step = position(index)?;
        let answers = |event: &Event| matches!(event, Event::Returned { step: of, .. } | Event::Completed { step: of, .. } if *of == step);
        if doubt.is_shown && change.journal.pending.iter().flat_map(|(_, row)| &row.events).any(answers) {
            continue;
        }
        if is_with_agents(&change.head.steps[index]) {
            let group = change.version()?.escalations;
            change.emit(Event::Escalated { step, by: SERVER.to_owned(), note: doubt.note.clone(), group })?;
            doubt.is_shown = true;
        }
        doubts.steps.insert(id, doubt);
    }
    change.rows.delete(&key);
    if change.head.ended.is_none() && doubts != Doubts::default() {
        change.rows.put(&own_key, codec::encode(&doubts));
    }
    Ok(())
}

/// Does nothing if the run has ended.
pub(super) fn skip_end(store: &mut dyn Store, run: RunId, webhook: &str) -> Result<(), Fatal> {
    if read::any_head(store, run)?.is_some_and(|head| head.ended.is_none()) {
        let mut doubts = doubts(store, run)?;
        doubts.skipped_webhooks.insert(webhook.to_owned());
        store.put(Key::Doubts { run }.encode(), codec::encode(&doubts));
    }
    Ok(())
}
