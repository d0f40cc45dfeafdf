//! How much of each limit of this node is in use, as metrics.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

/// The used part of a limit, in any unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitGauge {
    pub limit: &'static str,
    pub used: u64,
    pub max: u64,
}

type Source = Box<dyn Fn() -> Vec<LimitGauge> + Send + Sync>;

/// Asks all parts of the node for their limits at each scrape. Clones share the parts.
#[derive(Clone, Default)]
pub struct LimitMetrics(Arc<Mutex<Vec<Source>>>);

impl LimitMetrics {
    pub fn add(&self, source: impl Fn() -> Vec<LimitGauge> + Send + Sync + 'static) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(Box::new(source));
    }
}

impl fmt::Debug for LimitMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LimitMetrics")
    }
}

impl Collector for LimitMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let sources = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let all: Vec<_> = sources.iter().flat_map(|source| source()).collect();
        drop(sources);
        let mut encode = |name, help, values: Vec<u64>| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (usage, value) in all.iter().zip(values) {
                let value = i64::try_from(value).unwrap_or(i64::MAX);
                ConstGauge::new(value).encode(family.encode_family(&[("limit", usage.limit)])?)?;
            }
            Ok(())
        };
        encode("limit_used", "Used part of each limit of this node", all.iter().map(|usage| usage.used).collect())?;
        let help = "Size of each limit of this node, in the same unit";
        encode("limit_max", help, all.iter().map(|usage| usage.max).collect())
    }
}
