//! Tells a seed that hangs from one that waits for a busy CPU. The time on the wall cannot tell them apart.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// A seed needs a few seconds, unless a task never yields or never sleeps.
const CPU_TIME_MAX: Duration = Duration::from_secs(100);
const INTERVAL: Duration = Duration::from_mins(1);
/// Even at the lowest priority on a busy machine, a thread gets far more in an interval.
const PROGRESS_MIN: Duration = Duration::from_millis(2);

/// Returns the reason once the other threads of this process hang.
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
