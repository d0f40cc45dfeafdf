//! The counters behind the figures of a process (`docs/contributors/adr/figures.md`).

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::runs_key::RunsKey;

pub const DAY_MS: i64 = 86_400_000;
/// The thresholds in percent for which the figures say what a check would have done.
pub const THRESHOLDS: [u8; 9] = [50, 60, 70, 80, 85, 90, 95, 98, 99];
/// A histogram has this many buckets for each doubling.
const BUCKETS_PER_DOUBLING: u64 = 16;

/// Something that runs add up to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Counter {
    Started,
    Open,
    /// The outcome, or `None` for cancelled runs.
    Ended(Option<String>),
    /// Runs with an outcome whose time from start to end is in this [`bucket`].
    Duration(u16),
    /// A counter of the step at this position.
    Step(u32, StepCounter),
    /// Runs in which a call or a proposal was refused.
    RefusedCall,
}

/// Counts attempts of a step. An attempt starts when a run reaches the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StepCounter {
    Open,
    Reached,
    /// The run had reached the step before.
    Repeated,
    Escalated,
    /// The number of completions, including rejections and failures.
    Completed,
    Rejected,
    /// Completed attempts whose time without a claim is in this [`bucket`].
    Waiting(u16),
    /// Completed attempts of an agent step whose time with a claim is in this [`bucket`].
    Working(u16),
    /// The sum of the times of completed attempts.
    TotalMs,
    /// Verdicts of an advisory check, and whether any approval after it rejected. `threshold` is the highest of [`THRESHOLDS`] at which the
    /// work passes, or 0.
    Check {
        is_rejected: bool,
        verdict: CheckVerdict,
        threshold: u8,
    },
    /// What agents have reported.
    InputTokens,
    OutputTokens,
    /// The cost, in millionths of the organization's currency.
    Cost,
    /// The tokens that `Cost` leaves out.
    UnpricedTokens,
    /// Decisions of the approval at this position about a verdict of `Check`.
    Compared {
        approval: u32,
        is_first: bool,
        is_rejected: bool,
    },
    /// The verdicts of `Check` that no person saw before the first decision.
    Blind {
        is_rejected: bool,
        verdict: CheckVerdict,
    },
    /// Verdicts that were hidden until a person read them, and so are not among `Blind`.
    SampleEnded,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CheckVerdict {
    Pass,
    Fail,
    Unsure,
    Error,
}

impl CheckVerdict {
    pub const ALL: [Self; 4] = [Self::Pass, Self::Fail, Self::Unsure, Self::Error];

    /// Returns the verdict's name in run data.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::Unsure => "unsure",
            Self::Error => "error",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|verdict| verdict.as_str() == text)
    }
}

impl Counter {
    /// Whether few runs have this counter. Such runs have an index.
    pub fn is_exception(&self) -> bool {
        let Self::Step(_, counter) = self else { return false };
        let is_agreed_pass =
            matches!(counter, StepCounter::Check { is_rejected: false, verdict: CheckVerdict::Pass, .. });
        matches!(
            counter,
            StepCounter::Repeated | StepCounter::Escalated | StepCounter::Rejected | StepCounter::Check { .. }
        ) && !is_agreed_pass
    }
}

/// Values of counters, or changes of them.
pub type Tally = BTreeMap<Counter, i64>;

/// Adds to a tally. Counters that become 0 are removed.
pub fn add_counts(tally: &mut Tally, counts: impl IntoIterator<Item = (Counter, i64)>) {
    use std::collections::btree_map::Entry;
    for (counter, count) in counts.into_iter().filter(|(_, count)| *count != 0) {
        match tally.entry(counter) {
            Entry::Vacant(entry) => {
                entry.insert(count);
            }
            Entry::Occupied(mut entry) => {
                let sum = entry.get().saturating_add(count);
                if sum == 0 {
                    entry.remove();
                } else {
                    entry.insert(sum);
                }
            }
        }
    }
}

/// The bucket of a time in a histogram. Times below 32 ms have one each.
pub fn bucket(ms: u64) -> u16 {
    let shift = (ms / BUCKETS_PER_DOUBLING).checked_ilog2().unwrap_or(0);
    u16::try_from(u64::from(shift) * BUCKETS_PER_DOUBLING + (ms >> shift)).unwrap_or(u16::MAX)
}

/// The middle of a bucket. It differs from each time in the bucket by at most 1/32 of that time.
pub fn bucket_ms(bucket: u16) -> u64 {
    let shift = (u64::from(bucket) / BUCKETS_PER_DOUBLING).saturating_sub(1).min(59);
    let width = 1u64 << shift;
    (u64::from(bucket) - shift * BUCKETS_PER_DOUBLING).saturating_mul(width).saturating_add(width / 2)
}

/// The start of the day of a time, in UTC.
pub fn day_of(at: Timestamp) -> Timestamp {
    Timestamp(at.0.saturating_sub(at.0.rem_euclid(DAY_MS)))
}

/// The time zone of an organization's figures: from which time on it is how many seconds ahead of UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Days(pub Vec<(Timestamp, i32)>);

impl Days {
    fn offset(&self, at: Timestamp) -> i32 {
        self.0.iter().rfind(|(since, _)| *since <= at).map_or(0, |(_, offset)| *offset)
    }

    /// The local date of a time, as the start of that date in UTC.
    pub fn day_of(&self, at: Timestamp) -> Timestamp {
        day_of(Timestamp(at.0.saturating_add(i64::from(self.offset(at)) * 1000)))
    }

    /// Earlier times keep their day, since all changes of a run must go to one tally.
    #[must_use]
    pub fn followed_by(&self, later: &Self, from: Timestamp) -> Self {
        let mut days = Self(self.0.iter().copied().filter(|(since, _)| *since < from).collect());
        let rest = later.0.iter().copied().filter(|(since, _)| *since > from);
        for (since, offset) in [(from, later.offset(from))].into_iter().chain(rest) {
            if offset != days.offset(since) {
                days.0.push((since, offset));
            }
        }
        days
    }
}

/// Names one stored tally of an organization.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TallyKey {
    pub process: String,
    pub version: u32,
    /// The [day](Days::day_of) on which the runs started, or [`Self::NOW`].
    pub day: Timestamp,
}

impl TallyKey {
    /// The tally of the open steps of all runs.
    pub const NOW: Timestamp = Timestamp(i64::MAX);
}

/// What some runs of an organization add to its figures. The leader computes it from their journals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureBatch {
    pub org: String,
    /// Counts the organization's batches from 1. A shard takes each number once.
    pub number: u64,
    /// Runs that changed after they were counted.
    pub changed: Vec<CountedRun>,
    /// The runs after the shard's cursor, oldest first.
    pub new: Vec<CountedRun>,
    pub tallies: BTreeMap<TallyKey, Tally>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedRun {
    pub place: RunsKey,
    /// The counted revision. `None` if the run adds nothing more: it has ended, or is a test run.
    pub open_at: Option<u64>,
    /// Whether it adds to a counter that [is an exception](Counter::is_exception).
    pub is_exception: bool,
}

/// The runs of a version that started in a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureScope {
    pub org: String,
    pub process: String,
    pub version: u32,
    /// The start of the first day.
    pub since: Timestamp,
    /// The end of the last day.
    pub before: Timestamp,
}

/// The counters of a [`FigureScope`], in one shard or in several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureCounts {
    /// The tally of the whole period, with the open steps of all periods.
    pub total: Tally,
    /// Started, open and ended runs and their durations, by the day of their start. Earlier releases send no durations.
    pub days: BTreeMap<Timestamp, Tally>,
    /// Whether some runs or changes may not be counted yet.
    pub is_behind: bool,
}

impl FigureCounts {
    pub fn merge(&mut self, other: Self) {
        add_counts(&mut self.total, other.total);
        for (day, tally) in other.days {
            add_counts(self.days.entry(day).or_default(), tally);
        }
        self.is_behind |= other.is_behind;
    }
}

/// The counters and the open work of several versions, in one shard or in several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessCounts {
    pub versions: BTreeMap<u32, FigureCounts>,
    pub open: OpenWork,
}

/// How long open steps have waited. This changes without a write, so it is read from the open runs instead of counters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenWork {
    /// The open attempts, by step id.
    pub steps: BTreeMap<String, OpenAttempts>,
    /// Runs with at least one overdue step.
    pub overdue_runs: u64,
    /// Whether newer open runs were left out.
    pub is_cut: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenAttempts {
    /// How many have an age in each [`bucket`].
    pub ages: BTreeMap<u16, u64>,
    pub overdue: u64,
}

impl ProcessCounts {
    pub fn merge(&mut self, other: Self) {
        for (version, counts) in other.versions {
            self.versions.entry(version).or_default().merge(counts);
        }
        for (id, attempts) in other.open.steps {
            let sum = self.open.steps.entry(id).or_default();
            sum.overdue += attempts.overdue;
            for (age, count) in attempts.ages {
                *sum.ages.entry(age).or_default() += count;
            }
        }
        self.open.overdue_runs += other.open.overdue_runs;
        self.open.is_cut |= other.open.is_cut;
    }
}

/// Selects the runs behind a figure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureFilter {
    /// Inclusive ranges of counters by version, since a step can move. A run must add to a counter in one range of its version.
    pub counters: BTreeMap<u32, Vec<(Counter, Counter)>>,
    /// Whether the counter must be that of an open step that is overdue, or of its run.
    pub is_overdue: bool,
}
