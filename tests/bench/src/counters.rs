//! Counts the work of a cluster. CPU time varies by a fifth between rounds, so only counts show a small gain.

use std::process::{Child, Command, Stdio};

use quorate_load::Error;
use quorate_load::server_process::ServerProcess;

use super::series::Row;

/// The name of each count, and the metric whose series add up to it. An entry counts once for each replica.
const METRICS: [(&str, &str); 7] = [
    ("messages", "quorate_peer_sent_messages_total"),
    ("entries", "quorate_group_log_applied"),
    ("flushes", "quorate_store_flushes_total"),
    ("keys_written", "quorate_store_written_keys_total"),
    ("keys_read", "quorate_store_read_keys_total"),
    ("scans", "quorate_store_scans_total"),
    ("allocations", "quorate_allocations_total"),
];

/// The totals in the concatenated metrics of all nodes. An earlier release lacks some.
pub(super) fn totals(metrics: &str) -> Row {
    let total = |metric: &str| {
        let series = metrics.lines().filter(|line| line.split([' ', '{']).next() == Some(metric));
        series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).reduce(|sum, value| sum + value)
    };
    METRICS.into_iter().filter_map(|(name, metric)| Some((name, total(metric)?))).collect()
}

/// Counts the instructions of some processes with `perf`.
pub(super) struct Instructions(Child);

impl Instructions {
    /// `None` without `perf`.
    pub(super) fn start(servers: &[&ServerProcess]) -> Option<Self> {
        let pids: Vec<_> = servers.iter().filter_map(|server| Some(server.pid()?.to_string())).collect();
        let mut perf = Command::new("perf");
        // It counts until `cat` has read all its input.
        perf.args(["stat", "-x,", "-e", "instructions", "-p", &pids.join(","), "--", "cat"]);
        perf.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().ok().map(Self)
    }

    /// `None` if the machine cannot count them. Most virtual ones cannot.
    pub(super) fn stop(self) -> Result<Option<f64>, Error> {
        Ok(counted(&String::from_utf8_lossy(&self.0.wait_with_output()?.stderr)))
    }
}

fn counted(report: &str) -> Option<f64> {
    report.lines().find(|line| line.contains(",instructions"))?.split(',').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_has_all_series_of_all_nodes() {
        let node = "# TYPE quorate_store_flushes counter\nquorate_store_flushes_total 7\nquorate_store_flushes_total_x 1\n\
                    quorate_group_log_applied{group=\"0\"} 2\nquorate_group_log_applied{group=\"1\"} 3\n";
        assert_eq!(totals(&node.repeat(2)), [("entries", 10.0), ("flushes", 14.0)]);
    }

    #[test]
    fn a_machine_without_counters_has_no_count() {
        assert_eq!(counted("<not supported>,,instructions,0,100.00,,\n"), None);
        assert_eq!(counted("1200,,instructions:u,500,100.00,,\n"), Some(1200.0));
    }
}
