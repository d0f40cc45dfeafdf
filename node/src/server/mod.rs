//! Runs a node on this machine, behind its HTTP listeners.

#[cfg(test)]
mod access_tests;
mod file_limit;
pub(crate) mod gateway;
mod listeners;
pub(crate) mod log;
mod names;
#[cfg(test)]
mod notice_tests;
mod options;
mod process_metrics;
pub(crate) mod signal;
mod startup;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use agentprocess::time::{Span, Timestamp};
use axum::Router;
use axum::routing::get;
use quorate_adapters::data_folder::DataFolder;
use quorate_adapters::object_storage;
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_http::admin::{self, Admin};
use quorate_http::auth::Authenticator;
use quorate_http::auth::health::{IssuerHealth, watch_issuers};
use quorate_http::http::health::{cluster_id, public_health};
use quorate_http::http::observe::Metrics;
use quorate_http::http::rate_limit::RateLimit;
use quorate_http::http::serve::{self, ConnectionLimits, Listener};
use quorate_http::http::{PublicListenerParts, hooks, public, receipts, rest};
use quorate_proto::Refusal;
use quorate_raft::raft::RaftGroups;
use quorate_service::api::{HasMembers, Settings};
use quorate_service::node::{Node, NodeOptions, Ports};
use quorate_service::operations::HasSeenGroup;
use quorate_web::{Web, pages};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

pub use options::{AdminListen, ClusterOptions, LiveSettings, Options};
pub use process_metrics::ALLOCATIONS;

use crate::version::COMMIT;

/// How often a server looks for changed files. Kubernetes replaces mounted files without a signal.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub struct Server {
    /// The MCP endpoint, such as `http://127.0.0.1:8080/mcp`.
    pub mcp_url: String,
    /// The URL of the administration listener, such as `http://127.0.0.1:8081`.
    pub admin_url: String,
    pub(crate) node: Node,
    /// `quorate dev` publishes its examples through these.
    pub groups: Arc<RaftGroups>,
    /// Responses ask clients to close their connections.
    closing: CancellationToken,
    stop: CancellationToken,
    tasks: Vec<AbortOnDropHandle<()>>,
}

/// Returns the connection limits of the public listener and of the administration listener.
pub(crate) fn connection_limits() -> (ConnectionLimits, ConnectionLimits) {
    let public = ConnectionLimits { connections_max: file_limit::connections_max(), ..ConnectionLimits::default() };
    (public, ConnectionLimits { name: "admin_connections", ..public })
}

impl Server {
    /// Returns once the node is ready for requests. Until then, its listeners respond with what it is waiting for.
    pub async fn start(options: Options) -> anyhow::Result<Self> {
        Self::start_unprepared(options, Arc::new(AtomicBool::new(true))).await
    }

    /// Starts a server for `quorate dev`, whose `/readyz` fails until `is_prepared` is set.
    #[expect(clippy::too_many_lines, reason = "it only connects the parts of a server")]
    pub async fn start_unprepared(options: Options, is_prepared: Arc<AtomicBool>) -> anyhow::Result<Self> {
        let ((public_listener, public_address), (admin_listener, admin_address)) =
            listeners::bind(options.listen, options.admin_listen, &options.live)?;
        let own_url = listeners::url(&public_listener, public_address);
        let (mcp_url, admin_url) = (format!("{own_url}/mcp"), listeners::url(&admin_listener, admin_address));
        let public_url = if options.settings.public_url.is_empty() { own_url } else { options.settings.public_url };
        let settings = Settings { public_url: public_url.clone(), ..options.settings };
        let live = options.live;
        let authenticator = live.map(|live| Arc::clone(&live.authenticator));
        let guard = live.map(|live| Arc::clone(&live.guard));
        let metrics = Arc::new(Metrics::default());
        let (closing, stop) = (CancellationToken::new(), CancellationToken::new());
        let mut tasks = Vec::new();
        process_metrics::register(&metrics, options.trace_metrics, &live);
        let (limits, admin_limits) = connection_limits();
        let mut serve_listener = |listener: Listener, limits: ConnectionLimits, starting: Router| {
            let listener = Listener { closing: closing.clone(), ..listener };
            let (started, tracker) = (Arc::new(OnceLock::new()), TaskTracker::new());
            let routes = startup::until_started(starting, Arc::clone(&started));
            let (metrics, stop) = (Arc::clone(&metrics), Box::pin(stop.clone().cancelled_owned()));
            let served = serve::serve(listener, routes, limits, metrics, tracker.clone(), stop);
            tasks.push(AbortOnDropHandle::new(tokio::spawn(served)));
            (started, tracker)
        };
        let (waiting_for, waiting_for_receiver) = watch::channel("opening the data folder".to_owned());
        let unavailable = startup::unavailable(waiting_for_receiver).route("/livez", get(async || "alive\n"));
        let (public_routes, public_tracker) = serve_listener(public_listener, limits, unavailable.clone());
        let (admin_routes, admin_tracker) = serve_listener(admin_listener, admin_limits, unavailable);

        let ports = Ports {
            clock: options.clock,
            volume: Arc::new(DataFolder::prepare(options.data)?),
            metrics: Arc::clone(&metrics) as _,
            notifications: live.map(|live| Arc::clone(&live.destination) as _),
            notices: live.map(|live| Arc::clone(&live.delivery) as _),
            webhooks: live.map(|live| Arc::clone(&live.receivers) as _),
            open_store: object_storage::opener(),
            ask_cluster: quorate_adapters::other_cluster::asker(),
            upload_store: options.upload_store,
            archive: options.archive.map(|archive| Arc::new(archive) as _),
        };
        let node = NodeOptions {
            shards: options.shards,
            cluster: options.cluster.map(ClusterOptions::over_grpc).transpose()?,
            settings,
            organizations: live.map(|live| Arc::clone(&live.organizations)),
            settings_problems: live.map(|live| Arc::new(live.problems.clone())),
            token_problems: authenticator.map(|authenticator| Arc::new(authenticator.problems())),
            compared: live.map(|live| Arc::clone(&live.compared)),
            operated_by: live.map(|live| Arc::new(live.operated_by.clone())),
            has_seen_group: has_seen_group(live.clone()),
            has_members: has_members(live),
            read_process: quorate_workflow::read_process,
            read_bindings: quorate_model::bindings::read,
            check_correction: quorate_worker::correction_mismatch,
            diagnostics: Arc::new(move || options.diagnostics.report(COMMIT)),
            retention: options.retention,
            evaluator: options.evaluator,
            backup: options.backup,
            health_limits: options.health_limits,
            upgrade_after: options.upgrade_after,
            snapshot_entries: None,
            commit: COMMIT,
        };
        let node = Node::start(node, ports, &waiting_for).await?;
        tasks.push(start_authentication(&authenticator, &node, &metrics, &stop));

        let readiness = startup::once_prepared(Arc::clone(&node.readiness), is_prepared);
        let administration = Arc::new(Admin {
            operations: Arc::clone(&node.operations),
            authenticator: authenticator.clone(),
            metrics: Arc::clone(&metrics),
            readiness: Arc::clone(&readiness),
            guard: guard.map(move |guard| Arc::new(guard.clone().for_admin(admin_address.ip()))),
            public_url: public_url.clone(),
            tracker: admin_tracker,
        });
        let rate_limit = Arc::new(RateLimit::new(options.fair_sharing));
        let pages = pages(Web {
            api: Arc::clone(&node.api),
            operations: Arc::clone(&node.operations),
            authenticator: authenticator.clone(),
            public_url: public_url.clone(),
            dev_people: options.dev_people,
            rate_limit: Arc::clone(&rate_limit),
            metrics: Arc::clone(&metrics),
            stall_timeout: limits.stall_timeout,
            tracker: public_tracker.clone(),
        });
        let hooks = hooks::routes(&node.api, &rate_limit, &public_tracker);
        let routes = public(PublicListenerParts {
            tools: Arc::clone(&node.api) as _,
            rest: rest::routes(Arc::clone(&node.api)),
            authenticator,
            public_url,
            guard,
            upload_bytes_max: options.settings.upload_bytes_max,
            limits,
            pages: pages.merge(hooks).merge(receipts::routes(&node.api)),
            probes: public_health(readiness).merge(cluster_id(&node.cluster_id)),
            rate_limit,
            metrics,
            tracker: public_tracker,
        });
        public_routes.get_or_init(|| routes);
        admin_routes.get_or_init(|| admin::admin(&administration).into());
        Ok(Self { mcp_url, admin_url, groups: Arc::clone(&node.groups), node, closing, stop, tasks })
    }

    /// Waits until the node fails. See [`Node::failed`].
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

/// Returns the task that watches the token issuers until `stop`.
fn start_authentication(
    authenticator: &Live<Authenticator>,
    node: &Node,
    metrics: &Metrics,
    stop: &CancellationToken,
) -> AbortOnDropHandle<()> {
    metrics.register(authenticator.get().metrics());
    metrics.register(Box::new(IssuerHealth(authenticator.clone())));
    authenticator.get().accept_agent_keys(&node.api);
    names::remember(&authenticator.get(), &node.api);
    let watch = stop.clone().run_until_cancelled_owned(watch_issuers(authenticator.clone()));
    AbortOnDropHandle::new(tokio::spawn(async move { watch.await.unwrap_or_default() }))
}

fn has_seen_group(live: Live<LiveSettings>) -> HasSeenGroup {
    Arc::new(move |org, group| live.get().authenticator.has_seen(org, group))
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
