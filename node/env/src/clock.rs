//! The only module that reads the time of day. The leader stamps entries with it, and all decisions use those stamps.

use std::future::Future;
use std::sync::Mutex;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use agentprocess::time::{Span, Timestamp};
use tokio::sync::Notify;

/// The system clock, or a test clock that moves only when a test advances it (`--test-clock`).
pub struct Clock {
    source: Source,
    created: Instant,
    advanced: Notify,
}

enum Source {
    System,
    Steady(SteadyClock),
    Test(Mutex<Timestamp>),
}

/// Follows a system clock, but ignores its large steps.
struct SteadyClock {
    system: Box<dyn Fn() -> Timestamp + Send + Sync>,
    step_ms_max: u64,
    /// The last system time without a large step, and when it was read.
    last: Mutex<(Instant, Timestamp)>,
}

impl Clock {
    pub fn system() -> Self {
        Self::new(Source::System)
    }

    /// Follows `system`, which is [`system_time`] except in tests. Ignores a step of more than `step_ms_max` until
    /// [`Clock::follow`] is called: entries are stamped with this clock, so a wrong step would expire leases.
    pub fn steady(system: impl Fn() -> Timestamp + Send + Sync + 'static, step_ms_max: u64) -> Self {
        let last = Mutex::new((Instant::now(), system()));
        let steady = SteadyClock { system: Box::new(system), step_ms_max, last };
        Self::new(Source::Steady(steady))
    }

    /// A test clock that stays at `start` until it is advanced.
    pub fn test(start: Timestamp) -> Self {
        Self::new(Source::Test(Mutex::new(start)))
    }

    fn new(source: Source) -> Self {
        Self { source, created: Instant::now(), advanced: Notify::new() }
    }

    pub fn is_test(&self) -> bool {
        matches!(self.source, Source::Test(_))
    }

    pub fn now(&self) -> Timestamp {
        match &self.source {
            Source::System => system_time(),
            Source::Steady(steady) => steady.read().0,
            Source::Test(now) => *lock(now),
        }
    }

    /// Milliseconds since some fixed point in time. They do not change when the system clock is set.
    pub fn uptime_ms(&self) -> i64 {
        match &self.source {
            Source::System | Source::Steady(_) => i64::try_from(self.created.elapsed().as_millis()).unwrap_or(i64::MAX),
            Source::Test(now) => lock(now).0,
        }
    }

    /// The time of the system clock, also after a step that [`Clock::now`] ignores.
    pub fn system_now(&self) -> Timestamp {
        match &self.source {
            Source::Steady(steady) => (steady.system)(),
            Source::System | Source::Test(_) => self.now(),
        }
    }

    /// Size of the step that this clock ignores now, in milliseconds: system time minus [`Clock::now`]. 0 without one.
    pub fn set_by_ms(&self) -> i64 {
        match &self.source {
            Source::Steady(steady) => steady.read().1,
            Source::System | Source::Test(_) => 0,
        }
    }

    /// Accepts the current system time, even after a large step.
    pub fn follow(&self) {
        if let Source::Steady(steady) = &self.source {
            *lock(&steady.last) = (Instant::now(), (steady.system)());
        }
    }

    /// Advances a test clock and wakes the waiters of [`Clock::changed`]. Returns the new time.
    pub fn advance(&self, span: Span) -> Timestamp {
        let now = self.pass(span);
        self.advanced.notify_waiters();
        now
    }

    /// Advances a test clock without waking anyone, as if the node's timers were late. Returns the new time.
    pub fn pass(&self, span: Span) -> Timestamp {
        if let Source::Test(now) = &self.source {
            let mut now = lock(now);
            *now = now.plus(span);
        }
        self.now()
    }

    /// Waits for the next [`Clock::advance`] after this call. Never ends for a system clock.
    pub fn changed(&self) -> impl Future<Output = ()> + Send + '_ {
        // Created here, not in an async block: `Notified` sees wake-ups since its creation.
        self.advanced.notified()
    }
}

impl SteadyClock {
    /// The time, and the size of the ignored step in milliseconds.
    fn read(&self) -> (Timestamp, i64) {
        let mut last = lock(&self.last);
        let (at, system) = (Instant::now(), (self.system)());
        let elapsed_ms = i64::try_from(at.saturating_duration_since(last.0).as_millis()).unwrap_or(i64::MAX);
        let expected = last.1.0.saturating_add(elapsed_ms);
        let step_ms = system.0.saturating_sub(expected);
        if step_ms.unsigned_abs() > self.step_ms_max {
            return (Timestamp(expected), step_ms);
        }
        *last = (at, system);
        (system, 0)
    }
}

/// The time of day of this machine, never before 1970.
pub fn system_time() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(Timestamp::MAX.0).min(Timestamp::MAX.0))
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // The values are plain numbers, so they are valid even after a panic.
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicI64, Ordering};

    use super::*;

    #[test]
    fn a_test_clock_moves_only_when_advanced() {
        let clock = Clock::test(Timestamp(5));
        assert_eq!((clock.now(), clock.advance(Span(10)), clock.now()), (Timestamp(5), Timestamp(15), Timestamp(15)));
        assert!(Clock::system().now() > Timestamp(0));
    }

    #[test]
    fn a_steady_clock_ignores_large_steps() {
        const HOUR: i64 = 3_600_000;
        let (system_ms, start) = (Arc::new(AtomicI64::new(1_800_000_000_000)), Instant::now());
        let system = Arc::clone(&system_ms);
        let clock = Clock::steady(move || Timestamp(system.load(Ordering::Relaxed)), 60_000);
        let before = clock.now();
        assert_eq!((before.0, clock.set_by_ms()), (1_800_000_000_000, 0));
        // Small steps, such as those of NTP, are followed.
        system_ms.fetch_add(50, Ordering::Relaxed);
        assert_eq!(clock.now().0, before.0 + 50);
        for step in [HOUR, -2 * HOUR] {
            system_ms.fetch_add(step, Ordering::Relaxed);
            let passed = clock.now().0 - before.0;
            assert!((50..=50 + i64::try_from(start.elapsed().as_millis()).unwrap_or(0)).contains(&passed), "{passed}");
        }
        assert!((-HOUR - 60_000..=-HOUR + 60_000).contains(&clock.set_by_ms()), "{}", clock.set_by_ms());
        clock.follow();
        assert_eq!((clock.now().0, clock.set_by_ms()), (before.0 + 50 - HOUR, 0));
    }
}
