//! Declared amounts, tiers, and limits in money.

use agentprocess::time::Timestamp;
use quorate_proto::tools::ToolRules;

use super::actions::{ROUTES, expect, read_with, rule};
use super::*;
use crate::view::instruction::in_utc;

const DIRECTOR_FIRST: &str = "[director_ok, finance_ok, pay] }
  - { id: director_ok, approve: Sure?, person: lead }
  - { id: finance_ok,";
const CENTS: &str = "amount: { at: /amount, currency: /currency, minor_units: true }";
const SUCCESS: &str = "success: { /id: { exists: true } }";
const FINANCE: &str = "approvals: { finance_ok: { above: { EUR: 100 } } }";
const POLICY: &str = "amount: { at: /amount, currency: /currency, minor_units: true, decimals: { ISK: 2 } }, \
    approvals: { finance_ok: { above: { JPY: 15000, EUR: 100.0 } }, \
    director_ok: { above: { EUR: 10000 }, or_if: { /country: { equals: RU } } } }, \
    require: { /amount: { at_most: { EUR: 90000 } } }, ignore_case: [/country], \
    limits: { month: { at_most: { EUR: 50000 }, per: month, zone: europe/berlin }, \
    day: { at_most: { EUR: 10000 }, per: 1d, when_full: refuse }, invoice: { once_for: /invoice, when_full: refuse } }";

fn tiered(file: &str) -> BindingsFile {
    read_with(ROUTES, DIRECTOR_FIRST, file).unwrap().0
}

fn rules_of(file: &str) -> ToolRules {
    tiered(file).bindings.rules.controls.tools
}

#[test]
fn a_policy_is_written_as_it_was_read_and_fits_the_schema() {
    let schema = serde_json::from_str(include_str!("../../../../../schemas/bindings.json")).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    for text in [
        rule(POLICY),
        rule("approvals: { finance_ok: {}, director_ok: {} }, same_approver: true"),
        rule(&format!("{CENTS}, approval: finance_ok, approval_if: {{ /amount: {{ below: {{ EUR: 1 }} }} }}")),
    ] {
        let file = tiered(&text);
        assert_eq!(tiered(&file.to_yaml()), file);
        assert!(file.to_yaml().contains("made_in: pay"));
        for json in [file.to_json(), yaml_file::read(&text).unwrap().0] {
            assert!(validator.is_valid(&serde_json::from_str(&json.to_string()).unwrap()), "{json}");
        }
    }
    assert_eq!(tiered(&rule("approvals: { finance_ok: {} }")), tiered(&rule("approval: finance_ok")));
}

#[test]
fn a_month_begins_at_midnight_in_its_zone_in_winter_and_in_summer() {
    let rules = rules_of(&rule(POLICY));
    let month = &rules.actions().next().unwrap().action.limits["month"];
    for (at, period) in
        [("2027-01-31T22:59:59Z", "2027-01"), ("2027-01-31T23:00:00Z", "2027-02"), ("2099-06-30T22:00:00Z", "2099-07")]
    {
        assert_eq!(month.period(Timestamp::parse(at).unwrap()).unwrap(), period);
    }
}

#[test]
fn tiers_can_come_in_either_order() {
    let both = rule(&format!(
        "{CENTS}, approvals: {{ finance_ok: {{ above: {{ EUR: 1 }} }}, director_ok: {{ above: {{ EUR: 9 }} }} }}"
    ));
    let director_last = "  - { id: route, agent: Route it., next: [director_ok, pay] }
  - { id: director_ok, approve: Sure?, person: lead }
  - { id: pay,";
    let either = DIRECTOR_FIRST.replace("person: lead", "person: lead, next: pay");
    expect(&[
        (ROUTES, DIRECTOR_FIRST, both.clone(), Ok("")),
        ("  - { id: pay,", director_last, both.clone(), Ok("")),
        (ROUTES, &either, both, Err("lead that path through the approval")),
    ]);
}

#[test]
fn money_is_checked() {
    let tier = |fields: &str| format!("{CENTS}, approvals: {{ finance_ok: {fields} }}");
    let with = |more: &str| format!("{CENTS}, {FINANCE}, {more}");
    let limit = |fields: &str| with(&format!("limits: {{ a: {{ {fields} }} }}"));
    let rows = [
        (FINANCE.to_owned(), Err("money needs the amount of the rule")),
        ("amount: /amount".to_owned(), Err("such as { at: /amount")),
        (format!("amount: {{ at: /amount }}, {FINANCE}"), Err("amount.currency: missing")),
        (format!("amount: {{ at: /amount, currency: USD }}, {FINANCE}"), Err("is always in USD")),
        ("amount: { at: /a, currency: MGA, minor_units: true }".to_owned(), Err("0 at Stripe")),
        ("amount: { at: /a, currency: ISK, decimals: { ISK: 2 } }".to_owned(), Err("add minor_units")),
        ("approvals: [finance_ok]".to_owned(), Err("must name approval steps")),
        ("approvals: { financ_ok: {} }".to_owned(), Err("did you mean finance_ok?")),
        (tier("always"), Err("or {} if each call")),
        (tier("{ above: 10000 }"), Err("write { EUR: 10000 }, or { EUR: 100 } if you mean 10000 minor units")),
        (tier("{ above: {} }"), Err("needs its currency")),
        (tier("{ above: { EUR: 10,000 } }"), Err("a comma ends a number")),
        (tier("{ above: { EUR: 10.000 } }"), Ok("this counts as 10")),
        (tier("{ above: { eur: 1 } }"), Err("a code in capitals")),
        (tier("{ above: { ISK: 1 } }"), Err("2 at Stripe and Adyen")),
        (tier("{ above: { ERU: 1 } }").replace("true", "false"), Ok("ERU is no currency")),
        (tier("{ or_if: { /to: { one_of: [RU] } } }"), Ok("add ignore_case: [/to]")),
        (tier("{ or_if: { /currency: { one_of: [USD] }, /to: { not_equals: DE } } }"), Ok("")),
        (with("require: { /to: { not_equals: RU } }"), Ok("a call with \"ru\" in /to gets past")),
        (with("require: { /to: { not_equals: RU } }, ignore_case: [/to]"), Ok("")),
        (with("ignore_case: [/to]"), Ok("no condition compares /to")),
        (with("approval: finance_ok"), Err("remove this")),
        (with("require: { /amount: { at_most: 500 } }"), Err("needs its currency")),
        (with("require: { /fee: { at_most: { EUR: 5 } } }"), Err("only /amount is the amount")),
        (with("reads_if: { /amount: { below: { EUR: 5 } } }"), Err("compare money in approvals")),
        (with("show: { /amount: { currency: EUR } }"), Err("keep only a title")),
        (with("limits: { zone: { at_most: 5, per: 1d } }"), Ok("")),
        (with("limits: { calls: { at_most: 2000, per: 1d } }"), Ok("")),
        (limit("at_most: 2000, per: 1d"), Ok("2000 calls of any amount")),
        (limit("sum: /amount, at_most: 5, per: 1d"), Err("remove sum")),
        (limit("at_most: { EUR: 5, JPY: 9 }, per: 1d"), Ok("finance_ok: has no amount for JPY")),
        (limit("at_most: 5, per: month"), Err("zone: missing")),
        (limit("at_most: 5, per: month, zone: Berlin"), Err("no known time zone")),
        (limit("at_most: 5, per: 30d, zone: UTC"), Err("moves with the clock")),
        (limit("once_for: /id, when_full: wait"), Err("never has room again")),
        (limit("once_for: /id, when_full: refuse, allowed_by: group:g"), Err("nobody may allow")),
    ];
    expect(&rows.map(|(fields, expected)| ("", "", rule(&fields), expected)));
}

#[test]
fn the_warning_about_plain_numbers_has_a_spelling_that_passes() {
    let old = "approval_if: { /amount: { above: 10000 } }, show: { /amount: { currency: /currency, minor_units: true } }, \
        limits: { a: { sum: /amount, currency: /currency, at_most: { EUR: 250050 }, per: 1d } }";
    let (_, warning) = read_with("", "", &rule(old)).unwrap();
    let (problem, spelling) = warning.split_once("write it as money: ").unwrap();
    assert!(problem.contains("the same number in each currency"), "{warning}");
    assert_eq!(spelling, format!("{CENTS}, {FINANCE}, limits: {{ a: {{ at_most: {{ EUR: 2500.5 }}, per: \"1d\" }} }}"));
    expect(&[("", "", rule(spelling), Ok(""))]);
}

#[test]
fn numbers_of_another_unit_or_of_the_request_get_a_warning() {
    let gate = "gates: { pay: [{ needs: director_ok, if: { inputs.amount: { above: 10000 } } }] }";
    let bounded =
        rule(&format!("{CENTS}, {FINANCE}, require: {{ /amount: {{ at_most: {{ path: inputs.amount }} }} }}"));
    let summed = |code| {
        format!(
            "{{ {SUCCESS}, show: {{ /a: {{ currency: {code} }} }}, limits: {{ a: {{ sum: /a, at_most: 5, per: 1d }} }} }}"
        )
    };
    let unbounded = rule(&format!("{CENTS}, {FINANCE}"));
    expect(&[
        (ROUTES, DIRECTOR_FIRST, format!("{gate}\n{unbounded}"), Ok("{ director_ok: { above: { EUR: 10000 } } }")),
        (ROUTES, DIRECTOR_FIRST, format!("{gate}\n{bounded}"), Ok("")),
        ("", "", format!("units: {{ amount: EUR }}\n{bounded}"), Ok("is in EUR, but /amount is in minor units")),
        (
            "",
            "",
            format!("actions: {{ a/b: {}, a/c: {} }}", summed("EUR"), summed("JPY")),
            Ok("another currency or unit"),
        ),
        ("", "", rule("approval_if: { /a: { above: 5 } }, show: { /a: { currency: EUR } }"), Ok("")),
    ]);
}

#[test]
fn sentences_and_the_map_have_each_tier() {
    let controls = tiered(&rule(POLICY)).bindings.rules.controls;
    let plain = |text: String| text.replace(['\u{a0}', '\u{202f}'], " ");
    let said = plain(sentences::actions(&controls.tools, &in_utc).concat());
    for part in [
        "They need Director ok if the total amount is above €10 000.00, or if country is RU",
        "is above €100.00 or JPY 15 000, or if it has another currency. Different people give these approvals.",
        "at most €50 000.00 in a calendar month (Europe/Berlin)",
        "a call is stopped. Nobody may allow that call.",
    ] {
        assert!(said.contains(part), "{part}\n{said}");
    }
    let notes = plain(map_notes(&controls, &controls.titles)["pay"].join(" "));
    assert!(notes.starts_with("Needs Director ok if amount is above €10 000.00"), "{notes}");
    assert!(notes.contains("Needs Finance ok if amount is above €100.00"), "{notes}");
}

#[test]
fn each_amount_is_changed_as_ordinary_money_and_a_shared_limit_in_all_rules() {
    let file = |first: &str, second: &str| {
        rules_of(&format!("actions: {{ a/b: {{ {SUCCESS}, {first} }}, a/c: {{ {SUCCESS}, {second} }} }}"))
    };
    let before = file(POLICY, POLICY);
    assert_eq!(thresholds(&before, &in_utc).len(), 2 * 4 + 2);
    for (key, old) in [
        ("pay approvals.finance_ok above a/b /amount JPY", "15000"),
        ("pay approvals.finance_ok above a/b /amount EUR", "100.0"),
        ("pay require at_most a/b /amount EUR", "90000"),
        ("limits month EUR", "50000"),
    ] {
        let mut rules = before.clone();
        assert!(set_threshold(&mut rules, key, "-1").is_err() && set_threshold(&mut rules, key, "USD 5").is_err());
        set_threshold(&mut rules, key, "250").unwrap();
        let changed = POLICY.replace(old, "250");
        assert!(rules == file(&changed, if key.starts_with("limits") { &changed } else { POLICY }), "{key}");
    }
}

#[test]
fn a_tool_with_one_currency_shares_a_limit_with_one_that_has_several() {
    let file = |yen: u32| {
        let limits = |more: &str| {
            format!("approval: finance_ok, limits: {{ day: {{ at_most: {{ EUR: 100{more} }}, per: 1d }} }}")
        };
        let any = format!("amount: {{ at: /amount, currency: /currency }}, {}", limits(&format!(", JPY: {yen}")));
        let euros = format!("amount: {{ at: /amount, currency: EUR }}, {}", limits(""));
        rules_of(&format!("actions: {{ a/b: {{ {SUCCESS}, {euros} }}, a/c: {{ {SUCCESS}, {any} }} }}"))
    };
    let mut rules = file(500);
    set_threshold(&mut rules, "limits day JPY", "250").unwrap();
    assert_eq!(rules, file(250));
    assert_eq!(crate::bindings::limit_usage(&rules, &[], &in_utc).len(), 2);
}
