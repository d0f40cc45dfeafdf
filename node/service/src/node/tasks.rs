//! Background tasks of a node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use quorate_cluster::peers::{Build, Peers};
use quorate_env::live::Live;
use quorate_env::object_storage::OpenStore;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::GroupId;
use quorate_raft::raft::RaftGroups;
use tokio_util::sync::CancellationToken;

use super::agent_keys::{self, KeyMetrics};
use super::backlog_metrics::BacklogMetrics;
use super::backup::NodeBackup;
use super::cluster_node::ClusterNode;
use super::problem_metrics::ProblemMetrics;
use super::warnings::BACKUP_KEY;
use super::webhook_metrics::WebhookMetrics;
use super::work_metrics::WorkMetrics;
use super::{Ports, key_ring};
use crate::api::{Api, Settings};
use crate::backup::BackupOptions;
use crate::jobs::approvals;
use crate::jobs::deputies;
use crate::jobs::notices::{self, NoticeMetrics};
use crate::jobs::outbox::{self, OutboxMetrics};
use crate::jobs::retention::{Retention, RetentionMetrics, Rules, Watch};
use crate::jobs::schedules::{self, ScheduleMetrics};
use crate::jobs::settings::{ComparedSettings, SettingsWatch};
use crate::jobs::webhooks::{WAITING_MAX, Webhooks};
use crate::organization::Organization;

/// Starts notifications and retention, and follows changes on other nodes.
pub(super) fn start_tasks(
    api: &Arc<Api>,
    groups: &Arc<RaftGroups>,
    ports: &Ports,
    rules: Rules,
    comparison: Option<Arc<SettingsWatch>>,
    stop: &CancellationToken,
) -> [AbortOnDropHandle<()>; 10] {
    let (metrics, archive) = (&ports.metrics, ports.archive.clone());
    metrics.register(Box::new(BacklogMetrics { groups: Arc::clone(groups), clock: Arc::clone(&ports.clock) }));
    metrics.register(Box::new(KeyMetrics(Arc::clone(groups))));
    let limits = api.usage_limits().clone();
    metrics.register(Box::new(WorkMetrics { groups: Arc::clone(groups), clock: Arc::clone(&ports.clock), limits }));
    let leader = Arc::clone(groups);
    let leads = move |group| leader.leads(group);
    let (destination, outbox_metrics) = (ports.notifications.clone(), OutboxMetrics::default());
    metrics.register(Box::new(outbox_metrics.clone()));
    let outbox = outbox::run(Arc::clone(api.groups()), destination, outbox_metrics, leads.clone(), stop.clone());
    let node = groups.node();
    let shares_store = Arc::new(move |name: &str| comparison.as_ref().is_none_or(|watch| watch.shares_store(name)));
    let retention =
        Retention { api: Arc::clone(api), node, rules, archive, shares_store, metrics: RetentionMetrics::default() };
    metrics.register(Box::new(retention.metrics.clone()));
    let watch =
        Watch::new(Arc::clone(groups), Arc::clone(api.clock()), retention.rules.clone(), retention.metrics.clone());
    let followed = Arc::clone(api);
    let (local, clock) = (Arc::clone(groups), Arc::clone(&ports.clock));
    [
        AbortOnDropHandle::new(tokio::spawn(outbox)),
        spawn_until(stop, webhooks(api, groups, ports).run()),
        spawn_until(stop, watch.run()),
        start_schedules(api, groups, ports, stop),
        spawn_until(stop, repair_rules(Arc::clone(groups))),
        spawn_until(stop, async move {
            deputies::run(&*local, &clock, |group| local.leads(group), |group| local.local_state(group)).await;
        }),
        spawn_until(stop, async move { retention.run(leads).await }),
        spawn_until(stop, async move { followed.follow_changes().await }),
        spawn_until(stop, agent_keys::record_use(Arc::clone(api))),
        spawn_until(stop, key_ring::follow(Arc::clone(api), Arc::clone(groups))),
    ]
}

fn start_schedules(
    api: &Arc<Api>,
    groups: &Arc<RaftGroups>,
    ports: &Ports,
    stop: &CancellationToken,
) -> AbortOnDropHandle<()> {
    let metrics = ScheduleMetrics::default();
    ports.metrics.register(Box::new(metrics.clone()));
    let groups = Arc::clone(groups);
    let led_catalog = move || groups.leads(GroupId::Catalog).then(|| groups.local_state(GroupId::Catalog))?.ok();
    spawn_until(stop, schedules::run(Arc::clone(api), metrics, led_catalog))
}

fn webhooks(api: &Arc<Api>, groups: &Arc<RaftGroups>, ports: &Ports) -> Webhooks {
    ports.metrics.register(Box::new(WebhookMetrics { groups: Arc::clone(groups), clock: Arc::clone(&ports.clock) }));
    let groups = Arc::clone(groups);
    let led_state = Box::new(move |shard| if groups.leads(shard) { groups.local_state(shard).ok() } else { None });
    Webhooks { api: Arc::clone(api), receivers: ports.webhooks.clone(), led_state, waiting_max: WAITING_MAX }
}

/// Compares the settings with those of the other nodes, if there can be any.
pub(super) fn start_comparison(
    groups: &Arc<RaftGroups>,
    ports: &Ports,
    peers: Option<&Arc<Peers>>,
    own: Live<ComparedSettings>,
    Build { version, commit }: &Build,
    stop: &CancellationToken,
    tasks: &mut Vec<AbortOnDropHandle<()>>,
) -> Option<Arc<SettingsWatch>> {
    let watch = peers.cloned().map(|peers| {
        let (build, hellos) = (format!("{version} {commit}"), Box::new(move || peers.unequal_settings()));
        Arc::new(SettingsWatch::new(Arc::clone(groups), own, build, Arc::clone(&ports.open_store), hellos))
    });
    tasks.extend(watch.clone().map(|watch| spawn_until(stop, watch.run())));
    ports.metrics.register(Box::new(ProblemMetrics { groups: Arc::clone(groups), settings: watch.clone() }));
    watch
}

/// Tells people about their work.
pub(super) fn start_notices(
    groups: &Arc<RaftGroups>,
    ports: &Ports,
    Settings { public_url, operators, .. }: Settings,
    organizations: Live<BTreeMap<String, Organization>>,
    stop: &CancellationToken,
) -> AbortOnDropHandle<()> {
    let context = notices::Context {
        public_url: public_url.trim_end_matches('/').to_owned(),
        operators,
        organizations,
        delivery: ports.notices.clone(),
        metrics: NoticeMetrics::default(),
    };
    ports.metrics.register(Box::new(context.metrics.clone()));
    let leader = Arc::clone(groups);
    let notices = notices::run(Arc::clone(groups) as _, context, move |group| leader.leads(group), stop.clone());
    AbortOnDropHandle::new(tokio::spawn(notices))
}

/// Looks for approvals that nobody may give.
pub(super) fn start_reviews(
    groups: &Arc<RaftGroups>,
    ports: &Ports,
    organizations: Live<BTreeMap<String, Organization>>,
    stop: &CancellationToken,
) -> AbortOnDropHandle<()> {
    let (groups, clock) = (Arc::clone(groups), Arc::clone(&ports.clock));
    spawn_until(stop, async move { approvals::run(&groups, &clock, &organizations).await })
}

/// Starts the backup, if the settings have one.
pub(super) async fn start_backup(
    groups: &Arc<RaftGroups>,
    ports: &Ports,
    cluster: Option<&ClusterNode>,
    options: Option<BackupOptions>,
    stop: &CancellationToken,
) -> anyhow::Result<Option<(Arc<NodeBackup>, AbortOnDropHandle<()>)>> {
    let Some(options) = options else { return Ok(None) };
    let identity = cluster.map(|cluster| &cluster.member.identity);
    let open_store = match cluster.filter(|_| options.seal.key_id().is_none()) {
        Some(cluster) => unless_others_encrypt(Arc::clone(&ports.open_store), Arc::clone(&cluster.member.peers)),
        None => Arc::clone(&ports.open_store),
    };
    let backup = Arc::new(NodeBackup::new(groups, &ports.clock, identity, options, open_store).await?);
    ports.metrics.register(Box::new(backup.monitor.clone()));
    let task = spawn_until(stop, backup.run());
    Ok(Some((backup, task)))
}

/// For a node without a key: it must not put plain data into a backup that is meant to be encrypted.
fn unless_others_encrypt(open_store: OpenStore, peers: Arc<Peers>) -> OpenStore {
    Arc::new(move |url| {
        let Some(nodes) = peers.unequal_settings().remove(BACKUP_KEY) else { return open_store(url) };
        let refusal = anyhow!("the nodes {nodes:?} encrypt the backup, and this node has no key; set {BACKUP_KEY}");
        Box::pin(std::future::ready(Err(refusal)))
    })
}

async fn repair_rules(groups: Arc<RaftGroups>) {
    crate::jobs::rules::run(&*groups, |group| groups.leads(group), |group| groups.local_state(group)).await;
}

pub(super) async fn check_consistency(groups: Arc<RaftGroups>, every_s: u64) {
    groups.run_consistency_checks(Duration::from_secs(every_s)).await;
}

pub(super) async fn scrub(groups: Arc<RaftGroups>, every_s: u64) {
    groups.run_scrubs(Duration::from_secs(every_s)).await;
}

pub(super) fn spawn_until(
    stop: &CancellationToken,
    task: impl Future<Output = ()> + Send + 'static,
) -> AbortOnDropHandle<()> {
    let task = stop.clone().run_until_cancelled_owned(task);
    AbortOnDropHandle::new(tokio::spawn(async { task.await.unwrap_or_default() }))
}
