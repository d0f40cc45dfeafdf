//! The runtime of openraft, with timers that fire together.
//!
//! Each group has its own timers for heartbeats and elections. Their deadlines are rounded up to a grid, so that the groups of a node
//! share wake-ups, and their heartbeats share messages.

use std::sync::OnceLock;
use std::time::Duration;

use openraft::{AsyncRuntime, OptionalSend};

#[cfg(not(madsim))]
use openraft_rt_tokio::TokioRuntime as Base;
#[cfg(madsim)]
use quorate_madsim_runtime::MadsimRuntime as Base;

const TIMER_GRID: Duration = Duration::from_millis(30);

type Instant = <Base as AsyncRuntime>::Instant;

/// The first deadline of the process is the origin of the grid.
fn round_up(deadline: Instant) -> Instant {
    static ORIGIN: OnceLock<Instant> = OnceLock::new();
    let origin = *ORIGIN.get_or_init(|| deadline);
    let since_origin = (deadline.max(origin) - origin).as_nanos();
    let rest = since_origin.next_multiple_of(TIMER_GRID.as_nanos()) - since_origin;
    deadline + Duration::from_nanos(u64::try_from(rest).unwrap_or(0))
}

#[derive(Debug)]
pub(crate) struct Runtime(Base);

impl AsyncRuntime for Runtime {
    type JoinError = <Base as AsyncRuntime>::JoinError;
    type Sleep = <Base as AsyncRuntime>::Sleep;
    type Instant = Instant;
    type TimeoutError = <Base as AsyncRuntime>::TimeoutError;
    type ThreadLocalRng = <Base as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <Base as AsyncRuntime>::Mpsc;
    type Watch = <Base as AsyncRuntime>::Watch;
    type Oneshot = <Base as AsyncRuntime>::Oneshot;
    type JoinHandle<T: OptionalSend + 'static> = <Base as AsyncRuntime>::JoinHandle<T>;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Base as AsyncRuntime>::Timeout<R, T>;
    type Mutex<T: OptionalSend + 'static> = <Base as AsyncRuntime>::Mutex<T>;

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        Base::timeout(duration, future)
    }

    /// Openraft waits here for the next heartbeat or election.
    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        Base::timeout_at(round_up(deadline), future)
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

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Base::sleep_until(deadline)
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
