//! Stories in which the wrong person could answer, or a payment could drop out of its limit.

use quorate_proto::question::{Answer, QuestionKind};
use quorate_proto::tools::CallAnswer;
use quorate_proto::{Caller, Grant};

use super::scenes::{ALL_RULES, FOUR_EYES, PROTECTED, Run, Stage, approve, begins, bindings, member, start};
use super::ways::Way;
use crate::api::tests::action_calls::{SEND, approved};
use crate::api::tests::action_limits::{ONCE, Payouts, assert_has};
use crate::api::tests::action_record::Record;
use crate::api::tests::actions::{ABOVE_100, amount};
use crate::api::tests::restored::{backup, restore};
use crate::api::tests::server::{TestServer, at, caller, text};
use crate::api::tests::tool_calls::{RIGHT, Refund, assert_refused, refusal, tools};
use crate::jobs::notices::tests::letter_to;

const INVOICE: &str = r#""amount":48,"invoice":"INV-7""#;
const REPEATED: &str = "allows one action for the same /invoice";
const DAY: u64 = 24 * 60;

fn cancel(run: &Run<'_>) {
    assert_eq!(refusal(&run.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"r""#, run.run))), "");
}

#[test]
fn going_past_a_protected_limit_needs_two_people() {
    let stage = Stage::new();
    let run = stage.ask(QuestionKind::Limit, PROTECTED);
    run.answer(&caller("olga"), Way::Reassign("g_other")).unwrap();
    run.answer(&member("lee"), Way::Return).unwrap();
    assert!(!begins(&run));
    assert_has(&text(&run.item(), "escalation.note"), "lee@example.com has allowed it");
    let other_address = Caller { person: Some("lee2@example.com".to_owned()), ..member("lee") };
    let other_id = Caller { id: "lee-2".to_owned(), ..member("lee") };
    for same in [member("lee"), other_address, other_id] {
        assert_has(&run.answer(&same, Way::Return).unwrap_err(), "Two different people");
    }
    run.answer(&member("max"), Way::Return).unwrap();
    assert!(begins(&run));
    let record = Record::of(&run);
    record
        .replaced("answered", r#""needsSecondPerson":true"#, r#""needsSecondPerson":false"#)
        .assert_fault("needs two people");
}

#[test]
fn an_owner_who_takes_over_the_question_of_a_limit_is_not_one_of_the_two() {
    let stage = Stage::new();
    let run = stage.ask(QuestionKind::Limit, ALL_RULES);
    run.answer(&member("lee"), Way::Reassign("g_other")).unwrap();
    assert_has(&run.answer(&member("lee"), Way::Return).unwrap_err(), "You have reassigned this work item");
    run.answer(&member("max"), Way::Return).unwrap();
    assert_has(&run.answer(&member("lee"), Way::Return).unwrap_err(), "You have reassigned this work item");
    assert!(!begins(&run));
}

#[test]
fn the_requester_neither_accepts_a_changed_tool_nor_says_that_nobody_has_paid() {
    for question in [QuestionKind::ChangedTool, QuestionKind::PassedOverAction] {
        for rules in [FOUR_EYES, PROTECTED, ALL_RULES] {
            let stage = Stage::new();
            let run = stage.ask(question, rules);
            assert_eq!(run.offer(&member("mira")).answers, ["failed", "reassigned"]);
            assert!(run.answer(&member("mira"), Way::Return).is_err() && !begins(&run));
            run.answer(&member("max"), Way::Return).unwrap();
            assert!(begins(&run));
            let forged = Record::of(&run).replaced("answered", r#""by":"max""#, r#""by":"mira""#);
            forged.assert_fault("who may answer");
        }
    }
}

#[test]
fn a_mass_return_answers_no_question_about_an_effect() {
    for question in [QuestionKind::ChangedTool, QuestionKind::PassedOverAction, QuestionKind::RestoredRun] {
        let stage = Stage::new();
        let run = stage.ask(question, "");
        assert_has(&run.answer(&caller("olga"), Way::ReturnSeveral).unwrap_err(), "needs a decision of its own");
        assert!(!begins(&run));
    }
}

#[test]
fn another_person_confirms_the_run_whose_cancellation_a_restore_has_lost() {
    let server = TestServer::new();
    let run = start(&server, &bindings(ABOVE_100, ALL_RULES));
    approve(&run, &[amount(9000)]);
    let early = backup(&server);
    cancel(&run);
    for (shard, store) in quorate_raft::groups::Groups::shards(&*server.groups).groups().zip(early.clone()) {
        server.groups.set_store(shard, store);
    }
    restore(&server, &early, true);
    for way in [Way::Confirm, Way::Return] {
        assert!(run.answer(&member("mira"), way).is_err() && !begins(&run));
    }
    run.answer(&caller("kim"), Way::Confirm).unwrap();
    assert!(begins(&run));
    Record::of(&run).replaced("answered", r#""by":"kim""#, r#""by":"mira""#).assert_fault("who may answer");
}

#[test]
fn a_confirmation_leaves_a_step_with_people_that_is_known_to_have_acted() {
    let stage = Stage::new();
    let run = stage.ask(QuestionKind::RestoredStep, "");
    run.answer(&caller("kim"), Way::Confirm).unwrap();
    assert!(run.offer(&caller("olga")).asks(QuestionKind::RestoredStep) && !begins(&run));
}

#[test]
fn whoever_allows_a_call_below_the_threshold_has_seen_its_arguments() {
    let server = TestServer::new();
    let mut payouts = Payouts::new(&server, "limits: { none: { at_most: 0, per: 1d } }");
    let run = payouts.via("pay", r#""amount":48,"to":"DE99""#);
    run.attempt("done");
    assert_has(&text(&run.item(), "text"), r#"Action 1: shop/refund {"amount":48,"to":"DE99"}"#);
    let mail = letter_to(&server, &run.run, "ops@example.com").unwrap().text;
    assert!(
        mail.contains("DE99") && mail.contains("You can allow the call, record the action as executed by hand,"),
        "{mail}"
    );

    let long = payouts.via("pay", &format!(r#""amount":48,"to":"{}""#, "x".repeat(20_000)));
    long.attempt("done");
    let mut person = caller("olga");
    assert_has(&long.answer(&person, Way::Return).unwrap_err(), "cannot show all actions");
    person.grant(Grant::Actions);
    long.answer(&person, Way::Return).unwrap();
}

#[test]
fn a_limit_names_who_may_lift_it() {
    let server = TestServer::new();
    let limit = |who: &str| format!("limits: {{ none: {{ at_most: 0, per: 1d, allowed_by: {who} }} }}");
    let run = Payouts::new(&server, &limit("group:g_finance")).via("pay", INVOICE);
    run.attempt("done");
    assert_eq!(text(&run.item(), "assignedTo.group"), "g_finance");
    run.answer(&caller("olga"), Way::Reassign("g_ops")).unwrap();
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_has(&run.attempt("done"), "the limit none");

    // The present rule counts, also for an open question.
    let rule =
        |who| format!("actions: {{ shop/refund: {{ approval_if: {{ /amount: {{ above: 100 }} }}, {} }} }}", limit(who));
    run.bind(&rule("nobody"));
    run.answer(&member("max"), Way::Return).unwrap();
    assert_has(&run.attempt("done"), "Nobody may let a call go past");
    run.bind(&rule("group:g_finance"));
    run.answer(&member("max"), Way::Return).unwrap();
    assert!(begins(&run));
}

#[test]
fn an_agent_without_tries_gets_advice_that_works() {
    let server = TestServer::new();
    let run = Refund::new(&server, &tools(", calls: 5"));
    let with_note = |note: u32| RIGHT.replace('}', &format!(r#","note":"{note}"}}"#));
    let claim = run.approve();
    for call in [1, 2] {
        assert_eq!(refusal(&run.pay(&claim, &with_note(call))), "");
        run.end(&claim, call, "done");
    }
    run.give_back(&claim);
    let claim = run.claim("pay");
    for call in [1, 2] {
        assert_refused(&run.pay(&claim, &with_note(3)), &format!("ask for call {call} again first"));
        assert_refused(&run.pay(&claim, &with_note(call)), "An earlier try has made this call");
    }
    assert_eq!(refusal(&run.pay(&claim, &with_note(3))), "");
}

#[test]
fn a_payment_that_turns_out_to_have_happened_counts_again() {
    for is_by_agent in [false, true] {
        let server = TestServer::new();
        let mut payouts = Payouts::new(&server, ONCE);
        let run = payouts.via("pay", INVOICE);
        let claim = run.claim("pay");
        run.begin_action(&claim, 1);
        server.advance(60);
        run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::NotHappened)).unwrap();
        cancel(&run);
        assert_eq!(crate::api::tests::action_limits::settle_all(&server), 0);
        if is_by_agent {
            assert_eq!(refusal(&run.end(&claim, 1, "done")), "");
        } else {
            run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::Happened)).unwrap();
        }
        assert_has(&payouts.pay(INVOICE), REPEATED);
    }
}

#[test]
fn an_action_that_is_made_by_hand_counts() {
    let with_link = r#""decision":"completed","output":{},"evidence":[{"kind":"link","ref":"T-4711"}]"#;
    let without = r#""decision":"completed","output":{}"#;
    for (decision, state) in [(None, "made_by_hand"), (Some(with_link), "made_by_hand"), (Some(without), "not_made")] {
        let server = TestServer::new();
        let limits = "limits: { invoice: { once_for: /invoice }, daily: { sum: /amount, at_most: 50, per: 1d } }";
        let mut payouts = Payouts::new(&server, limits);
        let run = payouts.via("pay", r#""amount":60,"invoice":"INV-7""#);
        assert_has(&run.attempt("done"), "the limit daily");
        match decision {
            Some(fields) => run.decide_with(&caller("olga"), fields).unwrap(),
            None => run.answer(&caller("olga"), Way::ExecutedByHand).unwrap(),
        };
        assert_eq!(run.states(), [state]);
        Record::of(&run);
        assert_has(&payouts.pay(r#""amount":1,"invoice":"INV-8""#), "60 are used");
        server.advance(2 * DAY);
        assert_has(&payouts.pay(INVOICE), REPEATED);
    }
}

#[test]
fn later_actions_get_the_reference_of_one_that_was_made_by_hand() {
    let server = TestServer::new();
    let run = start(&server, &bindings(ABOVE_100, ""));
    let claim = approved(&run, &[&amount(396), &SEND.replace("/id", "")]);
    run.with(&claim, "quorate_begin_action", r#""action":1,"schema":"s2""#);
    run.answer(&caller("olga"), Way::ExecutedByHand).unwrap();
    let claim = run.claim("pay");
    assert_refused(&run.begin_action(&claim, 1), "Action 1 is done");
    assert_has(&run.execute(&claim, 2, "done", "").to_string(), "T-4711");
    assert_eq!(refusal(&run.submit(&claim, "{}")), "");
    Record::of(&run).without("call_made_by_hand", "").assert_fault("");
}

#[test]
fn an_approval_that_has_waited_too_long_goes_back_to_its_approvers() {
    let stage = Stage::new();
    let run = stage.ask(QuestionKind::ExpiredApproval, ALL_RULES);
    assert_eq!(text(&run.item(), "assignedTo.group"), "g_finance");
    assert_eq!(run.states(), ["expired", "expired"]);
    assert!(!run.offer(&member("mira")).has(Answer::Return));
    run.answer(&caller("fin"), Way::Return).unwrap();

    // The renewal expires, too.
    stage.new.advance(7 * DAY);
    assert!(!begins(&run));
    run.answer(&caller("fin"), Way::Return).unwrap();
    stage.new.advance(7 * DAY - 1);
    let claim = run.claim("pay");
    run.execute(&claim, 1, "done", "");
    stage.new.advance(1);
    assert_eq!(at(&run.begin_action(&claim, 2), "data.escalated"), Some(&true.into()));
    assert_eq!(run.states(), ["done", "expired"]);
}
