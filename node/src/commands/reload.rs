//! Applies changes of the settings file while the server runs: on SIGHUP, and when a file has changed.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use quorate_adapters::blocking::on_own_thread;
use quorate_adapters::listener_tls::ListenerTls;
use quorate_adapters::outbox::{Destination, Receivers, Webhook};
use quorate_env::live::Live;
use quorate_http::http::guard::Guard;
use quorate_model::settings::ConfigError;
use quorate_proto::released_texts::CANNOT_RESTART;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use super::config::File;
use crate::config::{Config, compared_settings, need_restart, parse_network};
use crate::server::log::SetFilter;
use crate::server::{LiveSettings, POLL_INTERVAL};

pub(super) struct Reload {
    file: File,
    hangup: Signal,
    set_filter: SetFilter,
    live: watch::Sender<Arc<LiveSettings>>,
    /// The settings at start.
    started_with: Value,
    started: Config,
    /// The files that the settings name.
    files: Vec<PathBuf>,
    /// Digest of the files that were read last.
    applied: [u8; 32],
    /// Digest of the files at the last look.
    last_seen: [u8; 32],
}

impl Reload {
    /// Returns the reloader and the live settings for the server. `settings` is the content of the file.
    pub(super) fn new(
        file: File,
        config: &Config,
        settings: Value,
        set_filter: SetFilter,
    ) -> anyhow::Result<(Self, Live<LiveSettings>)> {
        let (live, receiver) = watch::channel(Arc::new(live_settings(config, config, None)?));
        let reload = Self {
            hangup: signal(SignalKind::hangup())?,
            set_filter,
            live,
            started_with: settings,
            started: config.clone(),
            applied: [0; 32],
            last_seen: [0; 32],
            files: files(config),
            file,
        };
        Ok((Self { applied: reload.digest(), ..reload }, Live::watch(receiver)))
    }

    /// Reloads the settings on SIGHUP and when files change. While a file hangs, the last settings stay in use.
    pub(super) async fn run(mut self) {
        loop {
            let is_asked = tokio::select! {
                _ = self.hangup.recv() => true,
                () = tokio::time::sleep(POLL_INTERVAL) => false,
            };
            let looked = on_own_thread(move || {
                if is_asked || self.has_changed() {
                    self.apply();
                }
                self
            });
            self = match looked.await {
                Ok(reload) => reload,
                Err(error) => return tracing::error!(%error, "cannot watch the settings; changes need a restart"),
            };
        }
    }

    /// A file that is still being written changes again, so a change counts when it is seen twice.
    fn has_changed(&mut self) -> bool {
        let digest = self.digest();
        std::mem::replace(&mut self.last_seen, digest) == digest && digest != self.applied
    }

    fn apply(&mut self) {
        self.applied = self.digest();
        let problems = self.read().unwrap_or_else(|errors| {
            for ConfigError { path, message } in &errors {
                tracing::error!(
                    setting = path,
                    error = message,
                    "the settings have errors; the previous ones stay in use"
                );
            }
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            let errors = errors.join("; ");
            vec![format!(
                "The settings have errors, so the previous ones stay in use, and the node {CANNOT_RESTART}: {errors}."
            )]
        });
        self.live.send_modify(|live| *live = Arc::new(LiveSettings { problems, ..LiveSettings::clone(live) }));
    }

    /// Applies valid settings. Returns the problems that remain.
    fn read(&mut self) -> Result<Vec<String>, Vec<ConfigError>> {
        let loaded = self.file.load();
        let mut config = loaded.config.ok_or(loaded.errors)?;
        for ConfigError { path, message } in loaded.warnings {
            tracing::warn!(setting = path, "{message}");
        }
        config.public_url.clone_from(&self.started.public_url);
        let fault = |error: anyhow::Error| vec![ConfigError::new("settings", format!("{error:#}"))];
        let live = live_settings(&self.started, &config, Some(&**self.live.borrow())).map_err(fault)?;
        (self.set_filter)(&config.log.filter).map_err(fault)?;
        self.live.send_replace(Arc::new(live));
        self.files = files(&config);
        let need_restart = need_restart(&self.started_with, &loaded.settings);
        tracing::info!(?need_restart, "applied the changed settings");
        let restart = format!("Restart this node to apply the changed settings {}.", need_restart.join(", "));
        Ok(if need_restart.is_empty() { vec![] } else { vec![restart] })
    }

    fn digest(&self) -> [u8; 32] {
        let mut digest = Sha256::new();
        for file in self.file.path().into_iter().chain(&self.files) {
            // A missing file counts as a change, too.
            let content = std::fs::read(file).map(Sha256::digest).map_err(|error| error.kind());
            digest.update(format!("{content:?}"));
        }
        digest.finalize().into()
    }
}

fn files(config: &Config) -> Vec<PathBuf> {
    let issuers = config.auth.issuers.iter();
    let secret = config.cluster.as_ref().and_then(|cluster| cluster.secret_file.as_ref());
    let tls = config.tls.iter().chain(&config.admin_tls).flat_map(|tls| [&tls.certificate, &tls.key]);
    let named = config.organizations.values().flat_map(|organization| organization.secrets.values());
    issuers
        .flat_map(|issuer| issuer.jwks_file.iter().chain(&issuer.ca_file))
        .chain(tls)
        .chain(secret)
        .chain(named.filter_map(|secret| secret.file.as_ref()))
        .cloned()
        .collect()
}

/// Builds the live settings from a new configuration. `started` has the settings at start.
fn live_settings(started: &Config, config: &Config, previous: Option<&LiveSettings>) -> anyhow::Result<LiveSettings> {
    let secret = config.notifications.secret_env.as_ref();
    let secret = secret.map(|name| std::env::var(name).with_context(|| format!("notifications.secret_env: {name}")));
    let secret = secret.transpose()?.unwrap_or_default();
    let destination = match &config.notifications.webhook_url {
        Some(url) => {
            Destination::Webhook(Webhook::new(url, secret.as_bytes(), config.notifications.private_addresses)?)
        }
        None => Destination::Log,
    };
    let delivery = config.delivery(|name| std::env::var(name).ok(), secret.as_bytes()).context("notices")?;
    let public = reqwest::Url::parse(&config.public_url).context("public_url")?;
    let hosts = config.allowed_hosts.iter().cloned().chain(public.host_str().map(str::to_owned)).collect();
    let proxies = config.trusted_proxies.iter().filter_map(|network| parse_network(network)).collect();
    // Browsers name the origin of the pages when they send its forms.
    let origins = config.allowed_origins.iter().cloned().chain([public.origin().ascii_serialization()]).collect();
    let guard = Guard { hosts, origins, proxies };
    let live = LiveSettings::new(
        &config.auth,
        previous,
        guard,
        config.operated_by(),
        config.organizations_with_secrets(&|name| std::env::var(name).ok())?,
        destination,
    )?;
    let compared = Arc::new(compared_settings(started, config, &|name| std::env::var(name).ok()));
    let tls = config.tls.as_ref().map(ListenerTls::read).transpose().map_err(anyhow::Error::msg).context("tls")?;
    let admin_tls = config.admin_tls.as_ref().map(ListenerTls::read).transpose();
    let admin_tls = Arc::new(admin_tls.map_err(anyhow::Error::msg).context("admin_tls")?);
    let receivers = Arc::new(Receivers::new(config.notifications.private_receivers.clone()));
    Ok(LiveSettings { delivery: Arc::new(delivery), receivers, tls: Arc::new(tls), admin_tls, compared, ..live })
}
