//! Checks the values of settings that parsed without errors.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_adapters::http_client::names_private_address;
use quorate_adapters::object_storage;
use quorate_service::api::UsageLimits;
use quorate_service::jobs::retention;
use quorate_service::organization::Prices;
use quorate_statemachine::catalog::roles::is_group;
use tracing_subscriber::EnvFilter;

use super::{Config, ConfigError, Errors};

// Inclusive ranges.
const LEASE_S: (u64, u64) = (1, 7 * 24 * 3600);
const FILE_URL_TTL_S: (u64, u64) = (1, 24 * 3600);
const RUN_DATA_BYTES: (u64, u64) = (1024, 16 * 1024 * 1024);
const UPLOAD_BYTES: (u64, u64) = (1, 512 * 1024 * 1024);
const SHARDS_MAX: u16 = 1024;
pub(super) const WEBHOOK_SECRET_BYTES_MIN: usize = 16;

impl Config {
    pub(super) fn validate(&self, environment: &BTreeMap<String, String>) -> Vec<ConfigError> {
        let mut errors = Errors::default();
        if self.data_dir.as_os_str().is_empty() {
            errors.add("data_dir", "required; set the folder where the node keeps its data");
        }
        if self.shards.is_some_and(|shards| shards == 0 || shards > SHARDS_MAX) {
            errors.add("shards", format!("must be from 1 to {SHARDS_MAX}"));
        }
        if let Err(error) = EnvFilter::try_new(&self.log.filter) {
            errors.add("log.filter", error.to_string());
        }
        if let Some(Err(error)) = self.tracing.otlp_endpoint.as_deref().map(validate_url) {
            errors.add("tracing.otlp_endpoint", error);
        }
        if !(0.0..=1.0).contains(&self.tracing.sample) {
            errors.add("tracing.sample", format!("is {}, but must be from 0 to 1", self.tracing.sample));
        }
        let ranges = [
            ("lease_s", self.lease_s, LEASE_S),
            ("repeated_leases", u64::from(self.repeated_leases), (1, 1000)),
            ("file_url_ttl_s", self.file_url_ttl_s, FILE_URL_TTL_S),
            ("run_data_bytes_max", self.run_data_bytes_max, RUN_DATA_BYTES),
            ("upload_bytes_max", self.upload_bytes_max, UPLOAD_BYTES),
            ("stop_delay_s", self.stop_delay_s, (0, 600)),
            ("fair_sharing.busy_percent", self.fair_sharing.busy_percent, (0, 100)),
            ("fair_sharing.busy_bytes_per_s", self.fair_sharing.busy_bytes_per_s, (1 << 20, 1 << 40)),
            ("fair_sharing.hold_s", self.fair_sharing.hold_s, (0, 3600)),
            ("fair_sharing.requests_per_s", self.fair_sharing.requests_per_s, (1, 1_000_000)),
            ("fair_sharing.yield_ms", self.fair_sharing.yield_ms, (0, 1000)),
            ("fair_sharing.wait_s", self.fair_sharing.wait_s, (1, 15)),
            ("watch.digest_every_s", self.watch.digest_every_s, (1, 30 * 24 * 3600)),
            ("watch.behind_entries_max", self.watch.behind_entries_max, (1, 1 << 40)),
            ("watch.clock_skew_ms_max", self.watch.clock_skew_ms_max, (50, 60_000)),
            ("watch.disk_free_bytes_min", self.watch.disk_free_bytes_min, (16 << 20, 1 << 50)),
            ("watch.flush_ms_max", self.watch.flush_ms_max, (10, 60_000)),
            ("watch.election_timeout_ms", self.watch.election_timeout_ms, (600, 2000)),
            ("watch.scrub_every_s", self.watch.scrub_every_s, (1, 30 * 24 * 3600)),
        ];
        for (path, value, (min, max)) in ranges {
            if value < min || value > max {
                errors.add(path, format!("is {value}, but must be from {min} to {max}"));
            }
        }
        if self.listen == self.admin_listen && self.listen.port() != 0 {
            errors.add("admin_listen", "is the same address as listen; use another port");
        }
        if let Err(error) = validate_url(&self.public_url) {
            let hint = "set the URL where clients reach this server, such as https://quorate.example.com";
            errors.add("public_url", format!("{error}; {hint}"));
        }
        // Pages and cookies repeat the path as it is.
        let path = self.public_url.splitn(4, '/').nth(3).unwrap_or_default().trim_end_matches('/');
        if !path.chars().all(|c| c.is_ascii_alphanumeric() || "/-._~%!$()*+,=:@".contains(c)) || path.starts_with('/') {
            errors.add("public_url", "its path must have only letters, digits and -._~%!$()*+,=:@ between single slashes; percent-encode the rest");
        }
        if !is_group(&self.operator_group) {
            errors.add("operator_group", invalid_group(&self.operator_group));
        }
        if let Some(cluster) = &self.cluster {
            cluster.validate(&mut errors);
        }
        self.validate_tls(&mut errors);
        self.validate_operated_by(&mut errors);
        self.validate_lists(&mut errors);
        validate_limits("limits", self.limits, &mut errors);
        self.validate_retention(&mut errors);
        self.validate_notifications(environment, &mut errors);
        self.validate_notices(environment, &mut errors);
        self.validate_secrets(environment, &mut errors);
        if let Some(evaluator) = &self.evaluator {
            evaluator.validate(environment, &mut errors);
        }
        if let Some(backup) = &self.backup {
            backup.validate(environment, &mut errors);
        }
        self.auth.validate(environment, &mut errors);
        errors.into_vec()
    }

    fn validate_operated_by(&self, errors: &mut Errors) {
        let Some(organization) = &self.operated_by else { return };
        if organization.is_empty() {
            errors.add("operated_by", "must not be empty; set the organization whose operators manage this server");
        } else if self.cluster_operated_by().is_some_and(|other| other != organization) {
            errors.add("operated_by", "differs from cluster.operated_by, which means the same; remove one of the two");
        }
    }

    fn validate_lists(&self, errors: &mut Errors) {
        for (index, origin) in self.allowed_origins.iter().enumerate() {
            let parsed = reqwest::Url::parse(origin);
            if parsed.is_err() || parsed.is_ok_and(|url| url.origin().ascii_serialization() != *origin) {
                let message = format!("{origin:?} is not an origin; write it like https://app.example.com");
                errors.add(format!("allowed_origins[{index}]"), message);
            }
        }
        for (index, host) in self.allowed_hosts.iter().enumerate() {
            if host.is_empty() || host.contains('/') || host.contains(char::is_whitespace) {
                let message = format!("{host:?} is not a host name; write it like quorate.example.com");
                errors.add(format!("allowed_hosts[{index}]"), message);
            }
        }
        for (index, network) in self.trusted_proxies.iter().enumerate() {
            if parse_network(network).is_none() {
                let message = format!("{network:?} is no IP address or network; write it like 10.0.0.5 or 10.0.0.0/8");
                errors.add(format!("trusted_proxies[{index}]"), message);
            }
        }
        for (name, organization) in &self.organizations {
            validate_limits(&format!("organizations.{name}.limits"), organization.limits, errors);
            if let Some(Err(message)) = organization.time_zone.as_deref().map(quorate_model::schedule::check_zone) {
                errors.add(format!("organizations.{name}.time_zone"), message);
            }
            if let Some(prices) = &organization.prices {
                validate_prices(&format!("organizations.{name}.prices"), prices, errors);
            }
            let groups = organization.groups.iter().flatten().chain(&organization.escalation_group);
            for group in groups.filter(|group| !is_group(group)) {
                errors.add(format!("organizations.{name}"), invalid_group(group));
            }
            if let (Some(groups), Some(group)) = (&organization.groups, &organization.escalation_group)
                && !groups.contains(group)
            {
                let message = format!("{group} is not in the groups of this organization; add it there");
                errors.add(format!("organizations.{name}.escalation_group"), message);
            }
        }
    }

    fn validate_retention(&self, errors: &mut Errors) {
        if let Some(Err(error)) = self.upload_store.as_deref().map(object_storage::validate) {
            errors.add("upload_store", error);
        }
        if let Some(Err(error)) = self.retention.archive.as_deref().map(object_storage::validate) {
            errors.add("retention.archive", error);
        }
        if let Some(time) = &self.retention.ended_runs {
            retention::validate(time, "retention.ended_runs".to_owned(), errors);
        }
        if let Some(time) = &self.retention.unused_uploads {
            retention::validate(time, "retention.unused_uploads".to_owned(), errors);
        }
        for (name, organization) in &self.organizations {
            let path = format!("organizations.{name}.retention");
            if let Some(time) = &organization.retention.ended_runs {
                retention::validate(time, format!("{path}.ended_runs"), errors);
            }
            for (process, time) in &organization.retention.processes {
                retention::validate(time, format!("{path}.processes.{process}"), errors);
            }
        }
    }

    fn validate_notifications(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        for host in &self.notifications.private_receivers {
            let url = reqwest::Url::parse(&format!("http://{host}"));
            if host.contains('*') || !url.is_ok_and(|url| url.host_str() == Some(host.to_lowercase().as_str())) {
                let message = format!("{host:?} is no host; write one name or address, without scheme, port or *");
                errors.add("notifications.private_receivers", message);
            }
        }
        let Some(url) = &self.notifications.webhook_url else { return };
        if let Err(error) = validate_service_url(url) {
            errors.add("notifications.webhook_url", error);
        }
        let is_private = reqwest::Url::parse(url).is_ok_and(|url| names_private_address(&url));
        if is_private && !self.notifications.private_addresses {
            let message = "is a private address; set notifications.private_addresses to true to allow it";
            errors.add("notifications.webhook_url", message);
        }
        let Some(name) = &self.notifications.secret_env else {
            let message = "required with webhook_url; set the name of the environment variable with the secret that \
                           signs operator alerts";
            return errors.add("notifications.secret_env", message);
        };
        if environment.get(name).is_none_or(|secret| secret.len() < WEBHOOK_SECRET_BYTES_MIN) {
            let message = format!(
                "the environment variable {name} must hold a secret of at least {WEBHOOK_SECRET_BYTES_MIN} bytes"
            );
            errors.add("notifications.secret_env", message);
        }
    }
}

fn validate_prices(path: &str, prices: &Prices, errors: &mut Errors) {
    if prices.currency.len() != 3 || !prices.currency.bytes().all(|byte| byte.is_ascii_uppercase()) {
        errors.add(format!("{path}.currency"), "must be a code of three capital letters, such as EUR");
    }
    for (model, price) in &prices.models {
        if [price.input, price.output].iter().any(|price| !(0.0..=1e6).contains(price)) {
            errors.add(format!("{path}.models.{model}"), "a price for a million tokens must be from 0 to 1000000");
        }
    }
}

fn validate_limits(path: &str, limits: UsageLimits, errors: &mut Errors) {
    for (name, max) in [("open_runs", limits.open_runs), ("stored_bytes", limits.stored_bytes)] {
        if max == Some(0) {
            errors.add(format!("{path}.{name}"), "must be at least 1; leave it out for no limit");
        }
    }
}

pub(super) fn invalid_group(group: &str) -> String {
    format!("{group:?} is not a valid group id; use 1 to 256 bytes without spaces at the ends")
}

/// An IP address, or a network such as `10.0.0.0/8`.
pub(crate) fn parse_network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

/// A URL to which paths are appended.
pub(crate) fn validate_url(text: &str) -> Result<(), String> {
    validate_service_url(text)?;
    if text.contains('?') { Err("must not have a query".to_owned()) } else { Ok(()) }
}

/// The URL of a service that the node calls. It may have a query.
pub(crate) fn validate_service_url(text: &str) -> Result<(), String> {
    if text.is_empty() {
        return Err("required".to_owned());
    }
    let url = reqwest::Url::parse(text).map_err(|e| format!("not a URL ({e})"))?;
    if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
        return Err("not an http or https URL".to_owned());
    }
    if url.fragment().is_some() || !url.username().is_empty() || url.password().is_some() {
        return Err("must not have a user or fragment".to_owned());
    }
    Ok(())
}
