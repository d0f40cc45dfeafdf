//! Computes percentiles, rates and confidence intervals from counters.

use agentprocess::time::Timestamp;
use agentprocess::{Process, Step, StepKind};
use quorate_proto::figures::{
    CheckVerdict, Counter, DAY_MS, FigureCounts, FigureScope, StepCounter, THRESHOLDS, Tally, bucket_ms,
};

use super::{PASSES_MIN, date};
use crate::admin::{
    CheckFigures, Passes, Percentiles, ProcessFigures, RunCounts, StepFigures, ThresholdFigures, VerdictFigures,
};

/// The quantile of the normal distribution for 95 % confidence.
const Z: f64 = 1.959_964;

pub fn report(
    process: &Process,
    scope: &FigureScope,
    counts: &FigureCounts,
    missing_shards: Vec<u16>,
) -> ProcessFigures {
    let total = &counts.total;
    let numbered = || (0u32..).zip(&process.steps);
    let all_ms = numbered().map(|(position, _)| value(total, &Counter::Step(position, StepCounter::TotalMs)));
    let all_ms = all_ms.fold(0, u64::saturating_add);
    let steps = numbered().filter(|(_, step)| has_figures(step));
    let checks = numbered().filter(|(_, step)| has_advisory_check(step));
    ProcessFigures {
        process: scope.process.clone(),
        version: scope.version,
        from: date(scope.since),
        to: date(Timestamp(scope.before.0 - DAY_MS)),
        complete: !counts.is_behind && missing_shards.is_empty(),
        counting: counts.is_behind,
        missing_shards,
        runs: run_counts(total),
        duration: percentiles(total, Counter::Duration),
        days: counts.days.iter().map(|(day, tally)| (date(*day), run_counts(tally))).collect(),
        steps: steps.map(|(position, step)| step_figures(total, position, step, all_ms)).collect(),
        checks: checks.map(|(position, step)| check_figures(total, position, step)).collect(),
    }
}

pub(super) fn has_figures(step: &Step) -> bool {
    !matches!(step.kind, StepKind::Finish { .. } | StepKind::Parallel { .. })
}

pub(super) fn has_advisory_check(step: &Step) -> bool {
    step.work().and_then(|work| work.check.as_ref()).is_some_and(|check| check.advisory)
}

fn value(tally: &Tally, counter: &Counter) -> u64 {
    tally.get(counter).map_or(0, |count| u64::try_from(*count).unwrap_or(0))
}

fn run_counts(tally: &Tally) -> RunCounts {
    let outcome = |counter: &Counter| {
        if let Counter::Ended(Some(outcome)) = counter { Some((outcome.clone(), value(tally, counter))) } else { None }
    };
    RunCounts {
        started: value(tally, &Counter::Started),
        open: value(tally, &Counter::Open),
        cancelled: value(tally, &Counter::Ended(None)),
        outcomes: tally.keys().filter_map(outcome).collect(),
    }
}

/// `counter` names the buckets of a histogram. `None` if it is empty.
fn percentiles(tally: &Tally, counter: impl Fn(u16) -> Counter) -> Option<Percentiles> {
    let mut buckets: Vec<(u16, u64)> = Vec::new();
    let mut all = 0;
    for (found, _) in tally.range(counter(0)..=counter(u16::MAX)) {
        if let Counter::Duration(bucket)
        | Counter::Step(_, StepCounter::Waiting(bucket) | StepCounter::Working(bucket)) = found
        {
            all += value(tally, found);
            buckets.push((*bucket, all));
        }
    }
    let at = |percent: u64| {
        let rank = (all * percent).div_ceil(100);
        buckets.iter().find(|(_, up_to)| *up_to >= rank).map(|(bucket, _)| bucket_ms(*bucket))
    };
    Some(Percentiles { median_ms: at(50)?, p90_ms: at(90)? })
}

fn step_figures(tally: &Tally, position: u32, step: &Step, all_ms: u64) -> StepFigures {
    let count = |counter| value(tally, &Counter::Step(position, counter));
    let (reached, completed) = (count(StepCounter::Reached), count(StepCounter::Completed));
    let (rejected, repeated) = (count(StepCounter::Rejected), count(StepCounter::Repeated));
    let (escalated, total_ms) = (count(StepCounter::Escalated), count(StepCounter::TotalMs));
    StepFigures {
        id: step.id.clone(),
        kind: step.kind_name().to_owned(),
        now: count(StepCounter::Open),
        reached,
        completed,
        rejected,
        repeated,
        escalated,
        rejection_rate: share(rejected, completed).filter(|_| matches!(step.kind, StepKind::Approve { .. })),
        rework_rate: share(repeated, reached),
        escalation_rate: share(escalated, reached),
        waiting: percentiles(tally, |bucket| Counter::Step(position, StepCounter::Waiting(bucket))),
        working: percentiles(tally, |bucket| Counter::Step(position, StepCounter::Working(bucket))),
        total_ms,
        time_share: share(total_ms, all_ms),
    }
}

fn check_figures(tally: &Tally, position: u32, step: &Step) -> CheckFigures {
    let count = |is_rejected: bool, verdict: CheckVerdict, lowest: u8| -> u64 {
        let counter = |threshold| Counter::Step(position, StepCounter::Check { is_rejected, verdict, threshold });
        tally.range(counter(lowest)..=counter(u8::MAX)).map(|(found, _)| value(tally, found)).sum()
    };
    let of_all = |is_rejected: bool, lowest: u8| -> u64 {
        CheckVerdict::ALL.into_iter().map(|verdict| count(is_rejected, verdict, lowest)).sum()
    };
    let verdict = |verdict: CheckVerdict| VerdictFigures {
        verdict: verdict.as_str().to_owned(),
        approved: count(false, verdict, 0),
        rejected: count(true, verdict, 0),
    };
    let threshold =
        |percent: u8| ThresholdFigures { percent, passes: passes(of_all(false, percent), of_all(true, percent)) };
    CheckFigures {
        step: step.id.clone(),
        cases: of_all(false, 0) + of_all(true, 0),
        disagreed: count(true, CheckVerdict::Pass, 0) + count(false, CheckVerdict::Fail, 0),
        verdicts: CheckVerdict::ALL.map(verdict).into(),
        passes: passes(count(false, CheckVerdict::Pass, 0), count(true, CheckVerdict::Pass, 0)),
        thresholds: THRESHOLDS.map(threshold).into(),
    }
}

/// Wilson's interval is also right if nothing was rejected, which is the usual case.
pub(super) fn passes(approved: u64, rejected: u64) -> Passes {
    let count = approved + rejected;
    let (low, high) = if count == 0 {
        (0.0, 1.0)
    } else {
        let (all, hits) = (float(count), float(rejected));
        let (middle, margin) = (hits + Z * Z / 2.0, Z * (hits * (all - hits) / all + Z * Z / 4.0).sqrt());
        ((middle - margin) / (all + Z * Z), (middle + margin) / (all + Z * Z))
    };
    Passes {
        count,
        rejected,
        rejected_share: share(rejected, count),
        low: rounded(low.abs()),
        high: rounded(high),
        too_few_cases: count < PASSES_MIN,
    }
}

pub(super) fn share(part: u64, all: u64) -> Option<f64> {
    (all > 0).then(|| rounded(float(part) / float(all)))
}

fn rounded(number: f64) -> f64 {
    (number * 1e6).round() / 1e6
}

#[expect(clippy::cast_precision_loss, reason = "shares have six digits")]
fn float(count: u64) -> f64 {
    count as f64
}
