//! Adds up the results, checks the limits, and prints the report.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_model::sentence::quantity;
use quorate_model::view::shown::one_line;
use serde::Serialize;

use super::cases::Cases;
use super::results::{Compared, Decision, Field};
use crate::output::terminal::{line, table};

/// Maximum number of examples for each field. The files have all cases.
const EXAMPLES_MAX: usize = 3;
const VALUE_MAX: usize = 30;
/// Maximum number of different escalation reasons shown. The files have all.
const REASONS_MAX: usize = 5;
/// The name under which escalations appear among the changed fields.
const ESCALATED: &str = "escalated";
pub(super) const NOT_WRONG: &str =
    "A changed result is not thereby wrong, and an unchanged one is not thereby right. Read the cases.";

#[derive(Args)]
pub(super) struct Limits {
    /// Fail if more than this share of the approved results changes, or of those without a decision
    #[arg(long = "max-changed", value_name = "PERCENT", default_value = "0", value_parser = percent)]
    changed: f64,
    /// Fail if more than this share of the rejected results is repeated
    #[arg(long = "max-repeated", value_name = "PERCENT", default_value = "100", value_parser = percent)]
    repeated: f64,
    /// Fail if more than this share of all cases is escalated
    #[arg(long = "max-escalated", value_name = "PERCENT", default_value = "100", value_parser = percent)]
    escalated: f64,
    /// Fail if a gate or a rule for tools refuses something in more than this share of all cases
    #[arg(long = "max-refused", value_name = "PERCENT", default_value = "0", value_parser = percent)]
    refused: f64,
}

fn percent(text: &str) -> Result<f64, &'static str> {
    let number = text.trim_end_matches('%').trim().parse().ok();
    number.filter(|number| (0.0..=100.0).contains(number)).ok_or("must be a percentage from 0 to 100, such as 2.5")
}

/// One value for each decision that people made about the cases.
#[derive(Default, Serialize)]
pub(super) struct ByDecision<T> {
    pub(super) approved: T,
    pub(super) rejected: T,
    pub(super) undecided: T,
}

impl<T> ByDecision<T> {
    fn of(&mut self, decision: Decision) -> &mut T {
        match decision {
            Decision::Approved => &mut self.approved,
            Decision::Rejected => &mut self.rejected,
            Decision::Undecided => &mut self.undecided,
        }
    }
}

#[derive(Clone, Copy, Default, Serialize)]
struct Group {
    cases: u64,
    /// The number of changed cases, including the escalated ones.
    changed: u64,
    /// The number of cases whose result has a field to compare.
    #[serde(skip)]
    compared: u64,
}

/// The totals of a backtest, as `--json` prints them.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Summary {
    /// What a pass says nothing about.
    not_tested: Vec<String>,
    pub(super) process: String,
    pub(super) step: String,
    /// The draft or version, and the model or script.
    tested_with: String,
    started_at: String,
    pub(super) cases: u64,
    pub(super) done: u64,
    is_complete: bool,
    /// Whether it is complete, and within all limits.
    passed: bool,
    pub(super) exceeded: Vec<String>,
    #[serde(flatten)]
    groups: ByDecision<Group>,
    pub(super) fields: BTreeMap<String, ByDecision<u64>>,
    /// Changes of approved results. If there is none, those of results without a decision.
    pub(super) examples: Vec<Example>,
    /// The number of cases for each of the first reasons.
    escalation_reasons: BTreeMap<String, u64>,
    /// The number of escalated cases. The next fields also count cases.
    escalated: u64,
    gate_refusals: u64,
    tool_refusals: u64,
    refused: u64,
    unanswered_calls: u64,
    missing_files: u64,
    of_older_versions: u64,
    unstable: u64,
    repeats: u32,
    input_tokens: u64,
    output_tokens: u64,
    pub(super) report: PathBuf,
    #[serde(skip)]
    version: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Example {
    pub(super) run_id: String,
    pub(super) number: u64,
    pub(super) decision: Decision,
    pub(super) name: String,
    pub(super) field: Field,
}

impl Example {
    pub(super) fn values(&self) -> [String; 2] {
        [&self.field.before, &self.field.now].map(|value| one_line(value.as_deref().unwrap_or("none"), VALUE_MAX))
    }
}

impl Summary {
    pub(super) fn new(cases: &Cases, repeats: u32, tested_with: String, not_tested: Vec<String>) -> Self {
        Self {
            not_tested,
            process: cases.index.process.clone(),
            step: cases.index.step.clone(),
            tested_with,
            started_at: quorate_env::clock::system_time().to_string(),
            cases: cases.index.cases,
            repeats,
            version: cases.index.version.into(),
            ..Self::default()
        }
    }

    pub(super) fn tokens(&self) -> u64 {
        self.input_tokens.saturating_add(self.output_tokens)
    }

    pub(super) fn add(&mut self, case: &Compared) {
        let group = self.groups.of(case.decision);
        let [by_gate, by_tools] = [&case.gate_refusals, &case.tool_refusals].map(|refusals| !refusals.is_empty());
        for (count, holds) in [
            (&mut self.done, true),
            (&mut group.cases, true),
            (&mut group.changed, case.is_changed()),
            (&mut group.compared, case.escalation.is_none() && !case.fields.is_empty()),
            (&mut self.escalated, case.is_ever_escalated),
            (&mut self.gate_refusals, by_gate),
            (&mut self.tool_refusals, by_tools),
            (&mut self.refused, by_gate || by_tools),
            (&mut self.unanswered_calls, !case.unanswered_calls.is_empty()),
            (&mut self.missing_files, !case.missing_files.is_empty()),
            (&mut self.of_older_versions, case.version < self.version),
            (&mut self.unstable, case.is_unstable),
        ] {
            *count += u64::from(holds);
        }
        self.input_tokens = self.input_tokens.saturating_add(case.input_tokens);
        self.output_tokens = self.output_tokens.saturating_add(case.output_tokens);
        if let Some(reason) = &case.escalation {
            *self.fields.entry(ESCALATED.to_owned()).or_default().of(case.decision) += 1;
            if self.escalation_reasons.len() < REASONS_MAX || self.escalation_reasons.contains_key(reason) {
                *self.escalation_reasons.entry(reason.clone()).or_default() += 1;
            }
        }
        for field in case.fields.iter().filter(|field| field.is_changed) {
            *self.fields.entry(field.name.clone()).or_default().of(case.decision) += 1;
            let same = self.examples.iter().filter(|it| it.field.name == field.name && it.decision == case.decision);
            if case.decision != Decision::Rejected && same.count() < EXAMPLES_MAX {
                self.examples.push(Example {
                    run_id: case.run_id.clone(),
                    number: case.number,
                    decision: case.decision,
                    name: case.name.clone(),
                    field: field.clone(),
                });
            }
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "counts of cases are far below 2^53")]
    pub(super) fn finish(&mut self, limits: &Limits, out: &Path) {
        let ByDecision { approved, rejected, undecided } = self.groups;
        for (count, all, limit, option, what) in [
            (approved.changed, approved.cases, limits.changed, "--max-changed", "approved results would change"),
            (
                undecided.changed,
                undecided.cases,
                limits.changed,
                "--max-changed",
                "results without a decision would change",
            ),
            (
                rejected.cases - rejected.changed,
                rejected.cases,
                limits.repeated,
                "--max-repeated",
                "rejected results would be repeated",
            ),
            (self.escalated, self.done, limits.escalated, "--max-escalated", "cases would be escalated"),
            (self.refused, self.done, limits.refused, "--max-refused", "cases have a refusal"),
        ] {
            if count as f64 * 100.0 > all as f64 * limit {
                self.exceeded.push(format!("{count} of {all} {what}, and {option} is {limit} %."));
            }
        }
        if approved.cases == 0 {
            self.not_tested.push("approved results, since no case has one".to_owned());
        }
        if approved.compared + undecided.compared == 0 && self.exceeded.is_empty() {
            if rejected.compared == 0 {
                self.exceeded.push("No case has a result to compare.".to_owned());
            } else if limits.repeated >= 100.0 {
                self.exceeded.push("Only rejected results were compared. Limit them with --max-repeated.".to_owned());
            }
        }
        if self.examples.iter().any(|it| it.decision == Decision::Approved) {
            self.examples.retain(|it| it.decision == Decision::Approved);
        }
        self.examples.sort_by(|a, b| a.field.name.cmp(&b.field.name));
        self.is_complete = self.done == self.cases;
        self.passed = self.is_complete && self.exceeded.is_empty();
        self.report = out.join("report.html");
    }

    pub(super) fn headlines(&self) -> Vec<String> {
        let ByDecision { approved, rejected, undecided } = self.groups;
        let lines = [
            (approved.changed, approved.cases, "approved results would change"),
            (rejected.cases - rejected.changed, rejected.cases, "rejected results would be repeated"),
            (undecided.changed, undecided.cases, "results without a decision would change"),
        ];
        let counts = lines.into_iter().filter(|(_, all, _)| *all > 0);
        let not_tested = self.not_tested.iter().map(|what| format!("Not tested: {}.", line(what)));
        not_tested.chain(counts.map(|(count, all, what)| format!("{count} of {all} {what}."))).collect()
    }

    pub(super) fn details(&self) -> Vec<String> {
        let Self { escalated, gate_refusals, tool_refusals, input_tokens, output_tokens, repeats, done, .. } = self;
        let counted = |count: u64, text: &str| (count > 0).then(|| format!("{text}: {}.", quantity(count, "case")));
        let lines = [
            Some(format!(
                "Escalations: {escalated}. Gate refusals: {gate_refusals}. Tool refusals: {tool_refusals}. Tokens: {input_tokens} in, {output_tokens} out."
            )),
            (*repeats > 1).then(|| {
                format!(
                    "In {} of {done} cases, the {repeats} repeats differ from each other. The worst counts.",
                    self.unstable
                )
            }),
            counted(self.unanswered_calls, "The journal lacks the answer to a call, so the result may differ"),
            counted(self.missing_files, "A file no longer exists"),
            counted(self.of_older_versions, "Recorded with an older version than the latest"),
            Some(format!("Tested with {} at {}.", line(&self.tested_with), self.started_at)),
        ];
        let reasons = self.escalation_reasons.iter();
        let reasons =
            reasons.map(|(reason, count)| format!("Escalated in {}: {}", quantity(*count, "case"), line(reason)));
        lines.into_iter().flatten().chain(reasons).collect()
    }

    pub(super) fn verdict(&self) -> String {
        match &self.exceeded[..] {
            _ if !self.is_complete => format!("Incomplete: {} of {} cases are done.", self.done, self.cases),
            [] if self.not_tested.is_empty() => "Passed: all limits hold.".to_owned(),
            [] => "Passed: all limits hold. The first lines say what was not tested.".to_owned(),
            exceeded => format!("Failed: {}", exceeded.join(" ")),
        }
    }

    pub(super) fn print(&self, json: bool) -> anyhow::Result<()> {
        if json {
            println!("{}", serde_json::to_string(self)?);
            return Ok(());
        }
        println!("{}", [self.headlines(), self.details()].concat().join("\n"));
        let counts = self.fields.iter().map(|(name, it)| {
            [name.clone(), it.approved.to_string(), it.rejected.to_string(), it.undecided.to_string()]
        });
        let examples = self.examples.iter().map(|it| {
            let [before, now] = it.values();
            [it.field.name.clone(), before, now, it.run_id.clone(), it.name.clone()]
        });
        if !self.fields.is_empty() {
            println!("\n{}", table(["CHANGED", "APPROVED", "REJECTED", "NO DECISION"], &counts.collect::<Vec<_>>()));
        }
        if !self.examples.is_empty() {
            println!("\n{}", table(["FOR EXAMPLE", "BEFORE", "NOW", "RUN", "NAME"], &examples.collect::<Vec<_>>()));
        }
        println!(
            "\n{NOT_WRONG}\nAll cases side by side: {}\n{}",
            line(&self.report.display().to_string()),
            self.verdict()
        );
        Ok(())
    }
}
