//! The list of calls as CSV (RFC 4180).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};

use crate::admin::{CallPage, ListedCall};
use crate::spreadsheet::{BYTE_ORDER_MARK, csv_cell, csv_rows, csv_value};

const FIRST_COLUMNS: [&str; 19] = [
    "time_utc",
    "tool",
    "outcome",
    "process",
    "run",
    "mode",
    "step",
    "call",
    "action",
    "key",
    "agent",
    "requester",
    "approvers",
    "same_person",
    "settled_by",
    "result",
    "reason",
    "arguments",
    "hashed",
];
/// Agents choose the names of arguments, so only the most frequent ones get a column of their own.
const ARGUMENT_COLUMNS_MAX: usize = 100;

pub fn csv(calls: &CallPage) -> String {
    let arguments: Vec<_> = calls.items.iter().map(ListedCall::argument_values).collect();
    let names = frequent_names(&arguments);
    let more_columns = names.iter().map(|name| csv_cell(&format!("arguments.{name}")));
    let header = FIRST_COLUMNS.into_iter().map(str::to_owned).chain(more_columns);
    let rows = calls.items.iter().zip(&arguments).map(|(call, values)| {
        let more = names.iter().map(|name| csv_value(name, values.get(name).unwrap_or(&Value::Null)));
        first_cells(calls, call).into_iter().chain(more)
    });
    [BYTE_ORDER_MARK, &csv_rows([header]), &csv_rows(rows)].concat()
}

/// Returns the most frequent argument names, in alphabetical order.
fn frequent_names(arguments: &[Object]) -> Vec<&str> {
    let mut counts = BTreeMap::<_, usize>::new();
    for (name, _) in arguments.iter().flat_map(Object::iter) {
        *counts.entry(name).or_default() += 1;
    }
    let mut names: Vec<_> = counts.keys().copied().collect();
    names.sort_by_key(|name| Reverse(counts[name]));
    names.truncate(ARGUMENT_COLUMNS_MAX);
    names.sort_unstable();
    names
}

fn first_cells(calls: &CallPage, call: &ListedCall) -> [String; FIRST_COLUMNS.len()] {
    let text = |text: &Option<String>| csv_cell(text.as_deref().unwrap_or_default());
    let number = |number: Option<u32>| number.map_or_default(|number| number.to_string());
    [
        call.at.split(['.', 'Z']).next().unwrap_or_default().replace('T', " "),
        csv_cell(&call.tool),
        call.outcome.clone(),
        csv_cell(&call.process),
        call.run.clone(),
        call.mode.as_deref().unwrap_or("live").to_owned(),
        csv_cell(&call.step),
        number(call.call),
        number(call.action),
        text(&call.key),
        csv_cell(&call.agent),
        csv_cell(calls.name(&call.requester)),
        csv_cell(&calls.approvers(call)),
        call.same_person.to_string(),
        csv_cell(calls.name(call.reconciled_by.as_deref().unwrap_or_default())),
        text(&call.result),
        text(&call.reason),
        csv_cell(call.arguments.get()),
        csv_cell(&call.hashed.keys().map(String::as_str).collect::<Vec<_>>().join(", ")),
    ]
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn file(arguments: &[String]) -> String {
        let call = |arguments| {
            let fields =
                r#""at":"2027-03-01T09:30:00.250Z","run":"r_1","process":"p","step":"pay","tool":"@a/b","agent":"=1""#;
            serde_json::from_str(&format!(r#"{{{fields},"requester":"u1","outcome":"done","arguments":{arguments}}}"#))
        };
        let items = arguments.iter().map(call).collect::<Result<_, _>>().unwrap();
        csv(&CallPage { items, next: None, people: [("u1".to_owned(), "Mira".to_owned())].into() })
    }

    #[test]
    fn amounts_are_numbers_and_no_text_is_a_formula() {
        let text = file(&[r#"{"amount":-48.50,"card":1234567890123456,"to":"=cmd"}"#.to_owned()]);
        let [header, line] = text.lines().collect::<Vec<_>>()[..] else { panic!("{text}") };
        assert!(header.ends_with("hashed,arguments.amount,arguments.card,arguments.to"), "{header}");
        assert!(line.starts_with("2027-03-01 09:30:00,'@a/b,done,p,r_1,live,pay,,,,'=1,Mira,,false,"), "{line}");
        assert!(line.ends_with(",-48.50,'1234567890123456,'=cmd"), "{line}");
    }

    #[test]
    fn rare_arguments_do_not_displace_frequent_ones() {
        let calls: Vec<_> = (0..2 * ARGUMENT_COLUMNS_MAX).map(|n| format!(r#"{{"a{n}":1,"total":2}}"#)).collect();
        let text = file(&calls);
        let header = text.lines().next().unwrap();
        assert_eq!(header.split(',').count(), FIRST_COLUMNS.len() + ARGUMENT_COLUMNS_MAX);
        assert!(header.ends_with(",arguments.total"));
    }
}
