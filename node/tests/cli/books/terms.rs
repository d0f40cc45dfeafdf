//! Which accounts, spellings, amounts and days `audit reconcile` takes as equal.

use super::camt::{complete, debit, instructed, reference};
use super::*;

const APPROVED: &str = "DE89370400440532013000";
const OTHER: &str = "NL91ABNA0417164300";
const NONE: [&str; 0] = [];

/// A call of 48 euros for `INV-1`, unless `arguments` says otherwise.
fn call(number: u32, day: u32, arguments: &Value) -> Value {
    begun(number, day, &with(json!({ "amount": 48, "currency": "EUR", "invoice": "INV-1" }), arguments))
}

fn done<const N: usize>(calls: [Value; N]) -> String {
    signed(calls.map(|call| ended(call, "done", "")).concat(), &march())
}

fn by_hand(call: Value) -> Value {
    with(call, &json!({ "what": "call_made_by_hand", "result": "T-4711" }))
}

/// All of March. The first row is line 2.
fn csv(rows: &str) -> Vec<u8> {
    format!("Date,Amount,Currency,Text\n{rows}\n2027-03-01,0,EUR,\n2027-03-31,0,EUR,").into_bytes()
}

fn last_line(log: &str, statement: &[u8], options: &[&str]) -> String {
    not_checked("reconcile", &[log.as_bytes(), statement], options)
}

/// One payment to Acme in each format.
fn payments_to(iban: &str) -> [String; 4] {
    let party =
        format!("<RltdPties><Cdtr><Nm>Acme</Nm></Cdtr><CdtrAcct><Id><IBAN>{iban}</IBAN></Id></CdtrAcct></RltdPties>");
    [
        complete(48, &[debit(10, 48, &(party + &reference("INV-1")))]),
        format!(":60F:C270228EUR48,\n:61:270310D48,NTRFINV-1\n:86:116?31{iban}?32Acme\n:62F:C270331EUR0,"),
        format!("Date,Amount,Payee,IBAN,Text\n2027-03-10,-48,Acme,{iban},INV-1"),
        format!("Date,Amount,Payee,IBAN,Counterparty IBAN,Text\n2027-03-10,-48,Acme,{OTHER},{iban},INV-1"),
    ]
}

#[test]
fn another_iban_with_the_same_name_is_a_difference() {
    for arguments in [
        json!({ "payee": "Acme", "iban": APPROVED }),
        json!({ "to": "de89 3704 0044 0532 0130 00" }),
        json!({ "creditor": { "account": APPROVED }, "from": { "iban": OTHER }, "note": "RF18539007547034" }),
        json!({ "items": [{ "payeeIban": APPROVED }], "id": "ab12cdef0123456789abcdef" }),
    ] {
        let log = done([call(1, 10, &arguments)]);
        for (right, wrong) in payments_to(APPROVED).iter().zip(payments_to(OTHER)) {
            assert!(!last_line(&log, right.as_bytes(), &[]).contains("account"), "{arguments} {right}");
            assert_eq!(findings(&log, wrong.as_bytes(), &[]), ["differs 2 r_1"], "{arguments} {wrong}");
        }
    }
}

#[test]
fn an_account_that_cannot_be_compared_is_named() {
    for (arguments, account) in [
        (json!({}), OTHER),
        (json!({ "account": "0532013000" }), OTHER),
        (json!({ "iban": APPROVED, "second": OTHER }), OTHER),
        (json!({ "iban": APPROVED }), ""),
        (json!({ "iban": APPROVED }), "0532013000"),
        (json!({ "iban": APPROVED }), "DE89XXXXXXXXXXXXXX3000"),
    ] {
        let last = last_line(&done([call(1, 10, &arguments)]), payments_to(account)[0].as_bytes(), &[]);
        assert!(last.contains("the payee's account of 1 payment"), "{arguments} {account}: {last}");
    }
}

#[test]
fn two_runs_pay_one_invoice_if_once_for_says_so() {
    let invoice = |text: &str| json!({ "invoice": text });
    for (first, second, is_same) in [
        (invoice("R/27/001"), invoice("R/27/1"), true),
        (invoice("INV-0042"), invoice("inv42"), true),
        (invoice("2027-0042"), invoice("20270042"), true),
        (invoice("ＩＮＶ－４２"), invoice("INV-42"), true),
        (invoice("Ü-42"), invoice("U\u{308}-42"), true),
        (invoice("004200"), json!({ "invoice": 4200.0 }), true),
        (json!({ "payee": "Acme Ltd." }), json!({ "payee": "ACME LTD" }), true),
        (invoice("R/27/1"), invoice("R/27/10"), false),
        (json!({ "payee": "Acme" }), json!({ "payee": "Hotel Central" }), false),
    ] {
        let log = done([call(1, 10, &first), call(2, 11, &second)]);
        let rows = [1, 2].map(|run| format!("2027-03-11,-48,EUR,k{run:031x}-1")).join("\n");
        let expected = Vec::from_iter(is_same.then_some("made_twice 3 r_2"));
        assert_eq!(findings(&log, &csv(&rows), &[]), expected, "{first} {second}");
    }
}

#[test]
fn a_payment_by_hand_can_be_recorded_after_its_booking() {
    let log = signed([by_hand(call(1, 13, &json!({})))], &march());
    assert_eq!(findings(&log, &csv("2027-03-10,-48,EUR,INV-1"), &[]), NONE);
    assert_eq!(findings(&log, &csv("2027-03-10,-48,EUR,"), &[]), ["without_reference 2 r_1"]);
    assert_eq!(findings(&log, &csv(""), &[]), ["missing - r_1"]);
    let early = csv("2027-03-03,-48,EUR,INV-1");
    assert_eq!(findings(&log, &early, &[]), ["differs 2 r_1"]);
    assert_eq!(findings(&log, &early, &["--booking-days", "10"]), NONE);
    assert_eq!(findings(&done([call(1, 13, &json!({}))]), &csv("2027-03-10,-48,EUR,INV-1"), &[]), ["differs 2 r_1"]);

    let in_february = signed([by_hand(call(1, 2, &json!({})))], &march());
    assert_eq!(findings(&in_february, &csv(""), &[]), ["not_compared - r_1"]);
    let after_a_call =
        [ended(call(2, 12, &json!({ "invoice": "INV-2" })), "done", ""), vec![by_hand(call(1, 13, &json!({})))]];
    let found =
        findings(&signed(after_a_call.concat(), &march()), &csv("2027-03-10,-48,EUR,\n2027-03-12,-48,EUR,"), &[]);
    assert_eq!(found, ["without_reference 2 r_1", "without_reference 3 r_2"]);
}

#[test]
fn the_instructed_amount_explains_an_exchange_rate_and_a_fee() {
    for (amount, currency, booked) in [(900_000, "JPY", 5600), (1400, "EUR", 1426)] {
        let log = done([call(1, 10, &json!({ "amount": amount, "currency": currency }))]);
        let (original, named) = (instructed(amount, currency), reference("INV-1"));
        let entry = debit(10, booked, &format!("{original}{named}"));
        let camt = |entry: &str| complete(booked, &[entry.to_owned()]);
        let mt940 =
            |text: &str| format!(":60F:C270228EUR{booked},\n:61:270310D{booked},NTRFINV-1\n{text}\n:62F:C270331EUR0,");
        let ocmt = format!("/OCMT/{currency}{amount},/");
        let in_entry = debit(10, booked, &named).replace("<NtryDtls>", &format!("{original}<NtryDtls>"));
        for file in [camt(&entry), camt(&in_entry), mt940(&ocmt)] {
            assert_eq!(findings(&log, file.as_bytes(), &[]), NONE, "{file}");
            assert!(last_line(&log, file.as_bytes(), &[]).contains("the fee or the exchange rate of 1 payment"));
        }
        assert_eq!(findings(&log, camt(&debit(10, booked, &original)).as_bytes(), &[]), ["without_reference 2 r_1"]);
        for file in [
            camt(&entry.replace(&original, &instructed(amount + 1, currency))),
            camt(&entry.replace("</TxDtls>", "</TxDtls><TxDtls></TxDtls>")),
            camt(&entry.replace("<TxDtls>", "<Btch><NbOfTxs>2</NbOfTxs></Btch><TxDtls>")),
            mt940(&format!(":86:/REMI/{ocmt}")),
        ] {
            assert_eq!(findings(&log, file.as_bytes(), &[]), ["differs 2 r_1"], "{file}");
        }
        let returned = complete(0, &[entry.clone(), entry.replace("DBIT", "CRDT")]);
        assert_eq!(findings(&log, returned.as_bytes(), &[]), ["differs 3 r_1"]);
    }
    for booked in [40, 4800] {
        let file = complete(booked, &[debit(10, booked, &(instructed(48, "EUR") + &reference("INV-1")))]);
        assert_eq!(findings(&done([call(1, 10, &json!({}))]), file.as_bytes(), &[]), ["differs 2 r_1"], "{booked}");
    }
}

#[test]
fn a_line_that_only_could_be_an_unsettled_call_makes_no_duplicate() {
    let plain = json!({});
    let log =
        signed([ended(call(1, 10, &plain), "unknown", ""), ended(call(2, 20, &plain), "done", "")].concat(), &march());
    let kinds = |first_text: &str| {
        let statement = csv(&format!("2027-03-10,-48,EUR,{first_text}\n2027-03-20,-48,EUR,INV-1"));
        findings(&log, &statement, &[]).join(", ")
    };
    assert!(!kinds("another payment").contains("made_twice"), "{}", kinds("another payment"));
    assert!(kinds("INV-1").contains("made_twice"), "{}", kinds("INV-1"));
}

#[test]
fn a_difference_that_can_be_right_names_the_option_that_accepts_it() {
    let plain = json!({});
    for (log, rows) in [
        (done([call(1, 1, &plain), call(2, 31, &plain)]), "2027-03-01,-48,EUR,INV-1\n2027-03-31,-48,EUR,INV-1"),
        (done([call(2, 10, &json!({ "amount": 900_000, "currency": "JPY" }))]), "2027-03-10,-5600,EUR,INV-1"),
        (done([call(2, 10, &json!({ "amount": 1400 }))]), "2027-03-10,-1426,EUR,INV-1"),
        (signed([by_hand(call(2, 25, &plain))], &march()), "2027-03-10,-48,EUR,INV-1"),
    ] {
        let (status, out, _) = audit("reconcile", &[log.as_bytes(), &csv(rows)], &["--accept-different", "r_1"]);
        assert!(status == 1 && out.contains("add --accept-different r_2"), "{out}");
        let last = last_line(&log, &csv(rows), &["--accept-different", "r_2"]);
        assert!(last.contains("1 payment that --accept-different lets pass"), "{last}");
    }
}

#[test]
fn an_accepted_run_still_needs_exactly_one_line() {
    let accept = ["--accept-different", "r_1"];
    let log = done([call(1, 10, &json!({}))]);
    let row = "2027-03-10,-48,EUR,INV-1";
    assert_eq!(findings(&log, &csv(""), &accept), ["missing - r_1"]);
    assert_eq!(findings(&log, &csv(&[row, row].join("\n")), &accept), ["made_twice 3 r_1"]);
    let not_executed = signed(ended(call(1, 10, &json!({})), "not_made", ""), &march());
    assert_eq!(findings(&not_executed, &csv(row), &accept), ["differs 2 r_1"]);
}

#[test]
fn the_line_of_a_rent_does_not_stand_in_for_an_earlier_one() {
    let log = done([call(1, 3, &json!({})), call(2, 30, &json!({}))]);
    assert_eq!(findings(&log, &csv("2027-03-30,-48,EUR,INV-1"), &[]), ["missing - r_1"]);
}
