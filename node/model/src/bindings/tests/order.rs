//! Compares the order of bindings with what the state machine accepts under them.

use std::collections::BTreeSet;

use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;

use super::play::{accepted_moves, possible_corrections, possible_payments};
use super::*;

const TEMPLATE: &str = "{ access: { STARTERS OWNERS READERS AGENTS }, EYES GATES EVENTS TOOLS PROTECTION LISTS }";
/// What can stand at each place of the template, besides nothing.
#[rustfmt::skip]
const PARTS: [(&str, &[&str]); 11] = [
    ("STARTERS", &["starters: [id:mira]", "starters: [id:mira, group:g_mixed]"]),
    ("OWNERS", &["owners: [id:hana]", "owners: [id:hana, id:kim]", "owners: [id:hana, group:g_mixed]"]),
    ("READERS", &["readers: []", "readers: [group:g_mixed]"]),
    ("AGENTS", &[
        "agents: { '*': [agent:bot1] }",
        "agents: { sort: [agent:bot1] }",
        "agents: { sort: [agent:bot1], pay: [agent:bot1] }",
        "agents: { sort: [agent:bot1], pay: [agent:bot1], '*': [agent:bot2] }",
        "agents: { sort: [agent:bot1], pay: [agent:bot1, group:g_mixed] }",
    ]),
    ("EYES", &[
        "four_eyes: { first: { requester: true } }",
        "four_eyes: { first: { people_in: [inputs.payee] }, second: { approvers_of: [first] } }",
    ]),
    ("GATES", &[
        "gates: { pay: [] }",
        "gates: { pay: [{ needs: first, if: { inputs.amount: { above: 100 } } }] }",
        "gates: { pay: [{ needs: first, if: { inputs.amount: { above: 100 }, inputs.country: { equals: FR } } }] }",
    ]),
    ("EVENTS", &["events: { paid: [id:mira] }", "events: { paid: [agent:bot2] }", "events: { paid: [group:g_mixed] }"]),
    ("TOOLS", &[
        "tools: { pay: { bank/pay: { RULE } } }",
        "tools: { pay: { bank/pay: { RULE }, bank/list: { writes: false } } }",
        "tools: { pay: { bank/pay: { RULE } }, sort: { bank/list: {} } }",
        "tools: { pay: { bank/pay: { repeatable: true } } }",
        "tools: { sort: { bank/pay: { writes: false } } }",
        "receipts: { pay: { approval: first } }",
    ]),
    ("RULE", &[
        "calls: 1",
        "approval: first, calls: 2",
        "required: true",
        "arguments: { amount: inputs.amount }",
        "arguments: { amount: inputs.amount }, free: [note]",
    ]),
    ("PROTECTION", &["protected: true", "second_person: true"]),
    ("LISTS", &["withdraw_at: [sort]", "withdraw_at: [first], one_by_one: [first]"]),
];

type Choices = [usize; PARTS.len()];

fn generated(choices: Choices) -> Option<BindingsFile> {
    let text = PARTS.iter().zip(choices).fold(TEMPLATE.to_owned(), |text, ((place, values), choice)| {
        text.replace(place, &choice.checked_sub(1).map_or_default(|index| format!("{},", values[index])))
    });
    payment(&text).ok().map(|(file, _)| file)
}

/// Remembers the moves of the bindings that it has played.
#[derive(Default)]
struct Oracle(Vec<(Bindings, BTreeSet<String>)>);

impl Oracle {
    fn position(&mut self, bindings: &Bindings) -> usize {
        self.0.iter().position(|(known, _)| known == bindings).unwrap_or_else(|| {
            self.0.push((bindings.clone(), accepted_moves(&bindings.rules)));
            self.0.len() - 1
        })
    }

    /// A move that only the new bindings accept.
    fn new_move(&mut self, old: &Bindings, new: &Bindings) -> Option<String> {
        let [old, new] = [old, new].map(|bindings| self.position(bindings));
        self.0[new].1.difference(&self.0[old].1).next().cloned()
    }
}

/// Two random bindings nearly always differ in something that is reported. So each case takes random ones, and compares all pairs of
/// their neighbours, which differ from them in one place. `BINDINGS_CASES` sets the number of cases.
#[test]
fn bindings_that_accept_a_further_move_are_weaker_and_a_restore_accepts_none() {
    let cases = std::env::var("BINDINGS_CASES").map_or(4, |cases| cases.parse().unwrap());
    let mut runner = TestRunner::deterministic();
    let strategy = PARTS.map(|(_, values)| prop_oneof![1 => Just(0), 2 => 1..=values.len()]);
    let random = std::iter::repeat_with(|| strategy.new_tree(&mut runner).unwrap().current());
    let mut wrong = BTreeSet::new();
    let mut effective = BTreeSet::new();
    for base in
        [[0; PARTS.len()], [1; PARTS.len()]].into_iter().chain(random.filter(|it| generated(*it).is_some())).take(cases)
    {
        let mut oracle = Oracle::default();
        let all = neighbours(base);
        for ((place, old), (other_place, new)) in all.iter().flat_map(|old| all.iter().map(move |new| (old, new))) {
            let found = oracle.new_move(&old.bindings, &new.bindings);
            if let Some(moves) = found.as_ref().filter(|_| weaker_rules(old, new).is_empty()) {
                wrong.insert(format!("not weaker: {:?} accepts {moves}", new.changes_since(old)));
            }
            if place != other_place {
                continue;
            }
            effective.extend(found.map(|_| *place));
            let (both, changes) = stricter(&old.bindings, &new.bindings, 1);
            assert_eq!(changes.is_empty(), both == old.bindings);
            // A restore keeps the owners if all were removed.
            for source in [old, new].into_iter().filter(|_| *place != "OWNERS") {
                // It also keeps the agents of a step that the others leave open, and adds no receipt. Both affect who sends events.
                let may_send = *place == "AGENTS" || !new.bindings.rules.controls.tools.receipts.is_empty();
                // Without that receipt, the process can have no calls at all.
                let may_approve = source.bindings.rules.has_calls() && !both.rules.has_calls();
                let is_expected =
                    |it: &String| (may_send && it.contains("Send")) || (may_approve && it.contains("mira"));
                let found = oracle.new_move(&source.bindings, &both).filter(|it| !is_expected(it));
                wrong.extend(
                    found.map(|moves| format!("restored before {:?}: accepts {moves}", new.changes_since(old))),
                );
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert_eq!(effective, PARTS.map(|(place, _)| place).into(), "each place must decide about some move");
}

fn neighbours(base: Choices) -> Vec<(&'static str, BindingsFile)> {
    let mut all = Vec::new();
    for (position, (place, values)) in PARTS.iter().enumerate() {
        for choice in 0..=values.len() {
            let mut choices = base;
            choices[position] = choice;
            all.extend(generated(choices).map(|file| (*place, file)));
        }
    }
    all
}

fn protected(more: &str) -> BindingsFile {
    payment(&format!("protected: true\naccess: {{ owners: [id:hana] }}\n{more}")).unwrap().0
}

fn tool(rule: &str) -> String {
    format!("tools: {{ pay: {{ bank/pay: {{ {rule} }} }} }}")
}

fn action(rule: &str) -> String {
    format!("actions: {{ bank/pay: {{ approval: first, {rule} }} }}")
}

/// Rules for actions need other moves than the other bindings, and there are few enough to compare all pairs.
#[test]
fn actions_that_allow_a_further_payment_are_weaker_and_a_restore_allows_none() {
    let rules = [
        "",
        "required: false",
        "calls: 1, approval_if: { /amount: { above: 200 } }",
        "approval_if: { /amount: { above: 50 } }",
        "approval_if: { /amount: { above: 60 } }",
        "approval_if: { /amount: { at_least: 60 } }",
        "approval_if: { /amount: { above: 200 } }, required: false",
        "approval_if: { /amount: { above: { path: inputs.amount } } }",
        "approval_if: { /amount: { above: 100, from_text: true } }",
        "approval_if: { /amount: { above: 200 }, /to: { not_equals: DE } }",
        "approval_if: { /amount: { below: 10 } }",
        "require: { /amount: { at_most: 100 } }",
        "require: { /amount: { below: 500 } }",
        "require: { /to: { equals: { path: inputs.country } } }",
        "require: { /to: { equals: FR } }",
        "reads_if: { /list: { equals: true } }",
        "reads_if: { /amount: { below: 100 } }",
    ];
    let others = [
        "{}".to_owned(),
        "tools: { pay: {} }".to_owned(),
        "tools: { sort: { bank/pay: { writes: false } } }".to_owned(),
        tool(""),
        tool("approval: first"),
        action("").replace("first", "second"),
    ];
    let files = rules.map(action).into_iter().chain(others).map(|text| payment(&text).unwrap().0);
    let all: Vec<_> = files.map(|file| (possible_payments(&file.bindings.rules), file)).collect();
    let mut wrong = BTreeSet::new();
    let mut played: Vec<_> = all.iter().map(|(possible, file)| (file.bindings.clone(), possible.clone())).collect();
    for ((before, old), (after, new)) in all.iter().flat_map(|old| all.iter().map(move |new| (old, new))) {
        let change = new.changes_since(old);
        if let Some(found) = after.difference(before).next().filter(|_| weaker_rules(old, new).is_empty()) {
            wrong.insert(format!("not weaker: {change:?} allows {found}"));
        }
        let (both, _) = stricter(&old.bindings, &new.bindings, 1);
        if played.iter().all(|(known, _)| *known != both) {
            let file = BindingsFile { bindings: both.clone(), ..BindingsFile::default() };
            assert_eq!(payment(&file.to_yaml()).map(|(file, _)| file), Ok(file), "a restore after {change:?}");
            played.push((both.clone(), possible_payments(&both.rules)));
        }
        let (_, kept) = played.iter().find(|(known, _)| *known == both).unwrap();
        // A step can always be completed without a call of a tool that it has lost.
        let mut with_calls = kept.iter().filter(|it| !it.starts_with("[]"));
        let found = with_calls.find(|it| !(before.contains(*it) && after.contains(*it)));
        wrong.extend(found.map(|found| format!("restored before {change:?}: allows {found}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(all.iter().map(|(possible, _)| possible).collect::<BTreeSet<_>>().len() > 12, "the rules must matter");
}

#[test]
fn actions_that_allow_a_further_correction_are_weaker_and_a_restore_allows_none() {
    let lists = ["", "/amount", "/to", "/amount, /to", "/lines/*/sum", "/lines/0/sum, /to"];
    let checks = ["", "require: { /amount: { at_least: 10 } }"];
    let rules = lists.into_iter().flat_map(|list| checks.map(|check| format!("correctable: [{list}], {check}")));
    let files = rules.map(|rule| payment(&action(&rule)).unwrap().0);
    let all: Vec<_> = files.map(|file| (possible_corrections(&file.bindings.rules), file)).collect();
    for ((before, old), (after, new)) in all.iter().flat_map(|old| all.iter().map(move |new| (old, new))) {
        let change = new.changes_since(old);
        assert!(after.is_subset(before) || !weaker_rules(old, new).is_empty(), "not weaker: {change:?}");
        let (both, _) = stricter(&old.bindings, &new.bindings, 1);
        assert!(possible_corrections(&both.rules).is_subset(&(before & after)), "restored before {change:?}");
    }
    assert_eq!(all.iter().map(|(possible, _)| possible).collect::<BTreeSet<_>>().len(), lists.len());
}

/// The oracle cannot see rules that workers and nodes apply, and it accepts an order that reports each change.
#[test]
fn only_the_looser_direction_of_a_change_is_weaker() {
    let receipt = |more| format!("receipts: {{ pay: {{ approval: first, {more} }} }}");
    let webhook = |more| format!("inbound: {{ a: {{ secret: s, event: paid, run: /run, {more} }} }}");
    let limit = |fields| action(&format!("limits: {{ daily: {{ {fields} }} }}"));
    let none = String::new;
    // Two bindings, whether the second are weaker, and whether the first are.
    let rows = [
        (none(), tool("approval: first, required: true"), false, true),
        (none(), tool("hash_only: true"), true, true),
        (none(), "events: { paid: [id:hana, agent:bank] }".to_owned(), false, true),
        (none(), "gates: { pay: [{ needs: first }] }".to_owned(), false, true),
        (none(), "files: [order]".to_owned(), false, true),
        (none(), "key: country".to_owned(), false, true),
        (tool(""), tool("writes: true"), false, true),
        (tool("repeatable: true"), tool(""), false, true),
        (tool("calls: 2"), tool("calls: 1, required: true"), false, true),
        (tool("free: [a]"), tool("free: [b]"), true, true),
        (tool(""), tool("key_argument: account"), true, true),
        (tool(""), tool("success: { /id: { exists: true } }"), true, true),
        (none(), action(""), false, true),
        (tool("approval: first"), action(""), true, true),
        (action(""), action("").replace("first", "second"), true, true),
        (action("approval_if: { /a: { above: 100 } }"), action(""), false, true),
        (action("approval_if: { /a: { above: 100 } }"), action("approval_if: { /a: { at_least: 100 } }"), false, true),
        (action("approval_if: { /a: { above: 100 } }"), action("approval_if: { /a: { above: 99.5 } }"), false, true),
        (action("approval_if: { /a: { above: 100 } }"), action("approval_if: { /b: { above: 100 } }"), true, true),
        (action(""), action("require: { /a: { at_most: 5 } }"), false, true),
        (action("require: { /a: { at_most: 5 } }"), action("require: { /a: { below: 5 } }"), false, true),
        (action("reads_if: { /a: { equals: get } }"), action(""), false, true),
        (action("required: false"), action(""), false, true),
        (action("receipt: true"), action(""), false, true),
        (action("announce: false"), action(""), false, true),
        (tool(""), tool("announce: true"), false, true),
        (action(""), limit("once_for: /a"), false, true),
        (limit("once_for: /a"), limit("once_for: [/a, /b]"), true, true),
        (limit("once_for: /a"), limit("once_for: /a").replace("daily", "renamed"), true, true),
        (limit("at_most: 5, per: 1d"), limit("at_most: 4, per: 2d"), false, true),
        (limit("at_most: 5, per: 1d, unless_approved: true"), limit("at_most: 5, per: 1d"), false, true),
        (limit("at_most: 5, per: 1d"), limit("at_most: 5, per: 1d, when_full: wait"), false, false),
        (limit("at_most: 5, per: 1d"), limit("at_most: 5, per: 1d, sum: /a"), true, true),
        (limit("once_for: /a"), limit("once_for: /a, allowed_by: nobody"), false, true),
        (limit("once_for: /a"), limit("once_for: /a, allowed_by: group:g_a"), true, true),
        (limit("once_for: /a, allowed_by: group:g_a"), limit("once_for: /a, allowed_by: group:g_b"), true, true),
        (action(""), action("valid_for: 7d"), false, true),
        (action("valid_for: 7d"), action("valid_for: 1d"), false, true),
        (action("final_errors: true"), action(""), false, true),
        (action("repeatable: true"), action(""), false, true),
        (action(""), action("calls: 1"), false, true),
        (action(""), action("key_argument: key"), true, true),
        (action(""), action("show: { /a: { title: Fee } }"), true, true),
        (action(""), action("show: { /a: { kind: secret } }"), true, true),
        (action("show: { /a: { kind: time } }"), action("show: { /a: { kind: time_ms } }"), true, true),
        (action(""), action("show: { /a: { name: { from: inputs, id: id, text: name } } }"), true, true),
        (action(""), action("headline: Only look"), true, true),
        (action("correctable: [/a, /b]"), action("correctable: [/a]"), false, true),
        (receipt(""), receipt("tool: a/b"), false, true),
        (receipt("tool: a/c"), receipt("tool: a/b"), true, true),
        (webhook(""), webhook("test_deliveries: live"), true, true),
    ];
    let is_weaker = |old: &str, new: &str| !weaker_rules(&protected(old), &protected(new)).is_empty();
    let is_wrong = |(one, other, forth, back): &&(String, String, bool, bool)| {
        [is_weaker(one, other), is_weaker(other, one), is_weaker(other, other)] != [*forth, *back, false]
    };
    let wrong: Vec<_> = rows.iter().filter(is_wrong).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_restore_keeps_the_limits_of_both_and_the_restored_triggers() {
    let effect = "required: true, key_argument: k, success: { text: { contains: ok } }, hash_only: true";
    for (restored, later, both) in [
        (tool(effect), String::new(), tool(effect)),
        (tool("repeatable: true"), tool(effect), tool(effect)),
        (String::new(), tool("writes: false, repeatable: true"), tool("")),
        (String::new(), action("receipt: true"), action("")),
        (action("calls: 1"), String::new(), action("calls: 1")),
        (
            action("approval_if: { /a: { above: 100 } }, require: { /b: { equals: 1 } }"),
            action("approval_if: { /a: { above: 50 } }, calls: 2"),
            action("approval_if: { /a: { above: 50 } }, require: { /b: { equals: 1 } }, calls: 2"),
        ),
        (tool(""), action(""), "tools: { pay: {} }\ngates: { pay: [{ needs: first }] }".to_owned()),
        (tool("writes: false"), tool("calls: 1"), tool("calls: 1, writes: true")),
    ] {
        let (merged, _) = stricter(&protected(&restored).bindings, &protected(&later).bindings, 1);
        assert_eq!(merged, protected(&both).bindings, "{restored} and {later}");
    }
    let (_, changes) = stricter(&parse(EXAMPLE).unwrap().bindings, &Bindings::default(), 1);
    assert_eq!(
        changes,
        ["tools.check.erp/find.writes: removed, was false", "withdraw_at: removed, was [check, first_ok]"]
    );
}
