//! The figures as CSV (RFC 4180), one value in each line.

use std::fmt::Display;

use crate::admin::{Passes, Percentiles, ProcessFigures, RunCounts};
use crate::spreadsheet::{BYTE_ORDER_MARK, csv_cell, csv_rows};

const HEADER: [&str; 9] = ["process", "version", "from", "to", "complete", "step", "figure", "detail", "value"];

pub fn csv(figures: &ProcessFigures) -> String {
    let mut lines =
        Lines { figures, period: (&figures.from, &figures.to), step: "", rows: vec![HEADER.map(str::to_owned)] };
    lines.runs("", &figures.runs);
    lines.percentiles("duration", figures.duration);
    lines.add("refused_call", "", Some(figures.runs_with_refused_call).filter(|runs| *runs > 0));
    lines.add("overdue_runs", "", figures.open_work.map(|open| open.overdue_runs));
    lines.add("open_work_truncated", "", figures.open_work.map(|open| open.truncated));
    for step in &figures.steps {
        lines.step = &step.id;
        let counts = [
            ("now", step.now),
            ("reached", step.reached),
            ("completed", step.completed),
            ("rejected", step.rejected),
            ("repeated", step.repeated),
            ("escalated", step.escalated),
            ("total_ms", step.total_ms),
        ];
        for (figure, count) in counts {
            lines.add(figure, "", Some(count));
        }
        lines.add("rejection_rate", "", step.rejection_rate);
        lines.add("rework_rate", "", step.rework_rate);
        lines.add("escalation_rate", "", step.escalation_rate);
        lines.add("time_share", "", step.time_share);
        lines.add("input_tokens", "", step.tokens.map(|tokens| tokens.input));
        lines.add("output_tokens", "", step.tokens.map(|tokens| tokens.output));
        if let Some((tokens, currency)) = step.tokens.zip(figures.currency.as_ref()) {
            lines.add("cost", currency, Some(tokens.cost));
            lines.add("unpriced_tokens", "", Some(tokens.unpriced));
        }
        lines.percentiles("waiting", step.waiting);
        lines.percentiles("working", step.working);
        lines.add("overdue", "", step.open.map(|open| open.overdue));
        lines.add("open_measured", "", step.open.map(|open| open.measured));
        lines.percentiles("open_age", step.open.map(|open| open.age));
        lines.add("open_oldest_ms", "", step.open.map(|open| open.oldest_ms));
    }
    for check in &figures.checks {
        lines.step = &check.step;
        lines.add("cases", "", Some(check.cases));
        lines.add("disagreed", "", Some(check.disagreed));
        for verdict in &check.verdicts {
            lines.add("approved_after", &verdict.verdict, Some(verdict.approved));
            lines.add("rejected_after", &verdict.verdict, Some(verdict.rejected));
        }
        lines.passes("", check.passes);
        for approval in &check.approvals {
            lines.add("approved_at", &approval.step, Some(approval.approved));
            lines.add("rejected_at", &approval.step, Some(approval.rejected));
        }
        if let Some(blind) = check.blind {
            lines.passes("blind", blind.passes);
        }
        for threshold in &check.thresholds {
            lines.passes(&format!("threshold 0.{}", threshold.percent), threshold.passes);
        }
    }
    lines.step = "";
    for (day, runs) in &figures.days {
        lines.period = (day, day);
        lines.runs("day_", runs);
        lines.percentiles("day_duration", figures.day_durations.get(day).copied());
    }
    let text = csv_rows(lines.rows);
    if text.is_ascii() { text } else { [BYTE_ORDER_MARK, &text].concat() }
}

struct Lines<'a> {
    figures: &'a ProcessFigures,
    period: (&'a str, &'a str),
    step: &'a str,
    rows: Vec<[String; HEADER.len()]>,
}

impl Lines<'_> {
    fn add(&mut self, figure: &str, detail: &str, value: Option<impl Display>) {
        let Some(value) = value else { return };
        let [process, step, detail] = [&self.figures.process, self.step, detail].map(csv_cell);
        let [from, to, figure] = [self.period.0, self.period.1, figure].map(str::to_owned);
        let (version, complete) = (self.figures.version_range(), self.figures.complete.to_string());
        self.rows.push([process, version, from, to, complete, step, figure, detail, value.to_string()]);
    }

    fn runs(&mut self, prefix: &str, runs: &RunCounts) {
        for (figure, count) in [("started", runs.started), ("open", runs.open), ("cancelled", runs.cancelled)] {
            self.add(&format!("{prefix}{figure}"), "", Some(count));
        }
        for (outcome, count) in &runs.outcomes {
            self.add(&format!("{prefix}outcome"), outcome, Some(count));
        }
    }

    fn percentiles(&mut self, name: &str, times: Option<Percentiles>) {
        self.add(&format!("{name}_median_ms"), "", times.map(|times| times.median_ms));
        self.add(&format!("{name}_p90_ms"), "", times.map(|times| times.p90_ms));
    }

    fn passes(&mut self, detail: &str, passes: Passes) {
        self.add("passes", detail, Some(passes.count));
        self.add("rejected_passes", detail, Some(passes.rejected));
        self.add("rejected_share", detail, passes.rejected_share);
        self.add("rejected_share_low", detail, Some(passes.low));
        self.add("rejected_share_high", detail, Some(passes.high));
        self.add("too_few_cases", detail, Some(passes.too_few_cases));
    }
}
