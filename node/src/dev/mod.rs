//! `quorate dev`.

pub(crate) mod cluster;
mod conformance;
pub(crate) mod devfile;
pub(crate) mod examples;
mod gateway;
mod sample;
mod secrets;
pub(crate) mod token;
mod tour_agent;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use agentprocess::time::{Span, Timestamp};
use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use futures_util::future::{select_all, try_join_all};
use quorate_adapters::data_folder::{STORE, private_folder};
use quorate_adapters::evaluator::http::Http;
use quorate_adapters::http_client::client;
use quorate_adapters::outbox::{Destination, Receivers, Webhook};
use quorate_cli::client::dev_file::DEFAULT_DATA;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_env::clock::{Clock, MachineClocks, system_time};
use quorate_http::auth::dev::{DevIssuer, OPERATOR_GROUP};
use quorate_http::diagnostics::Diagnostics;
use quorate_http::http::guard::Guard;
use quorate_http::http::rate_limit::FairSharing;
use quorate_model::shell::quote;
use quorate_raft::groups::Unavailable;
use quorate_service::api::{CheckSettings, Settings};
use quorate_service::evaluator::{Endpoint, Evaluator, Limits, Scripted};
use quorate_service::jobs::retention::Rules;
use quorate_service::operations::OperatedBy;

use self::gateway::{DevGateway, DevGatewayArgs};
use crate::config::{LogFormat, validate_service_url};
use crate::server::{AdminListen, ClusterOptions, LiveSettings, Options, Server, log, signal};

/// This file marks a data folder with the sample month.
pub(crate) const SAMPLE_MARK: &str = "sample";
const SAMPLE_DATA: &str = "./.quorate-dev-sample";
const CONCURRENT_CHECKS_MAX: u32 = 64;
/// The organization with the example processes.
pub(crate) const ORGANIZATION: &str = "demo";

/// Start a development server with example processes and access tokens
///
/// Writes its URLs and tokens to DIR/dev.json. Restarting with the same folder keeps your data.
///
///   quorate dev
///   quorate dev --sample
///   quorate dev --gateway mcp.json --hold agent-calls
///   quorate process list
///   quorate token --agent my-agent
#[derive(Args, Clone)]
#[command(verbatim_doc_comment)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub(crate) struct Dev {
    /// Folder for the data and dev.json
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA, default_value_if("sample", "true", SAMPLE_DATA))]
    pub(crate) data: PathBuf,
    /// First build a month of sample runs, and log only warnings. Needs a new data folder, by default ./.quorate-dev-sample
    #[arg(long)]
    sample: bool,
    /// Address for MCP. Administration uses the next port, each further node the next two. Port 0: any free ports
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
    /// Number of nodes, all in this process. Must stay the same for the same data folder
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Number of shards of a new data folder [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=64))]
    shards: Option<u16>,
    /// Stop the clock. To advance it: POST /admin/v1/test/clock {"advance": "10m"}
    #[arg(long)]
    test_clock: bool,
    /// Make the clock of one node wrong by some milliseconds
    #[arg(long, value_name = "NODE=MS", hide = true, value_parser = parse_clock_skew, conflicts_with = "test_clock")]
    test_clock_skew: Option<(u16, i64)>,
    /// Keep the feature level of older data, as `quorate serve` does for a day
    #[arg(long, hide = true)]
    test_keep_level: bool,
    /// Count no runs for the analytics in the background, to measure what that costs
    #[arg(long, hide = true)]
    test_no_counting: bool,
    /// Ask this evaluator the questions of checks. Without it, a script answers instead of a model
    #[arg(long, value_name = "URL")]
    evaluator_url: Option<String>,
    /// Send operator alerts to this webhook instead of the log. The secret that signs them is in DIR/notify-key
    #[arg(long, value_name = "URL")]
    notify_url: Option<String>,
    /// A secret that bindings can name. It is in DIR/secrets/NAME, which is created if it is missing
    #[arg(long = "secret", value_name = "NAME")]
    secrets: Vec<String>,
    #[command(flatten)]
    gateway: DevGatewayArgs,
    /// Filter for the log on standard error, such as warn or quorate=debug
    #[arg(long, value_name = "FILTER", default_value = "info", default_value_if("sample", "true", "warn"))]
    log: String,
}

impl Dev {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let (log, _) = log::init(LogFormat::Text, &self.gateway.log_filter(&self.log), None)?;
        let mut stop = signal::StopSignal::listen()?;
        private_folder(&self.data, devfile::LOCK)?;
        let _lock = devfile::lock(&self.data)?;
        self.check_folder()?;
        devfile::remove(&self.data)?;
        let issuer = DevIssuer::open(&self.data)?;
        if self.sample {
            Box::pin(self.build_sample(&issuer, &mut stop)).await?;
        }
        let clock = Arc::new(if self.test_clock { Clock::test(Timestamp(0)) } else { Clock::system() });
        let is_prepared = Arc::new(AtomicBool::new(false));
        let mut nodes = Vec::new();
        for (number, cluster) in (0..).zip(cluster::options(self.nodes, self.shards.unwrap_or(1)).await?) {
            let skewed = self.test_clock_skew.filter(|(node, _)| *node == number + 1).map(|(_, ms)| {
                let system = move || Timestamp(system_time().0.saturating_add(ms));
                Arc::new(Clock::steady(MachineClocks::with_system(system), HealthLimits::default().clock_skew_ms_max))
            });
            let options = self.options(number, cluster, skewed.as_ref().unwrap_or(&clock), &issuer)?;
            let diagnostics = Diagnostics::new(&serde_json::Value::Null, log.clone());
            nodes
                .push(Box::pin(Server::start_unprepared(Options { diagnostics, ..options }, Arc::clone(&is_prepared))));
        }
        let nodes = tokio::select! {
            nodes = try_join_all(nodes) => nodes?,
            () = stop.wait() => return Ok(()),
        };
        let mut gateway = None;
        let ended = tokio::select! {
            ended = Box::pin(self.serve(&nodes, &issuer, &is_prepared, &mut gateway)) => ended,
            () = stop.wait() => Ok(()),
        };
        if let Some(gateway) = gateway {
            gateway.stop(&mut stop).await;
        }
        // One after another, so that the remaining nodes can take over the groups.
        for node in nodes {
            node.stop().await;
        }
        ended?;
        tracing::info!("stopped");
        Ok(())
    }

    /// Runs the nodes on a test clock, without the user's webhook and evaluator, and stops them again.
    async fn build_sample(&self, issuer: &DevIssuer, stop: &mut signal::StopSignal) -> anyhow::Result<()> {
        let offline = Self { notify_url: None, ..self.clone() };
        let clock = Arc::new(Clock::test(sample::start_time()));
        let mut nodes = Vec::new();
        for (number, cluster) in (0..).zip(cluster::options(self.nodes, self.shards.unwrap_or(1)).await?) {
            let options = offline.options(number, cluster, &clock, issuer)?;
            let options = Options { evaluator: Some(sample::evaluator()), ..options };
            nodes.push(Box::pin(Server::start_unprepared(options, Arc::default())));
        }
        let incomplete = || format!("the sample is incomplete; delete {} and start again", self.data.display());
        let nodes = tokio::select! {
            nodes = try_join_all(nodes) => nodes?,
            () = stop.wait() => bail!(incomplete()),
        };
        println!("Building a month of sample runs in {}.", self.data.display());
        let built = tokio::select! {
            built = Box::pin(sample::build(nodes.first().context("no node was started")?)) => built,
            () = stop.wait() => Err(anyhow!("interrupted")),
        };
        for node in nodes {
            node.stop().await;
        }
        built.with_context(incomplete)?;
        std::fs::write(self.data.join(SAMPLE_MARK), "").with_context(incomplete)
    }

    /// Publishes the examples, which can take a while if the catalog has no leader. Starts `gateway`, which the caller
    /// stops. Returns only after a failure.
    async fn serve(
        &self,
        nodes: &[Server],
        issuer: &DevIssuer,
        is_prepared: &AtomicBool,
        gateway: &mut Option<DevGateway>,
    ) -> anyhow::Result<()> {
        let first = nodes.first().context("no node was started")?;
        if self.test_clock {
            examples::retry(async || first.resume_test_clock().await.map_err(|error| Unavailable(error.message)))
                .await?;
        }
        examples::publish(&*first.groups, ORGANIZATION).await?;
        *gateway = self.gateway.start(&self.data, self.listen, issuer, nodes).await?;
        let gateway_url = gateway.as_ref().map(|gateway| gateway.mcp_url.as_str());
        // Before dev.json, whose existence means that the server is ready.
        conformance::write(&self.data, issuer, nodes, self.test_clock)?;
        let dev_file = devfile::write(&self.data, issuer, nodes, gateway_url)?;
        is_prepared.store(true, Ordering::Release);
        self.print_urls(&dev_file, nodes, gateway_url);
        self.print_next_step(gateway_url);
        let failed = select_all(nodes.iter().map(|node| Box::pin(node.failed())));
        tokio::select! {
            (error, ..) = failed => bail!(error),
            never = Box::pin(tour_agent::run(first, issuer)) => match never {},
        }
    }

    /// Refuses another number of nodes than in the data folder. Their stores are in other folders, so that the server would start
    /// without the data. Also refuses to add the sample to existing data.
    fn check_folder(&self) -> anyhow::Result<()> {
        let stored = if self.data.join(STORE).exists() {
            1
        } else {
            (0..u16::MAX).take_while(|number| self.node_folder(*number).exists()).count()
        };
        ensure!(
            stored == 0 || !self.sample,
            "--sample needs a new data folder, but {0} has data; choose another folder with --data, or continue with this one: \
             quorate dev --data {0}",
            quote(&self.data.to_string_lossy())
        );
        ensure!(
            stored == 0 || stored == usize::from(self.nodes),
            "the data folder {} was created with --nodes {stored}, not {}; start with --nodes {stored}, or choose another folder with \
             --data",
            self.data.display(),
            self.nodes
        );
        Ok(())
    }

    fn node_folder(&self, number: u16) -> PathBuf {
        self.data.join(format!("node-{}", number + 1))
    }

    fn print_urls(&self, dev_file: &Path, nodes: &[Server], gateway_url: Option<&str>) {
        println!("Quorate is running.");
        if let Some(node) = nodes.first() {
            println!("  Open            {}", node.web_url());
        }
        for node in nodes {
            println!("  MCP             {}\n  Administration  {}/admin/v1/openapi.json", node.mcp_url, node.admin_url);
        }
        if let Some(url) = gateway_url {
            println!("  Gateway         {url}");
        }
        println!("  Tokens          {} (agent-1, agent-2, mira@, fin@ and ops@example.com)", dev_file.display());
        for name in &self.secrets {
            println!("  Secret          {}", self.data.join("secrets").join(name).display());
        }
        if self.evaluator_url.is_none() {
            println!("  Checks          simulated: they pass, unless a step's summary contains [fail] or [unsure]");
        }
        if self.sample {
            println!(
                "  Sample          choose fin@example.com for a full inbox, or audit@example.com for the audit log"
            );
        }
    }

    fn print_next_step(&self, gateway_url: Option<&str>) {
        // The program may not be on the PATH.
        let program = quote(&std::env::args_os().next().unwrap_or_else(|| "quorate".into()).to_string_lossy());
        let is_default = self.data.as_os_str() == DEFAULT_DATA;
        let data = if is_default { String::new() } else { format!(" --data {}", quote(&self.data.to_string_lossy())) };
        if let Some(url) = gateway_url {
            let header = format!("Authorization: Bearer $({program} token --agent assistant --ttl 30d{data})");
            println!("Next: connect an agent to the gateway, with the token of an agent. For Claude Code:");
            println!("  claude mcp add --transport http company {} --header \"{header}\"", quote(url));
            println!("If it does no steps of processes, add ?tools=none to that URL for a shorter list of tools.");
            println!("To approve its calls, open the first address, and choose fin@example.com.");
            return;
        }
        println!("New here? Open the first address, and take the tour.");
        println!(
            "Next: connect an MCP client to the MCP URL, with one of the tokens as bearer token. To list the processes:"
        );
        println!("  {program} process list{data}");
    }

    pub(crate) fn options(
        &self,
        number: u16,
        cluster: Option<ClusterOptions>,
        clock: &Arc<Clock>,
        issuer: &DevIssuer,
    ) -> anyhow::Result<Options> {
        let destination = match &self.notify_url {
            None => Destination::Log,
            Some(url) => Destination::Webhook(Webhook::new(url, devfile::notify_key(&self.data)?.as_bytes(), true)?),
        };
        let checks = CheckSettings::default();
        let endpoint: Box<dyn Endpoint> = match &self.evaluator_url {
            None => Box::new(Scripted),
            Some(url) => {
                validate_service_url(url).map_err(|why| anyhow!("--evaluator-url {url}: {why}"))?;
                Box::new(Http::new(client(checks.timeout)?, url, None))
            }
        };
        let limits = Limits { timeout: checks.timeout, concurrent_max: CONCURRENT_CHECKS_MAX };
        let mut settings = Settings::new("");
        OPERATOR_GROUP.clone_into(&mut settings.operators);
        settings.counts_runs = !self.test_no_counting;
        let mut guard = Guard::loopback();
        // With another address than loopback, clients may use any name of this machine.
        if !self.listen.ip().is_loopback() {
            guard.hosts.push("*".to_owned());
        }
        let data = if cluster.is_some() { self.node_folder(number) } else { self.data.clone() };
        let operated_by = OperatedBy::Setting(ORGANIZATION.to_owned());
        let live = LiveSettings::new(&issuer.config(), None, guard, operated_by, BTreeMap::new(), destination)?;
        let live = LiveSettings { receivers: Arc::new(Receivers::with_loopback()), ..live };
        for group in [devfile::REQUESTERS, devfile::FINANCE, OPERATOR_GROUP] {
            live.authenticator.add_seen(ORGANIZATION, group);
        }
        Ok(Options {
            data,
            // Without a number, a cluster would add a shard for each node.
            shards: self.shards.or(cluster.is_some().then_some(1)),
            cluster,
            listen: self.address(number)?,
            admin_listen: AdminListen::NextPort,
            clock: Arc::clone(clock),
            settings,
            live: secrets::follow(&self.data, &self.secrets, live)?,
            upload_store: None,
            retention: Rules::default(),
            archive: None,
            evaluator: Some(Evaluator::new(endpoint, limits)),
            backup: None,
            health_limits: HealthLimits::default(),
            fair_sharing: FairSharing::default(),
            upgrade_after: Span(if self.test_keep_level { u64::MAX } else { 0 }),
            diagnostics: Diagnostics::default(),
            dev_people: devfile::people(issuer, self.sample || self.data.join(SAMPLE_MARK).exists())?,
            trace_metrics: None,
        })
    }

    /// The address for MCP. Each node uses two ports.
    fn address(&self, number: u16) -> anyhow::Result<SocketAddr> {
        let port = match self.listen.port() {
            0 => 0,
            first => first
                .checked_add(2 * number)
                .context("--listen: the port is too high for this number of nodes; use a lower one")?,
        };
        Ok(SocketAddr::new(self.listen.ip(), port))
    }
}

fn parse_clock_skew(text: &str) -> Result<(u16, i64), String> {
    let parsed = text.split_once('=').and_then(|(node, ms)| Some((node.parse().ok()?, ms.parse().ok()?)));
    parsed.ok_or_else(|| "must be a node number and milliseconds, such as 2=1500".to_owned())
}
