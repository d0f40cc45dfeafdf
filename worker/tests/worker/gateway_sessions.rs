//! A call is made in the session in which it was asked, or not at all.

use serde_json::json;

use crate::bank::{Bank, Route, payments};
use crate::fixture::{LONG_LEASE_S, assert_contains, eventually};
use crate::gateway_fixture::{Agent, HOLD, Site};

#[tokio::test]
async fn each_agent_has_its_own_session_at_its_replica() {
    let mut site = Site::with_desk(json!({})).await;
    let agent = site.start(&format!("{HOLD} --process job")).await;
    let elsewhere = site.start(HOLD).await;
    let stranger = Agent { url: agent.url.clone(), ..site.direct("stranger") };
    agent.desk("select", "sandbox").await.ok();
    assert_eq!(stranger.desk("select", "").await.ok(), "live");
    stranger.desk("select", "other").await.ok();
    let claim = stranger.claim(&site.fixture.start("job", "A").await, "work").await;
    assert_eq!(stranger.call("desk__select", json!({ "quorate_claim": claim })).await.ok(), "other");

    let calls = [agent.desk("run", "1").await, agent.desk("run", "2").await, agent.desk("run", "3").await];
    for call in &calls {
        site.fixture.approve_actions(call.id()).await;
    }
    elsewhere.result_of(calls[2].id()).await.ok();
    assert_eq!(elsewhere.desk("run", "3").await.id(), calls[2].id());
    assert_contains(&elsewhere.desk("run", "4").await.error(), "You have a new session");
    assert_eq!(site.desk_writes(), ["sandbox:1", "sandbox:2", "sandbox:3"]);
}

#[tokio::test]
async fn a_call_is_not_made_after_its_tool_server_or_its_gateway_has_ended() {
    let mut site = Site::with_desk(json!({})).await;
    let agent = site.start(HOLD).await;
    agent.desk("select", "sandbox").await.ok();
    let first = agent.desk("run", "clear").await;
    agent.desk("echo", "exit").await.error();
    site.fixture.approve_actions(first.id()).await;
    assert_contains(&agent.result_of(first.id()).await.error(), "The session of this call has ended");
    assert_contains(&agent.desk("run", "clear").await.error(), "You have a new session");

    let second = agent.desk("run", "clear").await;
    site.fixture.wait_for("gateway-0.log", &format!("{} propose: next is", second.id())).await;
    site.gateways[0].kill().await.unwrap();
    let agent = site.start(HOLD).await;
    site.fixture.approve_actions(second.id()).await;
    assert_contains(&agent.result_of(second.id()).await.error(), "The session of this call has ended");
    assert_contains(&agent.desk("run", "clear").await.error(), "You have a new session");

    agent.desk("select", "sandbox").await.ok();
    site.finish(&agent, &agent.desk("run", "clear").await).await.ok();
    assert_eq!(site.desk_writes(), ["sandbox:clear"]);
}

#[tokio::test]
async fn an_http_server_that_issues_session_ids_gets_no_call_in_a_later_session() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    let mut bank = Bank::new(&site.fixture, Route::Http).await;
    site.add_server("shop", json!({ "url": site.fixture.read("bank-url") }));
    site.init().await;
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    let refund = async |order: &str| agent.ask("shop__refund", json!({ "order": order })).await;
    // A busy server does not end the session.
    site.fixture.write("fault", r#"{"once": true, "pays": false, "status": 429}"#);
    site.finish(&agent, &refund("A").await).await.ok();
    assert_eq!(payments(&site.fixture, "A").len(), 1);

    let held = refund("B").await;
    bank.stop(&site.fixture).await;
    bank.start(&site.fixture).await;
    site.fixture.approve_actions(held.id()).await;
    assert_contains(&agent.result_of(held.id()).await.error(), "The session of this call has ended");
    assert!(payments(&site.fixture, "B").is_empty());
}

#[tokio::test]
async fn a_write_is_refused_if_a_read_has_used_another_session() {
    let mut site = Site::with_desk(json!({})).await;
    let first = site.start(HOLD).await;
    let second = site.start(HOLD).await;
    // More records than fit on a page.
    for _ in 0..6 {
        first.desk("select", "sandbox").await.ok();
        second.desk("echo", "page").await.ok();
        assert_contains(&second.desk("run", "clear").await.error(), "You have a new session");
    }
    second.desk("select", "sandbox").await.ok();
    site.finish(&second, &second.desk("run", "clear").await).await.ok();
    assert_eq!(site.desk_writes(), ["sandbox:clear"]);

    let records = |log: &str| site.fixture.count(log, "next is session_recorded");
    eventually("the records", async || records("gateway-0.log") + records("gateway-1.log") >= 12).await;
}

async fn with_desk_in_job() -> Site {
    let site = Site::with_desk(json!({})).await;
    std::fs::create_dir(site.fixture.path("job")).unwrap();
    site.fixture.write("job/PROCESS.md", &site.fixture.read("process.md"));
    site.fixture.apply("job", "tools: { work: { desk/select: {}, desk/echo: {}, desk/run: {} } }");
    site
}

#[tokio::test]
async fn only_a_step_that_has_used_an_ended_session_is_told_of_it() {
    let mut site = with_desk_in_job().await;
    let agent = site.start("--process job").await;
    let call = async |claim: &str, tool: &str, text: &str| {
        agent.ask(tool, json!({ "quorate_claim": claim, "text": text })).await
    };
    let old = agent.claim(&site.fixture.start("job", "A").await, "work").await;
    call(&old, "desk__select", "sandbox").await.ok();
    call(&old, "desk__echo", "exit").await.error();
    eventually("a new program", async || site.fixture.count("gateway-0.log", "desk is connected") == 2).await;

    let new = agent.claim(&site.fixture.start("job", "B").await, "work").await;
    call(&new, "desk__run", "new").await.ok();
    assert_contains(&call(&old, "desk__run", "old").await.error(), "You have a new session");
    assert_eq!(site.desk_writes(), ["live:new"]);
}

#[tokio::test]
async fn a_claim_is_told_of_its_calls_at_another_replica() {
    let mut site = with_desk_in_job().await;
    let first = site.start("--process job").await;
    let second = site.start("--process job").await;
    let claim = first.claim(&site.fixture.start("job", "A").await, "work").await;
    let call = async |agent: &Agent, tool: &str, text: &str| {
        agent.ask(tool, json!({ "quorate_claim": claim, "text": text })).await
    };
    call(&first, "desk__select", "sandbox").await.ok();
    call(&second, "desk__echo", "page").await.ok();
    assert_contains(&call(&second, "desk__run", "clear").await.error(), "You have a new session");
    call(&second, "desk__select", "sandbox").await.ok();
    call(&second, "desk__run", "clear").await.ok();
    assert_contains(&call(&first, "desk__run", "clear").await.ok(), "not executed again");
    call(&second, "desk__run", "fill").await.ok();

    call(&first, "desk__select", "other").await.ok();
    assert_contains(&call(&second, "desk__run", "drop").await.error(), "You have a new session");
    assert_eq!(site.desk_writes(), ["sandbox:clear", "sandbox:fill"]);
}
