//! Undoes a takeover whose cluster has not acted yet, such as that of a rehearsal without `--copy`.
//!
//! The successor creates the link `acted` before its first call with an intent record. That link and `undo` compete for one number in the chain, so
//! only one of them succeeds.

use futures_util::future::try_join_all;
use quorate_proto::{Code, Refusal};

use super::chain::{Chain, Link, OwnerFile, Store, overwrite_first};
use super::{Stores, failure};

const APPENDS_MAX: usize = 3;

fn refusal(why: &str) -> Refusal {
    Refusal::new(Code::Conflict, format!("The takeover cannot be undone: {why}."))
}

impl Stores {
    /// Returns the id of the successor. The nodes act again once the history has it.
    pub async fn reclaim(&self, is_dry_run: bool) -> Result<String, Refusal> {
        let urls = self.roles(&self.refresh());
        let replacement = self.findings().replacement.clone();
        let replacement = replacement.ok_or_else(|| refusal("no cluster has replaced this one"))?;
        let successor = replacement.successor.ok_or_else(|| refusal("an earlier release has noted it"))?;
        let reads: Vec<_> = urls.keys().map(|url| self.read_whole_chain(url)).collect();
        let mut taken: Vec<_> = urls.keys().zip(try_join_all(reads).await?).collect();
        taken.retain(|(_, (_, chain))| {
            chain.successors_of(&self.cluster).next().is_some() || chain.is_undone(&successor)
        });
        if taken.is_empty() {
            return Err(refusal(&format!("no store says any longer whether cluster {successor} has acted")));
        }
        taken.iter().try_for_each(|(_, (_, chain))| self.check_undo(chain, &successor))?;
        if !is_dry_run {
            for (url, (store, chain)) in taken {
                self.undo(url, store, chain, &successor).await?;
            }
        }
        Ok(successor)
    }

    async fn read_whole_chain(&self, url: &str) -> Result<(Store, Chain), Refusal> {
        let store = self.open(url).await.map_err(|error| refusal(&failure(url, error)))?;
        let mut chain = Chain::default();
        chain.update(&*store).await.map_err(|error| refusal(&failure(url, error)))?;
        Ok((store, chain))
    }

    fn check_undo(&self, chain: &Chain, successor: &str) -> Result<(), Refusal> {
        match chain.successors_of(&self.cluster).find(|id| *id != successor || !chain.can_undo(id)) {
            None => Ok(()),
            Some(id) => Err(refusal(&format!(
                "cluster {id} has left maintenance mode, and may have executed calls that this cluster does not know. Keep that cluster. Or stop \
                 both, and restore this one's backup, which takes in what the other has done"
            ))),
        }
    }

    async fn undo(&self, url: &str, store: Store, mut chain: Chain, successor: &str) -> Result<(), Refusal> {
        let undo = Link::Undo { cluster: self.cluster.clone(), replaced: vec![successor.to_owned()] };
        for _ in 0..APPENDS_MAX {
            if !chain.is_undone(successor) {
                self.check_undo(&chain, successor)?;
                chain.append(&*store, &undo).await.map_err(|error| refusal(&failure(url, error)))?;
            }
        }
        if !chain.is_undone(successor) {
            return Err(refusal(&format!("other clusters keep changing the owner of {url}; try again")));
        }
        if chain.first.is_some_and(|first| first.cluster == successor) {
            let replaced = self.findings().history.replaced.iter().cloned().collect();
            overwrite_first(&*store, &OwnerFile { cluster: self.cluster.clone(), replaced }).await;
        }
        Ok(())
    }
}
