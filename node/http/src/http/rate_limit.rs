//! Keeps one caller from slowing down all others on a busy node (`docs/contributors/adr/limits.md`).
//!
//! Callers have no maximum rate by default. Twice a second, the node checks whether it was busy. If so, it marks the caller that sent
//! the most as *limited*. A limited caller is held to a maximum rate, but only while other callers send requests, too. Organizations
//! are limited in the same way, and *client* stands for both.
//!
//! For example, with the default settings, an import sends 3,000 requests a second and keeps the node busy. It is now limited for 30
//! seconds, but keeps its speed as long as it is alone. Then a person opens a page. While that request runs, and for 50 ms afterwards,
//! the import is held to 200 requests a second, after a short burst. Its other requests wait, and get status 429 if that takes more
//! than 10 seconds.

mod clients;
#[cfg(test)]
mod tests;

use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::num::NonZero;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::available_parallelism;
use std::time::Duration;

use quorate_env::fair_semaphore::{FairPermits, FairSemaphore};
use serde::Deserialize;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use clients::Clients;

/// A request counts as one more request for each this many bytes of its body.
const BYTES_PER_REQUEST: u64 = 16 << 10;
/// One request uses up at most this much of its caller's rate, however large it is.
const COST_MAX: Duration = Duration::from_secs(1);
/// The node measures its load in windows of this length.
const WINDOW: Duration = Duration::from_millis(500);
/// A window ends early once the node has accepted enough bytes to count as busy, and at least this many.
const WINDOW_BYTES_MIN: u64 = 16 << 20;
/// Maximum total [`weight`] of the large requests that limited clients have in progress. A caller can use a quarter of it (8 MiB),
/// and an organization half (16 MiB).
const IN_PROGRESS_MAX: u32 = 2048;
/// One request takes at most this much of [`IN_PROGRESS_MAX`], so a caller can have four requests of any size in progress.
const WEIGHT_MAX: u32 = 128;
/// If no other client is active, a large request may wait this much longer behind its own client's requests.
const OWN_QUEUE_WAIT: Duration = Duration::from_mins(1);
/// A waiting request sleeps at least this long before it checks again whether other clients are active.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// After its scheduled start, a request waits at most this long for a moment in which no other client has a running request. This
/// does not lower the rate, because later requests keep their scheduled starts.
const IDLE_WAIT_MAX: Duration = Duration::from_millis(100);

/// The settings `fair_sharing`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FairSharing {
    /// The node is busy if the threads that handle requests work for at least this share of the time.
    pub busy_percent: u64,
    /// The node is also busy if it accepts request bodies at this rate or faster.
    pub busy_bytes_per_s: u64,
    /// How long a client stays limited after it kept the node busy. With 0, callers with a valid token are never limited.
    pub hold_s: u64,
    /// The maximum rate of a limited caller while other callers are active. For an organization, it is multiplied by the number of CPUs.
    pub requests_per_s: u64,
    /// Each request of another client makes the maximum rate apply for this much longer.
    pub yield_ms: u64,
    /// How long a request waits before it is refused.
    pub wait_s: u64,
}

impl Default for FairSharing {
    fn default() -> Self {
        Self { busy_percent: 60, busy_bytes_per_s: 32 << 20, hold_s: 30, requests_per_s: 200, yield_ms: 50, wait_s: 10 }
    }
}

/// The limit that refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RateExceeded {
    Caller,
    Organization,
}

impl RateExceeded {
    /// The limit's name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Caller => "caller_rate",
            Self::Organization => "organization_rate",
        }
    }
}

/// Returns how long the threads that handle requests have worked so far, as the average of one thread.
type BusyTime = Box<dyn Fn() -> Duration + Send + Sync>;

pub struct RateLimit {
    settings: FairSharing,
    hasher: RandomState,
    /// An organization may send this many times the rate of one caller.
    organization_factor: u32,
    busy_time: BusyTime,
    in_progress: FairSemaphore,
    state: Arc<Mutex<State>>,
}

struct State {
    callers: Clients,
    organizations: Clients,
    window_start: Instant,
    busy_time_at_start: Duration,
    bytes_in_window: u64,
}

impl State {
    fn clients(&mut self, limit: RateExceeded) -> &mut Clients {
        match limit {
            RateExceeded::Caller => &mut self.callers,
            RateExceeded::Organization => &mut self.organizations,
        }
    }
}

/// A request counts as running until this is dropped.
pub struct RequestPermit {
    state: Arc<Mutex<State>>,
    /// The request is counted once for its caller and once for its organization. Each entry has the client's hash and the request's number.
    requests: [(RateExceeded, u64, u64); 2],
    _in_progress: Option<FairPermits>,
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        for (limit, client, request) in self.requests {
            state.clients(limit).finish(client, request, now);
        }
    }
}

impl Default for RateLimit {
    fn default() -> Self {
        Self::new(FairSharing::default())
    }
}

impl RateLimit {
    pub fn new(settings: FairSharing) -> Self {
        let processors = available_parallelism().map_or(1, NonZero::get);
        Self::with(settings, u32::try_from(processors).unwrap_or(u32::MAX), Box::new(busy_time_of_runtime))
    }

    fn with(settings: FairSharing, organization_factor: u32, busy_time: BusyTime) -> Self {
        let now = Instant::now();
        let clients = || Clients::new(Duration::from_millis(settings.yield_ms), now);
        let state = State {
            callers: clients(),
            organizations: clients(),
            window_start: now,
            busy_time_at_start: busy_time(),
            bytes_in_window: 0,
        };
        Self {
            settings,
            hasher: RandomState::new(),
            organization_factor,
            busy_time,
            in_progress: FairSemaphore::new(IN_PROGRESS_MAX),
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Waits until the caller may send another request. Fails if that takes too long.
    pub async fn wait(&self, (org, caller): (&str, &str), bytes: u64) -> Result<RequestPermit, RateExceeded> {
        let (mut deadline, cost) = (self.arrive(), self.cost(bytes));
        let shares = [
            (RateExceeded::Caller, self.hasher.hash_one((org, caller)), cost),
            (RateExceeded::Organization, self.hasher.hash_one(org), cost / self.organization_factor),
        ];
        let mut in_progress = None;
        // Small calls, such as the renewal of a lease, must not wait for slow uploads.
        if weight(bytes) > 1
            && let Some(limit) = self.first_limit(shares, |clients, client, now| clients.is_limited(client, now))
        {
            // A flood of large requests queues here, before the rate is applied. So queued requests still slow down if other clients
            // become active.
            let mut permits = pin!(self.in_progress.acquire(org, caller, weight(bytes).min(WEIGHT_MAX)));
            if let Ok(permits) = timeout_at(deadline, &mut permits).await {
                in_progress = permits;
            } else if let Some(limit) =
                self.first_limit(shares, |clients, client, now| clients.yields_until(client, now).is_some())
            {
                return Err(limit);
            } else {
                in_progress = timeout(OWN_QUEUE_WAIT, permits).await.map_err(|_| limit)?;
                deadline = self.arrive();
            }
        }
        for (limit, client, cost) in shares {
            self.wait_for_others(limit, client, cost, deadline).await?;
        }
        let (mut state, now) = (lock(&self.state), Instant::now());
        state.bytes_in_window = state.bytes_in_window.saturating_add(bytes);
        let requests =
            shares.map(|(limit, client, cost)| (limit, client, state.clients(limit).start(client, cost, now)));
        Ok(RequestPermit { state: Arc::clone(&self.state), requests, _in_progress: in_progress })
    }

    /// Tests the caller and then its organization. Returns the limit of the first one that meets the condition.
    fn first_limit(
        &self,
        shares: [(RateExceeded, u64, Duration); 2],
        condition: impl Fn(&mut Clients, u64, Instant) -> bool,
    ) -> Option<RateExceeded> {
        let (mut state, now) = (lock(&self.state), Instant::now());
        shares.into_iter().find_map(|(limit, client, _)| condition(state.clients(limit), client, now).then_some(limit))
    }

    /// Limits the address of a request without a valid token, even if the node is not busy.
    pub async fn wait_for_address(&self, address: Option<IpAddr>) {
        let (deadline, client) = (self.arrive(), self.hasher.hash_one(address));
        lock(&self.state).callers.limit(client, Instant::now(), deadline + WINDOW);
        // The request is refused either way.
        let _ = self.wait_for_others(RateExceeded::Caller, client, self.cost(0), deadline).await;
    }

    /// Counts a new request, and returns its deadline. If the window is over, this also starts the next one, and limits the
    /// heaviest clients if the node was busy.
    fn arrive(&self) -> Instant {
        let (mut state, now) = (lock(&self.state), Instant::now());
        let length = now - state.window_start;
        let FairSharing { busy_percent, busy_bytes_per_s, hold_s, .. } = self.settings;
        let window_bytes = (u128::from(busy_bytes_per_s) * WINDOW.as_millis() / 1000).max(WINDOW_BYTES_MIN.into());
        if length >= WINDOW || u128::from(state.bytes_in_window) >= window_bytes {
            let busy_time = (self.busy_time)();
            let worked = busy_time.saturating_sub(state.busy_time_at_start);
            let is_busy = worked.as_millis() * 100 >= length.as_millis() * u128::from(busy_percent)
                || u128::from(state.bytes_in_window) * 1000 >= length.as_millis() * u128::from(busy_bytes_per_s);
            let limit_until = is_busy.then(|| now + Duration::from_secs(hold_s));
            state.callers.end_window(length, limit_until, now);
            state.organizations.end_window(length, limit_until, now);
            (state.window_start, state.busy_time_at_start, state.bytes_in_window) = (now, busy_time, 0);
        }
        now + Duration::from_secs(self.settings.wait_s)
    }

    /// Delays a request of a limited client until its rate allows it, and then briefly until the other clients are idle. Returns early
    /// when the other clients are no longer active. Fails if the rate allows no start before the deadline.
    async fn wait_for_others(
        &self,
        limit: RateExceeded,
        client: u64,
        cost: Duration,
        deadline: Instant,
    ) -> Result<(), RateExceeded> {
        let arrival = Instant::now();
        let yields_until = |now| lock(&self.state).clients(limit).yields_until(client, now);
        let Some(mut until) = yields_until(arrival) else { return Ok(()) };
        let slot = lock(&self.state).clients(limit).reserve(client, cost, arrival, deadline);
        let (end, mut now) = (slot.unwrap_or(deadline), arrival);
        while now < end {
            // Thousands of requests can wait here. Each checks less often the longer it has waited, to save CPU time.
            let pause = ((now - arrival) / 4).max(PAUSE_MIN);
            sleep_until(until.max(now + pause).min(end)).await;
            now = Instant::now();
            let Some(later) = yields_until(now) else { return Ok(()) };
            until = later;
        }
        let latest = slot.ok_or(limit)? + IDLE_WAIT_MAX;
        while now < latest && !lock(&self.state).clients(limit).others_are_idle(now) {
            sleep_until((now + PAUSE_MIN).min(latest)).await;
            now = Instant::now();
        }
        Ok(())
    }

    /// Returns how much of its caller's rate a request uses up. At 200 requests a second, a small request costs 5 ms.
    fn cost(&self, bytes: u64) -> Duration {
        let interval = Duration::from_nanos(1_000_000_000 / self.settings.requests_per_s.max(1));
        interval.saturating_mul(weight(bytes)).min(COST_MAX)
    }
}

/// Returns how many small requests a request with this body size counts as.
fn weight(bytes: u64) -> u32 {
    u32::try_from(1 + bytes / BYTES_PER_REQUEST).unwrap_or(u32::MAX)
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Unlike CPU time, the busy time includes the time in which a thread waits for a CPU or for the store.
fn busy_time_of_runtime() -> Duration {
    let Ok(runtime) = Handle::try_current() else { return Duration::ZERO };
    let metrics = runtime.metrics();
    let total: Duration = (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).sum();
    total / u32::try_from(metrics.num_workers()).unwrap_or(u32::MAX)
}
