//! The only module that reads the time of day. The leader stamps entries with it, and all decisions use those stamps.

use std::future::Future;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use agentprocess::time::{Span, Timestamp};
use tokio::sync::Notify;

/// A larger jump of the system clock counts only once an operator has confirmed it.
pub const JUMP_MAX: Span = Span(3_600_000);

/// The system clock, or a test clock that moves only when a test advances it (`--test-clock`).
pub struct Clock {
    source: Source,
    created: Instant,
    advanced: Notify,
}

/// The two clocks of a machine.
pub struct MachineClocks {
    /// The time of day, which can be set.
    pub system: Box<dyn Fn() -> Timestamp + Send + Sync>,
    /// The milliseconds since the machine has booted, also those in which it was suspended.
    pub since_boot_ms: Box<dyn Fn() -> i64 + Send + Sync>,
    /// Differs after each boot. `None` if the system does not tell it.
    pub boot_id: Option<String>,
}

/// When a machine has booted, by the time of its node. With it, a restarted node notices a jump that happened while it was down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootTime {
    pub boot_id: String,
    pub at: Timestamp,
}

enum Source {
    System,
    Steady(SteadyClock),
    Test(Mutex<Timestamp>),
}

/// Follows a system clock, but ignores its large steps.
struct SteadyClock {
    machine: MachineClocks,
    step_ms_max: u64,
    /// The system time minus the time since boot, at the last reading without a large step.
    booted_at: Mutex<Timestamp>,
    is_resumed: AtomicBool,
}

impl MachineClocks {
    /// For tests that set only the time of day.
    pub fn with_system(system: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        let start = Instant::now();
        let since_boot_ms = move || i64::try_from(start.elapsed().as_millis()).unwrap_or(i64::MAX);
        Self { system: Box::new(system), since_boot_ms: Box::new(since_boot_ms), boot_id: None }
    }

    fn booted_at(&self) -> Timestamp {
        Timestamp((self.system)().0.saturating_sub((self.since_boot_ms)()))
    }
}

impl Clock {
    pub fn system() -> Self {
        Self::new(Source::System)
    }

    /// Follows the system clock, but ignores a step of more than `step_ms_max` until [`Clock::follow`] is called. Entries are stamped
    /// with this clock, so a wrong step would fire timers.
    pub fn steady(machine: MachineClocks, step_ms_max: u64) -> Self {
        let booted_at = Mutex::new(machine.booted_at());
        Self::new(Source::Steady(SteadyClock { machine, step_ms_max, booted_at, is_resumed: AtomicBool::new(false) }))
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
            Source::Steady(steady) => (steady.machine.system)(),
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
            *lock(&steady.booted_at) = steady.machine.booted_at();
        }
    }

    pub fn boot_time(&self) -> Option<BootTime> {
        let Source::Steady(steady) = &self.source else { return None };
        Some(BootTime { boot_id: steady.machine.boot_id.clone()?, at: *lock(&steady.booted_at) })
    }

    /// Continues with the time of an earlier process, unless the machine has booted since.
    pub fn resume(&self, earlier: &BootTime) {
        if let Source::Steady(steady) = &self.source
            && steady.machine.boot_id.as_ref() == Some(&earlier.boot_id)
        {
            *lock(&steady.booted_at) = earlier.at;
            steady.is_resumed.store(true, Ordering::Relaxed);
        }
    }

    /// Whether this clock has the time of an earlier process.
    pub fn is_resumed(&self) -> bool {
        matches!(&self.source, Source::Steady(steady) if steady.is_resumed.load(Ordering::Relaxed))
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
        let mut booted_at = lock(&self.booted_at);
        let since_boot_ms = (self.machine.since_boot_ms)();
        let system = (self.machine.system)();
        let expected = booted_at.0.saturating_add(since_boot_ms);
        let step_ms = system.0.saturating_sub(expected);
        if step_ms.unsigned_abs() > self.step_ms_max {
            return (Timestamp(expected), step_ms);
        }
        *booted_at = Timestamp(system.0.saturating_sub(since_boot_ms));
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
    fn a_restarted_process_keeps_its_time_unless_the_machine_has_booted() {
        let clock = |boot_id: &str, system: i64, since_boot_ms: i64| {
            let machine = MachineClocks {
                system: Box::new(move || Timestamp(system)),
                since_boot_ms: Box::new(move || since_boot_ms),
                boot_id: Some(boot_id.to_owned()),
            };
            Clock::steady(machine, 500)
        };
        let earlier = clock("first", 100_000, 1000).boot_time().expect("a boot id");
        for (what, boot_id, system, since_boot_ms, now) in [
            ("the clock has jumped", "first", 900_000, 3000, 102_000),
            ("the process was down for long", "first", 900_000, 801_000, 900_000),
            ("the machine has booted", "second", 900_000, 3000, 900_000),
        ] {
            let restarted = clock(boot_id, system, since_boot_ms);
            restarted.resume(&earlier);
            assert_eq!(restarted.now(), Timestamp(now), "{what}");
        }
    }

    #[test]
    fn a_steady_clock_ignores_large_steps() {
        const HOUR: i64 = 3_600_000;
        let (system_ms, start) = (Arc::new(AtomicI64::new(1_800_000_000_000)), Instant::now());
        let system = Arc::clone(&system_ms);
        let clock =
            Clock::steady(MachineClocks::with_system(move || Timestamp(system.load(Ordering::Relaxed))), 60_000);
        let before = clock.now();
        assert_eq!((before.0, clock.set_by_ms()), (1_800_000_000_000, 0));
        // Small steps, such as those of NTP, are followed.
        system_ms.fetch_add(50, Ordering::Relaxed);
        assert_eq!(clock.now().0, before.0 + 50);
        for step in [HOUR, -2 * HOUR] {
            system_ms.fetch_add(step, Ordering::Relaxed);
            let passed = clock.now().0 - before.0;
            assert!((50..=51 + i64::try_from(start.elapsed().as_millis()).unwrap_or(0)).contains(&passed), "{passed}");
        }
        assert!((-HOUR - 60_000..=-HOUR + 60_000).contains(&clock.set_by_ms()), "{}", clock.set_by_ms());
        clock.follow();
        assert_eq!((clock.now().0, clock.set_by_ms()), (before.0 + 50 - HOUR, 0));
    }
}
