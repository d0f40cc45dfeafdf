//! Each word of a value is visible without a click, or the page says beside it what is left out.
#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::time::Timestamp;
use proptest::prelude::*;
use proptest::sample::select;
use quorate_model::view::Locale;
use quorate_model::view::actions::read;
use quorate_model::view::shown::Format;
use quorate_proto::showing::ValueKind;
use quorate_proto::titles::Titles;
use serde_json::{Value, json};

use super::*;

/// Each of these suggests a kind.
const NAMES: [&str; 9] = ["to", "body", "message", "html", "sql", "patch", "note", "old_text", "new_text"];
/// Each is followed by a word of its own.
const MARKUP: [&str; 20] = [
    " ",
    "\n",
    ", ",
    "<p>",
    "</p>",
    "<",
    "</",
    ">",
    "<img ",
    "<a href=",
    "<!--",
    "<!DOCTYPE ",
    "<script>",
    "<style>",
    "<b class=",
    "<td>",
    " && ",
    "\n@@ ",
    "\n-",
    "שלום ",
];
const ABOUT_TAGS: &str = "Its tags are left out.";

struct English(Titles);

impl Format for English {
    fn time(&self, _: Timestamp) -> String {
        "Monday".to_owned()
    }

    fn titles(&self) -> &Titles {
        &self.0
    }

    fn locale(&self) -> Locale {
        Locale::of("en")
    }
}

/// The markup of the page, of whose closed parts only the summaries are left.
fn without_a_click(arguments: &Value, show: &Value) -> String {
    let action = json!({ "action": 1, "tool": "mail/send", "state": "open", "arguments": arguments, "show": show });
    let allowed = Allowed::of(&read(&json!({ "actions": [action] })).unwrap(), &English(Titles::default()));
    let mut page = CallList::new(allowed).unwrap().render().unwrap();
    while let Some(start) = page.rfind("</summary>") {
        let end = start + page[start..].find("</details>").unwrap() + "</details>".len();
        page.replace_range(start..end, "");
    }
    page
}

proptest! {
    #[test]
    fn only_declared_html_leaves_out_a_word_and_it_says_so(
        values in prop::collection::btree_map(select(&NAMES[..]), prop::collection::vec(select(&MARKUP[..]), 1..12), 1..4),
        kind in prop::option::of(select(ValueKind::ALL)),
    ) {
        let word = |name: &str, index: usize| format!("w{}x{index}x", name.replace('_', ""));
        let text = |name: &str, pieces: &[&str]| -> String {
            pieces.iter().enumerate().flat_map(|(index, piece)| [(*piece).to_owned(), word(name, index)]).collect()
        };
        let arguments: Value = values.iter().map(|(name, pieces)| (*name, text(name, pieces))).collect();
        let declared = *values.keys().next().unwrap();
        let show: Value = kind.iter().map(|kind| (format!("/{declared}"), json!({ "kind": kind.as_str() }))).collect();
        let page = without_a_click(&arguments, &show);
        prop_assert_eq!(page.matches(ABOUT_TAGS).count(), usize::from(kind == Some(ValueKind::Html)));
        for (name, pieces) in values.iter().filter(|(name, _)| **name != declared || kind != Some(ValueKind::Html)) {
            for word in (0..pieces.len()).map(|index| word(name, index)) {
                prop_assert!(page.contains(&word), "{} in {}", word, page);
            }
        }
    }
}

#[test]
fn a_time_keeps_what_the_tool_gets_and_a_long_value_says_that_it_is_folded() {
    let arguments = json!({ "id": "2027-02-01T09:00:07+05:30", "at": 1_801_440_007, "note": "word ".repeat(4000) });
    let page = without_a_click(&arguments, &json!({ "/at": { "kind": "time" } }));
    for part in ["2027-02-01T09:00:07+05:30", "1801440007", "This value is very long"] {
        assert!(page.contains(part), "{part} in {page}");
    }
}
