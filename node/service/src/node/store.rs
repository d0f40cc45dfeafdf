//! Opens the store in the data folder.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use quorate_cluster::cluster::bootstrap::load_identity;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_cluster::peers::Connector;
use quorate_env::engine::{Engine, EngineError};
use quorate_env::task::spawn_blocking;
use quorate_env::volume::{Store, Volume};
use quorate_raft::format1;
use quorate_raft::raft::{OpenError, known_nodes};
use tokio::sync::watch;

const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn open(
    data: &Arc<dyn Volume>,
    limits: &HealthLimits,
    waiting_for: &watch::Sender<String>,
) -> anyhow::Result<Arc<dyn Engine>> {
    ensure!(
        data.has(Store::Current) || !data.has(Store::Restoring),
        "{data} has an unfinished restore; run quorate restore again, or empty the folder to start without data"
    );
    ensure!(
        !data.has(Store::Latest),
        "{data} has an unfinished recovery; run quorate cluster recover again, with --accept-data-loss"
    );
    // Half of the space that new runs need. With less, the store would soon fail again.
    let required = limits.disk_free_bytes_min / 2;
    if data.has(Store::Current) && data.free_bytes().is_some_and(|free| free < required) {
        match data.remove_leftovers().await {
            Ok(bytes) => tracing::info!(bytes, "deleted the unfinished files of the store"),
            Err(error) => tracing::warn!(%error, "cannot look for unfinished files of the store"),
        }
    }
    while lacks_space(&**data, required, waiting_for) {
        tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
    }
    let engine = data.open(Store::Current).await.map_err(explain)?;
    let (old, folder, waiting_for) = (Arc::clone(&engine), Arc::clone(data), waiting_for.clone());
    let migration = spawn_blocking(move || {
        format1::migrate(&old, &|progress| {
            // A closed store has no view.
            while old.view().is_ok() && lacks_space(&*folder, required, &waiting_for) {
                std::thread::sleep(SPACE_CHECK_INTERVAL);
            }
            tracing::info!("{progress}");
            waiting_for.send_replace(progress);
        })
    });
    let mut interruption = CloseOnDrop(Some(Arc::clone(&engine)));
    migration.await?.with_context(|| format!("cannot migrate {data} from data format 1; the next start continues"))?;
    interruption.0 = None;
    Ok(engine)
}

/// Tells a node that has set its store aside where its cluster is.
pub(super) async fn recall_members(data: &dyn Volume, connector: &Connector, join: &[String]) {
    if !data.has(Store::SetAside) {
        return;
    }
    if let Err(error) = read_members(data, connector).await {
        tracing::warn!(error = format!("{error:#}"), "cannot read the members of the cluster from the old store");
        // With any known member, the node creates no cluster.
        for address in join {
            connector.add_known_member(address.clone());
        }
    }
}

async fn read_members(data: &dyn Volume, connector: &Connector) -> anyhow::Result<()> {
    let engine = data.open(Store::SetAside).await.map_err(explain)?;
    let first = load_identity(&*engine)?.into_iter().flat_map(|identity| identity.nodes.into_values());
    for node in known_nodes(&*engine)?.into_iter().rev().map(|(_, row)| row.node).chain(first) {
        connector.add_known_member(node.address);
    }
    Ok(spawn_blocking(move || engine.close()).await??)
}

/// Ends a migration if the node is told to stop.
struct CloseOnDrop(Option<Arc<dyn Engine>>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        drop(self.0.take().map(|engine| engine.close()));
    }
}

/// Adds instructions for the operator to an error of the data folder.
pub(super) fn explain(error: impl Into<OpenError>) -> anyhow::Error {
    match error.into() {
        OpenError::Engine(error @ EngineError::InUse(_)) => error.into(),
        OpenError::Other { what: "shards", stored, asked } => anyhow!(
            "the data folder was created with `shards: {stored}`, but the setting is {asked} now; remove it, and add shards with \
             quorate cluster add-shards"
        ),
        error @ (OpenError::Engine(_)
        | OpenError::Other { .. }
        | OpenError::Shards(_)
        | OpenError::Release(_)
        | OpenError::Damaged(_)) => anyhow::Error::new(error).context("the data folder"),
    }
}

/// Whether the folder has less free space than required. If so, tells operators what is missing.
fn lacks_space(folder: &dyn Volume, required: u64, waiting_for: &watch::Sender<String>) -> bool {
    let Some(free) = folder.free_bytes().filter(|free| *free < required) else { return false };
    let (free, required) = (free >> 20, required >> 20);
    let reason = format!("waiting for disk space: {folder} has {free} MiB left, but {required} MiB are required");
    if *waiting_for.borrow() != reason {
        tracing::warn!(%reason, "cannot start yet");
        waiting_for.send_replace(reason);
    }
    true
}
