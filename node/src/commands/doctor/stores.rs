//! Runs a node's checks of each store: it tests the store with a probe object, and reads who owns it.
//!
//! The name of the probe is no file id and no intent record. So nothing takes one that is left behind for data.

use std::path::PathBuf;

use object_store::ObjectStore;
use object_store::path::Path;
use quorate_adapters::object_storage;
use quorate_model::outcome::Outcome;
use quorate_service::backup::contract::{self, ContractViolation};
use quorate_service::backup::{clusters, read_owners};
use reqwest::Url;

use super::{Check, with_causes};
use crate::config::Config;

/// What the server does with a store.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Lists, writes, reads and deletes.
    Backup,
    /// The store of uploads, which is written, read and deleted from.
    Uploads,
    /// The archive of records, which is only written to.
    Archive,
    /// Writes and reads, since the nodes of a cluster check that they share it.
    SharedArchive,
}

pub(super) fn checks(config: &Config) -> Vec<Check<'_>> {
    let archive = if config.cluster.is_some() { Purpose::SharedArchive } else { Purpose::Archive };
    let stores = [
        ("backup store", "backup", config.backup.as_ref().map(|backup| backup.url.as_str()), Purpose::Backup),
        ("upload store", "upload_store", config.upload_store.as_deref(), Purpose::Uploads),
        ("archive store", "retention.archive", config.retention.archive.as_deref(), archive),
    ];
    let checks = stores.map(|(service, setting, url, purpose)| match url {
        Some(url) => Check::new(service, "probe object", try_store(url, purpose)),
        None => Check::known(service, "probe object", Outcome::not_configured(setting)),
    });
    checks.into()
}

async fn try_store(url: &str, purpose: Purpose) -> Outcome {
    let folder = folder(url);
    let is_new = match &folder {
        Some(folder) => matches!(tokio::fs::try_exists(folder).await, Ok(false)),
        None => false,
    };
    let result = match object_storage::opener()(url.to_owned()).await {
        Ok(store) => probe(store.as_ref(), purpose).await,
        Err(error) => Err(format!("cannot open: {}", with_causes(error))),
    };
    let (place, repair) = if let Some(folder) = folder {
        if is_new {
            // The server must create it: it could not use the private folder of another user. Fails unless it is empty.
            drop(tokio::fs::remove_dir(folder).await);
        }
        let place = format!("{url} as user {}", rustix::process::geteuid().as_raw());
        (
            place,
            "Mount the volume or create the parent folder. Check its free space, and that the server's user may write.",
        )
    } else {
        let repair = "Check the bucket or container, and the endpoint and credentials in the environment. They need the right to do \
                      what failed.";
        (url.to_owned(), repair)
    };
    match result {
        Ok(done) => Outcome::works(format!("{place}: {done}")),
        Err(error) => Outcome::call_failed(format!("{place}: {error}"), repair),
    }
}

fn folder(url: &str) -> Option<PathBuf> {
    Url::parse(url).ok().filter(|url| url.scheme() == "file")?.to_file_path().ok()
}

impl Purpose {
    fn forbids(self, violation: &ContractViolation) -> bool {
        match violation {
            ContractViolation::Write(_) => true,
            // A single node keeps no owner in its archive.
            ContractViolation::CreateOnly(_) | ContractViolation::Read(_) => self != Self::Archive,
            ContractViolation::List(_) => self == Self::Backup,
            ContractViolation::Delete(..) => matches!(self, Self::Backup | Self::Uploads),
        }
    }
}

/// Tests a store, and returns a description of what was done.
async fn probe(store: &dyn ObjectStore, purpose: Purpose) -> Result<String, String> {
    let tester = format!("quorate-doctor-{}", uuid::Uuid::new_v4());
    let is_backup = purpose == Purpose::Backup;
    let path = if is_backup { contract::probe_among_calls(&tester) } else { Path::from(format!("{tester}.tmp")) };
    let violations = contract::test(store, &path).await;
    let faults = violations.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    if violations.iter().any(|violation| purpose.forbids(violation)) {
        let reason = violations.iter().find_map(ContractViolation::reason);
        return Err(match reason.filter(|_| is_backup) {
            Some(reason) => format!("{faults}. {} ({})", reason.waiting().text(), reason.name()),
            None => faults,
        });
    }
    if purpose != Purpose::Archive {
        read_owners(store, is_backup).await.map_err(|error| format!("cannot read who owns the store: {error}"))?;
    }
    match purpose {
        Purpose::Backup => {
            let found = clusters(store).await.map_err(|error| format!("cannot list: {error}"))?.len();
            Ok(format!(
                "wrote, read, deleted and listed; create-only writes work; clusters with a backup there: {found}"
            ))
        }
        Purpose::Uploads | Purpose::SharedArchive | Purpose::Archive if !violations.is_empty() => {
            Ok(format!("wrote, and the server needs no more; {faults}"))
        }
        Purpose::Uploads | Purpose::SharedArchive => Ok("wrote, read and deleted; create-only writes work".to_owned()),
        Purpose::Archive => Ok("wrote, read and deleted".to_owned()),
    }
}
