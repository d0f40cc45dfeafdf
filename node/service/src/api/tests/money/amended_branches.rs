//! Amendments in processes with parallel approvals.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::Grant;
use quorate_proto::shard::Decision;
use quorate_raft::memory::MemoryGroups;

use super::amendments::{APPROVE, correct, euros, leave_out};
use super::bindings;
use crate::api::tests::action_limits::assert_has;
use crate::api::tests::action_record::Record;
use crate::api::tests::server::{TestServer, at, text};
use crate::api::tests::tool_calls::Refund;

type Run<'a> = Refund<'a, MemoryGroups>;

const PROCESS: &str = "---
name: refund
description: d
inputs: { amount: number }
steps:
  - { id: assess, agent: Assess., next: [{ to: first, when: odd }, { to: both, when: usual }] }
  - { id: first, approve: Pay?, person: finance-approver }
  - { id: both, parallel: [left, right, note], next: last }
  - { id: left, approve: Pay?, person: finance-approver, next: join }
  - { id: right, approve: Pay?, person: finance-approver, next: join }
  - { id: note, agent: Note it., next: join }
  - { id: last, approve: Pay?, person: finance-approver }
  - { id: pay, agent: Pay. }
  - { id: done, finish: paid }
---
";

fn start<'a>(server: &'a TestServer, route: &str) -> Run<'a> {
    server.publish(PROCESS);
    let rule = bindings("approvals: { left: {}, right: {}, last: {} }, correctable: [/amount]")
        + "tools: { note: { books/add: {} } }";
    let mut run = Refund::start(server, PROCESS, &rule, r#""inputs":{"amount":1},"requestId":"branches""#);
    run.agent.grant(Grant::Actions);
    run.assess(&[euros(48), euros(2)], route);
    run
}

/// By the id of their step.
fn open_items(run: &Run<'_>) -> BTreeMap<String, Value> {
    let view = run.server.ok("olga", "get_run", &format!(r#"{{"runId":"{}"}}"#, run.run));
    let items = at(&view, "workItems").and_then(Value::as_array).unwrap();
    items.iter().map(|item| (text(item, "stepId"), item.clone())).collect()
}

fn item(run: &Run<'_>, step: &str) -> Value {
    open_items(run).remove(step).unwrap()
}

/// Each approval has its own person, whose name is its id.
#[track_caller]
fn give(run: &Run<'_>, step: &str, decision: Decision, then_open: &[&str]) {
    assert_eq!(run.send_for(&item(run, step), step, decision), "");
    assert_eq!(open_items(run).into_keys().collect::<Vec<_>>(), then_open);
}

#[test]
fn each_branch_approves_what_is_made_in_the_end() {
    let server = TestServer::new();
    let run = start(&server, "both");
    let old_page = item(&run, "right");
    give(&run, "left", correct(1, "/amount", "4000"), &["left", "right"]);
    assert_has(&run.send_for(&old_page, "right", APPROVE), "is decided");
    run.submit(&run.claim("note"), "{}");
    give(&run, "left", APPROVE, &["right"]);
    give(&run, "right", leave_out(&[2]), &["left"]);
    give(&run, "left", APPROVE, &["last"]);
    give(&run, "last", correct(3, "/amount", "3000"), &["left", "right"]);
    give(&run, "right", APPROVE, &["left"]);
    give(&run, "left", APPROVE, &["last"]);
    give(&run, "last", APPROVE, &[]);
    assert_eq!(run.ledger(), [euros(30)]);
    Record::of(&run);
}

#[test]
fn an_approval_before_the_fork_is_voided_once_no_branch_works() {
    let server = TestServer::new();
    let run = start(&server, "first");
    assert_has(&run.refusal_of("first", correct(1, "/amount", "1")), "no action that you can correct");
    give(&run, "first", APPROVE, &["left", "right"]);
    assert_has(&run.send_for(&item(&run, "left"), "left", leave_out(&[2])), "the open step note");
    run.submit(&run.claim("note"), "{}");
    give(&run, "left", leave_out(&[2]), &["first"]);
    give(&run, "first", APPROVE, &["left", "right"]);
    run.submit(&run.claim("note"), "{}");
    give(&run, "left", APPROVE, &["right"]);
    give(&run, "right", APPROVE, &["last"]);
    give(&run, "last", APPROVE, &[]);
    assert_eq!(run.ledger(), [euros(48)]);
    Record::of(&run);
}

#[test]
fn no_amendment_repeats_a_step_that_has_written() {
    let server = TestServer::new();
    let run = start(&server, "first");
    give(&run, "first", APPROVE, &["left", "right"]);
    let claim = run.claim("note");
    run.with(&claim, "quorate_begin_call", r#""tool":"books/add","arguments":{}"#);
    run.end(&claim, 1, "done");
    run.submit(&claim, "{}");
    assert_has(&run.send_for(&item(&run, "left"), "left", leave_out(&[2])), "repeat the step note");
}
