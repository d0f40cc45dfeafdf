//! Batches the calls of competing agents that ask this node for work many times a second (WORK-SPREAD, `docs/contributors/adr/calls.md`).
//!
//! Calls for the same list wait in a queue. The first one asks for all of them, and each gets one step. For example, with five calls:
//!
//! 1. It knows the oldest free step of each shard, and asks the shard with the oldest for five steps. It gets three, and returns.
//! 2. The fourth call knows no further free step. It waits until a leader has one, and asks that shard for two.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_env::backoff::Backoff;
use quorate_proto::{GroupId, WorkKey, codec};
use quorate_raft::groups::{Leader, Witness};
use sha2::{Digest as _, Sha256};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::expiring::ExpiringMap;
use super::free_steps::{FreeSteps, FreeStepsRequest, OfferedStep, Question};
use super::offers::{ASK_LIMIT, OFFER_LIFE, lock};
use super::work_list::WorkList;
use crate::api::Api;
use crate::api::calls::call::{PeerRequest, PeerResponse};

/// After this many calls of an organization's competing agents within the life of an offer, further ones are batched.
pub(crate) const CALLS_MIN: usize = 5;
/// How often all leaders are asked, so that no step starves.
const SURVEY_INTERVAL: Duration = Duration::from_millis(250);
/// Steps whose leader is this node count as this much older, because their claims and submissions need no forwarding.
const LOCAL_BONUS_MS: i64 = 500;
/// How long a contended queue waits for a local step, which needs no forwarding, before it waits for others.
const LOCAL_WAIT: Duration = Duration::from_millis(5);
const CONTENDED_FOR: Duration = Duration::from_millis(250);
/// After a leader has not answered, calls read the ordinary list for this long.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);
/// How many steps one question asks for.
const STEPS_MAX: u16 = 256;
const QUEUE_LIFE: Duration = Duration::from_secs(10);

pub(crate) struct WorkBatches {
    /// The times of the last calls of each organization.
    calls: Mutex<ExpiringMap<String, VecDeque<Instant>>>,
    /// The key is a hash of caller and filter, because these can be large.
    queues: Mutex<ExpiringMap<[u8; 32], Arc<Queue>>>,
}

#[derive(Default)]
struct Queue {
    calls: Mutex<VecDeque<oneshot::Sender<OfferedStep>>>,
    /// The call that asks holds this lock. Only it removes calls.
    known: tokio::sync::Mutex<LeaderAnswers>,
}

impl Queue {
    /// Counts the waiting calls, and removes those that have ended.
    fn count_waiting(&self) -> usize {
        let mut calls = lock(&self.calls);
        calls.retain(|call| !call.is_closed());
        calls.len()
    }
}

/// The leaders' last answers about a list.
#[derive(Default)]
struct LeaderAnswers {
    /// The oldest free step of each shard that has one.
    oldest: Vec<WorkKey>,
    /// When all leaders have answered, and a step was ready.
    surveyed: Option<Instant>,
    failed: Option<Instant>,
    /// The last time that several calls were waiting, or another queue took the free steps first.
    contended: Option<Instant>,
    /// Exists if the last question found no step.
    misses: Option<Backoff>,
}

impl Default for WorkBatches {
    fn default() -> Self {
        Self { calls: Mutex::new(ExpiringMap::new(OFFER_LIFE)), queues: Mutex::new(ExpiringMap::new(QUEUE_LIFE)) }
    }
}

impl Api {
    /// Counts a call of a competing agent, and returns whether to batch it.
    pub(super) fn should_batch(&self, org: &str) -> bool {
        let mut calls = lock(&self.work_batches.calls);
        let times = calls.insert(org.to_owned());
        times.push_back(Instant::now());
        times.len() > CALLS_MIN && times.pop_front().is_some_and(|first| first.elapsed() < OFFER_LIFE)
    }

    /// Waits for a step from the next batch. `None` if no step is ready, none was free before the deadline, or a leader did not answer.
    pub(super) async fn step_from_batch(&self, list: &WorkList, deadline: Instant) -> Option<OfferedStep> {
        let hash = Sha256::digest(codec::encode(list)).into();
        let queue = Arc::clone(lock(&self.work_batches.queues).insert(hash));
        let (sender, mut answer) = oneshot::channel();
        lock(&queue.calls).push_back(sender);
        let mut known = tokio::select! {
            biased;
            step = &mut answer => return step.ok(),
            known = queue.known.lock() => known,
        };
        loop {
            match answer.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) if Instant::now() < deadline => {}
                step => return step.ok(),
            }
            if known.failed.is_some_and(|at| at.elapsed() < FAILURE_PAUSE) {
                lock(&queue.calls).clear();
            } else if self.serve_queue(list, &queue, &mut known).await.is_none() {
                *known = LeaderAnswers { failed: Some(Instant::now()), ..LeaderAnswers::default() };
            }
        }
    }

    /// Asks one question for all waiting calls. `None` if a leader did not answer.
    async fn serve_queue(&self, list: &WorkList, queue: &Queue, known: &mut LeaderAnswers) -> Option<()> {
        if queue.count_waiting() > 1 {
            known.contended = Some(Instant::now());
        }
        let is_outdated = known.surveyed.is_none_or(|at| at.elapsed() >= SURVEY_INTERVAL);
        if is_outdated || known.oldest.is_empty() {
            self.survey(list, known, if is_outdated { Question::Look } else { Question::Wait }).await?;
        }
        let leader = |step: &WorkKey| self.groups.leader(GroupId::Shard(step.run.0.shard));
        let rank = |step: &WorkKey| step.since.0 - if leader(step) == Leader::Here { LOCAL_BONUS_MS } else { 0 };
        let Some(first) = known.oldest.iter().copied().min_by_key(rank) else {
            if known.surveyed.is_none() {
                // Only the ordinary list can say for certain that there is no work.
                lock(&queue.calls).clear();
            }
            return Some(());
        };
        // A call that comes later must not get a step of this answer (READ-FRESH).
        let count = u16::try_from(queue.count_waiting()).unwrap_or(STEPS_MAX).min(STEPS_MAX);
        let found = self.ask_for_free_steps(list, vec![first.run.0.shard], Question::Offer(count)).await?;
        known.oldest.retain(|step| *step != first);
        known.oldest.extend(found.oldest);
        if found.offered.is_empty() {
            known.contended = Some(Instant::now());
            match &mut known.misses {
                // Agents with many identities have many queues, and each new step wakes them all.
                Some(pause) if known.oldest.is_empty() => sleep(pause.next_delay()).await,
                Some(_) => {}
                None => known.misses = Some(Backoff::new(LOCAL_WAIT, SURVEY_INTERVAL)),
            }
        } else {
            known.misses = None;
        }
        let mut calls = lock(&queue.calls);
        for step in found.offered {
            drop(calls.pop_front()?.send(step));
        }
        Some(())
    }

    /// Asks all leaders for their oldest free steps. A wait ends with the first leader that has one.
    async fn survey(&self, list: &WorkList, known: &mut LeaderAnswers, question: Question) -> Option<()> {
        let mut by_leader: BTreeMap<Option<u64>, Vec<u16>> = BTreeMap::new();
        for shard in 0..self.groups.shards().total {
            match self.groups.leader(GroupId::Shard(shard)) {
                Leader::Here => by_leader.entry(None).or_default().push(shard),
                Leader::Node(node) => by_leader.entry(Some(node)).or_default().push(shard),
                Leader::Unknown => return None,
            }
        }
        let is_contended = known.contended.is_some_and(|at| at.elapsed() < CONTENDED_FOR);
        let prefers_local = question == Question::Wait && is_contended && by_leader.contains_key(&None);
        let answers = by_leader.into_iter().map(async |(node, shards)| {
            if prefers_local && node.is_some() {
                sleep(LOCAL_WAIT).await;
            }
            self.ask_for_free_steps(list, shards, question).await
        });
        let mut answers: FuturesUnordered<_> = answers.collect();
        let mut has_steps = false;
        known.oldest.clear();
        while let Some(found) = answers.next().await {
            let found = found?;
            has_steps |= found.has_steps;
            known.oldest.extend(found.oldest);
            if question == Question::Wait && !known.oldest.is_empty() {
                return Some(());
            }
        }
        known.surveyed = has_steps.then(Instant::now);
        Some(())
    }

    /// Asks a leader for free steps in these shards, which must all have that leader.
    async fn ask_for_free_steps(&self, list: &WorkList, shards: Vec<u16>, question: Question) -> Option<FreeSteps> {
        let group = GroupId::Shard(*shards.first()?);
        let request = FreeStepsRequest { list: list.clone(), shards, question };
        let asked = async {
            let Leader::Node(node) = self.groups.leader(group) else {
                return self.answer_free_steps(&request, &Witness::default()).await;
            };
            let request = PeerRequest::WitnessedFreeSteps(Box::new(request), self.groups.witness(node));
            let response = self.ask_peer(node, group, codec::encode(&request)).await;
            if let Ok(PeerResponse::FreeSteps(found)) = response { found } else { None }
        };
        timeout(ASK_LIMIT, Box::pin(asked)).await.ok()?
    }
}
