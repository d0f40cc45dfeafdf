//! A person skips an action that the server has stopped before its call.

use quorate_proto::Caller;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{Decide, Decision, WriteAction};
use quorate_proto::tools::CallAnswer;
use quorate_statemachine::replay::questions::notes::SKIP_CHOICE;
use quorate_testing::bindings::TRUSTED_REQUESTER;

use super::action_calls::{SEND, approved};
use super::action_limits::{ONCE, assert_has};
use super::action_record::Record;
use super::actions::{ABOVE_100, amount, rule, start};
use super::outcomes::settle;
use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{Refund, assert_refused, refusal};

const SMALL: &str = "limits: { daily: { sum: /amount, at_most: 50, per: 1d } }";
const NO_ACTION: &str = "no action that you can skip";
pub(super) const PROTECTED: &str = "protected: true\naccess: { owners: [olga@example.com, kim@example.com] }\n";

/// She is in the group that gets escalations.
pub(super) fn requester() -> Caller {
    Caller { groups: ["g_ops".to_owned()].into(), ..caller("mira") }
}

impl<G: TestGroups> Refund<'_, G> {
    /// Returns the message of a refusal.
    pub(super) fn skip_as(&self, who: &Caller) -> String {
        let run = self.run.parse().unwrap();
        let [work_item, snapshot] = ["id", "snapshot"].map(|field| text(&self.item(), field));
        let decide = Decide { run, work_item, snapshot, decision: Decision::Skipped { note: "Paid.".to_owned() } };
        let id = ChangeId { request: [self.next_request(); 16], body: [79; 16] };
        let refusal = wait(self.server.api.repair_run(who, id, run, WriteAction::Decide(Box::new(decide)))).err();
        refusal.map_or_default(|refusal| refusal.message)
    }
}

#[test]
fn the_actions_behind_a_duplicate_are_made_without_it() {
    let server = TestServer::new();
    let refund = start(&server, &format!("{ABOVE_100}, {ONCE}"));
    let calls = [(1, "A"), (2, "A"), (3, "B")].map(|(amount, id)| format!(r#"{{"amount":{amount},"invoice":"{id}"}}"#));
    let claim = approved(&refund, &calls);
    refund.execute(&claim, 1, "done", "");
    assert_has(&refund.stopped_at(&claim, 2), SKIP_CHOICE);
    for outsider in [&caller("fin"), &refund.agent] {
        assert_has(&refund.skip_as(outsider), "Only the people this work item is assigned to");
    }
    assert_eq!(refund.skip_as(&caller("olga")), "");

    let claim = refund.claim("pay");
    assert_refused(&refund.begin_action(&claim, 2), "Action 2 is done");
    refund.execute(&claim, 3, "done", "");
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
    assert_eq!(refund.states(), ["done", "skipped", "done"]);
    let record = Record::of(&refund);
    record.without("action_skipped", "").assert_fault("before action 2 is done");
    record.replaced("action_skipped", r#""action":2"#, r#""action":3"#).assert_fault("executed or skipped before");
}

#[test]
fn an_action_that_needs_a_skipped_one_can_be_skipped_too() {
    let server = TestServer::new();
    let refund = start(&server, &format!("{ABOVE_100}, {SMALL}"));
    refund.stopped_at(&approved(&refund, &[&amount(60), SEND, &amount(50)]), 1);
    assert_eq!(refund.skip_as(&caller("olga")), "");
    assert_has(&refund.stopped_at(&refund.claim("pay"), 2), "needs the result of action 1");
    assert_eq!(refund.skip_as(&caller("olga")), "");
    refund.execute(&refund.claim("pay"), 3, "done", "");
}

#[test]
fn a_skipped_call_that_has_happened_counts_for_the_sum_of_a_later_list() {
    let server = TestServer::new();
    let refund = start(&server, "require: { /amount: { at_most: 100 } }");
    refund.execute(&approved(&refund, &[60, 30].map(amount)), 1, "failed", "No.");
    settle(&refund, "olga", 1, CallAnswer::Skip).unwrap();
    let claim = refund.claim("pay");
    refund.execute(&claim, 2, "done", "");
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
    refund.decide("fin", "rejected");
    let claim = approved(&refund, &[10, 20].map(amount));
    refund.stopped_at(&claim, 3);
    assert_eq!(refund.allow_as(&caller("olga")), "");
    let claim = refund.claim("pay");
    refund.execute(&claim, 3, "done", "");

    settle(&refund, "olga", 1, CallAnswer::Happened).unwrap();
    assert_has(&refund.stopped_at(&claim, 4), "120");
}

#[test]
fn no_skip_lets_a_run_end_as_paid_without_a_payment() {
    let server = TestServer::new();
    let refund = start(&server, &format!("{ABOVE_100}, {SMALL}"));
    refund.stopped_at(&approved(&refund, &[60, 70].map(amount)), 1);
    assert_eq!(refund.skip_as(&caller("olga")), "");
    assert!(!refund.stopped_at(&refund.claim("pay"), 2).contains(SKIP_CHOICE));
    assert_has(&refund.skip_as(&caller("olga")), NO_ACTION);
}

#[test]
fn a_skip_does_not_accept_a_changed_tool_for_the_later_actions() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let mut claim = approved(&refund, &[1, 2, 3].map(amount));
    for action in [1, 2] {
        let answer = refund.with(&claim, "quorate_begin_action", &format!(r#""action":{action},"schema":"s2""#));
        assert_eq!(at(&answer, "data.escalated"), Some(&true.into()), "{answer}");
        assert_eq!(refund.skip_as(&caller("olga")), "");
        claim = refund.claim("pay");
    }
}

#[test]
fn only_the_present_offer_of_the_server_counts() {
    let server = TestServer::new();
    let refund = start(&server, &format!("{ABOVE_100}, {SMALL}"));
    refund.stopped_at(&approved(&refund, &[60, 1].map(amount)), 1);
    refund.decide("olga", "returned");
    refund.with(&refund.claim("pay"), "escalate", &format!(r#""note":"{SKIP_CHOICE}""#));
    assert_has(&refund.skip_as(&caller("olga")), NO_ACTION);
    refund.decide("olga", "returned");
    refund.execute(&refund.claim("pay"), 1, "unknown", "");
    assert_has(&refund.skip_as(&caller("olga")), NO_ACTION);
}

#[test]
fn the_requester_is_excluded_from_skipping() {
    let server = TestServer::new();
    let options = format!("{ABOVE_100}, {SMALL}");
    let refund = start(&server, &options);
    refund.stopped_at(&approved(&refund, &[60, 1].map(amount)), 1);
    assert_has(&refund.skip_as(&requester()), "changes what was approved");
}

#[test]
fn the_requester_skips_nothing_in_a_protected_process() {
    let server = TestServer::new();
    let options = format!("{ABOVE_100}, {SMALL}");
    let refund = start(&server, &options);
    refund.bind(&(rule(&options) + TRUSTED_REQUESTER));
    refund.stopped_at(&approved(&refund, &[60, 70, 1].map(amount)), 1);
    assert_eq!(refund.skip_as(&requester()), "");

    refund.bind(&(rule(&options) + PROTECTED + TRUSTED_REQUESTER));
    refund.stopped_at(&refund.claim("pay"), 2);
    assert_has(&refund.skip_as(&requester()), "its process is protected");
    assert_eq!(refund.skip_as(&caller("olga")), "");
}
