//! The figures as sentences and tables, for the page and the command line.

use std::collections::BTreeMap;

use super::report::share;
use crate::admin::TokenFigures;
use crate::admin::{CheckFigures, Passes, Percentiles, ProcessFigures, RunCounts, StepFigures, VersionFigures};
use crate::sentence::{capital, quantity, title};

/// Maximum number of rows by day. With more days, the runs are shown by month.
const DAY_ROWS_MAX: usize = 45;

const MIXED_VERSIONS: &str = "Versions can ask different questions. Choose one version before you rely on this check.";

pub struct Part {
    pub title: String,
    pub hint: &'static str,
    pub sentences: Vec<Cell>,
    pub tables: Vec<Table>,
}

pub struct Table {
    pub caption: String,
    /// The first one names the rows.
    pub columns: Vec<String>,
    pub rows: Vec<Row>,
}

#[derive(Default)]
pub struct Row {
    pub name: String,
    /// The id of a step, in the first row about it.
    pub step: Option<String>,
    /// The length of a bar, from 0 to 1.
    pub bar: Option<f64>,
    pub cells: Vec<Cell>,
}

#[derive(Default)]
pub struct Cell {
    pub text: String,
    /// Leads to the runs behind the figure.
    pub link: Option<String>,
}

/// Makes the link to the runs of a figure. Arguments: its name, and the first and the last day.
pub type Link<'a> = &'a dyn Fn(&str, &str, &str) -> String;

/// Why the figures are not complete.
pub fn warnings(figures: &ProcessFigures) -> Vec<String> {
    let missing =
        figures.missing_shards.iter().map(|shard| format!("Shard {shard} does not answer, so its runs are left out."));
    let counting =
        figures.counting.then(|| "The server is still counting, so some runs or changes are left out.".to_owned());
    missing.chain(counting).collect()
}

/// Where runs are now, and for how long they have been there.
pub fn open_work(figures: &ProcessFigures, link: Link<'_>) -> Table {
    let writer = Writer { link, from: &figures.from, to: &figures.to };
    let most = figures.steps.iter().map(|step| step.now).max().unwrap_or(0);
    let rows = figures.steps.iter().map(|step| {
        let id = &step.id;
        let mut cells = vec![writer.count(step.now, &format!("now:{id}"))];
        cells.extend(step.open.map_or_else(Default::default, |open| {
            let mut overdue = writer.count(open.overdue, &format!("overdue:{id}"));
            if step.is_partly_measured() {
                overdue.text.push_str(" or more");
            }
            [overdue, plain(time(open.age.median_ms)), plain(time(open.oldest_ms))]
        }));
        Row { name: figures.title(id), step: Some(id.clone()), bar: share(step.now, most), cells }
    });
    table("Open work by step", &["Step", "Here now", "Overdue", "Median age", "Oldest"], rows.collect())
}

/// The runs of the period, their steps and their checks.
pub fn parts(figures: &ProcessFigures, link: Link<'_>) -> Vec<Part> {
    let writer = Writer { link, from: &figures.from, to: &figures.to };
    let mut parts = vec![writer.runs(figures), writer.steps(figures)];
    parts.extend(tokens(figures));
    for check in &figures.checks {
        let mut part = writer.check(figures, check);
        if used_versions(figures).count() > 1 {
            part.sentences.push(plain(MIXED_VERSIONS.to_owned()));
        }
        parts.push(part);
    }
    parts
}

/// Builds the table of model tokens, or returns `None` if no agent has reported any.
#[expect(clippy::cast_precision_loss, reason = "counts of runs are far below 2^53")]
fn tokens(figures: &ProcessFigures) -> Option<Part> {
    let steps: Vec<_> = figures.steps.iter().filter_map(|step| Some((figures.title(&step.id), step.tokens?))).collect();
    let add = |sum: TokenFigures, more: TokenFigures| TokenFigures {
        input: sum.input.saturating_add(more.input),
        output: sum.output.saturating_add(more.output),
        cost: sum.cost + more.cost,
        unpriced: sum.unpriced.saturating_add(more.unpriced),
    };
    let all = steps.iter().map(|(_, tokens)| *tokens).reduce(add)?;
    let runs = figures.runs.started.max(1);
    let rows = steps.into_iter().chain([("All steps".to_owned(), all)]).map(|(name, tokens)| {
        let counts = [tokens.input, tokens.output, tokens.input.saturating_add(tokens.output) / runs];
        let mut cells: Vec<_> = counts.iter().map(u64::to_string).collect();
        if let Some(currency) = &figures.currency {
            cells.extend([
                format!("{:.2} {currency}", tokens.cost),
                format!("{:.4} {currency}", tokens.cost / runs as f64),
            ]);
        }
        row(name, cells.into_iter().map(plain).collect())
    });
    let columns = ["Step", "Input", "Output", "Tokens a run", "Cost", "Cost a run"];
    let shown = if figures.currency.is_some() { &columns[..] } else { &columns[..4] };
    let unpriced = format!("The cost leaves out {} of models without a price.", quantity(all.unpriced, "token"));
    Some(Part {
        title: "Tokens".to_owned(),
        hint: "As the agents report them, in all attempts. The averages are over all started runs",
        sentences: (figures.currency.is_some() && all.unpriced > 0).then(|| plain(unpriced)).into_iter().collect(),
        tables: vec![table("Tokens and cost", shown, rows.collect())],
    })
}

fn used_versions(figures: &ProcessFigures) -> impl Iterator<Item = &VersionFigures> {
    figures.versions.iter().filter(|version| version.runs.started > 0)
}

/// Short lines for the card of a step on the map.
pub fn notes(step: &StepFigures) -> Vec<String> {
    // A card has no room to say that a figure covers only some runs.
    let open = step.open.filter(|_| !step.is_partly_measured());
    let age = open.map_or_default(|open| format!(", for {}", time(open.age.median_ms)));
    let lines = [
        Some(format!("{} here now{age}", step.now)),
        open.filter(|open| open.overdue > 0).map(|open| format!("{} overdue", open.overdue)),
        step.waiting.map(|times| format!("{} done, waited {}", step.completed, time(times.median_ms))),
    ];
    lines.into_iter().flatten().collect()
}

/// Formats a duration, such as “9.5 h”.
pub fn time(ms: u64) -> String {
    let (unit_ms, unit) = match ms {
        0..1000 => return format!("{ms} ms"),
        1000..60_000 => (1000, "s"),
        60_000..3_600_000 => (60_000, "min"),
        3_600_000..172_800_000 => (3_600_000, "h"),
        _ => (86_400_000, "d"),
    };
    let tenths = ms.saturating_add(unit_ms / 20) / (unit_ms / 10);
    if tenths >= 200 || tenths.is_multiple_of(10) {
        format!("{} {unit}", (tenths + 5) / 10)
    } else {
        format!("{}.{} {unit}", tenths / 10, tenths % 10)
    }
}

/// Formats a share as a percentage, but never rounds it to 0 % or 100 %.
pub(super) fn percent(share: f64) -> String {
    match format!("{:.1}", share * 100.0).trim_end_matches(".0") {
        "0" if share > 0.0 => "< 0.1 %".to_owned(),
        "100" if share < 1.0 => "> 99.9 %".to_owned(),
        number => format!("{number} %"),
    }
}

pub(super) fn interval(passes: Passes) -> String {
    format!("{} to {}", percent(passes.low), percent(passes.high))
}

fn plain(text: String) -> Cell {
    Cell { text, link: None }
}

fn row(name: String, cells: Vec<Cell>) -> Row {
    Row { name, cells, ..Row::default() }
}

fn table(caption: &str, columns: &[&str], rows: Vec<Row>) -> Table {
    Table { caption: caption.to_owned(), columns: columns.iter().map(|&name| name.to_owned()).collect(), rows }
}

/// The runs of each day or month, with its first and last day that has runs.
fn periods(days: &BTreeMap<String, RunCounts>) -> BTreeMap<&str, (&str, &str, RunCounts)> {
    let mut periods = BTreeMap::new();
    for (day, runs) in days {
        let day = day.as_str();
        let name = if days.len() > DAY_ROWS_MAX { day.rsplit_once('-').map_or(day, |(month, _)| month) } else { day };
        let (_, last, sum) = periods.entry(name).or_insert_with(|| (day, day, RunCounts::default()));
        *last = day;
        sum.started += runs.started;
        sum.open += runs.open;
        sum.cancelled += runs.cancelled;
        for (outcome, count) in &runs.outcomes {
            *sum.outcomes.entry(outcome.clone()).or_default() += count;
        }
    }
    periods
}

struct Writer<'a> {
    link: Link<'a>,
    from: &'a str,
    to: &'a str,
}

impl Writer<'_> {
    fn linked(&self, text: String, figure: &str) -> Cell {
        Cell { text, link: Some((self.link)(figure, self.from, self.to)) }
    }

    fn count(&self, count: u64, figure: &str) -> Cell {
        self.rate(count, None, figure)
    }

    fn rate(&self, count: u64, rate: Option<f64>, figure: &str) -> Cell {
        match rate {
            _ if count == 0 => plain("0".to_owned()),
            Some(rate) => self.linked(format!("{count} ({})", percent(rate)), figure),
            None => self.linked(count.to_string(), figure),
        }
    }

    /// The median and the 90th percentile.
    fn times(&self, times: Option<Percentiles>, figure: &str) -> [Cell; 2] {
        let cell = |ms: u64| self.linked(time(ms), &format!("{figure}:{ms}"));
        times.map_or_else(Default::default, |times| [times.median_ms, times.p90_ms].map(cell))
    }

    fn runs(&self, figures: &ProcessFigures) -> Part {
        let mut part = Part {
            title: "Runs".to_owned(),
            hint: "By the day of their start",
            sentences: Vec::new(),
            tables: Vec::new(),
        };
        if figures.runs.started == 0 {
            part.sentences.push(plain("No run started in this period.".to_owned()));
            return part;
        }
        if figures.runs_with_refused_call > 0 {
            let text = format!("A tool call was refused in {}.", quantity(figures.runs_with_refused_call, "run"));
            part.sentences.push(self.linked(text, "refused_call"));
        }
        let outcomes = || figures.runs.outcomes.keys();
        let cells = |writer: &Writer<'_>, runs: &RunCounts| {
            let mut cells = vec![writer.count(runs.started, "started"), writer.count(runs.open, "open")];
            for outcome in outcomes() {
                let count = runs.outcomes.get(outcome).copied().unwrap_or(0);
                cells.push(writer.rate(count, share(count, runs.started), &format!("outcome:{outcome}")));
            }
            cells.push(writer.count(runs.cancelled, "cancelled"));
            cells
        };
        let periods = periods(&figures.days);
        let most = periods.values().map(|(_, _, runs)| runs.started).max().unwrap_or(0);
        let mut rows = vec![row("All".to_owned(), cells(self, &figures.runs))];
        for (name, (from, to, runs)) in periods {
            let writer = Writer { link: self.link, from, to };
            rows.push(Row { bar: share(runs.started, most), ..row(name.to_owned(), cells(&writer, &runs)) });
        }
        let mut by_outcome =
            table("Runs and their outcomes", &[&format!("Start ({})", figures.zone_name()), "Runs", "Open"], rows);
        by_outcome.columns.extend(outcomes().map(|outcome| title(outcome)).chain(["Cancelled".to_owned()]));
        part.tables.push(by_outcome);
        if figures.duration.is_some() {
            let mut rows = vec![row("With an outcome".to_owned(), self.times(figures.duration, "duration").into())];
            for (day, times) in &figures.day_durations {
                let writer = Writer { link: self.link, from: day, to: day };
                rows.push(row(day.clone(), writer.times(Some(*times), "duration").into()));
            }
            part.tables.push(table("Time from start to end", &["Runs", "Median", "90th percentile"], rows));
        }
        if used_versions(figures).count() > 1 {
            let rows = used_versions(figures).map(|of| {
                let median = of.duration.map_or_default(|times| time(times.median_ms));
                row(
                    of.version.to_string(),
                    [of.runs.started.to_string(), of.runs.open.to_string(), median].map(plain).into(),
                )
            });
            part.tables.push(table(
                "Runs by version",
                &["Version", "Runs", "Open", "Median to the end"],
                rows.collect(),
            ));
        }
        part
    }

    fn steps(&self, figures: &ProcessFigures) -> Part {
        let steps = &figures.steps;
        let times = steps.iter().map(|step| {
            let id = &step.id;
            let mut cells = Vec::from(self.times(step.waiting, &format!("waiting:{id}")));
            cells.extend(self.times(step.working, &format!("working:{id}")));
            let time_share = step.time_share.filter(|_| step.completed > 0);
            cells.push(
                time_share.map_or_else(Cell::default, |part| self.linked(percent(part), &format!("completed:{id}"))),
            );
            Row { bar: time_share, ..row(figures.title(id), cells) }
        });
        let rates = steps.iter().map(|step| {
            let figure = |kind: &str| format!("{kind}:{}", step.id);
            let rejected = self.rate(step.rejected, step.rejection_rate, &figure("rejected"));
            let cells = vec![
                self.count(step.reached, &figure("reached")),
                self.count(step.completed, &figure("completed")),
                if step.kind == "approve" || step.rejected > 0 { rejected } else { Cell::default() },
                self.rate(step.repeated, step.rework_rate, &figure("repeated")),
                self.rate(step.escalated, step.escalation_rate, &figure("escalated")),
            ];
            row(figures.title(&step.id), cells)
        });
        let columns = ["Step", "Wait, median", "Wait, p90", "Work, median", "Work, p90", "Share of time"];
        let tables = vec![
            table("Waiting and working time of completed attempts", &columns, times.collect()),
            table(
                "Rejections, rework and escalations",
                &["Step", "Reached", "Done", "Rejected", "Rework", "Escalated"],
                rates.collect(),
            ),
        ];
        let hint =
            "Work is the time in which an agent holds a step. p90 is the 90th percentile. Times are within 3.2 %";
        Part { title: "Steps".to_owned(), hint, sentences: Vec::new(), tables }
    }

    fn check(&self, figures: &ProcessFigures, check: &CheckFigures) -> Part {
        let (id, step) = (&check.step, figures.title(&check.step));
        let mut part = Part {
            title: format!("Check of {step}"),
            hint: "Its verdicts against the approvals that followed",
            sentences: super::trust::sentences(figures, check).into_iter().map(plain).collect(),
            tables: Vec::new(),
        };
        if check.disagreed > 0 {
            let text = format!("The check and a person disagreed in {}.", quantity(check.disagreed, "case"));
            part.sentences.push(self.linked(text, &format!("disagreed:{id}")));
        }
        let verdicts = check.verdicts.iter().map(|of| {
            let cell = |count: u64, kind: &str| self.count(count, &format!("{kind}:{id}:{}", of.verdict));
            row(capital(&of.verdict), vec![cell(of.approved, "approved_after"), cell(of.rejected, "rejected_after")])
        });
        let thresholds = check.thresholds.iter().map(|at| {
            let (figure, passes) = (format!("passes:{id}:{}", at.percent), at.passes);
            let cells = vec![
                self.rate(passes.count, share(passes.count, check.cases), &figure),
                self.rate(passes.rejected, passes.rejected_share, &format!("rejected_{figure}")),
                plain(if passes.too_few_cases { "Too few cases".to_owned() } else { interval(passes) }),
            ];
            row(format!("0.{}", at.percent), cells)
        });
        if check.cases > 0 {
            let columns = ["Threshold", "Would pass", "Rejected of those", "95 % interval"];
            part.tables = vec![
                table(&format!("Verdicts of {step}"), &["Verdict", "Approved", "Rejected"], verdicts.collect()),
                table(&format!("{step} with another threshold"), &columns, thresholds.collect()),
            ];
        }
        part
    }
}
