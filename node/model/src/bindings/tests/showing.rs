//! `headline`, `correctable`, and the kinds and names in `show`.

use super::actions::{expect, read_with, rule};
use super::*;
use crate::view::instruction::in_utc;

#[test]
fn what_could_mislead_an_approver_or_reveal_a_secret_is_refused() {
    let secret = |more: &str| format!("show: {{ /keys/*/pin: {{ kind: secret }}, /card: {{ kind: secret }} }}, {more}");
    let name = |from: &str| format!("show: {{ /to: {{ name: {{ from: {from}, id: id, text: name }} }} }}");
    let rows = [
        ("headline: '{/note}: {/to}'".to_owned(), Err("needs words")),
        ("headline: {/note}".to_owned(), Err("must be a text in quotes")),
        ("headline: 'Pay {/to }'".to_owned(), Err("remove the space")),
        ("headline: 'Pay {/to'".to_owned(), Err("each pair of braces")),
        (format!("headline: {}", "a".repeat(201)), Err("1 to 200 characters")),
        ("headline: '{/amount} an {/to} zahlen'".to_owned(), Ok("")),
        (secret("headline: 'Set {/keys/0/pin}'"), Err("/keys/0/pin is a secret")),
        (secret("correctable: [/card/number]"), Err("/card/number is a secret")),
        (secret("correctable: [/cardholder, /keys/*/label]"), Ok("")),
        (secret("amount: { at: /card/sum, currency: EUR }"), Err("must see the amount")),
        ("amount: { at: /a, currency: EUR }, show: { /a: { kind: time } }".to_owned(), Err("always shown as money")),
        ("show: { /a: { name: Payee } }".to_owned(), Err("a label goes in title")),
        ("show: { /a: { kind: old_text }, /b/c: { kind: new_text } }".to_owned(), Ok("a diff needs")),
        ("show: { /a: { kind: old_text }, /b: { kind: new_text } }".to_owned(), Ok("")),
        ("correctable: [/to], require: { /to: { equals: DE } }".to_owned(), Ok("each correction is refused")),
        (name("inputs"), Ok("")),
        (name("inputs").replace("name:", "kind: secret, name:"), Err("would reveal this secret")),
        (name("steps.assess"), Err("assess does not come before assess")),
        (name("steps.asess"), Err("did you mean assess?")),
    ];
    expect(&rows.map(|(fields, expected)| ("[finance_ok, pay]", "finance_ok", rule(&fields), expected)));
}

#[test]
fn each_field_has_a_sentence() {
    let fields = "headline: 'Refund {/sum} to {/to}', correctable: [/sum], show: { /sum: { title: Total }, /pin: { kind: secret }, \
        /at: { kind: time }, /to: { name: { from: shop/find, id: id, text: name } } }";
    let tools = read_with("", "", &rule(fields)).unwrap().0.bindings.rules.controls.tools;
    let expected = [
        "Approvers read “Refund [Total] to [to]”.",
        "An approver can correct Total to any value that this rule allows.",
        "Approvers see at as a time.",
        "Approvers do not see pin, which is a secret.",
        "Approvers see to with its name from the answer of shop/find.",
    ];
    assert_eq!(sentences::action_lists(&tools, &in_utc)[0][2..], expected);
}
