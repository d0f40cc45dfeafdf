//! What a statement proves about a call: only a booked line shows that it happened, and nothing shows that it did not.

use quorate_audit::log::SignedFile;
use quorate_audit::reconcile::{Ledger, ReconcileOptions, reconcile};
use quorate_audit::statement::StatementOptions;

use super::camt::{complete, debit, instructed, reference};
use super::*;

/// The call of `r_1` is done. That of `r_2` has this outcome.
fn log(outcome: &str, amount: u32, currency: &str) -> String {
    let first = begun(1, 2, &json!({ "amount": 48, "currency": "EUR", "invoice": "INV-1" }));
    let second = begun(2, 3, &json!({ "amount": amount, "currency": currency, "invoice": "INV-2" }));
    signed([ended(first, "done", ""), ended(second, outcome, "")].concat(), &march())
}

/// It has the booking of `r_1`, and then this entry in line 3.
fn statement(booked_euros: u32, entry: String) -> String {
    complete(48 + booked_euros, &[debit(2, 48, &reference("INV-1")), entry])
}

fn pending(details: &str) -> String {
    debit(10, 2400, details).replace("BOOK", "PDNG")
}

/// The runs that `--settle` answers for.
fn settled(log: &str, statement: &str, options: &StatementOptions) -> Vec<String> {
    let mut ledger = Ledger::default();
    ledger.add("bank".to_owned(), &mut statement.as_bytes(), options, Vec::new()).unwrap();
    let log = SignedFile { name: "log".to_owned(), reader: Box::new(log.as_bytes()) };
    let report = reconcile(log, ledger, &ReconcileOptions::default()).unwrap();
    report.reconciliations().map(|settlement| settlement.call.run.to_string()).collect()
}

#[test]
fn only_a_booked_line_settles_a_call() {
    let (euros, yen) = (log("unknown", 2400, "EUR"), log("unknown", 900_000, "JPY"));
    let named = reference("INV-2");
    let converted = debit(4, 5600, &(instructed(900_000, "JPY") + &named));
    for (log, file, expected, is_settled) in [
        (&euros, statement(2400, debit(4, 2400, &named)), "happened 3 r_2", true),
        (&yen, statement(5600, converted), "happened 3 r_2", true),
        (&euros, statement(0, String::new()), "not_happened - r_2", false),
        (&yen, statement(0, String::new()), "not_happened - r_2", false),
        (&euros, statement(0, pending(&named)), "not_compared 3 r_2", false),
        (&euros, statement(0, pending("")), "not_compared 3 r_2", false),
        (&yen, statement(0, pending(&named)), "not_compared 3 r_2", false),
        (&euros, statement(0, pending(&named).replace("PDNG", "<Cd>FUTR</Cd>")), "not_compared 3 r_2", false),
        (&euros, statement(0, pending(&named).replace("PDNG", "<Prtry>HELD</Prtry>")), "not_compared 3 r_2", false),
    ] {
        assert_eq!(findings(log, file.as_bytes(), &[]), [expected], "{file}");
        let runs = settled(log, &file, &StatementOptions::default());
        assert_eq!(runs, Vec::from_iter(is_settled.then_some("r_2")), "{file}");
    }
}

#[test]
fn the_status_in_a_csv_file_must_mean_booked() {
    let log = log("unknown", 2400, "EUR");
    let file =
        |status: &str| format!("Date,Amount,Status,Text\n2027-03-02,0,{status},\n2027-03-04,-2400,{status},INV-2");
    assert_eq!(settled(&log, &file("Completed"), &StatementOptions::default()), ["r_2"]);
    assert_eq!(settled(&log, &file("Declined"), &StatementOptions::default()), [""; 0]);
    let only = StatementOptions { only: vec![("Status".to_owned(), "ok".to_owned())], ..StatementOptions::default() };
    assert_eq!(settled(&log, &file("OK"), &only), ["r_2"]);

    let mixed = "Date,Amount,Status,Text\n2027-03-02,-48,Completed,INV-1\n2027-03-04,-2400,Pending,INV-2";
    assert_eq!(findings(&log, mixed.as_bytes(), &["--ignore", "Status=Failed"]), ["not_compared 3 r_2"]);
    assert_eq!(settled(&log, mixed, &StatementOptions::default()), [""; 0]);
}

#[test]
fn a_pending_line_excuses_a_call_until_the_next_statement() {
    let log = log("done", 2400, "EUR");
    let march = statement(0, pending(&reference("INV-2")));
    let last = not_checked("reconcile", &[log.as_bytes(), march.as_bytes()], &[]);
    assert!(last.contains("1 call that the next statement can have"), "{last}");
    for (row, expected) in [("-2400,EUR,INV-2", &[][..]), ("0,EUR,", &["missing - r_2"])] {
        let april = format!("Date,Amount,Currency,Text\n2027-04-01,{row}");
        assert_eq!(findings_in(&report(&[log.as_bytes(), march.as_bytes(), april.as_bytes()], &[])), expected);
    }
    let other_payment = statement(0, pending("").replace("2400", "2500"));
    assert_eq!(findings(&log, other_payment.as_bytes(), &[]), ["missing - r_2", "not_compared 3 -"]);
}
