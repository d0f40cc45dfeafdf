//! The forms of Raft's messages between nodes. Like those in [`stored`](super::stored), they are our own types, so that an update of
//! openraft cannot change their bytes. Nodes of two releases exchange them during an upgrade.

use openraft::raft as rpc;
use serde::{Deserialize, Serialize};

use super::stored::{LogEntry, LogId, Membership, Vote};
use super::type_config::{self as raft, TypeConfig};

#[derive(Serialize, Deserialize)]
pub(super) struct AppendRequest {
    pub(super) vote: Vote,
    /// The entry before `entries`.
    pub(super) previous: Option<LogId>,
    pub(super) entries: Vec<LogEntry>,
    pub(super) committed: Option<LogId>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum AppendResponse {
    Success,
    /// The follower has the entries up to this one. No release sends it, but all understand it.
    PartialSuccess(Option<LogId>),
    /// The follower lacks the entry `previous`.
    Conflict,
    HigherVote(Vote),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct VoteRequest {
    pub(super) vote: Vote,
    pub(super) last_log_id: Option<LogId>,
    /// Whether the leader of the previous term has asked the candidate to take over.
    pub(super) is_transfer: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct VoteResponse {
    vote: Vote,
    is_granted: bool,
    last_log_id: Option<LogId>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotMeta {
    last_log_id: Option<LogId>,
    membership: Membership,
    /// Always empty. Released nodes expect the field.
    unused_id: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct TransferRequest {
    from: Vote,
    to: u64,
    /// The new leader must flush this entry first.
    last_log_id: Option<LogId>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum TransferError {
    VoteChanged { expected: Vote, actual: Vote },
    LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
}

impl From<rpc::AppendEntriesRequest<TypeConfig>> for AppendRequest {
    fn from(request: rpc::AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Into::into),
            entries: request.entries.iter().map(Into::into).collect(),
            committed: request.leader_commit.map(Into::into),
        }
    }
}

impl From<AppendRequest> for rpc::AppendEntriesRequest<TypeConfig> {
    fn from(request: AppendRequest) -> Self {
        Self {
            vote: request.vote.into(),
            prev_log_id: request.previous.map(Into::into),
            entries: request.entries.into_iter().map(Into::into).collect(),
            leader_commit: request.committed.map(Into::into),
        }
    }
}

impl From<raft::AppendResult> for AppendResponse {
    /// A follower accepts all entries of a request, or none. Without the hint of a conflict, the leader uses a binary search.
    fn from(result: raft::AppendResult) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(rpc::AppendError::Conflict { .. }) => Self::Conflict,
            Err(rpc::AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl AppendResponse {
    /// The result of appending the entries after `previous` up to `last`. `None` for a conflict at the start of the log, which is invalid.
    pub(super) fn into_result(
        self,
        previous: Option<raft::LogId>,
        last: Option<raft::LogId>,
    ) -> Option<raft::AppendResult> {
        Some(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(matching) => Ok(matching.map(Into::into)),
            Self::Conflict => Err(rpc::AppendError::Conflict { log_id: previous?, hint: None }),
            Self::HigherVote(vote) => Err(rpc::AppendError::HigherVote(vote.into())),
        })
    }
}

impl From<rpc::VoteRequest<TypeConfig>> for VoteRequest {
    fn from(request: rpc::VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last_log_id: request.last_log_id.map(Into::into),
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteRequest {
    /// The request as a voter with `own_vote` handles it.
    ///
    /// During a transfer, openraft ignores the lease of the leader that the request names. Our message names none, so the voter
    /// inserts its own leader, if that one has an earlier term than the candidate. A wrong guess can only cause an election, because
    /// no read relies on a lease.
    pub(super) fn for_voter(self, own_vote: raft::Vote) -> rpc::VoteRequest<TypeConfig> {
        let ends_lease = self.is_transfer && own_vote.leader_id.term < self.vote.term;
        rpc::VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last_log_id.map(Into::into),
            leadership_transfer_from: ends_lease.then_some(own_vote),
        }
    }
}

impl From<rpc::VoteResponse<TypeConfig>> for VoteResponse {
    fn from(rpc::VoteResponse { vote, vote_granted, last_log_id }: rpc::VoteResponse<TypeConfig>) -> Self {
        Self { vote: vote.into(), is_granted: vote_granted, last_log_id: last_log_id.map(Into::into) }
    }
}

impl From<VoteResponse> for rpc::VoteResponse<TypeConfig> {
    fn from(VoteResponse { vote, is_granted, last_log_id }: VoteResponse) -> Self {
        Self { vote: vote.into(), vote_granted: is_granted, last_log_id: last_log_id.map(Into::into) }
    }
}

impl From<&raft::SnapshotMeta> for SnapshotMeta {
    fn from(raft::SnapshotMeta { last_log_id, last_membership }: &raft::SnapshotMeta) -> Self {
        Self { last_log_id: last_log_id.map(Into::into), membership: last_membership.into(), unused_id: String::new() }
    }
}

impl From<SnapshotMeta> for raft::SnapshotMeta {
    fn from(meta: SnapshotMeta) -> Self {
        Self { last_log_id: meta.last_log_id.map(Into::into), last_membership: meta.membership.into() }
    }
}

impl From<rpc::TransferLeaderRequest<TypeConfig>> for TransferRequest {
    fn from(request: rpc::TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last_log_id: request.last_log_id().copied().map(Into::into),
        }
    }
}

impl From<TransferRequest> for rpc::TransferLeaderRequest<TypeConfig> {
    fn from(TransferRequest { from, to, last_log_id }: TransferRequest) -> Self {
        Self::new(from.into(), to, last_log_id.map(Into::into))
    }
}

impl From<rpc::TransferLeaderError<TypeConfig>> for TransferError {
    fn from(error: rpc::TransferLeaderError<TypeConfig>) -> Self {
        match error {
            rpc::TransferLeaderError::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            rpc::TransferLeaderError::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
            }
        }
    }
}

impl From<TransferError> for rpc::TransferLeaderError<TypeConfig> {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            TransferError::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
            }
        }
    }
}
