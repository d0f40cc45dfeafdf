//! Prints the result of a comparison for people.

use quorate_audit::reconcile::{Finding, Kind, Report, StatementSummary, place};

use crate::audit::signed_file::{print_signer, print_unchecked};
use crate::output::terminal::line;

/// Maximum number of findings shown for a kind that needs no action.
const SHOWN_MAX: usize = 10;

fn heading(kind: Kind) -> &'static str {
    match kind {
        Kind::NeverAllowed => "Never allowed: in the statement, but not in the log",
        Kind::Missing => "Missing: done by the log, but not in the statement",
        Kind::Differs => "Different",
        Kind::ExecutedTwice => "Executed twice",
        Kind::Erased => "Erased, so it cannot be compared",
        Kind::Happened => "Unknown or failed, and in the statement",
        Kind::NotHappened => "Unknown or failed, and not in the statement",
        Kind::WithoutReference => "Agreed without a reference, by amount, date and any payee",
        Kind::NotCompared => "Not compared",
    }
}

pub(super) fn print(report: &Report) {
    let Report { log, statement, agreed, differences, findings, warnings, unchecked } = report;
    let since = log.since.as_deref().unwrap_or("the start");
    println!("Log: from {since} to {}\n  Payments: {} {}", log.until, log.payments, brackets(&log.tools));
    print_statement(statement);
    for group in findings.chunk_by(|one, other| one.kind == other.kind) {
        let kind = group[0].kind;
        println!("\n{} ({})", heading(kind), group.len());
        let shown = if kind >= Kind::WithoutReference { SHOWN_MAX } else { group.len() };
        group.iter().take(shown).for_each(print_finding);
        if group.len() > shown {
            println!("  and {} more, which --json lists", group.len() - shown);
        }
    }
    let open = findings.iter().filter(|found| found.kind == Kind::NotCompared).count();
    println!("\nAgreed: {agreed}. Differences: {differences}. Not compared: {open}.");
    for warning in warnings {
        println!("Warning: {}", line(warning));
    }
    print_signer(&log.key, log.trusted);
    print_unchecked(unchecked);
}

fn brackets(texts: &[String]) -> String {
    if texts.is_empty() { String::new() } else { format!("({})", texts.join(", ")) }
}

fn print_statement(statement: &StatementSummary) {
    println!("Statement: from {} to {}", statement.first_day, statement.last_day);
    println!("  Payments: {} {}", statement.payments, brackets(&statement.sums));
    println!("  Other lines: {} incoming or zero, {} left out by options", statement.incoming, statement.ignored);
    if !statement.skipped_lines.is_empty() {
        let mut numbers: Vec<_> = statement.skipped_lines.iter().take(SHOWN_MAX).map(u64::to_string).collect();
        numbers.extend((statement.skipped_lines.len() > SHOWN_MAX).then(|| "…".to_owned()));
        println!("  Skipped as sums, remarks or pending: line {}", numbers.join(", "));
    }
    for text in &statement.reading {
        println!("  {}", line(text));
    }
}

fn print_finding(found: &Finding) {
    let place = found.line.map(|number| place(number, found.file.as_deref()));
    let money = found.amount.as_ref().map(|amount| format!("{amount} {}", found.currency));
    let parts = [place, Some(found.date.clone()), money, Some(found.text.clone())];
    println!("  {}", parts.iter().flatten().map(|part| line(part)).collect::<Vec<_>>().join("  ").trim_end());
    let call = found.call.as_ref().map(|id| format!("call {id}"));
    let details: Vec<_> = call.into_iter().chain((!found.remark.is_empty()).then(|| line(&found.remark))).collect();
    if !details.is_empty() {
        println!("    {}", details.join(": "));
    }
    if let Some(command) = &found.command {
        println!("    To answer: {command}");
    }
}
