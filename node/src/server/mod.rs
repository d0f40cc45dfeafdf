//! Runs a node on this machine, behind its HTTP listeners.

mod file_limit;
mod listeners;
mod names;
#[cfg(test)]
mod notice_tests;
mod options;
mod process_metrics;
mod startup;

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::time::{Span, Timestamp};
use agentprocess::{CHECK_PROFILE, PARALLEL_PROFILE};
use axum::Router;
use axum::routing::get;
use quorate_adapters::data_folder::DataFolder;
use quorate_adapters::object_storage;
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_http::admin::{self, Admin};
use quorate_http::diagnostics::Diagnostics;
use quorate_http::http::health::public_health;
use quorate_http::http::observe::Metrics;
use quorate_http::http::rate_limit::RateLimit;
use quorate_http::http::serve::{self, ConnectionLimits};
use quorate_http::http::{Public, public};
use quorate_proto::Refusal;
use quorate_raft::raft::RaftGroups;
use quorate_service::api::{Api, HasMembers, tools};
use quorate_service::node::{Node, NodeOptions, Ports};
use quorate_web::{DevPerson, Web, pages};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

pub use options::{AdminListen, ClusterOptions, LiveSettings, Options};
use startup::StartupRouter;

use crate::version::COMMIT;

/// Profiles that this version of Quorate supports at every feature level. `check-1` also needs an evaluator.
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
    pub(crate) node: Node,
    /// `quorate dev` publishes its examples through these.
    pub groups: Arc<RaftGroups>,
    /// Responses ask clients to close their connections.
    closing: CancellationToken,
    stop: CancellationToken,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl Server {
    /// Returns once the node is ready for requests. Until then, its listeners respond with what it is waiting for.
    pub async fn start(options: Options) -> anyhow::Result<Self> {
        let ((public_listener, public_address), (admin_listener, admin_address)) =
            listeners::bind(options.listen, options.admin_listen)?;
        let (mcp_url, admin_url) = (format!("http://{public_address}/mcp"), format!("http://{admin_address}"));
        let mut settings = options.settings;
        if settings.public_url.is_empty() {
            settings.public_url = format!("http://{public_address}");
        }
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
            let (metrics, stop) = (Arc::clone(&metrics), Box::pin(stop.clone().cancelled_owned()));
            let served = serve::serve(listener, router.router(starting), limits, metrics, tracker.clone(), stop);
            tasks.push(AbortOnDropHandle::new(tokio::spawn(served)));
            (router, tracker)
        };
        let (waiting_for, waiting_for_receiver) = watch::channel("opening the data folder".to_owned());
        let unavailable = startup::unavailable(waiting_for_receiver).route("/livez", get(async || "alive\n"));
        let (public_router, public_tracker) = serve_listener(public_listener, limits, unavailable.clone());
        let admin_limits = ConnectionLimits { name: "admin_connections", ..limits };
        let (admin_router, admin_tracker) = serve_listener(admin_listener, admin_limits, unavailable);

        let profiles = profiles(options.evaluator.is_some());
        let organizations = live.map(|live| Arc::clone(&live.organizations));
        let ports = Ports {
            clock: options.clock,
            volume: Arc::new(DataFolder::prepare(options.data)?),
            metrics: Arc::clone(&metrics) as _,
            notifications: live.map(|live| Arc::clone(&live.destination) as _),
            notices: live.map(|live| Arc::clone(&live.delivery) as _),
            open_store: object_storage::opener(),
            upload_store: options.upload_store,
            archive: options.archive.map(|archive| Arc::new(archive) as _),
        };
        let node = NodeOptions {
            shards: options.shards,
            cluster: options.cluster.map(ClusterOptions::over_grpc).transpose()?,
            settings,
            organizations: organizations.clone(),
            settings_problems: live.map(|live| Arc::new(live.problems.clone())),
            has_members: has_members(live),
            retention: options.retention.clone(),
            evaluator: options.evaluator,
            backup: options.backup,
            health_limits: options.health_limits,
            upgrade_after: options.upgrade_after,
            snapshot_entries: None,
            commit: COMMIT,
        };
        let node = Node::start(node, ports, &waiting_for).await?;
        metrics.register(authenticator.get().metrics());
        names::remember(&authenticator.get(), &node.api);

        let administration = Arc::new(Admin {
            backend: Arc::clone(&node.api) as _,
            authenticator: authenticator.clone(),
            organizations,
            operated_by: options.operated_by,
            retention: options.retention,
            profiles,
            tools: tools().iter().map(|tool| tool.name).collect(),
            metrics: Arc::clone(&metrics),
            readiness: Arc::clone(&node.readiness),
            plan: Arc::clone(&node.plan),
            diagnostics: Diagnostics { commit: COMMIT, ..options.diagnostics },
            backup: node.backup.clone(),
            cluster: Arc::clone(&node.status),
            guard: admin_guard,
            public_url: public_url.clone(),
            tracker: admin_tracker,
        });
        let rate_limit = Arc::new(RateLimit::new(options.fair_sharing));
        let pages = people_pages(&node.api, &administration, options.dev_people, &rate_limit, limits.stall_timeout);
        let routes = public(Public {
            tools: Arc::clone(&node.api) as _,
            authenticator,
            public_url,
            guard,
            upload_bytes_max,
            limits,
            rate_limit,
            pages,
            metrics,
            tracker: public_tracker,
        });
        public_router.set(routes.merge(public_health(Arc::clone(&node.readiness))));
        admin_router.set(admin::admin(&administration));
        Ok(Self { mcp_url, admin_url, groups: Arc::clone(&node.groups), node, closing, stop, tasks })
    }

    /// See [`Node::failed`].
    pub async fn failed(&self) -> String {
        self.node.failed().await
    }

    /// Tells clients to call other nodes, and lets other nodes lead. The node still accepts connections and calls.
    pub async fn prepare_to_stop(&self) {
        self.closing.cancel();
        self.groups.stop_leading().await;
    }

    /// See [`Node::leave`].
    pub async fn leave(&self) -> Result<(), String> {
        self.node.leave().await
    }

    /// See [`Node::wait_until_unneeded`].
    pub async fn wait_until_unneeded(&self) {
        self.node.wait_until_unneeded().await;
    }

    /// Lets other nodes lead, finishes running requests, and closes the store.
    pub async fn stop(self) {
        let finish_calls = async {
            self.stop.cancel();
            for task in self.tasks {
                if let Err(error) = task.await {
                    tracing::error!(%error, "a listener of the node failed");
                }
            }
        };
        self.node.stop(finish_calls).await;
    }

    /// Where people open the pages.
    pub fn web_url(&self) -> String {
        self.mcp_url.strip_suffix("mcp").unwrap_or(&self.mcp_url).to_owned()
    }

    /// Sets the test clock to the latest time in the data folder. A new data folder starts at the present time.
    pub async fn resume_test_clock(&self) -> Result<(), Refusal> {
        let clock = self.node.api.clock();
        let time = match self.node.api.agreed_time().await? {
            Timestamp(0) => Clock::system().now(),
            agreed => agreed,
        };
        clock.advance(Span(u64::try_from(time.0 - clock.now().0).unwrap_or(0)));
        Ok(())
    }
}

fn people_pages(
    api: &Arc<Api>,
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
