//! `quorate config`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use quorate_adapters::peers::check_certificate;
use quorate_http::auth::Authenticator;
use quorate_http::auth::config::AuthConfig;
use quorate_model::settings::ConfigError;

use super::environment::{unreadable_settings, variables};
use super::setup::{Certificate, Init};
use crate::config::{self, LoadedConfig};

/// Write and check the settings of `quorate serve`.
#[derive(Args)]
pub(super) struct Config {
    #[command(subcommand)]
    command: ConfigCommand,
}

#[derive(Subcommand)]
enum ConfigCommand {
    /// Print every error in the settings, one per line
    ///
    /// Reads the settings file and the environment, where `QUORATE_LEASE_S` is `lease_s` and `QUORATE_LOG__FORMAT` is
    /// `log.format`.
    Check(File),
    Init(Box<Init>),
    Certificate(Certificate),
}

#[derive(Args)]
pub(super) struct File {
    /// Settings file (YAML). Environment variables override it
    #[arg(long, value_name = "FILE", env = "QUORATE_CONFIG")]
    config: Option<PathBuf>,
}

impl File {
    pub(super) fn path(&self) -> Option<&PathBuf> {
        self.config.as_ref()
    }

    pub(super) fn load(&self) -> LoadedConfig {
        let mut loaded = config::Config::load(self.config.as_deref(), &variables());
        let unreadable = unreadable_settings();
        if !unreadable.is_empty() {
            loaded.errors.extend(unreadable);
            loaded.config = None;
        }
        let tls = loaded.config.as_ref().and_then(|config| config.cluster.as_ref()?.tls.as_ref());
        if let Some(Err(error)) = tls.map(check_certificate) {
            loaded.errors.push(ConfigError::new("cluster.tls", error.to_string()));
            loaded.config = None;
        }
        loaded
    }

    /// Prints errors and warnings to standard error, one per line.
    pub(super) fn read(&self) -> anyhow::Result<config::Config> {
        let mut loaded = self.load();
        for warning in &loaded.warnings {
            eprintln!("warning: {warning}");
        }
        take_config(&mut loaded)
    }

    /// Reads only the settings of authentication, even if others have errors.
    pub(super) fn read_auth(&self) -> anyhow::Result<AuthConfig> {
        let loaded = config::Config::load(self.config.as_deref(), &variables());
        loaded.auth.ok_or_else(|| {
            for error in &loaded.errors {
                eprintln!("{error}");
            }
            anyhow::anyhow!("the auth settings have errors")
        })
    }
}

/// Prints errors to standard error, one per line.
pub(super) fn take_config(loaded: &mut LoadedConfig) -> anyhow::Result<config::Config> {
    for error in &loaded.errors {
        eprintln!("{error}");
    }
    let errors = loaded.errors.len();
    let plural = if errors == 1 { "" } else { "s" };
    loaded.config.take().ok_or_else(|| anyhow::anyhow!("{errors} error{plural} in the settings"))
}

/// Reads the keys and the CAs of the issuers. Prints errors to standard error, one per line.
pub(super) fn authenticator(auth: &AuthConfig) -> anyhow::Result<Authenticator> {
    Authenticator::new(auth).map_err(|errors| {
        for error in &errors {
            eprintln!("{error}");
        }
        anyhow::anyhow!("the auth settings cannot be used")
    })
}

impl Config {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        match self.command {
            ConfigCommand::Init(init) => init.run().await,
            ConfigCommand::Certificate(certificate) => certificate.run(),
            ConfigCommand::Check(file) => {
                let config = file.read()?;
                authenticator(&config.auth)?;
                quorate_adapters::http_client::check_proxies()?;
                let data = config.data_dir.display();
                println!("The settings are valid: data in {data}, public URL {}", config.public_url);
                Ok(())
            }
        }
    }
}
