//! Keeps the [`Authority`] of this node, and asks other nodes for theirs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};

use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, EngineError, Table, flush};
use quorate_proto::{GroupId, codec};

use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::status::{CALL_TIMEOUT, ReplicaStats};
use super::transport::call_peer;
use crate::blocker::Authority;

/// The finding that another cluster has taken over a store of this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The id of the other cluster. A folder of release 0.4.0 lacks it.
    pub successor: Option<String>,
    /// The problem, described for operators.
    pub problem: String,
}

impl RaftGroups {
    pub fn set_authority(&self, new: Authority) {
        *self.authority.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
    }

    /// Asks the other members for their authority, and returns the answers.
    pub async fn authorities_of_peers(&self) -> BTreeMap<u64, Authority> {
        let mut peers: BTreeSet<_> = self.stats().iter().flat_map(ReplicaStats::members).collect();
        peers.remove(&self.context.node);
        let asked: Vec<_> = peers.into_iter().map(|node| self.authority_of(node)).collect();
        futures_util::future::join_all(asked).await.into_iter().flatten().collect()
    }

    async fn authority_of(&self, node: u64) -> Option<(u64, Authority)> {
        let called = call_peer(self.context.transport.as_ref(), node, GroupId::Catalog, &Request::Authority);
        let Ok(Ok(Response::Authority(authority))) = tokio::time::timeout(CALL_TIMEOUT, called).await else {
            return None;
        };
        Some((node, authority.0))
    }

    /// According to the data folder. A recovery gives the folder a new cluster id, and so a new start.
    pub fn stored_replacement(&self, cluster: &str) -> Result<Option<Replacement>, EngineError> {
        let Some(problem) = self.text_about(MetaKey::Replaced, cluster)? else { return Ok(None) };
        Ok(Some(Replacement { successor: self.text_about(MetaKey::Successor, cluster)?, problem }))
    }

    fn text_about(&self, key: MetaKey, cluster: &str) -> Result<Option<String>, EngineError> {
        let Some(row) = self.context.engine.get(Table::Meta, &key.encode())? else { return Ok(None) };
        let (about, text): (String, String) =
            codec::decode(&row).map_err(|error| EngineError::Failed(error.to_string()))?;
        Ok((about == cluster).then_some(text))
    }

    pub async fn store_replacement(&self, cluster: &str, new: Option<&Replacement>) -> Result<(), EngineError> {
        let problem = new.map(|new| &new.problem);
        let successor = new.and_then(|new| new.successor.as_ref());
        let mut batch = Batch::default();
        for (key, text) in [(MetaKey::Replaced, problem), (MetaKey::Successor, successor)] {
            match text {
                Some(text) => batch.put(Table::Meta, key.encode(), codec::encode(&(cluster, text))),
                None => batch.delete(Table::Meta, key.encode()),
            }
        }
        self.context.engine.write(batch)?;
        flush(self.context.engine.as_ref()).await
    }
}
