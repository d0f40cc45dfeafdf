//! The commands that list and settle tool calls.

use super::four_eyes::Dev;
use super::*;

const PAYOUT: &str = "---
name: payout
description: d
steps:
  - { id: pay, agent: Pay. }
  - { id: done, finish: paid }
---
";

/// Returns the run.
async fn unknown_call(dev: &Dev, name: &str) -> String {
    let call = async |tool_name: &str, mut arguments: Value| {
        arguments["requestId"] = format!("{name} {tool_name}").into();
        tool(&dev.json, token(&dev.json, "agent-1"), tool_name, arguments).await["data"].take()
    };
    let run = call("start_run", json!({ "process": "payout", "inputs": {} })).await["run"]["id"].take();
    let claim = call("claim", json!({ "runId": run, "stepId": "pay" })).await;
    call("quorate_begin_call", json!({ "token": claim["token"], "tool": "bank/pay", "arguments": { "to": name } }))
        .await;
    call("quorate_end_call", json!({ "token": claim["token"], "call": 1, "outcome": "unknown" })).await;
    run.as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_settles_one_call_and_then_several() {
    let dev = Dev::new("");
    let says = |command: &str, expected: &str| dev.says("ops", command, expected);
    dev.folder.file("payout/bindings.yaml", "second_person: true");
    says(
        &format!("process apply {}", dev.folder.file("payout/PROCESS.md", PAYOUT).parent().unwrap().display()),
        "payout",
    );
    let [one, two, three] =
        [unknown_call(&dev, "a").await, unknown_call(&dev, "b").await, unknown_call(&dev, "c").await];
    let waiting = || {
        serde_json::from_str::<Value>(&says("runs calls --json", "items")).unwrap()["items"].as_array().unwrap().len()
    };
    says("runs calls", &format!("{one} pay 1: bank/pay in payout"));
    says("runs calls --process pay", "no call waits");
    says("runs stuck", &format!("unsettled_call {one} pay"));

    let shown: Value = serde_json::from_str(&says(&format!("runs show {one} --json"), "workItems")).unwrap();
    let item = shown["workItems"][0]["id"].as_str().unwrap();
    let settle = format!("runs settle-call {one} pay 1");
    says(&format!("work decide {item} returned --note Again."), &format!("{settle} ANSWER"));
    says(&format!("{settle} happened --yes"), "its reference");
    says(&format!("{settle} again --note n --dry-run"), "does not take this answer");
    says(&format!("{settle} happened --note T-1 --dry-run"), r#"to = "a""#);
    says(&format!("{settle} happened --note T-1"), "--yes");
    assert_eq!(waiting(), 3);
    says(&format!("{settle} happened --note T-1 --yes --json"), "resumed");
    says(&format!("runs calls {one}"), "A person has said that it happened. Result: T-1");
    says(&format!("{settle} again --note Twice. --yes --json"), "needs_second_person");

    says("calls list --outcome done", &format!("{one} pay 1 in payout, by agent-1"));
    says("calls list --outcome done", "Reconciled by: ops@example.com");
    says("calls list --limit 2", "For older calls, add: --cursor");
    says("calls list --tool bank/pay --outcome unknown --json", &two);
    says("calls list --approver fin@example.com", "no call matches");
    says("calls list --outcome paid", "outcome: must be one of");
    says("calls list --since March", "since: must be a date");
    says("calls list --csv", ",bank/pay,done,payout,");
    says("audit log", r#""what":"calls_exported""#);

    let several = |lines: &str, option: &str, expected: &str| {
        says(&format!("runs settle-calls {} {option}", dev.folder.file("answers.txt", lines).display()), expected)
    };
    let lines = format!("# From the statement\n{two} pay 1 happened T 2\n\n{three}\tpay 1 not-happened\n");
    several(&format!("{lines}{one} pay 1 maybe"), "--yes", "line 5");
    several(&format!("{lines}{two} pay 1 not-happened"), "--yes", "names the same call");
    several(&lines, "--dry-run", "Nothing was changed");
    assert_eq!(waiting(), 2);
    several(&format!("{one} pay 1 not-happened\n{lines}"), "--yes", "has refused 1 answer");
    assert_eq!(waiting(), 0);
    assert!(!several(&lines, "--yes --json", "already_settled").contains("has refused"));
}
