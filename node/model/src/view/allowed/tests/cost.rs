//! The cost of large diffs and of many actions.

use super::*;
use crate::view::allowed::diff::DIFF_STEPS_MAX;

const VALUE_BYTES: usize = 64 << 10;

/// Pieces of this width, of only eight kinds in a random order. No diff finds a cheap alignment of two such texts.
fn shuffled(mut seed: u64, bytes: usize, width: usize, end: char) -> String {
    let piece = |_| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        format!("{:0>digits$}{end}", seed >> 61, digits = width - 1)
    };
    (0..bytes / width).map(piece).collect()
}

fn repeated(count: usize, arguments: &serde_json::Value) -> Actions {
    let action =
        one(json!({ "arguments": arguments, "show": { "/amount": { "currency": "EUR" } } }))["actions"][0].take();
    read(&json!({ "actions": vec![action; count] })).unwrap()
}

fn two_changes() -> Actions {
    let text = |word| format!("{word}\n{}{word}\n", shuffled(1, VALUE_BYTES, 32, '\n'));
    repeated(1, &json!({ "old_text": text("old"), "new_text": text("new") }))
}

fn cases() -> [(&'static str, Actions); 6] {
    let edits = |count, bytes, width, end| {
        repeated(
            count,
            &json!({ "old_text": shuffled(1, bytes, width, end), "new_text": shuffled(2, bytes, width, end) }),
        )
    };
    [
        ("64 KiB, two changed lines", two_changes()),
        ("64 KiB, 2,400 shuffled lines", edits(1, VALUE_BYTES, 27, '\n')),
        ("64 KiB, 32,000 shuffled lines", edits(1, VALUE_BYTES, 2, '\n')),
        ("64 KiB, 32,000 shuffled words", edits(1, VALUE_BYTES, 2, ' ')),
        ("1,000 edits of 250 shuffled words", edits(1000, 500, 2, ' ')),
        ("1,000 payments", repeated(1000, &json!({ "amount": 48, "to": "DE02", "order": "A-17" }))),
    ]
}

fn steps(actions: &Actions) -> usize {
    let format = English(Titles::default());
    let mut builder = Builder::new(actions, &format);
    assert!(actions.actions.iter().all(|action| builder.action(action).has_rows()));
    builder.budget.differ.steps
}

#[test]
fn all_diffs_of_a_view_share_one_bound() {
    for (name, actions) in cases() {
        assert!(steps(&actions) <= DIFF_STEPS_MAX, "{name}");
    }
    let allowed = Allowed::of(&two_changes(), &English(Titles::default()));
    assert_eq!(allowed.calls[0].arguments[0].extent(), "2 lines removed, 2 added");
}

#[test]
#[ignore = "a benchmark: make bench NAME=views"]
fn bench_views() {
    for (name, actions) in cases() {
        let measure = |_| {
            let start = std::time::Instant::now();
            std::hint::black_box(Allowed::of(&actions, &English(Titles::default())));
            start.elapsed()
        };
        println!("{name}: {} steps, {:.1?} at best", steps(&actions), (0..3).map(measure).min().unwrap());
    }
}
