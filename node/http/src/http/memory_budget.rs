//! Limits the memory that large requests and responses take together on this node, and the share of each organization and
//! caller. A tree of JSON values takes up to fifty times the bytes of its text, so calls with large arguments wait for each
//! other. The number of running calls is limited in the same way.

use std::time::Duration;

use agentprocess::json;
use quorate_env::fair_semaphore::{FairPermits, FairSemaphore};
use quorate_proto::Caller;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::limit_metrics::LimitGauge;

/// Bodies and arguments up to this size need no permit.
pub const SMALL_BYTES: usize = 64 << 10;
/// Limit of all larger bodies together. The share of one caller is larger than an upload with default settings.
const BODIES_BYTES_MAX: usize = 128 << 20;
/// Limit of the larger arguments of all running calls together, by weight.
const CALLS_BYTES_MAX: usize = 8 << 20;
/// Limit of all running calls together, by number. Usually there are far fewer: most take milliseconds.
pub const CALLS_MAX: u32 = 1024;
/// Limit of all responses together that clients have not received yet.
const RESPONSES_BYTES_MAX: usize = 128 << 20;
const BODY_WAIT: Duration = Duration::from_mins(1);
const CALL_WAIT: Duration = Duration::from_secs(10);
const BYTES_PER_PERMIT: usize = 1024;

pub struct MemoryBudget {
    bodies: FairSemaphore,
    calls: FairSemaphore,
    running: FairSemaphore,
    responses: FairSemaphore,
}

/// Memory that is reserved until this is dropped; `None` for a small request.
pub type MemoryPermit = Option<FairPermits>;

impl Default for MemoryBudget {
    fn default() -> Self {
        Self {
            bodies: FairSemaphore::new(permits(BODIES_BYTES_MAX)),
            calls: FairSemaphore::new(permits(CALLS_BYTES_MAX)),
            running: FairSemaphore::new(CALLS_MAX),
            responses: FairSemaphore::new(permits(RESPONSES_BYTES_MAX)),
        }
    }
}

impl MemoryBudget {
    /// Returns a reader of the memory metrics, in kilobytes.
    pub fn usage(&self) -> impl Fn() -> Vec<LimitGauge> + Send + Sync + use<> {
        let limits = [
            self.bodies.usage("request_memory"),
            self.calls.usage("call_memory"),
            self.responses.usage("response_memory"),
        ];
        move || limits.iter().map(|usage| usage()).collect()
    }

    /// Reserves memory for a body of up to `bytes`. Fails if too little becomes free in time.
    pub async fn reserve_body(&self, caller: &Caller, bytes: usize) -> Result<MemoryPermit, Elapsed> {
        timeout(BODY_WAIT, reserve(&self.bodies, caller, bytes)).await
    }

    /// Waits until the caller may run one more call. Fails if that takes too long.
    pub async fn start_call(&self, caller: &Caller) -> Result<MemoryPermit, Elapsed> {
        timeout(CALL_WAIT, self.running.acquire(&caller.org, &caller.id, 1)).await
    }

    /// Reserves memory for a call with these arguments. Fails if too little becomes free in time.
    pub async fn reserve_call(&self, caller: &Caller, arguments: &[u8]) -> Result<MemoryPermit, Elapsed> {
        if arguments.len() <= SMALL_BYTES {
            return Ok(None);
        }
        let size = json::measure(arguments);
        // A string takes as much memory as its text and is copied a few times. Everything else becomes values.
        let weight = size.structure.saturating_add(size.compact / 8);
        timeout(CALL_WAIT, reserve(&self.calls, caller, weight)).await
    }

    /// Reserves memory for a response. Does not wait, since the response takes its memory already.
    pub fn reserve_response(&self, caller: &Caller, bytes: usize) -> Option<FairPermits> {
        self.responses.try_acquire(&caller.org, &caller.id, permits(bytes))
    }
}

async fn reserve(budget: &FairSemaphore, caller: &Caller, bytes: usize) -> MemoryPermit {
    budget.acquire(&caller.org, &caller.id, permits(bytes)).await
}

fn permits(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(BYTES_PER_PERMIT)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures_util::FutureExt as _;
    use quorate_proto::CallerKind;
    use tokio::task::unconstrained;

    use super::*;

    fn caller(org: &str, id: &str) -> Caller {
        Caller::new(org, CallerKind::Agent, id)
    }

    #[tokio::test]
    async fn large_arguments_wait_for_each_other_and_small_ones_do_not() {
        let memory = MemoryBudget::default();
        let numbers = format!("[{}1]", "1,".repeat(800_000));
        let reserve = |org, id| {
            let caller = caller(org, id);
            memory.reserve_call(&caller, numbers.as_bytes()).now_or_never().map(Result::unwrap)
        };
        let first = reserve("a", "1");
        assert!(first.is_some() && reserve("a", "1").is_none(), "one caller");
        let second = reserve("a", "2");
        assert!(second.is_some() && reserve("a", "3").is_none(), "one organization");
        let others = (reserve("b", "1"), reserve("b", "2"));
        assert!(others.0.is_some() && others.1.is_some() && reserve("c", "1").is_none(), "all");
        assert!(memory.reserve_call(&caller("a", "1"), b"{}").await.unwrap().is_none());
        drop(others);
        assert!(reserve("c", "1").is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_running_calls_is_limited() {
        let memory = MemoryBudget::default();
        let mut running = Vec::new();
        let mut start = |org, id, count| {
            let caller = caller(org, id);
            let started =
                (0..count).map_while(|_| unconstrained(memory.start_call(&caller)).now_or_never()).map(Result::unwrap);
            let before = running.len();
            running.extend(started);
            running.len() - before
        };
        assert_eq!(start("a", "1", 1000), 256, "one caller");
        assert_eq!((start("a", "2", 1000), start("a", "3", 1000)), (256, 0), "one organization");
        assert_eq!(start("b", "1", 10), 10, "others do not wait");
        assert!(memory.start_call(&caller("a", "4")).await.is_err());
        running.truncate(511);
        assert!(memory.start_call(&caller("a", "4")).await.is_ok());
    }

    #[tokio::test]
    async fn one_call_of_any_size_fits() {
        let (memory, caller) = (MemoryBudget::default(), caller("a", "1"));
        let numbers = "1,".repeat(CALLS_BYTES_MAX);
        assert!(memory.reserve_call(&caller, numbers.as_bytes()).await.unwrap().is_some());
        assert!(memory.reserve_body(&caller, usize::MAX).await.unwrap().is_some());
    }
}
