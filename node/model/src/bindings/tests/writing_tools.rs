//! What owners are told about the tools that can write.

use super::play::{PAYMENT, possible_payments};
use super::*;
use crate::view::instruction::in_utc;

#[test]
fn each_way_to_write_names_its_approvers() {
    let process = Document::read(PAYMENT.as_bytes()).unwrap().process;
    let action = |more| format!("actions: {{ bank/pay: {{ approval: first, {more} }} }}");
    for (file, expected, is_unapproved) in [
        ("{}".to_owned(), "No rule limits the tools of Sort and Pay.", true),
        ("gates: { pay: [{ needs: first }] }".to_owned(), "No rule limits the tools of Sort and Pay.", true),
        ("tools: { sort: { bank/pay: {} } }".to_owned(), "Sort can write with bank/pay, and nobody approves", true),
        ("tools: { pay: { bank/pay: { approval: first } } }".to_owned(), "but the agent chooses its values", false),
        (action(""), "Each call needs First (Lead).", false),
        (action("approval_if: { /amount: { above: 100 } }"), "is above 100. For other calls, nobody", false),
    ] {
        let rules = payment(&file).unwrap().0.bindings.rules;
        let found = WritingTools::of(&process, &rules.controls, &in_utc);
        assert_eq!(!found.unapproved.is_empty(), is_unapproved, "{file}");
        assert_eq!(possible_payments(&rules).iter().any(|it| it.starts_with("at once")), is_unapproved, "{file}");
        let said: Vec<_> = found.tools.into_iter().flat_map(|tool| tool.approvers).chain(found.unapproved).collect();
        assert!(said.join(" ").contains(expected), "{file}: {said:?}");
    }
    let reading = payment("tools: { sort: { bank/list: { writes: false } } }").unwrap().0.bindings.rules.controls;
    let found = WritingTools::of(&process, &reading, &in_utc);
    assert!(found.tools.is_empty() && found.unapproved.is_empty() && found.is_complete);
}
