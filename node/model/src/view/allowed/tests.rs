#![expect(clippy::unwrap_used, reason = "tests")]

mod cost;
mod properties;
mod sentences;
mod values;

use agentprocess::time::Timestamp;
use quorate_proto::titles::Titles;
use serde_json::json;

use super::*;
use crate::view::Locale;
use crate::view::actions::read;
use crate::view::shown::Format;

struct English(Titles);

impl Format for English {
    fn time(&self, at: Timestamp) -> String {
        at.to_string()
    }

    fn titles(&self) -> &Titles {
        &self.0
    }

    fn locale(&self) -> Locale {
        Locale::of("en")
    }
}

const EUROS: &str = r#"{"/amount":{"title":"Refund","currency":"EUR"}}"#;
const CENTS: &str = r#"{"/amount":{"title":"Refund","currency":"/currency","minor_units":true}}"#;

fn action(number: usize, arguments: &str, show: &str) -> String {
    let steps = r#""proposedIn":"assess","madeIn":"pay","state":"open""#;
    format!(r#"{{"action":{number},"tool":"shop/refund",{steps},"arguments":{arguments},"show":{show}}}"#)
}

fn allowed(fields: &str) -> Allowed {
    let units = [("payable".to_owned(), "EUR".to_owned())].into();
    Allowed::of(&read(&format!("{{{fields}}}")).unwrap(), &English(Titles { units, ..Titles::default() }))
}

/// One open action of `shop/refund`, with these fields.
fn one(mut fields: serde_json::Value) -> serde_json::Value {
    fields["action"] = 1.into();
    fields["tool"] = "shop/refund".into();
    fields["state"] = "open".into();
    json!({ "actions": [fields] })
}

fn view(actions: &serde_json::Value) -> Allowed {
    Allowed::of(&read(actions).unwrap(), &English(Titles::default()))
}

#[test]
fn an_action_that_does_not_fit_its_view_is_an_error_and_no_empty_call() {
    let error = read(&one(json!({ "arguments": "amount=4800" }))).unwrap_err();
    assert_eq!(error.to_string(), "field `actions.arguments` is not an object");
}

/// Such as `[-10-]{+100+} percent`.
fn marked(spans: &[Span]) -> String {
    let text = |Span { change, text }: &Span| match change {
        Change::Same => text.clone(),
        Change::Removed => format!("[-{text}-]"),
        Change::Added => format!("{{+{text}+}}"),
    };
    spans.iter().map(text).collect()
}

fn list<T: AsRef<str>>(arguments: &[T], show: &str) -> String {
    let actions = arguments.iter().enumerate().map(|(index, it)| action(index + 1, it.as_ref(), show));
    format!(r#""actions":[{}]"#, actions.collect::<Vec<_>>().join(","))
}

#[test]
fn each_value_has_a_row_that_no_other_value_has() {
    let arguments = r#"{"a":{"b":[1.5,{}],"c":[]},"a.b":"48","n":48,"e":"","z":null,"t":true,"x\u202e/":"1\u202e2\nn: 7\u001b",
        "id":{"$result":{"action":1,"pointer":"/id"}},"amount":0.123456789012345678}"#;
    let allowed = allowed(&list(&[arguments], EUROS));
    let expected = r#"Approving does this: Refund: €0.123456789012345678, “48”

Action 1: shop/refund
  Refund (amount): €0.123456789012345678
  "a.b": “48”
  n: 48
  e: empty text
  z: null
  t: true
  id: the field /id of the result of action 1
  a.b:
    | • 1.5
    | • empty object
  a.c: empty list
  "x[U+202E]/": (All 2 lines)
    | 1[U+202E]2
    | n: 7[U+001B]"#;
    assert_eq!(allowed.to_text(), expected);
    assert_eq!(allowed.calls[0].arguments[9].pointer, "/x[U+202E]~1");
    assert_eq!(allowed.calls[0].arguments[7].pointer, "/a/b");
}

#[test]
fn a_summary_never_shows_a_part_as_the_whole() {
    let money = |amount: &str, currency: &str| format!(r#"{{"amount":{amount},"currency":"{currency}"}}"#);
    for (arguments, summary) in [
        (vec![money("480000", "eur")], "Refund: €4,800.00"),
        (vec![money("4800", "JPY")], "Refund: JPY 4800"),
        (vec![money("1500", "KWD")], "Refund: KWD 1.50"),
        (vec![money(r#""4850""#, "EUR")], "Refund: €48.50"),
        (vec![money("1", "euros")], "Refund: an unknown amount"),
        (vec!["{}".to_owned()], "Refund: an unknown amount"),
        (vec![money("4000", "EUR"); 3], "Refund: 3 actions, €120.00"),
        (vec![money("100", "EUR"), money("200", "USD")], "Refund: 2 actions, €1.00 and USD 2.00"),
        (vec![money("4800", "EUR"), money("-4750", "EUR")], "Refund: 2 actions, €48.00 and -€47.50 (negative)"),
        (vec![money("100", "EUR"), money("[9]", "EUR")], "Refund: 2 actions, €1.00 and 1 value that cannot be added"),
        (vec![money("100", "EUR"), money("1e40", "EUR")], "Refund: 2 actions, €1.00 and 1 value that cannot be added"),
    ] {
        assert_eq!(allowed(&list(&arguments, CENTS)).summary().replace('\u{a0}', " "), summary);
    }
    let mail = action(2, r#"{"to":"a"}"#, "{}").replace("shop/refund", "mail/send");
    let both = allowed(&format!(r#""actions":[{},{mail}]"#, action(1, r#"{"amount":5}"#, EUROS)));
    assert_eq!(both.summary(), "2 actions: Send; Refund, €5.00");
    assert_eq!(allowed(r#""tooLarge":700"#).summary(), "700 actions");
    assert_eq!(allowed(r#""expectsActions":true"#).summary(), "No action is proposed");
    assert!(allowed("").is_empty() && !allowed(r#""tooLarge":0"#).is_empty());
}

#[test]
fn lines_have_a_sum_for_each_currency_that_is_not_added_to_their_total() {
    let show = r#"{"/lines/*/value":{"currency":"/lines/*/code"},"/total":{"currency":"EUR"}}"#;
    let lines = r#"{"note":"n","lines":[{"code":"EUR","value":"1.50"},{"code":"GBP","value":2},{"code":"EUR","value":3}],"total":9}"#;
    let allowed = allowed(&list(&[lines], show));
    assert_eq!(allowed.sums.lines(), [("Total lines/*/value".to_owned(), "€4.50 and £2.00".to_owned())]);
    assert_eq!(allowed.summary(), "Refund: total €9.00, lines/*/value €4.50 and £2.00");
    assert!(allowed.to_text().contains("€9.00\n  lines[0].value: €1.50, sent as \"1.50\"\n  lines[0].code: “EUR”"));
}

#[test]
fn a_rework_shows_what_changed_and_sums_only_what_is_still_made() {
    let new = |number, arguments| action(number, arguments, EUROS).replace(r#""state""#, r#""isNew":true,"state""#);
    let done = action(1, r#"{"amount":1000}"#, EUROS).replace(r#""open""#, r#""done","call":1"#);
    let actions = [done, action(2, r#"{"amount":2}"#, EUROS), new(5, r#"{"amount":40,"to":"B","fast":true}"#)];
    let replaced =
        [action(3, r#"{"amount":7,"to":"A"}"#, EUROS), action(4, r#"{"amount":48,"to":"B","note":"n"}"#, EUROS)];
    let allowed =
        allowed(&format!(r#""isAgain":true,"actions":[{}],"replaced":[{}]"#, actions.join(","), replaced.join(",")));
    let text = allowed.to_text();
    for part in [
        "Total Refund: €42.00",
        "Action 1: shop/refund (already executed)",
        "Action 2: shop/refund (as before)",
        "(changed)\n  Refund (amount): €48.00 → €40.00\n  to: “B”\n  fast: not given → true\n  note: “n” → not given",
        "No longer proposed:\n\nAction 3: shop/refund (removed)",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert_eq!(allowed.summary(), "Refund: 2 actions, €42.00");
}

#[test]
fn a_reason_has_amounts_unless_it_adds_currencies() {
    let reason = r#""reasons":[{"text":"raw","tool":"shop/refund","pointer":"/amount","relation":"above","limit":10000,
        "value":12000,"count":2,"isKnown":true}]"#;
    for (second, text) in [
        ("EUR", "The sum of Refund is €120.00, which is above €100.00."),
        ("USD", "The values of Refund, in several currencies, are above the limit of the rule."),
    ] {
        let calls = ["eur", second].map(|code| format!(r#"{{"amount":6000,"currency":"{code}"}}"#));
        let allowed = allowed(&format!("{},{reason}", list(&calls, CENTS)));
        assert_eq!(allowed.reasons(&["raw".to_owned(), "Of a gate.".to_owned()]), [text, "Of a gate."]);
    }
}

#[test]
fn a_bound_call_has_the_units_of_its_data_and_says_what_the_agent_chooses() {
    let call = |count: &str| {
        let paths =
            r#""paths":{"amount":"steps.assess.output.payable","to":"inputs.iban"},"arguments":{"amount":4800}"#;
        format!(r#"{{"step":"pay","tool":"bank/pay",{paths},"free":["note"],"count":{count},"secret":false}}"#)
    };
    let five = allowed(&format!(r#""calls":[{}]"#, call("5")));
    assert_eq!(five.summary(), "bank/pay: €4,800.00, without to, up to 5 times, the agent chooses note");
    for part in ["Total Payable: €24,000.00", "Payable (amount): €4,800.00", "inputs.iban, which the run lacks"] {
        assert!(five.to_text().contains(part), "{part}");
    }
    let summary = allowed(&format!(r#""calls":[{},{}]"#, call("1"), call("null"))).summary();
    assert_eq!(summary, "bank/pay: 2 calls, €4,800.00 and 1 value that cannot be added; the agent has further choices");
}

#[test]
fn long_names_above_many_values_do_not_multiply() {
    let arguments = format!(r#"{{"{}":[{}7],"amount":48}}"#, "k".repeat(30_000), "0,".repeat(15_000));
    let allowed = allowed(&list(&[&arguments, &arguments], EUROS));
    let text = allowed.to_text();
    assert!(text.len() < 3 * arguments.len() && text.matches(&arguments).count() == 2);
    assert_eq!(allowed.summary(), "Refund: 2 actions, €96.00");
}

#[test]
fn a_doubtful_amount_is_shown_as_the_tool_gets_it() {
    for (arguments, show, row, warning) in [
        (r#"{"amount":4800,"currency":"KWD"}"#, EUROS, "4800", "is in another currency than EUR"),
        (r#"{"amount":"4.800"}"#, EUROS, "“4.800”", "could also separate thousands"),
        (r#"{"amount":4500000,"currency":"mga"}"#, CENTS, "4500000", "minor units of MGA"),
    ] {
        let allowed = allowed(&list(&[arguments], show));
        let text = allowed.to_text();
        assert_eq!(allowed.calls[0].arguments[0].value, row);
        assert!(text.contains(warning) && !text.contains('€'), "{text}");
        assert_eq!(allowed.summary(), "Refund: an unknown amount");
    }
}

#[test]
fn a_declared_amount_has_the_decimals_of_its_tool() {
    let declared = r#"{},"amount":{"at":"/amount","currency":"/in","minor_units":true,"decimals":{"ISK":2,"MGA":0}}"#;
    let calls = ["isk", "mga"].map(|code| format!(r#"{{"amount":4500000,"in":"{code}"}}"#));
    let summary = allowed(&list(&calls, declared)).summary().replace(['\u{a0}', '\u{202f}'], " ");
    assert_eq!(summary, "Refund: 2 actions, ISK 45 000 and MGA 4,500,000.00");
}

#[test]
fn findings_of_limits_say_what_approving_does() {
    let limits = r#""limits":[
        {"action":1,"limit":"invoice","state":"repeated","then":"allowed","firstAt":"2026-12-14T09:00:00Z","seen":"a"},
        {"action":2,"limit":"invoice","state":"repeated","then":"second_person","sameAs":1,"seen":"b"},
        {"action":2,"limit":"day","state":"full","then":"refused","period":"1d","currency":"EUR","atMost":"9","added":"5"},
        {"action":2,"limit":"month","state":"of_a_later_release"}]"#;
    let with = |show| allowed(&format!("{},{limits}", list(&[r#"{"amount":5}"#; 2], show)));
    let text = with(EUROS).to_text();
    for part in [
        "Action 1: Paid before, on 2026-12-14",
        "Action 2: Proposed twice. It is a duplicate of action 1.",
        "allows €9.00 in 1 day. It adds €5.00. Your approval does not override this limit",
        "“month” cannot be checked now",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert_eq!(with(EUROS).limits.seen().unwrap(), "a,b");
    assert_eq!(with("{}").limits.mark(), Some("Done before"));
}
