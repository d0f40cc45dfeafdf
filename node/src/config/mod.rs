//! Settings of `quorate serve`: a YAML or JSON file, overridden by `QUORATE_…` environment variables.
//!
//! All errors are reported at once. The file holds no secrets: it names the environment variables that hold them. `tls`
//! configures TLS for clients, and `cluster.tls` TLS between nodes.

mod backup;
mod changes;
mod cluster;
mod compared;
mod environment;
mod evaluator;
mod notices;
mod parse;
mod secrets;
#[cfg(test)]
mod tests;
mod tls;
mod validate;
mod warnings;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorate_http::auth::config::AuthConfig;
use quorate_service::api::{AllUsageLimits, UsageLimits};
use quorate_service::operations::OperatedBy;
use serde::Deserialize;
use serde_json::Value;

pub use backup::{BackupConfig, NONE};
pub use changes::need_restart;
pub use cluster::{ClusterConfig, REPLICATION_FACTOR, UPGRADE_AFTER_S, validate_zone};
pub use compared::compared_settings;
pub use evaluator::{EvaluatorConfig, EvaluatorKind};
pub use notices::{EmailConfig, NoticesConfig, OAuthConfig};
pub(crate) use parse::read_file;
pub use quorate_adapters::listener_tls::ListenerTlsFiles;
pub use quorate_adapters::peers::ClusterTls;
pub use quorate_adapters::telemetry::Tracing;
pub use quorate_cluster::cluster::fitness::HealthLimits;
pub use quorate_cluster::peers::{ClusterSecret, ProofOf};
pub use quorate_http::http::rate_limit::FairSharing;
pub use quorate_model::settings::{ConfigError, Errors};
pub use quorate_service::organization::{Organization, OrganizationRetention, RetentionConfig};
pub(crate) use validate::{parse_network, validate_service_url};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub data_dir: PathBuf,
    /// Address for MCP and files.
    pub listen: SocketAddr,
    /// TLS on `listen`. `None`: plain HTTP, for a reverse proxy.
    pub tls: Option<ListenerTlsFiles>,
    /// Address for administration, health and metrics.
    pub admin_listen: SocketAddr,
    /// TLS on `admin_listen`. `None`: plain HTTP.
    pub admin_tls: Option<ListenerTlsFiles>,
    /// The URL where clients reach this server. File URLs start with it.
    pub public_url: String,
    /// Number of shards of a new cluster. Default: one for each node, also for nodes that are added later.
    pub shards: Option<u16>,
    /// `None`: a single node.
    pub cluster: Option<ClusterConfig>,
    /// Duration of a claim, in seconds.
    pub lease_s: u64,
    /// After how many leases of a step that end in a row the operators are told.
    pub repeated_leases: u32,
    /// Whether agents that compete for steps get different ones first.
    pub spread_work: bool,
    /// Maximum size of a run's data (`limits.runDataBytes`).
    pub run_data_bytes_max: u64,
    /// Maximum size of an uploaded file.
    pub upload_bytes_max: u64,
    /// Folder or object store for the bytes of uploaded files. `None`: the shards store them.
    pub upload_store: Option<String>,
    /// How long a file URL is valid, in seconds.
    pub file_url_ttl_s: u64,
    /// Origins of web pages that may call the server.
    pub allowed_origins: Vec<String>,
    /// Accepted host names besides the host of `public_url`. Administration also accepts loopback names and the address
    /// in `admin_listen`.
    pub allowed_hosts: Vec<String>,
    /// IP addresses and networks of reverse proxies. Their `X-Forwarded-For` counts for the audit log.
    pub trusted_proxies: Vec<String>,
    /// This group is notified of overdue steps and decides escalations (OPERATOR, ESC-WHERE).
    pub operator_group: String,
    /// The organization whose operators manage the server: its nodes, signing keys, backup and diagnostics, and the pause of
    /// deletion. Default: the only organization. If there can be several, nobody manages the server without this setting.
    pub operated_by: Option<String>,
    /// Optional settings by organization.
    pub organizations: BTreeMap<String, Organization>,
    /// For organizations without their own.
    pub limits: UsageLimits,
    /// When a client that keeps the node busy yields to others.
    pub fair_sharing: FairSharing,
    /// How long the node accepts connections and calls after it was told to stop, in seconds. `/readyz` answers 503 meanwhile,
    /// so that load balancers can choose other nodes.
    pub stop_delay_s: u64,
    pub retention: RetentionConfig,
    pub notifications: Notifications,
    /// How people learn of their work.
    pub notices: NoticesConfig,
    /// `None`: no process with a check can be published.
    pub evaluator: Option<EvaluatorConfig>,
    /// Required. `none` says that there is no backup.
    pub backup: Option<BackupConfig>,
    pub log: Log,
    pub tracing: Tracing,
    pub watch: HealthLimits,
    pub auth: AuthConfig,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Notifications {
    /// `None`: notifications go to the log.
    pub webhook_url: Option<String>,
    /// Name of the environment variable with the secret that signs notifications.
    pub secret_env: Option<String>,
    /// Whether the receiver may have a private or local address.
    pub private_addresses: bool,
    /// The hosts with private or local addresses that outbound webhooks of processes may call.
    pub private_receivers: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    pub format: LogFormat,
    /// A filter of `tracing`, such as `info` or `info,quorate=debug`.
    pub filter: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    /// One JSON object per line.
    Json,
    Text,
}

impl Default for Log {
    fn default() -> Self {
        Self { format: LogFormat::Json, filter: "info".to_owned() }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::new(),
            listen: SocketAddr::from(([127, 0, 0, 1], 8080)),
            tls: None,
            admin_tls: None,
            admin_listen: SocketAddr::from(([127, 0, 0, 1], 8081)),
            public_url: String::new(),
            shards: None,
            cluster: None,
            lease_s: 600,
            repeated_leases: 3,
            spread_work: true,
            run_data_bytes_max: 1024 * 1024,
            upload_bytes_max: 10 * 1024 * 1024,
            upload_store: None,
            file_url_ttl_s: 15 * 60,
            allowed_origins: Vec::new(),
            allowed_hosts: Vec::new(),
            trusted_proxies: Vec::new(),
            operator_group: "operators".to_owned(),
            operated_by: None,
            organizations: BTreeMap::new(),
            limits: UsageLimits::default(),
            fair_sharing: FairSharing::default(),
            stop_delay_s: 0,
            retention: RetentionConfig::default(),
            notifications: Notifications::default(),
            notices: NoticesConfig::default(),
            evaluator: None,
            backup: None,
            log: Log::default(),
            tracing: Tracing::default(),
            watch: HealthLimits::default(),
            auth: AuthConfig::default(),
        }
    }
}

#[derive(Debug, Default)]
pub struct LoadedConfig {
    /// `None` if there are errors.
    pub config: Option<Config>,
    /// The file with the environment, as written.
    pub settings: Value,
    /// `None` if there are errors in the settings of authentication.
    pub auth: Option<AuthConfig>,
    pub errors: Vec<ConfigError>,
    pub warnings: Vec<ConfigError>,
}

impl Config {
    /// Who manages the server, as far as these settings know.
    pub fn operated_by(&self) -> OperatedBy {
        if let Some(organization) = self.operated_by.as_ref().or(self.cluster_operated_by()) {
            return OperatedBy::Setting(organization.clone());
        }
        let Some(mut organizations) = self.auth.organizations() else { return OperatedBy::Nobody };
        organizations.extend(self.organizations.keys().cloned());
        let only = organizations.pop_first().filter(|_| organizations.is_empty());
        only.map_or(OperatedBy::Nobody, OperatedBy::OnlyOrganization)
    }

    fn cluster_operated_by(&self) -> Option<&String> {
        self.cluster.as_ref()?.operated_by.as_ref()
    }

    pub fn usage_limits(&self) -> AllUsageLimits {
        let organizations = self.organizations.iter().map(|(name, organization)| (name.clone(), organization.limits));
        AllUsageLimits { default: self.limits, organizations: organizations.collect() }
    }

    /// Reads the file, if one is given, applies the environment, and checks the result.
    pub fn load(file: Option<&Path>, environment: &BTreeMap<String, String>) -> LoadedConfig {
        let mut loaded = Self::load_settings(file.map_or(Ok(parse::empty()), parse::read_file), environment);
        // No-break spaces cause errors about keys that look correct. The error of a setting names other invisible characters.
        if let Some(file) = file.filter(|file| !loaded.errors.is_empty() && file.is_file())
            && let Ok(text) = parse::read_text(file)
            && text.contains(|c: char| c.is_whitespace() && !c.is_ascii())
        {
            let read = |text: String| Self::load_settings(parse::settings_in(file, &text), environment).errors;
            if let Some(cause) = parse::odd_spaces(file, &text, &read(text.clone()), read) {
                (loaded.errors, loaded.warnings) = (vec![cause], Vec::new());
            }
        }
        loaded
    }

    fn load_settings(
        settings: Result<serde_json::Value, ConfigError>,
        environment: &BTreeMap<String, String>,
    ) -> LoadedConfig {
        let mut loaded = LoadedConfig::default();
        let mut settings = match settings {
            Ok(settings) => settings,
            Err(error) => {
                loaded.errors.push(error);
                return loaded;
            }
        };
        environment::apply(&mut settings, environment, &mut loaded);
        loaded.settings.clone_from(&settings);
        loaded.errors.extend(backup::take_choice(&mut settings));
        let (config, parse_errors) = parse::parse::<Config>(settings);
        if let Some(config) = config {
            // A setting that did not parse has a placeholder value, which is not worth an error of its own.
            let is_placeholder =
                |error: &ConfigError| parse_errors.iter().any(|e| parse::is_within(&error.path, &e.path));
            loaded.errors.extend(config.validate(environment).into_iter().filter(|error| !is_placeholder(error)));
            loaded.warnings.extend(config.warnings());
            let in_auth = |error: &ConfigError| parse::is_within(&error.path, "auth");
            if !loaded.errors.iter().chain(&parse_errors).any(in_auth) {
                loaded.auth = Some(config.auth.clone());
            }
            if loaded.errors.is_empty() && parse_errors.is_empty() {
                loaded.config = Some(config);
            }
        }
        loaded.errors.extend(parse_errors);
        warnings::report_pasted_text(&mut loaded);
        loaded.errors.sort_by(|a, b| a.path.cmp(&b.path));
        loaded
    }
}
