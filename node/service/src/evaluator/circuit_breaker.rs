//! Protects an evaluator that keeps failing from more requests.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// After this many failures in a row, only one request is sent every [`PAUSE`].
const FAILURES_MAX: u32 = 5;
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct CircuitBreaker(Mutex<State>);

#[derive(Default)]
struct State {
    /// Number of failures since the last success.
    failures: u32,
    next_try: Option<Instant>,
}

impl CircuitBreaker {
    /// Waits until a request may be sent.
    pub(super) async fn wait(&self) {
        while let Some(next_try) = self.reserve_try(Instant::now()) {
            sleep_until(next_try).await;
        }
    }

    pub(super) fn record_success(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = State::default();
    }

    pub(super) fn record_failure(&self) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.failures = state.failures.saturating_add(1);
        if state.failures >= FAILURES_MAX {
            state.next_try = Some(Instant::now() + PAUSE);
        }
    }

    /// Returns when to ask again whether a request may be sent, or `None` if this one may be sent now.
    fn reserve_try(&self, now: Instant) -> Option<Instant> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let next_try = state.next_try?;
        if now < next_try {
            return Some(next_try);
        }
        state.next_try = Some(now + PAUSE);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_evaluator_is_asked_rarely_until_it_answers() {
        let (breaker, start) = (CircuitBreaker::default(), Instant::now());
        for _ in 1..FAILURES_MAX {
            breaker.record_failure();
            assert_eq!(breaker.reserve_try(start), None);
        }
        breaker.record_failure();
        assert!(breaker.reserve_try(Instant::now()).is_some());
        let later = start + PAUSE * 2;
        assert_eq!((breaker.reserve_try(later), breaker.reserve_try(later)), (None, Some(later + PAUSE)));
        breaker.record_success();
        assert_eq!((breaker.reserve_try(later), breaker.reserve_try(later)), (None, None));
    }
}
