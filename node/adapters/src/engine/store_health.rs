//! Tracks whether a store has failed or is damaged, how long its flushes take, and how much it is used.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use super::{EngineError, Result, StoreHealth};

/// Weight of the last flush in the moving average, in eighths.
const LAST_FLUSH_WEIGHT: u32 = 2;
/// The average is reported as 0 if the last flush is older than this, since it says nothing about the disk now.
const AVERAGE_TTL: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct StoreHealthTracker {
    failed: OnceLock<String>,
    damage: OnceLock<String>,
    flushes: Mutex<FlushStats>,
    pub(super) written_keys: AtomicU64,
    pub(super) read_keys: AtomicU64,
    pub(super) scans: AtomicU64,
}

#[derive(Debug, Default)]
struct FlushStats {
    count: u64,
    total: Duration,
    average: Duration,
    last_end: Option<Instant>,
    running_since: Option<Instant>,
}

impl StoreHealthTracker {
    /// Returns the error of an earlier failure.
    pub(super) fn check(&self) -> Result<()> {
        self.failed.get().map_or(Ok(()), |error| Err(EngineError::Failed(error.clone())))
    }

    /// Records a failed write or flush. The store accepts no further writes.
    pub(super) fn record<T>(&self, result: Result<T>) -> Result<T> {
        if let Err(EngineError::Failed(error)) = &result
            && self.failed.set(error.clone()).is_ok()
        {
            tracing::error!(%error, "the store failed and accepts no further writes; restart the node");
        }
        self.record_damage(result)
    }

    /// Records an error that a damaged file has caused. A read can also fail for a moment, such as with too many open files.
    pub(super) fn record_damage<T>(&self, result: Result<T>) -> Result<T> {
        if let Err(EngineError::Failed(error)) = &result
            && error.starts_with("Corruption")
            && self.damage.set(error.clone()).is_ok()
        {
            tracing::error!(%error, "a file of the store is damaged");
        }
        result
    }

    fn flushes(&self) -> MutexGuard<'_, FlushStats> {
        self.flushes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn measure<T>(&self, flush: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        self.flushes().running_since = Some(start);
        let result = flush();
        let mut flushes = self.flushes();
        let duration = start.elapsed();
        flushes.average = (flushes.average * (8 - LAST_FLUSH_WEIGHT) + duration * LAST_FLUSH_WEIGHT) / 8;
        flushes.count += 1;
        flushes.total += duration;
        (flushes.last_end, flushes.running_since) = (Some(Instant::now()), None);
        result
    }

    pub(super) fn health(&self) -> StoreHealth {
        let flushes = self.flushes();
        let is_current = flushes.last_end.is_some_and(|end| end.elapsed() < AVERAGE_TTL);
        let average = if is_current { flushes.average } else { Duration::ZERO };
        let running = flushes.running_since.map_or(Duration::ZERO, |start| start.elapsed());
        StoreHealth {
            failure: self.failed.get().cloned(),
            damage: self.damage.get().cloned(),
            flush_duration: average.max(running),
            running_flush: running,
            flush_count: flushes.count,
            flush_total: flushes.total,
            written_keys: self.written_keys.load(Ordering::Relaxed),
            read_keys: self.read_keys.load(Ordering::Relaxed),
            scans: self.scans.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_and_hanging_flushes_are_reported() {
        let tracker = StoreHealthTracker::default();
        for _ in 0..20 {
            tracker.measure(|| std::thread::sleep(Duration::from_millis(10)));
        }
        let slow = tracker.health();
        assert!(slow.flush_duration >= Duration::from_millis(9) && slow.flush_count == 20, "{slow:?}");
        assert!(slow.flush_total >= Duration::from_millis(200), "{slow:?}");
        tracker.measure(|| {
            std::thread::sleep(Duration::from_millis(60));
            assert!(tracker.health().flush_duration >= Duration::from_millis(60));
        });
    }

    #[test]
    fn a_failure_is_permanent() {
        let tracker = StoreHealthTracker::default();
        assert_eq!(tracker.record(Err::<(), _>(EngineError::Closed)), Err(EngineError::Closed));
        tracker.check().expect("closing is not a failure");
        let full = || EngineError::Failed("no space".to_owned());
        assert_eq!(tracker.record(Err::<(), _>(full())), Err(full()));
        assert_eq!(tracker.check(), Err(full()));
        assert_eq!(tracker.health().failure.as_deref(), Some("no space"));
    }
}
