//! Background tasks of a node.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::backlog_metrics::BacklogMetrics;
use super::backup::NodeBackup;
use super::cluster_node::ClusterNode;
use super::key_ring;
use super::options::LiveSettings;
use crate::api::Api;
use crate::backup::BackupOptions;
use crate::clock::Clock;
use crate::http::observe::Metrics;
use crate::live::Live;
use crate::notices::{self, NoticeMetrics};
use crate::outbox::{self, OutboxMetrics};
use crate::raft::RaftGroups;
use crate::retention::{Archive, Retention, RetentionMetrics, Rules};

/// Starts all background tasks except the control loop: notifications, retention, changes on other nodes, and notices
/// for people. `pages` are the URL of the pages and the group of operators.
pub(super) fn start_tasks(
    api: &Arc<Api<RaftGroups>>,
    live: &Live<LiveSettings>,
    metrics: &Metrics,
    (rules, archive): (Rules, Option<Archive>),
    pages: (&str, String),
    stop: &CancellationToken,
) -> [AbortOnDropHandle<()>; 5] {
    metrics.register(Box::new(BacklogMetrics(Arc::clone(api))));
    let leader = Arc::clone(api.groups());
    let leads = move |group| leader.leads(group);
    let (destination, outbox_metrics) = (live.map(|live| Arc::clone(&live.destination)), OutboxMetrics::default());
    metrics.register(Box::new(outbox_metrics.clone()));
    let outbox = outbox::run(Arc::clone(api.groups()), destination, outbox_metrics, leads.clone(), stop.clone());
    let retention = Retention { api: Arc::clone(api), rules, archive, metrics: RetentionMetrics::default() };
    metrics.register(Box::new(retention.metrics.clone()));
    let followed = Arc::clone(api);
    [
        AbortOnDropHandle::new(tokio::spawn(outbox)),
        spawn_until(stop, async move { retention.run(leads).await }),
        spawn_until(stop, async move { followed.follow_changes().await }),
        spawn_until(stop, key_ring::follow(Arc::clone(api))),
        start_notices(api, live, metrics, pages, stop),
    ]
}

/// Tells people about their work.
fn start_notices(
    api: &Arc<Api<RaftGroups>>,
    live: &Live<LiveSettings>,
    metrics: &Metrics,
    (public_url, operators): (&str, String),
    stop: &CancellationToken,
) -> AbortOnDropHandle<()> {
    let context = notices::Context {
        public_url: public_url.trim_end_matches('/').to_owned(),
        operators,
        organizations: live.map(|live| Arc::clone(&live.organizations)),
        delivery: live.map(|live| Arc::clone(&live.delivery)),
        metrics: NoticeMetrics::default(),
    };
    metrics.register(Box::new(context.metrics.clone()));
    let (groups, leader) = (Arc::clone(api.groups()), Arc::clone(api.groups()));
    let notices = notices::run(groups, context, move |group| leader.leads(group), stop.clone());
    AbortOnDropHandle::new(tokio::spawn(notices))
}

/// Starts the backup, if the settings have one.
pub(super) async fn start_backup(
    groups: &Arc<RaftGroups>,
    clock: &Arc<Clock>,
    cluster: Option<&ClusterNode>,
    options: Option<BackupOptions>,
    (metrics, stop): (&Metrics, &CancellationToken),
) -> anyhow::Result<Option<(Arc<NodeBackup>, AbortOnDropHandle<()>)>> {
    let Some(options) = options else { return Ok(None) };
    let identity = cluster.map(|cluster| &cluster.member.identity);
    let backup = Arc::new(NodeBackup::new(groups, clock, identity, options).await?);
    metrics.register(Box::new(backup.monitor.clone()));
    let task = spawn_until(stop, backup.run());
    Ok(Some((backup, task)))
}

pub(super) async fn check_consistency(groups: Arc<RaftGroups>, every_s: u64) {
    groups.run_consistency_checks(Duration::from_secs(every_s)).await;
}

pub(super) fn spawn_until(
    stop: &CancellationToken,
    task: impl Future<Output = ()> + Send + 'static,
) -> AbortOnDropHandle<()> {
    let task = stop.clone().run_until_cancelled_owned(task);
    AbortOnDropHandle::new(tokio::spawn(async { task.await.unwrap_or_default() }))
}
