//! Announces calls in the backup's store before they are made (`docs/contributors/adr/action-limits.md`).
//!
//! Only one cluster can create an object. For example, cluster A creates `calls/3f/3f….0`, pays, and is lost. Its restored successor B
//! finds the object, and asks a person. If she says that the call has not happened, B creates `3f….1`. If B has another `backup.url`, it
//! looks in both stores, and creates its objects in the new one.

pub mod objects;
#[cfg(test)]
mod one_store;
mod steps;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::future::{try_join, try_join_all};
use object_store::{ObjectStore, PutMode};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use quorate_proto::limits::{IntentRecord, Obstacle};
use quorate_raft::blocker::BlockReason;
use quorate_raft::groups::async_trait;
use tokio::time::timeout;

/// Time limit of an intent record, enough for five requests in a row to a slow store. Workers wait 30 seconds for their answer.
const INTENT_TIME: Duration = Duration::from_secs(16);

pub struct IntentStore {
    pub url: String,
    pub store: Arc<dyn ObjectStore>,
    /// Whether the store is waived, so that its failure does not stop the call.
    pub is_waived: bool,
}

impl IntentStore {
    /// A waived store may lack create-only writes.
    fn mode(&self) -> PutMode {
        if self.is_waived { PutMode::Overwrite } else { PutMode::Create }
    }
}

#[derive(Default)]
pub struct IntentStores {
    /// The cluster's own store, which gets the new objects.
    pub own: Option<IntentStore>,
    /// Are read first, since they can have objects of other clusters.
    pub searched: Vec<IntentStore>,
}

/// The stores of a cluster's history, and its right to use them.
#[async_trait]
pub trait CallStores: Send + Sync {
    fn exist(&self) -> bool;
    async fn places(&self) -> Result<IntentStores, BlockReason>;
    /// After the intent record: checks that no store has lost its objects, and that the cluster has no successor.
    async fn confirm(&self) -> Result<(), BlockReason>;
    /// Puts a failure into the status. Without a URL, it is not known which store is too slow.
    fn report(&self, url: Option<&str>, error: anyhow::Error) -> BlockReason;
    /// The cluster is about to act on another system, so its takeover can no longer be undone.
    fn note_effect(&self);
}

/// Announces tool calls in the backup stores. Clones share the metrics.
#[derive(Clone)]
pub struct IntentWriter {
    pub(crate) stores: Arc<dyn CallStores>,
    cluster: String,
    outcomes: Family<[(&'static str, &'static str); 1], Counter>,
}

impl IntentWriter {
    pub fn with_stores(stores: Arc<dyn CallStores>, cluster: String) -> Self {
        let intent_writer = Self { stores, cluster, outcomes: Family::default() };
        // All series exist from the start, so that Prometheus sees their first increase.
        for outcome in ["own", "foreign", "failed"] {
            intent_writer.count(outcome, 0);
        }
        intent_writer
    }

    fn count(&self, outcome: &'static str, intent_records: usize) {
        self.outcomes.get_or_create(&[("outcome", outcome)]).inc_by(intent_records as u64);
    }

    /// Takes all intent records of one call, and returns those of other clusters.
    pub(crate) async fn record(&self, wanted: &[IntentRecord], at: Timestamp) -> Result<Vec<Obstacle>, BlockReason> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let late = |_| Err(self.stores.report(None, anyhow::anyhow!("no intent record within {INTENT_TIME:?}")));
        let result = timeout(INTENT_TIME, self.record_all(wanted, at)).await.unwrap_or_else(late);
        let counted: Vec<_> = wanted.iter().filter(|wanted| wanted.step_and_call().is_none()).collect();
        match &result {
            Ok(foreign) => {
                let is_foreign = |wanted: &&&IntentRecord| {
                    foreign
                        .iter()
                        .any(|found| matches!(found, Obstacle::ForeignIntent(found, _) if found.name == wanted.name))
                };
                let foreign = counted.iter().filter(is_foreign).count();
                self.count("foreign", foreign);
                self.count("own", counted.len() - foreign);
            }
            Err(_) => self.count("failed", counted.len()),
        }
        result
    }

    async fn record_all(&self, wanted: &[IntentRecord], at: Timestamp) -> Result<Vec<Obstacle>, BlockReason> {
        let places = self.stores.places().await?;
        let each: Vec<_> = wanted.iter().map(|wanted| self.record_one(&places, wanted, at)).collect();
        let foreign = try_join_all(each).await?;
        self.stores.confirm().await?;
        Ok(foreign.into_iter().flatten().collect())
    }

    async fn record_one(
        &self,
        places: &IntentStores,
        wanted: &IntentRecord,
        at: Timestamp,
    ) -> Result<Vec<Obstacle>, BlockReason> {
        if let Some((step, call)) = wanted.step_and_call() {
            return self.record_in_step(places, step, call, at).await;
        }
        let searches: Vec<_> =
            places.searched.iter().map(|place| self.ask(place, objects::find(&*place.store, wanted))).collect();
        let mut found = try_join_all(searches).await?.concat();
        if let Some(own) = places.own.as_ref().filter(|_| found.is_empty()) {
            found = self.ask(own, objects::create(&*own.store, wanted, &self.cluster, at, own.mode())).await?;
        }
        found.retain(|object| object.cluster.as_ref() != Some(&self.cluster));
        let last = found.into_iter().max_by_key(|object| object.number);
        Ok(Vec::from_iter(
            last.map(|last| Obstacle::ForeignIntent(IntentRecord { number: last.number, ..wanted.clone() }, last.at)),
        ))
    }

    /// Returns the calls that other clusters have listed under the same step. A cluster without relatives searches no store.
    async fn record_in_step(
        &self,
        places: &IntentStores,
        step: &str,
        call: &str,
        at: Timestamp,
    ) -> Result<Vec<Obstacle>, BlockReason> {
        let listed = async {
            let Some(own) = &places.own else { return Ok(Vec::new()) };
            let object = steps::object(step, call, &self.cluster);
            self.ask(own, objects::create(&*own.store, &object, &self.cluster, at, own.mode())).await
        };
        let search = |place| self.ask(place, steps::foreign_calls(&*place.store, step, &self.cluster));
        let searches: Vec<_> = places.searched.iter().map(search).collect();
        let (_, found) = try_join(listed, try_join_all(searches)).await?;
        let calls: BTreeMap<_, _> = found.into_iter().flatten().collect();
        Ok(calls
            .into_iter()
            .map(|(call, at)| Obstacle::ForeignIntent(IntentRecord::in_step(step, &call), at))
            .collect())
    }

    async fn ask<T>(
        &self,
        place: &IntentStore,
        request: impl Future<Output = anyhow::Result<Vec<T>>>,
    ) -> Result<Vec<T>, BlockReason> {
        request.await.or_else(|error| {
            let reason = self.stores.report(Some(&place.url), error);
            if place.is_waived { Ok(Vec::new()) } else { Err(reason) }
        })
    }
}

impl std::fmt::Debug for IntentWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IntentWriter").finish_non_exhaustive()
    }
}

impl Collector for IntentWriter {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), std::fmt::Error> {
        let help = "Intent records of calls in the backup's store, by their outcome";
        self.outcomes.encode(encoder.encode_descriptor("announcements", help, None, self.outcomes.metric_type())?)
    }
}
