//! Metrics of the Raft groups, the store and the connections to peers. Collected at each scrape.

use std::fmt;
use std::sync::{Arc, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use quorate_cluster::cluster::control::SharedUnfit;
use quorate_cluster::cluster::fitness::UnfitReason;
use quorate_cluster::cluster::topology::Topology;
use quorate_cluster::peers::{PeerStats, Peers};
use quorate_env::live::Live;
pub use quorate_env::metrics::encode_gauges;
use quorate_proto::GroupId;
use quorate_proto::released_texts::NodeProblem;
use quorate_raft::raft::{RaftGroups, ReplicaStats};

/// Name, help text and value of a metric for each group or peer.
type MetricOf<T> = (&'static str, &'static str, fn(&T) -> u64);

const GROUP_GAUGES: [MetricOf<ReplicaStats>; 6] = [
    ("group_term", "Term of the group", |stats| stats.term),
    ("group_log_last", "Index of the last entry of the group's log", |stats| stats.last),
    ("group_log_applied", "Index of the last applied entry of the group's log", |stats| stats.applied),
    ("group_stopped", "Whether this node's replica of the group has stopped because of an error", |stats| {
        u64::from(stats.stopped.is_some())
    }),
    ("group_last_verified", "Index of the last log entry at which the replica's state matched the majority", |stats| {
        stats.checked
    }),
    ("group_state_mismatch", "Whether the replica's state differs from other replicas and may be wrong", |stats| {
        u64::from(stats.differs)
    }),
];

const PEER_GAUGES: [MetricOf<PeerStats>; 4] = [
    ("peer_connected", "Whether this node is connected to the peer", |stats| u64::from(stats.disconnected.is_none())),
    ("peer_relayed", "Whether this node reaches the peer only through another node", |stats| {
        u64::from(stats.broken_link.is_some())
    }),
    ("peer_waiting_bytes", "Size of the requests that wait to be sent to the peer", |stats| {
        u64::try_from(stats.queued_bytes).unwrap_or(u64::MAX)
    }),
    ("peer_waiting_requests", "Requests that wait for a response of the peer", |stats| {
        u64::try_from(stats.pending_requests).unwrap_or(u64::MAX)
    }),
];

const PEER_COUNTERS: [MetricOf<PeerStats>; 3] = [
    ("peer_sent_bytes", "Size of the requests that were sent to the peer", |stats| stats.sent_bytes),
    ("peer_connections", "How often this node has connected to the peer", |stats| stats.connects),
    ("peer_sent_messages", "Messages that were sent to the peer, each with all waiting requests", |stats| {
        stats.sent_messages
    }),
];

/// The group's name in metrics and in the administration API.
pub(super) fn group_name(group: GroupId) -> String {
    match group {
        GroupId::Catalog => "catalog".to_owned(),
        GroupId::Shard(number) => number.to_string(),
    }
}

pub(super) struct NodeMetrics {
    groups: Arc<RaftGroups>,
    /// The connections to the other nodes. `None` for a single node.
    peers: Option<Arc<Peers>>,
    unfit: SharedUnfit,
    /// The setting `watch.disk_free_bytes_min`.
    disk_free_min: u64,
    settings_problems: Live<Vec<String>>,
}

impl NodeMetrics {
    pub(super) fn new(
        groups: &Arc<RaftGroups>,
        peers: Option<&Arc<Peers>>,
        unfit: &SharedUnfit,
        disk_free_min: u64,
        settings_problems: Live<Vec<String>>,
    ) -> Self {
        Self {
            groups: Arc::clone(groups),
            peers: peers.cloned(),
            unfit: Arc::clone(unfit),
            disk_free_min,
            settings_problems,
        }
    }

    fn cannot_restart(&self) -> bool {
        self.settings_problems.get().iter().any(|problem| NodeProblem::CannotRestart.is_in(problem))
            || self.peers.as_ref().is_some_and(|peers| peers.certificate_problem().is_some())
    }

    fn missing_replicas(&self, replicas: &[ReplicaStats]) -> Vec<(String, i64)> {
        let topology = Topology::read_local(&self.groups).unwrap_or_default();
        let connected = self.peers.as_ref().map_or_default(|peers| peers.releases());
        let missing = |shard: &ReplicaStats| {
            let missing = topology.missing_replicas(shard.agreed_voters(), |node| connected.contains_key(&node));
            (group_name(shard.group), i64::try_from(missing).unwrap_or(i64::MAX))
        };
        replicas.iter().filter(|replica| replica.leads && replica.group != GroupId::Catalog).map(missing).collect()
    }
}

impl fmt::Debug for NodeMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeMetrics")
    }
}

impl Collector for NodeMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let encoder = &mut encoder;
        let groups = self.groups.stats();
        for (name, help, value) in GROUP_GAUGES {
            let values = groups.iter().map(|stats| (group_name(stats.group), saturate(value(stats))));
            encode_gauges(encoder, name, help, "group", values)?;
        }
        // Also the groups without a replica here. Otherwise a shard that has lost all replicas would have no series.
        let all = self.groups.all_stats();
        let leads = all.iter().map(|stats| (group_name(stats.group), self.groups.leads_majority(stats.group).into()));
        let help = "Whether this node leads the group and reaches a majority of its voters";
        encode_gauges(encoder, "group_leads", help, "group", leads)?;
        let behind = self.groups.largest_lags().into_iter().map(|(group, lag)| (group_name(group), saturate(lag)));
        let help = "Log entries that the slowest replica lacks, by group that this node leads";
        encode_gauges(encoder, "group_lag_entries", help, "group", behind)?;
        let help = "Replicas that the shard lacks to reach the replication factor, by shard that this node leads";
        encode_gauges(encoder, "group_replicas_missing", help, "group", self.missing_replicas(&groups))?;
        let (store, seconds) = (self.groups.store_health(), Some(&Unit::Seconds));
        for (name, help, count) in [
            ("store_flushes", "Flushes of the store to disk", store.flush_count),
            ("store_written_keys", "Keys that were written to the store or deleted from it", store.written_keys),
            ("store_read_keys", "Single keys that were looked up in the store", store.read_keys),
            ("store_scans", "Ranges of keys that were read from the store", store.scans),
        ] {
            encode_metric(encoder, name, help, None, &ConstCounter::new(count))?;
        }
        let help = "Total duration of all flushes of the store";
        encode_metric(encoder, "store_flushing", help, seconds, &ConstCounter::new(store.flush_total.as_secs_f64()))?;
        let help = "Average duration of recent flushes of the store";
        encode_metric(encoder, "store_flush", help, seconds, &ConstGauge::new(store.flush_duration.as_secs_f64()))?;
        if let Some(free) = self.groups.health().disk_free_bytes {
            let help = "Free space on the disk of the data folder";
            encode_metric(encoder, "disk_free", help, Some(&Unit::Bytes), &ConstGauge::new(saturate(free)))?;
        }
        let help = "Minimum free space for new runs and uploads (watch.disk_free_bytes_min)";
        let min = ConstGauge::new(saturate(self.disk_free_min));
        encode_metric(encoder, "disk_free_min", help, Some(&Unit::Bytes), &min)?;
        let help = "Changes of the settings file that are not applied, as /readyz explains";
        let problems = saturate(u64::try_from(self.settings_problems.get().len()).unwrap_or(u64::MAX));
        encode_metric(encoder, "settings_problems", help, None, &ConstGauge::new(problems))?;
        let help = "Whether a restart of this node would fail, because its TLS files or settings are invalid";
        encode_metric(encoder, "cannot_restart", help, None, &ConstGauge::new(i64::from(self.cannot_restart())))?;
        let unfit = self.unfit.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let reasons = UnfitReason::ALL.map(|reason| (reason.name().to_owned(), i64::from(unfit.contains_key(&reason))));
        encode_gauges(encoder, "node_unfit", "Whether this node should not lead, by reason", "reason", reasons)?;
        self.peers.as_ref().map_or(Ok(()), |peers| encode_peers(encoder, peers, &all))
    }
}

fn encode_peers(encoder: &mut DescriptorEncoder, peers: &Peers, groups: &[ReplicaStats]) -> fmt::Result {
    let all = peers.stats();
    for (name, help, value) in PEER_GAUGES {
        let values = all.iter().map(|stats| (stats.peer.to_string(), saturate(value(stats))));
        encode_gauges(encoder, name, help, "peer", values)?;
    }
    for (name, help, value) in PEER_COUNTERS {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        for stats in &all {
            ConstCounter::new(value(stats)).encode(family.encode_family(&[("peer", stats.peer)])?)?;
        }
    }
    let help = "How far the peer's clock is ahead of this node's, in milliseconds";
    let skews = peers.skews().into_iter().map(|(peer, skew)| (peer.to_string(), skew.ahead_ms));
    encode_gauges(encoder, "peer_clock_ahead_ms", help, "peer", skews)?;
    if let Some(ahead) = peers.clock_ahead_ms(groups) {
        let help = "How far this node's clock is ahead of the majority's, in milliseconds";
        encode_metric(encoder, "clock_ahead_ms", help, None, &ConstGauge::new(ahead))?;
    }
    if let Some(at) = peers.certificate_expiry() {
        let help = "When other nodes stop accepting the certificate of this node, in seconds since 1970";
        encode_metric(encoder, "certificate_expiry_seconds", help, None, &ConstGauge::new(saturate(at)))?;
    }
    Ok(())
}

pub fn encode_metric(
    encoder: &mut DescriptorEncoder,
    name: &str,
    help: &str,
    unit: Option<&Unit>,
    metric: &impl EncodeMetric,
) -> fmt::Result {
    metric.encode(encoder.encode_descriptor(name, help, unit, metric.metric_type())?)
}

pub fn saturate(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
