//! Reads the name of a figure, such as `rejected:approve`.

use std::collections::BTreeSet;

use agentprocess::{Process, Step, StepKind, truncate_for_issue};
use quorate_proto::Refusal;
use quorate_proto::figures::{CheckVerdict, Counter, FigureFilter, StepCounter, THRESHOLDS, bucket};

use super::invalid;
use super::report::has_advisory_check;
use super::tables::time;
use super::versions::{Versions, has_figures};
use crate::sentence::title;

const FORMS: &str = "started, open, overdue, cancelled, refused_call, outcome:OUTCOME, duration:MS, now:STEP, overdue:STEP, \
                     reached:STEP, completed:STEP, rejected:STEP, repeated:STEP, escalated:STEP, waiting:STEP:MS, working:STEP:MS, \
                     disagreed:STEP, approved_after:STEP:VERDICT, rejected_after:STEP:VERDICT, passes:STEP:PERCENT or \
                     rejected_passes:STEP:PERCENT";

/// The runs behind a figure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub filter: FigureFilter,
    /// The heading of the selection, such as “Runs that were rejected at Approve”.
    pub title: String,
}

impl Selection {
    /// Versions that do not have the figure add no runs. If none has it, the error is about the newest.
    pub fn parse(versions: &Versions, figure: &str) -> Result<Self, Refusal> {
        let is_overdue = figure.split(':').next() == Some("overdue");
        let mut selection =
            Self { filter: FigureFilter { is_overdue, ..FigureFilter::default() }, title: String::new() };
        let mut error = None;
        for (number, process) in versions {
            match Figure::parse(process, figure) {
                Ok(Figure { counters, title }) => {
                    selection.filter.counters.insert(*number, counters);
                    selection.title = title;
                }
                Err(refusal) => error = Some(refusal),
            }
        }
        error.filter(|_| selection.filter.counters.is_empty()).map_or(Ok(selection), Err)
    }

    /// Open steps belong to no period.
    pub fn has_period(&self) -> bool {
        let mut ranges = self.filter.counters.values().flatten();
        !self.filter.is_overdue && !ranges.any(|range| matches!(range.0, Counter::Step(_, StepCounter::Open)))
    }
}

struct Figure {
    counters: Vec<(Counter, Counter)>,
    title: String,
}

impl Figure {
    fn parse(process: &Process, figure: &str) -> Result<Self, Refusal> {
        let (kind, rest) = figure.split_once(':').unwrap_or((figure, ""));
        if let Some(issue) = wrong_name(process, kind, rest) {
            return Err(invalid(vec![issue]));
        }
        of_runs(kind, rest).or_else(|| of_step(process, kind, rest)).ok_or_else(|| {
            invalid(vec![format!(
                "figure: must be {FORMS}. STEP is the id of a step of this version, and PERCENT one of {THRESHOLDS:?}"
            )])
        })
    }
}

/// An issue if no run can have this outcome, or this figure of a step. An empty list would hide the mistake.
fn wrong_name(process: &Process, kind: &str, rest: &str) -> Option<String> {
    let steps = |fits: fn(&Step) -> bool| -> BTreeSet<&str> {
        process.steps.iter().filter(|step| fits(step)).map(|step| step.id.as_str()).collect()
    };
    let (what, known) = match kind {
        "outcome" => ("outcomes", outcomes(process)),
        "overdue" if rest.is_empty() => return None,
        "now" | "overdue" | "reached" | "completed" | "repeated" | "escalated" | "waiting" | "working" => {
            ("steps with analytics", steps(has_figures))
        }
        "rejected" => ("approval steps", steps(|step| matches!(step.kind, StepKind::Approve { .. }))),
        "disagreed" | "approved_after" | "rejected_after" | "passes" | "rejected_passes" => {
            ("steps with an advisory check", steps(has_advisory_check))
        }
        _ => return None,
    };
    let given = if kind == "outcome" { rest } else { rest.split(':').next().unwrap_or_default() };
    if known.contains(given) {
        return None;
    }
    if known.is_empty() {
        return Some(format!("figure: this version has no {what}; use another figure or version"));
    }
    let (given, known) = (truncate_for_issue(given), known.into_iter().collect::<Vec<_>>().join(", "));
    Some(format!("figure: “{given}” is not one of the {what} of this version; use one of: {known}"))
}

/// Returns the outcomes of the finish steps, and the two with which a person can end a run.
fn outcomes(process: &Process) -> BTreeSet<&str> {
    let mut outcomes = BTreeSet::from(["failed", "rejected"]);
    for step in &process.steps {
        if let StepKind::Finish { outcome } = &step.kind {
            outcomes.insert(outcome.as_str());
        }
    }
    outcomes
}

fn of_runs(kind: &str, rest: &str) -> Option<Figure> {
    let one = |counter: Counter| vec![(counter.clone(), counter)];
    let (counters, title) = match (kind, rest) {
        ("started", "") => (one(Counter::Started), "All runs".to_owned()),
        ("open", "") => (one(Counter::Open), "Open runs".to_owned()),
        ("overdue", "") => (one(Counter::Open), "Overdue runs".to_owned()),
        ("cancelled", "") => (one(Counter::Ended(None)), "Cancelled runs".to_owned()),
        ("refused_call", "") => (one(Counter::RefusedCall), "Runs with a refused tool call".to_owned()),
        ("outcome", outcome) => {
            (one(Counter::Ended(Some(outcome.to_owned()))), format!("Runs that ended as {outcome}"))
        }
        ("duration", ms) => {
            let ms = ms.parse().ok()?;
            let counters = vec![(Counter::Duration(bucket(ms)), Counter::Duration(u16::MAX))];
            (counters, format!("Runs that took about {} or longer", time(ms)))
        }
        _ => return None,
    };
    Some(Figure { counters, title })
}

fn of_step(process: &Process, kind: &str, rest: &str) -> Option<Figure> {
    let (id, detail) = rest.split_once(':').unwrap_or((rest, ""));
    let position = u32::try_from(process.steps.iter().position(|step| step.id == id)?).ok()?;
    let one = |counter: StepCounter| vec![(counter, counter)];
    let check = |is_rejected: bool, verdict: CheckVerdict, lowest: u8| {
        let counter = |threshold| StepCounter::Check { is_rejected, verdict, threshold };
        (counter(lowest), counter(u8::MAX))
    };
    let step = title(id);
    let (ranges, text) = match (kind, detail) {
        ("now", "") => (one(StepCounter::Open), format!("that are at {step} now")),
        ("overdue", "") => (one(StepCounter::Open), format!("that are overdue at {step}")),
        ("reached", "") => (one(StepCounter::Reached), format!("that reached {step}")),
        ("completed", "") => (one(StepCounter::Completed), format!("that completed {step}")),
        ("rejected", "") => (one(StepCounter::Rejected), format!("that were rejected at {step}")),
        ("repeated", "") => (one(StepCounter::Repeated), format!("that repeated {step}")),
        ("escalated", "") => (one(StepCounter::Escalated), format!("that were escalated at {step}")),
        ("waiting" | "working", ms) => {
            let ms = ms.parse().ok()?;
            let counter: fn(u16) -> StepCounter =
                if kind == "waiting" { StepCounter::Waiting } else { StepCounter::Working };
            (
                vec![(counter(bucket(ms)), counter(u16::MAX))],
                format!("with about {} or more of {kind} at {step}", time(ms)),
            )
        }
        ("disagreed", "") => (
            vec![check(true, CheckVerdict::Pass, 0), check(false, CheckVerdict::Fail, 0)],
            format!("where a person disagreed with the check of {step}"),
        ),
        ("approved_after" | "rejected_after", verdict) => (
            vec![check(kind == "rejected_after", CheckVerdict::parse(verdict)?, 0)],
            format!("that were {} the verdict “{verdict}” at {step}", kind.replace('_', " ")),
        ),
        ("passes" | "rejected_passes", percent) => {
            let percent: u8 = percent.parse().ok().filter(|percent| THRESHOLDS.contains(percent))?;
            let of = |is_rejected: bool| CheckVerdict::ALL.map(|verdict| check(is_rejected, verdict, percent));
            let text = format!("that would have passed the check of {step} at 0.{percent}");
            if kind == "passes" {
                ([of(false), of(true)].concat(), text)
            } else {
                (of(true).to_vec(), format!("{text}, and were rejected"))
            }
        }
        _ => return None,
    };
    let counters =
        ranges.into_iter().map(|(first, last)| (Counter::Step(position, first), Counter::Step(position, last)));
    Some(Figure { counters: counters.collect(), title: format!("Runs {text}") })
}
