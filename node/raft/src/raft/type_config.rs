//! The type configuration of openraft, and short names for its types.

use std::fmt;
use std::sync::Arc;

use quorate_proto::{Entry, GroupId, Outcome, codec};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) use super::runtime::Runtime;

openraft::declare_raft_types!(
    /// The membership contains no addresses, since the address of a node can change. `quorate_cluster::peers` knows them.
    pub(crate) TypeConfig:
        D = EncodedEntry,
        R = Option<Outcome>,
        NodeId = u64,
        Node = openraft::impls::EmptyNode,
        AsyncRuntime = Runtime,
);

/// The content of a log entry. It is encoded once: the log and the network of all replicas use the same bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedEntry {
    pub(super) entry: Arc<Entry>,
    bytes: Arc<[u8]>,
}

impl EncodedEntry {
    pub(crate) fn new(entry: Entry) -> Self {
        Self { bytes: codec::encode(&entry).into(), entry: Arc::new(entry) }
    }

    pub(super) fn encoded(&self) -> &[u8] {
        &self.bytes
    }
}

impl Serialize for EncodedEntry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.bytes)
    }
}

impl<'de> Deserialize<'de> for EncodedEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        let entry = Entry::decode(bytes).map_err(D::Error::custom)?;
        Ok(Self { entry: Arc::new(entry), bytes: bytes.into() })
    }
}

impl fmt::Display for EncodedEntry {
    /// Omits the command: openraft logs this text, and the command contains data of callers.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry of node {} at {}", self.entry.origin, self.entry.at.0)
    }
}

// Not through the aliases of openraft: a `From` for an associated type conflicts with every generic `From` in other crates.
pub(super) type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
pub(super) type LogId = openraft::LogId<LeaderId>;
pub(super) type Members = openraft::Membership<u64, openraft::EmptyNode>;
pub(super) type LogEntry = openraft::Entry<LeaderId, openraft::EntryPayload<EncodedEntry, Members>>;
pub(super) type Vote = openraft::Vote<LeaderId>;
pub(super) type Membership = openraft::StoredMembership<LeaderId, Members>;
pub(super) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, Members>;
pub(super) type AppendResult = Result<Option<LogId>, openraft::raft::AppendError<TypeConfig>>;
pub(super) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, super::snapshot::SnapshotData>;
pub(super) type Raft = openraft::Raft<TypeConfig, super::state_machine::StateMachineStore>;

/// The name of a group in messages.
pub(crate) fn name(group: GroupId) -> String {
    match group {
        GroupId::Catalog => "the catalog group".to_owned(),
        GroupId::Shard(number) => format!("shard {number}"),
    }
}
