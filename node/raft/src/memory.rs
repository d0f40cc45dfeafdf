//! The groups of a cluster in memory, for tests and fuzzers. Commands are applied at once, without a log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_env::clock::Clock;
use quorate_proto::{Command, Entry, FeatureLevels, GroupId, Outcome};
use quorate_statemachine::Machine;
use quorate_statemachine::store::{Fatal, MemoryStore};

use crate::groups::{GroupState, Groups, Shards, Unavailable, async_trait};

pub struct MemoryGroups {
    shards: u16,
    clock: Arc<Clock>,
    machine: Machine,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    stores: BTreeMap<GroupId, Arc<MemoryStore>>,
    /// The first fatal error. After it all calls fail, as on a stopped replica.
    stopped: Option<Fatal>,
    /// The feature level, or `None` for the newest.
    feature_level: Option<u32>,
}

impl MemoryGroups {
    /// `clock` sets the time of the log entries.
    pub fn new(shards: u16, clock: Arc<Clock>) -> Self {
        Self { shards, clock, machine: Machine::default(), state: Mutex::default() }
    }

    /// A copy of a group's state.
    pub fn store(&self, group: GroupId) -> MemoryStore {
        self.lock().stores.get(&group).map_or_default(|store| MemoryStore::clone(store))
    }

    /// Replaces a group's state, for tests with prepared or damaged data.
    pub fn set_store(&self, group: GroupId, store: MemoryStore) {
        self.lock().stores.insert(group, Arc::new(store));
    }

    pub fn set_feature_level(&self, level: u32) {
        self.lock().feature_level = Some(level);
    }

    /// The first fatal error.
    pub fn stopped(&self) -> Option<Fatal> {
        self.lock().stopped.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_running(&self) -> Result<MutexGuard<'_, State>, Unavailable> {
        let state = self.lock();
        match &state.stopped {
            Some(fatal) => Err(unavailable(fatal)),
            None => Ok(state),
        }
    }
}

fn unavailable(fatal: &Fatal) -> Unavailable {
    Unavailable(fatal.to_string())
}

#[async_trait]
impl Groups for MemoryGroups {
    fn shards(&self) -> Shards {
        Shards { initial: self.shards, total: self.shards }
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        let level = self.lock().feature_level.unwrap_or(FeatureLevels::SERVED.newest);
        let mut state = self.lock_running()?;
        let entry = Entry { level, at: self.clock.now(), origin: 1, command };
        let store = Arc::make_mut(state.stores.entry(group).or_default());
        self.machine.apply(store, &entry).map_err(|fatal| {
            let error = unavailable(&fatal);
            state.stopped = Some(fatal);
            error
        })
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.local_state(group)
    }

    fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        let rows = self.lock_running()?.stores.get(&group).cloned().unwrap_or_default();
        Ok(GroupState::new(rows, self.clock.now()))
    }
}
