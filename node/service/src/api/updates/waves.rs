//! Tells waiting agents about new steps in a wave: one agent first, and more while steps stay unclaimed (`docs/contributors/adr/calls.md`).

use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::WorkKey;
use quorate_statemachine::shard::topics::Topic;

use crate::api::Api;
use crate::api::access::server_reader;
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;
use crate::api::work::work_list::WorkList;
use crate::runner::{Job, JobScope, NextRound};

/// Time for the agents of one round to claim their steps.
const ROUND: Duration = Duration::from_millis(100);
/// How many agents one round tells at most.
const WIDTH_MAX: usize = 64;
/// How many ready steps a round counts at most.
const COUNTED_MAX: usize = 16;

/// A work list for which agents wait at this node.
pub(crate) struct WorkListWakeups {
    pub(crate) list: WorkList,
    /// Counts the changes of the list.
    pub(crate) change: u64,
    /// Number of the subscription that was told last. The next one follows it, so that all get their turn.
    pub(crate) last_told: u64,
    /// How many agents the last round told. 0: the wave has ended.
    pub(crate) width: usize,
    /// The oldest ready step in the last round.
    oldest: Option<WorkKey>,
}

impl WorkListWakeups {
    pub(crate) fn new(list: WorkList) -> Self {
        Self { list, change: 0, last_told: 0, width: 0, oldest: None }
    }

    pub(crate) fn end(&mut self) {
        (self.width, self.oldest) = (0, None);
    }

    /// Tells one agent for each ready step. If that did not help or there are many, tells twice as many as before: some may be busy.
    /// `None`: the list could not be read.
    pub(crate) fn widen(&mut self, ready: Option<&[WorkKey]>) {
        let (count, oldest) = (ready.map_or(0, <[WorkKey]>::len), ready.and_then(<[WorkKey]>::first).copied());
        let has_moved = self.oldest.zip(oldest).is_some_and(|(before, now)| before != now);
        self.width = if has_moved && count < COUNTED_MAX { count } else { count.max(2 * self.width).min(WIDTH_MAX) };
        self.oldest = oldest;
    }
}

/// Tells more agents while steps are left. Also ends all subscriptions when this node is removed from the cluster.
pub struct WidenWaves<'a>(pub &'a Api);

impl Job for WidenWaves<'_> {
    const NAME: &'static str = "waves";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = ROUND;

    async fn round(&mut self) -> Result<NextRound, String> {
        let waves = self.0.subscriptions.waves();
        join_all(waves.into_iter().map(|(topic, change, list)| self.0.next_round(topic, change, list))).await;
        Ok(NextRound::Later)
    }

    async fn wait(&mut self, _: Option<Duration>) {
        tokio::select! {
            biased;
            () = self.0.groups.removed() => {
                self.0.subscriptions.close();
                std::future::pending::<()>().await;
            }
            () = self.0.subscriptions.any_wave() => tokio::time::sleep(Self::INTERVAL).await,
        }
    }
}

impl Api {
    async fn next_round(&self, topic: Topic, change: u64, mut list: WorkList) {
        // The agents of a wave can have different steps. It must not end before the right one is told.
        list.caller = server_reader(&list.caller.org);
        let page = self.work_page(&list, &Position::default(), page_of(COUNTED_MAX)).await.ok();
        let ready: Option<Vec<_>> = page.map(|(rows, _)| rows.into_iter().map(|(key, _)| key).collect());
        self.subscriptions.next_round(topic, change, ready.as_deref());
    }
}
