//! Stops a node that started with an older copy of its data folder.
//!
//! Such a node has forgotten log entries that it acknowledged, and votes that it gave. If it took part, acknowledged
//! writes could be lost. Only the leader that received the acknowledgements can notice it: the node then reports a conflict
//! with an entry that it acknowledged. Openraft's leader would panic, so it gets an error instead of the conflict.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{RPCTypes, RaftMetrics};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::network::{PeerClient, RpcError, network_error};
use super::type_config::{LogId, TypeConfig, Vote};
use super::wire::AppendResponse;

/// The metrics of the replica that sends requests. Set once it has started.
pub(super) type SenderMetrics = Arc<OnceLock<WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>>>;

impl PeerClient {
    /// Fails if the peer has a conflict at `previous` although it acknowledged this entry to this leader. Then also
    /// tells the peer what it acknowledged.
    pub(super) async fn check_conflict(
        &self,
        vote: Vote,
        previous: Option<LogId>,
        response: &Response,
        timeout: Duration,
    ) -> Result<(), RpcError> {
        let is_conflict = matches!(response, Response::AppendEntries(AppendResponse::Conflict));
        let Some(last) = self.acknowledged().filter(|last| is_conflict && previous <= Some(*last)) else {
            return Ok(());
        };
        let request = Request::Acknowledged { vote: vote.into(), last: last.into() };
        drop(self.call(RPCTypes::AppendEntries, &request, timeout).await);
        Err(network_error("the peer has lost log entries that it had acknowledged"))
    }

    /// The last entry that the peer acknowledged to this leader.
    fn acknowledged(&self) -> Option<LogId> {
        self.metrics.get()?.borrow_watched().replication.as_ref()?.get(&self.target).copied()?
    }
}

impl RaftGroups {
    /// Stops all replicas of this node if this one has lost entries. `last` was acknowledged to the leader with this vote.
    /// Under the same vote, no leader can have overwritten this entry.
    pub(super) async fn check_acknowledged(&self, group: &Group, vote: Vote, last: LogId) {
        let is_lost = {
            let metrics = group.raft().metrics();
            let metrics = metrics.borrow_watched();
            metrics.vote == vote && metrics.last_log_index < Some(last.index())
        };
        if is_lost {
            // The other groups may have lost entries and votes, too.
            let groups = self.all();
            let why = "this node was started with an older copy of its data folder, or its disk has lost data";
            futures_util::future::join_all(groups.iter().map(|group| self.stop_forever(group, why, why))).await;
        }
    }
}
