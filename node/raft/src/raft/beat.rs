//! The moments at which a busy node starts the [rounds](super::rounds) of all its groups.
//!
//! They are multiples of a few milliseconds of the system clock. So the leaders on all nodes append at about the same time, and each node
//! needs one flush for all its replicas. Intervals are powers of two, so nodes with different ones still meet. A wrong clock costs
//! only flushes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_env::clock::Clock;
use tokio::time::Instant;

/// A node is busy for [`BUSY_FOR`] after this many proposals were in progress.
const PROPOSALS_MIN: usize = 8;
const BUSY_FOR: Duration = Duration::from_millis(50);
pub(super) const INTERVAL_MS_MAX: u64 = 8;

pub(super) struct Beat {
    clock: Arc<Clock>,
    load: Mutex<Load>,
}

#[derive(Default)]
struct Load {
    proposals: usize,
    busy_at: Option<Instant>,
    /// A moving average.
    round_time: Duration,
}

/// Counts a proposal until it is dropped.
pub(super) struct Counted<'a>(&'a Beat);

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.lock().proposals -= 1;
    }
}

impl Beat {
    pub(super) fn new(clock: Arc<Clock>) -> Arc<Self> {
        Arc::new(Self { clock, load: Mutex::default() })
    }

    /// Also returns the number of other proposals in progress on this node.
    pub(super) fn count_proposal(&self) -> (Counted<'_>, usize) {
        let mut load = self.lock();
        load.proposals += 1;
        if load.proposals >= PROPOSALS_MIN {
            load.busy_at = Some(Instant::now());
        }
        (Counted(self), load.proposals - 1)
    }

    pub(super) fn record_round(&self, time: Duration) {
        let mut load = self.lock();
        load.round_time = (load.round_time * 7 + time) / 8;
    }

    /// `None` unless the node is busy. The interval follows the time of a round, so a fast machine waits less, or not at all.
    pub(super) fn interval_ms(&self) -> Option<u64> {
        let load = self.lock();
        load.busy_at.filter(|at| at.elapsed() < BUSY_FOR)?;
        let millis = u64::try_from((load.round_time * 2).as_millis()).ok().filter(|millis| *millis > 1)?;
        Some(millis.min(INTERVAL_MS_MAX).next_power_of_two())
    }

    pub(super) async fn wait(&self) {
        if let Some(interval) = self.interval_ms() {
            let rest = interval - self.clock.system_now().0.unsigned_abs() % interval;
            // The timer rounds up to its next millisecond.
            tokio::time::sleep(Duration::from_millis(rest - 1)).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Load> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_node_waits_and_a_fast_one_less() {
        let beat = Beat::new(Arc::new(Clock::system()));
        let interval_after = |micros| {
            (0..100).for_each(|_| beat.record_round(Duration::from_micros(micros)));
            beat.interval_ms()
        };
        let few: Vec<_> = (1..PROPOSALS_MIN).map(|_| beat.count_proposal()).collect();
        assert_eq!(interval_after(5_000), None);
        assert_eq!(beat.count_proposal().1, few.len());
        assert_eq!([500, 1_200, 2_200, 20_000].map(interval_after), [None, Some(2), Some(4), Some(INTERVAL_MS_MAX)]);
        drop(few);
        tokio::time::advance(BUSY_FOR).await;
        assert_eq!((beat.count_proposal().1, beat.interval_ms()), (0, None));
    }
}
