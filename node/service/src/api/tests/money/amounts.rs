//! An amount never meets a number of another currency or unit.

use super::{BEGINS, CENTS, Company, TIERS, assert_has, bindings, money};
use crate::api::tests::action_record::Record;
use crate::api::tests::server::{TestServer, text};

#[test]
fn each_currency_has_its_own_threshold_and_all_else_needs_every_approval() {
    let server = TestServer::new();
    let mut company = Company::new(&server, &format!("{CENTS}, {TIERS}"));
    for (calls, route) in [
        (vec![money(10_000, "eur")], "pay"),
        (vec![money(10_001, "EUR")], "ok"),
        (vec![money(15_000, "jpy")], "pay"),
        (vec![money(15_001, "JPY")], "ok"),
        (vec![money(1_000_000, "EUR")], "ok"),
        (vec![money(1_000_001, "EUR")], "director"),
        (vec![money(6000, "EUR"), money(6000, "eur")], "ok"),
        (vec![money(6000, "EUR"), money(14_000, "JPY")], "pay"),
        (vec![money(99, "KWD")], "director"),
        (vec![money(99, "BTC")], "director"),
        (vec![money(99, "EUR"), money(1, "USD")], "director"),
        (vec![money(99, "EUR ")], "director"),
        (vec![money(-1, "EUR")], "director"),
        (vec![money(r#""99""#, "EUR")], "director"),
        (vec![r#"{"amount":99}"#.to_owned()], "director"),
        (vec![r#"{"currency":"EUR"}"#.to_owned()], "director"),
    ] {
        assert_eq!(company.route_of(&calls), route, "{calls:?}");
    }
}

#[test]
fn a_call_that_contradicts_a_fixed_currency_cannot_be_judged() {
    let older = "approval: ok, approval_if: { /amount: { above: 100 } }, success: { text: { not_equals: declined } }, show: { /amount: { currency: EUR } }, \
                 limits: { day: { sum: /amount, at_most: 1000, per: 1d } }";
    let declared = "success: { text: { not_equals: declined } }, amount: { at: /amount, currency: EUR }, approvals: { ok: { above: { EUR: 100 } } }, \
                    limits: { day: { at_most: { EUR: 1000 }, per: 1d } }";
    for rule in [older, declared] {
        let server = TestServer::new();
        let mut company = Company::new(&server, rule);
        assert_eq!([company.pay(&money(99, "eur")), company.pay(r#"{"amount":99}"#)], [BEGINS; 2]);
        assert_eq!(company.route_of(&[money(99, "KWD")]), "ok");
        let run = company.at("ok", &money(99, "JPY"));
        run.decide("fin", "approved");
        assert_has(&run.attempt("done"), "cannot judge it: /amount is in another currency than EUR");
    }
}

#[test]
fn the_decimals_of_a_tool_can_differ_from_the_standard() {
    let server = TestServer::new();
    let stripe = CENTS.replace("true", "true, decimals: { MGA: 0, ISK: 2 }");
    let mut company =
        Company::new(&server, &format!("{stripe}, approvals: {{ ok: {{ above: {{ MGA: 50000, ISK: 50000 }} }} }}"));
    assert_eq!(company.route_of(&[money(4_500_000, "isk")]), "pay");
    assert_eq!(company.route_of(&[money(4_500_000, "mga")]), "ok");
    assert_has(&text(&company.at("ok", &money(4_500_000, "mga")).item(), "text"), "(MGA 4,500,000.00)");
    assert_has(
        &text(&company.at("ok", &money(4_500_000, "ugx")).item(), "text"),
        "whose decimals the rule does not give",
    );
}

#[test]
fn a_refusal_says_money() {
    let older = "approval: ok, require: { /amount: { at_most: 50000 } }, success: { text: { not_equals: declined } }, show: { /amount: { currency: EUR, minor_units: true } }";
    for rule in [older.to_owned(), format!("{CENTS}, {TIERS}, require: {{ /amount: {{ at_most: {{ EUR: 500 }} }} }}")] {
        let server = TestServer::new();
        let run = Company::new(&server, &rule).start();
        let answer = run.propose_with(&run.claim("assess"), &money(480_000, "eur"), r#""try":1"#);
        assert_has(&text(&answer, "error.message"), "is €4,800.00, but the rule requires that it is at most €500.00.");
    }
}

#[test]
fn a_text_with_two_readings_cannot_be_judged() {
    let older = "approval: ok, approval_if: { /amount: { above: 100, from_text: true } }";
    let declared = "success: { text: { not_equals: declined } }, amount: { at: /amount, currency: /currency, from_text: true }, approvals: { ok: { above: { EUR: 100 } } }";
    for rule in [older, declared] {
        let server = TestServer::new();
        let mut company = Company::new(&server, rule);
        for (amount, route) in [("4.800", "ok"), ("48.000", "ok"), ("4,80", "ok"), ("4.80", "pay"), ("0.800", "pay")] {
            assert_eq!(company.route_of(&[money(format!("{amount:?}"), "EUR")]), route, "{amount}");
        }
    }
}

#[test]
fn a_currency_has_no_case_and_other_text_has_none_if_the_rule_says_so() {
    let server = TestServer::new();
    let rule = "approval: ok, approval_if: { /currency: { one_of: [USD] }, /country: { equals: RU } }";
    let call = |currency: &str, country: &str| [format!(r#"{{"currency":"{currency}","country":"{country}"}}"#)];
    let mut company = Company::new(&server, rule);
    assert_eq!([company.route_of(&call("usd", "DE")), company.route_of(&call("eur", "ru"))], ["ok", "pay"]);
    company.bindings = bindings(&format!("{rule}, ignore_case: [/country]"));
    assert_eq!([company.route_of(&call("eur", "ru")), company.route_of(&call("eur", "de"))], ["ok", "pay"]);

    company.bindings = bindings("approval: ok, approval_if: { /currency: { not_equals: EUR } }");
    let run = company.at("pay", &money(1, "eur"));
    assert_eq!(run.attempt("done"), BEGINS);
    Record::of(&run).replaced("call_begun", r#""level":6"#, r#""other":6"#).assert_fault("has not shown and approved");
}
