//! Starts and stops a node.

mod backlog_metrics;
mod backup;
mod cluster_node;
mod file_limit;
mod key_ring;
mod listeners;
mod metrics;
mod options;
mod organization_metrics;
mod problems;
mod process_metrics;
mod shutdown;
mod startup;
mod status;
mod store;
mod tasks;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use agentprocess::time::{Span, Timestamp};
use agentprocess::{CHECK_PROFILE, PARALLEL_PROFILE};
use anyhow::bail;
use axum::Router;
use axum::routing::get;
use quorate_proto::{GroupId, Refusal};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use backup::NodeBackup;
use cluster_node::ClusterNode;
use metrics::NodeMetrics;
pub use options::{AdminListen, ClusterOptions, LiveSettings, Options};
use organization_metrics::OrganizationMetrics;
use problems::{lag_problems, lost_shards, missing_logs, peer_problems};
use startup::StartupRouter;
use store::explain;
pub(crate) use store::{STORE, delete as delete_store, private_folder};
use tasks::{check_consistency, spawn_until, start_backup, start_tasks};

use crate::admin::{self, Admin};
use crate::api::{Api, HasMembers, tools};
use crate::clock::Clock;
use crate::cluster::bootstrap::is_cluster_node;
use crate::cluster::control::{Control, SharedUnfit};
use crate::cluster::topology::Topology;
use crate::engine::Engine;
use crate::evaluator::Evaluator;
use crate::groups::Groups as _;
use crate::http::health::Readiness;
use crate::http::observe::Metrics;
use crate::http::rate_limit::RateLimit;
use crate::http::serve::{self, ConnectionLimits};
use crate::http::{Public, public};
use crate::live::Live;
use crate::peers::Peers;
use crate::raft::{self, ApiHandler, RaftGroups};
use crate::timers;
use crate::web::{DevPerson, Web, pages};

/// Profiles that this version of Quorate supports. `check-1` also needs an evaluator.
pub(crate) const PROFILES: [&str; 2] = [PARALLEL_PROFILE, CHECK_PROFILE];

fn profiles(has_evaluator: bool) -> Vec<&'static str> {
    PROFILES.into_iter().filter(|profile| has_evaluator || *profile != CHECK_PROFILE).collect()
}

/// A running node.
pub struct Server {
    /// Such as `http://127.0.0.1:8080/mcp`.
    pub mcp_url: String,
    /// Such as `http://127.0.0.1:8081`.
    pub admin_url: String,
    api: Arc<Api<RaftGroups>>,
    /// `quorate dev` publishes its examples through these.
    pub groups: Arc<RaftGroups>,
    cluster: Option<ClusterNode>,
    timers: AbortOnDropHandle<()>,
    /// Responses ask clients to close their connections.
    closing: CancellationToken,
    stop: CancellationToken,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl Server {
    /// Returns once the node is ready for requests. Until then, its listeners respond with what it is waiting for.
    pub async fn start(options: Options) -> anyhow::Result<Self> {
        let ((public_listener, public_address), (admin_listener, admin_address)) =
            listeners::bind(options.listen, options.admin_listen).await?;
        let (mcp_url, admin_url) = (format!("http://{public_address}/mcp"), format!("http://{admin_address}"));
        let mut settings = options.settings;
        if settings.public_url.is_empty() {
            settings.public_url = format!("http://{public_address}");
        }
        let operators = settings.operators.clone();
        let (public_url, upload_bytes_max) = (settings.public_url.clone(), settings.upload_bytes_max);
        let live = options.live;
        let authenticator = live.map(|live| Arc::clone(&live.authenticator));
        let guard = live.map(|live| Arc::clone(&live.guard));
        let admin_guard = guard.map(move |guard| Arc::new(guard.clone().for_admin(admin_address.ip())));
        let metrics = Arc::new(Metrics::default());
        let (closing, stop) = (CancellationToken::new(), CancellationToken::new());
        let mut tasks = Vec::new();
        process_metrics::register(&metrics, options.trace_metrics);
        let limits = ConnectionLimits { connections_max: file_limit::connections_max(), ..ConnectionLimits::default() };
        let mut serve_listener = |listener: TcpListener, limits: ConnectionLimits, starting: Router| {
            let (router, tracker) = (StartupRouter::new(closing.clone()), TaskTracker::new());
            let (metrics, stop) = (Arc::clone(&metrics), stop.clone().cancelled_owned());
            let served = serve::serve(listener, router.router(starting), limits, metrics, tracker.clone(), stop);
            tasks.push(AbortOnDropHandle::new(tokio::spawn(served)));
            (router, tracker)
        };
        let (waiting_for, waiting_for_receiver) = watch::channel("opening the data folder".to_owned());
        let unavailable = startup::unavailable(waiting_for_receiver);
        let (public_router, public_tracker) = serve_listener(public_listener, limits, unavailable.clone());
        let admin_limits = ConnectionLimits { name: "admin_connections", ..limits };
        let (admin_router, admin_tracker) =
            serve_listener(admin_listener, admin_limits, unavailable.route("/livez", get(async || "alive\n")));

        let engine = store::open(&options.data, &options.health_limits, &waiting_for).await?;
        let clock = Arc::clone(&options.clock);
        let (groups, cluster) =
            start_groups(engine, options.cluster, options.shards, Arc::clone(&clock), &waiting_for).await?;
        let profiles = profiles(options.evaluator.is_some());
        let api = Api::new(Arc::clone(&groups), settings, Arc::clone(&clock)).with_upload_store(options.upload_store);
        let api = start_api(api.with_members(has_members(live.clone())), options.evaluator, &metrics);
        if let Some(cluster) = &cluster {
            cluster.accept_new_nodes(&api);
        }

        let behind_max = options.health_limits.behind_entries_max;
        let unfit = SharedUnfit::default();
        let peers = cluster.as_ref().map(|cluster| Arc::clone(&cluster.member.peers));
        let disk_free_min = options.health_limits.disk_free_bytes_min;
        metrics.register(Box::new(NodeMetrics::new(&groups, peers.as_ref(), &unfit, disk_free_min, live.clone())));
        metrics.register(authenticator.get().metrics());

        let backup = start_backup(&groups, &clock, cluster.as_ref(), options.backup, (&metrics, &stop)).await?;
        let (backup, backup_task) = backup.unzip();
        tasks.extend(backup_task);

        let control = Control {
            groups: Arc::clone(&groups),
            clock: Arc::clone(&options.clock),
            folder: options.data,
            health_limits: options.health_limits.clone(),
            member: cluster.as_ref().map(|cluster| cluster.member.clone()),
            unfit,
            upgrade_after: options.upgrade_after,
        };
        tasks.push(spawn_until(&stop, control.run()));
        tasks.push(spawn_until(&stop, check_consistency(Arc::clone(&groups), options.health_limits.digest_every_s)));
        let retention = (options.retention.clone(), options.archive);
        tasks.extend(start_tasks(&api, &live, &metrics, retention, (&public_url, operators), &stop));
        let timers = AbortOnDropHandle::new(tokio::spawn(timers::run(Arc::clone(&groups), Arc::clone(&clock))));

        let administration = Arc::new(Admin {
            backend: Arc::clone(&api) as _,
            authenticator: authenticator.clone(),
            organizations: live.map(|live| Arc::clone(&live.organizations)),
            operated_by: options.operated_by,
            retention: options.retention,
            profiles,
            tools: tools().iter().map(|tool| tool.name).collect(),
            metrics: Arc::clone(&metrics),
            readiness: readiness(&groups, peers.as_ref(), behind_max, live, backup.as_ref()),
            plan: status::plan(Arc::clone(&groups)),
            diagnostics: options.diagnostics,
            backup: backup.map(|backup| backup as _),
            cluster: status::cluster(Arc::clone(&groups), peers, options.upgrade_after, behind_max),
            guard: admin_guard,
            public_url: public_url.clone(),
            tracker: admin_tracker,
        });
        let rate_limit = Arc::default();
        let pages = people_pages(&api, &administration, options.dev_people, &rate_limit, limits.stall_timeout);
        public_router.set(public(Public {
            tools: Arc::clone(&api),
            authenticator,
            public_url,
            guard,
            upload_bytes_max,
            limits,
            rate_limit,
            pages,
            metrics,
            tracker: public_tracker,
        }));
        admin_router.set(admin::admin(&administration));
        Ok(Self { mcp_url, admin_url, api, groups, cluster, timers, closing, stop, tasks })
    }

    /// Where people open the pages.
    pub fn web_url(&self) -> String {
        self.mcp_url.strip_suffix("mcp").unwrap_or(&self.mcp_url).to_owned()
    }

    /// Sets the test clock to the latest time in the data folder. A new data folder starts at the present time.
    pub async fn resume_test_clock(&self) -> Result<(), Refusal> {
        let clock = self.api.clock();
        let time = match self.api.agreed_time().await? {
            Timestamp(0) => Clock::system().now(),
            agreed => agreed,
        };
        clock.advance(Span(u64::try_from(time.0 - clock.now().0).unwrap_or(0)));
        Ok(())
    }

    /// Waits until the store has failed, and returns the reason. Then the node must be restarted.
    pub async fn failed(&self) -> String {
        loop {
            if let Some(reason) = self.groups.store_health().failure {
                return reason;
            }
            tokio::time::sleep(STORE_CHECK_INTERVAL).await;
        }
    }
}

fn people_pages(
    api: &Arc<Api<RaftGroups>>,
    administration: &Arc<Admin>,
    dev_people: Vec<DevPerson>,
    rate_limit: &Arc<RateLimit>,
    stall_timeout: Duration,
) -> Router {
    pages(Web {
        tools: Arc::clone(api) as _,
        admin: admin::api(administration),
        authenticator: administration.authenticator.clone(),
        public_url: administration.public_url.clone(),
        dev_people,
        rate_limit: Arc::clone(rate_limit),
        metrics: Arc::clone(&administration.metrics),
        stall_timeout,
    })
}

/// Adds the evaluator and the metrics to the API, and lets it answer forwarded requests.
fn start_api(api: Api<RaftGroups>, evaluator: Option<Evaluator>, metrics: &Arc<Metrics>) -> Arc<Api<RaftGroups>> {
    if let Some(evaluator) = &evaluator {
        evaluator.register(metrics);
    }
    let api = measure_limits(api, metrics).with_evaluator(evaluator.map(|evaluator| Arc::new(evaluator) as _));
    let api = Arc::new(api);
    api.groups().set_api(api_handler(&api));
    metrics.limits.add(api.permits());
    api
}

/// Lets the metrics show what organizations use, and which limits they reach.
fn measure_limits(api: Api<RaftGroups>, metrics: &Arc<Metrics>) -> Api<RaftGroups> {
    let limits = api.usage_limits().clone();
    metrics.register(Box::new(OrganizationMetrics { groups: Arc::clone(api.groups()), limits }));
    let metrics = Arc::clone(metrics);
    api.with_limit_reached(Box::new(move |limit| metrics.count_limit_refusal(limit.name())))
}

const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Shorter than the time-out of most probes.
const CATALOG_READ_LIMIT: Duration = Duration::from_millis(800);

async fn start_groups(
    engine: Arc<dyn Engine>,
    cluster: Option<ClusterOptions>,
    shards: Option<u16>,
    clock: Arc<Clock>,
    waiting_for: &watch::Sender<String>,
) -> anyhow::Result<(Arc<RaftGroups>, Option<ClusterNode>)> {
    let Some(cluster) = cluster else { return Ok((start_single_node(engine, shards, clock).await?, None)) };
    let node = ClusterNode::start(engine, cluster, clock, waiting_for).await?;
    Ok((Arc::clone(&node.groups), Some(node)))
}

async fn start_single_node(
    engine: Arc<dyn Engine>,
    shards: Option<u16>,
    clock: Arc<Clock>,
) -> anyhow::Result<Arc<RaftGroups>> {
    if is_cluster_node(engine.as_ref()).map_err(explain)? {
        bail!("the data folder belongs to a node of a cluster; start it with its cluster settings");
    }
    RaftGroups::start(raft::Options::alone(shards, clock, engine)).await.map_err(explain)
}

/// A user group counts as empty only after this time: its members may not have signed in since this node started.
const MEMBERS_KNOWN_AFTER: Duration = Duration::from_hours(24);

/// Whether a user group may have members. If the settings list the organization's groups, only those do.
fn has_members(live: Live<LiveSettings>) -> HasMembers {
    let start = Instant::now();
    Box::new(move |org, group| {
        let live = live.get();
        match live.organizations.get(org).and_then(|organization| organization.groups.as_ref()) {
            Some(groups) => groups.contains(group),
            None => start.elapsed() < MEMBERS_KNOWN_AFTER || live.authenticator.has_seen(org, group),
        }
    })
}

/// Processes requests that other nodes forward.
fn api_handler(api: &Arc<Api<RaftGroups>>) -> ApiHandler {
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

/// Every call reads the catalog on the node that receives it. So a node that returns after a long time is not ready
/// before it has the catalog's log.
fn readiness(
    groups: &Arc<RaftGroups>,
    peers: Option<&Arc<Peers>>,
    behind_max: u64,
    live: Live<LiveSettings>,
    backup: Option<&Arc<NodeBackup>>,
) -> Readiness {
    let (groups, peers, backup) = (Arc::clone(groups), peers.cloned(), backup.map(|backup| backup.monitor.clone()));
    let caught_up = Arc::new(AtomicBool::new(false));
    Arc::new(move || {
        let (groups, peers, live, backup) = (Arc::clone(&groups), peers.clone(), live.get(), backup.clone());
        let caught_up = Arc::clone(&caught_up);
        Box::pin(async move {
            let mut problems = groups.problems().await;
            if problems.blocking.is_empty()
                && !matches!(tokio::time::timeout(CATALOG_READ_LIMIT, groups.state(GroupId::Catalog)).await, Ok(Ok(_)))
            {
                let problem = "this node cannot read the catalog yet; it may still receive its log";
                problems.blocking.push(problem.to_owned());
            }
            if problems.blocking.is_empty() && !caught_up.load(Ordering::Relaxed) {
                problems.blocking = missing_logs(groups.node(), &groups.statuses([]).await);
                caught_up.store(problems.blocking.is_empty(), Ordering::Relaxed);
            }
            let peers = peers.filter(|_| !groups.is_refused());
            if let Some((peers, topology)) = peers.as_ref().zip(Topology::read_local(&groups)) {
                problems.warnings.extend(lost_shards(&topology, groups.node(), &peers.disconnected()));
            }
            let has_problems = !problems.blocking.is_empty() || !problems.warnings.is_empty();
            if let Some(peers) = peers {
                problems.warnings.extend(peer_problems(&peers, has_problems));
                problems.warnings.extend(lag_problems(&groups, &peers, behind_max));
            }
            problems.warnings.extend(backup.and_then(|backup| backup.problem()));
            problems.warnings.extend(live.problems.iter().cloned());
            problems
        })
    })
}
