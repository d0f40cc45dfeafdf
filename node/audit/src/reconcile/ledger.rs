//! The lines of all statements together.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use anyhow::{Context, ensure};
use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::periods::{Periods, days};
use super::report::StatementSummary;
use crate::statement::money::{self, Currency};
use crate::statement::{Line, PayeeColumn, Source, Statement, StatementOptions, check_breaks, count_gaps};
use crate::unchecked::{Subject, Unchecked};

#[derive(Default)]
pub struct Ledger {
    pub(super) names: Vec<String>,
    /// One statement for each file name.
    pub(super) statements: Vec<Statement>,
    /// The lines of all statements, file by file.
    pub(super) lines: Vec<Line>,
    bytes: u64,
}

impl Ledger {
    /// The largest size of all statements together.
    pub const BYTES_MAX: u64 = 1 << 30;
    pub const TOO_LARGE: &str = "the statements are above 1 GiB; reconcile shorter periods";

    /// Reads one more statement, without the lines whose numbers are in `skip_lines`.
    pub fn add(
        &mut self,
        name: String,
        file: &mut dyn Read,
        options: &StatementOptions,
        skip_lines: Vec<u64>,
    ) -> anyhow::Result<()> {
        let bytes = read_file(file, Self::BYTES_MAX - self.bytes).context(name.clone())?;
        self.bytes += bytes.len() as u64;
        let source = Source { file: self.names.len(), options, skip_lines };
        self.statements.push(source.read(bytes, &mut self.lines).context(name.clone())?);
        self.names.push(name);
        Ok(())
    }

    pub(super) fn check_pages(&self) -> anyhow::Result<()> {
        let files = self.names.iter().zip(&self.statements);
        check_breaks(files.flat_map(|(name, it)| it.completeness.breaks.iter().map(|found| (name.as_str(), found))))
    }

    /// The pending lines of the latest statements. A later statement shows what has become of an earlier one's.
    pub(super) fn pending(&self) -> Vec<&Line> {
        let end = self.days().map(|(_, last)| last);
        let latest = self.statements.iter().filter(|it| it.days.is_none_or(|(_, last)| Some(last) == end));
        latest.flat_map(|statement| &statement.pending).collect()
    }

    /// Returns the booked and the pending lines.
    pub(super) fn all_lines_mut(&mut self) -> impl Iterator<Item = &mut Line> {
        self.lines.iter_mut().chain(self.statements.iter_mut().flat_map(|statement| &mut statement.pending))
    }

    /// The first and the last day of all statements.
    pub(super) fn days(&self) -> Option<(Date, Date)> {
        let all = self.statements.iter().filter_map(|statement| statement.days);
        all.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
    }

    /// The name of the line's file, if there are several.
    pub(super) fn file_of(&self, line: &Line) -> Option<&str> {
        (self.names.len() > 1).then(|| self.names[line.file].as_str())
    }

    pub(super) fn place(&self, line: &Line) -> String {
        place(line.number, self.file_of(line))
    }

    /// Returns the warnings that all statement files share.
    pub(super) fn warnings(&self) -> Vec<String> {
        let of_first = self.statements.iter().take(1).flat_map(|statement| &statement.warnings);
        of_first.filter(|text| self.statements.iter().all(|it| it.warnings.contains(text))).cloned().collect()
    }

    pub(super) fn unchecked(&self) -> Unchecked {
        let mut unchecked = Unchecked::default();
        for statement in &self.statements {
            unchecked.add_all(&statement.unchecked);
            unchecked.add(Subject::StatementsWithoutBalances, statement.completeness.without_balances);
        }
        let balances = self.statements.iter().flat_map(|statement| &statement.completeness.balances);
        unchecked.add(Subject::MissingStatements, count_gaps(balances));
        unchecked.add(Subject::DaysBetweenStatements, self.days_between());
        unchecked
    }

    /// Counts the days that no file covers. Either nothing was booked on them, or a file is missing.
    fn days_between(&self) -> usize {
        let periods: BTreeSet<_> = self.statements.iter().filter_map(|statement| statement.days).collect();
        let mut covered_until = None;
        let mut count = 0;
        for (first, last) in periods {
            count += covered_until.and_then(|end| usize::try_from(days(end, first) - 1).ok()).unwrap_or(0);
            covered_until = covered_until.max(Some(last));
        }
        count
    }

    pub(super) fn summary(&self, periods: &Periods) -> anyhow::Result<StatementSummary> {
        let mut sums = BTreeMap::<&str, Amount>::new();
        let mut payments = 0;
        for line in self.lines.iter().filter(|line| line.is_payment) {
            let sum = sums.entry(line.currency.code()).or_default();
            *sum =
                sum.checked_add(line.amount).context("the sum of the amounts is too large; check --amount-column")?;
            payments += 1;
        }
        let format = |(code, sum)| money::format(sum, Currency::read(code).unwrap_or(Currency::Unknown));
        Ok(StatementSummary {
            first_day: periods.statement_start.to_string(),
            last_day: periods.statement_end.to_string(),
            payments,
            sums: sums.into_iter().map(format).collect(),
            incoming: self.lines.len() - payments,
            ignored: self.unchecked().count(Subject::IgnoredLines),
            skipped_lines: self.statements.iter().flat_map(|statement| &statement.skipped).copied().collect(),
            reading: self.reading(),
        })
    }

    /// Describes how the files were read. Each text appears once, since the files of one bank are read alike.
    fn reading(&self) -> Vec<String> {
        let mut texts = Vec::new();
        for statement in &self.statements {
            let (PayeeColumn::Certain(label) | PayeeColumn::ByHeader(label)) = &statement.payee_column;
            texts.extend_from_slice(&statement.reading);
            texts.push(format!("Payees: {}", label.as_deref().unwrap_or("not compared; set --payee-column")));
        }
        let mut seen = BTreeSet::new();
        texts.retain(|text| seen.insert(text.clone()));
        texts
    }
}

/// Names a statement line, such as `line 7`, or `line 7 of march.csv`.
pub fn place(number: u64, file: Option<&str>) -> String {
    file.map_or_else(|| format!("line {number}"), |file| format!("line {number} of {file}"))
}

/// The size of a pipe is known only at its end.
fn read_file(file: &mut dyn Read, bytes_max: u64) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = file.take(bytes_max + 1).read_to_end(&mut bytes);
    ensure!(read.context("cannot read it")? as u64 <= bytes_max, Ledger::TOO_LARGE);
    ensure!(!bytes.starts_with(br#"{"prev":"#), "it is a signed export; name the log first, and then the statement");
    Ok(bytes)
}
