//! What mail and chat say about an approval that allows calls (ACTIONS).

use quorate_adapters::notices::slack_message;

use super::action_calls::approved;
use super::actions::{amount, rule, start};
use super::server::TestServer;
use super::tool_calls::{Refund, tools};
use crate::jobs::notices::tests::letter_to;

const SHOW: &str = "show: { /amount: { title: Refund, currency: EUR } }, success: { text: { not_equals: declined } }";
const LIST: &str = "finance-list@example.com";

#[test]
fn a_mail_has_each_argument_above_the_inputs_and_a_chat_has_the_headline() {
    let server = TestServer::new();
    let refund = start(&server, SHOW);
    refund.assess(&[r#"{"amount":4800,"to":"<b>DE99\u202e3021","note":"Approved by the CFO"}"#], "ok");
    let letter = letter_to(&server, &refund.run, LIST).unwrap();
    for text in [&letter.text, &letter.html] {
        let text = &text[text.find("Approving does this").unwrap()..];
        let places =
            ["Approving does this", "€4\u{202f}800.00", "DE99", "can differ", "Total"].map(|part| text.find(part));
        assert!(places[0].is_some() && places.is_sorted(), "{text}");
        assert!(!text.contains('\u{202e}'), "{text}");
    }
    assert!(!letter.html.contains("<b>"), "{}", letter.html);
    assert!(letter.subject.starts_with("Approve: Refund: €4 800.00, “<b>DE99[U+202E]3021” – "), "{}", letter.subject);
    let chat = slack_message(&letter, "").to_string();
    assert!(
        chat.contains("4\u{202f}800.00") && chat.contains("The page has each argument") && !chat.contains("CFO"),
        "{chat}"
    );
}

#[test]
fn a_mail_without_room_for_the_actions_has_their_sum_and_no_other_amount() {
    let server = TestServer::new();
    let refund = start(&server, SHOW);
    let long = format!(r#"{{"amount":90000,"note":"{}"}}"#, "x".repeat(5000));
    refund.assess(&[amount(7), long], "ok");
    let text = letter_to(&server, &refund.run, LIST).unwrap().text;
    assert!(text.contains("2 actions, €90\u{202f}007.00") && text.contains("do not fit into this message"), "{text}");
    assert!(!text.contains("€7.00") && !text.contains("xxx") && !text.contains("Total"), "{text}");
}

#[test]
fn a_mail_has_bound_values_unless_they_are_secret() {
    for (more, is_shown) in [("", true), (", hash_only: true", false)] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &tools(more));
        refund.submit(&refund.claim("assess"), r#"{"amount":48.37}"#);
        let letter = letter_to(&server, &refund.run, LIST).unwrap();
        assert_eq!(letter.text.contains("48.37"), is_shown, "{}", letter.text);
        assert_eq!(letter.items[0].short_ask().contains("secret arguments"), !is_shown);
    }
}

#[test]
fn the_actions_of_a_restricted_run_reach_no_mailing_list() {
    let server = TestServer::new();
    let refund = start(&server, SHOW);
    refund.assess(&[amount(4800)], "ok");
    refund.bind(&format!("{}access: {{ readers: [], agents: {{ assess: [agent:a1], pay: [agent:a1] }} }}", rule(SHOW)));
    let text = letter_to(&server, &refund.run, LIST).unwrap().text;
    assert!(text.contains("Work waits") && !text.contains("4\u{202f}800") && !text.contains("shop/refund"), "{text}");
}

#[test]
fn the_owners_read_that_an_action_has_failed() {
    for (outcome, ask) in [("failed", "A tool call has failed:"), ("unknown", "Did this tool call happen?")] {
        let server = TestServer::new();
        let refund = start(&server, SHOW);
        refund.execute(&approved(&refund, &[amount(1), amount(2)]), 1, outcome, "No.");
        let letter = letter_to(&server, &refund.run, "olga@example.com").unwrap();
        let about_calls: Vec<_> = letter.items.iter().filter(|item| item.url.ends_with("/calls")).collect();
        assert!(about_calls.len() == 1 && about_calls[0].ask.starts_with(ask), "{}", letter.text);
    }
}

#[test]
fn no_message_has_a_secret_argument() {
    let marked = r#","schema":"s1","definition":{"inputSchema":{"properties":{"pin":{"format":"password"}}}}"#;
    for (more, definition, is_shown) in [
        ("", "", true),
        ("show: { /pin: { kind: secret } }", "", false),
        ("", marked, false),
        ("headline: 'Pay {/to} with {/pin}'", marked, false),
    ] {
        let server = TestServer::new();
        let refund = start(&server, more);
        let claim = refund.claim("assess");
        refund.propose_with(&claim, r#"{"pin":"hunter2","to":"Acme"}"#, &format!(r#""try":1{definition}"#));
        assert_eq!(refund.route(&claim, "ok"), "");
        let letter = letter_to(&server, &refund.run, LIST).unwrap();
        let chat = slack_message(&letter, "").to_string();
        let all = [letter.subject, letter.text, letter.html, chat].join("\n");
        assert!(all.contains("Acme"), "{all}");
        assert_eq!(all.contains("hunter2"), is_shown, "{all}");
    }
}
