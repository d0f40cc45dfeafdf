//! The rows of a group's state in the engine.

use std::ops::Range;
use std::sync::Arc;

use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, EngineRead, Table};
use quorate_proto::{GroupId, codec};
use quorate_statemachine::store::{Fatal, Read, Row};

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

    fn key(&self, key: &[u8]) -> Vec<u8> {
        [self.prefix.as_slice(), key].concat()
    }

    /// Adds writes of the state machine to a batch. `None` deletes a key.
    pub(crate) fn write(&self, batch: &mut Batch, writes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>) {
        let writes = writes.into_iter();
        batch.0.reserve(writes.size_hint().0 + 1);
        for (mut key, value) in writes {
            // Most keys have room for the prefix.
            let length = key.len();
            key.resize(length + self.prefix.len(), 0);
            key.copy_within(..length, self.prefix.len());
            key[..self.prefix.len()].copy_from_slice(&self.prefix);
            match value {
                Some(value) => batch.put(Table::State, key, value),
                None => batch.delete(Table::State, key),
            }
        }
    }
}

impl std::fmt::Debug for StateRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StateRows")
    }
}

impl Read for StateRows {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        Ok(self.engine.get(Table::State, &self.key(key))?)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        let range = self.key(&range.start)..self.key(&range.end);
        let mut rows = self.engine.scan(Table::State, range, reverse, limit)?;
        for (key, _) in &mut rows {
            key.drain(..self.prefix.len());
        }
        Ok(rows)
    }
}
