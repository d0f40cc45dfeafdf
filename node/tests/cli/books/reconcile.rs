//! How `audit reconcile` pairs lines with calls.

use std::fmt::Write as _;
use std::process::Command;
use std::time::Instant;

use super::super::binary::status_and_text;
use super::*;

const MONTH: [&str; 4] = ["--since", "2027-03-01", "--until", "2027-04-01"];

fn transfer(number: u32, day: u32, amount: u32) -> Value {
    begun(number, day, &json!({ "amount": amount, "currency": "EUR", "reference": format!("INV-{number}") }))
}

/// The first row is line 2.
fn statement(rows: &[&str]) -> Vec<u8> {
    format!("Date,Amount,Text\n{}", rows.join("\n")).into_bytes()
}

#[test]
fn unknown_outcomes_get_an_answer_and_its_command() {
    let settled = |number, answer: &str| {
        let call = transfer(number, 10, number);
        let answer = after(&call, &json!({ "what": "call_settled", "answer": answer }));
        [ended(call, "unknown", ""), vec![answer]].concat()
    };
    let retry = with(transfer(7, 11, 7), &json!({ "call": 2 }));
    let calls = [
        ended(transfer(1, 10, 1), "unknown", ""),
        vec![transfer(2, 10, 2)],
        ended(transfer(3, 10, 3), "failed", ""),
        settled(4, "not_happened"),
        settled(5, "happened"),
        settled(6, "skip"),
        ended(transfer(7, 10, 7), "unknown", ""),
        ended(retry, "done", ""),
        // The bank may book it in April.
        ended(transfer(8, 30, 8), "unknown", ""),
    ];
    let log = signed(calls.concat(), &march());
    let rows = statement(&["2027-03-11,-1,INV-1", "2027-03-11,-3,INV-3", "2027-03-11,-4,INV-4", "2027-03-11,-7,INV-7"]);
    assert_eq!(
        findings(&log, &rows, &MONTH),
        [
            "missing - r_5",
            "differs 4 r_4",
            "happened 2 r_1",
            "happened 3 r_3",
            "not_happened - r_2",
            "not_compared - r_8"
        ]
    );
    let out = audit("reconcile", &[log.as_bytes(), &rows], &MONTH).1;
    for command in ["r_1 pay 1 happened --note 'Booked on 2027-03-11, in line 2", "r_2 pay 1 not-happened\n"] {
        assert!(out.contains(&format!("To answer: quorate runs settle-call {command}")), "{out}");
    }
}

#[test]
fn a_wrong_line_does_not_take_the_call_of_a_right_one() {
    let log = signed([1, 12, 3].map(|number| ended(transfer(number, 10, 50), "done", "")).concat(), &march());
    let rows = [
        "2027-03-10,-50.01,INV-1",
        "2027-03-10,-50,No reference",
        "2027-03-11,-50,INV-12",
        "2027-03-11,-50,INV-1",
        "2027-03-12,-50,INV-123",
        "2027-03-15,50,Returned: INV-12",
        "2027-02-27,-9,Before the log",
    ];
    assert_eq!(
        findings(&log, &statement(&rows), &MONTH),
        ["never_allowed 2 r_1", "never_allowed 6 -", "differs 7 r_12", "without_reference 3 r_3", "not_compared 8 -"]
    );
}

#[test]
fn lines_outside_the_log_and_filters_without_a_line_get_warnings() {
    let log = signed(ended(transfer(1, 10, 50), "done", ""), &march());
    let report = |rows: &[&str], options: &[&str]| audit("reconcile", &[log.as_bytes(), &statement(rows)], options).1;
    let rows = ["2027-02-20,-9,Early", "2027-02-27,-4800,Rogue", "2027-03-11,-50,INV-1"];
    let out = report(&rows, &["--ignore", "Text=Fees"]);
    for part in [
        "Warning: the log does not cover 2 payments",
        "--since 2027-02-15 --until 2027-03-13.",
        "Warning: --ignore: no line has “fees” in “Text”",
    ] {
        assert!(out.contains(part), "{part} is not in {out}");
    }
    let out = report(&rows[1..], &["--ignore", "Text=Rogue"]);
    assert!(out.contains("Agreed: 1.") && !out.contains("Warning"), "{out}");
}

#[test]
fn refunds_in_cents_are_told_apart_by_the_ids_of_their_results() {
    let rule = json!({ "rule": { "show": { "/sum": { "currency": "/unit", "minor_units": true } } } });
    let refund = |number, sum: u32, unit: &str, order: &str| {
        let call = with(begun(number, 10, &json!({ "sum": sum, "unit": unit, "order": order })), &rule);
        ended(call, "done", &format!(r#"{{"id":"re_{number}Ab","account":"acct_1","cut"#))
    };
    let calls = [refund(1, 4850, "eur", "A-77"), refund(2, 4850, "eur", "A-77"), refund(3, 4850, "jpy", "A-78")];
    let log = signed(calls.concat(), &march());
    let file =
        |rows: &str| format!("id,Created (UTC),Amount,Currency,Order\nre_3Ab,2027-03-10 10:00,4850,jpy,\n{rows}");
    let [first, second] = [1, 2].map(|number| format!("re_{number}Ab,2027-03-10 10:00,48.50,eur,A-77\n"));
    assert_eq!(findings(&log, file(&second).as_bytes(), &MONTH), ["missing - r_1"]);
    // Each has its approval, but two runs have paid one order.
    assert_eq!(findings(&log, file(&format!("{first}{second}")).as_bytes(), &MONTH), ["made_twice 4 r_2"]);
    assert_refused(&log, &statement(&["2027-03-10,48.50,A-77"]), &[], "--currency");
}

#[test]
fn an_amount_is_read_as_its_rule_declares_it() {
    let declared =
        json!({ "amount": { "at": "/sum", "currency": "/unit", "minor_units": true, "decimals": { "MGA": 0 } } });
    let list = json!({ "amount": { "at": "/items/*/sum", "currency": "EUR", "from_text": true } });
    let shown = json!({ "show": { "/sum": { "currency": "EUR" } } });
    for (rule, arguments, right, wrong) in [
        (&declared, json!({ "sum": 4_500_000, "unit": "mga" }), "4500000 MGA", "45000 MGA"),
        (&declared, json!({ "sum": 48_000, "unit": "KWD" }), "48 KWD", "480 KWD"),
        (&list, json!({ "items": [{ "sum": "40.00" }, { "sum": 8 }] }), "48 EUR", "40 EUR"),
        (&shown, json!({ "sum": 4800, "currency": "KWD" }), "4800 KWD", "4800 EUR"),
        (&shown, json!({ "sum": "4.800" }), "4.80 EUR", "4800 EUR"),
    ] {
        let call = begun(1, 10, &with(arguments, &json!({ "order": "A-77" })));
        let log = signed(ended(with(call, &json!({ "rule": rule })), "done", ""), &march());
        let found = |money: &str| findings(&log, &statement(&[&format!("2027-03-10,-{money},A-77")]), &[]);
        assert_eq!(found(right), [""; 0], "{right}");
        assert_eq!(found(wrong), ["differs 2 r_1"], "{wrong}");
    }
}

#[test]
fn the_calls_that_are_payments_must_be_clear() {
    let mail = with(begun(2, 10, &json!({ "to": "kim" })), &json!({ "tool": "mail/send" }));
    let erased = with(begun(3, 10, &Value::Null), &json!({ "erased": true }));
    let test = with(transfer(5, 10, 7), &json!({ "mode": "test" }));
    let mut entries = [transfer(1, 10, 5), mail, erased, test].map(|call| ended(call, "done", "")).concat();
    let rows = statement(&["2027-03-10,-5,INV-1", &format!("2027-03-10,-6,k{:031x}-1", 3)]);
    assert_eq!(findings(&signed(entries.clone(), &march()), &rows, &MONTH), ["erased 3 r_3"]);

    entries.push(with(transfer(4, 10, 9), &json!({ "tool": "shop/refund" })));
    let log = signed(entries, &march());
    assert_refused(&log, &rows, &[], "choose with --tool");
    assert_refused(&log, &rows, &["--tool", "bank/pay"], "the log has no such call");
    assert_refused(&log, &rows, &["--tool", "mail/send"], "name its argument with --amount");
    assert_refused(&log, &rows, &["--tool", "shop/refund", "--reference", "/bill"], "no call has this argument");
    assert_eq!(findings(&log, &rows, &["--tool", "bank/transfer", "--accept-erased", "r_3"]), ["not_compared 3 r_3"]);
}

#[test]
#[ignore = "a benchmark: make bench NAME=reconcile"]
fn a_million_lines() {
    let count: u32 = std::env::var("CALLS").map_or(1_000_000, |text| text.parse().unwrap());
    let (day, cents) = (|number: u32| 1 + number % 25, |number: u32| 100 + number % 249_989);
    let call = |number: u32| {
        let (amount, payee) = (f64::from(cents(number)) / 100.0, format!("Müller {}", number % 5000));
        let arguments =
            json!({ "amount": amount, "currency": "EUR", "payee": payee, "reference": format!("INV-{number}") });
        ended(begun(number, day(number), &arguments), "done", &format!(r#"{{"status":"booked","id":"T-{number}"}}"#))
    };
    let mut rows = "Buchungstag;Empfänger;Verwendungszweck;Betrag;Währung\n".to_owned();
    // The log has the first number, and the statement has the last.
    for number in 1..=count {
        let (day, payee, euros, cents) = (day(number) + 1, number % 5000, cents(number) / 100, cents(number) % 100);
        writeln!(rows, "{day:02}.03.2027;MUELLER {payee};SVWZ+Rechnung INV-{number};-{euros},{cents:02};EUR").unwrap();
    }
    let folder = Folder::new();
    let log = folder.file("log.jsonl", &signed((0..count).flat_map(call), &march()));
    let rows = folder.file("statement.csv", &rows);
    // GNU time reports the peak RSS in KiB.
    let mut command = Command::new("/usr/bin/time");
    command.args(["--format", "%M", &std::env::var("QUORATE_BINARY").unwrap()]);
    command.args(["audit", "reconcile"]).args([log, rows]).args(MONTH);
    let start = Instant::now();
    let (_, out, err) = status_and_text(&command.output().expect("install GNU time"));
    let peak_mib = err.lines().last().unwrap().parse::<u32>().unwrap() / 1024;
    println!("{count} lines and {count} calls: {:.1} s, {peak_mib} MiB", start.elapsed().as_secs_f64());
    assert!(peak_mib <= 1024 || count > 1_000_000);
    assert!(out.contains(&format!("Agreed: {}. Differences: 2.", count - 1)), "{out}{err}");
}
