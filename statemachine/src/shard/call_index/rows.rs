//! The rows of one call in the list.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::call_list::{CallFacet, CallKey};
use quorate_proto::call_state::{CallState, KnownOutcome};
use quorate_proto::{RunId, codec};
use serde::{Deserialize, Serialize};

use super::{entries, tool_event};
use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::run::change::WriteBatch;
use crate::shard::run::head::{Head, StepHead};
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedCall {
    pub(super) at: Timestamp,
    /// The call's facets that never change.
    pub(super) facets: Vec<CallFacet>,
    pub(super) standing: Standing,
}

/// What has become of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Standing {
    pub(super) outcome: KnownOutcome,
    /// The revision with its result.
    pub(super) recorded: Option<u64>,
    /// The revision in which a person has decided its outcome.
    pub(super) reconciled: Option<u64>,
}

impl Standing {
    pub(super) const REFUSED: Self = Self { outcome: KnownOutcome::Refused, recorded: None, reconciled: None };

    pub(super) fn of(call: &CallRow, step: &StepHead) -> Self {
        let outcome = match call.state() {
            CallState::Unknown if call.is_running(step) => KnownOutcome::Running,
            CallState::Unknown => KnownOutcome::Unknown,
            CallState::Done | CallState::Happened | CallState::WrittenOff | CallState::ExecutedByHand => {
                KnownOutcome::Done
            }
            CallState::Failed => KnownOutcome::Failed,
            CallState::NotExecuted | CallState::Denied => KnownOutcome::NotExecuted,
        };
        Self { outcome, recorded: call.recorded(), reconciled: call.reconciled_in() }
    }
}

impl ListedCall {
    pub(super) fn read(store: &dyn Read, run: RunId, revision: u64) -> Result<Option<Self>, Fatal> {
        read::row(store, &Key::ListedCall { run, revision })
    }

    fn index_key(&self, org: &str, run: RunId, revision: u64, facet: CallFacet) -> Key {
        Key::CallList { org: org.to_owned(), facet, place: CallKey { at: self.at, run, revision } }
    }

    pub(super) fn index_keys(&self, org: &str, run: RunId, revision: u64) -> impl Iterator<Item = Key> {
        let facets = self.facets.iter().cloned().chain([CallFacet::All, CallFacet::Outcome(self.standing.outcome)]);
        facets.map(move |facet| self.index_key(org, run, revision, facet))
    }

    pub(super) fn add(&self, head: &Head, revision: u64, writes: &mut WriteBatch) {
        writes.put(&Key::ListedCall { run: head.run, revision }, codec::encode(self));
        for key in self.index_keys(&head.org, head.run, revision) {
            writes.put(&key, Vec::new());
        }
    }

    pub(super) fn update(self, head: &Head, revision: u64, standing: Standing, writes: &mut WriteBatch) {
        if standing.outcome != self.standing.outcome {
            let key = |outcome| self.index_key(&head.org, head.run, revision, CallFacet::Outcome(outcome));
            writes.delete(&key(self.standing.outcome));
            writes.put(&key(standing.outcome), Vec::new());
        }
        if standing != self.standing {
            writes.put(&Key::ListedCall { run: head.run, revision }, codec::encode(&Self { standing, ..self }));
        }
    }
}

/// Checks a row [`Key::ListedCall`] against its call and its indexes, or a row [`Key::CallList`] against the former.
pub(crate) fn verify(store: &dyn Read, key: &[u8]) -> Result<(), Fatal> {
    let is_right = match Key::decode(key) {
        Some(Key::ListedCall { run, revision }) => is_intact(store, run, revision)?,
        Some(Key::CallList { org, place: CallKey { run, revision, .. }, .. }) => {
            let listed = ListedCall::read(store, run, revision)?;
            listed.is_some_and(|listed| listed.index_keys(&org, run, revision).any(|own| own.encode() == key))
        }
        Some(_) | None => false,
    };
    if is_right { Ok(()) } else { Err(Fatal(format!("the list of calls has a wrong row: {:?}", Key::decode(key)))) }
}

fn is_intact(store: &dyn Read, run: RunId, revision: u64) -> Result<bool, Fatal> {
    let Some(head) = read::any_head(store, run)? else {
        return Ok(read::deleted_run(store, run)?.is_some_and(|deleted| deleted.free < revision));
    };
    let row = Journal::new(store, run).row(revision)?;
    let Some((listed, (step, event))) = ListedCall::read(store, run, revision)?.zip(tool_event(&row)) else {
        return Ok(false);
    };
    for key in listed.index_keys(&head.org, run, revision) {
        if store.get(&key.encode())?.is_none() {
            return Ok(false);
        }
    }
    let Some(number) = entries::call_number(event) else { return Ok(listed.standing == Standing::REFUSED) };
    let calls = Calls::of_call(store, run, step, number)?;
    // A row of 0.3.0 lacks what its journal says about freed calls.
    let is_current = |call| !calls.has_details || Standing::of(call, &head.steps[step as StepIndex]) == listed.standing;
    Ok(calls.get(number).is_some_and(is_current))
}
