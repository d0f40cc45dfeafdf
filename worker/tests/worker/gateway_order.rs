//! The order of pending calls, and which of them are repeats.

use serde_json::json;

use crate::fixture::assert_contains;
use crate::gateway_fixture::{Agent, HOLD, PAY, Site};

#[tokio::test]
async fn calls_are_made_in_the_order_asked_at_any_replica() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    let first = site.start(HOLD).await;
    let second = site.start(HOLD).await;
    let insert = first.desk("run", "insert").await;
    let delete = second.desk("run", "delete").await;
    let vacuum = first.desk("run", "vacuum").await;
    let payment = second.ask(PAY, json!({})).await;
    site.fixture.approve_actions(payment.id()).await;
    site.fixture.approve_actions(vacuum.id()).await;
    site.fixture.approve_actions(delete.id()).await;

    // Another agent does not wait, but a call to another server does.
    let stranger = Agent { url: first.url.clone(), ..site.direct("stranger") };
    site.finish(&stranger, &stranger.desk("run", "other").await).await.ok();
    assert!(site.shop.payments().is_empty());
    assert_eq!(site.desk_writes(), ["live:other"]);

    site.fixture.approve_actions(insert.id()).await;
    second.result_of(payment.id()).await.ok();
    assert_eq!(site.desk_writes(), ["live:other", "live:insert", "live:delete", "live:vacuum"]);
}

#[tokio::test]
async fn a_call_after_a_rejected_or_failed_one_goes_to_its_approvers_again() {
    let mut site = Site::with_desk(json!({})).await;
    let agent = site.start(HOLD).await;
    let insert = agent.desk("run", "insert").await;
    let delete = agent.desk("run", "delete").await;
    site.fixture.approve_actions(delete.id()).await;
    site.fixture.decide(insert.id(), "rejected", "Wrong table.").await;
    assert_contains(&site.fixture.escalated(delete.id()).await, "was rejected: run insert");
    assert_eq!(site.fixture.view(delete.id()).await["workItems"][0]["assignedTo"]["group"], "g_ops");
    assert!(site.desk_writes().is_empty());
    site.fixture.decide(delete.id(), "returned", "No archive is needed.").await;
    agent.result_of(delete.id()).await.ok();

    let wrong = agent.desk("run", "wrong").await;
    let blind = agent.desk("run", "blind").await;
    site.fixture.approve_actions(blind.id()).await;
    assert_eq!(site.finish(&agent, &wrong).await.error(), "wrong");
    assert_contains(&site.fixture.escalated(blind.id()).await, "has failed: run wrong");
    site.fixture.decide(blind.id(), "failed", "It needs the first.").await;
    assert_eq!(agent.result_of(blind.id()).await.state(), "not_made");

    // The agent knows of the failure now, and needs no operator to go on.
    let corrected = agent.desk("run", "corrected").await;
    site.finish(&agent, &corrected).await.ok();
    let summary = site.fixture.view(corrected.id()).await["data"]["steps"]["propose"]["summary"].to_string();
    assert_contains(&summary, "was not made: run blind");
    assert_eq!(site.desk_writes(), ["live:delete", "live:corrected"]);
}

#[tokio::test]
async fn a_call_is_a_repeat_only_if_nothing_has_come_between() {
    let mut site = Site::with_desk(json!({})).await;
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }");
    let agent = site.start(HOLD).await;
    let pay = async |amount: u32| agent.ask(PAY, json!({ "amount": amount })).await;
    agent.result_of(pay(48).await.id()).await.ok();

    let writes = [agent.desk("put", "0").await, agent.desk("put", "1").await, agent.desk("put", "0").await];
    assert_ne!(writes[0].id(), writes[2].id());
    assert_eq!(agent.desk("put", "0").await.id(), writes[2].id());
    for write in &writes {
        site.finish(&agent, write).await.ok();
    }
    assert_eq!(site.desk_writes(), ["live:0", "live:1", "live:0"]);

    // The same payment is a new call now, but needs a person even below the threshold.
    let second = pay(48).await;
    site.fixture.decide(second.id(), "rejected", "It is paid.").await;
    assert_eq!(pay(48).await.state(), "rejected");
    // A rejected call has changed nothing.
    assert_eq!(agent.desk("put", "0").await.id(), writes[2].id());

    let open = pay(480).await;
    pay(481).await.ok();
    let unclear = pay(480).await;
    assert_eq!(unclear.id(), open.id());
    assert_contains(&unclear.error(), "No new call is pending");
    assert_ne!(agent.ask(PAY, json!({ "amount": 480, "quorate_again": open.id() })).await.id(), open.id());
    assert_eq!(site.shop.payments().len(), 1);
}

#[tokio::test]
async fn a_process_of_0_4_0_keeps_the_order_and_its_calls_outlast_a_restart() {
    let mut site = Site::with_desk(json!({})).await;
    let process = site.fixture.read("agent-calls/PROCESS.md");
    let is_old = |line: &&str| !["  position:", "  session:", "  replica:"].iter().any(|input| line.starts_with(input));
    site.fixture.write("agent-calls/PROCESS.md", &process.lines().filter(is_old).collect::<Vec<_>>().join("\n"));
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    assert_contains(&site.fixture.read("gateway-0.log"), "all agents share the state of desk");
    let insert = agent.desk("run", "insert").await;
    let delete = agent.desk("run", "delete").await;
    for held in [&insert, &delete] {
        site.fixture.wait_for("gateway-0.log", &format!("{} propose: next is", held.id())).await;
    }
    site.gateways[0].kill().await.unwrap();

    let agent = site.start(HOLD).await;
    site.fixture.approve_actions(delete.id()).await;
    assert_eq!(agent.call("wait_for_call", json!({ "id": delete.id(), "seconds": 1 })).await.state(), "running");
    site.fixture.approve_actions(insert.id()).await;
    agent.result_of(delete.id()).await.ok();
    assert_eq!(site.desk_writes(), ["live:insert", "live:delete"]);
}

/// Its rules have no `final_errors`, as in the bindings that 0.5.0 wrote.
async fn site_that_asks_about_errors() -> Site {
    let site = Site::with_desk(json!({ "stateless": true })).await;
    let bindings = site.fixture.read("agent-calls/bindings.yaml").replace(", final_errors: unless_amount", "");
    site.fixture.write("agent-calls/bindings.yaml", &bindings);
    site.apply("agent-calls");
    site
}

#[tokio::test]
async fn a_failed_call_is_made_after_later_ones_only_if_a_person_asks_for_that() {
    let mut site = site_that_asks_about_errors().await;
    let agent = site.start(HOLD).await;
    let fail = async |text: &str| {
        site.fixture.write("desk-answer", r#"{"content":[{"type":"text","text":"No such folder."}],"isError":true}"#);
        let failed = site.finish(&agent, &agent.desk("put", text).await).await;
        assert_eq!(failed.error(), "No such folder.");
        std::fs::remove_file(site.fixture.path("desk-answer")).unwrap();
        site.fixture.write("desk.log", "");
        failed
    };
    let deny = |run: &str| site.fixture.operate(&["runs", "settle-call", run, "make", "1", "not-happened", "--yes"]);

    let old = fail("old").await;
    site.finish(&agent, &agent.desk("put", "new").await).await.ok();
    deny(old.id());
    assert_contains(&site.fixture.escalated(old.id()).await, "could undo later calls");
    assert_eq!(site.desk_writes(), ["live:new"]);
    site.fixture.decide(old.id(), "returned", "The old text is right.").await;
    agent.result_of(old.id()).await.ok();
    assert_eq!(site.desk_writes(), ["live:new", "live:old"]);

    let last = fail("last").await;
    deny(last.id());
    agent.result_of(last.id()).await.ok();
    assert_eq!(site.desk_writes(), ["live:last"]);
}

#[tokio::test]
async fn the_agent_is_told_to_wait_before_a_call_that_depends_on_another() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    let held = site.start(HOLD).await.desk("run", "copy").await;
    assert_contains(&held.ok(), "before you ask for any call that depends on this one");
}

#[tokio::test]
async fn a_failed_call_uses_up_no_room() {
    let mut site = site_that_asks_about_errors().await;
    let agent = site.start(&format!("{HOLD} --max-held 1")).await;
    let wrong = agent.desk("run", "wrong").await;
    assert_contains(&agent.desk("run", "next").await.error(), "You have 1 calls");
    assert_eq!(site.finish(&agent, &wrong).await.state(), "failed");
    assert_contains(&agent.desk("run", "next").await.ok(), "Not done yet");
    assert_contains(&agent.desk("run", "third").await.error(), "You have 1 calls");
}
