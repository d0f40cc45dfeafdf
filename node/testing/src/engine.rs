//! Engines in tests.

use std::sync::Arc;
use std::sync::mpsc::channel;

use quorate_env::engine::memory::Memory;
use quorate_env::engine::{Batch, Engine, EngineError, EngineRead, FlushCallback, Row, Table};

/// An engine that reports a flush without flushing, to check that durability tests fail with it.
pub struct Late(pub Arc<Memory>);

impl EngineRead for Late {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.0.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        range: std::ops::Range<Vec<u8>>,
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<Row>, EngineError> {
        self.0.scan(table, range, reverse, limit)
    }
}

impl Engine for Late {
    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.0.write(batch)
    }

    fn flush(&self, done: FlushCallback) {
        done(Ok(()));
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>, EngineError> {
        self.0.view()
    }

    fn close(&self) -> Result<(), EngineError> {
        self.0.close()
    }
}

pub fn flush_now(engine: &dyn Engine) -> Result<(), EngineError> {
    let (sender, receiver) = channel();
    engine.flush(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap()
}
