//! Tells the clients that wait on this node about changes in all shards (ADR 0037).
//!
//! While there are such clients, the node asks the leader of each shard for the changes after those that it knows. The
//! leader answers as soon as there are any.

use std::time::Duration;

use quorate_proto::{GroupId, codec};
use quorate_raft::groups::{Changes, Leader, Unavailable};
use serde::{Deserialize, Serialize};

use crate::api::Api;
use crate::api::calls::call::{CallResponse, PeerRequest, PeerResponse};
use crate::runner::{Job, JobScope, NextRound};

/// After this time without a change, the node asks again: another node may lead the shard now.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// A node that cannot read the catalog for this long has lost the majority. An election takes less time.
const CUT_OFF_AFTER: Duration = Duration::from_secs(4);

/// Asks for the changes of a shard after a log index.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ChangesQuery {
    pub(crate) shard: u16,
    pub(crate) after: Option<u64>,
}

pub struct FollowChanges<'a> {
    pub api: &'a Api,
    pub shard: u16,
    /// The last log index whose changes are known.
    pub after: Option<u64>,
}

impl Job for FollowChanges<'_> {
    const NAME: &'static str = "subscriptions";
    const SCOPE: JobScope = JobScope::AllShards;
    const INTERVAL: Duration = Duration::from_millis(25);

    async fn round(&mut self) -> Result<NextRound, String> {
        if self.api.subscriptions.is_empty() {
            self.after = None;
            return Ok(NextRound::Later);
        }
        let changes =
            self.api.changes_after(ChangesQuery { shard: self.shard, after: self.after }).await.map_err(|e| e.0)?;
        self.api.subscriptions.notify(changes.topics.as_ref());
        self.after = Some(changes.index);
        Ok(NextRound::Now)
    }

    async fn wait(&mut self, retry_in: Option<Duration>) {
        match retry_in {
            Some(delay) => tokio::time::sleep(delay).await,
            None => self.api.subscriptions.any().await,
        }
    }
}

/// A node without the majority learns of no changes. This job ends its subscriptions, so that the clients go to another node.
pub struct EndSubscriptions<'a>(pub &'a Api);

impl Job for EndSubscriptions<'_> {
    const NAME: &'static str = "subscription_health";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn round(&mut self) -> Result<NextRound, String> {
        if !self.0.subscriptions.is_empty() && !self.0.reaches_majority().await {
            self.0.subscriptions.end_all();
        }
        Ok(NextRound::Later)
    }
}

impl Api {
    pub(super) async fn reaches_majority(&self) -> bool {
        matches!(tokio::time::timeout(CUT_OFF_AFTER, self.groups.catalog_for_starts()).await, Ok(Ok(_)))
    }

    async fn changes_after(&self, query: ChangesQuery) -> Result<Changes, Unavailable> {
        let group = GroupId::Shard(query.shard);
        match self.groups.leader(group) {
            Leader::Here => Ok(self.local_changes(query).await),
            Leader::Node(node) => {
                match self.ask_peer(node, group, codec::encode(&PeerRequest::Changes(query))).await? {
                    PeerResponse::Changes(changes) => Ok(changes),
                    PeerResponse::Call(CallResponse::NotLeader(leader)) => {
                        self.groups.learn_leader(group, leader);
                        Err(Unavailable(format!("node {node} does not lead it")))
                    }
                    PeerResponse::Call(_)
                    | PeerResponse::Unused1
                    | PeerResponse::Offer(_)
                    | PeerResponse::FreeSteps(_)
                    | PeerResponse::WitnessedQuery(..) => {
                        Err(Unavailable(format!("node {node} sent an unexpected response")))
                    }
                }
            }
            Leader::Unknown => Err(Unavailable("it has no leader".to_owned())),
        }
    }

    pub(crate) async fn answer_changes(&self, query: ChangesQuery) -> PeerResponse {
        match self.groups.leader(GroupId::Shard(query.shard)) {
            Leader::Here => PeerResponse::Changes(self.local_changes(query).await),
            Leader::Node(node) => PeerResponse::Call(CallResponse::NotLeader(Some(node))),
            Leader::Unknown => PeerResponse::Call(CallResponse::NotLeader(None)),
        }
    }

    async fn local_changes(&self, ChangesQuery { shard, after }: ChangesQuery) -> Changes {
        let changes = self.groups.changes(GroupId::Shard(shard), after);
        let unchanged = || Changes { index: after.unwrap_or(0), topics: Some([].into()) };
        tokio::time::timeout(WAIT_MAX, changes).await.unwrap_or_else(|_| unchanged())
    }
}
