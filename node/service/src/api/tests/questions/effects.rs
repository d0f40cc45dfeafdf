//! Equal arguments prove that two calls are one. Different arguments prove nothing.

use quorate_proto::Grant;
use quorate_proto::question::QuestionKind;
use quorate_proto::tools::CallAnswer;

use super::scenes::member;
use super::ways::Way;
use crate::api::tests::action_limits::{assert_has, settle_all};
use crate::api::tests::intent_records::{Store, UNKNOWN, restored};
use crate::api::tests::restored::{backup, restore};
use crate::api::tests::server::{TestGroups, TestServer, at, caller, text};
use crate::api::tests::tool_calls::{Refund, refusal};

pub(super) const PROCESS: &str = "---
name: refund
description: d
inputs: { manager: person }
steps:
  - { id: assess, agent: Assess., next: [{ to: ok, when: large }, { to: pay, when: small }] }
  - { id: ok, approve: Pay it?, person: inputs.manager, on_reject: assess, next: pay }
  - { id: pay, agent: Pay. }
  - { id: review, approve: Paid?, person: finance-approver, on_reject: assess }
  - { id: done, finish: paid }
---
";
pub(super) const GOODS: &str = r#"{"amount":300,"purpose":"Goods"}"#;
const REWORDED: &str = r#"{"amount":300,"purpose":"Your delivery"}"#;
const FREIGHT: &str = r#"{"amount":20,"purpose":"Freight"}"#;
const COULD_REPEAT: &str = "could repeat an earlier call";
const BY_HAND: &str = "olga has completed this step without action 1";

/// Mira requests it, and Fin is her manager. `options` belong to the rule of the action, and `rules` are further sections.
pub(super) fn start<'a, G: TestGroups>(server: &'a TestServer<G>, options: &str, rules: &str) -> Refund<'a, G> {
    server.publish(PROCESS);
    start_with_id(server, options, rules, "effects")
}

fn start_with_id<'a, G: TestGroups>(server: &'a TestServer<G>, options: &str, rules: &str, id: &str) -> Refund<'a, G> {
    let rule = format!("proposed_in: assess, made_in: pay, approval: ok, correctable: [/amount]{options}");
    let bindings = format!("actions: {{ shop/refund: {{ {rule} }} }}\n{rules}");
    let start = format!(r#""inputs":{{"manager":"fin@example.com"}},"requestId":"{id}""#);
    let mut run = Refund::start(server, PROCESS, &bindings, &start);
    run.agent.grant(Grant::Actions);
    run
}

impl<G: TestGroups> Refund<'_, G> {
    pub(super) fn get_approved(&self, calls: &[&str]) {
        self.assess(calls, "ok");
        self.decide("fin", "approved");
    }

    /// The bank is down, so Olga pays the open actions herself. Then the review sends the run back.
    fn pay_by_hand_and_rework(&self) {
        self.with(&self.claim("pay"), "escalate", r#""note":"The bank is down.""#);
        self.answer(&caller("olga"), Way::Complete).unwrap();
        self.decide("fin", "rejected");
    }

    fn pay_and_rework(&self, action: u64) {
        let claim = self.claim("pay");
        self.execute(&claim, action, "done", "");
        assert_eq!(refusal(&self.submit(&claim, "{}")), "");
        self.decide("fin", "rejected");
    }

    /// Returns the note of the question that stops the action. Empty if its call is made.
    fn try_action(&self, action: u64) -> String {
        let claim = self.claim("pay");
        let answer = self.begin_action(&claim, action);
        let Some(call) = at(&answer, "data.call") else { return text(&self.item(), "escalation.note") };
        self.end(&claim, call.to_string().parse().unwrap(), "done");
        self.give_back(&claim);
        String::new()
    }
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let run = start(server, "", "");
    run.get_approved(&[GOODS]);
    run.pay_by_hand_and_rework();
    run.get_approved(&[REWORDED]);
    run.try_action(2);
    run.answer(&caller("olga"), Way::Return).unwrap();
    run.try_action(2);
}

#[test]
fn a_payment_by_hand_outlasts_a_rework() {
    let server = TestServer::new();
    let run = start(&server, "", "");
    run.get_approved(&[GOODS]);
    run.pay_by_hand_and_rework();
    run.assess(&[GOODS, FREIGHT], "ok");
    assert_eq!(run.shown().actions[0].passed_over.as_ref().unwrap().by, "olga");
    run.decide("fin", "approved");
    assert_has(&run.try_action(1), BY_HAND);
    run.answer(&caller("olga"), Way::ExecutedByHand).unwrap();
    assert_eq!(run.try_action(2), "");
    assert_eq!(run.states(), ["made_by_hand", "done"]);
}

#[test]
fn a_payment_by_hand_outlasts_other_words_a_correction_and_further_reworks() {
    for (calls, corrects, rejections) in [([REWORDED], false, 0), ([GOODS], true, 0), ([REWORDED], false, 2)] {
        let server = TestServer::new();
        let run = start(&server, "", "");
        run.get_approved(&[r#"{"amount":250,"purpose":"Goods"}"#]);
        run.pay_by_hand_and_rework();
        for _ in 0..rejections {
            run.assess(&[FREIGHT], "ok");
            run.decide("fin", "rejected");
        }
        run.assess(&if corrects { [r#"{"amount":250,"purpose":"Goods"}"#] } else { calls }, "ok");
        if corrects {
            run.answer(&caller("fin"), Way::Correct).unwrap();
        }
        run.decide("fin", "approved");
        assert_has(&run.try_action(if rejections > 0 { 3 } else { 2 }), BY_HAND);
        assert_eq!(run.shown().executed.len(), 1);
    }
}

#[test]
fn an_open_action_before_a_done_one_keeps_the_requester_from_completing_the_step() {
    let server = TestServer::new();
    let run = start(&server, "", "four_eyes: { ok: { requester: true } }");
    run.get_approved(&[GOODS]);
    run.pay_and_rework(1);
    run.get_approved(&[FREIGHT, GOODS]);
    run.with(&run.claim("pay"), "escalate", r#""note":"The bank is down.""#);
    assert_has(&run.answer(&member("mira"), Way::Complete).unwrap_err(), "excludes the person who requested");
    run.answer(&caller("olga"), Way::Complete).unwrap();
}

#[test]
fn a_reworded_payment_goes_to_a_person_who_sees_both() {
    let server = TestServer::new();
    let run = start(&server, "", "");
    run.get_approved(&[GOODS]);
    run.pay_and_rework(1);
    run.get_approved(&[REWORDED, FREIGHT]);
    assert_has(&run.try_action(2), "Action 1 was begun, and is no longer proposed.");
    assert!(run.offer(&caller("olga")).asks(QuestionKind::PassedOverAction));
    let shown = run.shown();
    assert_eq!((shown.executed[0].state.as_str(), shown.actions.len()), ("done", 2));
    assert_has(&text(&run.item(), "text"), r#""purpose":"Goods"} (earlier, and no longer proposed)"#);

    // One answer covers the list that she has seen, and no later one.
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!([run.try_action(2), run.try_action(3)], ["", ""]);
    assert_eq!(refusal(&run.submit(&run.claim("pay"), "{}")), "");
    run.decide("fin", "rejected");
    run.get_approved(&[r#"{"amount":300,"purpose":"As agreed"}"#]);
    assert_has(&run.try_action(4), COULD_REPEAT);
}

#[test]
fn a_list_that_keeps_the_earlier_call_needs_no_question() {
    let server = TestServer::new();
    let run = start(&server, "", "");
    run.get_approved(&[GOODS]);
    run.pay_and_rework(1);
    run.get_approved(&[GOODS, FREIGHT]);
    assert_eq!(run.try_action(2), "");
}

#[test]
fn a_skipped_payment_is_not_made_in_other_words() {
    let server = TestServer::new();
    let run = start(&server, "", "");
    run.get_approved(&[GOODS, FREIGHT]);
    run.execute(&run.claim("pay"), 1, "failed", "");
    run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::Skip)).unwrap();
    run.pay_and_rework(2);
    run.get_approved(&[REWORDED, FREIGHT]);
    assert_has(&run.try_action(3), "Action 1 was skipped");
}

#[test]
fn a_call_that_did_not_happen_does_not_hide_a_payment_by_hand() {
    let server = TestServer::new();
    let run = start(&server, "", "");
    run.get_approved(&[GOODS]);
    run.execute(&run.claim("pay"), 1, "unknown", "");
    run.answer(&caller("olga"), Way::Complete).unwrap();
    run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::NotHappened)).unwrap();
    run.decide("fin", "rejected");
    run.get_approved(&[GOODS]);
    assert_has(&run.try_action(1), BY_HAND);
}

#[test]
fn a_restored_cluster_finds_a_call_whatever_its_arguments() {
    for (calls, note) in [(&[REWORDED][..], "a call with other arguments at 20"), (&[GOODS, FREIGHT], UNKNOWN)] {
        let store = Store::default();
        let [old, new] = ["old", "new"].map(|id| store.cluster(id));
        let run = start(&old, "", "");
        let in_new = restored(&run, &new);
        run.get_approved(&[GOODS]);
        assert_eq!(run.try_action(1), "");

        in_new.get_approved(calls);
        assert_has(&in_new.try_action(1), note);
        if note == UNKNOWN {
            // The list explains that call, so the next action needs no question.
            in_new.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::Happened)).unwrap();
            assert_eq!(in_new.try_action(2), "");
        } else {
            in_new.answer(&caller("olga"), Way::Return).unwrap();
            assert_eq!(in_new.try_action(1), "");
        }
    }
}

#[test]
fn the_repeat_of_a_lost_run_asks_again_after_a_rework() {
    rework_the_repeat_of_a_lost_run(false);
    rework_the_repeat_of_a_lost_run(true);
}

fn rework_the_repeat_of_a_lost_run(is_completed_by_hand: bool) {
    let server = TestServer::new();
    start(&server, "", "");
    let early = backup(&server);
    let lost = start_with_id(&server, "", "", "lost");
    lost.get_approved(&[GOODS]);
    assert_eq!(lost.try_action(1), "");
    restore(&server, &early, true);

    // Olga sees that the list lacks the call of the lost run.
    let run = start_with_id(&server, "", "", "again");
    run.get_approved(&[FREIGHT]);
    if is_completed_by_hand {
        run.answer(&caller("olga"), Way::Complete).unwrap();
        run.decide("fin", "rejected");
        run.get_approved(&[GOODS, FREIGHT]);
    } else {
        run.answer(&caller("olga"), Way::Return).unwrap();
        run.pay_and_rework(1);
        run.get_approved(&[FREIGHT, GOODS]);
    }
    assert_has(&run.try_action(2), &format!("the lost run {}", lost.run));
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!(run.try_action(2), "");
}

#[test]
fn a_second_completion_by_hand_counts_from_its_own_time() {
    const LIMIT: &str = ", limits: { hourly: { sum: /amount, at_most: 400, per: 1h } }";
    let server = TestServer::new();
    let run = start(&server, LIMIT, "");
    for _ in 0..2 {
        run.get_approved(&[GOODS]);
        run.pay_by_hand_and_rework();
        settle_all(&server);
        server.advance(40);
    }
    let other = start_with_id(&server, LIMIT, "", "other");
    other.get_approved(&[REWORDED]);
    assert_has(&other.try_action(1), "the limit hourly");
}
