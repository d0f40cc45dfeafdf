//! Computes percentiles, rates and confidence intervals from counters.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use agentprocess::{Step, StepKind};
use quorate_proto::controls::Controls;
use quorate_proto::figures::{
    CheckVerdict, Counter, DAY_MS, FigureCounts, FigureScope, OpenAttempts, OpenWork, StepCounter, THRESHOLDS, Tally,
    bucket_ms,
};

use super::versions::{CombinedVersions, Versions, combine, has_figures};
use super::{PASSES_MIN, date};
use crate::admin::{
    ApprovalFigures, BlindFigures, CheckFigures, OpenStepFigures, OpenWorkFigures, Passes, Percentiles, ProcessFigures,
    RunCounts, StepFigures, ThresholdFigures, TokenFigures, VerdictFigures, VersionFigures,
};
use crate::sentence::title;

/// The quantile of the normal distribution for 95 % confidence.
const Z: f64 = 1.959_964;

pub fn report(
    versions: &Versions,
    scope: &FigureScope,
    counts: BTreeMap<u32, FigureCounts>,
    open: &OpenWork,
    missing_shards: Vec<u16>,
) -> ProcessFigures {
    let by_version = counts.iter().map(|(version, counts)| VersionFigures {
        version: *version,
        runs: run_counts(&counts.total),
        duration: percentiles(&counts.total, Counter::Duration),
    });
    let by_version = by_version.collect();
    let CombinedVersions { steps: defined, counts } = combine(versions, counts);
    let total = &counts.total;
    let numbered = || (0u32..).zip(&defined);
    let all_ms = numbered().map(|(position, _)| value(total, &Counter::Step(position, StepCounter::TotalMs)));
    let all_ms = all_ms.fold(0, u64::saturating_add);
    let newest = versions.get(&scope.version).into_iter().flat_map(|process| &process.steps);
    let newest: BTreeMap<_, _> = newest.map(|step| (step.id.as_str(), step)).collect();
    let newest = |id: &str| newest.get(id).copied();
    let steps: Vec<_> = numbered()
        .map(|(position, step)| step_figures(total, position, step, all_ms, open))
        .filter(|step| step.now + step.reached > 0 || newest(&step.id).is_some_and(has_figures))
        .collect();
    let checks = numbered()
        .map(|(position, step)| check_figures(total, position, step, &defined))
        .filter(|check| check.cases > 0 || newest(&check.step).is_some_and(has_advisory_check));
    let day_durations =
        counts.days.iter().filter_map(|(day, tally)| Some((date(*day), percentiles(tally, Counter::Duration)?)));
    ProcessFigures {
        process: scope.process.clone(),
        version: scope.version,
        all_versions: false,
        versions: by_version,
        from: date(scope.since),
        to: date(Timestamp(scope.before.0 - DAY_MS)),
        complete: !counts.is_behind && missing_shards.is_empty(),
        counting: counts.is_behind,
        missing_shards,
        runs: run_counts(total),
        runs_with_refused_call: value(total, &Counter::RefusedCall),
        duration: percentiles(total, Counter::Duration),
        days: counts.days.iter().map(|(day, tally)| (date(*day), run_counts(tally))).collect(),
        day_durations: day_durations.collect(),
        most_waiting: most_waiting(&steps),
        open_work: Some(OpenWorkFigures { overdue_runs: open.overdue_runs, truncated: open.is_cut }),
        steps,
        currency: None,
        time_zone: None,
        titles: BTreeMap::new(),
        checks: checks.collect(),
    }
}

impl ProcessFigures {
    /// Adds the titles and the blind samples of the bindings. Leaves out the samples that never existed.
    pub fn add_bindings(&mut self, controls: Controls) {
        self.titles = controls.titles.steps;
        for check in &mut self.checks {
            let percent = controls.blind.get(&check.step).copied().unwrap_or(0);
            let blind = check.blind.filter(|blind| percent > 0 || blind.passes.count + blind.ended > 0);
            check.blind = blind.map(|blind| BlindFigures { percent, ..blind });
        }
    }

    pub fn title(&self, step: &str) -> String {
        self.titles.get(step).cloned().unwrap_or_else(|| title(step))
    }

    pub fn zone_name(&self) -> &str {
        self.time_zone.as_deref().unwrap_or("UTC")
    }
}

impl StepFigures {
    /// Whether runs wait here for somebody or for an event. A wait for a time is planned.
    pub fn has_waiting_work(&self) -> bool {
        self.now > 0 && !matches!(self.kind.as_str(), "wait" | "wait_until")
    }
}

/// Returns the step with the most waiting runs. A tie goes to the step where they have waited longer.
fn most_waiting(steps: &[StepFigures]) -> Option<String> {
    let waiting = steps.iter().filter(|step| step.has_waiting_work());
    waiting.max_by_key(|step| (step.now, step.open.map(|open| open.age.median_ms))).map(|step| step.id.clone())
}

pub(crate) fn has_advisory_check(step: &Step) -> bool {
    step.work().and_then(|work| work.check.as_ref()).is_some_and(|check| check.advisory)
}

#[cfg(test)]
thread_local! {
    /// How many counters this thread has looked up.
    pub(super) static LOOKUPS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

fn value(tally: &Tally, counter: &Counter) -> u64 {
    #[cfg(test)]
    LOOKUPS.set(LOOKUPS.get() + 1);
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
    let mut histogram = BTreeMap::new();
    for (found, _) in tally.range(counter(0)..=counter(u16::MAX)) {
        if let Counter::Duration(bucket)
        | Counter::Step(_, StepCounter::Waiting(bucket) | StepCounter::Working(bucket)) = found
        {
            histogram.insert(*bucket, value(tally, found));
        }
    }
    histogram_percentiles(&histogram)
}

fn histogram_percentiles(histogram: &BTreeMap<u16, u64>) -> Option<Percentiles> {
    let all: u64 = histogram.values().sum();
    let at = |percent: u64| {
        let rank = (all * percent).div_ceil(100);
        let mut seen = 0;
        histogram.iter().find_map(|(bucket, count)| {
            seen += count;
            (seen >= rank).then(|| bucket_ms(*bucket))
        })
    };
    Some(Percentiles { median_ms: at(50)?, p90_ms: at(90)? })
}

fn open_figures(attempts: &OpenAttempts) -> Option<OpenStepFigures> {
    Some(OpenStepFigures {
        measured: attempts.ages.values().sum(),
        overdue: attempts.overdue,
        age: histogram_percentiles(&attempts.ages)?,
        oldest_ms: bucket_ms(*attempts.ages.keys().next_back()?),
    })
}

fn step_figures(tally: &Tally, position: u32, step: &Step, all_ms: u64, open: &OpenWork) -> StepFigures {
    let count = |counter| value(tally, &Counter::Step(position, counter));
    let (reached, completed) = (count(StepCounter::Reached), count(StepCounter::Completed));
    let (rejected, repeated) = (count(StepCounter::Rejected), count(StepCounter::Repeated));
    let (escalated, total_ms) = (count(StepCounter::Escalated), count(StepCounter::TotalMs));
    StepFigures {
        id: step.id.clone(),
        kind: step.kind_name().to_owned(),
        now: count(StepCounter::Open),
        open: open.steps.get(&step.id).and_then(open_figures),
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
        tokens: Some(TokenFigures {
            input: count(StepCounter::InputTokens),
            output: count(StepCounter::OutputTokens),
            cost: share(count(StepCounter::Cost), 1_000_000).unwrap_or_default(),
            unpriced: count(StepCounter::UnpricedTokens),
        })
        .filter(|tokens| tokens.input > 0 || tokens.output > 0),
    }
}

fn check_figures(tally: &Tally, position: u32, step: &Step, steps: &[&Step]) -> CheckFigures {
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
    let of_step = |counter| value(tally, &Counter::Step(position, counter));
    let approvals = compared_approvals(tally, position).into_iter().filter_map(|approval| {
        let count = |is_first, is_rejected| of_step(StepCounter::Compared { approval, is_first, is_rejected });
        Some(ApprovalFigures {
            step: steps.get(approval as usize)?.id.clone(),
            first: count(true, false) + count(true, true),
            approved: count(true, false) + count(false, false),
            rejected: count(true, true) + count(false, true),
        })
    });
    let approvals: Vec<_> = approvals.filter(|approval| approval.approved + approval.rejected > 0).collect();
    let cases = of_all(false, 0) + of_all(true, 0);
    let [approved, rejected] =
        [false, true].map(|is_rejected| of_step(StepCounter::Blind { is_rejected, verdict: CheckVerdict::Pass }));
    CheckFigures {
        step: step.id.clone(),
        cases,
        earlier_cases: cases.saturating_sub(approvals.iter().map(|approval| approval.first).sum()),
        approvals,
        blind: Some(BlindFigures {
            percent: 0,
            passes: passes(approved, rejected),
            needed: PASSES_MIN.saturating_sub(approved + rejected),
            ended: of_step(StepCounter::SampleEnded),
        }),
        disagreed: count(true, CheckVerdict::Pass, 0) + count(false, CheckVerdict::Fail, 0),
        verdicts: CheckVerdict::ALL.map(verdict).into(),
        passes: passes(count(false, CheckVerdict::Pass, 0), count(true, CheckVerdict::Pass, 0)),
        thresholds: THRESHOLDS.map(threshold).into(),
    }
}

/// The positions of the approvals that have counters about the check of the step at `position`.
fn compared_approvals(tally: &Tally, position: u32) -> BTreeSet<u32> {
    let bound =
        |approval, flag| Counter::Step(position, StepCounter::Compared { approval, is_first: flag, is_rejected: flag });
    let approval = |(counter, _): (&Counter, _)| {
        if let Counter::Step(_, StepCounter::Compared { approval, .. }) = counter { Some(*approval) } else { None }
    };
    tally.range(bound(0, false)..=bound(u32::MAX, true)).filter_map(approval).collect()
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
