//! What the owner of a process asks first: where work waits, how much is late, how many runs there were, and how long they took.

use super::VERSIONS_MAX;
use super::tables::time;
use crate::admin::{ProcessFigures, StepFigures};
use crate::sentence::quantity;

pub struct Headline {
    pub label: &'static str,
    pub value: String,
    pub detail: String,
    /// The name of the figure, if it has runs.
    pub figure: Option<String>,
}

impl Headline {
    fn without_runs(label: &'static str, value: &str, detail: &str) -> Self {
        Self { label, value: value.to_owned(), detail: detail.to_owned(), figure: None }
    }
}

impl ProcessFigures {
    fn oldest_version(&self) -> u32 {
        self.versions.first().map_or(self.version, |oldest| oldest.version)
    }

    /// Formats the range of versions, such as “3” or “1 to 3”.
    pub fn version_range(&self) -> String {
        let oldest = self.oldest_version();
        if oldest == self.version { oldest.to_string() } else { format!("{oldest} to {}", self.version) }
    }
}

impl StepFigures {
    /// Whether the ages and the overdue count leave out some of the runs that are here.
    pub(super) fn is_partly_measured(&self) -> bool {
        self.open.map_or(0, |open| open.measured) < self.now
    }
}

pub fn headlines(figures: &ProcessFigures) -> [Headline; 4] {
    [most_waiting(figures), overdue(figures), started(figures), duration(figures)]
}

/// What the figures leave out although all shards have answered.
pub fn limits(figures: &ProcessFigures) -> Vec<String> {
    let mut limits = Vec::new();
    if figures.all_versions && figures.oldest_version() > 1 {
        limits.push(format!("Only the latest {VERSIONS_MAX} versions count together."));
    }
    if is_truncated(figures) {
        let measured: u64 = figures.steps.iter().filter_map(|step| step.open).map(|open| open.measured).sum();
        let all: u64 = figures.steps.iter().map(|step| step.now).sum();
        limits.push(format!("Ages and overdue work cover only the oldest runs: {measured} of {all} open steps."));
    }
    limits
}

/// The runs that were not read may all be test runs, or of other versions.
fn is_truncated(figures: &ProcessFigures) -> bool {
    figures.open_work.is_some_and(|open| open.truncated) && figures.steps.iter().any(StepFigures::is_partly_measured)
}

fn most_waiting(figures: &ProcessFigures) -> Headline {
    let label = "Most work waits at";
    let Some(step) = figures.steps.iter().find(|step| Some(&step.id) == figures.most_waiting.as_ref()) else {
        return Headline::without_runs(label, "No step", "No run waits for a person, an agent or an event");
    };
    let runs = quantity(step.now, "run");
    let detail = match step.open {
        Some(open) if step.is_partly_measured() => {
            format!("{runs}, the oldest {} for a median of {}", open.measured, time(open.age.median_ms))
        }
        Some(open) if step.now == 1 => format!("{runs}, for {} so far", time(open.oldest_ms)),
        Some(open) => format!("{runs}, for a median of {} so far", time(open.age.median_ms)),
        None => runs,
    };
    Headline { label, value: figures.title(&step.id), detail, figure: Some(format!("now:{}", step.id)) }
}

fn overdue(figures: &ProcessFigures) -> Headline {
    let label = "Overdue now";
    let open = figures.open_work.unwrap_or_default();
    let runs = quantity(open.overdue_runs, "run");
    let is_truncated = is_truncated(figures);
    let detail =
        if is_truncated { "Among the oldest open runs. There can be more" } else { "With a step past its due time" };
    let figure = (open.overdue_runs > 0 || is_truncated).then(|| "overdue".to_owned());
    Headline { label, value: runs, detail: detail.to_owned(), figure }
}

fn started(figures: &ProcessFigures) -> Headline {
    let runs = &figures.runs;
    let ended: u64 = runs.outcomes.values().sum();
    Headline {
        label: "Started in this period",
        value: quantity(runs.started, "run"),
        detail: format!("{ended} ended, {} open, {} cancelled", runs.open, runs.cancelled),
        figure: (runs.started > 0).then(|| "started".to_owned()),
    }
}

fn duration(figures: &ProcessFigures) -> Headline {
    let label = "Median from start to end";
    let Some(times) = figures.duration else {
        return Headline::without_runs(label, "Unknown", "No run of this period has ended");
    };
    let open = match figures.runs.open {
        0 => String::new(),
        open => format!(", not counting {}", quantity(open, "open run")),
    };
    let detail = format!("90 % within {}{open}", time(times.p90_ms));
    Headline { label, value: time(times.median_ms), detail, figure: Some(format!("duration:{}", times.median_ms)) }
}
