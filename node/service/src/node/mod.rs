//! Starts and stops a node. `quorate serve`, `quorate dev` and the simulation all use [`Node::start`].

mod agent_keys;
mod backlog_metrics;
mod backup;
mod blockers;
mod cluster_node;
mod gate;
mod jobs;
pub mod metrics;
mod options;
mod organization_metrics;
mod problem_metrics;
mod problems;
mod readiness;
mod shutdown;
mod status;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod warnings;
mod webhook_metrics;
mod work_metrics;

use std::sync::Arc;

use anyhow::{anyhow, bail};
use futures_util::future::BoxFuture;
use quorate_cluster::cluster::bootstrap::is_cluster_node;
use quorate_cluster::cluster::control::{Control, SharedUnfit};
use quorate_env::live::Live;
use quorate_env::metrics::MetricsRegistry;
use quorate_env::task::AbortOnDropHandle;
use quorate_env::volume::Store;
use quorate_proto::GroupId;
use quorate_raft::raft::{self, ApiHandler, RaftGroups, Warnings};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::api::{Api, tools};
use crate::backup::{NewClusterGuard, Stores, is_unused};
use crate::evaluator::Evaluator;
use crate::intents::IntentWriter;
use crate::jobs::notices::{self, NoticeMetrics};
use crate::jobs::outbox::OutboxMetrics;
use crate::jobs::retention::{Retention, RetentionMetrics};
use crate::jobs::schedules::ScheduleMetrics;
use crate::jobs::settings::{ARCHIVE, SettingsWatch};
use crate::operations::{OperatedBy, Operations, profiles};
use crate::runner::Runner;

use backup::NodeBackup;
use cluster_node::ClusterNode;
use metrics::NodeMetrics;
pub use options::{MemberOptions, NodeOptions, Ports};
use organization_metrics::OrganizationMetrics;
pub use readiness::Readiness;
pub use shutdown::prepare_to_rejoin;
use store::explain;

pub struct Node {
    /// Names the cluster in its stores.
    pub cluster_id: String,
    pub api: Arc<Api>,
    pub operations: Arc<Operations>,
    pub groups: Arc<RaftGroups>,
    pub readiness: Readiness,
    cluster: Option<ClusterNode>,
    /// The groups have only a weak reference.
    _warnings: Arc<Warnings>,
    runner: Runner,
    stop: CancellationToken,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl Node {
    /// Returns once the node has opened its groups. Until then, `waiting_for` says what it is waiting for.
    pub fn start(
        options: NodeOptions,
        ports: Ports,
        waiting_for: &watch::Sender<String>,
    ) -> BoxFuture<'_, anyhow::Result<Self>> {
        Box::pin(Self::open(options, ports, waiting_for))
    }

    #[expect(clippy::too_many_lines, reason = "it only connects the parts of a node")]
    async fn open(options: NodeOptions, ports: Ports, waiting_for: &watch::Sender<String>) -> anyhow::Result<Self> {
        let equal_settings = warnings::equal_settings(&options, &ports);
        let rules = options.retention_rules(&ports);
        let build = options.build();
        let (clock, metrics, limits) = (&ports.clock, &ports.metrics, options.health_limits);
        let engine = store::open(&ports.volume, &limits, waiting_for).await?;
        let mut alone = raft::Options::alone(options.shards, Arc::clone(clock), engine);
        alone.snapshot_entries = options.snapshot_entries.unwrap_or(alone.snapshot_entries);
        alone.election_timeout_ms = limits.election_timeout_ms;
        let guard =
            NewClusterGuard::new(options.backup.as_ref(), Arc::clone(&ports.open_store), ports.volume.to_string());
        let (groups, cluster) = match options.cluster {
            None => (start_single_node(alone, &guard, waiting_for).await?, None),
            Some(member) => {
                store::recall_members(&*ports.volume, &member.connector, &member.settings.join).await;
                let node =
                    ClusterNode::start(alone, member, build.clone(), equal_settings, &guard, waiting_for).await?;
                ports.volume.delete(Store::SetAside)?;
                (Arc::clone(&node.groups), Some(node))
            }
        };
        groups.set_disk_free_bytes_min(limits.disk_free_bytes_min);
        let mut urls = options.compared.get().stores.clone();
        // A single node may have no right to read its archive.
        urls.retain(|name, _| name != ARCHIVE || cluster.is_some());
        let id = backup::cluster_id(&groups, cluster.as_ref()).await?;
        let seal = options.backup.as_ref().map(|backup| Arc::clone(&backup.seal));
        let stores = Arc::new(Stores::new(
            Arc::clone(&groups),
            Arc::clone(&ports.open_store),
            Arc::clone(&ports.ask_cluster),
            urls,
            id.clone(),
            seal,
        ));
        stores.ask_at_start().await?;
        let api = Api::new(Arc::clone(&groups) as _, options.settings.clone(), Arc::clone(clock));
        let api = api.with_upload_store(ports.upload_store.clone()).with_members(options.has_members);
        let api = api.with_organizations(options.organizations.clone());
        let intent_writer = IntentWriter::with_stores(Arc::clone(&stores) as _, id.clone());
        metrics.register(Box::new(intent_writer.clone()));
        let api = api.with_intent_writer(Some(intent_writer));
        let profiles = profiles(options.evaluator.is_some());
        let api = start_api(api, &groups, options.evaluator, metrics);
        if let Some(cluster) = &cluster {
            cluster.accept_new_nodes(&api);
        }

        let (unfit, problems) = (SharedUnfit::default(), options.settings_problems);
        let peers = cluster.as_ref().map(|cluster| Arc::clone(&cluster.member.peers));
        let own = NodeMetrics::new(&groups, peers.as_ref(), &unfit, limits.disk_free_bytes_min, problems.clone());
        metrics.register(Box::new(own));

        let new_backup = |backup| {
            Arc::new(NodeBackup::new(
                &groups,
                &ports,
                cluster.as_ref(),
                id.clone(),
                &options.settings.public_url,
                backup,
            ))
        };
        let backup = options.backup.map(new_backup);
        let comparison = peers.clone().map(|peers| {
            let (build, hellos) =
                (format!("{} {}", build.version, build.commit), Box::new(move || peers.unequal_settings()));
            let open_store = Arc::clone(&ports.open_store);
            Arc::new(SettingsWatch::new(Arc::clone(&groups), options.compared, build, open_store, hellos))
        });
        let control = Control {
            groups: Arc::clone(&groups),
            clock: Arc::clone(clock),
            folder: Arc::clone(&ports.volume),
            health_limits: limits.clone(),
            member: cluster.as_ref().map(|cluster| cluster.member.clone()),
            unfit,
            upgrade_after: options.upgrade_after,
            adds_shards: options.shards.is_none(),
        };
        let (watch, owned) = (comparison.clone(), Arc::clone(&stores));
        let shared = jobs::JobDependencies {
            control,
            retention: Retention {
                api: Arc::clone(&api),
                node: groups.node(),
                rules,
                archive: ports.archive.clone(),
                shares_store: Arc::new(move |name| {
                    owned.allows_deletion(name) && watch.as_ref().is_none_or(|watch| watch.shares_store(name))
                }),
                metrics: RetentionMetrics::default(),
            },
            notices: notices::Context {
                public_url: options.settings.public_url.trim_end_matches('/').to_owned(),
                operators: options.settings.operators,
                organizations: options.organizations.clone(),
                delivery: ports.notices.clone(),
                metrics: NoticeMetrics::default(),
            },
            notifications: ports.notifications.clone(),
            webhooks: ports.webhooks.clone(),
            outbox_metrics: OutboxMetrics::default(),
            schedule_metrics: ScheduleMetrics::default(),
            definitions: Arc::default(),
            counts_runs: options.settings.counts_runs,
            comparison: comparison.clone(),
            backup: backup.as_ref().map(|backup| backup.0.clone()),
            stores: Arc::clone(&stores),
        };
        let (runner, stop) = (Runner::new(Arc::clone(&groups) as _), CancellationToken::new());
        register_metrics(&**metrics, &shared, &runner);
        let tasks = jobs::start(shared, &runner, &stop);
        let problems = problems.map(move |own| Arc::new([&own[..], &options.token_problems.get()[..]].concat()));
        let backup_monitor = backup.as_ref().map(|backup| backup.0.monitor.clone());
        let warnings = warnings::warnings(peers.clone(), comparison, backup_monitor, runner.clone(), problems);
        groups.set_warnings(&warnings);
        let operations = Operations {
            api: Arc::clone(&api),
            organizations: options.organizations,
            operated_by: checked_against_catalog(&options.operated_by, &groups),
            has_seen_group: options.has_seen_group,
            retention: options.retention,
            profiles,
            tools: tools().iter().map(|tool| tool.name).collect(),
            read_process: options.read_process,
            read_bindings: options.read_bindings,
            check_correction: options.check_correction,
            diagnostics: options.diagnostics,
            status: status::cluster(
                Arc::clone(&groups),
                Arc::clone(clock),
                peers.clone(),
                build,
                options.upgrade_after,
                limits.behind_entries_max,
            ),
            plan: status::plan(Arc::clone(&groups)),
            gate: gate::gate(Arc::clone(&groups), cluster.is_some()),
            backup: backup.map(|backup| backup as _),
            stores: Some(stores),
        };
        Ok(Self {
            cluster_id: id,
            _warnings: warnings,
            runner,
            readiness: readiness::readiness(&groups, peers.as_ref(), limits.behind_entries_max, clock),
            api,
            operations: Arc::new(operations),
            groups,
            cluster,
            stop,
            tasks,
        })
    }
}

fn register_metrics(metrics: &dyn MetricsRegistry, shared: &jobs::JobDependencies, runner: &Runner) {
    let (groups, clock) = (|| Arc::clone(&shared.control.groups), || Arc::clone(&shared.control.clock));
    let limits = shared.retention.api.usage_limits().clone();
    metrics
        .register(Box::new(problem_metrics::ProblemMetrics { groups: groups(), settings: shared.comparison.clone() }));
    metrics.register(Box::new(backlog_metrics::BacklogMetrics { groups: groups(), clock: clock() }));
    metrics.register(Box::new(agent_keys::KeyMetrics(groups())));
    metrics.register(Box::new(work_metrics::WorkMetrics { groups: groups(), clock: clock(), limits }));
    metrics.register(Box::new(webhook_metrics::WebhookMetrics { groups: groups(), clock: clock() }));
    metrics.register(Box::new(shared.outbox_metrics.clone()));
    metrics.register(Box::new(shared.retention.metrics.clone()));
    metrics.register(Box::new(shared.schedule_metrics.clone()));
    metrics.register(Box::new(shared.notices.metrics.clone()));
    metrics.register(Box::new(runner.clone()));
}

/// Adds what this node's replica of the catalog knows. If the replica cannot be opened, the settings alone decide: operators
/// need the status of the cluster most when something is broken.
fn checked_against_catalog(operated_by: &Live<OperatedBy>, groups: &Arc<RaftGroups>) -> Live<OperatedBy> {
    let groups = Arc::clone(groups);
    operated_by.map(move |operated_by| match groups.local_state(GroupId::Catalog) {
        Ok(catalog) => Arc::new(operated_by.clone().checked_against(&catalog)),
        Err(_) => Arc::new(operated_by.clone()),
    })
}

async fn start_single_node(
    options: raft::Options,
    guard: &NewClusterGuard,
    waiting_for: &watch::Sender<String>,
) -> anyhow::Result<Arc<RaftGroups>> {
    if is_cluster_node(options.engine.as_ref()).map_err(explain)? {
        bail!("the data folder belongs to a node of a cluster; start it with its cluster settings");
    }
    if is_unused(options.engine.as_ref())? {
        guard.wait(waiting_for).await;
    }
    let groups = RaftGroups::start(options).await.map_err(explain)?;
    groups.raise_groups().await.map_err(|unavailable| anyhow!(unavailable.0))?;
    Ok(groups)
}

/// Adds the evaluator and the metrics to the API, and lets it answer forwarded requests.
fn start_api(
    api: Api,
    groups: &Arc<RaftGroups>,
    evaluator: Option<Evaluator>,
    metrics: &Arc<dyn MetricsRegistry>,
) -> Arc<Api> {
    if let Some(evaluator) = &evaluator {
        evaluator.register(&**metrics);
    }
    let api = measure_limits(api, groups, metrics).with_evaluator(evaluator.map(|evaluator| Arc::new(evaluator) as _));
    let api = Arc::new(api);
    groups.set_api(api_handler(&api));
    metrics.limits().add(api.permits());
    api
}

/// Lets the metrics show what organizations use, and which limits they reach.
fn measure_limits(api: Api, groups: &Arc<RaftGroups>, metrics: &Arc<dyn MetricsRegistry>) -> Api {
    let limits = api.usage_limits().clone();
    metrics.register(Box::new(OrganizationMetrics { groups: Arc::clone(groups), limits }));
    let metrics = Arc::clone(metrics);
    api.with_limit_reached(Box::new(move |limit| metrics.count_limit_refusal(limit.name())))
}

/// Processes requests that other nodes forward.
fn api_handler(api: &Arc<Api>) -> ApiHandler {
    // The API owns the groups, and the groups own this handler.
    let api = Arc::downgrade(api);
    Box::new(move |request| {
        let api = api.upgrade();
        Box::pin(async move {
            match api {
                Some(api) => api.serve(&request).await,
                None => Vec::new(),
            }
        })
    })
}
