#![expect(clippy::unwrap_used, reason = "tests")]

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use agentprocess::time::Span;
use quorate_adapters::data_folder::DataFolder;
use quorate_env::clock::Clock;
use quorate_env::engine::memory::Memory;
use quorate_env::engine::{Batch, Engine, EngineError, EngineRead, FlushCallback, Row, StoreHealth, Table};
use quorate_env::task::AbortOnDropHandle;
use quorate_raft::raft::{Options, RaftGroups};

use super::control::{Control, SharedUnfit};
use super::fitness::UnfitReason;
use crate::cluster::fitness::HealthLimits;

/// An engine that reports any duration of a flush, in milliseconds.
struct SlowEngine(Memory, AtomicU64);

impl EngineRead for SlowEngine {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.0.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, EngineError> {
        self.0.scan(table, range, reverse, limit)
    }
}

impl Engine for SlowEngine {
    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.0.write(batch)
    }

    fn flush(&self, done: FlushCallback) {
        self.0.flush(done);
    }

    fn health(&self) -> StoreHealth {
        StoreHealth { flush_duration: Duration::from_millis(self.1.load(Ordering::Relaxed)), ..StoreHealth::default() }
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>, EngineError> {
        self.0.view()
    }

    fn close(&self) -> Result<(), EngineError> {
        self.0.close()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_flushes_and_a_full_disk_make_a_node_unfit_to_lead() {
    let engine = Arc::new(SlowEngine(Memory::new(), AtomicU64::new(3)));
    let (clock, unfit) = (Arc::new(Clock::system()), SharedUnfit::default());
    let groups = RaftGroups::start(Options::alone(1, Arc::clone(&clock), Arc::clone(&engine) as _)).await.unwrap();
    let wait_until_unfit = async |expected: &[UnfitReason]| {
        let start = std::time::Instant::now();
        while !unfit.lock().unwrap().keys().eq(expected) {
            assert!(start.elapsed() < Duration::from_secs(20), "{:?}", groups.ready());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let run = |disk_free_bytes_min| {
        let health_limits = HealthLimits { disk_free_bytes_min, ..HealthLimits::default() };
        let (folder, groups) = (Arc::new(DataFolder(std::env::temp_dir())), Arc::clone(&groups));
        let (clock, unfit) = (Arc::clone(&clock), Arc::clone(&unfit));
        let control = Control {
            groups,
            clock,
            folder,
            health_limits,
            member: None,
            unfit,
            upgrade_after: Span(0),
            adds_shards: false,
        };
        AbortOnDropHandle::new(tokio::spawn(control.run()))
    };
    let control = run(0);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(unfit.lock().unwrap().is_empty() && groups.ready().is_ok() && groups.health().disk_free_bytes.is_some());
    engine.1.store(700, Ordering::Relaxed);
    wait_until_unfit(&[UnfitReason::Slow]).await;
    assert!(groups.ready().unwrap_err().contains("its disk is slow: a flush takes 700 ms"));
    drop(control);
    engine.1.store(3, Ordering::Relaxed);
    let _control = run(u64::MAX / 2);
    wait_until_unfit(&[UnfitReason::Space]).await;
    groups.shutdown().await;
}
