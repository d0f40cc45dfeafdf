//! Applies a log entry of format 1 to a converted state. After a crash, the last acknowledged writes exist only as such entries.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::is_valid_person;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::catalog::{CatalogCommand, ImportDraft, Node, NodeCommand};
use quorate_proto::shard::{InstallVersion, ShardCommand, Write, WriteAction, WriteContext};
use quorate_proto::{
    Caller, CallerKind, Capacity, Command, Entry, FileId, RequestCommand, RequestIdStatus, RunId, codec,
};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::rows::RequestRow;
use quorate_statemachine::store::{Fatal, Store};
use serde::Deserialize;

use super::LEVEL;

#[derive(Deserialize)]
pub(super) struct OldEntry {
    at: Timestamp,
    origin: u64,
    command: OldCommand,
}

/// The conversions below name the fields of all commands.
#[derive(Deserialize)]
enum OldCommand {
    Catalog(OldCatalogCommand),
    Shard(OldShardCommand),
    ComputeDigest,
}

#[derive(Deserialize)]
enum OldCatalogCommand {
    AddKey([u8; 32]),
    ImportDraft(Box<ImportDraft>),
    Publish(String, String, BTreeMap<String, String>, Option<String>, String, Option<String>),
    MapRoles(String, String, u32, BTreeMap<String, String>, String),
    Retire(String, String, bool, String),
    Node(OldNodeCommand),
}

#[derive(Deserialize)]
enum OldNodeCommand {
    AddInitialNodes(BTreeMap<u64, Node>, u16, BTreeMap<u16, BTreeSet<u64>>),
    Join(Node),
    Update(u64, String, Option<String>),
    Remove(u64),
    SetPlacement(u16, BTreeSet<u64>, BTreeSet<u64>),
    Drain(u64, String, BTreeSet<u64>),
    Resume(u64),
}

#[derive(Deserialize)]
enum OldShardCommand {
    InstallVersion(Box<InstallVersion>),
    Write(RequestIdStatus, Box<OldWrite>),
    Tick(Option<RunId>),
    StoreChunk(FileId, u32, Vec<u8>),
    OutboxSent(Vec<u64>),
    Request(String, String, RequestCommand),
}

#[derive(Deserialize)]
struct OldWrite {
    caller: OldCaller,
    request: String,
    fingerprint: [u8; 32],
    lease: Span,
    run_data_bytes_max: u64,
    action: WriteAction,
}

#[derive(Deserialize)]
struct OldCaller {
    org: String,
    kind: CallerKind,
    id: String,
    person: Option<String>,
    groups: BTreeSet<String>,
    operator: bool,
    processes: Option<BTreeSet<String>>,
}

impl OldEntry {
    pub(super) fn apply(self, machine: &Machine, state: &mut dyn Store) -> Result<(), Fatal> {
        let command = match self.command {
            // Format 1 sets no fence here. One could refuse a later write that was acknowledged.
            OldCommand::Shard(OldShardCommand::Request(org, id, RequestCommand::Release(attempt))) => {
                let key = Key::Request { org, id }.encode();
                let row = state.get(&key)?.map(|row| codec::decode(&row)).transpose()?;
                if matches!(row, Some(RequestRow::Reserved { reservation, .. }) if reservation.attempt == attempt) {
                    state.delete(key);
                }
                return Ok(());
            }
            OldCommand::Catalog(command) => Command::Catalog(command.into()),
            OldCommand::Shard(command) => Command::Shard(command.into()),
            OldCommand::ComputeDigest => Command::ComputeDigest,
        };
        // A refusal is a normal outcome.
        machine.apply(state, &Entry { level: LEVEL, at: self.at, origin: self.origin, command }).map(drop)
    }
}

impl From<OldCatalogCommand> for CatalogCommand {
    fn from(old: OldCatalogCommand) -> Self {
        use OldCatalogCommand as Old;
        match old {
            Old::AddKey(secret) => Self::AddKey { secret },
            Old::ImportDraft(draft) => Self::ImportDraft(draft),
            Old::Publish(org, process, roles, escalations, by, hash) => {
                Self::Publish { org, process, roles, escalations, by, hash }
            }
            Old::MapRoles(org, process, version, roles, by) => Self::MapRoles { org, process, version, roles, by },
            Old::Retire(org, process, retired, by) => Self::Retire { org, process, retired, by },
            Old::Node(command) => Self::Node(command.into()),
        }
    }
}

impl From<OldNodeCommand> for NodeCommand {
    fn from(old: OldNodeCommand) -> Self {
        use OldNodeCommand as Old;
        match old {
            Old::AddInitialNodes(nodes, replication_factor, shards) => {
                Self::AddInitialNodes { nodes, replication_factor, shards }
            }
            Old::Join(node) => Self::Join(node),
            Old::Update(node, address, zone) => Self::Update { node, address, zone },
            Old::Remove(node) => Self::Remove { node },
            Old::SetPlacement(shard, from, to) => Self::SetPlacement { shard, from, to },
            Old::Drain(node, by, catalog) => Self::Drain { node, by, catalog },
            Old::Resume(node) => Self::Resume { node },
        }
    }
}

impl From<OldShardCommand> for ShardCommand {
    fn from(old: OldShardCommand) -> Self {
        use OldShardCommand as Old;
        match old {
            Old::InstallVersion(install) => Self::InstallVersion(install),
            Old::Write(id_status, write) => Self::Write { id_status, write: Box::new((*write).into()) },
            Old::Tick(run) => Self::Tick { run },
            Old::StoreChunk(file, index, bytes) => Self::StoreChunk { file, index, bytes },
            Old::OutboxSent(sequences) => Self::OutboxSent { sequences },
            Old::Request(org, request, command) => Self::Request { org, request, command },
        }
    }
}

impl From<OldWrite> for Write {
    fn from(OldWrite { caller, request, fingerprint, lease, run_data_bytes_max, action }: OldWrite) -> Self {
        let OldCaller { org, kind, id, person, groups, operator, processes } = caller;
        // Format 1 accepts more, and the write may have been acknowledged: an identity id counts as an e-mail address, and
        // agents send events to runs of any process.
        let person = person.or_else(|| is_valid_person(&id).then(|| id.clone()));
        let processes = processes.filter(|_| !matches!(action, WriteAction::SendEvent { .. }));
        let caller = Caller { person, groups, operator, processes, ..Caller::new(&org, kind, id) };
        let context = WriteContext { lease, run_data_bytes_max, check_time: Span(0), capacity: Capacity::Free };
        Self { caller, request, fingerprint, context, evaluation: None, action }
    }
}
