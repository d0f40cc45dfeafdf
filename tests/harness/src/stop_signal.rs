use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// How long a call with an unknown outcome is retried while the test runs.
const RETRY_LIMIT: Duration = Duration::from_mins(1);

/// Stops the workers at the end of a test: they start nothing new, and retry open calls until the deadline.
#[derive(Debug, Default)]
pub struct StopSignal {
    deadline: OnceLock<Instant>,
}

impl StopSignal {
    /// Only the first call sets the deadline.
    pub fn stop(&self, grace: Duration) {
        self.deadline.get_or_init(|| Instant::now() + grace);
    }

    pub fn is_stopped(&self) -> bool {
        self.deadline.get().is_some()
    }

    /// Whether to stop retrying a call that was first sent at `sent_at`.
    pub fn should_give_up(&self, sent_at: Instant) -> bool {
        sent_at.elapsed() > RETRY_LIMIT || self.deadline.get().is_some_and(|deadline| Instant::now() > *deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_end_at_the_limit_and_at_the_deadline() {
        let (signal, now) = (StopSignal::default(), Instant::now());
        assert!(!signal.is_stopped() && !signal.should_give_up(now));
        assert!(signal.should_give_up(now.checked_sub(RETRY_LIMIT * 2).unwrap_or(now)), "over the limit");
        signal.stop(Duration::ZERO);
        std::thread::sleep(Duration::from_millis(1));
        assert!(signal.is_stopped() && signal.should_give_up(now));
        signal.stop(RETRY_LIMIT);
        assert!(signal.should_give_up(now), "the first deadline stays");
    }
}
