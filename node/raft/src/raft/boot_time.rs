//! Keeps the node's time across restarts of its process. A wrong clock makes certificates invalid, so it can cause a restart itself.

use agentprocess::time::Timestamp;
use quorate_env::clock::{BootTime, Clock};
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_proto::codec;

use super::groups::RaftGroups;

/// Two readings of the boot time differ by up to this much without a step of the clock.
const DRIFT_MS_MAX: u64 = 100;

fn read(engine: &dyn Engine) -> Result<Option<BootTime>, EngineError> {
    let row = engine.get(Table::Meta, &MetaKey::BootTime.encode())?;
    let stored = row.map(|row| codec::decode::<(String, Timestamp)>(&row)).transpose();
    let stored = stored.map_err(|e| EngineError::Failed(format!("the boot time is damaged: {e}")))?;
    Ok(stored.map(|(boot_id, at)| BootTime { boot_id, at }))
}

pub(super) fn resume_clock(engine: &dyn Engine, clock: &Clock) -> Result<(), EngineError> {
    if let Some(earlier) = read(engine)? {
        clock.resume(&earlier);
    }
    Ok(())
}

impl RaftGroups {
    /// Call it only while the majority agrees with the clock.
    pub async fn store_boot_time(&self) -> Result<(), EngineError> {
        let engine = self.context.engine.as_ref();
        let Some(BootTime { boot_id, at }) = self.clock.boot_time() else { return Ok(()) };
        if read(engine)?.is_some_and(|stored| stored.boot_id == boot_id && stored.at.0.abs_diff(at.0) <= DRIFT_MS_MAX) {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.put(Table::Meta, MetaKey::BootTime.encode(), codec::encode(&(boot_id, at)));
        engine.write(batch)?;
        flush(engine).await
    }
}
