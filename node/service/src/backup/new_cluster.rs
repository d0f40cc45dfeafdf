//! Keeps a node with an empty data folder from creating a cluster beside the backup of another one. The usual cause is a
//! disk that is not mounted, or a new volume.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_cluster::cluster::bootstrap::load_identity;
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Engine, Table};
use quorate_env::object_storage::OpenStore;
use quorate_env::repeated_messages::RepeatedMessages;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{BackupOptions, clusters};

/// How long an answer of the store counts.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit for checking the store. Meanwhile, the node cannot join a cluster that has appeared.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);
const START_EMPTY: &str = "To start without data on purpose, set backup.start_empty: true for this start";

/// Whether a store has no data and belongs to no cluster, because its node has only waited.
pub fn is_unused(engine: &dyn Engine) -> anyhow::Result<bool> {
    let is_empty = |table| engine.scan(table, vec![0]..vec![0xff; 3], false, 1).map(|rows| rows.is_empty());
    Ok(engine.get(Table::Meta, &MetaKey::Store.encode())?.is_none()
        && is_empty(Table::Log)?
        && is_empty(Table::State)?
        && load_identity(engine)?.is_none())
}

pub struct NewClusterGuard {
    /// The URL of the store to check, or `None` if there is nothing to check.
    url: Option<String>,
    open_store: OpenStore,
    data_folder: String,
    last: Mutex<Option<(Instant, Option<String>)>>,
}

impl NewClusterGuard {
    pub fn new(backup: Option<&BackupOptions>, open_store: OpenStore, data_folder: String) -> Self {
        let url = backup.filter(|backup| !backup.start_empty).map(|backup| backup.url.clone());
        Self { url, open_store, data_folder, last: Mutex::default() }
    }

    /// Why this node must not create a cluster now, and what an operator can do.
    pub async fn objection(&self) -> Option<String> {
        let (url, folder) = (self.url.as_ref()?, &self.data_folder);
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some((_, objection)) = last.filter(|(at, _)| at.elapsed() < CHECK_INTERVAL) {
            return objection;
        }
        let objection = match self.find_clusters(url).await {
            Ok(found) => found.first().map(|first| {
                let others = if found.len() > 1 { " and of others" } else { "" };
                format!(
                    "the data folder {folder} is empty, but {url} has the backup of cluster {first}{others}. If a disk is \
                     missing, mount it and restart this node. If the data is lost, stop this node and run quorate restore (with \
                     Helm: restore.enabled). {START_EMPTY}"
                )
            }),
            Err(error) => Some(format!(
                "the data folder {folder} is empty, and this node cannot check whether {url} has a backup to restore: \
                 {error:#}. Repair the store, or correct backup.url. {START_EMPTY}"
            )),
        };
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), objection.clone()));
        objection
    }

    async fn find_clusters(&self, url: &str) -> anyhow::Result<Vec<String>> {
        let listed = timeout(CHECK_TIMEOUT, async {
            let store = (self.open_store)(url.to_owned()).await?;
            anyhow::Ok(clusters(store.as_ref()).await?)
        });
        listed.await.map_err(|_| anyhow::anyhow!("no answer within {CHECK_TIMEOUT:?}"))?
    }

    /// Makes a single node wait until there is no objection to a new cluster.
    pub async fn wait(&self, waiting_for: &watch::Sender<String>) {
        let logged = RepeatedMessages::default();
        while let Some(reason) = self.objection().await {
            if logged.is_new(&reason) {
                tracing::warn!(%reason, "waiting to start");
            }
            waiting_for.send_replace(reason);
            sleep(CHECK_INTERVAL).await;
        }
    }
}
