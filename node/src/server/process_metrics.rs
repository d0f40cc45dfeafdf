//! Metrics of the process: its version, start, processor time, memory, open files and certificate.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use quorate_adapters::listener_tls::ListenerTls;
use quorate_adapters::telemetry::TraceMetrics;
use quorate_env::limit_metrics::LimitGauge;
use quorate_env::live::Live;
use quorate_http::http::observe::Metrics;
use quorate_service::node::metrics::{encode_gauges, encode_metric, saturate};
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};

use super::options::LiveSettings;

#[derive(Debug)]
struct BuildInfo;

impl Collector for BuildInfo {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let version = (env!("CARGO_PKG_VERSION").to_owned(), 1);
        encode_gauges(&mut encoder, "build_info", "Version of this node", "version", [version])
    }
}

/// The allocator of the `quorate` command adds to this.
pub static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
struct ProcessCounters;

impl Collector for ProcessCounters {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let allocations = ConstCounter::new(ALLOCATIONS.load(Ordering::Relaxed));
        encode_metric(&mut encoder, "allocations", "Blocks of memory that were allocated", None, &allocations)?;
        let help = "Log lines that were dropped, because the reader of standard error had stalled";
        let lines = ConstCounter::new(quorate_worker::stderr::dropped_lines());
        encode_metric(&mut encoder, "dropped_log_lines", help, None, &lines)
    }
}

/// Prometheus clients of all languages have metrics with these names.
#[derive(Debug)]
struct ProcessMetrics {
    /// The start of the process, in seconds since 1970.
    start: u64,
}

impl Collector for ProcessMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let encoder = &mut encoder;
        let help = "When this process started, in seconds since 1970";
        encode_metric(encoder, "start_time_seconds", help, None, &ConstGauge::new(saturate(self.start)))?;
        let cpu = clock_gettime(ClockId::ProcessCPUTime);
        let cpu = Duration::try_from(cpu).unwrap_or_default().as_secs_f64();
        let help = "Processor time that this process has used";
        encode_metric(encoder, "cpu", help, Some(&Unit::Seconds), &ConstCounter::new(cpu))?;
        if let Some(bytes) = resident_bytes() {
            let help = "Memory that this process uses (resident set)";
            encode_metric(encoder, "resident_memory_bytes", help, None, &ConstGauge::new(saturate(bytes)))?;
        }
        Ok(())
    }
}

struct ListenerCertificate(Live<LiveSettings>);

impl fmt::Debug for ListenerCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ListenerCertificate")
    }
}

impl Collector for ListenerCertificate {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let live = self.0.get();
        let expiries = live.tls.iter().chain(live.admin_tls.iter()).filter_map(ListenerTls::expiry);
        let Some(at) = expiries.min() else { return Ok(()) };
        let help = "When the first certificate for clients or administration expires, in seconds since 1970";
        encode_metric(&mut encoder, "listener_certificate_expiry_seconds", help, None, &ConstGauge::new(saturate(at)))
    }
}

pub(super) fn register(metrics: &Metrics, traces: Option<TraceMetrics>, live: &Live<LiveSettings>) {
    let start = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    metrics.register(Box::new(BuildInfo));
    metrics.register(Box::new(ProcessCounters));
    metrics.register(Box::new(ListenerCertificate(live.clone())));
    metrics.register_with_prefix("process", Box::new(ProcessMetrics { start }));
    metrics.limits.add(open_files);
    if let Some(traces) = traces {
        metrics.register(Box::new(traces));
    }
}

/// Linux only: `VmRSS:  1234 kB`.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().trim_end_matches(" kB").parse::<u64>().ok()? * 1024)
}

/// Returns the metric for open files, on Linux only.
fn open_files() -> Vec<LimitGauge> {
    let (open, max) = (std::fs::read_dir("/proc/self/fd").ok(), getrlimit(Resource::Nofile).current);
    let usage = |open: std::fs::ReadDir| LimitGauge {
        limit: "open_files",
        used: open.count() as u64,
        max: max.unwrap_or(u64::MAX),
    };
    open.map(usage).into_iter().collect()
}
