//! Copies the intent records of an earlier store to that of the backup, so that the cluster no longer needs the earlier one.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use object_store::ObjectStore;
use object_store::path::Path;
use quorate_env::object_storage::{error_text, listed_in_time};
use quorate_model::admin::MovedIntentRecords;
use quorate_proto::{Code, Refusal};
use tokio::time::Instant;

use super::Stores;
use crate::intents::{CallStores as _, objects};
use crate::standing::ServiceState;

const CONCURRENT_COPIES: usize = 32;
/// The time after which one request starts no more copies.
const PART_TIME: Duration = Duration::from_secs(5);

fn refusal(why: &str) -> Refusal {
    Refusal::new(Code::Conflict, format!("The intent records cannot be moved: {why}."))
}

impl Stores {
    /// Copies the objects whose paths follow `after`, for a few seconds.
    pub async fn copy_intent_records(&self, from: &str, after: &str) -> Result<MovedIntentRecords, Refusal> {
        let to = self.check_move(from).await?;
        let copied = async { copy_part(&*self.open(from).await?, &*self.open(&to).await?, after).await };
        let part = copied.await.map_err(|error| Refusal::new(Code::Retry, error_text(error)))?;
        // A store that was emptied meanwhile would look as if it had nothing more.
        for (url, role) in self.roles(&self.refresh()) {
            if let Some(fault) = self.check(&url, role).await.filter(|_| url == from || url == to) {
                return Err(refusal(fault.reason(role).cause()));
            }
        }
        Ok(part)
    }

    /// Checks that the intent records can move away from this store, and returns the destination.
    async fn check_move(&self, from: &str) -> Result<String, Refusal> {
        let history = self.refresh();
        let to = self.own_url().ok_or_else(|| refusal("this node has no backup.url"))?;
        let peers = self.groups.authorities_of_peers().await;
        let other = peers.iter().find(|(_, peer)| peer.store.as_ref() != Some(&to)).map(|(node, _)| *node);
        if let Some(node) = other.or((from == to).then(|| self.groups.node())) {
            return Err(refusal(&format!(
                "first set the new backup.url on all nodes, and restart them; see node {node}"
            )));
        }
        if !history.needed().any(|url| url == from) {
            return Err(refusal(&format!("the cluster does not need {from}; see quorate backup status")));
        }
        if let Some(blocker) = ServiceState::read(&*self.groups).map_err(|why| refusal(&why))?.blockers().next() {
            return Err(refusal(&blocker.to_string()));
        }
        if history.is_waived(&to) {
            return Err(refusal(&format!("{to} is overridden")));
        }
        self.ensure_own_mark().await.map_err(|reason| refusal(reason.cause()))?;
        // Without the earlier store, this cluster would not see that its takeover was undone.
        self.note_effect();
        Ok(to)
    }
}

/// A folder lists its files in no order, so each of the 256 prefixes is listed whole and sorted.
async fn copy_part(from: &dyn ObjectStore, to: &dyn ObjectStore, after: &str) -> anyhow::Result<MovedIntentRecords> {
    let start = Instant::now();
    let mut copied = 0;
    let mut prefixes = listed_in_time(from.list_with_delimiter(Some(&objects::FOLDER.into()))).await?.common_prefixes;
    prefixes.retain(|prefix| prefix.as_ref() > after || after.starts_with(prefix.as_ref()));
    prefixes.sort();
    for prefix in prefixes {
        let listed = listed_in_time(from.list(Some(&prefix)).try_collect::<Vec<_>>()).await?;
        let mut paths: Vec<Path> = listed.into_iter().map(|object| object.location).collect();
        paths.retain(|path| path.as_ref() > after);
        paths.sort();
        for batch in paths.chunks(CONCURRENT_COPIES) {
            let requests: Vec<_> = batch.iter().map(|path| objects::copy(from, to, path)).collect();
            try_join_all(requests).await?;
            copied += batch.len() as u64;
            if start.elapsed() >= PART_TIME {
                return Ok(MovedIntentRecords { copied, next: batch.last().map(Path::to_string) });
            }
        }
    }
    Ok(MovedIntentRecords { copied, next: None })
}
