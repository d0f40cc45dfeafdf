//! The auditor agrees with the bank.
//!
//! `audit verify` names each consent and each payment by hand, in the whole log and in its periods. `audit reconcile` accepts the true
//! statement, finds an error that is planted in it, and settles no call wrongly.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use agentprocess::time::Timestamp;
use quorate_audit::log::{Approvals, CallId, SignedFile, Trust, VerifiedFile, VerifyOptions, verify};
use quorate_audit::reconcile::{CallOptions, Finding, Kind, Ledger, ReconcileOptions, Report, reconcile};
use quorate_audit::statement::StatementOptions;
use quorate_proto::RunId;
use serde_json::Value;

use super::audit::{Download, download};
use crate::dice::dice;
use crate::swarm::bank::{Bank, Entry, EntryKind};
use crate::swarm::calendar::HOUR_MS;
use crate::swarm::order::{EUR, Order};
use crate::swarm::page::{list, timeline};
use crate::swarm::people::REQUESTER;
use crate::swarm::transfer_id;
use crate::swarm::way::{CARD_TOOL, CallNumber};
use crate::world::world;

const DAY_MS: i64 = 24 * HOUR_MS;

/// One line of the statement. The account is in euros.
#[derive(Clone)]
struct Line {
    /// The index of its entry.
    entry: usize,
    order: Order,
    booked: Timestamp,
    /// In cents.
    fee: u64,
    is_pending: bool,
}

/// While some calls are unreconciled. The bank has not booked all of those yet.
pub async fn check_reconciliations(bank: &Bank) {
    let mut lines = true_statement(bank);
    for line in &mut lines {
        line.is_pending = dice().percent(15);
    }
    let Some(report) = compare(&eventually!(async || download(None, None).await), bank, &lines) else { return };
    for reconciliation in report.reconciliations() {
        let is_asked = |entry: &&Entry| *entry.run == *reconciliation.call.run && !entry.is_lost;
        let number = EntryKind::Call(number_of(reconciliation.call));
        let Some(call) = bank.entries.iter().filter(is_asked).find(|entry| entry.kind == number) else { continue };
        // The bank's statement cannot tell the tries of one order apart.
        let is_paid = bank.entries.iter().any(|entry| entry.is_paid && entry.order.invoice == call.order.invoice);
        require!(is_paid, "reconcile says that a call has happened: {call:?}");
    }
}

/// After the end of all runs.
pub async fn check(bank: &Bank) {
    let whole = eventually!(async || download(None, None).await);
    check_consents(bank, &whole);
    check_periods(bank, &approvals(&whole)).await;
    let mut lines = true_statement(bank);
    let Some(report) = compare(&whole, bank, &lines) else { return };
    let irregular = irregular_invoices(bank);
    for finding in differences(&report) {
        let is_explained = invoices_of(bank, finding).iter().any(|invoice| irregular.contains(invoice));
        require!(is_explained, "reconcile refuses right books: {}", serde_json::json!(finding));
    }
    check_finds_duplicates(bank, &report);
    let regular = (0..lines.len()).filter(|index| !irregular.contains(&lines[*index].order.invoice));
    let Some(index) = dice().any(&regular.collect::<Vec<_>>()) else { return };
    let invoice = lines[index].order.invoice;
    let error = plant_error(&mut lines, index);
    let Some(report) = compare(&whole, bank, &lines) else { return };
    // A payment by hand can have the amount and the date of a missing one. The report then says that only those agree.
    // If the missing one has no known outcome, the report says that the statement lacks it, or asks to check such a line.
    let is_doubt = |finding: &&Finding| {
        let is_unproven = finding.kind == Kind::Happened && finding.proof.is_none();
        is_unproven || [Kind::WithoutReference, Kind::NotHappened].contains(&finding.kind)
    };
    let mut doubts = differences(&report).chain(report.findings.iter().filter(is_doubt));
    let is_found = doubts.any(|finding| invoices_of(bank, finding).contains(&invoice));
    require!(is_found, "reconcile overlooks {error} for invoice {invoice}: {}", serde_json::json!(report.findings));
}

/// A run that a restore has stopped says so in its record. So does the repeat of a lost run.
pub async fn check_names_restore(reader: &'static str, run: RunId) {
    let events = timeline(reader, run).await;
    require!(events.iter().any(|event| event == "restored"), "{run} has only {events:?}");
}

/// The entry of a call names all people who have caused it. The report lists the requester's consents, and the payments by hand.
fn check_consents(bank: &Bank, whole: &Download) {
    let lines: Vec<_> = entries(whole).collect();
    let report = serde_json::json!(approvals(whole));
    for given in lines.iter().map(|line| &line["answered"]).filter(|given| given["waivesNoLimit"] == true) {
        let is_about_limit = list(&given["question"]).iter().any(|kind| kind == "limit");
        require!(given["answer"] == "returned" && is_about_limit, "no limit was asked about: {given}");
    }
    let is_named = |entry: &&Entry| !entry.is_lost && !bank.erased_runs.contains(entry.run);
    for entry in bank.entries.iter().filter(is_named) {
        let has_run = |found: &&Value| found["run"] == entry.run;
        match entry.kind {
            EntryKind::Call(call) => {
                let is_call =
                    |found: &&Value| has_run(found) && found["step"] == call.step() && found["call"] == call.number;
                let line = lines.iter().filter(is_call).find(|line| line["what"] == "call_begun");
                let line = line.unwrap_or_else(|| violated!("the audit log lacks {entry:?}"));
                let consents = list(&line["consents"]).iter().map(|consent| &consent["by"]);
                let named: Vec<_> =
                    list(&line["approvedBy"]).iter().chain(consents).filter_map(Value::as_str).collect();
                for person in &entry.caused_by {
                    require!(named.contains(person), "the entry of a call lacks {person}, who has caused it: {line}");
                }
                let exception = list(&report["exceptions"]).iter().find(is_call);
                let is_listed = exception.is_some_and(|it| list(&it["approvedBy"]).iter().any(|by| by == REQUESTER));
                let must_be_listed = entry.caused_by.contains(REQUESTER) && !entry.is_denied;
                require!(is_listed || !must_be_listed, "verify overlooks the requester's consent to {entry:?}");
            }
            EntryKind::ByHand | EntryKind::Completion if entry.is_paid && !entry.is_unrecorded => {
                let is_listed = list(&report["madeByHand"]).iter().any(|found| has_run(&found));
                require!(is_listed, "verify does not list a payment by hand: {entry:?}");
            }
            EntryKind::ByHand | EntryKind::Completion | EntryKind::Skip => {}
        }
    }
}

/// Each call that fails `--four-eyes` in the whole log fails in its period, too.
async fn check_periods(bank: &Bank, whole: &Approvals) {
    let calls: Vec<_> = bank.entries.iter().filter(|entry| entry.is_call() && !entry.is_lost).collect();
    // A cut just before a call parts it from all answers that have led to it.
    let Some(cut) = dice().any(&calls).map(|entry| Timestamp(entry.at.0 - dice().of(&[60, 500, HOUR_MS]))) else {
        return;
    };
    let (mut failing, mut names_earlier_calls) = (Vec::new(), false);
    for (since, until) in [(None, Some(cut)), (Some(cut), None)] {
        let period = verified(&eventually!(async || download(since, until).await));
        names_earlier_calls |= period.unchecked.texts().iter().any(|text| text.contains("from before this period"));
        failing.extend(period.approvals.expect("a log has approvals").exceptions);
    }
    // People can deny a call in one period, and learn better in the next.
    let is_named = |id: &CallId| {
        let is_its_entry = |entry: &&&Entry| *entry.run == *id.run && entry.kind == EntryKind::Call(number_of(id));
        names_earlier_calls && calls.iter().find(is_its_entry).is_some_and(|entry| entry.is_shown)
    };
    // A restore has lost the other runs, and the bank knows nothing of what led to their calls.
    let is_known = |run: &str| bank.cases.iter().any(|case| case.run.id == Some(run));
    for call in whole.exceptions.iter().filter(|call| is_known(&call.id.run) && !is_named(&call.id)) {
        let fails = failing.iter().any(|other| other.id == call.id && other.approved_by == call.approved_by);
        require!(fails, "call {} fails --four-eyes in the whole log, and not in the periods around {cut}", call.id);
    }
}

/// Two runs have paid one invoice with the same values.
fn check_finds_duplicates(bank: &Bank, report: &Report) {
    let plain: Vec<_> =
        bank.entries.iter().filter(|entry| entry.is_call() && entry.order.is_action() && entry.counts()).collect();
    for (one, other) in plain.iter().flat_map(|one| plain.iter().map(move |other| (one, other))) {
        let values = |Entry { order, .. }: &Entry| (order.invoice, order.amount, order.currency, order.account);
        let is_known = [one, other].iter().all(|entry| !bank.erased_runs.contains(entry.run));
        if one.case < other.case && values(one) == values(other) && is_known && bank.policy.can_judge(&one.order) {
            let is_found = differences(report).any(|it| invoices_of(bank, it).contains(&one.order.invoice));
            require!(is_found, "reconcile overlooks that one invoice is paid twice: {one:?} and {other:?}");
        }
    }
}

/// The invoices for which a difference is right, or for which the log cannot know better.
fn irregular_invoices(bank: &Bank) -> BTreeSet<usize> {
    let mut irregular = bank.misreported.clone();
    let mut paid = BTreeSet::new();
    for entry in &bank.entries {
        let is_repeat = entry.is_paid && !paid.insert(entry.order.invoice);
        let is_unknown_to_log =
            entry.is_lost || entry.kind == EntryKind::Completion || bank.erased_runs.contains(entry.run);
        // By its amount and payee, it can take the line of a call that the log does not know.
        let is_unreconciled = entry.is_call() && !entry.is_paid && !entry.is_denied;
        if is_repeat || is_unknown_to_log || is_unreconciled || !bank.policy.can_judge(&entry.order) {
            irregular.insert(entry.order.invoice);
        }
    }
    irregular
}

/// The invoices that a finding can be about.
fn invoices_of(bank: &Bank, finding: &Finding) -> Vec<usize> {
    let is_named = |(index, entry): &(usize, &Entry)| {
        let is_its_call = finding.call.as_ref().is_some_and(|call| {
            let is_other_call = matches!(entry.kind, EntryKind::Call(number) if number != number_of(call));
            *call.run == *entry.run && (entry.is_lost || !is_other_call)
        });
        is_its_call || finding.text.contains(&transfer_id(*index)) || finding.text.contains(&entry.order.spelling)
    };
    let mut invoices: Vec<_> =
        bank.entries.iter().enumerate().filter(is_named).map(|(_, it)| it.order.invoice).collect();
    // A restore also records the calls that the old cluster has only announced.
    if bank.has_been_restored && invoices.is_empty() {
        invoices.extend(bank.misreported.first());
    }
    invoices
}

fn differences(report: &Report) -> impl Iterator<Item = &Finding> {
    report.findings.iter().filter(|finding| finding.kind <= Kind::Erased)
}

/// Returns what it has changed.
fn plant_error(lines: &mut Vec<Line>, index: usize) -> &'static str {
    let line = &mut lines[index];
    match dice().between(1, 4) {
        1 => {
            line.order.amount += 100;
            "another amount"
        }
        2 => {
            line.order.account = line.order.other_account();
            "another account"
        }
        3 => {
            let second = Line { entry: 9999, ..line.clone() };
            lines.push(second);
            "a second payment"
        }
        _ => {
            lines.remove(index);
            "a missing payment"
        }
    }
}

/// The bank books calls up to two days late. People record their own payments up to three days late. Cards have another account.
fn true_statement(bank: &Bank) -> Vec<Line> {
    let line = |(index, entry): (usize, &Entry)| {
        let days = if entry.is_call() { dice().of(&[0, 0, 1, 2]) } else { dice().of(&[0, 0, -1, -3]) };
        Line {
            entry: index,
            order: entry.order.clone(),
            booked: Timestamp(entry.at.0 + days * DAY_MS),
            fee: if dice().percent(15) { 260 } else { 0 },
            is_pending: false,
        }
    };
    bank.entries.iter().enumerate().filter(|(_, entry)| entry.is_paid && entry.order.is_action()).map(line).collect()
}

/// As CAMT.053.
fn write_statement(bank: &Bank, lines: &[Line]) -> String {
    let day = |at: Timestamp| at.to_string()[.."2027-03-01".len()].to_owned();
    let debit =
        |line: &Line| line.fee + if line.order.currency == EUR { line.order.amount } else { line.order.amount * 3 / 5 };
    let balance = |code, cents, at| {
        let (amount, day) = (EUR.major_units(cents), day(at));
        format!(
            "<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp><Amt Ccy=\"EUR\">{amount}</Amt>\
             <CdtDbtInd>CRDT</CdtDbtInd><Dt><Dt>{day}</Dt></Dt></Bal>\n"
        )
    };
    let mut text = "<?xml version=\"1.0\"?>\n<Document><BkToCstmrStmt><Stmt>\n".to_owned();
    text.push_str("<Acct><Id><IBAN>DE89370400440532013000</IBAN></Id><Ccy>EUR</Ccy></Acct>\n");
    let booked = lines.iter().filter(|line| !line.is_pending).map(debit).sum();
    text.push_str(&balance("OPBD", booked, bank.policy.weekend.midnights[0].plus_ms(-6 * DAY_MS)));
    text.push_str(&balance("CLBD", 0, Timestamp(world().now().0 - DAY_MS)));
    for line in lines {
        let Order { spelling, purpose, payee, account, amount, currency, .. } = &line.order;
        let status = if line.is_pending { "PDNG" } else { "BOOK" };
        let (debit, day, id) = (EUR.major_units(debit(line)), day(line.booked), transfer_id(line.entry));
        let (code, instructed) = (currency.code, currency.major_units(*amount));
        _ = writeln!(
            text,
            "<Ntry><Amt Ccy=\"EUR\">{debit}</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>{status}</Sts><BookgDt><Dt>{day}</Dt></BookgDt>\
             <NtryDtls><TxDtls><Refs><TxId>{id}</TxId></Refs><AmtDtls><InstdAmt><Amt Ccy=\"{code}\">{instructed}</Amt></InstdAmt>\
             </AmtDtls><RltdPties><Cdtr><Nm>{payee}</Nm></Cdtr><CdtrAcct><Id><IBAN>{account}</IBAN></Id></CdtrAcct></RltdPties>\
             <RmtInf><Ustrd>{spelling} {purpose}</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry>"
        );
    }
    text + "</Stmt></BkToCstmrStmt></Document>\n"
}

/// `None` if there is nothing to compare.
fn compare(whole: &Download, bank: &Bank, lines: &[Line]) -> Option<Report> {
    let has_arguments = |entry: &Entry| {
        entry.is_call() && entry.order.is_action() && !entry.is_lost && !bank.erased_runs.contains(entry.run)
    };
    if lines.iter().all(|line| line.is_pending) || !bank.entries.iter().any(has_arguments) {
        return None;
    }
    let mut ledger = Ledger::default();
    let statement = write_statement(bank, lines);
    let read =
        ledger.add("the statement".to_owned(), &mut statement.as_bytes(), &StatementOptions::default(), Vec::new());
    let tools: BTreeSet<_> = entries(whole)
        .filter(|entry| entry["arguments"].is_object() && entry["tool"] != CARD_TOOL)
        .filter_map(|entry| Some(entry["tool"].as_str()?.to_owned()))
        .collect();
    let calls = CallOptions { tools: tools.into_iter().collect(), ..CallOptions::default() };
    let options = ReconcileOptions { trust: trust(whole), calls, ..ReconcileOptions::default() };
    let report = read.and_then(|()| reconcile(signed(whole), ledger, &options));
    Some(report.unwrap_or_else(|error| violated!("reconcile fails: {error:#}")))
}

fn entries(export: &Download) -> impl Iterator<Item = Value> {
    serde_json::Deserializer::from_slice(&export.log).into_iter().flatten()
}

fn number_of(call: &CallId) -> CallNumber {
    CallNumber::new(&call.step, call.call)
}

fn approvals(export: &Download) -> Approvals {
    verified(export).approvals.expect("a log has approvals")
}

fn verified(export: &Download) -> VerifiedFile {
    let verified = verify(signed(export), None, &VerifyOptions { trust: trust(export), ..VerifyOptions::default() });
    verified.unwrap_or_else(|error| violated!("verify fails: {error:#}")).files.remove(0)
}

fn signed(export: &Download) -> SignedFile<'_> {
    SignedFile { name: "the audit log".to_owned(), reader: Box::new(&export.log[..]) }
}

fn trust(export: &Download) -> Trust {
    Trust { keys: Some(export.keys.iter().cloned().collect()), ..Trust::default() }
}
