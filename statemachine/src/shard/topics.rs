//! What a change concerns: a run, or the work lists with new work. Clients wait for it.
//!
//! A work list is a range of index rows. So a new row is new work for all callers who read that range.

use std::collections::BTreeSet;

use quorate_proto::{Caller, RunId, codec};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::run::head::Head;
use super::run::timer::TimerKind;
use super::steps::work;
use super::storage::index;
use super::storage::keys::{Key, Tag};
use crate::store::{Fatal, RowChange, RowChanges};

/// Length of the place of a step, at the end of a work list's keys.
const PLACE_BYTES: usize = 24;

/// A run or a work list, as a hash of the first bytes of its keys. An equal hash of another one only causes a needless read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Topic(pub u64);

impl Topic {
    pub fn run(run: RunId) -> Self {
        Self::of(&Key::Head { run }.encode())
    }

    /// The lists that `get_work` reads for a caller.
    pub fn work(caller: &Caller) -> BTreeSet<Self> {
        Self::work_in(caller, None)
    }

    /// Returns the topics of a caller's work list, optionally limited to one process.
    pub fn work_in(caller: &Caller, process: Option<&str>) -> BTreeSet<Self> {
        work::ranges(caller, process, None).into_iter().map(|range| Self::of(&range.start)).collect()
    }

    fn of(prefix: &[u8]) -> Self {
        let mut first = [0; 8];
        first.copy_from_slice(&Sha256::digest(prefix)[..8]);
        Self(u64::from_be_bytes(first))
    }

    /// The work list that contains a key.
    fn work_list(key: &[u8]) -> Option<Self> {
        let is_work = Tag::Ready.starts(key) || Tag::Item.starts(key);
        key.len().checked_sub(PLACE_BYTES).filter(|_| is_work).map(|end| Self::of(&key[..end]))
    }
}

/// The runs that these rows change, and the work lists to which they add work. A step that becomes overdue counts as
/// new work.
pub fn topics_in(changes: &RowChanges) -> Result<BTreeSet<Topic>, Fatal> {
    let added = |tag: Tag| tag.among(changes).filter(|(_, change)| change.value().is_some()).map(|(key, _)| key);
    let heads = added(Tag::Head).map(|key| Topic::of(key));
    let work = added(Tag::Ready).chain(added(Tag::Item)).filter_map(|key| Topic::work_list(key));
    let mut topics: BTreeSet<_> = heads.chain(work).collect();
    for (key, _) in Tag::Timer.among(changes).filter(|(_, change)| change.value().is_none()) {
        if let Some(Key::Timer { run, position, kind: TimerKind::Due, .. }) = Key::decode(key)
            && let Some(RowChange::Put(head)) = changes.get(Key::Head { run }.writer().as_bytes())
        {
            let head: Head = codec::decode(head)?;
            let is_overdue = head.steps.get(position as usize).is_some_and(|step| step.overdue_notified);
            let rows =
                index::rows(&head).into_iter().filter(|key| is_overdue && key.ends_with(&position.to_be_bytes()));
            topics.extend(rows.filter_map(|key| Topic::work_list(&key)));
        }
    }
    Ok(topics)
}
