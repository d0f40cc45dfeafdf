//! Evaluators: services that answer the questions of a check with a model (profile-check).
//!
//! A check asks at most twice. All its tries together have a time limit. Only some checks ask at the same time, with fair
//! shares for organizations and their members. An evaluator that keeps failing is asked only every few seconds.

mod circuit_breaker;
mod metrics;
mod scripted;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_env::fair_semaphore::FairSemaphore;
use quorate_env::metrics::MetricsRegistry;
use quorate_proto::Caller;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use crate::api::Evaluate;

pub use metrics::EvaluatorMetrics;
pub use quorate_env::evaluator::{Endpoint, EvaluatorError, parse_response};
pub use scripted::Scripted;

use circuit_breaker::CircuitBreaker;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Time limit for all tries of a check together.
    pub timeout: Duration,
    /// Maximum number of checks that ask at the same time.
    pub concurrent_max: u32,
}

pub struct Evaluator {
    endpoint: Box<dyn Endpoint>,
    limits: Limits,
    permits: FairSemaphore,
    breaker: CircuitBreaker,
    metrics: EvaluatorMetrics,
}

impl Evaluator {
    pub fn new(endpoint: Box<dyn Endpoint>, limits: Limits) -> Self {
        Self {
            endpoint,
            limits,
            permits: FairSemaphore::new(limits.concurrent_max),
            breaker: CircuitBreaker::default(),
            metrics: EvaluatorMetrics::default(),
        }
    }

    /// One try within the time limit of a check, for `quorate doctor`.
    pub async fn probe(&self, request: &EvaluatorRequest) -> Result<Evaluated, EvaluatorError> {
        let time = self.limits.timeout;
        timeout(time, self.endpoint.ask(request)).await.unwrap_or(Err(EvaluatorError::TimedOut(time)))
    }

    pub fn register(&self, metrics: &dyn MetricsRegistry) {
        metrics.register(Box::new(self.metrics.clone()));
        let usage = self.permits.usage("evaluations");
        metrics.limits().add(move || vec![usage()]);
    }

    /// The second try starts when the first has failed or has used half of the time. A slow first try goes on, since a model that
    /// reasons can need all of the time. `is_slow` is set in that case.
    async fn try_twice(&self, caller: &Caller, request: &EvaluatorRequest, is_slow: &AtomicBool) -> Option<Evaluated> {
        let _permit = self.permits.acquire(&caller.org, &caller.id, 1).await;
        self.breaker.wait().await;
        let mut first = pin!(self.try_once(request));
        let second = pin!(async {
            self.breaker.wait().await;
            self.try_once(request).await
        });
        match timeout(self.limits.timeout / 2, first.as_mut()).await {
            Ok(Some(evaluated)) => return Some(evaluated),
            Ok(None) => return second.await,
            Err(_) => is_slow.store(true, Ordering::Relaxed),
        }
        match select(first, second).await {
            Either::Left((None, other)) => other.await,
            Either::Right((None, other)) => other.await,
            Either::Left((evaluated, _)) | Either::Right((evaluated, _)) => evaluated,
        }
    }

    async fn try_once(&self, request: &EvaluatorRequest) -> Option<Evaluated> {
        let evaluated = self.endpoint.ask(request).await.map_err(|error| self.record_failure(error)).ok()?;
        self.breaker.record_success();
        self.metrics.tokens.inc_by(evaluated.tokens);
        Some(evaluated)
    }

    fn record_failure(&self, mut error: EvaluatorError) {
        if let EvaluatorError::Status(rejection) = error {
            error = EvaluatorError::Status(rejection.for_log());
        }
        self.breaker.record_failure();
        self.metrics.errors.inc();
        tracing::warn!(%error, "the evaluator did not answer");
    }
}

impl Evaluate for Evaluator {
    fn evaluate<'a>(&'a self, caller: &'a Caller, request: &'a EvaluatorRequest) -> BoxFuture<'a, Option<Evaluated>> {
        Box::pin(async move {
            let (start, is_slow) = (Instant::now(), AtomicBool::new(false));
            let tries = self.try_twice(caller, request, &is_slow).instrument(tracing::trace_span!("evaluate"));
            let answered = timeout(self.limits.timeout, tries).await;
            // A check that has spent its time in the queue says nothing about the evaluator.
            if answered.is_err() && is_slow.load(Ordering::Relaxed) {
                self.record_failure(EvaluatorError::TimedOut(self.limits.timeout));
            }
            let evaluated = answered.ok().flatten();
            self.metrics.record(evaluated.is_some(), start.elapsed());
            evaluated
        })
    }
}
