//! `quorate serve`.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Span;
use anyhow::Context;
use clap::Args;
use futures_util::future::OptionFuture;
use object_store::ObjectStore;
use quorate_adapters::archive::Archive;
use quorate_adapters::blocking::poll;
use quorate_adapters::clock::machine_clocks;
use quorate_adapters::data_folder::DataFolder;
use quorate_adapters::object_storage::{self, Uploads};
use quorate_adapters::stateful_set::StatefulSet;
use quorate_adapters::telemetry::{self, TraceMetrics};
use quorate_cluster::cluster::bootstrap::BootstrapSettings;
use quorate_cluster::peers::ClusterSecret;
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_http::diagnostics::Diagnostics;
use quorate_model::settings::ConfigError;
use quorate_proto::FeatureLevels;
use quorate_service::api::Settings;
use quorate_service::jobs::retention::rules_of;
use quorate_service::node::prepare_to_rejoin;
use tokio_util::task::AbortOnDropHandle;

use super::config;
use super::reload::Reload;
use crate::config::{ClusterConfig, Config, UPGRADE_AFTER_S, validate_zone};
use crate::server::{AdminListen, ClusterOptions, LiveSettings, Options, Server, log, signal};

const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Start a production server
///
/// For HTTPS, set `tls` or add a reverse proxy. The server accepts the access tokens of the issuers in the settings.
/// With `cluster` settings, it creates a cluster with the other nodes, or rejoins it.
#[derive(Args)]
pub(super) struct Serve {
    #[command(flatten)]
    file: config::File,
    /// The node's failure domain, such as a rack. Overrides the setting cluster.zone
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,
}

impl Serve {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let mut loaded = self.file.load();
        let mut config = config::take_config(&mut loaded)?;
        if let Some(zone) = self.zone {
            validate_zone(&zone).map_err(|error| anyhow::anyhow!("--zone: {error}"))?;
            let cluster = config.cluster.as_mut().context("--zone requires cluster settings; add them or remove it")?;
            cluster.zone = Some(zone);
        }
        let address = config.cluster.as_ref().map_or_else(|| config.listen.to_string(), ClusterConfig::address);
        let (traces, trace_metrics) = telemetry::start(&config.tracing, &address)?.unzip();
        let (log, set_filter) = log::init(config.log.format, &config.log.filter, traces)?;
        for ConfigError { path, message } in loaded.warnings {
            tracing::warn!(setting = path, "{message}");
        }
        let diagnostics = Diagnostics::new(&loaded.settings, log);
        let (reload, live) = Reload::new(self.file, &config, loaded.settings, set_filter)?;
        let _reload = AbortOnDropHandle::new(tokio::spawn(reload.run()));
        let process = ProcessState { live, diagnostics, trace_metrics };
        let mut stop = signal::StopSignal::listen()?;
        while let ShutdownCause::Removed = run_server(&config, &process, &mut stop).await? {
            prepare_to_rejoin(&DataFolder(config.data_dir.clone()))?;
        }
        tracing::info!("stopped");
        Ok(())
    }
}

/// State that is kept when this process restarts the server to join again.
#[derive(Clone)]
struct ProcessState {
    live: Live<LiveSettings>,
    diagnostics: Diagnostics,
    trace_metrics: Option<TraceMetrics>,
}

/// Why a server has stopped.
enum ShutdownCause {
    Signal,
    /// The node was removed from the cluster or is damaged, and should join again (`cluster.rejoin`).
    Removed,
}

async fn run_server(
    config: &Config,
    process: &ProcessState,
    stop: &mut signal::StopSignal,
) -> anyhow::Result<ShutdownCause> {
    let cluster = cluster_options(config.cluster.as_ref(), config.shards)?;
    let ProcessState { live, diagnostics, trace_metrics } = process.clone();
    let options = Options { diagnostics, trace_metrics, ..options(config.clone(), cluster, live).await? };
    let started = Box::pin(Server::start(options));
    let server = tokio::select! {
        server = started => server?,
        () = stop.wait() => return Ok(ShutdownCause::Signal),
    };
    tracing::info!(mcp = server.mcp_url, admin = server.admin_url, "serving");
    let rejoins = config.cluster.as_ref().is_some_and(|cluster| cluster.rejoin);
    let (mut ended, mut failed) = (ShutdownCause::Signal, None);
    tokio::select! {
        () = stop.wait() => tokio::select! {
            () = delay_stop(&server, config) => {}
            () = stop.wait() => {}
        },
        error = server.failed() => failed = Some(error),
        () = server.wait_until_unneeded(), if rejoins => ended = ShutdownCause::Removed,
    }
    // Calls in progress may hang on a broken disk.
    if tokio::time::timeout(STOP_TIMEOUT, server.stop()).await.is_err() {
        tracing::error!("some calls did not finish in time; stopping anyway");
    }
    match failed {
        Some(error) => anyhow::bail!(error),
        None => Ok(ended),
    }
}

/// Continues to serve until load balancers have noticed, and until other nodes have the replicas of a node that leaves for good.
async fn delay_stop(server: &Server, config: &Config) {
    let (delay, set) = (Duration::from_secs(config.stop_delay_s), config.cluster.as_ref().and_then(stateful_set));
    if delay.is_zero() && set.is_none() {
        return;
    }
    server.prepare_to_stop().await;
    tokio::join!(tokio::time::sleep(delay), async {
        if let Some(set) = set {
            server.node.leave_if_dropped(&set).await;
        }
    });
}

fn stateful_set(cluster: &ClusterConfig) -> Option<StatefulSet> {
    let (name, service_account_dir) = (cluster.stateful_set.clone()?, cluster.service_account_dir.clone());
    Some(StatefulSet { name, service_account_dir })
}

fn cluster_options(cluster: Option<&ClusterConfig>, shards: Option<u16>) -> anyhow::Result<Option<ClusterOptions>> {
    let Some(cluster) = cluster else { return Ok(None) };
    let listen_error = || format!("cannot listen on {} (setting cluster.listen)", cluster.listen);
    let listener = quorate_adapters::tcp::listen(cluster.listen).with_context(listen_error)?;
    let join_token = cluster.join_token_file.as_ref().map(std::fs::read_to_string).transpose();
    let join_token = join_token.context("cannot read cluster.join_token_file")?.map(|token| token.trim().to_owned());
    let secret = cluster.secret_file.clone().map(|file| poll(move || ClusterSecret::read(&file)).map(ClusterSecret));
    let secret = secret.transpose().context("cluster.secret_file")?;
    let (address, join) = (cluster.address(), cluster.join.clone());
    let (expect, replication_factor, zone) =
        (cluster.bootstrap_expect, cluster.replication_factor, cluster.zone.clone());
    let dead_node_remove_after = Some(cluster.dead_node_remove_after_s).filter(|s| *s > 0).map(Duration::from_secs);
    let settings = BootstrapSettings {
        address,
        join,
        expect,
        shards: shards.unwrap_or(expect.max(1)),
        replication_factor,
        zone,
        join_token,
        dead_node_remove_after,
        add_shards_after: Duration::from_secs(cluster.add_shards_after_s),
        levels: FeatureLevels::SERVED,
    };
    Ok(Some(ClusterOptions { listener, settings, tls: cluster.tls.clone(), secret, wrap_network: None }))
}

async fn options(config: Config, cluster: Option<ClusterOptions>, live: Live<LiveSettings>) -> anyhow::Result<Options> {
    let evaluator = config.evaluator.as_ref().map(|config| config.evaluator(|name| std::env::var(name).ok()));
    let backup = config.backup.as_ref().map(|backup| backup.options(|name| std::env::var(name).ok()));
    let upload_store = open_store(config.upload_store.as_deref()).await.context("upload_store")?;
    let archive = open_store(config.retention.archive.as_deref()).await.context("retention.archive")?;
    let usage_limits = config.usage_limits();
    let upgrade_after_s = config.cluster.as_ref().map_or(UPGRADE_AFTER_S, |cluster| cluster.upgrade_after_s);
    let mut settings = Settings::new(config.public_url);
    settings.usage_limits = usage_limits;
    settings.lease = seconds(config.lease_s);
    settings.repeated_leases = config.repeated_leases;
    settings.spread_work = config.spread_work;
    settings.run_data_bytes_max = config.run_data_bytes_max;
    settings.upload_bytes_max = config.upload_bytes_max;
    settings.url_ttl = seconds(config.file_url_ttl_s);
    settings.operators = config.operator_group;
    settings.checks = config.evaluator.map_or_default(|config| config.settings());
    let clock = Clock::steady(machine_clocks(), config.watch.clock_skew_ms_max);
    Ok(Options {
        data: config.data_dir,
        shards: config.shards,
        cluster,
        listen: config.listen,
        admin_listen: AdminListen::Address(config.admin_listen),
        clock: Arc::new(clock),
        settings,
        live,
        upload_store: upload_store.map(|store| Arc::new(Uploads(store)) as _),
        retention: rules_of(&config.retention, &config.organizations),
        archive: archive.map(Archive),
        evaluator: evaluator.transpose()?,
        backup,
        health_limits: config.watch,
        fair_sharing: config.fair_sharing,
        upgrade_after: seconds(upgrade_after_s),
        diagnostics: Diagnostics::default(),
        dev_people: Vec::new(),
        trace_metrics: None,
    })
}

async fn open_store(url: Option<&str>) -> anyhow::Result<Option<Arc<dyn ObjectStore>>> {
    OptionFuture::from(url.map(object_storage::open_at_start)).await.transpose()
}

fn seconds(seconds: u64) -> Span {
    Span(seconds.saturating_mul(1000))
}
