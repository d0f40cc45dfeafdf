//! Metrics of the steps that wait, by process. Each scrape reads them from the shards that this node leads.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_env::clock::Clock;
use quorate_proto::StuckCause;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::shard::backlog::{Backlog, Backlogs};

use super::backlog_metrics::age_s;
use super::metrics::saturate;
use super::organization_metrics::OTHERS;
use crate::api::AllUsageLimits;

/// How many processes get series of their own.
const PROCESSES_MAX: usize = 100;
/// The label of the rest. No process can have this name.
const OTHER_PROCESSES: &str = "_others";

type ByProcess = BTreeMap<(String, String), Backlog>;

pub(super) struct WorkMetrics {
    pub(super) groups: Arc<RaftGroups>,
    pub(super) clock: Arc<Clock>,
    pub(super) limits: AllUsageLimits,
}

impl fmt::Debug for WorkMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WorkMetrics")
    }
}

impl Collector for WorkMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let (groups, now) = (&self.groups, self.clock.now());
        let mut backlogs = Backlogs::default();
        for group in groups.shards().groups().filter(|group| groups.leads(*group)) {
            let Ok(state) = groups.local_state(group) else { continue };
            if let Err(error) = backlogs.add_shard(&state) {
                tracing::debug!(?group, %error, "cannot count the waiting steps");
            }
        }
        let named = &self.limits.organizations;
        let series = with_bounded_labels(backlogs.by_process, |org| named.contains_key(org));

        let help = "Steps that agents can claim in the shards that this node leads, by process";
        encode_by_process(&mut encoder, "ready_steps", help, &series, |backlog| saturate(backlog.ready))?;
        let (name, help) = ("ready_steps_oldest_age_seconds", "How long the oldest ready step has been ready");
        encode_by_process(&mut encoder, name, help, &series, |backlog| age_s(backlog.oldest, now))?;
        let help = "Tool calls that wait for a person in the shards that this node leads, by process";
        encode_by_process(&mut encoder, "unsettled_calls", help, &series, |backlog| {
            saturate(backlog.unreconciled_calls)
        })?;
        let help = "Steps that need help in the shards that this node leads, by process and cause";
        let mut family = encoder.encode_descriptor("stuck_steps", help, None, MetricType::Gauge)?;
        for ((org, process), backlog) in &series {
            for (cause, count) in StuckCause::ALL.into_iter().zip(backlog.stuck) {
                let labels = [("organization", org.as_str()), ("process", process.as_str()), ("cause", name_of(cause))];
                ConstGauge::new(saturate(count)).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}

fn encode_by_process(
    encoder: &mut DescriptorEncoder,
    name: &str,
    help: &str,
    series: &ByProcess,
    value: impl Fn(&Backlog) -> i64,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for ((org, process), backlog) in series {
        let labels = [("organization", org.as_str()), ("process", process.as_str())];
        ConstGauge::new(value(backlog)).encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}

fn name_of(cause: StuckCause) -> &'static str {
    match cause {
        StuckCause::Overdue => "overdue",
        StuckCause::Escalated => "escalated",
        StuckCause::Failing => "failing",
        StuckCause::StopRequested => "stop_requested",
        StuckCause::Blocked => "blocked",
        StuckCause::NoApprover => "no_approver",
        StuckCause::GivenBack => "given_back",
        StuckCause::UnawaitedEvent => "unawaited_event",
    }
}

/// Processes with the oldest ready steps keep their name first, then those with stuck steps. So alerts and autoscalers find them.
fn with_bounded_labels(all: ByProcess, is_named: impl Fn(&str) -> bool) -> ByProcess {
    let mut all: Vec<_> = all.into_iter().collect();
    all.sort_by_key(|(_, backlog)| {
        (
            backlog.oldest.is_none(),
            backlog.oldest,
            backlog.unreconciled_calls == 0,
            backlog.stuck.iter().all(|n| *n == 0),
        )
    });
    let mut series = ByProcess::new();
    for ((org, process), backlog) in all {
        let mut labels = (if is_named(&org) { org } else { OTHERS.to_owned() }, process);
        if series.len() >= PROCESSES_MAX && !series.contains_key(&labels) {
            OTHER_PROCESSES.clone_into(&mut labels.1);
        }
        series.entry(labels).or_default().add(&backlog);
    }
    series
}

#[cfg(test)]
mod tests {
    use agentprocess::time::Timestamp;

    use super::*;

    #[test]
    fn many_processes_share_a_series_and_the_oldest_work_keeps_its_name() {
        let labels = |org: &str, process: &str| (org.to_owned(), process.to_owned());
        let ready = |ready, since| Backlog { ready, oldest: Some(Timestamp(since)), ..Backlog::default() };
        let mut all: ByProcess =
            (0..150).map(|n| (labels(&format!("org-{n}"), &format!("p{n}")), ready(1, 1000 + n))).collect();
        all.insert(labels("acme", "idle"), Backlog::default());
        all.insert(labels("acme", "late"), ready(7, 5));
        let series = with_bounded_labels(all, |org| org == "acme");
        assert_eq!(series.len(), PROCESSES_MAX + 2);
        assert_eq!(series[&labels("acme", "late")], ready(7, 5));
        assert_eq!(series[&labels("acme", "_others")], Backlog::default());
        assert_eq!(series[&labels("others", "_others")], ready(51, 1099));
    }
}
