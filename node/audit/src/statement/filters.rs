//! Leaves out the rows that options name.

use std::collections::BTreeSet;

use anyhow::ensure;
use quorate_model::sentence::list;
use quorate_model::shell::quote;

use super::Status;
use super::columns::{column, label};
use super::options::StatementOptions;
use super::table::{Row, Table};

const BOOKED: [&str; 12] = [
    "",
    "book",
    "booked",
    "posted",
    "cleared",
    "settled",
    "completed",
    "executed",
    "paid",
    "succeeded",
    "gebucht",
    "umsatz gebucht",
];
const PENDING: [&str; 7] =
    ["pdng", "pending", "processing", "scheduled", "vorgemerkt", "umsatz vorgemerkt", "en attente"];

/// `--only` and `--ignore`, with the positions of their columns.
pub(super) struct Filters<'a> {
    only: Vec<(usize, &'a str)>,
    ignore: Vec<(usize, &'a str)>,
}

impl<'a> Filters<'a> {
    pub(super) fn new(header: &[String], options: &'a StatementOptions) -> anyhow::Result<Self> {
        let find = |option: &str, all: &'a [(String, String)]| {
            let found = all.iter().map(|(name, text)| Ok((column(header, option, name)?, text.as_str())));
            found.collect::<anyhow::Result<Vec<_>>>()
        };
        Ok(Self { only: find("--only", &options.only)?, ignore: find("--ignore", &options.ignore)? })
    }

    /// Several texts of `--only` for one column are alternatives.
    pub(super) fn keep(&self, row: &Row) -> bool {
        let fits = |(at, text): &(usize, &str)| row.cell(*at).to_lowercase() == *text;
        let has_one = |column: usize| self.only.iter().any(|filter| filter.0 == column && fits(filter));
        self.only.iter().all(|(column, _)| has_one(*column)) && !self.ignore.iter().any(fits)
    }

    /// A warning for each text that no row has, which is likely a typing error.
    pub(super) fn unmatched(&self, table: &Table) -> Vec<String> {
        let mut warnings = Vec::new();
        for (option, filters) in [("--only", &self.only), ("--ignore", &self.ignore)] {
            for (at, text) in filters {
                if table.rows.iter().all(|row| row.cell(*at).to_lowercase() != *text) {
                    warnings.push(format!("{option}: no line has “{text}” in {}.", label(&table.header, *at)));
                }
            }
        }
        warnings
    }

    /// `--only` confirms that an unusual word means “booked”.
    pub(super) fn status(&self, row: &Row, column: Option<usize>) -> Status {
        let Some(at) = column else { return Status::Booked };
        let word = row.cell(at).to_lowercase();
        if PENDING.contains(&word.as_str()) {
            Status::Pending
        } else if BOOKED.contains(&word.as_str()) || self.only.contains(&(at, &word)) {
            Status::Booked
        } else {
            Status::Unknown
        }
    }

    /// A line that was declined must not pass for a payment. Returns how many lines have a status that no option
    /// has confirmed.
    pub(super) fn check_status(
        &self,
        header: &[String],
        rows: &[&Row],
        status: Option<usize>,
    ) -> anyhow::Result<usize> {
        let is_filtered = |at: &usize| self.only.iter().chain(&self.ignore).any(|(column, _)| column == at);
        let Some(at) = status.filter(|at| !is_filtered(at)) else { return Ok(0) };
        let rows: Vec<_> = rows.iter().filter(|row| self.status(row, status) != Status::Pending).collect();
        let values: BTreeSet<_> = rows.iter().map(|row| row.cell(at)).collect();
        let shown: Vec<_> = values.iter().take(8).map(|value| format!("“{value}”")).collect();
        ensure!(
            values.len() <= 1,
            "{} has {}; say which lines are booked, such as with --only {}",
            label(header, at),
            list(&shown),
            quote(&format!("{}={}", header[at], rows[0].cell(at)))
        );
        Ok(rows.iter().filter(|row| !row.cell(at).is_empty()).count())
    }
}
