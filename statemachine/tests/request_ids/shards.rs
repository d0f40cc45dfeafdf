//! Three shards with runs. Shard 0 is the first home of the request id.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use agentprocess::time::Timestamp;
use quorate_proto::shard::{InstallVersion, ShardCommand, Write, WriteAction, WriteContext};
use quorate_proto::{
    Caller, Capacity, Command, Entry, Outcome, Reply, RequestCommand, RequestIdStatus, RunId, ShardedId, codec,
};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::event::JournalRow;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::read::{self, RequestRow};
use quorate_statemachine::store::MemoryStore;

use crate::support::process::{self, finish, object, one};
use crate::support::{BYTES_MAX, CHECK_TIME, LEASE, agent, fingerprint, good, token};

pub const HOME: u16 = 0;
/// Starts with the id of run 1 in shard 2.
pub const ID: &str = "r_00102081040g2081040g:2";
const SHARDS: u16 = 3;

/// The state of all shards, and values that are computed from it once.
#[derive(Clone)]
pub struct Shards {
    pub stores: Vec<Rc<MemoryStore>>,
    pub digests: Vec<u64>,
    /// The home of [`ID`] by the catalog.
    pub home: u16,
    /// The number of writes with [`ID`] that took effect in each shard.
    effects: Vec<usize>,
    records: Vec<Option<Record>>,
    /// Shared by all clones: many interleavings apply the same command to the same rows.
    transitions: Rc<RefCell<Transitions>>,
}

/// By the shard, its digest and the encoded command.
type Transitions = BTreeMap<(u16, u64, Vec<u8>), Transition>;

/// What a command did to a shard. The state machine is pure, so it would do the same again.
struct Transition {
    before: Rc<MemoryStore>,
    after: (Rc<MemoryStore>, u64, usize, Option<Record>),
    outcome: Outcome,
}

/// The fingerprint of a call, and its recorded reply.
pub type Record = ([u8; 32], Reply);

impl Shards {
    /// Each shard has two runs. The first step of run 1 is ready. Agent a9 holds the first step of run 2.
    pub fn new(machine: &Machine) -> Self {
        let stores = vec![Rc::default(); usize::from(SHARDS)];
        let mut shards = Self {
            stores,
            digests: vec![0; 3],
            home: HOME,
            effects: vec![0; 3],
            records: vec![None; 3],
            transitions: Rc::default(),
        };
        let steps = vec![process::agent("a", one(1)), process::agent("b", one(2)), finish("done", "ok")];
        let process = process::process("p", &[], steps);
        for shard in 0..SHARDS {
            let install = InstallVersion {
                org: "o".to_owned(),
                version: 1,
                hash: "hash of p".to_owned(),
                roles: BTreeMap::new(),
                mapping: 0,
                escalations: "g_ops".to_owned(),
                operators: "g_ops".to_owned(),
                process: process.clone(),
                body: String::new(),
            };
            shards.apply(machine, shard, &ShardCommand::InstallVersion(Box::new(install))).unwrap();
            for number in [1, 2] {
                let start = start(run(shard, number), "p");
                shards.write_with_own_id(machine, shard, &agent("a9"), &format!("start {number}"), start).unwrap();
            }
            let claim = WriteAction::Claim { run: run(shard, 2), step: "a".to_owned(), key: 1 };
            shards.write_with_own_id(machine, shard, &agent("a9"), "claim", claim).unwrap();
        }
        shards
    }

    pub fn apply(&mut self, machine: &Machine, shard: u16, command: &ShardCommand) -> Outcome {
        let n = usize::from(shard);
        let (key, before) = ((shard, self.digests[n], codec::encode(command)), Rc::clone(&self.stores[n]));
        if let Some(known) = self.transitions.borrow().get(&key)
            && (Rc::ptr_eq(&known.before, &before) || known.before.rows().eq(before.rows()))
        {
            (self.stores[n], self.digests[n], self.effects[n], self.records[n]) = known.after.clone();
            return known.outcome.clone();
        }
        let at = Timestamp(1_800_000_000_000);
        let entry = Entry { level: 1, at, origin: 1, command: Command::Shard(command.clone()) };
        let store: &mut MemoryStore = Rc::make_mut(&mut self.stores[n]);
        let outcome = machine.apply(store, &entry).unwrap();
        self.refresh(shard);
        let after = (Rc::clone(&self.stores[n]), self.digests[n], self.effects[n], self.records[n].clone());
        self.transitions.borrow_mut().insert(key, Transition { before, after, outcome: outcome.clone() });
        outcome
    }

    /// Updates the computed values of a shard.
    pub fn refresh(&mut self, shard: u16) {
        let store = self.stores[usize::from(shard)].as_ref();
        let mut hash = DefaultHasher::new();
        store.rows().for_each(|row| row.hash(&mut hash));
        self.digests[usize::from(shard)] = hash.finish();
        let ours = |(key, value): &(&[u8], &[u8])| match Key::decode(key).unwrap() {
            Key::Journal { .. } => {
                codec::decode::<JournalRow>(value).unwrap().write.is_some_and(|write| write.request == ID)
            }
            _ => false,
        };
        self.effects[usize::from(shard)] = store.rows().filter(ours).count();
        self.records[usize::from(shard)] = match read::request(store, "o", ID).unwrap() {
            Some(RequestRow::Recorded { fingerprint, reply }) => Some((fingerprint, reply)),
            Some(RequestRow::Reserved { .. }) | None => None,
        };
    }

    /// Agent a9 submits its work in each run 2. Then step b is ready.
    pub fn complete_other_work(&mut self, machine: &Machine) {
        for shard in 0..SHARDS {
            let Some(RequestRow::Recorded { reply: Reply::Claimed { claim, .. }, .. }) =
                read::request(self.stores[usize::from(shard)].as_ref(), "o", "claim").unwrap()
            else {
                panic!("a9 claimed")
            };
            let submit = WriteAction::Submit { token: token(&claim), submission: good() };
            self.write_with_own_id(machine, shard, &agent("a9"), "submit", submit).unwrap();
        }
    }

    /// Executes a write with another request id than [`ID`].
    fn write_with_own_id(
        &mut self,
        machine: &Machine,
        shard: u16,
        caller: &Caller,
        id: &str,
        action: WriteAction,
    ) -> Outcome {
        // Its home is in no shard of this test, so no move concerns it.
        let id_status = RequestIdStatus::Reserved(quorate_proto::Attempt { home: SHARDS, number: 1 });
        let write = Box::new(Write { request: id.to_owned(), ..write(caller, action) });
        self.apply(machine, shard, &ShardCommand::Write { id_status, write })
    }

    /// The number of writes with [`ID`] that took effect.
    pub fn effects(&self) -> usize {
        self.effects.iter().sum()
    }

    /// The records of [`ID`].
    pub fn recorded(&self) -> Vec<&Record> {
        self.records.iter().flatten().collect()
    }
}

pub fn run(shard: u16, number: u8) -> RunId {
    RunId(ShardedId { shard, random: [number; 10] })
}

pub fn start(run: RunId, process: &str) -> WriteAction {
    let (process, inputs) = (process.to_owned(), object("{}"));
    WriteAction::StartRun { run, process, version: 1, inputs, test: false }
}

/// A write with [`ID`].
pub fn write(caller: &Caller, action: WriteAction) -> Write {
    let context =
        WriteContext { lease: LEASE, run_data_bytes_max: BYTES_MAX, check_time: CHECK_TIME, capacity: Capacity::Free };
    let fingerprint = fingerprint(caller, &action);
    Write { caller: caller.clone(), request: ID.to_owned(), fingerprint, context, evaluation: None, action }
}

pub fn write_command(id_status: RequestIdStatus, write: &Write) -> ShardCommand {
    ShardCommand::Write { id_status, write: Box::new(write.clone()) }
}

pub fn request(command: RequestCommand) -> ShardCommand {
    ShardCommand::Request { org: "o".to_owned(), request: ID.to_owned(), command }
}
