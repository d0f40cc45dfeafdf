//! Limits in periods of the calendar, hard limits, and the spellings of a value.

use super::{BEGINS, Company, assert_has, bindings, go_to, invoice, money, treasurer, with_limits};
use crate::api::tests::server::{TestServer, caller, wait};

#[test]
fn a_month_ends_at_midnight_in_its_zone_in_winter_and_in_summer() {
    let server = TestServer::new();
    let mut company = Company::new(
        &server,
        &with_limits("month: { at_most: { EUR: 100, JPY: 100 }, per: month, zone: Europe/Berlin }"),
    );
    for (time, expected) in [
        ("2026-12-31T23:00:00Z", BEGINS),
        ("2027-01-31T22:59:00Z", "allows €100.00 in 2027-01. €99.00 are used"),
        ("2027-01-31T23:00:00Z", BEGINS),
        ("2027-03-01T00:00:00Z", BEGINS),
        ("2027-03-31T21:59:00Z", "in 2027-03"),
        ("2027-03-31T22:00:00Z", BEGINS),
        ("2027-09-30T22:00:00Z", BEGINS),
        ("2027-10-31T22:59:00Z", "in 2027-10"),
    ] {
        go_to(&server, time);
        assert_has(&company.pay(&money(9900, "eur")), expected);
    }
    assert_eq!(company.pay(&money(99, "jpy")), BEGINS);
}

#[test]
fn nobody_gets_past_a_hard_limit_not_even_with_an_earlier_answer() {
    let server = TestServer::new();
    let mut company = Company::new(&server, &with_limits("day: { at_most: { EUR: 100 }, per: 1d }"));
    assert_eq!(company.pay(&money(9900, "eur")), BEGINS);
    let answered = company.at("pay", &money(9900, "eur"));
    answered.attempt("done");
    assert_eq!(answered.allow_as(&caller("olga")), "");
    let approved = company.at("ok", &money(48_000, "eur"));
    approved.read_and_approve("kim");

    company.bindings = bindings(&with_limits("day: { at_most: { EUR: 100 }, per: 1d, when_full: refuse }"));
    let later = company.at("ok", &money(48_000, "eur"));
    later.read_and_approve("kim");
    for run in [answered, approved, later] {
        assert_has(&run.attempt("done"), "Nobody may let a call go past the limit day.");
        // Her return only has the call checked again.
        assert_eq!(run.allow_as(&treasurer("olga")), "");
        assert_has(&run.attempt("done"), "Nobody may let a call go past the limit day.");
    }
}

#[test]
fn an_invoice_is_paid_once_in_any_spelling() {
    let server = TestServer::new();
    let mut company = Company::new(&server, &with_limits("invoice: { once_for: [/supplier, /invoice] }"));
    let same = [
        ["R/27/001", "R/27/1"],
        ["2027-42", "2027-0042"],
        ["2028-0042", "20280042"],
        ["Ü-7", "U\u{308}-7"],
        ["u\u{308}-8-01", "Ü 8/1"],
    ];
    for [first, second] in same {
        assert_eq!(company.pay(&invoice(1, first)), BEGINS, "{first}");
        let note = company.pay(&invoice(1, second));
        assert_eq!(note.matches("Another such action").count(), 1, "{second}: {note}");
    }
    let different = ["2027/01/011", "2027/11/001", "INV-402", "INV-42", "U-7"];
    for number in different {
        assert_eq!(company.pay(&invoice(1, number)), BEGINS, "{number}");
    }
    crate::api::tests::action_limits::settle_all(&server);
    let (usage, _) = wait(server.api.limit_usage("demo", "refund", vec!["invoice".to_owned()])).unwrap();
    assert_eq!(usage.iter().map(|part| part.counters).sum::<u64>(), (same.len() + different.len()) as u64);
}
