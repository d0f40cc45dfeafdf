//! The rows of a group's state in the engine.

use std::ops::Range;
use std::sync::Arc;

use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Change, EngineRead, Table};
use quorate_proto::{GroupId, codec};
use quorate_statemachine::store::{Fatal, Read, Row, RowChange};
use smallvec::SmallVec;

use super::stored;
use super::type_config::{LogId, Membership, name};

/// Describes the current state. Each batch that changes the state contains it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AppliedState {
    pub(super) last_log_id: Option<LogId>,
    pub(super) membership: Membership,
    /// The generation of rows that is the current state. Installing a snapshot changes it.
    pub(super) generation: u32,
}

impl AppliedState {
    pub(super) fn read(engine: &dyn EngineRead, group: GroupId) -> Result<Self, Fatal> {
        let Some(bytes) = engine.get(Table::Meta, &MetaKey::Applied(group).encode())? else {
            return Ok(Self::default());
        };
        let stored::AppliedState { last_log_id, membership, generation } = codec::decode(&bytes)
            .map_err(|e| Fatal(format!("the last applied log id of {} is damaged: {e}", name(group))))?;
        Ok(Self { last_log_id: last_log_id.map(Into::into), membership: membership.into(), generation })
    }

    pub(super) fn index(&self) -> u64 {
        self.last_log_id.map_or(0, |last| last.index())
    }

    pub(super) fn write(&self, batch: &mut Batch, group: GroupId) {
        let (last_log_id, membership) = (self.last_log_id.map(Into::into), (&self.membership).into());
        let row = stored::AppliedState { last_log_id, membership, generation: self.generation };
        batch.put(Table::Meta, MetaKey::Applied(group).encode(), codec::encode(&row));
    }
}

/// One generation of rows. Adds the prefix of the generation to the keys of the state machine.
#[derive(Clone)]
pub(crate) struct StateRows {
    engine: Arc<dyn EngineRead>,
    prefix: Vec<u8>,
}

impl StateRows {
    pub(crate) fn new(engine: Arc<dyn EngineRead>, group: GroupId, generation: u32) -> Self {
        Self { engine, prefix: keys::state_prefix(group, generation) }
    }

    /// The current state in a view of the engine.
    pub(super) fn current(view: Arc<dyn EngineRead>, group: GroupId) -> Result<(Self, AppliedState), Fatal> {
        let applied = AppliedState::read(view.as_ref(), group)?;
        Ok((Self::new(view, group, applied.generation), applied))
    }

    /// Most keys have room for the prefix.
    fn with_prefix(&self, mut key: Vec<u8>) -> Vec<u8> {
        key.splice(..0, self.prefix.iter().copied());
        key
    }

    /// Adds writes of the state machine to a batch.
    pub(crate) fn write(&self, batch: &mut Batch, writes: impl IntoIterator<Item = (Vec<u8>, impl Into<RowChange>)>) {
        let writes = writes.into_iter();
        batch.0.reserve(writes.size_hint().0 + 1);
        batch.0.extend(writes.map(|(key, change)| match change.into() {
            RowChange::Put(value) => Change::Put(Table::State, self.with_prefix(key), value),
            RowChange::Insert => Change::Insert(self.with_prefix(key)),
            RowChange::Delete => Change::Delete(Table::State, self.with_prefix(key)),
        }));
    }
}

impl std::fmt::Debug for StateRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StateRows")
    }
}

impl Read for StateRows {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        let mut stored_key = SmallVec::<[u8; 128]>::from_slice(&self.prefix);
        stored_key.extend_from_slice(key);
        Ok(self.engine.get(Table::State, &stored_key)?)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        let range = self.with_prefix(range.start)..self.with_prefix(range.end);
        let mut rows = self.engine.scan(Table::State, range, reverse, limit)?;
        for (key, _) in &mut rows {
            key.drain(..self.prefix.len());
        }
        Ok(rows)
    }
}
