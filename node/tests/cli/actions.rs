//! Actions in commands, in the administration API, and in the story of a run.

mod amendments;

use std::cell::Cell;

use super::four_eyes::Dev;
use super::pages::Browser;
use quorate_testing::bindings::{TRUSTED_REQUESTER, opened};

use super::*;

const PAYOUT: &str = "---
name: payout
description: d
inputs: { amount: number }
steps:
  - { id: assess, agent: Assess. }
  - { id: ok, approve: Pay inputs.amount?, person: finance }
  - { id: pay, agent: Pay. }
  - { id: done, finish: paid }
---
";
const BINDINGS: &str = "roles: { finance: g_finance }
actions:
  bank/pay:
    proposed_in: assess
    approval: ok
    made_in: pay
    require: { /amount: { at_most: 100000 } }
    show: { /amount: { title: Payment, currency: EUR } }
    success: { text: { not_equals: declined } }
";

/// One run of 48, with an agent that proposes and makes actions.
struct Payout {
    dev: Dev,
    run: String,
    client: reqwest::Client,
    requests: Cell<u32>,
}

impl Payout {
    async fn start() -> Self {
        let dev = Dev::new("");
        dev.folder.file("payout/bindings.yaml", &opened(BINDINGS));
        let file = dev.folder.file("payout/PROCESS.md", PAYOUT);
        dev.says("ops", &format!("process apply {}", file.parent().unwrap().display()), "payout");
        let client = quorate::http::client::client(Duration::from_secs(30)).unwrap();
        let mut payout = Self { dev, run: String::new(), client, requests: Cell::new(0) };
        let started = payout.call("start_run", json!({ "process": "payout", "inputs": { "amount": 48 } })).await;
        started["data"]["run"]["id"].as_str().unwrap().clone_into(&mut payout.run);
        payout
    }

    async fn call(&self, tool: &str, mut arguments: Value) -> Value {
        arguments["requestId"] = self.requests.replace(self.requests.get() + 1).to_string().into();
        let params = json!({ "name": tool, "arguments": arguments });
        let body = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
        let request = self.client.post(self.dev.json["mcp"][0].as_str().unwrap());
        let request = request.bearer_auth(token(&self.dev.json, "agent-1")).body(body.to_string());
        let request = request.header("content-type", "application/json");
        let response = request.header("quorate-profiles", "quorate-tools-1, quorate-actions-1").send().await.unwrap();
        serde_json::from_str::<Value>(&response.text().await.unwrap()).unwrap()["result"]["structuredContent"].take()
    }

    /// Returns the token.
    async fn claim(&self, step: &str) -> Value {
        self.call("claim", json!({ "runId": self.run, "stepId": step })).await["data"]["token"].take()
    }

    async fn propose(&self, claim: &Value, arguments: Value) -> Value {
        self.call("quorate_begin_call", json!({ "token": claim, "tool": "bank/pay", "arguments": arguments, "try": 1 }))
            .await
    }

    /// Returns the work item of the approval.
    async fn submit(&self, claim: &Value) -> String {
        let answer = self.call("submit", json!({ "token": claim, "output": {}, "summary": "Paying 48." })).await;
        assert_eq!(answer["ok"], true, "{answer}");
        let view = self.json("ops", &format!("runs show {}", self.run));
        view["workItems"][0]["id"].as_str().unwrap().to_owned()
    }

    async fn execute(&self, claim: &Value, action: u32, outcome: &str) {
        let begun = self.call("quorate_begin_action", json!({ "token": claim, "action": action })).await;
        let end = json!({ "token": claim, "call": begun["data"]["call"], "outcome": outcome });
        assert_eq!(self.call("quorate_end_call", end).await["ok"], true, "{begun}");
    }

    fn bind(&self, bindings: &str) {
        let file = self.dev.folder.file("payout/bindings.yaml", &opened(bindings));
        self.dev.says(
            "ops",
            &format!("process apply --yes {}", file.parent().unwrap().display()),
            "changed the bindings",
        );
    }

    /// Returns the path of an export with the outcome of a call. An export can lack the last moments.
    async fn audit_log(&self) -> String {
        let data = self.dev.folder.0.join("data");
        let start = std::time::Instant::now();
        loop {
            let (_, log, error) = run(&["audit", "log", "--data", data.to_str().unwrap()]);
            if log.contains("call_ended") {
                return self.dev.folder.file("log.jsonl", &log).display().to_string();
            }
            assert!(start.elapsed() < Duration::from_mins(1), "{log}{error}");
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Erases the run, whose requester has approved its only call.
    async fn assert_self_approval_outlasts_erasure(&self) {
        let before = self.dev.folder.0.join("before.jsonl").display().to_string();
        std::fs::rename(self.audit_log().await, &before).unwrap();
        self.dev.says("ops", &format!("runs cancel {} --reason Done --yes", self.run), "cancelled");
        self.dev.says("ops", &format!("runs erase {} --reason Asked --yes", self.run), "is erased");
        let after = self.audit_log().await;
        for log in [&before, &after] {
            let (_, _, error) = run(&["audit", "verify", log, "--four-eyes"]);
            assert!(error.contains("approved by the requester: 1 call"), "{log}: {error}");
        }
        let text = std::fs::read_to_string(&after).unwrap();
        for kept in text.lines().filter(|line| line.contains(&self.run) && !line.contains("erasure_requested")) {
            assert!(["@example.com", "arguments", "note"].iter().all(|part| !kept.contains(part)), "{kept}");
        }
        let (status, report, error) = run(&["audit", "verify", &before, &after]);
        assert!(status == 0 && report.contains("the content of 1 erased run"), "{report}{error}");
    }

    fn json(&self, who: &str, command: &str) -> Value {
        serde_json::from_str(&self.dev.says(who, &format!("{command} --json"), "{")).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_print_each_argument_before_they_approve() {
    let payout = Payout::start().await;
    let (dev, run) = (&payout.dev, &payout.run);
    dev.says("fin", &format!("runs actions {run}"), "the run has no action");
    let claim = payout.claim("assess").await;
    // It does not fit into the text of the work item.
    let note = format!("{}END", "inputs.amount,".repeat(1000));
    payout.propose(&claim, json!({ "amount": 4800, "to": "DE99\u{202e}3021", "note": note })).await;
    let item = payout.submit(&claim).await;

    dev.says("fin", "work list", "Pay: €4 800.00, “DE99[U+202E]3021”");
    let url = format!("{}/admin/v1/runs/{run}/actions", dev.json["admin"][0].as_str().unwrap());
    let get = async |query: &str| http("GET", &format!("{url}{query}"), token(&dev.json, "fin@example.com"), "").await;
    let shown = payout.json("fin", &format!("work show {item}"));
    assert_eq!(shown["actions"]["actions"][0]["arguments"]["note"], note);
    assert_eq!(get(&format!("?item={item}")).await, (200, shown["actions"].clone()));
    assert_eq!(get("").await, (200, payout.json("fin", &format!("runs actions {run}"))));
    assert_eq!([get("?item=1").await.0, get(&format!("?item={item}9")).await.0], [422, 404]);

    let decision = json!({
        "runId": run, "workItemId": item, "snapshot": shown["workItem"]["snapshot"], "decision": "approved", "requestId": "d",
    });
    assert_eq!(
        tool(&dev.json, token(&dev.json, "fin@example.com"), "decide", decision).await["error"]["code"],
        "forbidden"
    );
    for (command, end) in
        [(format!("work show {item}"), "Approving does this:"), (format!("work decide {item} approved --yes"), "Sent.")]
    {
        let text = dev.says("fin", &command, end);
        assert!(text.contains("€4 800.00") && text.contains(&note) && text.contains("202E"), "{text}");
    }
    dev.says("mira", &format!("runs actions {run}"), "Action 1: bank/pay (not executed yet)");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_story_tells_what_became_of_each_action_in_few_lines() {
    let payout = Payout::start().await;
    let (dev, run) = (&payout.dev, &payout.run);
    let claim = payout.claim("assess").await;
    dev.says("ops", "runs find --refused-call", "no runs");
    assert_eq!(payout.propose(&claim, json!({ "amount": 480_000 })).await["ok"], false);
    for number in 1..=30 {
        payout.propose(&claim, json!({ "amount": 100 + number })).await;
    }
    payout.call("quorate_withdraw_action", json!({ "token": claim, "action": 30 })).await;
    dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    let claim = payout.claim("pay").await;
    for action in 1..=20 {
        payout.execute(&claim, action, "done").await;
    }
    payout.execute(&claim, 21, "failed").await;
    dev.says("ops", "runs stuck", "bank/pay, call 21 (failed)");
    dev.says("ops", "runs calls", "RUN STEP CALL skip");
    dev.says("ops", &format!("runs settle-call {run} pay 20 skip --yes"), "has reported that this call happened");
    dev.says("ops", &format!("runs settle-call {run} pay 21 skip --yes"), "The agents go on");
    dev.says("ops", &format!("runs calls {run}"), "It is skipped, and is not retried.");
    let claim = payout.claim("pay").await;
    payout.execute(&claim, 22, "done").await;
    payout.execute(&claim, 23, "unknown").await;
    dev.says("ops", &format!("runs cancel {run} --reason r --yes"), "cancelled");

    let ops = Browser::sign_in(&dev.json, "ops@example.com").await;
    let story = dev.says("ops", &format!("runs show {run}"), "Timeline");
    let print = ops.page(&format!("/runs/{run}?print=1")).await;
    for (label, text) in [
        ("Proposed", "bank/pay with amount 110 (action 10)"),
        ("Proposed", "20 further actions"),
        ("Withdrawn", "action 30"),
        ("Final proposal", "actions 1 to 29"),
        ("Shown for approval", "actions 1 to 29"),
        ("Decided about", "actions 1 to 29"),
        ("Call", "10. bank/pay with amount 110 (action 10) → done"),
        ("Call", "21. bank/pay with amount 121 (action 21) → failed"),
        ("Also executed", "actions 11 to 20"),
        ("It did not happen, and is skipped", "call 21, of bank/pay (action 21)"),
        ("Not executed", "actions 21, 24 to 29"),
    ] {
        assert!(story.contains(&format!("{label}: {text}")), "{label}: {text} is not in {story}");
        assert!(print.contains(label) && print.contains(text), "{label}: {text} is not in {print}");
    }
    assert!(!story.contains("amount 111") && !story.contains("twice"), "{story}");

    dev.says("ops", "runs find --refused-call", &format!("{run} payout 1 cancelled, refused call"));
    dev.says("ops", "process figures payout", "A tool call was refused in 1 run.");
    let page = ops.page("/runs?refusedCall=true").await;
    assert!(
        page.contains(run) && page.contains("A tool call was refused") && page.contains("runs.csv?refusedCall=true")
    );
    let csv = ops.page("/runs.csv?refusedCall=true").await;
    assert!(csv.contains("refused_call") && csv.contains(",yes"), "{csv}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_claim_between_two_actions_is_no_second_effect() {
    let payout = Payout::start().await;
    let (dev, run) = (&payout.dev, &payout.run);
    let claim = payout.claim("assess").await;
    for amount in [1, 2] {
        payout.propose(&claim, json!({ "amount": amount })).await;
    }
    dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    payout.execute(&payout.claim("pay").await, 1, "done").await;
    dev.says("ops", &format!("runs end-claim {run} pay --reason r --yes"), "pay");
    let claim = payout.claim("pay").await;
    payout.execute(&claim, 2, "done").await;
    payout.call("submit", json!({ "token": claim, "output": {}, "summary": "s" })).await;
    let story = dev.says("ops", &format!("runs show {run}"), "ended as paid");
    assert!(!story.contains("twice") && !story.contains("Not executed"), "{story}");
    assert_eq!(payout.json("ops", "runs find")["items"][0].get("possiblyTwice"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_overrides_a_limit_only_if_a_person_has_read_its_warning() {
    for is_at_terminal in [true, false] {
        let payout = Payout::start().await;
        payout.bind(&format!("{BINDINGS}    limits: {{ none: {{ at_most: 0, per: 1d }} }}\nescalations: g_finance\n"));
        let claim = payout.claim("assess").await;
        payout.propose(&claim, json!({ "amount": 48 })).await;
        let item = payout.submit(&claim).await;
        payout.dev.says("fin", &format!("work show {item}"), "Above a limit");
        payout.dev.says("fin", "work list", "Above a limit");
        let approve = format!("work decide {item} approved");
        if is_at_terminal {
            let shown = payout.dev.answers(&format!("{approve} --as fin@example.com"), "Send it?", "y");
            assert!(shown.contains("you allow the call despite this limit"), "{shown}");
        } else {
            payout.dev.says("fin", &format!("{approve} --yes"), "overrides no limit");
        }
        let begun =
            payout.call("quorate_begin_action", json!({ "token": payout.claim("pay").await, "action": 1 })).await;
        assert!(!begun["data"][if is_at_terminal { "call" } else { "escalated" }].is_null(), "{begun}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_say_that_a_return_overrides_a_limit() {
    let payout = Payout::start().await;
    let dev = &payout.dev;
    let limits = "    limits: { daily: { sum: /amount, at_most: 10, per: 1d } }\n";
    payout.bind(&format!("{BINDINGS}{limits}"));
    let claim = payout.claim("assess").await;
    payout.propose(&claim, json!({ "amount": 48 })).await;
    dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    payout.call("quorate_begin_action", json!({ "token": payout.claim("pay").await, "action": 1 })).await;

    let groups = payout.json("ops", "runs escalations");
    let return_all = format!("runs return {} --note Yes --yes", groups["groups"][0]["id"].as_str().unwrap());
    let refused = dev.says("ops", &return_all, "needs a decision of its own");
    assert!(refused.contains(&format!("runs show {}", payout.run)) && !refused.contains("retry the"), "{refused}");

    dev.says("ops", "work list", "Escalation:");
    let view = payout.json("ops", &format!("runs show {}", payout.run));
    let item = view["workItems"][0]["id"].as_str().unwrap();
    let said = dev.says("ops", &format!("work decide {item} returned --note Yes --yes"), "executes this call anyway");
    assert!(said.contains("this action adds €48.00") && said.contains("Payment (amount): €48.00"), "{said}");

    payout.execute(&payout.claim("pay").await, 1, "done").await;
    let (_, report, error) = run(&["audit", "verify", &payout.audit_log().await]);
    let overrides = report.split_once("Allowed despite a limit or a restore: 1 call");
    assert!(overrides.is_some_and(|(_, table)| table.contains("ops@example.com")), "{report}{error}");
    dev.says("ops", &format!("runs show {}", payout.run), "Executed anyway: The server had stopped call 1");
    let data = dev.folder.0.join("data");
    let (_, record, _) = run(&["audit", "export", &payout.run, "--data", data.to_str().unwrap()]);
    let (_, report, error) = run(&["audit", "verify", dev.folder.file("run.jsonl", &record).to_str().unwrap()]);
    assert!(report.contains("pay calls bank/pay, allowed by"), "{report}{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_skips_a_stopped_action_and_the_log_says_why() {
    let payout = Payout::start().await;
    let dev = &payout.dev;
    payout.bind(&format!("{BINDINGS}    limits: {{ daily: {{ sum: /amount, at_most: 10, per: 1d }} }}\n"));
    let claim = payout.claim("assess").await;
    for amount in [48, 2] {
        payout.propose(&claim, json!({ "amount": amount })).await;
    }
    dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    payout.call("quorate_begin_action", json!({ "token": payout.claim("pay").await, "action": 1 })).await;
    dev.says("ops", "work list", "Escalation: Action 1");
    let view = payout.json("ops", &format!("runs show {}", payout.run));
    let item = view["workItems"][0]["id"].as_str().unwrap();
    let url = format!("{}/admin/v1/work/{item}/skip-action", dev.json["admin"][0].as_str().unwrap());
    let stale = http("POST", &url, token(&dev.json, "ops@example.com"), r#"{"snapshot":"old","note":"n"}"#).await;
    assert_eq!(stale.0, 409, "{stale:?}");
    dev.says("ops", &format!("work decide {item} skipped --note Duplicate --yes"), "Sent.");
    payout.execute(&payout.claim("pay").await, 2, "done").await;
    let log = std::fs::read_to_string(payout.audit_log().await).unwrap();
    assert!(log.contains("action_skipped") && log.contains("Action 1, of bank/pay. Duplicate"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_records_an_action_as_made_by_hand() {
    let payout = Payout::start().await;
    let dev = &payout.dev;
    payout.bind(&format!(
        "{BINDINGS}    limits: {{ daily: {{ sum: /amount, at_most: 60, per: 1d, allowed_by: nobody }} }}\n"
    ));
    let claim = payout.claim("assess").await;
    for amount in [48, 20] {
        payout.propose(&claim, json!({ "amount": amount })).await;
    }
    dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    let claim = payout.claim("pay").await;
    payout.execute(&claim, 1, "done").await;
    payout.call("quorate_begin_action", json!({ "token": claim, "action": 2 })).await;
    let view = payout.json("ops", &format!("runs show {}", payout.run));
    let item = view["workItems"][0]["id"].as_str().unwrap();
    dev.says("ops", &format!("work show {item}"), "Your decisions: completed, returned, skipped, made-by-hand, failed");
    dev.says("ops", &format!("work show {item}"), "returned: allows nothing");
    dev.says("ops", &format!("work decide {item} made-by-hand --yes"), "needs --reference");
    dev.says("ops", &format!("work decide {item} made-by-hand --reference T-4711 --yes"), "Sent.");
    dev.says("ops", &format!("runs actions {}", payout.run), "Action 2: bank/pay (executed by hand)");
    let log = payout.audit_log().await;
    assert!(std::fs::read_to_string(&log).unwrap().contains("T-4711"));
    let (_, report, error) = run(&["audit", "verify", &log, "--four-eyes", "--json"]);
    assert!(report.contains(r#""calls":2,"approvedByOthers":2,"approvedByRequester":0"#), "{report}{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_shows_a_requester_who_has_accepted_a_changed_tool() {
    let mut payout = Payout::start().await;
    payout.bind(&format!("{BINDINGS}{TRUSTED_REQUESTER}"));
    let start = json!({ "process": "payout", "inputs": { "amount": 48 }, "requestId": "own" });
    let started = tool(&payout.dev.json, token(&payout.dev.json, "ops@example.com"), "start_run", start).await;
    started["data"]["run"]["id"].as_str().unwrap().clone_into(&mut payout.run);
    let claim = payout.claim("assess").await;
    let call = json!({ "token": claim, "tool": "bank/pay", "arguments": { "amount": 48 }, "try": 1, "schema": "old" });
    payout.call("quorate_begin_call", call).await;
    payout.dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    payout.call("quorate_begin_action", json!({ "token": payout.claim("pay").await, "action": 1 })).await;
    let view = payout.json("ops", &format!("runs show {}", payout.run));
    let decide = format!("work decide {} returned --note Fine --yes", view["workItems"][0]["id"].as_str().unwrap());
    payout.dev.says("ops", &decide, "This is about these calls:");
    payout.execute(&payout.claim("pay").await, 1, "done").await;
    payout.assert_self_approval_outlasts_erasure().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_does_not_hide_that_a_person_approved_her_own_payment() {
    let mut payout = Payout::start().await;
    payout.bind(&format!("{BINDINGS}{TRUSTED_REQUESTER}"));
    let start = json!({ "process": "payout", "inputs": { "amount": 4800 }, "requestId": "own" });
    let started = tool(&payout.dev.json, token(&payout.dev.json, "fin@example.com"), "start_run", start).await;
    started["data"]["run"]["id"].as_str().unwrap().clone_into(&mut payout.run);
    let claim = payout.claim("assess").await;
    payout.propose(&claim, json!({ "amount": 4800 })).await;
    payout.dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    payout.execute(&payout.claim("pay").await, 1, "done").await;
    payout.assert_self_approval_outlasts_erasure().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_cannot_hide_a_lost_try_with_the_words_of_a_limit() {
    let payout = Payout::start().await;
    payout.bind("roles: { finance: g_finance }");
    let renewed = payout.call("renew", json!({ "token": payout.claim("assess").await, "progress": "Sent" })).await;
    let note = format!("Action 1 is stopped.\n{}", quorate_statemachine::replay::questions::notes::CHOICES);
    payout.call("escalate", json!({ "token": renewed["data"]["token"], "note": note })).await;
    let view = payout.json("ops", &format!("runs show {}", payout.run));
    let item = view["workItems"][0]["id"].as_str().unwrap();
    payout.dev.says("ops", &format!("work decide {item} returned --note Again --yes"), "Sent.");
    payout.submit(&payout.claim("assess").await).await;
    assert!(payout.json("ops", "runs find")["items"][0].get("possiblyTwice").is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_action_warns_of_later_ones_and_is_not_done_twice() {
    let payout = Payout::start().await;
    let (dev, show) = (&payout.dev, format!("runs show {}", payout.run));
    payout.bind(&format!("{BINDINGS}    limits: {{ daily: {{ sum: /amount, at_most: 10, per: 1d }} }}\n"));
    let claim = payout.claim("assess").await;
    for amount in [48, 2] {
        payout.propose(&claim, json!({ "amount": amount })).await;
    }
    dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    let renewed = payout.call("renew", json!({ "token": payout.claim("pay").await, "progress": "Trying" })).await;
    payout.call("quorate_begin_action", json!({ "token": renewed["data"]["token"], "action": 1 })).await;
    dev.says("ops", &show, "More actions wait behind it.");

    let view = payout.json("ops", &show);
    let item = view["workItems"][0]["id"].as_str().unwrap();
    dev.says("ops", &format!("work decide {item} completed --summary Paid --yes"), "Sent.");
    let story = dev.says("ops", &show, "Not executed: actions 1, 2");
    assert!(!story.contains("twice"), "{story}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_a_server_tells_reconcile_which_argument_has_cents() {
    let payout = Payout::start().await;
    payout.bind("actions: { bank/pay: { success: { text: { not_equals: declined } }, show: { /cents: { currency: EUR, minor_units: true } } } }");
    let claim = payout.claim("assess").await;
    payout.propose(&claim, json!({ "cents": 4800, "reference": "INV-4711" })).await;
    payout.dev.says("fin", &format!("work decide {} approved --yes", payout.submit(&claim).await), "Sent.");
    payout.execute(&payout.claim("pay").await, 1, "done").await;
    let log = payout.audit_log().await;
    let now = quorate_env::clock::system_time().to_string();
    let (today, _) = now.split_once('T').unwrap();
    for (amount, expected) in [("-48.00", 0), ("-4800.00", 1)] {
        let statement =
            payout.dev.folder.file("bank.csv", &format!("Date,Reference,Amount\n{today},INV-4711,{amount}\n"));
        let (status, output, error) = run(&["audit", "reconcile", &log, statement.to_str().unwrap()]);
        assert_eq!(status, expected, "{amount}: {output}{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_says_that_its_writes_are_paused_but_not_why() {
    let payout = Payout::start().await;
    let show = format!("runs show {}", payout.run);
    payout.dev.says("ops", "writes pause --process payout --reason Fraud", "are paused");
    let shown = payout.dev.says("fin", &show, "The writes of the process payout are paused.");
    assert!(!shown.contains("Fraud"), "{shown}");
    payout.dev.says("ops", "writes resume --process payout --reason Checked", "are resumed");
    assert!(!payout.dev.says("fin", &show, "assess").contains("are paused"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_only_proposes_is_not_done_twice() {
    let payout = Payout::start().await;
    let (dev, run) = (&payout.dev, &payout.run);
    let progress = "[claim 1 since 2026-01-01T00:00:00.000Z] Reading the plan";
    payout.call("renew", json!({ "token": payout.claim("assess").await, "progress": progress })).await;
    dev.says("ops", &format!("runs end-claim {run} assess --reason r --yes"), "assess");
    let claim = payout.claim("assess").await;
    payout.propose(&claim, json!({ "amount": 48 })).await;
    payout.submit(&claim).await;
    let story = dev.says("ops", &format!("runs show {run}"), "Reading the plan");
    assert!(!story.contains("twice") && !story.contains("[claim"), "{story}");
    assert_eq!(payout.json("ops", "runs find")["items"][0].get("possiblyTwice"), None);
}
