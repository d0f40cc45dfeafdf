//! Compares the order of generated payment policies with the payments that they allow.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::bindings::RunRules;
use quorate_proto::limits::Limit;

use super::play::Move::{Approve, Claim, Execute, Propose, Start, Submit};
use super::play::{Game, PAYMENT, object};
use super::*;

const TEMPLATE: &str = "actions: { bank/pay: { success: { /id: { exists: true } }, \
    amount: { at: /amount, AMOUNT }, approvals: { FIRST second: { SECOND } }, \
    SAME CASE REQUIRE limits: { a: { at_most: BOUND, per: PERIOD, OPTION } } } }";
#[rustfmt::skip]
const PARTS: [(&str, &[&str]); 9] = [
    ("AMOUNT", &[
        "currency: /in",
        "currency: /in, from_text: true",
        "currency: /in, minor_units: true",
        "currency: /in, minor_units: true, decimals: { EUR: 0 }",
        "currency: /to",
    ]),
    ("FIRST", &["first: { above: { EUR: 200, JPY: 900 } },", "first: { above: { EUR: 900 } },", "first: {},", ""]),
    ("SECOND", &[
        "above: { EUR: 60, JPY: 100 }, or_if: { /to: { equals: RU } }",
        "above: { EUR: 50, JPY: 900 }",
        "at_least: { EUR: 60 }",
        "",
    ]),
    ("SAME", &["", "same_approver: true,"]),
    ("CASE", &["", "ignore_case: [/to],"]),
    ("REQUIRE", &[
        "",
        "require: { /amount: { at_most: { EUR: 500 } } },",
        "require: { /amount: { at_most: { EUR: 60, JPY: 500 } }, /to: { not_equals: RU } },",
    ]),
    ("BOUND", &["{ EUR: 100, JPY: 1000 }", "{ EUR: 1000 }", "1"]),
    ("PERIOD", &["month, zone: UTC", "month, zone: Europe/Berlin", "day, zone: UTC", "32d", "1d"]),
    ("OPTION", &["unless_approved: true", "", "when_full: refuse"]),
];
const CALLS: [&str; 5] = [
    r#"{"amount":60,"in":"EUR","to":"DE"}"#,
    r#"{"amount":9,"in":"eur","to":"ru"}"#,
    r#"{"amount":500,"in":"EUR","to":"DE"}"#,
    r#"{"amount":500,"in":"JPY","to":"DE"}"#,
    r#"{"amount":"9","in":"EUR","to":"DE"}"#,
];
const TIMES: [&str; 4] =
    ["2027-01-01T12:00:00Z", "2027-01-31T22:30:00Z", "2027-01-31T23:30:00Z", "2027-02-01T00:30:00Z"];

/// Each tier has a route around it.
fn source() -> String {
    PAYMENT.replace("[first, pay]", "[first, second, pay]")
}

fn read_policy(text: &str) -> BindingsFile {
    let (mut file, _) = read_for(&source(), &BindingsFile::default(), text.as_bytes()).unwrap();
    file.bindings.rules.controls.first_version = 0;
    file
}

fn generated(choices: [usize; PARTS.len()]) -> BindingsFile {
    let parts = PARTS.iter().zip(choices);
    read_policy(&parts.fold(TEMPLATE.to_owned(), |text, ((place, values), choice)| text.replace(place, values[choice])))
}

/// Which calls the state machine makes after which approvals.
fn played(rules: &RunRules) -> BTreeSet<String> {
    let routes: [(&str, &[&str]); 4] =
        [("pay", &[]), ("second", &["fin"]), ("first", &["fin", "fin"]), ("first", &["cfo", "fin"])];
    let mut started = Game::of(&source(), rules);
    assert!(started.accepts(&[("mira", Start), ("bot1", Claim("sort"))]));
    let mut possible = BTreeSet::new();
    for call in CALLS {
        for (next, people) in routes {
            let mut moves = vec![("bot1", Propose(call)), ("bot1", Submit(Some(next)))];
            moves.extend(people.iter().map(|person| (*person, Approve)));
            moves.extend([("bot1", Claim("pay")), ("bot1", Execute(1))]);
            possible.extend(started.clone().accepts(&moves).then(|| format!("{call} after {people:?}")));
        }
    }
    possible
}

/// Which calls a limit lets happen twice, and who can make an exception. One shard alone cannot play that.
fn repeats(rule: &ActionRule, limit: &Limit) -> BTreeSet<String> {
    let mut possible = BTreeSet::new();
    possible.extend((!limit.is_hard()).then(|| "an exception by a person".to_owned()));
    possible.extend(
        rule.tiers().filter(|_| limit.unless_approved).map(|tier| format!("all that {} approves", tier.approval)),
    );
    let times = TIMES.map(|time| Timestamp::parse(time).unwrap());
    for call in CALLS {
        let money = rule.amount.as_ref().unwrap().read(&object(call).into(), "/amount").ok();
        let added = if limit.sums_money() {
            money.map(|it| (it.currency, it.amount))
        } else {
            Some((String::new(), Amount::ONE))
        };
        let Some((code, added)) = added else { continue };
        for pair in times.windows(2) {
            let total = if limit.still_counts(pair[0], pair[1]) { added.checked_add(added).unwrap() } else { added };
            let fits = limit.at_most.get(&code).is_some_and(|at_most| total <= *at_most);
            possible.extend(fits.then(|| format!("{call} at {pair:?}")));
        }
    }
    possible
}

/// Remembers the rules that it has played.
#[derive(Default)]
struct Oracle(Vec<(RunRules, BTreeSet<String>)>);

impl Oracle {
    fn possible(&mut self, bindings: &Bindings) -> BTreeSet<String> {
        let mut rules = bindings.rules.clone();
        let mut possible = BTreeSet::new();
        let tools = rules.controls.tools.steps.values_mut().flat_map(BTreeMap::values_mut);
        for action in tools.filter_map(|rule| rule.effect.action.as_mut()) {
            let limit = action.limits.remove("a").unwrap();
            possible.extend(repeats(action, &limit));
        }
        if self.0.iter().all(|(known, _)| *known != rules) {
            self.0.push((rules.clone(), played(&rules)));
        }
        &possible | &self.0.iter().find(|(known, _)| *known == rules).unwrap().1
    }
}

/// Each case takes a policy, and compares all its variants in one place. `BINDINGS_CASES` sets the number of cases.
#[test]
fn a_policy_that_allows_a_further_payment_is_weaker_and_a_restore_allows_none() {
    let cases = std::env::var("BINDINGS_CASES").map_or(3, |cases| cases.parse().unwrap());
    let mut runner = TestRunner::deterministic();
    let strategy = PARTS.map(|(_, values)| 0..values.len());
    let random = std::iter::repeat_with(|| strategy.new_tree(&mut runner).unwrap().current());
    let mut oracle = Oracle::default();
    let mut effective = BTreeSet::new();
    for base in [[0; PARTS.len()]].into_iter().chain(random).take(cases) {
        for (position, (place, values)) in PARTS.iter().enumerate() {
            let variant = |choice| {
                let mut choices = base;
                choices[position] = choice;
                generated(choices)
            };
            let all: Vec<_> =
                (0..values.len()).map(variant).map(|file| (oracle.possible(&file.bindings), file)).collect();
            for ((before, old), (after, new)) in all.iter().flat_map(|old| all.iter().map(move |new| (old, new))) {
                let change = new.changes_since(old);
                if let Some(found) = after.difference(before).next() {
                    assert!(!weaker_rules(old, new).is_empty(), "not weaker: {change:?} allows {found}");
                    effective.insert(*place);
                }
                let both =
                    BindingsFile { bindings: stricter(&old.bindings, &new.bindings, 1).0, ..BindingsFile::default() };
                assert!(read_policy(&both.to_yaml()) == both, "a restore before {change:?} cannot be written");
                let further = &oracle.possible(&both.bindings) - &(before & after);
                assert!(further.is_empty(), "restored before {change:?}: allows {further:?}");
                assert!(old != new || (both == *old && weaker_rules(old, new).is_empty()));
            }
        }
    }
    assert_eq!(effective, PARTS.map(|(place, _)| place).into(), "each place must decide about some payment");
}

#[test]
fn a_stricter_policy_needs_no_second_person() {
    let loose = "actions: { bank/pay: { success: { /id: { exists: true } }, \
        amount: { at: /a, currency: /in }, approvals: { second: { above: { EUR: 60, JPY: 9 } } }, \
        limits: { a: { at_most: { EUR: 70 }, per: day, zone: UTC } } } }";
    for (part, stricter) in [
        ("60", "59"),
        (", JPY: 9", ""),
        ("above", "at_least"),
        ("second:", "first: {}, second:"),
        ("70", "69"),
        ("UTC", "UTC, when_full: refuse"),
    ] {
        let [old, new] = [loose, &loose.replace(part, stricter)].map(read_policy);
        assert_eq!(weaker_rules(&old, &new), [""; 0], "{stricter}");
        assert!(!weaker_rules(&new, &old).is_empty(), "{stricter}");
    }
}
