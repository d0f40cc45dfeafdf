//! Compares the calls of a signed audit log with statements of the other system.
//!
//! [`ledger`] holds the statements, and [`terms`] and [`payments`] read the calls. [`doubts`] settles what the statements leave open.
//! [`matching`] pairs lines with calls, and [`judge`] judges the result.

mod amounts;
mod by_date;
mod doubts;
mod findings;
mod judge;
mod ledger;
mod matching;
mod options;
mod payments;
mod periods;
mod report;
mod terms;

use anyhow::ensure;

use crate::log::SignedFile;
use crate::log::calls::{Calls, Outcome};
use crate::record::Content;
use crate::unchecked::Subject;
pub use findings::{Finding, Kind};
use judge::Reconciler;
pub use ledger::{Ledger, place};
use matching::PaymentMatches;
pub use options::{BOOKING_DAYS, CallOptions, MatchOptions, ReconcileOptions};
use periods::Periods;
pub use report::{LogSummary, ProvenCall, Report, StatementSummary};
use terms::TermsReader;

/// Differences are part of the report. An error means that the files cannot be compared.
pub fn reconcile(log: SignedFile<'_>, mut ledger: Ledger, options: &ReconcileOptions) -> anyhow::Result<Report> {
    ledger.check_pages()?;
    let mut calls = Calls::new();
    let mut terms = TermsReader::new(&options.calls, options.matching.currency);
    let export = options.trust.read(log, &mut |line| calls.add(&line.entry, || terms.read(&line.entry)))?;
    let is_log = matches!(export.report.content, Content::Log { .. });
    ensure!(is_log, "{} is the record of one run; export all calls with quorate audit log", export.name);
    let tools = payments::tools(&terms.tools, &options.calls)?;
    let mut payments = payments::collect(&calls.all, &tools, options.matching.booking_days);

    let assumption = doubts::assume_currency(&mut payments, &mut ledger, options.matching.currency)?;
    doubts::find_payee_columns(&mut ledger, &payments)?;
    let periods = Periods::new(&export, ledger.days(), &options.matching)?;
    let pairs = PaymentMatches::find(&payments, &ledger.lines, &periods);
    doubts::check_signs(&ledger, &payments, &pairs)?;

    let mut unchecked = ledger.unchecked();
    unchecked.add_all(&export.unchecked);
    unchecked.add(Subject::DaysOutsideLog, periods.days_outside(&export));
    unchecked.add(Subject::OtherTools, calls.all.iter().filter(|call| !call.is_of(&tools)).count());
    let judge = Reconciler {
        log: &export,
        payments: &payments,
        ledger: &ledger,
        pairs: &pairs,
        periods: &periods,
        accepted: &options.matching.accepted_differences,
    };
    let (findings, agreed) = judge.findings(&mut unchecked);

    let mut warnings = ledger.warnings();
    warnings.extend(judge.outside_log(&unchecked));
    let mut statement = ledger.summary(&periods)?;
    statement.reading.extend(assumption);
    let log = LogSummary {
        since: export.start.map(|at| at.to_string()),
        until: export.end.to_string(),
        key: export.report.key.clone(),
        trusted: export.is_trusted,
        tools,
        payments: payments.iter().filter(|payment| payment.call.outcome != Outcome::NotExecuted).count(),
    };
    let differences = findings.iter().filter(|found| found.kind.is_difference()).count();
    Ok(Report { log, statement, agreed, differences, findings, warnings, unchecked })
}
