//! Advances the test clock.

use agentprocess::time::Span;
use quorate_model::admin::{AdvanceClockRequest, TestClock};
use quorate_proto::Code;

use super::{OperationError, Operations, Operator};
use crate::jobs::{schedules, timers};

impl Operations {
    /// Advances the test clock and fires the timers that become due. Only `quorate dev` has one, and there anybody can be any operator.
    pub async fn advance_clock(&self, _: &Operator, request: AdvanceClockRequest) -> Result<TestClock, OperationError> {
        let clock = self.api.clock();
        if !clock.is_test() {
            return Err(OperationError::new(
                Code::NotFound,
                "This server has no test clock. Start it with quorate dev --test-clock.",
            ));
        }
        let span = span(&request.advance).ok_or_else(|| {
            OperationError::new(Code::Invalid, "advance: must be a number and s, m, h or d, such as 10m")
        })?;
        if !request.settle {
            return Ok(TestClock { now: clock.pass(span).to_string() });
        }
        let now = clock.advance(span);
        // Entries with the new time make all shards use it, and a restarted server continue from it.
        timers::fire_due_timers(&**self.api.groups()).await?;
        schedules::settle(&self.api).await?;
        Ok(TestClock { now: now.to_string() })
    }
}

/// A duration of §2.4. Also accepts seconds, for tests with short leases.
fn span(text: &str) -> Option<Span> {
    match text.strip_suffix('s') {
        Some(digits) if digits.bytes().all(|b| b.is_ascii_digit()) => {
            digits.parse().ok().and_then(|s: u64| s.checked_mul(1000)).map(Span)
        }
        Some(_) => None,
        None => Span::parse(text),
    }
}
