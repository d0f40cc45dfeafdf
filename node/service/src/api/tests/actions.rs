//! Proposing and approving actions (ACTIONS). `action_calls` tests making them.

use agentprocess::json::Value;
use quorate_model::view::Actions;
use quorate_proto::actions::ActionsOf;
use quorate_proto::{Caller, Grant, WorkItemId};
use quorate_raft::memory::MemoryGroups;

use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{RECEIPT, RIGHT, Refund, assert_refused, refusal, tools};

const PROCESS: &str = "---
name: refund
description: d
inputs: { order: string, total: number }
steps:
  - id: assess
    agent: Assess.
    next: [{ to: ok, when: large }, { to: pay, when: small }, { to: declined, when: never }]
  - { id: ok, approve: Pay it?, person: finance-approver, on_reject: assess, next: pay }
  - { id: pay, agent: Pay., next: check }
  - { id: check, approve: Paid?, person: finance-approver, on_reject: assess, next: done }
  - { id: done, finish: paid }
  - { id: declined, finish: declined }
---
";
pub(super) const ABOVE_100: &str = "approval_if: { /amount: { above: 100 } }";

pub(super) fn rule(more: &str) -> String {
    format!("actions: {{ shop/refund: {{ proposed_in: assess, approval: ok, made_in: pay, {more} }} }}\n")
}

pub(super) fn start<'a>(server: &'a TestServer<MemoryGroups>, more: &str) -> Refund<'a, MemoryGroups> {
    start_in_mode(server, more, "live")
}

pub(super) fn start_in_mode<'a>(
    server: &'a TestServer<MemoryGroups>,
    more: &str,
    run_mode: &str,
) -> Refund<'a, MemoryGroups> {
    server.publish(PROCESS);
    let start = format!(r#""inputs":{{"order":"A","total":500}},"mode":"{run_mode}","requestId":"refund""#);
    let mut refund = Refund::start(server, PROCESS, &rule(more), &start);
    refund.agent.grant(Grant::Actions);
    refund
}

pub(super) fn amount(amount: impl std::fmt::Display) -> String {
    format!(r#"{{"amount":{amount}}}"#)
}

impl<G: TestGroups> Refund<'_, G> {
    pub(super) fn propose_with(&self, claim: &Value, arguments: &str, more: &str) -> Value {
        self.with(claim, "quorate_begin_call", &format!(r#""tool":"shop/refund","arguments":{arguments},{more}"#))
    }

    /// Returns the number of the action.
    #[track_caller]
    pub(super) fn propose(&self, claim: &Value, arguments: &str) -> u64 {
        let answer = self.propose_with(claim, arguments, r#""try":1,"schema":"s1""#);
        at(&answer, "data.proposed.action").and_then(Value::as_u64).unwrap_or_else(|| panic!("{answer}"))
    }

    /// Returns the issues.
    pub(super) fn route(&self, claim: &Value, next: &str) -> String {
        let answer =
            self.with(claim, "submit", &format!(r#""output":{{}},"summary":"s","next":"{next}","reason":"r""#));
        at(&answer, "error").map_or_default(Value::to_string)
    }

    /// Does the step `assess`.
    #[track_caller]
    pub(super) fn assess<T: AsRef<str>>(&self, calls: &[T], next: &str) {
        let claim = self.claim("assess");
        for call in calls {
            self.propose(&claim, call.as_ref());
        }
        assert_eq!(self.route(&claim, next), "");
    }

    /// What the open work item allows.
    pub(super) fn shown(&self) -> Actions {
        let item: WorkItemId = text(&self.item(), "id").parse().unwrap();
        wait(self.server.api.actions(&caller("fin"), ActionsOf { run: item.run, item: Some(item.number) })).unwrap()
    }

    pub(super) fn states(&self) -> Vec<String> {
        let of = ActionsOf { run: self.run.parse().unwrap(), item: None };
        wait(self.server.api.actions(&caller("olga"), of)).unwrap().actions.into_iter().map(|it| it.state).collect()
    }

    pub(super) fn approve_as(&self, who: &Caller) -> Value {
        let [id, snapshot] = ["id", "snapshot"].map(|field| text(&self.item(), field));
        let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, self.run);
        self.write(who, "decide", &format!(r#"{about},"decision":"approved""#))
    }
}

fn arguments(actions: &[quorate_model::view::actions::Action]) -> Vec<String> {
    actions.iter().map(|action| action.arguments.to_string()).collect()
}

#[test]
fn a_threshold_judges_the_sum_and_lets_nothing_pass_that_it_cannot_judge() {
    let passing: [&[&str]; 3] = [&["100"], &["60", "40"], &["99.999999999999999999", "0"]];
    let needing: [&[&str]; 9] = [
        &["100.000000000000000001"],
        &["60", "41"],
        &["4800", "-4750"],
        &["-5"],
        &[r#""48""#],
        &["null"],
        &["[48]"],
        &["1e40"],
        &["1e-40"],
    ];
    for (amounts, passes) in passing.iter().map(|it| (it, true)).chain(needing.iter().map(|it| (it, false))) {
        let server = TestServer::new();
        let refund = start(&server, ABOVE_100);
        let claim = refund.claim("assess");
        for one in *amounts {
            refund.propose(&claim, &amount(one));
        }
        let issues = refund.route(&claim, "pay");
        assert_eq!(issues.is_empty(), passes, "{amounts:?}: {issues}");
        assert!(passes || issues.contains("pay needs the approval ok"), "{issues}");
    }
}

#[test]
fn a_threshold_reads_lists_and_texts_and_each_comparison_is_a_reason() {
    let lines = "approval_if: { /lines/*/value: { above: 100, from_text: true }, /currency: { not_equals: EUR } }";
    for (call, passes) in [
        (r#"{"lines":[{"value":"60.00"},{"value":"40"}],"currency":"EUR"}"#, true),
        (r#"{"lines":[{"value":"60.00"},{"value":"40.01"}],"currency":"EUR"}"#, false),
        (r#"{"lines":[{"value":"1"}],"currency":"BTC"}"#, false),
        (r#"{"lines":[{"value":"1"}]}"#, false),
        (r#"{"lines":[{"value":"1"},{}],"currency":"EUR"}"#, false),
        (r#"{"lines":[{"value":"1,000"}],"currency":"EUR"}"#, false),
        (r#"{"lines":[{"value":1}],"currency":"EUR"}"#, false),
        (r#"{"lines":[],"currency":"EUR"}"#, false),
        (r#"{"lines":{"*":{"value":"1"}},"currency":"EUR"}"#, false),
    ] {
        let server = TestServer::new();
        let refund = start(&server, lines);
        let claim = refund.claim("assess");
        refund.propose(&claim, call);
        assert_eq!(refund.route(&claim, "pay").is_empty(), passes, "{call}");
    }
}

#[test]
fn requirements_judge_each_call_at_once_and_the_sum_at_the_submission() {
    let server = TestServer::new();
    let require =
        "require: { /order: { equals: { path: inputs.order } }, /amount: { at_most: { path: inputs.total } } }";
    let refund = start(&server, &format!("{ABOVE_100}, calls: 2, {require}"));
    let claim = refund.claim("assess");
    for (call, reason) in [
        (r#"{"order":"B","amount":1}"#, "/order in shop/refund is “B”, but the rule requires that it is “A”"),
        (r#"{"amount":1}"#, "/order in shop/refund is missing"),
        (r#"{"order":"A","amount":501}"#, "requires that it is at most 500"),
        (r#"{"order":"A","amount":-1}"#, "/amount in shop/refund is -1"),
        (r#"{"order":"A"}"#, "/amount in shop/refund is missing"),
    ] {
        assert_refused(&refund.propose_with(&claim, call, r#""try":1"#), reason);
    }
    assert!(refund.journal().contains(r#""amount":501"#), "people see the attempt");
    for amount in [300, 201, 7] {
        refund.propose(&claim, &format!(r#"{{"order":"A","amount":{amount}}}"#));
    }
    let issues = refund.route(&claim, "ok");
    assert!(
        issues.contains("The sum of /amount in shop/refund is 508") && issues.contains("has 3 actions"),
        "{issues}"
    );
    assert_eq!(refusal(&refund.with(&claim, "quorate_withdraw_action", r#""action":2"#)), "");
    assert_refused(&refund.with(&claim, "quorate_withdraw_action", r#""action":2"#), "has withdrawn it");
    assert_eq!(refund.route(&claim, "ok"), "");
    assert_eq!(arguments(&refund.shown().actions), [r#"{"order":"A","amount":300}"#, r#"{"order":"A","amount":7}"#]);
}

#[test]
fn a_run_cannot_end_as_paid_without_an_action() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let claim = refund.claim("assess");
    for next in ["ok", "pay"] {
        assert!(refund.route(&claim, next).contains("you have proposed nothing"));
    }
    // A person who does the step by hand does not take over what the agent has left.
    refund.propose(&claim, &amount(48));
    refund.with(&claim, "escalate", r#""note":"Help.""#);
    let [id, snapshot] = ["id", "snapshot"].map(|field| text(&refund.item(), field));
    let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, refund.run);
    let done = format!(r#"{about},"decision":"completed","output":{{}},"next":"pay","reason":"r""#);
    assert_eq!(refusal(&refund.write(&caller("olga"), "decide", &done)), "");
    let claim = refund.claim("pay");
    assert_eq!(at(&claim, "extensions.tools.actions.make").unwrap().to_string(), "[]");
    assert!(refund.submit(&claim, "{}").to_string().contains("No action was proposed for this step"));
}

#[test]
fn proposals_belong_to_one_try_of_one_claim() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let lost = refund.claim("assess");
    refund.propose(&lost, &amount(1));
    server.advance(60);
    let claim = refund.claim("assess");
    assert_eq!([(); 2].map(|()| refund.propose(&claim, &amount(2))), [2, 2], "a model means one action");
    assert_eq!(refund.states(), ["proposed"]);
    let of_program = || refund.propose_with(&claim, &amount(3), r#""try":2,"program":true"#);
    assert_eq!([(); 2].map(|()| at(&of_program(), "data.proposed.action").unwrap().to_string()), ["3", "4"]);
    assert_eq!(refund.route(&claim, "ok"), "");
    assert_eq!(arguments(&refund.shown().actions), [amount(3), amount(3)]);
}

#[test]
fn after_a_rejection_the_approver_sees_what_changed_and_no_threshold_applies() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.assess(&[amount(4800), amount(5)], "ok");
    assert_eq!(refund.shown().reasons[0].value.get(), Some(4805.into()));
    let first = text(&refund.item(), "snapshot");
    refund.decide("fin", "rejected");
    let claim = refund.claim("assess");
    assert_eq!([5, 48].map(|it| refund.propose(&claim, &amount(it))), [2, 3]);
    assert!(refund.route(&claim, "pay").contains("A person has decided"));
    assert_eq!(refund.route(&claim, "ok"), "");
    let shown = refund.shown();
    assert_eq!(shown.actions.iter().map(|action| action.is_new).collect::<Vec<_>>(), [Some(false), Some(true)]);
    assert_eq!(arguments(&shown.replaced), [amount(4800)]);
    assert_ne!(text(&refund.item(), "snapshot"), first);
}

#[test]
fn a_client_of_the_protocol_reads_the_actions_in_the_text_or_cannot_approve() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.assess(&[r#"{"amount":4800,"to":"DE\u202e3021"}"#], "ok");
    let expected = "Pay it?\n\nApproving does this:\nAction 1: shop/refund {\"amount\":4800,\"to\":\"DE\\u202e3021\"}";
    assert_eq!(text(&refund.item(), "text"), expected);
    refund.decide("fin", "rejected");

    refund.assess(&[format!(r#"{{"amount":1,"letter":"{}"}}"#, "a".repeat(9000))], "ok");
    assert!(text(&refund.item(), "text").ends_with("Decide on the page of this work item."));
    assert_eq!(refund.shown().actions[0].arguments.get("letter").unwrap().as_str().unwrap().len(), 9000);
    let mut approver = caller("fin");
    assert_refused(&refund.approve_as(&approver), "cannot show all actions");
    approver.grant(Grant::Actions);
    assert_eq!(refusal(&refund.approve_as(&approver)), "");
}

#[test]
fn a_generic_tool_reads_at_once_and_writes_only_by_proposal() {
    let server = TestServer::new();
    let refund = start(&server, &format!("{ABOVE_100}, reads_if: {{ /method: {{ one_of: [get, list] }} }}"));
    let claim = refund.claim("assess");
    for _ in 0..2 {
        let read = refund.propose_with(&claim, r#"{"method":"get"}"#, r#""try":1"#);
        let number = at(&read, "data.call").and_then(Value::as_u64).unwrap();
        assert_eq!(refusal(&refund.end(&claim, number.try_into().unwrap(), "done")), "");
    }
    for call in [r#"{"method":"refund"}"#, r#"{"method":"GET"}"#, r#"{"method":["get"]}"#, "{}"] {
        refund.propose(&claim, call);
    }
    let other = refund.with(&claim, "quorate_begin_call", r#""tool":"shop/payout","arguments":{},"try":1"#);
    assert_refused(&other, "does not have the tool shop/payout");
}

#[test]
fn an_agent_without_the_profile_gets_no_step() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let mut old = caller("a1");
    old.grant(Grant::Journal);
    let work = |agent| super::server::value(&wait(server.api.call(agent, "get_work", "{}")).unwrap()).to_string();
    assert_eq!([&old, &refund.agent].map(|agent| work(agent).contains(&refund.run)), [false, true]);
    let claim = refund.write(&old, "claim", &format!(r#""runId":"{}","stepId":"assess""#, refund.run));
    assert_refused(&claim, "quorate-actions-1");
}

#[test]
fn a_proposal_has_limits() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let claim = refund.claim("assess");
    let refused = |call: &str, reason| assert_refused(&refund.propose_with(&claim, call, r#""try":1"#), reason);
    refused(&format!(r#"{{"letter":"{}"}}"#, "a".repeat(70_000)), "at most 64 KiB");
    refused(&format!(r#"{{"deep":{}{}}}"#, "[".repeat(21), "]".repeat(21)), "at most 20 levels");
    refused(r#"{"id":{"$result":{"action":1,"pointer":"/id"}}}"#, "no earlier proposal");
    refused(r#"{"id":{"$result":"/id"}}"#, "Write a reference as");
    for number in 1..=1000 {
        assert_eq!(refund.propose(&claim, &amount(number)), number);
    }
    refused(&amount(0), "at most 1000 actions");
    assert_eq!(refund.route(&claim, "ok"), "");
    assert_eq!(refund.shown().actions.len(), 1000);
}

#[test]
fn an_approval_allows_no_bound_call_that_it_has_not_shown() {
    let with_account = tools("").replace("free: [note]", "free: [note, account]");
    let other_tool = tools("").replace("shop/refund", "shop/payout");
    for (shown, later, call, is_allowed) in [
        (tools(""), with_account.clone(), r#"{"order":"A","amount":48,"account":"X"}"#, false),
        (tools(""), with_account, RIGHT, true),
        (other_tool, tools(""), RIGHT, false),
        // Each call was possible then.
        ("{}".to_owned(), tools(""), RIGHT, true),
    ] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &shown);
        refund.submit(&refund.claim("assess"), r#"{"amount":48}"#);
        refund.bind(&later);
        refund.decide("fin", "approved");
        let reason = refusal(&refund.pay(&refund.claim("pay"), call));
        assert_eq!(reason.is_empty(), is_allowed, "{shown} {later}: {reason}");
        assert!(is_allowed || reason.contains("has not shown this call"), "{reason}");
    }
}

#[test]
fn an_approval_that_opened_without_rules_allows_what_it_showed_at_the_decision() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "{}");
    refund.submit(&refund.claim("assess"), r#"{"amount":48}"#);
    refund.bind(&tools(""));
    assert_eq!(refund.shown().calls[0].free, Some(vec!["note".to_owned()]));
    refund.decide("fin", "approved");
    refund.bind(&tools("").replace("free: [note]", "free: [note, account]"));
    let claim = refund.claim("pay");
    assert_refused(&refund.pay(&claim, r#"{"order":"A","amount":48,"account":"X"}"#), "has not shown this call");
    assert_eq!(refusal(&refund.pay(&claim, RIGHT)), "");
}

#[test]
fn an_approval_shows_bound_calls_and_a_higher_count_or_a_new_receipt_needs_another_one() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    refund.submit(&refund.claim("assess"), r#"{"amount":48}"#);
    let line = r#"pay may call shop/refund once with {"amount":48,"order":"A"}. The agent chooses note."#;
    assert!(text(&refund.item(), "text").ends_with(line), "{}", refund.item());
    refund.bind(&(tools(", calls: 5") + RECEIPT));
    let shown = refund.shown().calls;
    assert_eq!(
        shown.iter().map(|call| (call.tool.as_deref(), call.count)).collect::<Vec<_>>(),
        [(Some("shop/refund"), Some(1))]
    );
    refund.decide("fin", "approved");
    let claim = refund.claim("pay");
    assert_eq!(at(&claim, "extensions.receipt"), None);
    assert_eq!(refusal(&refund.pay(&claim, RIGHT)), "");
    refund.end(&claim, 1, "done");
    assert_refused(&refund.pay(&claim, RIGHT), "has not shown this call");
}
