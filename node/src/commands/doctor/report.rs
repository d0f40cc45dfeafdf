//! Prints the outcomes, without secrets and without the control characters that a service may send.

use quorate_cli::output::terminal::{Colour, line, paint};
use quorate_model::outcome::{Outcome, Status};
use serde::Serialize;
use serde_json::json;

use super::secrets::Secrets;

/// Maximum length of a shown error, which can be a whole web page.
const TEXT_CHARS_MAX: usize = 800;

pub(super) struct Report {
    secrets: Secrets,
    is_json: bool,
    rows: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    service: String,
    check: &'static str,
    #[serde(flatten)]
    outcome: Outcome,
}

impl Report {
    pub(super) fn new(secrets: Secrets, is_json: bool) -> Self {
        Self { secrets, is_json, rows: Vec::new() }
    }

    /// Text is printed at once, so that it shows the progress.
    pub(super) fn add(&mut self, service: &str, check: &'static str, outcome: Outcome) {
        let Outcome { status, detail, repair } = outcome;
        let outcome = Outcome { status, detail: self.clean(&detail), repair: repair.map(|text| self.clean(&text)) };
        let row = Row { service: self.clean(service), check, outcome };
        if !self.is_json {
            if self.rows.last().is_none_or(|last| last.service != row.service) {
                println!("{}", paint(Colour::Bold, &row.service));
            }
            let label = format!("{:<14}", label(status));
            let label = if status == Status::Failed { paint(Colour::Red, &label) } else { label };
            println!("  {label}  {check}: {}", row.outcome.detail);
            if let Some(repair) = &row.outcome.repair {
                println!("  {:<14}  repair: {repair}", "");
            }
        }
        self.rows.push(row);
    }

    /// Returns whether no check has failed.
    pub(super) fn finish(&self) -> bool {
        let count = |status: Status| self.rows.iter().filter(|row| row.outcome.status == status).count();
        let (works, failed, not_tried) = (count(Status::Works), count(Status::Failed), count(Status::NotTried));
        if self.is_json {
            println!("{}", json!({ "works": works, "failed": failed, "notTried": not_tried, "checks": self.rows }));
        } else {
            println!("\n{works} working, {failed} failed, {not_tried} not tried");
        }
        failed == 0
    }

    /// Hides first, because a secret that is cut would not be found.
    fn clean(&self, text: &str) -> String {
        let text = line(&self.secrets.hide(text));
        if text.chars().count() > TEXT_CHARS_MAX {
            text.chars().take(TEXT_CHARS_MAX).chain(['…']).collect()
        } else {
            text
        }
    }
}

fn label(status: Status) -> &'static str {
    match status {
        Status::Works => "works",
        Status::Failed => "FAILED",
        Status::NotTried => "not tried",
        Status::NotConfigured => "not configured",
    }
}
