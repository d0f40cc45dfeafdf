//! `quorate gateway --hold`: the calls of agents that have no claim.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::fixture::{assert_contains, build_folder, eventually};
use crate::gateway_fixture::{Agent, FIND, HOLD, PAY, STEPS, Site};

fn payment(amount: u32) -> Value {
    json!({ "order": "A-17", "amount": amount })
}

/// Returns the id.
async fn held(agent: &Agent, arguments: Value) -> String {
    let answer = agent.call(PAY, arguments).await;
    assert_contains(&answer.ok(), &format!("/runs/{}", answer.id()));
    answer.id().to_owned()
}

/// The first answer can come before the result on a busy machine.
async fn result(agent: &Agent, arguments: Value) -> crate::gateway_fixture::Answer {
    agent.result_of(agent.call(PAY, arguments).await.id()).await
}

#[tokio::test]
async fn a_write_waits_for_a_person_and_is_made_once_by_any_replica() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let (first, second) = (site.start(HOLD).await, site.start(HOLD).await);
    assert_eq!(first.call(FIND, json!({})).await.ok(), "found with Bearer [secret]");
    assert_contains(&first.call(PAY, json!({ "sum": 48 })).await.error(), "/sum is unknown");

    let ids = join_all([&first, &second, &first, &second].map(|agent| held(agent, payment(48)))).await;
    let id = &ids[0];
    assert!(ids.iter().all(|other| other == id), "{ids:?}");
    let same_number = format!(r#"{{"name":"{PAY}","arguments":{{"amount":48.0,"order":"A-17"}}}}"#);
    assert_eq!(second.request("tools/call", &same_number).await.id(), id);
    let stranger = Agent { url: first.url.clone(), ..site.direct("stranger") };
    assert_ne!(&held(&stranger, payment(48)).await, id);
    assert!(site.shop.payments().is_empty());

    site.fixture.approve_actions(id).await;
    site.wait_for_payments(1).await;
    assert_eq!(second.result_of(id).await.ok(), "payment 1");
    site.gateways[0].kill().await.unwrap();
    let repeat = second.call(PAY, payment(48)).await.ok();
    assert!(repeat.starts_with("[Nothing was sent now.") && repeat.ends_with("payment 1"), "{repeat}");
    assert_eq!(site.shop.payments(), [r#""order":"A-17","amount":48"#]);
    assert_eq!(site.fixture.view(id).await["run"]["startedBy"], "bot");
}

#[tokio::test]
async fn a_second_effect_is_asked_for_and_its_approver_is_told_of_the_first() {
    let mut site = Site::new().await;
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }");
    let agent = site.start(HOLD).await;
    let first = result(&agent, payment(48)).await;
    assert_eq!(first.ok(), "payment 1");

    let again = |id: &str| json!({ "order": "A-17", "amount": 48, "quorate_again": id });
    assert_eq!(agent.call(PAY, again("r_made_up")).await.id(), first.id());
    let second = held(&agent, again(first.id())).await;
    assert_eq!(held(&agent, again(first.id())).await, second);
    site.fixture.approve_actions(&second).await;
    assert_eq!(agent.result_of(&second).await.ok(), "payment 2");
    let summary = site.fixture.view(&second).await["data"]["steps"]["propose"]["summary"].to_string();
    assert!(summary.contains("was made before") && summary.contains(first.id()), "{summary}");
    assert_eq!(site.fixture.view(&second).await["data"]["inputs"]["call"], "Second time: pay A-17, 48");
    assert_eq!(agent.call(PAY, again(first.id())).await.id(), second);
    assert_eq!(site.shop.payments().len(), 2);

    let forgetful = site.start(&format!("{HOLD} --repeat-window 1ms")).await;
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert_eq!(result(&forgetful, payment(48)).await.ok(), "payment 3");
}

#[tokio::test]
async fn the_agent_learns_why_a_call_was_not_made() {
    let mut site = Site::new().await;
    site.hold_with("{ require: { /amount: { at_most: 1000 } }, reads_if: { /amount: { equals: 0 } } }");
    let agent = site.start(&format!("{HOLD} --max-held 2")).await;
    let refused = result(&agent, payment(4800)).await;
    assert_eq!(refused.state(), "refused");
    assert_contains(&refused.error(), "is at most 1,000");

    let (rejected, cancelled) = (held(&agent, payment(1)).await, held(&agent, payment(2)).await);
    assert_contains(&agent.call(PAY, payment(3)).await.error(), "You have 2 calls");
    assert_eq!(held(&agent, payment(2)).await, cancelled);
    site.fixture.decide(&rejected, "rejected", "The order was never paid.").await;
    assert_contains(&agent.result_of(&rejected).await.error(), "The order was never paid.");
    site.fixture.cancel(&cancelled).await;
    assert_eq!(agent.result_of(&cancelled).await.state(), "not_made");
    assert_eq!(agent.call(PAY, payment(2)).await.state(), "not_made");
    assert_contains(&agent.call("wait_for_call", json!({ "id": "r_none" })).await.error(), "no pending call");
    assert!(site.shop.payments().is_empty());

    // Each read gets a new answer.
    assert_eq!(
        [agent.call(PAY, payment(0)).await.ok(), agent.call(PAY, payment(0)).await.ok()],
        ["payment 1", "payment 2"]
    );
}

#[tokio::test]
async fn calls_that_arrive_together_stay_within_the_limit() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let agent = site.start(&format!("{HOLD} --max-held 3")).await;
    join_all((1..=12).map(|amount| agent.call(PAY, payment(amount)))).await;

    // Repeats show what became of each, also if a busy machine has delayed its first answer.
    let mut refused = 0;
    for amount in 1..=12 {
        let answer = agent.call(PAY, payment(amount)).await;
        refused += usize::from(answer.0.to_string().contains("You have 3 calls"));
    }
    assert_eq!(refused, 9);
}

#[tokio::test]
async fn the_agent_learns_the_error_of_its_tool_and_that_an_owner_has_skipped_the_call() {
    let mut site = Site::new().await;
    site.hold_with("{ success: { text: { contains: booked } } }");
    let key = site.fixture.operate(&["agent-keys", "create", "kims", "--acts-for", "kim@example.com"]);
    let agent = Agent { token: key.trim().to_owned(), ..site.start(HOLD).await };
    let id = held(&agent, payment(48)).await;
    assert_eq!(site.fixture.view(&id).await["data"]["inputs"]["requester"], "kim@example.com");
    site.fixture.approve_actions(&id).await;
    assert_eq!(agent.result_of(&id).await.error(), "payment 1");
    assert_eq!(agent.call(PAY, payment(48)).await.state(), "failed");
    site.fixture.operate(&["runs", "settle-call", &id, "make", "1", "skip", "--yes"]);
    let skipped = agent.result_of(&id).await;
    assert_eq!(skipped.state(), "not_made");
    assert_contains(&skipped.error(), "A person has skipped it.");
    assert_eq!(site.shop.payments().len(), 1);
}

#[tokio::test]
async fn only_the_gateway_starts_and_does_the_runs_of_pending_calls() {
    let mut site = Site::new().await;
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }");
    let agent = site.start(HOLD).await;
    let inputs = json!({ "call": "pay", "agent": "boss", "tool": "shop/pay", "arguments": payment(48), "digest": "d" });
    let start = json!({ "process": "agent-calls", "inputs": inputs });
    assert_contains(&agent.write("start_run", start.clone()).await.error(), "Only the gateway starts");
    assert_contains(&site.direct("bot").write("start_run", start.clone()).await.error(), "access.starters");
    // Another gateway with the same key passes it on.
    let forged = site.start(STEPS).await.write("start_run", start).await.data()["run"]["id"].take();
    assert_eq!(agent.result_of(forged.as_str().unwrap()).await.state(), "refused");
    assert!(site.shop.payments().is_empty());
}

#[tokio::test]
async fn a_gateway_that_is_killed_during_a_call_leaves_it_to_a_person() {
    let mut site = Site::with_lease(2).await;
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }");
    let agent = site.start(HOLD).await;
    site.shop.answers.send_replace(false);
    let id = held(&agent, payment(48)).await;
    site.wait_for_payments(1).await;
    site.gateways[0].kill().await.unwrap();
    site.shop.answers.send_replace(true);

    let agent = site.start(HOLD).await;
    assert_contains(&site.fixture.escalated(&id).await, "is unknown");
    assert_contains(&agent.call(PAY, payment(48)).await.ok(), "a person has to look at it");
    site.fixture.cancel(&id).await;
    assert_eq!(agent.result_of(&id).await.state(), "unknown");
    assert_eq!(site.shop.payments().len(), 1);
}

#[tokio::test]
async fn a_write_waits_while_its_server_has_too_many_running_calls() {
    let mut site = Site::new().await;
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }");
    let agent = site.start(&format!("{HOLD} --max-calls 1")).await;
    site.shop.answers.send_replace(false);
    agent.ask(PAY, payment(48)).await;
    site.wait_for_payments(1).await;

    let colleague = Agent { url: agent.url.clone(), ..site.direct("colleague") };
    let second = colleague.ask(PAY, payment(12)).await;
    site.fixture.wait_for("gateway-0.log", "make: waiting: The tool server shop has too many running calls.").await;
    assert_eq!(site.shop.payments().len(), 1);
    site.shop.answers.send_replace(true);
    assert_eq!(colleague.result_of(second.id()).await.ok(), "payment 2");
}

#[tokio::test]
async fn a_tool_server_that_is_slow_or_dead_stops_no_other() {
    let mut site = Site::new().await;
    let ledger = build_folder().join("examples/ledger");
    site.add_server("books", json!({ "command": ledger, "env": { "LEDGER": "ledger" }, "stateless": true }));
    site.fixture.write("ledger", "");
    site.command("accept").await.unwrap();
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }\n  books/book: {}");
    let agent = site.start(&format!("{HOLD} --max-calls 1")).await;

    site.shop.answers.send_replace(false);
    let slow = held(&agent, payment(48)).await;
    site.wait_for_payments(1).await;
    let reader = agent.clone();
    let mut queued = tokio::spawn(async move { reader.call(FIND, json!({})).await });
    let early = tokio::time::timeout(std::time::Duration::from_secs(3), &mut queued).await;
    assert!(early.is_err(), "the read must wait for the only slot");
    agent.call("books__read", json!({})).await.ok();

    agent.call("books__stop", json!({ "forever": true })).await.error();
    let colleague = Agent { url: agent.url.clone(), ..site.direct("colleague") };
    let booking = colleague.call("books__book", json!({ "line": "one" })).await.id().to_owned();
    site.fixture.approve_actions(&booking).await;
    site.fixture.wait_for("gateway-0.log", "make: waiting: The tool server books").await;
    site.shop.answers.send_replace(true);
    assert_eq!(agent.result_of(&slow).await.ok(), "payment 1");
    queued.await.unwrap().ok();

    std::fs::remove_file(site.fixture.path("ledger.dead")).unwrap();
    eventually("the booking", async || site.fixture.read("ledger") == "one\n").await;
    assert_eq!(colleague.result_of(&booking).await.ok(), "one\n");
}

#[tokio::test]
async fn a_call_goes_to_the_approval_that_its_rule_names() {
    let mut site = Site::new().await;
    let step = "  - { id: finance_ok, person: finance, approve: Allow this call?, next: make }\n";
    let process = site.fixture.read("agent-calls/PROCESS.md");
    let process = process
        .replace("      - { to: make,", "      - { to: finance_ok, when: It is a payment }\n      - { to: make,");
    site.fixture.write("agent-calls/PROCESS.md", &process.replace("  - id: done\n", &format!("{step}  - id: done\n")));
    let bindings = site.fixture.read("agent-calls/bindings.yaml").replace("roles:\n", "roles:\n  finance: g_ops\n");
    site.fixture.write("agent-calls/bindings.yaml", &bindings);
    site.hold_with("{ approval: finance_ok }");
    let agent = site.start(HOLD).await;
    let call = agent.ask(PAY, payment(48)).await;
    assert_eq!(site.finish(&agent, &call).await.ok(), "payment 1");
    assert_eq!(site.fixture.view(call.id()).await["data"]["steps"]["finance_ok"]["decision"], "approved");
}

#[tokio::test]
async fn a_call_goes_through_the_tiers_that_its_amount_needs() {
    let mut site = Site::new().await;
    let step = "  - { id: director_ok, person: director, approve: Allow this call?, next: approve }\n";
    let process = site.fixture.read("agent-calls/PROCESS.md");
    let process =
        process.replace("      - { to: make,", "      - { to: director_ok, when: It is large }\n      - { to: make,");
    site.fixture.write("agent-calls/PROCESS.md", &process.replace("  - id: done\n", &format!("{step}  - id: done\n")));
    let bindings = site.fixture.read("agent-calls/bindings.yaml").replace("roles:\n", "roles:\n  director: g_ops\n");
    site.fixture.write("agent-calls/bindings.yaml", &bindings);
    let tiers = "approvals: { approve: { above: { EUR: 10 } }, director_ok: { above: { EUR: 100 } } }";
    site.hold_with(&format!(
        "{{ amount: {{ at: /amount, currency: EUR }}, success: {{ text: {{ not_equals: declined }} }}, {tiers} }}"
    ));
    let agent = site.start(HOLD).await;
    for (amount, first) in [(48, "approve"), (480, "director_ok")] {
        let call = agent.ask(PAY, payment(amount)).await;
        let step = async || site.fixture.view(call.id()).await["workItems"][0]["stepId"].clone();
        eventually("an approval", async || step().await.is_string()).await;
        assert_eq!(step().await, first);
    }
}

#[tokio::test]
async fn the_approver_gets_the_reason_of_the_agent_and_the_tool_does_not() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let agent = site.start(HOLD).await;
    let call = agent.ask(PAY, json!({ "amount": 48, "quorate_reason": "It came\nbroken." })).await;
    assert_eq!(agent.ask(PAY, json!({ "amount": 48, "quorate_reason": "Other words." })).await.id(), call.id());
    site.finish(&agent, &call).await.ok();
    let summary = site.fixture.view(call.id()).await["data"]["steps"]["propose"]["summary"].to_string();
    assert_contains(&summary, "the agent's own reason, which nobody has checked: It came broken.");
    assert!(!site.shop.requests.lock().unwrap().concat().contains("broken"));
}
