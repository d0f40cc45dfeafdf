//! Metrics of schedules.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::timetable::State;

type Label = [(&'static str, &'static str); 1];

/// The metrics of schedules. Clones share their values.
#[derive(Clone, Debug)]
pub struct ScheduleMetrics {
    schedules: Family<Label, Gauge>,
    times: Family<Label, Counter>,
}

impl Default for ScheduleMetrics {
    /// All series exist from the start, so that Prometheus sees their first increase.
    fn default() -> Self {
        let metrics = Self { schedules: Family::default(), times: Family::default() };
        metrics.set_states(std::iter::empty());
        for outcome in ["started", "missed", "skipped", "refused"] {
            metrics.count(outcome, 0);
        }
        metrics
    }
}

impl ScheduleMetrics {
    pub(super) fn count(&self, outcome: &'static str, times: u64) {
        self.times.get_or_create(&[("outcome", outcome)]).inc_by(times);
    }

    pub(super) fn set_states(&self, states: impl Iterator<Item = State>) {
        let mut counts = [0; State::NAMES.len()];
        for state in states {
            counts[state as usize] += 1;
        }
        for (state, count) in State::NAMES.into_iter().zip(counts) {
            self.schedules.get_or_create(&[("state", state)]).set(count);
        }
    }
}

impl Collector for ScheduleMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), std::fmt::Error> {
        let metrics: [(&str, &str, &dyn EncodeMetric); 2] = [
            ("schedules", "Schedules by their state, on the leader of the catalog", &self.schedules),
            ("scheduled_times", "Times of schedules by their outcome", &self.times),
        ];
        for (name, help, metric) in metrics {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        Ok(())
    }
}
