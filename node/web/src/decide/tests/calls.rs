//! People settle tool calls, and see what a return or a rework does with them.

use quorate_proto::Grant;

use super::people::assert_has;
use super::*;
use crate::test_support::api::{value, wait};

const PROCESS: &str = "---
name: payout
description: d
inputs: { payee: string }
steps:
  - { id: pay, agent: Transfer the money. }
  - { id: check, approve: Paid?, person: finance-approver, on_reject: pay }
  - { id: done, finish: paid }
---
";
const RULE: &str = "tools: { pay: { bank/pay: { calls: 1 } } }\n";
const ARGUMENTS: &str = r#"{"amount":1.234567890123456789,"to":"<b>[x](https://a.example)\u202e"}"#;

/// A run whose owners are kim and lea.
struct Payout {
    site: Site,
    run: String,
    token: String,
}

impl Payout {
    fn claimed(bindings: &str) -> Self {
        let site = Site::new(None);
        site.server.publish(PROCESS);
        site.bind("payout", &format!("access: {{ owners: [kim@example.com, lea@example.com] }}\n{bindings}"));
        let run = site.start("payout", r#"{"payee":"Northwind"}"#);
        let mut payout = Self { site, run, token: String::new() };
        payout.claim();
        payout
    }

    fn call(&self, tool: &str, fields: &str) -> Value {
        let mut agent = caller("a1");
        agent.grant(Grant::Journal);
        let arguments = format!(r#"{{{fields},"requestId":"{}"}}"#, uuid::Uuid::new_v4());
        let answer = value(&wait(self.site.server.api.call(&agent, tool, arguments)).unwrap());
        at(&answer, "data").unwrap_or_else(|| panic!("{answer}")).clone()
    }

    fn claim(&mut self) {
        self.token = text(&self.call("claim", &format!(r#""runId":"{}","stepId":"pay""#, self.run)), "token");
    }

    fn work(&self, tool: &str, fields: &str) -> Value {
        self.call(tool, &format!(r#""token":"{}",{fields}"#, self.token))
    }

    fn begin(&self, arguments: &str) -> Value {
        self.work("quorate_begin_call", &format!(r#""tool":"bank/pay","arguments":{arguments},"try":1"#))
    }

    fn end(&self, call: u32, outcome: &str) {
        self.work("quorate_end_call", &format!(r#""call":{call},"outcome":"{outcome}","result":"P-1""#));
    }

    fn submit(&self) {
        self.work("submit", r#""output":{},"summary":"Paid.""#);
    }

    fn page(&self, who: &str, below: &str) -> String {
        self.site.page(&caller(who), &format!("/runs/{}{below}", self.run))
    }

    fn item(&self, who: &str) -> String {
        self.site.page(&caller(who), &self.site.item(&self.run))
    }

    /// About the first call. Returns the page that follows.
    fn answer(&self, who: &str, answer: &str, note: &str) -> String {
        let fields = [("request", "r"), ("step", "pay"), ("call", "1"), ("answer", answer), ("note", note)];
        let sent = self.site.post(&caller(who), &format!("/runs/{}/calls", self.run), &fields);
        if sent.status == StatusCode::SEE_OTHER { self.site.page(&caller(who), sent.location()) } else { sent.html() }
    }
}

#[test]
fn an_owner_sees_an_unknown_call_and_one_answer_moves_the_run_on() {
    let mut payout = Payout::claimed(RULE);
    let key = text(&payout.begin(ARGUMENTS), "key");
    payout.site.server.advance(60);
    let link = format!("/runs/{}/calls", payout.run);
    for list in ["/", "/stuck"] {
        assert_has(&payout.site.page(&caller("kim"), list), &[&link, "bank/pay, call 1", r#"class="count">1<"#]);
    }
    assert!(!payout.site.page(&caller("fin"), "/").contains(&link));

    let page = payout.item("kim");
    assert_has(&page, &[&key, "1.234567890123456789", r"\u{202e}", ">It happened<", ">It did not happen: retry it<"]);
    assert!(!page.contains("Transfer the money") && !page.contains("<b>[") && !page.contains("href=\"https://a."));
    let page = payout.item("fin");
    assert!(page.contains("The owners: kim@example.com, lea@example.com") && !page.contains(">It happened<"));
    assert_has(&payout.answer("fin", "happened", "T-9"), &["Only human operators and the owners"]);
    assert_has(&payout.answer("kim", "happened", " "), &["Your answer was not recorded", "its reference"]);
    let long = "x".repeat(1001);
    assert_has(&payout.answer("kim", "happened", &long), &["Shorten it", &long]);

    for _double_click in 0..2 {
        assert_has(&payout.answer("kim", "happened", "T-9"), &["The agents go on with the step"]);
    }
    assert_has(&payout.answer("lea", "not_happened", ""), &["Your answer was not recorded", "T-9"]);
    payout.claim();
    assert_eq!(text(&payout.begin(ARGUMENTS), "recorded.result"), "T-9");
    payout.submit();
    let story = payout.page("mira", "");
    assert_has(&story, &["It happened: call 1, of bank/pay", "T-9", "got the recorded result of call 1"]);
    assert!(!story.contains("Possibly done twice") && !story.contains("The call was not executed"), "{story}");
    payout.site.server.advance(1);
    assert_has(&payout.site.page(&caller("olga"), "/audit"), &["reconciled a tool call in"]);
}

#[test]
fn a_failed_call_leads_its_escalation_and_is_made_again_with_its_key() {
    let mut payout = Payout::claimed(RULE);
    let key = text(&payout.begin(ARGUMENTS), "key");
    payout.end(1, "failed");
    payout.work("escalate", r#""note":"The bank refuses.""#);
    assert_has(&payout.item("olga"), &["Did this call happen?", "It failed.", "The bank refuses.", "?choices=all"]);
    let choices = payout.site.page(&caller("olga"), &(payout.site.item(&payout.run) + "?choices=all"));
    assert_has(&choices, &["Asked of the agent", "Return it", "It is not executed again"]);
    payout.answer("kim", "not_happened", "");
    payout.claim();
    let again = payout.begin(ARGUMENTS);
    assert!(text(&again, "key") == key && at(&again, "recorded").is_none(), "{again}");
}

#[test]
fn a_return_and_a_rework_say_which_calls_are_made_again() {
    for (bindings, told) in [("", "It is executed again."), (RULE, "The agent gets its recorded result.")] {
        let [escalated, submitted] = [(); 2].map(|()| Payout::claimed(bindings));
        for payout in [&escalated, &submitted] {
            payout.begin(ARGUMENTS);
            payout.end(1, "done");
        }
        escalated.work("escalate", r#""note":"Help.""#);
        assert_has(&escalated.item("olga"), &["If you return it", told]);
        submitted.submit();
        assert_has(&submitted.item("fin"), &["If you reject it", told]);
    }
}

#[test]
fn a_finished_call_asks_for_no_answer() {
    let payout = Payout::claimed(RULE);
    payout.begin(ARGUMENTS);
    payout.end(1, "done");
    let page = payout.page("mira", "/calls");
    assert!(page.contains("The tool has answered.") && !page.contains("can answer"), "{page}");
}

#[test]
fn a_second_effect_can_need_two_owners() {
    let mut payout = Payout::claimed(&format!("{RULE}second_person: true"));
    let key = text(&payout.begin(ARGUMENTS), "key");
    payout.end(1, "done");
    payout.work("escalate", r#""note":"It bounced.""#);
    assert_has(&payout.answer("kim", "again", "Bounced."), &["until another owner", "has asked for a second effect"]);
    assert_has(&payout.answer("kim", "again", "Really."), &["Two different people"]);
    assert_has(&payout.answer("lea", "again", "Agreed."), &["The agents go on"]);
    payout.claim();
    assert_ne!(text(&payout.begin(ARGUMENTS), "key"), key);
}

#[test]
fn the_story_says_only_what_is_known_of_a_call() {
    let success = "tools: { pay: { bank/pay: { success: { text: { equals: P-1 } } } } }";
    for (bindings, outcome, told) in [
        (RULE, "done", "→ answered: P-1"),
        (success, "done", "→ done: P-1"),
        (RULE, "not_made", "→ not executed"),
        (RULE, "not_made", "The call was not executed"),
    ] {
        let payout = Payout::claimed(bindings);
        payout.begin(ARGUMENTS);
        payout.end(1, outcome);
        payout.submit();
        assert_has(&payout.page("mira", ""), &[told]);
        assert_has(&payout.item("fin"), &[told]);
    }
}

#[test]
fn the_mark_and_the_story_agree_on_what_was_possibly_done_twice() {
    for (first, second, is_late, is_marked) in [
        ("not_made", ARGUMENTS, false, false),
        ("done", ARGUMENTS, false, false),
        ("done", r#"{"amount":2}"#, false, true),
        ("unknown", ARGUMENTS, false, false),
        ("unknown", ARGUMENTS, true, true),
    ] {
        let mut payout = Payout::claimed("");
        payout.begin(ARGUMENTS);
        if first != "unknown" {
            payout.end(1, first);
        }
        payout.site.server.advance(60);
        if first == "unknown" {
            payout.answer("kim", "not_happened", "");
        }
        payout.claim();
        if at(&payout.begin(second), "recorded").is_none() {
            payout.end(2, "done");
        }
        payout.submit();
        if is_late {
            payout.end(1, "done");
        }
        let marks = payout.page("mira", "").matches("Possibly done twice").count();
        assert_eq!(marks, if is_marked { 3 } else { 0 }, "{first} {second} {is_late}");
    }
}

#[test]
fn the_story_names_a_receipt() {
    let site = Site::new(None);
    site.server
        .publish(&PROCESS.replace("steps:\n", "steps:\n  - { id: ok, approve: Pay?, person: finance-approver }\n"));
    site.bind("payout", "receipts: { pay: { approval: ok } }");
    let run = site.start("payout", r#"{"payee":"Northwind"}"#);
    let view = site.run(&run);
    let [item, snapshot] = ["id", "snapshot"].map(|field| text(&view, &format!("workItems.0.{field}")));
    let about = format!(r#""runId":"{run}","workItemId":"{item}","snapshot":"{snapshot}""#);
    site.server.ok("fin", "decide", &format!(r#"{{{about},"decision":"approved","requestId":"ok"}}"#));
    let mut payout = Payout { site, run, token: String::new() };
    payout.claim();
    payout.submit();
    assert_has(&payout.page("mira", ""), &["Receipt issued", "valid until"]);
}
