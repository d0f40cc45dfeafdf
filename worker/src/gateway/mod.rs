//! `quorate gateway`: an MCP server in front of a company's tool servers, for agents of any vendor (GATEWAY, `docs/reference/gateway.md`).
//!
//! `http` takes a request, and passes it on to the `cluster` unless it is about `tools`. A call with a claim goes to `in_claim`, which uses
//! the worker's [`Caller`](crate::tools::Caller). Any other goes to `without_claim`: it passes as a read, or becomes a pending call. That is a run,
//! whose `steps` any replica does, each in its `turn`. The `pool` has the connections to the tool servers, and `accepted` the tools that an owner trusts.
//!
//! A gateway keeps nothing between two requests but caches and connections, which can be the `sessions` of agents. All else is in the cluster.

mod accepted;
mod admission;
mod answer;
mod args;
mod claim;
mod cluster;
mod content;
mod current_steps;
mod folder;
mod http;
mod in_claim;
mod instructions;
mod labels;
mod link;
mod links;
mod login;
mod metrics;
mod pool;
mod portable;
mod progress;
mod review;
mod running;
mod runs;
mod session_log;
mod sessions;
mod setup;
mod start;
mod status;
mod steps;
mod stored_answer;
mod tasks;
mod tools;
mod turn;
mod withdrawal;
mod without_claim;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use self::accepted::AcceptedTools;
use self::admission::Admission;
pub use self::args::GatewayArgs;
use self::current_steps::CurrentSteps;
use self::links::Links;
pub use self::login::GatewayLoginArgs;
use self::metrics::Metrics;
use self::pool::Pool;
use self::running::RunningCalls;
pub use self::setup::{GatewayAcceptArgs, GatewayInitArgs};
use self::status::Status;
use crate::log::log;
use crate::server::{COPY_REFUSAL, Role, Server, own_profiles};
use crate::tools::{Toolbox, matches_any, schema};

/// After this time, an agent is told that its call is not done yet. The promise is three seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(2700);
/// Time limit for the programs of the tool servers to end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Gateway {
    args: GatewayArgs,
    /// The gateway's public URL, without `/mcp`.
    public_url: String,
    cluster: Server,
    accepted: AcceptedTools,
    toolbox: Arc<Toolbox>,
    pool: Pool,
    admission: Admission,
    current_steps: CurrentSteps,
    links: Links,
    running: RunningCalls,
    /// New at each start, as the sessions are.
    replica: String,
    waiting_steps: Semaphore,
    metrics: Arc<Metrics>,
    status: Mutex<Status>,
    /// The calls and steps that a stop waits for.
    calls: TaskTracker,
    stopping: CancellationToken,
    /// A copy of `stopping` as a flag, for [`Caller`](crate::tools::Caller).
    is_stopping: AtomicBool,
}

impl Gateway {
    /// Fails on a mistake in the options, the files or the token. A tool server or a cluster that is down is no error.
    pub async fn start(args: GatewayArgs, public_url: String) -> anyhow::Result<Arc<Self>> {
        let config = args.mcp_config.as_deref().context("--mcp-config is required")?;
        let toolbox = Arc::new(Toolbox::of_file(config, args.connection.ca_file.as_deref(), args.test_tool.clone())?);
        let accepted = usable_tools(config, &toolbox)?;
        ensure!(
            args.hold.is_some() || !args.process.is_empty(),
            "the gateway would serve no process; add --hold for calls without a claim, or --process for the steps of a process"
        );
        let metrics = Arc::new(Metrics::new());
        let gateway = Arc::new(Self {
            public_url: public_url.trim_end_matches('/').to_owned(),
            cluster: Server::new(
                Role::Gateway,
                &args.connection,
                Some(own_profiles(&args.connection)),
                crate::transport::http(args.connection.ca_file.as_deref())?,
                metrics.cluster_failures.clone(),
            )?,
            pool: Pool::start(&toolbox, &accepted, args.max_calls, &metrics),
            admission: Admission::default(),
            current_steps: CurrentSteps::default(),
            links: Links::default(),
            running: RunningCalls::default(),
            replica: Uuid::new_v4().simple().to_string(),
            waiting_steps: Semaphore::new(steps::WAITING_STEPS_MAX),
            args,
            accepted,
            toolbox,
            metrics,
            status: Mutex::new(Status::Ready),
            calls: TaskTracker::new(),
            stopping: CancellationToken::new(),
            is_stopping: AtomicBool::new(false),
        });
        let status = gateway.look_at_cluster().await;
        if matches!(status, Status::Unauthorized(_)) || status == Status::Unavailable(COPY_REFUSAL.to_owned()) {
            gateway.stop(Duration::ZERO).await;
            bail!("cannot use the server; check --server and the gateway's token");
        }
        // Otherwise a rolling restart would send calls to a replica that has to refuse them.
        gateway.pool.wait_for_start().await;
        tokio::spawn(gateway.clone().watch_cluster());
        if let Some(process) = gateway.args.hold.clone() {
            gateway.warn_of_shared_state(&process).await;
            gateway.calls.spawn(gateway.clone().claim_steps_of_sessions());
            gateway.calls.spawn(gateway.clone().expire_calls());
            gateway.calls.spawn(gateway.clone().take_steps(process));
        }
        Ok(gateway)
    }

    /// Begins the shutdown: the gateway is not ready, takes no step, and begins no action. Waits and subscriptions end.
    pub fn begin_stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.stopping.cancel();
    }

    /// Waits at most `drain` for running calls, and then ends the tool servers.
    pub async fn stop(&self, drain: Duration) {
        self.begin_stop();
        self.calls.close();
        if timeout(drain, self.calls.wait()).await.is_err() {
            log!("{} calls are still running; people will be asked for their outcomes", self.calls.len());
        }
        drop(timeout(CLOSE_TIMEOUT, self.pool.close()).await);
    }
}

/// The accepted tools of the servers that are turned on. Fails if the settings of such a server can never work.
fn usable_tools(config: &Path, toolbox: &Toolbox) -> anyhow::Result<AcceptedTools> {
    let file = accepted::file_of(config);
    let accept = format!("quorate gateway accept --mcp-config {}", config.display());
    let accepted = AcceptedTools::read(&file)?
        .with_context(|| format!("no tool is accepted yet, since {} is missing; run: {accept}", file.display()))?;
    let in_entry = |name: &str| format!("cannot use --mcp-config {}: {name}", config.display());
    for (name, mistake) in toolbox.left_out() {
        ensure!(!accepted.has_server(&name), "{}: {mistake}", in_entry(&name));
        log!("The tool server {name} is left out: {mistake}");
    }
    let servers = toolbox.server_names()?;
    let accepted = accepted.of_servers(|server| servers.contains(server));
    for name in &servers {
        match toolbox.server(name)?.filter(|_| accepted.has_server(name)) {
            Some(server) => server.check_settings().with_context(|| in_entry(name))?,
            None => log!("The tool server {name} has no accepted tool. Run: {accept}"),
        }
    }
    for warning in accepted.tools.values().filter_map(schema::warning) {
        log!("{warning}");
    }
    for pattern in toolbox.test.chunks(1) {
        let exists = accepted.tools.values().any(|tool| matches_any(pattern, &tool.path()));
        ensure!(exists, "--test-tool {}: {} has no such tool", pattern[0], file.display());
    }
    Ok(accepted)
}
