use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use agentprocess::time::Span;
use anyhow::{Context as _, anyhow};
use quorate_adapters::archive::Archive;
use quorate_adapters::listener_tls::ListenerTls;
use quorate_adapters::notices::Delivery;
use quorate_adapters::outbox::{Destination, Receivers};
use quorate_adapters::peers::{ClusterTls, GrpcNetwork};
use quorate_adapters::telemetry::TraceMetrics;
use quorate_cluster::cluster::bootstrap::BootstrapSettings;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_cluster::peers::{ClusterSecret, Connector};
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_env::network::Network;
use quorate_env::object_storage::UploadStore;
use quorate_http::auth::Authenticator;
use quorate_http::auth::config::AuthConfig;
use quorate_http::diagnostics::Diagnostics;
use quorate_http::http::guard::Guard;
use quorate_http::http::rate_limit::FairSharing;
use quorate_service::api::Settings;
use quorate_service::backup::BackupOptions;
use quorate_service::evaluator::Evaluator;
use quorate_service::jobs::retention::Rules;
use quorate_service::jobs::settings::ComparedSettings;
use quorate_service::node::MemberOptions;
use quorate_service::operations::OperatedBy;
use quorate_service::organization::Organization;
use quorate_web::DevPerson;
use tokio::net::TcpListener;

pub struct Options {
    pub data: PathBuf,
    /// Number of shards of a new single node. `None`: one, and a cluster gets one for each node.
    pub shards: Option<u16>,
    /// The options of a cluster member. `None` for a single node.
    pub cluster: Option<ClusterOptions>,
    /// The address of the public listener, for MCP and files.
    pub listen: SocketAddr,
    pub admin_listen: AdminListen,
    pub clock: Arc<Clock>,
    /// The API's settings. If `public_url` is empty, the address of the public listener replaces it.
    pub settings: Settings,
    pub live: Live<LiveSettings>,
    /// The store of uploaded files. With `None`, the shards store the bytes.
    pub upload_store: Option<Arc<dyn UploadStore>>,
    /// How long runs are kept after their end.
    pub retention: Rules,
    /// The archive for the records of deleted runs.
    pub archive: Option<Archive>,
    /// The evaluator of checks. With `None`, the profile `check-1` is not supported.
    pub evaluator: Option<Evaluator>,
    pub backup: Option<BackupOptions>,
    pub health_limits: HealthLimits,
    pub fair_sharing: FairSharing,
    /// A new feature level is used this long after the last node was upgraded.
    pub upgrade_after: Span,
    /// The information that support needs about this node.
    pub diagnostics: Diagnostics,
    /// People to sign in as without a password. Only for development.
    pub dev_people: Vec<DevPerson>,
    /// The metrics of trace export, if this process sends traces.
    pub trace_metrics: Option<TraceMetrics>,
}

/// Settings that take effect without a restart.
#[derive(Clone)]
pub struct LiveSettings {
    pub authenticator: Arc<Authenticator>,
    pub guard: Arc<Guard>,
    /// The TLS settings of the public listener, or `None` for plain HTTP.
    pub tls: Arc<Option<ListenerTls>>,
    /// The TLS settings of the administration listener, or `None` for plain HTTP.
    pub admin_tls: Arc<Option<ListenerTls>>,
    pub operated_by: OperatedBy,
    /// Optional settings by organization.
    pub organizations: Arc<BTreeMap<String, Organization>>,
    /// Where notifications for programs are sent.
    pub destination: Arc<Destination>,
    /// How notices reach people. At first, they are only written to the log.
    pub delivery: Arc<Delivery>,
    /// The HTTP clients for the outbound webhooks of processes.
    pub receivers: Arc<Receivers>,
    /// Changes of the settings file that are not applied, and what to do.
    pub problems: Vec<String>,
    /// What the nodes of a cluster compare.
    pub compared: Arc<ComparedSettings>,
}

impl LiveSettings {
    /// `previous` are the settings that these replace.
    pub fn new(
        auth: &AuthConfig,
        previous: Option<&Self>,
        guard: Guard,
        operated_by: OperatedBy,
        organizations: BTreeMap<String, Organization>,
        destination: Destination,
    ) -> anyhow::Result<Self> {
        let authenticator = match previous {
            None => Authenticator::new(auth),
            Some(previous) => previous.authenticator.with_config(auth),
        };
        let authenticator = authenticator.map_err(|errors| {
            anyhow!("authentication: {}", errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
        })?;
        Ok(Self {
            authenticator: Arc::new(authenticator),
            guard: Arc::new(guard),
            tls: Arc::default(),
            admin_tls: Arc::default(),
            operated_by,
            organizations: Arc::new(organizations),
            destination: Arc::new(destination),
            delivery: Arc::default(),
            receivers: Arc::default(),
            problems: Vec::new(),
            compared: Arc::default(),
        })
    }
}

pub struct ClusterOptions {
    /// The socket on which the other nodes connect.
    pub listener: TcpListener,
    pub settings: BootstrapSettings,
    /// The TLS settings between nodes, or `None` for no TLS.
    pub tls: Option<ClusterTls>,
    /// Lets this node join without a join token, and other new nodes through this one.
    pub secret: Option<ClusterSecret>,
    /// Lets a drill break this node's links.
    pub wrap_network: Option<WrapNetwork>,
}

pub type WrapNetwork = Box<dyn FnOnce(Arc<dyn Network>) -> Arc<dyn Network> + Send + Sync>;

impl ClusterOptions {
    pub(super) fn over_grpc(self) -> anyhow::Result<MemberOptions> {
        let network = GrpcNetwork::new(self.tls).context("cluster.tls")?;
        let mut outgoing: Arc<dyn Network> = Arc::clone(&network) as _;
        if let Some(wrap) = self.wrap_network {
            outgoing = wrap(outgoing);
        }
        let connector = Connector::new(outgoing, self.secret);
        Ok(MemberOptions { settings: self.settings, connector, accept: network.listen(self.listener) })
    }
}

/// The address of the administration listener.
#[derive(Clone, Copy, Debug)]
pub enum AdminListen {
    Address(SocketAddr),
    /// The port after the public one.
    NextPort,
}
