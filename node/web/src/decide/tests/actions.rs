//! People see the calls that they approve, in each place where they can approve (ACTIONS).

use agentprocess::Document;
use quorate_model::bindings::{BindingsFile, Context, read};
use quorate_proto::catalog::{CatalogCommand, SetBindings};
use quorate_proto::{Caller, Grant};

use super::people::assert_has;
use super::*;
use crate::browser::unescape;
use crate::test_support::api::{value, wait};

pub(super) const PROCESS: &str = "---
name: payout
description: d
inputs: { invoice: string, amount: number }
steps:
  - { id: assess, agent: Assess it., output: { payable: { type: number, optional: true }, iban: { type: string, optional: true }, lines: { type: list, optional: true } } }
  - { id: ok, approve: Pay this invoice?, person: finance-approver, on_reject: assess }
  - { id: pay, agent: Pay it. }
  - { id: book, agent: Book it. }
  - { id: done, finish: paid }
---
";
const ACTIONS: &str = "actions: { bank/pay: { proposed_in: assess, approval: ok, made_in: pay,
  success: { text: { not_equals: declined } }, show: {
  /amount: { title: Payment, currency: EUR, minor_units: true }, /lines/*/amount: { currency: /lines/*/currency } } } }";
pub(super) const ONE_AMOUNT: &str = "actions: { bank/pay: { proposed_in: assess, approval: ok, made_in: pay,
  success: { text: { not_equals: declined } },
  approval_if: { /amount: { above: 10000 } }, show: { /amount: { title: Payment, currency: EUR, minor_units: true } } } }";
const BOUND: &str =
    "{ bank/pay: { approval: ok, arguments: { amount: steps.assess.output.payable, to: steps.assess.output.iban } } }";
const UNITS: &str = "units: { amount: EUR, payable: EUR }";
pub(super) const TABLE: &str = "/approvals?process=payout&step=ok";

pub(super) struct Payouts(pub(super) Site);

impl Payouts {
    pub(super) fn new(bindings: &str) -> Self {
        let site = Site::new(None);
        site.server.publish(PROCESS);
        site.bind("payout", &format!("{UNITS}\n{bindings}"));
        Self(site)
    }

    /// Stores the bindings without the page, which refuses new bound arguments.
    fn stored(bindings: &str) -> Self {
        let site = Site::new(None);
        site.server.publish(PROCESS);
        let process = Document::read(PROCESS.as_bytes()).unwrap().process;
        let text = quorate_testing::bindings::opened(&format!("{UNITS}\n{bindings}"));
        let (file, _) = read(text.as_bytes(), &Context::offline(&process, &BindingsFile::default())).unwrap();
        let set = SetBindings {
            org: "demo".to_owned(),
            process: "payout".to_owned(),
            bindings: file.bindings,
            ..SetBindings::default()
        };
        site.server.catalog(CatalogCommand::SetBindings(Box::new(set)));
        Self(site)
    }

    pub(super) fn answer(&self, tool: &str, fields: &str) -> Value {
        let mut agent = caller("a1");
        agent.grant(Grant::Journal);
        agent.grant(Grant::Actions);
        let arguments = format!(r#"{{{fields},"requestId":"{}"}}"#, uuid::Uuid::new_v4());
        value(&wait(self.0.server.api.call(&agent, tool, arguments)).unwrap())
    }

    pub(super) fn call(&self, tool: &str, fields: &str) -> Value {
        let answer = self.answer(tool, fields);
        at(&answer, "data").unwrap_or_else(|| panic!("{answer}")).clone()
    }

    /// Returns the field with the token.
    pub(super) fn claim(&self, run: &str, step: &str) -> String {
        format!(r#""token":"{}""#, text(&self.call("claim", &format!(r#""runId":"{run}","stepId":"{step}""#)), "token"))
    }

    fn assess<T: AsRef<str>>(&self, run: &str, proposals: &[T], output: &str) {
        let token = self.claim(run, "assess");
        for arguments in proposals.iter().map(AsRef::as_ref) {
            self.call("quorate_begin_call", &format!(r#"{token},"tool":"bank/pay","arguments":{arguments},"try":1"#));
        }
        self.call("submit", &format!(r#"{token},"output":{output},"summary":"It is only 48 euros.""#));
    }

    /// A run whose input says 48, and that waits for its approval.
    pub(super) fn waiting<T: AsRef<str>>(&self, invoice: &str, proposals: &[T], output: &str) -> String {
        self.0.server.advance(1);
        let run = self.0.start("payout", &format!(r#"{{"invoice":"{invoice}","amount":48}}"#));
        self.assess(&run, proposals, output);
        run
    }

    pub(super) fn page(&self, path: &str) -> String {
        self.0.page_in(&caller("fin"), "en", path)
    }

    pub(super) fn item(&self, run: &str) -> String {
        self.page(&self.0.item(run))
    }

    pub(super) fn send(&self, run: &str, page: &str, decision: &str) -> site::Answer {
        self.0.submit(&caller("fin"), &self.0.item(run), page, &[("decision", decision), ("note", "No.")], &[])
    }

    pub(super) fn pick(&self, run: &str) -> String {
        ["id", "snapshot"].map(|field| text(&self.0.run(run), &format!("workItems.0.{field}"))).join(" ")
    }

    pub(super) fn is_open(&self, run: &str) -> bool {
        at(&self.0.run(run), "workItems.0").is_some()
    }

    fn as_requester(&self, run: &str, page: &str, field: &str) {
        let fields = [("request", "r"), (field, "DO NOT PAY")];
        let answer = self.0.post(&caller("mira"), &format!("/runs/{run}/{page}"), &fields);
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.html());
    }
}

const BALLOT: &str = r#"id="ballot""#;
const NOTHING: &[&str] = &[];

pub(super) fn between<'a>(html: &'a str, start: &str, end: &str) -> &'a str {
    html.split_once(start).unwrap_or_else(|| panic!("no {start} in {html}")).1.split_once(end).unwrap().0
}

/// The first box as `pointer=value`.
pub(super) fn arguments(html: &str) -> Vec<String> {
    let rows = between(html, r#"<section class="allows">"#, "</section>").split(r#" data-pointer=""#).skip(1);
    let row = |row: &str| {
        let (pointer, rest) = row.split_once('"').unwrap();
        unescape(&format!("{pointer}={}", between(rest.split_once("shown").unwrap().1, ">", "<")))
    };
    rows.map(row).collect()
}

#[track_caller]
pub(super) fn assert_order(html: &str, parts: &[&str]) {
    let text = unescape(html);
    parts
        .iter()
        .fold(text.as_str(), |rest, part| rest.split_once(part).unwrap_or_else(|| panic!("{part} in {text}")).1);
}

#[test]
fn the_page_and_the_inbox_show_what_is_paid_and_not_the_input() {
    let proposal = [r#"{"to":"DE02","amount":480000}"#];
    let bound = format!("tools: {{ pay: {BOUND} }}");
    for (bindings, proposals) in [(ONE_AMOUNT, &proposal[..]), (bound.as_str(), NOTHING)] {
        let payouts = Payouts::stored(bindings);
        let run = payouts.waiting("A", proposals, r#"{"payable":4800,"iban":"DE02"}"#);
        let page = payouts.item(&run);
        assert_eq!(arguments(&page), ["/amount=€4,800.00", "/to=DE02"]);
        assert_order(&page, &[r#"data-tool="bank/pay""#, BALLOT, "agent’s", "only 48"]);
        let top = between(&page, "<main", BALLOT);
        assert!(!top.contains("€48.00") && !top.contains("Approving does this:"), "{top}");
        assert_eq!(page.contains("Payment is €4,800.00, which is above €100.00."), !proposals.is_empty(), "{top}");
        assert!(!top.contains("480,000"), "{top}");
        let inbox = payouts.page("/");
        assert!(inbox.contains("€4,800.00") && !inbox.contains("€48.00"), "{inbox}");
    }
}

#[test]
fn the_largest_payment_comes_first() {
    let payouts = Payouts::new(ONE_AMOUNT);
    for (invoice, cents) in [("Small", 20_000), ("Large", 90_000)] {
        payouts.waiting(invoice, &[format!(r#"{{"amount":{cents}}}"#)], "{}");
    }
    assert_order(between(&payouts.page("/?sort=largest"), "<main", "</main>"), &["€900.00", "€200.00"]);
}

#[test]
fn two_steps_that_name_one_approval_show_two_calls() {
    let payouts = Payouts::stored(&format!("tools: {{ pay: {BOUND}, book: {BOUND} }}"));
    let page = payouts.item(&payouts.waiting("A", NOTHING, r#"{"payable":4800,"iban":"DE02"}"#));
    assert_eq!(arguments(&page), ["/amount=€4,800.00", "/to=DE02"].repeat(2));
    assert_has(&page, &["2 calls, €9,600.00", "“Pay” may call it once", "“Book” may call it once"]);
}

#[test]
fn the_table_shows_an_item_whole_or_leaves_it_out() {
    let lines = |count: usize| {
        let line = |amount| format!(r#"{{"text":"{}","amount":{amount},"currency":"EUR"}}"#, "x".repeat(60));
        format!("[{},{}]", vec![line(10); count - 1].join(","), line(90_000))
    };
    let payouts = Payouts::new(ACTIONS);
    let call = |count| [format!(r#"{{"amount":100,"lines":{}}}"#, lines(count))];
    let seven = payouts.waiting("Seven", &call(7), "{}");
    payouts.waiting("Dollars", &[r#"{"amount":250,"lines":[{"amount":5,"currency":"usd"}]}"#], "{}");
    let long = payouts.waiting("Long", &call(20), "{}");
    let page = payouts.page(TABLE);
    assert!(arguments(&page).contains(&"/lines/6/amount=€90,000.00".to_owned()), "{page}");
    assert_order(&page, &["</table>", "€3.50", "€90,060.00 and USD\u{a0}5.00", "Left out", "Long", "too long"]);
    let form = [("request", "r"), ("pick", &payouts.pick(&seven)), ("pick", &payouts.pick(&long))];
    assert_has(&payouts.0.post(&caller("fin"), TABLE, &form).html(), &["You approved 1 item"]);
    assert!(!payouts.is_open(&seven) && payouts.is_open(&long));

    let payouts = Payouts::new("");
    for (invoice, count) in [("Seven", 7), ("Long", 40)] {
        payouts.waiting(invoice, NOTHING, &format!(r#"{{"lines":{}}}"#, lines(count)));
    }
    assert_order(&payouts.page(TABLE), &["€90,000.00", "</table>", "€90,060.00", "Left out", "Long", "too long"]);
}

#[test]
fn an_objection_stands_above_the_button_and_stops_an_approval_that_has_not_seen_it() {
    for (form, field, told) in [("comments", "text", "mira has written"), ("request-stop", "reason", "asked to stop")] {
        let payouts = Payouts::new(ONE_AMOUNT);
        let [run, other] = ["A", "B"].map(|invoice| payouts.waiting(invoice, &[r#"{"amount":480000}"#], "{}"));
        let (page, picks) = (payouts.item(&run), [&run, &other].map(|run| payouts.pick(run)));
        assert_has(&payouts.page(TABLE), &[&picks[0]]);
        payouts.as_requester(&run, form, field);

        let table = payouts.page(TABLE);
        assert!(!table.contains(&picks[0]) && table.contains(&picks[1]));
        assert_order(&table, &["Left out", told]);
        let sent = payouts.0.post(&caller("fin"), TABLE, &[("request", "r"), ("pick", &picks[0]), ("pick", &picks[1])]);
        assert_order(&sent.html(), &["You approved 1 item", told]);

        let stopped = payouts.send(&run, &page, "approved");
        assert!(stopped.status == StatusCode::CONFLICT && payouts.is_open(&run));
        assert_order(&stopped.html(), &["Nothing was decided", told, "DO NOT PAY", BALLOT]);
        assert_eq!(payouts.send(&run, &stopped.html(), "approved").status, StatusCode::SEE_OTHER);
    }
}

#[test]
fn invisible_characters_show_in_arguments_and_in_run_data_and_all_stays_text() {
    let payouts = Payouts::new(ONE_AMOUNT);
    let call = r#"{"amount":1,"to":"DE\u202e3021","\"><b>\u200b":"<img src=x>"}"#;
    let run = payouts.waiting("A", &[call], r#"{"iban":"FR\u202e3021","lines":[{"a\u2066":"\u200b"}]}"#);
    for page in [payouts.item(&run), payouts.page(TABLE), payouts.page(&format!("/runs/{run}"))] {
        assert_has(&page, &["DE[U+202E]3021", "FR[U+202E]3021", "[U+2066]", "<img src=x>"]);
        assert!(!page.contains(['\u{202e}', '\u{200b}', '\u{2066}']) && !page.contains("<img src=x"), "{page}");
    }
    assert_eq!(arguments(&payouts.item(&run))[2], "/\"><b>[U+200B]=<img src=x>");
}

#[test]
fn only_a_page_that_has_shown_a_long_value_can_approve_it() {
    let payouts = Payouts::new(ONE_AMOUNT);
    let letter = format!("{}end", "word ".repeat(4000));
    let run = payouts.waiting("A", &[format!(r#"{{"amount":1,"letter":"{letter}"}}"#)], "{}");
    let page = payouts.item(&run);
    assert_eq!(arguments(&page)[1], format!("/letter={letter}"));
    assert_has(&page, &[r#"<details class="fold">"#, "folded and unread"]);
    for (allows, status) in [("", StatusCode::FORBIDDEN), ("incomplete", StatusCode::CONFLICT)] {
        let changes = [("decision", "approved"), ("allows", allows), ("request", status.as_str())];
        assert_eq!(payouts.0.submit(&caller("fin"), &payouts.0.item(&run), &page, &changes, &[]).status, status);
    }
    assert_eq!(payouts.send(&run, &page, "approved").status, StatusCode::SEE_OTHER);
}

#[test]
fn after_a_rework_she_sees_what_changed_and_later_what_was_done() {
    let payouts = Payouts::new(ONE_AMOUNT);
    let call = |cents: u32, to: &str| format!(r#"{{"amount":{cents},"to":"{to}"}}"#);
    let run = payouts.waiting("A", &[call(480_000, "X"), call(100, "Y")], "{}");
    payouts.send(&run, &payouts.item(&run), "rejected");
    payouts.assess(&run, &[call(4800, "X"), call(100, "Y"), call(5, "Z")], "{}");
    let (path, page) = (payouts.0.item(&run), payouts.item(&run));
    assert_order(&page, &["€49.05", ">€48.00<", "<del><bdi>€4,800.00", ">Changed<", ">As before<", ">New<", "ballot"]);
    assert_eq!(arguments(&page)[0], "/amount=€48.00");
    payouts.send(&run, &page, "approved");

    let token = payouts.claim(&run, "pay");
    for (action, outcome) in [(3, "done"), (2, "failed")] {
        let begun = payouts.call("quorate_begin_action", &format!(r#"{token},"action":{action}"#));
        let call = at(&begun, "call").unwrap();
        payouts
            .call("quorate_end_call", &format!(r#"{token},"call":{call},"outcome":"{outcome}","result":"R-{action}""#));
    }
    let escalated = payouts.0.item(&run);
    for path in [&path, &format!("/runs/{run}"), &escalated, &format!("{escalated}?choices=all")] {
        let page = payouts.0.page(&caller("olga"), path);
        assert_order(
            between(&page, r#"id="actions""#, "</section>"),
            &[">Done<", "R-3", ">Failed<", "R-2", ">Not executed yet<"],
        );
    }
    assert_has(&payouts.0.page(&caller("olga"), &escalated), &[">Skip it<", "its normal outcome"]);
    let skip = [("request", "r"), ("step", "pay"), ("call", "2"), ("answer", "skip")];
    assert_eq!(payouts.0.post(&caller("olga"), &format!("/runs/{run}/calls"), &skip).status, StatusCode::SEE_OTHER);
    assert_has(&payouts.page(&format!("/runs/{run}")), &[">Skipped<"]);
}

#[test]
fn a_full_limit_comes_first_and_is_not_the_word_of_the_agent() {
    let payouts =
        Payouts::new(&ONE_AMOUNT.replace("made_in: pay,", "made_in: pay, limits: { none: { at_most: 0, per: 1d } },"));
    let run = payouts.waiting("A", &[r#"{"amount":480000}"#], "{}");
    payouts.send(&run, &payouts.item(&run), "approved");
    payouts.call("quorate_begin_action", &format!(r#"{},"action":1"#, payouts.claim(&run, "pay")));
    let page = payouts.0.page(&caller("olga"), &payouts.0.item(&run));
    assert_order(
        &page,
        &[
            "Before you decide",
            "The limit none allows 0 actions",
            "This is about these calls",
            "480000",
            "Asked of the agent",
        ],
    );
    assert!(!page.contains("Note, in the agent’s words"));
    assert!(page.matches("Make the call anyway").count() >= 3 && !page.contains("Return it"), "{page}");
    assert_has(&payouts.0.page(&caller("olga"), "/processes/payout"), &["0 calls of 0 calls used"]);
}

#[test]
fn the_page_skips_an_action_above_a_limit() {
    let limit = "made_in: pay, limits: { daily: { sum: /amount, at_most: 500, per: 1d } },";
    let payouts = Payouts::new(&ONE_AMOUNT.replace("made_in: pay,", limit));
    let run = payouts.waiting("A", &[r#"{"amount":480000}"#, r#"{"amount":1}"#], "{}");
    payouts.send(&run, &payouts.item(&run), "approved");
    payouts.call("quorate_begin_action", &format!(r#"{},"action":1"#, payouts.claim(&run, "pay")));
    let (olga, address) = (caller("olga"), payouts.0.item(&run));
    let page = payouts.0.page(&olga, &address);
    assert_has(&page, &[">Skip it<"]);
    let skip = |note| payouts.0.submit(&olga, &address, &page, &[("decision", "skipped"), ("note", note)], &[]).status;
    assert_eq!(skip(" "), StatusCode::UNPROCESSABLE_ENTITY);
    for _double_click in 0..2 {
        assert_eq!(skip("Too much."), StatusCode::SEE_OTHER);
    }
    assert_has(&payouts.0.page(&olga, &address), &["skipped an action of", "Too much."]);
    assert_has(&payouts.page(&format!("/runs/{run}")), &["action skipped", "action 1, of bank/pay", "Too much."]);
}

/// Returns the run, and the address of its question.
fn stopped_by_a_limit(payouts: &Payouts) -> (String, String) {
    let run = payouts.waiting("A", &[r#"{"amount":480000}"#], "{}");
    payouts.send(&run, &payouts.item(&run), "approved");
    payouts.call("quorate_begin_action", &format!(r#"{},"action":1"#, payouts.claim(&run, "pay")));
    let address = payouts.0.item(&run);
    (run, address)
}

fn with_a_full_limit(rules: &str) -> Payouts {
    let limit = "made_in: pay, limits: { none: { at_most: 0, per: 1d } },";
    Payouts::new(&format!("{}\n{rules}", ONE_AMOUNT.replace("made_in: pay,", limit)))
}

#[test]
fn an_objection_stops_the_return_that_would_release_a_call() {
    let payouts = with_a_full_limit("");
    let ((run, address), olga) = (stopped_by_a_limit(&payouts), caller("olga"));
    let allow =
        |page: &str| payouts.0.submit(&olga, &address, page, &[("decision", "returned"), ("note", "Yes.")], &[]);
    let page = payouts.0.page(&olga, &address);
    payouts.as_requester(&run, "comments", "text");
    let stopped = allow(&page);
    assert!(stopped.status == StatusCode::CONFLICT && payouts.is_open(&run));
    assert_order(
        &stopped.html(),
        &["Nothing was decided", "DO NOT PAY", "This is about these calls", ">Make the call anyway<"],
    );
    assert_eq!(allow(&stopped.html()).status, StatusCode::SEE_OTHER);
}

#[test]
fn the_page_offers_each_person_her_own_answers() {
    let payouts = with_a_full_limit("protected: true\naccess: { owners: [olga@example.com, kim@example.com] }");
    let (run, address) = stopped_by_a_limit(&payouts);
    let member = |who| Caller { groups: ["g_ops".to_owned()].into(), ..caller(who) };
    let choices = |page: &str| {
        let inputs = page.split(r#"name="decision" value=""#).skip(1);
        inputs.map(|rest| rest.split_once('"').unwrap().0.to_owned()).collect::<Vec<_>>()
    };
    let page = payouts.0.page(&member("mira"), &address);
    assert_eq!(choices(&page), ["failed"]);
    assert_has(&page, &["Not open to you: Make the call anyway", "excludes the person who requested the run"]);

    let page = payouts.0.page(&member("max"), &address);
    assert_eq!(choices(&page), ["returned", "made_by_hand", "completed", "failed"]);
    assert_has(&page, &[">Allow the call<", "a second person must allow it"]);
    for _double_click in 0..2 {
        let sent =
            payouts.0.submit(&member("max"), &address, &page, &[("decision", "returned"), ("note", "Yes.")], &[]);
        assert_eq!(sent.status, StatusCode::SEE_OTHER);
    }
    let (olga, address) = (caller("olga"), payouts.0.item(&run));
    assert_eq!(choices(&payouts.0.page(&member("max"), &address)), ["made_by_hand", "completed", "failed"]);

    let page = payouts.0.page(&olga, &address);
    let by_hand = |note| payouts.0.submit(&olga, &address, &page, &[("decision", "made_by_hand"), ("note", note)], &[]);
    assert_has(&by_hand(" ").html(), &["Reference: enter it"]);
    for _double_click in 0..2 {
        assert_eq!(by_hand("T-4711").status, StatusCode::SEE_OTHER);
    }
    assert_has(&payouts.page(&format!("/runs/{run}")), &["first of two people", "action executed by hand", "T-4711"]);
}

#[test]
fn an_approval_without_a_proposal_says_so() {
    let payouts = Payouts::new(&ONE_AMOUNT.replace("made_in: pay,", "made_in: pay, required: false,"));
    let run = payouts.waiting("A", NOTHING, "{}");
    assert_has(between(&payouts.item(&run), r#"class="allows""#, "</section>"), &["No action is proposed."]);
    assert_has(&payouts.page("/"), &["No action is proposed"]);
}

#[test]
fn an_approval_before_the_proposal_says_that_a_payment_can_follow_unseen() {
    const WARNING: &str = "Afterwards, an agent can propose calls of bank/pay.";
    for (bindings, warns) in [(ONE_AMOUNT, true), (ACTIONS, false)] {
        let site = Site::new(None);
        let steps = "steps:\n  - { id: first, approve: Fine?, person: finance-approver }";
        site.server.publish(&PROCESS.replace("steps:", steps));
        site.bind("payout", bindings);
        let run = site.start("payout", r#"{"invoice":"A","amount":48}"#);
        assert_eq!(text(&site.run(&run), "workItems.0.text").contains("Later calls of bank/pay"), warns);
        assert_eq!(Payouts(site).item(&run).contains(WARNING), warns, "{bindings}");
    }
    let payouts = Payouts::new(ONE_AMOUNT);
    let run = payouts.waiting("A", &[r#"{"amount":48000}"#], "{}");
    assert!(!payouts.item(&run).contains(WARNING), "only a rejection leads to another proposal");
}
