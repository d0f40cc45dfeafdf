//! Metrics of an evaluator.

use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;

/// Upper bounds of the duration histogram, in seconds.
const DURATION_BUCKETS: [f64; 8] = [0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

/// The evaluator's metrics. Clones share their values.
#[derive(Clone, Debug)]
pub struct EvaluatorMetrics {
    checks: Family<[(&'static str, &'static str); 1], Counter>,
    duration: Histogram,
    pub(super) errors: Counter,
    pub(super) tokens: Counter,
}

impl Default for EvaluatorMetrics {
    fn default() -> Self {
        Self {
            checks: Family::default(),
            duration: Histogram::new(DURATION_BUCKETS),
            errors: Counter::default(),
            tokens: Counter::default(),
        }
    }
}

impl EvaluatorMetrics {
    /// Records a check with all its attempts.
    pub(super) fn record(&self, answered: bool, duration: Duration) {
        let result = if answered { "answered" } else { "not_answered" };
        self.checks.get_or_create(&[("result", result)]).inc();
        self.duration.observe(duration.as_secs_f64());
    }
}

impl Collector for EvaluatorMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), std::fmt::Error> {
        let metrics: [(&str, &str, &dyn EncodeMetric); 4] = [
            ("evaluator_checks", "Checks of submitted work, by whether the evaluator answered", &self.checks),
            ("evaluator_duration_seconds", "Duration of a check with all its attempts", &self.duration),
            ("evaluator_errors", "Failed requests to the evaluator", &self.errors),
            ("evaluator_tokens", "Tokens that the model has used, if the evaluator reports them", &self.tokens),
        ];
        for (name, help, metric) in metrics {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        Ok(())
    }
}
