//! Which clients are limited, and when they must yield to the others. A client is the hash of a caller, an address or an organization.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tokio::time::Instant;

/// A limited client may get ahead of its rate by this much: at 200 requests a second, it can send 80 at once.
const BURST: Duration = Duration::from_millis(400);
/// The maximum rate applies for at most this long after the last request of a client that is not limited.
const YIELD_MAX: Duration = Duration::from_secs(1);
/// A request no longer counts as running after this time. It probably waits for another service, such as a model.
const RUNNING_MAX: Duration = Duration::from_millis(500);
/// The clients that are not limited count as idle once their last request ended this long ago.
const GAP_MAX: Duration = Duration::from_millis(2);

pub(super) struct Clients {
    /// The cost of each client's requests in this window.
    costs: HashMap<u64, Duration>,
    limited: HashMap<u64, ClientThrottle>,
    /// The start times of the running requests of clients that are not limited, by request number.
    running: BTreeMap<u64, Instant>,
    last_request: u64,
    last_finish: Instant,
    yield_per_request: Duration,
    yield_until: Instant,
}

struct ClientThrottle {
    until: Instant,
    /// The theoretical arrival time of the generic cell rate algorithm.
    next: Instant,
}

impl Clients {
    pub(super) fn new(yield_per_request: Duration, now: Instant) -> Self {
        Self {
            costs: HashMap::new(),
            limited: HashMap::new(),
            running: BTreeMap::new(),
            last_request: 0,
            last_finish: now,
            yield_per_request,
            yield_until: now,
        }
    }

    /// Forgets the costs of a window. If `limit_until` is set, limits the client that has sent the most, provided that it exceeded the rate.
    pub(super) fn end_window(&mut self, length: Duration, limit_until: Option<Instant>, now: Instant) {
        self.limited.retain(|_, limited| limited.until > now);
        let heaviest = std::mem::take(&mut self.costs).into_iter().max_by_key(|(_, cost)| *cost);
        if let (Some((client, cost)), Some(until)) = (heaviest, limit_until)
            && cost > length
        {
            if !self.is_limited(client, now) {
                // The client's own earlier requests must not count as activity of other clients.
                self.yield_until = now;
            }
            self.limit(client, now, until);
        }
    }

    pub(super) fn limit(&mut self, client: u64, now: Instant, until: Instant) {
        self.limited.entry(client).or_insert(ClientThrottle { until, next: now }).until = until;
    }

    pub(super) fn is_limited(&self, client: u64, now: Instant) -> bool {
        self.limited.get(&client).is_some_and(|limited| limited.until > now)
    }

    fn others_run(&self, now: Instant) -> bool {
        self.running.last_key_value().is_some_and(|(_, start)| now < *start + RUNNING_MAX)
    }

    pub(super) fn others_are_idle(&self, now: Instant) -> bool {
        !self.others_run(now) && now >= self.last_finish + GAP_MAX
    }

    /// Returns the time until which the client is rate-limited at least, or `None` if it is not limited now.
    pub(super) fn yields_until(&mut self, client: u64, now: Instant) -> Option<Instant> {
        let others_run = self.others_run(now);
        let limited = self.limited.get_mut(&client).filter(|limited| limited.until > now)?;
        if others_run || now < self.yield_until {
            return Some(self.yield_until.min(limited.until));
        }
        limited.next = now;
        None
    }

    /// When a request of a limited client may start. `None` if that is after the deadline.
    pub(super) fn reserve(&mut self, client: u64, cost: Duration, now: Instant, deadline: Instant) -> Option<Instant> {
        let Some(limited) = self.limited.get_mut(&client) else { return Some(now) };
        let next = limited.next.max(now);
        if next > deadline + BURST {
            return None;
        }
        limited.next = next + cost;
        Some(next.checked_sub(BURST).unwrap_or(now))
    }

    /// Records the start of a client's request, and returns the request's number.
    pub(super) fn start(&mut self, client: u64, cost: Duration, now: Instant) -> u64 {
        *self.costs.entry(client).or_default() += cost;
        self.last_request += 1;
        if !self.is_limited(client, now) {
            self.running.insert(self.last_request, now);
        }
        self.last_request
    }

    pub(super) fn finish(&mut self, client: u64, request: u64, now: Instant) {
        if self.running.remove(&request).is_some() && !self.is_limited(client, now) {
            self.last_finish = now;
            self.yield_until = (self.yield_until.max(now) + self.yield_per_request).min(now + YIELD_MAX);
        }
    }

    #[cfg(test)]
    pub(super) fn entries(&self) -> usize {
        self.costs.len() + self.limited.len() + self.running.len()
    }
}
