//! How a leader finds and offers *free* steps for a [batch](super::batches): ready steps without an offer. It chooses by keys, and builds
//! only the items that it offers.

use std::time::Duration;

use futures_util::future::select_all;
use quorate_proto::{CallerKind, GroupId, WorkKey, WorkListItem};
use quorate_raft::groups::{GroupState, Leader, Witness};
use quorate_statemachine::shard::work::{list_item, work_keys};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until, timeout};

use super::offers::{OFFER_LIFE, lock};
use super::work_list::{WorkList, is_deferred};
use crate::api::Api;
use crate::api::lists::page::PAGE_BYTES_MAX;

/// How long a leader waits for a free step. Nothing wakes it when an offer ends.
pub(crate) const WAIT_MAX: Duration = Duration::from_millis(50);
/// The first scan expects this many steps that are offered and not claimed yet. Each further one reads four times as many.
const OFFERED_EXPECTED: usize = 32;
const SCANS_MAX: u32 = 5;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FreeStepsRequest {
    pub(crate) list: WorkList,
    pub(crate) shards: Vec<u16>,
    pub(crate) question: Question,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Question {
    /// The leader does not confirm that it leads, so the answer is only a hint.
    Look,
    /// Like `Look`, but the leader answers once a step is free.
    Wait,
    /// Offers at most this many steps of the first shard (READ-FRESH).
    Offer(u16),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct FreeSteps {
    pub(crate) offered: Vec<OfferedStep>,
    /// The oldest step that is still free in each shard.
    pub(crate) oldest: Vec<WorkKey>,
    /// Whether any step is ready, with or without an offer.
    pub(crate) has_steps: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OfferedStep {
    pub(crate) key: WorkKey,
    pub(crate) item: WorkListItem,
    /// Whether another call has had the offer lately.
    pub(crate) is_repeated: bool,
}

impl Api {
    /// Answers a request for free steps. `None` if this node cannot answer for one of the shards: the ordinary list then handles the cause.
    pub(crate) async fn answer_free_steps(&self, request: &FreeStepsRequest, witness: &Witness) -> Option<FreeSteps> {
        let FreeStepsRequest { list, shards, question } = request;
        let groups: Vec<_> = shards.iter().copied().map(GroupId::Shard).collect();
        let first = *groups.first()?;
        if groups.iter().any(|group| self.groups.leader(*group) != Leader::Here) {
            return None;
        }
        if let Question::Offer(count) = question {
            return self.offer_free_steps(list, first, usize::from(*count), witness).await;
        }
        let start = Instant::now();
        let deadline = start + WAIT_MAX;
        loop {
            // Changes of other lists wake this, too. So the longer it has waited, the less often it looks.
            let next_look = Instant::now() + start.elapsed() / 2;
            let (mut found, mut changes) = (FreeSteps::default(), Vec::new());
            for group in &groups {
                // Before the state is read, so that no change is missed.
                let seen = self.groups.changes(*group, None).await.index;
                changes.push(self.groups.changes(*group, Some(seen)));
                let (free, has_steps) =
                    self.free_keys(&self.groups.state_with_own_writes(*group).await.ok()?, list, 1)?;
                found.oldest.extend(free.first());
                found.has_steps |= has_steps;
            }
            let is_done = *question == Question::Look || !found.oldest.is_empty() || Instant::now() >= deadline;
            if is_done || timeout(WAIT_MAX.saturating_sub(start.elapsed()), select_all(changes)).await.is_err() {
                return Some(found);
            }
            if Instant::now() < next_look {
                sleep_until(next_look.min(deadline)).await;
            }
        }
    }

    async fn offer_free_steps(
        &self,
        list: &WorkList,
        shard: GroupId,
        count: usize,
        witness: &Witness,
    ) -> Option<FreeSteps> {
        let (state, _) =
            self.state_for_list(shard, witness).await.ok().filter(|(_, has_due_timers)| !has_due_timers)?;
        let (free, has_steps) = self.free_keys(&state, list, count + 1)?;
        let (mut found, mut bytes) = (FreeSteps { has_steps, ..FreeSteps::default() }, 0);
        for key in free {
            if found.offered.len() == count || bytes >= PAGE_BYTES_MAX {
                found.oldest.push(key);
                break;
            }
            let is_repeated = lock(&self.offers.offered).contains(&key);
            if self.offers.offer(&[key]).is_some() {
                let item = list_item(&state, &self.definitions, CallerKind::Agent, key, state.at).ok()?;
                if is_deferred(&item) {
                    return None;
                }
                bytes += item.bytes;
                found.offered.push(OfferedStep { key, item, is_repeated });
            }
        }
        Some(found)
    }

    /// The oldest free steps, at least `count` if there are so many, and whether any step is ready.
    fn free_keys(&self, state: &GroupState, list: &WorkList, count: usize) -> Option<(Vec<WorkKey>, bool)> {
        let (mut free, mut has_steps, mut after) = (Vec::new(), false, None);
        for scan in 0..SCANS_MAX {
            let (process, limit) = (list.process.as_deref(), count + OFFERED_EXPECTED * 4usize.pow(scan));
            let keys;
            (keys, after) = work_keys(state, &self.definitions, &list.caller, process, after.as_ref(), limit).ok()?;
            has_steps |= !keys.is_empty();
            let is_cut = keys.len() < limit;
            let offered = lock(&self.offers.offered);
            free.extend(keys.into_iter().filter(|key| offered.age(key).is_none_or(|age| age >= OFFER_LIFE)));
            if free.len() >= count || is_cut || after.is_none() {
                break;
            }
        }
        Some((free, has_steps))
    }
}
