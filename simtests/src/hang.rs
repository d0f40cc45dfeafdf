//! A watchdog for a seed. It measures CPU time, because on a busy machine a healthy seed can take minutes of wall-clock time.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// A seed needs a few seconds, unless a task never yields or never sleeps.
const CPU_TIME_MAX: Duration = Duration::from_secs(100);
const INTERVAL: Duration = Duration::from_mins(1);
/// With less CPU time in an interval, the seed is blocked. Even a thread at the lowest priority gets far more.
const PROGRESS_MIN: Duration = Duration::from_millis(2);

/// Blocks until the seed hangs, and returns the error message.
pub fn wait() -> String {
    loop {
        let before = cpu_time();
        std::thread::sleep(INTERVAL);
        let after = cpu_time();
        if after > CPU_TIME_MAX {
            return format!("the seed did not end within {CPU_TIME_MAX:?} of CPU time");
        }
        if after < before + PROGRESS_MIN {
            return format!("the seed's thread was blocked for {INTERVAL:?}");
        }
    }
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().expect("CPU time is not negative")
}
