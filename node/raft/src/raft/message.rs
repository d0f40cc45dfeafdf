//! Requests and responses between the replicas of a group. [`Transport`](super::Transport) carries them as bytes.

use agentprocess::time::Timestamp;
use quorate_proto::codec::Named;
use quorate_proto::{Command, Outcome};
use serde::{Deserialize, Serialize};

use super::consistency_check::StateDigest;
use super::details::NodeDetails;
use super::membership::ConfirmedMembers;
use super::status::NodeStats;
use super::stored::{LogId, Vote};
use super::term_marks::TermMark;
use super::wire::{
    AppendRequest, AppendResponse, SnapshotMeta, TransferError, TransferRequest, VoteRequest, VoteResponse,
};
use crate::blocker::Authority;

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    AppendEntries(AppendRequest),
    Vote(VoteRequest),
    PreVote(VoteRequest),
    SnapshotChunk {
        /// The snapshot's metadata, sent only with the first chunk.
        first: Option<SnapshotMeta>,
        /// A chunk of [`quorate_statemachine::transfer`].
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Asks how much of an interrupted snapshot transfer has arrived.
    SnapshotProgress(SnapshotMeta),
    /// Installs the snapshot after its last chunk.
    InstallSnapshot {
        vote: Vote,
        meta: SnapshotMeta,
    },
    TransferLeader(TransferRequest),
    Leader(LeaderRequest),
    /// Asks whether the replica accepts leadership now.
    AcceptsLeadership,
    /// Asks for the status of the node and all its replicas.
    Status,
    Digest(StateDigest),
    /// A request to the API of the node: a tool call or a query.
    Api(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Tells a replica which entry it acknowledged last to the leader with this vote. Sent if it seems to have lost it.
    Acknowledged {
        vote: Vote,
        last: LogId,
    },
    /// Makes the node back up the groups that it leads now.
    BackUp,
    Details,
    /// Asks whether the node rewrites its files now, or is about to.
    Scrubs,
    Authority,
    /// Waits until the replica has applied this entry.
    AwaitApplied(LogId),
    /// Comes before the first append of a leader. `last_index` is the end of its log.
    TermMarks {
        vote: Vote,
        marks: Vec<TermMark>,
        last_index: u64,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) enum Response {
    AppendEntries(AppendResponse),
    /// The response to `Vote` and `PreVote`.
    Vote(VoteResponse),
    /// The response to `SnapshotChunk`, `Digest`, `Acknowledged`, `BackUp`, `AwaitApplied` and `TermMarks`.
    Done,
    /// Checksum of the last chunk that has arrived.
    SnapshotProgress(Option<[u8; 32]>),
    SnapshotInstalled(Vote),
    TransferLeader(Result<(), TransferError>),
    Leader(LeaderResponse),
    AcceptsLeadership(bool),
    Status(NodeStats),
    Api(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The replica cannot handle the request.
    Failed(String),
    Details(NodeDetails),
    Scrubs(bool),
    Authority(Named<Authority>),
}

/// A request that only the leader can handle.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum LeaderRequest {
    Propose(Command),
    /// Confirms with a majority that the node leads, for a linearizable read.
    ReadIndex,
    /// Confirms the leadership like `ReadIndex`, and returns the members.
    Members,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LeaderResponse {
    /// The outcome of the command, and the log id of its entry.
    Proposed(Outcome, LogId),
    ReadIndex(ReadIndex),
    Members(ConfirmedMembers),
    /// The node does not lead, and did nothing. Contains the leader, if the node knows it.
    NotLeader(Option<u64>),
    /// The request may or may not have taken effect.
    Unknown(String),
    /// The request was refused. Nothing was done, and a retry would not help now.
    Refused(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReadIndex {
    /// A read needs a state that contains this entry.
    pub(super) log_id: LogId,
    /// The leader's time (CLOCK-ONE).
    pub(super) at: Timestamp,
}

/// The kind of an encoded request, for transports that count or disturb requests.
pub fn request_kind(request: &[u8]) -> Option<&'static str> {
    Some(match quorate_proto::codec::decode(request).ok()? {
        Request::AppendEntries(_) => "append",
        Request::Vote(_) | Request::PreVote(_) => "vote",
        Request::SnapshotChunk { .. } | Request::SnapshotProgress(_) | Request::InstallSnapshot { .. } => "snapshot",
        Request::TransferLeader(_) | Request::AcceptsLeadership => "transfer",
        Request::Leader(LeaderRequest::Propose(_)) => "propose",
        Request::Leader(LeaderRequest::ReadIndex) => "read",
        Request::Leader(LeaderRequest::Members) => "members",
        Request::Status | Request::Details | Request::Authority => "status",
        Request::Digest(_) => "digest",
        Request::Acknowledged { .. } => "acknowledged",
        Request::AwaitApplied(_) => "applied",
        Request::TermMarks { .. } => "marks",
        Request::BackUp => "backup",
        Request::Scrubs => "scrubs",
        Request::Api(_) => "api",
    })
}
