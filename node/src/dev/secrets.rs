//! The secrets of `quorate dev --secret`, which follow their files.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use quorate_env::live::Live;
use quorate_service::organization::{Organization, Secret};
use tokio::sync::watch;

use super::{ORGANIZATION, devfile};
use crate::server::{LiveSettings, POLL_INTERVAL};

/// `settings` with the secrets of these names. Creates missing files. Later, a file that is missing or empty keeps its last value.
pub(super) fn follow(data: &Path, names: &[String], settings: LiveSettings) -> anyhow::Result<Live<LiveSettings>> {
    let mut values = BTreeMap::new();
    for name in names {
        values.insert(name.clone(), devfile::named_secret(data, name).with_context(|| format!("--secret {name}"))?);
    }
    let (sender, receiver) = watch::channel(with_secrets(&settings, &values));
    let folder = data.join("secrets");
    tokio::spawn(async move {
        while !values.is_empty() && !sender.is_closed() {
            tokio::time::sleep(POLL_INTERVAL).await;
            let before = values.clone();
            for (name, value) in &mut values {
                let text = std::fs::read_to_string(folder.join(name)).unwrap_or_default();
                if !text.trim().is_empty() {
                    text.trim().clone_into(value);
                }
            }
            if values != before {
                sender.send_replace(with_secrets(&settings, &values));
                tracing::info!("applied the changed secrets");
            }
        }
    });
    Ok(Live::watch(receiver))
}

fn with_secrets(settings: &LiveSettings, values: &BTreeMap<String, String>) -> Arc<LiveSettings> {
    let mut organization = Organization::default();
    for (name, value) in values {
        let mut secret = Secret::new(value.clone());
        secret.hosts = ["localhost", "127.0.0.1", "[::1]"].map(str::to_owned).into();
        organization.secrets.insert(name.clone(), secret);
    }
    let organizations = Arc::new(BTreeMap::from([(ORGANIZATION.to_owned(), organization)]));
    Arc::new(LiveSettings { organizations, ..settings.clone() })
}
