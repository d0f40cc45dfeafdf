//! The runtime of openraft, with more time for answers.
//!
//! Openraft drops the answer to a heartbeat after the heartbeat interval, and a vote after the shortest election time-out. With slow
//! disks or long round trips, it would drop them all. Longer intervals would delay each failover instead.

use std::sync::OnceLock;
use std::time::Duration;

use openraft::{AsyncRuntime, OptionalSend};

#[cfg(not(madsim))]
use openraft_rt_tokio::TokioRuntime as Base;
#[cfg(madsim)]
use quorate_madsim_runtime::MadsimRuntime as Base;

/// A peer flushes before it answers, and may have to wait for an earlier flush.
pub(super) const ANSWER_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// The groups of a node tick at the same moments, so that they share a wake-up and their heartbeats a message. This is a little less
/// than the time between two ticks.
const TICK_GRID: Duration = Duration::from_millis(30);

#[derive(Debug)]
pub(crate) struct Runtime(Base);

impl AsyncRuntime for Runtime {
    type JoinError = <Base as AsyncRuntime>::JoinError;
    type Sleep = <Base as AsyncRuntime>::Sleep;
    type Instant = <Base as AsyncRuntime>::Instant;
    type TimeoutError = <Base as AsyncRuntime>::TimeoutError;
    type ThreadLocalRng = <Base as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <Base as AsyncRuntime>::Mpsc;
    type Watch = <Base as AsyncRuntime>::Watch;
    type Oneshot = <Base as AsyncRuntime>::Oneshot;
    type JoinHandle<T: OptionalSend + 'static> = <Base as AsyncRuntime>::JoinHandle<T>;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Base as AsyncRuntime>::Timeout<R, T>;
    type Mutex<T: OptionalSend + 'static> = <Base as AsyncRuntime>::Mutex<T>;

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        Base::timeout(duration.max(ANSWER_TIMEOUT_MIN), future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        Base::timeout_at(deadline, future)
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        Base::spawn(future)
    }

    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = std::io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Base::spawn_blocking(work)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Base::sleep(duration)
    }

    /// Openraft waits here for the next tick of a group. It also waits here for a microsecond after a flush, which must not take longer.
    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        static FIRST: OnceLock<<Base as AsyncRuntime>::Instant> = OnceLock::new();
        if deadline < <Self::Instant as openraft::Instant>::now() + Duration::from_millis(1) {
            return Base::sleep_until(deadline);
        }
        let first = *FIRST.get_or_init(|| deadline);
        let since_first = (deadline.max(first) - first).as_nanos();
        let rest = since_first.next_multiple_of(TICK_GRID.as_nanos()) - since_first;
        Base::sleep_until(deadline + Duration::from_nanos(u64::try_from(rest).unwrap_or(0)))
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        Base::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        Base::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(Base::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
