//! The ledger belongs to the run: no other tool, route, rule or reference lets money move twice.

use agentprocess::json::Value;
use quorate_proto::Grant;
use quorate_proto::question::QuestionKind;
use quorate_proto::shard::{Decide, Decision, WriteAction};
use quorate_proto::tools::CallAnswer;
use quorate_raft::memory::MemoryGroups;

use super::effects::{self, GOODS};
use super::new_change;
use super::ways::Way;
use crate::api::tests::action_limits::{ONCE, assert_has, settle_all};
use crate::api::tests::action_record::Record;
use crate::api::tests::intent_records::{Store, restored};
use crate::api::tests::restored::{backup, restore};
use crate::api::tests::server::{TestGroups, TestServer, at, caller, text, wait};
use crate::api::tests::tool_calls::{self, Refund, assert_refused, refusal};

type Run<'a> = Refund<'a, MemoryGroups>;

const TWO_ROUTES: &str = "---
name: refund
description: d
inputs: { order: string }
steps:
  - { id: assess, agent: Assess. }
  - { id: ok, approve: Pay it?, person: finance-approver }
  - { id: choose, agent: Choose., next: [{ to: pay, when: usual }, { to: assess_2, when: urgent }] }
  - { id: pay, agent: Pay., next: [{ to: review, when: all }, { to: assess_2, when: deposit }] }
  - { id: assess_2, agent: Assess. }
  - { id: ok_2, approve: Pay it?, person: finance-approver }
  - { id: pay_2, agent: Pay. }
  - { id: review, approve: Paid?, person: finance-approver, on_reject: choose }
  - { id: done, finish: paid }
---
";
const RULE: &str = "proposed_in: assess, made_in: pay, approval: ok";
const NO_LONGER_PROPOSED: &str = "Action 1 was begun, and is no longer proposed.";
const REPEATED_VALUE: &str = "Another such action";
const DAY_MINUTES: u64 = 24 * 60;

fn invoice(number: &str) -> String {
    format!(r#"{{"amount":48,"supplier":7,"invoice":"{number}"}}"#)
}

fn start_with<'a, G: TestGroups>(server: &'a TestServer<G>, options: &str, id: &str) -> Refund<'a, G> {
    server.publish(effects::PROCESS);
    let start = format!(r#""inputs":{{"manager":"fin@example.com"}},"requestId":"{id}""#);
    let mut run = Refund::start(server, effects::PROCESS, &bindings(options), &start);
    run.agent.grant(Grant::Actions);
    run
}

fn start_with_routes<'a, G: TestGroups>(server: &'a TestServer<G>, id: &str) -> Refund<'a, G> {
    server.publish(TWO_ROUTES);
    let second = "proposed_in: assess_2, made_in: pay_2, approval: ok_2";
    let bindings = format!("actions: {{ shop/refund: [{{ {RULE} }}, {{ {second} }}] }}");
    let mut run =
        Refund::start(server, TWO_ROUTES, &bindings, &format!(r#""inputs":{{"order":"A"}},"requestId":"{id}""#));
    run.agent.grant(Grant::Actions);
    run
}

fn bindings(options: &str) -> String {
    format!("actions: {{ shop/refund: {{ {RULE}, {options} }} }}\n")
}

impl<G: TestGroups> Refund<'_, G> {
    fn escalate(&self, step: &str) {
        assert_eq!(refusal(&self.with(&self.claim(step), "escalate", r#""note":"I cannot.""#)), "");
    }

    fn get_approved_in(&self, step: &str) {
        let claim = self.claim(step);
        self.propose(&claim, GOODS);
        assert_eq!(refusal(&self.submit(&claim, "{}")), "");
        self.decide("fin", "approved");
    }

    fn correct(&self, pointer: &str, value: &str) {
        let [work_item, snapshot] = ["id", "snapshot"].map(|field| text(&self.item(), field));
        let decision =
            Decision::Corrected { action: 1, pointer: pointer.into(), value: value.into(), note: "n".into() };
        let run = self.run.parse().unwrap();
        let action = WriteAction::Decide(Box::new(Decide { run, work_item, snapshot, decision }));
        wait(self.server.api.repair_with_reply(&caller("fin"), new_change(), run, action)).unwrap();
    }

    /// Executes the open actions, and returns what the tool has got.
    fn pay_all(&self, step: &str, next: Option<&str>) -> Vec<Value> {
        let claim = self.claim(step);
        let open = at(&claim, "extensions.tools.actions.make").and_then(Value::as_array).unwrap();
        let numbers = open.iter().map(|action| at(action, "action").and_then(Value::as_u64).unwrap());
        let calls = numbers.map(|number| self.execute(&claim, number, "done", "id: C-7")).collect();
        assert_eq!(next.map_or_else(|| refusal(&self.submit(&claim, "{}")), |next| self.route(&claim, next)), "");
        calls
    }

    /// Olga does the agent's step, and pays an invoice that nobody has proposed. Then the review sends the run back.
    fn pay_without_proposal(&self) {
        self.escalate("assess");
        self.decide_with(&caller("olga"), r#""decision":"completed","output":{},"next":"ok","reason":"r""#).unwrap();
        self.decide("fin", "approved");
        self.escalate("pay");
        self.answer(&caller("olga"), Way::Complete).unwrap();
        self.decide("fin", "rejected");
    }

    /// The amount is 48, and then 50. Returns the answer to the second call.
    fn pay_directly_twice(&self) -> Value {
        let claim = self.approve();
        self.pay(&claim, tool_calls::RIGHT);
        self.end(&claim, 1, "done");
        self.submit(&claim, "{}");
        self.decide("fin", "rejected");
        self.submit(&self.claim("assess"), r#"{"amount":50}"#);
        self.decide("fin", "approved");
        self.pay(&self.claim("pay"), r#"{"order":"A","amount":50}"#)
    }
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let run = start_with(server, "correctable: [/invoice]", "ledger");
    run.pay_without_proposal();
    run.assess(&[invoice("I-1")], "ok");
    run.correct("/invoice", "I-2");
    run.decide("fin", "approved");
    run.stopped_at(&run.claim("pay"), 2);
    run.answer(&caller("olga"), Way::Return).unwrap();
    run.pay_all("pay", None);
    run.decide("fin", "rejected");
    run.assess(&[invoice("I-1")], "ok");
}

#[test]
fn a_payment_by_hand_without_a_proposal_outlasts_a_rework() {
    let server = TestServer::new();
    let run = start_with(&server, ONCE, "unread");
    run.pay_without_proposal();
    run.get_approved(&[&invoice("I-1"), &invoice("I-2")]);
    assert_has(&run.stopped_at(&run.claim("pay"), 1), "olga has completed the step pay at");
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!(run.pay_all("pay", None).len(), 2);
    Record::of(&run);
}

#[test]
fn another_tool_does_not_repeat_an_effect_unasked() {
    let pay: fn(&Run<'_>) = |run| drop(run.pay_all("pay", None));
    let skip: fn(&Run<'_>) = |run| {
        run.execute(&run.claim("pay"), 1, "failed", "");
        run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::Skip)).unwrap();
        run.answer(&caller("olga"), Way::Complete).unwrap();
    };
    let pay_by_hand: fn(&Run<'_>) = |run| {
        run.escalate("pay");
        run.answer(&caller("olga"), Way::Complete).unwrap();
    };
    for (first, note) in [(pay, NO_LONGER_PROPOSED), (skip, "Action 1 was skipped"), (pay_by_hand, "without action 1")]
    {
        let server = TestServer::new();
        let run = start_with(&server, "", "tools");
        run.bind(&format!("actions: {{ shop/refund: {{ {RULE} }}, shop/instant: {{ {RULE} }} }}"));
        run.get_approved(&[GOODS]);
        first(&run);
        run.decide("fin", "rejected");
        let claim = run.claim("assess");
        run.with(
            &claim,
            "quorate_begin_call",
            &format!(r#""tool":"shop/instant","arguments":{GOODS},"try":1,"schema":"s1""#),
        );
        assert_eq!(run.route(&claim, "ok"), "");
        run.decide("fin", "approved");
        assert_has(&run.stopped_at(&run.claim("pay"), 2), note);
        assert_eq!(run.shown().executed[0].tool, "shop/refund");
    }
}

#[test]
fn another_route_asks_but_a_deposit_and_an_equal_final_payment_do_not() {
    for is_deposit in [false, true] {
        let server = TestServer::new();
        let run = start_with_routes(&server, "routes");
        run.get_approved_in("assess");
        assert_eq!(run.route(&run.claim("choose"), "pay"), "");
        run.pay_all("pay", Some(if is_deposit { "assess_2" } else { "review" }));
        if !is_deposit {
            // The list of `assess` stays fixed, but the run no longer passes the step that has executed it.
            run.decide("fin", "rejected");
            assert_eq!(run.route(&run.claim("choose"), "assess_2"), "");
        }
        run.get_approved_in("assess_2");
        if !is_deposit {
            assert_has(&run.stopped_at(&run.claim("pay_2"), 2), NO_LONGER_PROPOSED);
            run.answer(&caller("olga"), Way::Return).unwrap();
        }
        assert_eq!(run.pay_all("pay_2", None).len(), 1);
    }
}

#[test]
fn the_repeat_of_a_lost_run_is_told_of_its_call_on_another_route() {
    let server = TestServer::new();
    start_with_routes(&server, "earlier");
    let early = backup(&server);
    let lost = start_with_routes(&server, "lost");
    lost.get_approved_in("assess");
    assert_eq!(lost.route(&lost.claim("choose"), "pay"), "");
    let key = text(&lost.pay_all("pay", Some("review"))[0], "key");
    restore(&server, &early, true);

    let run = start_with_routes(&server, "again");
    run.get_approved_in("assess");
    assert_eq!(run.route(&run.claim("choose"), "assess_2"), "");
    run.get_approved_in("assess_2");
    assert_has(&text(&run.item(), "escalation.note"), &key);
}

#[test]
fn a_direct_call_with_other_bound_values_goes_to_a_person() {
    let server = TestServer::new();
    let run = Refund::new(&server, &tool_calls::tools(", calls: 2"));
    let refused = run.pay_directly_twice();
    assert_refused(&refused, "a person has the step now");
    assert_eq!(text(&refused, "error.issues.1"), "escalated");
    assert_has(&text(&run.item(), "escalation.note"), "The step pay has begun call 1, of shop/refund");
    let offer = run.offer(&caller("olga"));
    assert!(offer.asks(QuestionKind::PassedOverAction) && offer.shows_calls, "{offer:?}");
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!(at(&run.pay(&run.claim("pay"), r#"{"order":"A","amount":50}"#), "data.call"), Some(&2.into()));
}

#[test]
fn an_answer_does_not_cover_an_effect_that_turns_up_later() {
    let server = TestServer::new();
    let run = start_with(&server, "", "late");
    run.get_approved(&[&invoice("I-1"), &invoice("I-2")]);
    let claim = run.claim("pay");
    run.execute(&claim, 1, "done", "");
    run.execute(&claim, 2, "unknown", "");
    let settle = |answer| {
        let reconciliation = Box::new(quorate_proto::tools::Reconciliation { answer, note: "n".to_owned() });
        let id = run.run.parse().unwrap();
        let action = WriteAction::ReconcileCall { run: id, step: "pay".to_owned(), number: 2, reconciliation };
        wait(server.api.repair_with_reply(&caller("olga"), new_change(), id, action)).unwrap();
    };
    settle(CallAnswer::Skip);
    run.pay_all("pay", None);
    run.decide("fin", "rejected");
    run.get_approved(&[&invoice("I-3")]);
    assert_has(&run.stopped_at(&run.claim("pay"), 3), "Action 2 was skipped");
    run.answer(&caller("olga"), Way::Return).unwrap();
    settle(CallAnswer::Happened);
    assert_has(&run.stopped_at(&run.claim("pay"), 3), "Action 2 was begun");
}

#[test]
fn a_reference_and_its_value_are_two_effects() {
    const CUSTOMER: &str = r#"{"amount":1,"invoice":"new customer"}"#;
    let by_reference = r#"{"amount":48,"invoice":"I-1","to":{"$result":{"action":1,"pointer":"/id"}}}"#;
    let by_value = r#"{"amount":48,"invoice":"I-1","to":"C-7"}"#;
    let budget = "limits: { daily: { sum: /amount, at_most: 60, per: 1d, when_full: refuse } }";
    for calls in [[CUSTOMER, by_reference, by_value], [CUSTOMER, by_value, by_reference]] {
        for (limits, stop) in [(ONCE, Some(REPEATED_VALUE)), (budget, Some("49 are used")), ("", None)] {
            let server = TestServer::new();
            let run = start_with(&server, limits, "references");
            run.get_approved(&calls);
            let claim = run.claim("pay");
            run.execute(&claim, 1, "done", "id: C-7");
            let second = run.execute(&claim, 2, "done", "");
            match stop {
                Some(note) => assert_has(&run.stopped_at(&claim, 3), note),
                None => assert_ne!(text(&run.execute(&claim, 3, "done", ""), "key"), text(&second, "key")),
            }
            Record::of(&run);
        }
    }
}

#[test]
fn an_action_with_a_reference_keeps_its_key_from_a_later_proposal() {
    let server = TestServer::new();
    let run = start_with(&server, "", "reserved");
    let calls = [GOODS, r#"{"amount":48,"to":{"$result":{"action":1,"pointer":"/id"}}}"#];
    run.get_approved(&calls);
    let claim = run.claim("pay");
    run.execute(&claim, 1, "done", "id: C-7");
    let key = text(&run.execute(&claim, 2, "not_made", ""), "key");
    run.give_back(&claim);
    assert_eq!(text(&run.pay_all("pay", None)[0], "key"), key);
    run.decide("fin", "rejected");
    run.get_approved(&[calls[0], calls[1], r#"{"amount":48,"to":"C-7"}"#]);
    assert_ne!(text(&run.pay_all("pay", None)[0], "key"), key);
}

#[test]
fn a_corrected_invoice_and_the_proposed_one_are_each_paid_once() {
    for numbers in [&["I-1", "I-2"][..], &["I-2", "I-1"], &["I-1", "I-2", "I-1"], &["I-1"]] {
        for is_program in [false, true].into_iter().take(if numbers.len() == 3 { 1 } else { 2 }) {
            let server = TestServer::new();
            let run = start_with(&server, "correctable: [/invoice]", "corrected");
            run.assess(&[invoice("I-1")], "ok");
            run.correct("/invoice", "I-2");
            run.decide("fin", "approved");
            assert_eq!(text(&run.pay_all("pay", None)[0], "arguments.invoice"), "I-2");
            run.decide("fin", "rejected");
            let claim = run.claim("assess");
            for number in numbers {
                run.propose_with(&claim, &invoice(number), &format!(r#""try":1,"program":{is_program},"schema":"s1""#));
            }
            assert_eq!(run.route(&claim, "ok"), "");
            let shown = run.shown().actions.into_iter().map(|action| text(&action.arguments.into(), "invoice"));
            let expected = if numbers.len() == 1 { &["I-2"] } else { &numbers[..2] };
            assert_eq!(shown.collect::<Vec<_>>(), expected);
            run.decide("fin", "approved");
            let paid: Vec<_> = run.pay_all("pay", None).iter().map(|call| text(call, "arguments.invoice")).collect();
            assert_eq!(paid, ["I-1"][..expected.len() - 1]);
            Record::of(&run);
        }
    }
}

#[test]
fn a_corrected_invoice_in_other_words_goes_to_a_person() {
    let server = TestServer::new();
    let run = start_with(&server, "correctable: [/invoice]", "corrected");
    run.assess(&[invoice("I-1")], "ok");
    run.correct("/invoice", "I-2");
    run.decide("fin", "approved");
    run.pay_all("pay", None);
    run.decide("fin", "rejected");
    run.assess(&[invoice("I-1"), invoice("i 2")], "ok");
    run.decide("fin", "approved");
    assert_has(&run.stopped_at(&run.claim("pay"), 3), "Action 2 was corrected and begun.");
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!(run.pay_all("pay", None).len(), 1);
    Record::of(&run);
}

#[test]
fn a_changed_limit_takes_in_the_invoices_that_a_person_has_paid_with_her_completion() {
    const REFINED: &str = "limits: { invoice: { once_for: [/supplier, /invoice] } }";
    let server = TestServer::new();
    let run = start_with(&server, ONCE, "by hand");
    run.get_approved(&[&invoice("I-1"), &invoice("I-2")]);
    run.escalate("pay");
    run.answer(&caller("olga"), Way::Complete).unwrap();
    settle_all(&server);
    for (number, outcome) in [("I-1", REPEATED_VALUE), ("I-2", REPEATED_VALUE), ("I-3", "begins")] {
        let reminder = start_with(&server, REFINED, number);
        reminder.get_approved(&[&invoice(number)]);
        assert_has(&reminder.attempt("done"), outcome);
    }
}

#[test]
fn an_approval_lasts_no_longer_than_its_page_said() {
    for later_rule in ["valid_for: 90d", ""] {
        let server = TestServer::new();
        let run = start_with(&server, "valid_for: 7d", "expiry");
        run.get_approved(&[GOODS]);
        server.advance(60 * DAY_MINUTES);
        run.bind(&bindings(later_rule));
        assert_eq!(run.states(), ["expired"]);
        assert_has(&run.attempt("done"), "is valid for 7d");
        run.answer(&caller("fin"), Way::Return).unwrap();
        assert_eq!(run.attempt("done"), "begins");
        Record::of(&run);
    }
}

#[test]
fn a_renewal_lasts_no_longer_than_its_page_said() {
    let server = TestServer::new();
    let run = start_with(&server, "", "renewal");
    run.get_approved(&[GOODS]);
    run.bind(&bindings("valid_for: 1d"));
    for _ in 0..2 {
        server.advance(2 * DAY_MINUTES);
        assert_has(&run.attempt("done"), "is valid for 1d");
        run.answer(&caller("fin"), Way::Return).unwrap();
        run.bind(&bindings(""));
    }
    assert_eq!(run.attempt("done"), "begins");
}

#[test]
fn an_owner_learns_that_the_lost_call_was_corrected() {
    let store = Store::default();
    let [old, new] = ["old", "new"].map(|id| store.cluster(id));
    let lost = start_with(&old, "correctable: [/amount]", "restore");
    lost.assess(&[r#"{"amount":900}"#], "ok");
    let run = restored(&lost, &new);
    lost.correct("/amount", "800");
    lost.decide("fin", "approved");
    lost.pay_all("pay", None);

    run.decide("fin", "approved");
    assert_has(&run.attempt("done"), "An approver had corrected it");
    assert_eq!(run.states(), ["open"], "no call of 900 is on the record");
}

#[test]
fn a_proposal_with_the_corrected_values_does_not_explain_a_lost_call() {
    for (order, question) in [([900, 800], "An approver had corrected it"), ([800, 900], "unknown")] {
        let store = Store::default();
        let [old, new] = ["old", "new"].map(|id| store.cluster(id));
        let lost = start_with(&old, "correctable: [/amount]", "restore");
        let run = restored(&lost, &new);
        lost.assess(&[r#"{"amount":900}"#], "ok");
        lost.correct("/amount", "800");
        lost.decide("fin", "approved");
        lost.pay_all("pay", None);

        let [first, second] = order.map(|amount| format!(r#"{{"amount":{amount}}}"#));
        run.assess(&[&first, &second], "ok");
        run.decide("fin", "approved");
        assert_has(&run.attempt("done"), question);
    }
}

#[test]
fn a_restored_cluster_finds_the_call_of_another_tool() {
    let store = Store::default();
    let [old, new] = ["old", "new"].map(|id| store.cluster(id));
    let lost = start_with(&old, "", "restore");
    lost.bind(&format!("actions: {{ shop/refund: {{ {RULE} }}, shop/instant: {{ {RULE} }} }}"));
    let run = restored(&lost, &new);
    let claim = lost.claim("assess");
    lost.with(
        &claim,
        "quorate_begin_call",
        &format!(r#""tool":"shop/instant","arguments":{GOODS},"try":1,"schema":"s1""#),
    );
    assert_eq!(lost.route(&claim, "ok"), "");
    lost.decide("fin", "approved");
    lost.pay_all("pay", None);

    run.get_approved(&[GOODS]);
    assert_has(&run.attempt("done"), "was about to make a call with other arguments");
}

#[test]
fn a_restored_cluster_finds_a_direct_call_with_other_bound_values() {
    let store = Store::default();
    let [old, new] = ["old", "new"].map(|id| store.cluster(id));
    let lost = Refund::new(&old, &tool_calls::tools(", announce: true"));
    let run = restored(&lost, &new);
    lost.pay(&lost.approve(), tool_calls::RIGHT);

    run.submit(&run.claim("assess"), r#"{"amount":50}"#);
    run.decide("fin", "approved");
    let pay = || run.pay(&run.claim("pay"), r#"{"order":"A","amount":50}"#);
    assert_refused(&pay(), "a person has the step now");
    assert_has(&text(&run.item(), "escalation.note"), "was about to make a call with other arguments");
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!(at(&pay(), "data.call"), Some(&1.into()));
}

#[test]
fn a_call_that_did_not_happen_counts_for_no_maximum() {
    for options in ["calls: 1", "require: { /amount: { at_most: 400 } }"] {
        for outcome in ["not_made", "unknown"] {
            let server = TestServer::new();
            let run = start_with(&server, options, "not paid");
            run.get_approved(&[GOODS]);
            let claim = run.claim("pay");
            run.execute(&claim, 1, outcome, "");
            if outcome == "unknown" {
                run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::NotHappened)).unwrap();
            } else {
                run.give_back(&claim);
            }
            run.escalate("pay");
            run.answer(&caller("olga"), Way::Complete).unwrap();
            run.decide("fin", "rejected");

            run.get_approved(&[r#"{"amount":300,"purpose":"Goods","account":"other"}"#]);
            assert_has(&run.stopped_at(&run.claim("pay"), 2), "without action 1");
            run.answer(&caller("olga"), Way::Return).unwrap();
            assert_eq!(run.pay_all("pay", None).len(), 1);
            Record::of(&run);
        }
    }
}
