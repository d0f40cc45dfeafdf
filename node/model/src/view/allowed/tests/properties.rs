//! A view hides nothing.

use proptest::prelude::*;
use proptest::sample::select;
use quorate_proto::showing::ValueKind;
use serde_json::Value;

use super::*;
use crate::view::allowed::diff::Differ;
use crate::view::visible::visible;

/// Pieces that some view merges, drops or imitates.
const PIECES: [&str; 24] = [
    "a",
    "48",
    ". ",
    " ",
    "\u{a0}",
    "\t",
    "\n",
    "\r",
    "\u{202e}",
    "[U+202E]",
    "\\u202e",
    "\u{e0041}",
    "“",
    "”",
    "\"",
    ",",
    "<p>",
    "<a href=x>",
    "<!--",
    "&amp;",
    "@@",
    "-",
    "支",
    "[secret]",
];
const NAMES: [&str; 9] = ["a", "A", "a/0", "amount", "body", "sql", "patch", "old_text", "new_text"];

fn text() -> impl Strategy<Value = String> {
    prop::collection::vec(select(&PIECES[..]), 0..14).prop_map(|pieces| pieces.concat())
}

fn object(values: impl Strategy<Value = Value>) -> impl Strategy<Value = Value> {
    prop::collection::btree_map(select(&NAMES[..]), values, 0..5).prop_map(|fields| json!(fields))
}

fn arguments() -> impl Strategy<Value = Value> {
    let others = select(vec![json!(null), json!(true), json!(48), json!(-0.5), json!(u64::MAX)]);
    let leaf = prop_oneof![3 => text().prop_map(Value::from), 1 => others];
    object(leaf.prop_recursive(2, 8, 3, |inner| {
        prop_oneof![prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from), object(inner)]
    }))
}

/// The pointers to the values without parts.
fn leaves(value: &Value, pointer: &str) -> Vec<String> {
    let fields = value.as_object().into_iter().flatten().map(|(name, it)| (name.replace('/', "~1"), it));
    let items = value.as_array().into_iter().flatten().enumerate().map(|(index, it)| (index.to_string(), it));
    let found: Vec<_> = fields.chain(items).flat_map(|(name, it)| leaves(it, &format!("{pointer}/{name}"))).collect();
    if found.is_empty() && !pointer.is_empty() { vec![pointer.to_owned()] } else { found }
}

/// The secret `pin` is masked, as the shard does it.
fn shown(arguments: &Value, kind: ValueKind) -> Allowed {
    let show = json!({ "/a": { "kind": kind.as_str() }, "/amount": { "currency": "EUR" } });
    let mut actions = one(json!({ "arguments": arguments, "show": show, "secrets": ["/pin"] }));
    actions["actions"][0]["arguments"]["pin"] = "[secret]".into();
    view(&actions)
}

proptest! {
    /// The call can be read back from its view, so no other call has that view.
    #[test]
    fn calls_that_differ_never_have_the_same_full_view(mut arguments in arguments(), kind in select(ValueKind::ALL)) {
        let call = shown(&arguments, kind).calls.remove(0);
        arguments["pin"] = "[secret]".into();
        prop_assert_eq!(serde_json::from_str::<Value>(&visible(&call.exact)).unwrap(), arguments);
        prop_assert!(call.exact.chars().all(|c| c == ' ' || !c.is_whitespace()));
        let labels: BTreeSet<_> = call.arguments.iter().map(|row| &row.label).collect();
        prop_assert_eq!(labels.len(), call.arguments.len());
    }

    #[test]
    fn each_value_is_in_the_view_without_the_exact_values(arguments in arguments(), kind in select(ValueKind::ALL)) {
        for pointer in leaves(&arguments, "") {
            let mut other = arguments.clone();
            *other.pointer_mut(&pointer).unwrap() = "other words".into();
            prop_assert_eq!(shown(&other, kind).to_text().matches("other words").count(), 1, "{}", pointer);
        }
    }

    #[test]
    fn a_text_stays_inside_its_quotation_marks(to in text()) {
        let line = view(&one(json!({ "arguments": { "to": to }, "headline": "Pay {/to} now" }))).summary();
        let value = line.strip_prefix("Pay ").and_then(|rest| rest.strip_suffix(" now")).unwrap();
        let inner = value.strip_prefix('“').and_then(|rest| rest.strip_suffix('”'));
        let is_count = value.trim_start_matches(|c: char| c == '(' || c.is_ascii_digit()).starts_with(" line");
        prop_assert!(inner.map_or(is_count, |text| !text.contains(['“', '”', '"']) && visible(text) == text), "{}", line);
    }

    #[test]
    fn a_diff_has_both_texts_at_any_budget(old in text(), new in text(), steps_left in 0..600_usize) {
        let differ = || Differ { steps: diff::DIFF_STEPS_MAX - steps_left };
        let spans = differ().words(&old, &new);
        let lines = differ().lines(&old, &new);
        for (text, other) in [(&old, Change::Added), (&new, Change::Removed)] {
            let own = |spans: &[Span]| -> String {
                spans.iter().filter(|span| span.change != other).map(|span| span.text.as_str()).collect()
            };
            prop_assert_eq!(&own(&spans), text);
            let own_lines = lines.iter().filter(|line| line.change != other).map(|line| own(&line.spans));
            prop_assert_eq!(own_lines.collect::<Vec<_>>(), text.lines().collect::<Vec<_>>());
        }
    }
}
