//! What this node knows about the oldest step of each shard, for the agents that take steps (`docs/contributors/adr/calls.md`).
//!
//! All of this is a hint. An outdated one costs a log entry, or lets a step wait a moment longer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_proto::ask;
use quorate_proto::take::{OldestStep, StepFilter};
use quorate_proto::{Caller, CallerKind, Grant, Query, WorkKey, codec};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::expiring::ExpiringMap;
use super::offers::{ASK_LIMIT, lock};
use crate::api::Api;

/// How often the shards are asked while agents find work without that, at most.
const SURVEY_INTERVAL: Duration = Duration::from_millis(250);
/// A survey of backlogs that takes longer than this counts as slow, since it delays a call that does not need it.
const SHORT_LIMIT: Duration = Duration::from_millis(100);
/// After a slow survey, the next one waits this many times as long.
const PAUSE_FACTOR: u32 = 10;
/// The steps of a call's own shard count as this much older, because they need no other shard.
const OWN_BONUS_MS: i64 = 500;
const BACKLOG_LIFE: Duration = Duration::from_secs(10);

/// The key is a hash of caller and filter.
pub(crate) struct Backlogs(Mutex<ExpiringMap<[u8; 32], Arc<SharedBacklog>>>);

impl Default for Backlogs {
    fn default() -> Self {
        Self(Mutex::new(ExpiringMap::new(BACKLOG_LIFE)))
    }
}

#[derive(Default)]
struct SharedBacklog {
    shards: Mutex<BTreeMap<u16, OldestStep>>,
    /// When the last survey started, and when the next is due. The call that surveys holds this lock.
    survey: tokio::sync::Mutex<Option<(Instant, Instant)>>,
}

/// The ready steps for one caller and filter.
pub(crate) struct Backlog<'a> {
    api: &'a Api,
    caller: &'a Caller,
    filter: &'a StepFilter,
    shared: Arc<SharedBacklog>,
}

/// Whether this is the query that [`Backlog::starving_shard`] sends for all agents together, with a caller that has no id.
///
/// Each busy node sends it to all leaders twice a second, and the answer only decides whether to ask again. So a leader does not
/// confirm that it still leads.
pub(crate) fn is_first_look(query: &Query) -> bool {
    matches!(query, Query::OldestStep { caller, .. } if caller.id.is_empty())
}

impl Api {
    pub(crate) fn backlog<'a>(&'a self, caller: &'a Caller, filter: &'a StepFilter) -> Backlog<'a> {
        // Replicas of an agent have the same steps, whatever their address.
        let identity = (&caller.org, &caller.id, &caller.groups, &caller.grants, &caller.processes);
        let hash = Sha256::digest(codec::encode(&(identity, filter))).into();
        Backlog { api: self, caller, filter, shared: Arc::clone(lock(&self.backlogs.0).insert(hash)) }
    }
}

impl Backlog<'_> {
    /// Asks the shards if that is due, and no other call does it.
    async fn refresh_if_due(&self) {
        if let Ok(mut survey) = self.shared.survey.try_lock()
            && survey.is_none_or(|(_, due)| due <= Instant::now())
        {
            *survey = Some(self.survey(SHORT_LIMIT).await);
        }
    }

    /// Asks the shards now. Calls that wait at the same time share one survey.
    pub(crate) async fn refresh(&self) {
        let arrived = Instant::now();
        let mut survey = self.shared.survey.lock().await;
        if survey.is_none_or(|(started, _)| started <= arrived) {
            *survey = Some(self.survey(ASK_LIMIT).await);
        }
    }

    async fn survey(&self, limit: Duration) -> (Instant, Instant) {
        let start = Instant::now();
        let query = ask::OldestStep { caller: Box::new(self.caller.clone()), filter: self.filter.clone() };
        let answers = self.api.query_groups(self.api.groups.shards().groups().collect(), query, limit).await.answers;
        let by_shard =
            answers.into_iter().filter_map(|oldest| Some((oldest.step.or(oldest.after)?.run.0.shard, oldest)));
        *lock(&self.shared.shards) = by_shard.collect();
        (start, start + SURVEY_INTERVAL.max(self.time_until_old()).max(start.elapsed() * PAUSE_FACTOR))
    }

    /// How long no step can be old, whether the last survey has seen it or it becomes ready later. Until then, a survey changes nothing.
    fn time_until_old(&self) -> Duration {
        let now = self.api.clock.now().0;
        let shards = lock(&self.shared.shards);
        let places = shards.values().filter_map(|oldest| oldest.step.or(oldest.after));
        let earliest = places.map(|place| place.since.0).fold(now, i64::min);
        Duration::from_millis(u64::try_from(earliest + OWN_BONUS_MS - now).unwrap_or(0))
    }

    /// Where a write in this shard starts its search.
    pub(crate) fn after(&self, shard: u16) -> Option<WorkKey> {
        lock(&self.shared.shards).get(&shard)?.after
    }

    /// The shard with the oldest step, if the steps of `own` count as a little older.
    pub(crate) fn oldest_shard(&self, own: u16) -> Option<u16> {
        let shards = lock(&self.shared.shards);
        let steps = shards.iter().filter_map(|(shard, oldest)| Some((*shard, oldest.step?.since.0)));
        steps.min_by_key(|(shard, since)| since - if *shard == own { OWN_BONUS_MS } else { 0 }).map(|(shard, _)| shard)
    }

    /// Returns another shard than `own` if its steps have waited much longer.
    pub(crate) async fn starving_shard(&self, own: u16) -> Option<u16> {
        // All agents of an organization share this first look, and usually need no second one.
        let mut anybody = Caller::new(&self.caller.org, CallerKind::Agent, "");
        anybody.grant(Grant::Auditor);
        let filter = StepFilter { processes: self.filter.processes.clone(), ..StepFilter::default() };
        let all = self.api.backlog(&anybody, &filter);
        all.refresh_if_due().await;
        if !lock(&all.shared.shards).values().any(|oldest| self.is_old(oldest)) {
            return None;
        }
        self.refresh_if_due().await;
        let shard = self.oldest_shard(own).filter(|shard| *shard != own)?;
        self.is_old(lock(&self.shared.shards).get(&shard)?).then_some(shard)
    }

    fn is_old(&self, oldest: &OldestStep) -> bool {
        let place = oldest.step.or(oldest.after);
        place.is_some_and(|place| place.since.0 + OWN_BONUS_MS < self.api.clock.now().0)
    }
}
