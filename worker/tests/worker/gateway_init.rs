//! What `quorate gateway init` writes for many tools, several groups and ordinary errors.

use serde_json::json;

use crate::fixture::{LONG_LEASE_S, assert_contains, eventually};
use crate::gateway_desk::desk_tools;
use crate::gateway_fixture::{Agent, FIND, HOLD, PAY, Site, tool};

const BINDINGS: &str = "agent-calls/bindings.yaml";

async fn site_with(options: &str) -> Site {
    let site = Site::before_init(LONG_LEASE_S).await;
    site.add_desk(json!({ "stateless": true }), &desk_tools());
    site.command(&format!("init --identity gateway --agents bot {options}")).await.unwrap();
    site.apply("agent-calls");
    site
}

fn verify_record(site: &Site, run: &str) {
    site.fixture.write("record.jsonl", &(site.fixture.operate(&["audit", "export", run]) + "\n"));
    site.fixture.operate(&["audit", "verify", site.fixture.path("record.jsonl").to_str().unwrap()]);
}

#[tokio::test]
async fn an_error_needs_no_person_but_an_amount_or_an_unknown_outcome_does() {
    let mut site = site_with("--approvers g_ops --final-errors desk/r*").await;
    let agent = site.start(HOLD).await;
    let wrong = site.finish(&agent, &agent.desk("run", "wrong").await).await;
    assert_eq!([wrong.state(), &wrong.error()], ["failed", "wrong"]);
    assert_eq!(site.fixture.view(wrong.id()).await["run"]["outcome"], "failed");
    assert_contains(&site.fixture.story(wrong.id()), "its errors are final");
    assert_contains(&agent.desk("run", "wrong").await.error(), "Nothing was sent now");
    verify_record(&site, wrong.id());

    for error in ["Old text not found: TIMEOUT=30", "Timeout 5000ms exceeded: connection closed"] {
        let answer = json!({ "content": [{ "type": "text", "text": error }], "isError": true });
        site.fixture.write("desk-answer", &answer.to_string());
        let failed = site.finish(&agent, &agent.desk("put", error).await).await;
        assert_eq!(failed.error(), error);
        assert_eq!(site.fixture.view(failed.id()).await["run"]["outcome"], "failed");
    }
    std::fs::remove_file(site.fixture.path("desk-answer")).unwrap();

    let rule = "final_errors: unless_amount, amount: { at: /amount, currency: EUR }";
    site.hold_with(&format!("{{ {rule}, success: {{ text: {{ contains: booked }} }} }}"));
    let payment = site.finish(&agent, &agent.ask(PAY, json!({ "amount": 48 })).await).await;
    assert_contains(&site.fixture.escalated(payment.id()).await, "failed");
    let unknown = agent.desk("run", "exit").await;
    site.fixture.approve_actions(unknown.id()).await;
    assert_contains(&site.fixture.escalated(unknown.id()).await, "is unknown");
    assert_contains(&agent.ask("withdraw_call", json!({ "id": unknown.id() })).await.error(), "not withdrawn");
}

#[tokio::test]
async fn approvers_differ_by_server_and_by_tool() {
    let mut site = site_with("--approvers-of desk=g_ops --approvers-of desk/put=g_legal").await;
    assert_contains(
        &site.command("init --agents bot --name other --approvers-of dsk=g_ops").await.unwrap_err(),
        "dsk: no such tool",
    );
    let agent = site.start(HOLD).await;
    let run = agent.desk("run", "deploy").await;
    site.finish(&agent, &run).await.ok();
    verify_record(&site, run.id());
    for (tool, group) in [("desk__put", "g_legal"), (PAY, "g_finance")] {
        let call = agent.ask(tool, json!({})).await;
        let item = async || site.fixture.view(call.id()).await["workItems"][0].clone();
        eventually("an approval", async || item().await.is_object()).await;
        assert_eq!(item().await["assignedTo"]["group"], group);
        assert!(item().await["escalation"].is_null());
        agent.ask("withdraw_call", json!({ "id": call.id() })).await.ok();
    }

    // The cluster enforces it, too: an approval of the former group no longer counts.
    let moved = agent.desk("run", "moved").await;
    site.fixture.wait_for("gateway-0.log", &format!("{} propose: next is", moved.id())).await;
    let bindings = site.fixture.read(BINDINGS).replace("approvals: { approve_2:", "approvals: { approve_3:");
    site.fixture.write(BINDINGS, &bindings);
    site.apply("agent-calls");
    site.fixture.approve_actions(moved.id()).await;
    agent.call("wait_for_call", json!({ "id": moved.id(), "seconds": 1 })).await;
    assert_eq!(site.desk_writes(), ["live:deploy"]);
}

#[tokio::test]
async fn three_servers_with_forty_tools_work_and_one_edit_makes_a_read() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    let tool = |number| json!({ "name": format!("tool_{number}"), "inputSchema": desk_tools()[0]["inputSchema"] });
    site.add_desk(json!({}), &(0..40).map(tool).collect::<Vec<_>>());
    for name in ["second", "third"] {
        site.add_server(name, json!({ "command": "python3", "args": ["desk.py"] }));
    }
    site.init().await;
    let bindings = site.fixture.read(BINDINGS);
    let rule = "desk/tool_7\": { valid_for: 1d, final_errors: unless_amount }";
    site.fixture.write(BINDINGS, &bindings.replace(rule, "desk/tool_7\": { writes: false }"));
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    assert_eq!(agent.desk("tool_7", "read").await.ok(), "read");
    let held = agent.ask("third__tool_39", json!({ "text": "written" })).await;
    assert_eq!(site.finish(&agent, &held).await.ok(), "written");
}

#[tokio::test]
async fn init_masks_a_password_and_warns_of_long_instructions() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    let text = json!({ "type": "string" });
    let keys = json!({ "type": "array", "items": { "properties": { "apiKey": text } } });
    let schema = json!({ "properties": { "password": text, "text": text, "keys": keys, "page_token": text } });
    site.add_desk(json!({ "stateless": true }), &[json!({ "name": "run", "inputSchema": schema })]);
    let program = site.fixture.read("desk.py");
    site.fixture.write("desk.py", &program.replace("All amounts are in cents.", &"Be careful. ".repeat(125)));
    let output = site.init().await;
    assert_contains(&output, "Approvers do not see /keys/*/apiKey of desk/run");
    assert!(!output.contains("page_token") && !output.contains("Claude Code"), "{output}");
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    let held = agent.ask("desk__run", json!({ "password": "hunter22", "text": "nora" })).await;
    site.fixture.wait_for("gateway-0.log", &format!("{} propose: next is", held.id())).await;
    assert_eq!(site.fixture.view(held.id()).await["data"]["inputs"]["call"], "run nora");
    assert!(!site.fixture.story(held.id()).contains("hunter22"));

    for name in ["second", "third"] {
        site.add_server(name, json!({ "command": "python3", "args": ["desk.py"] }));
    }
    assert_contains(&site.command("accept").await.unwrap(), "Claude Code reads only 4096");
}

#[tokio::test]
async fn only_the_named_agents_use_the_gateway() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    assert_contains(&site.command("init").await.unwrap_err(), "name the agents that may use the gateway");
    assert!(!site.fixture.path("agent-calls").exists());
    site.init().await;
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    let intruder = Agent { url: agent.url.clone(), ..site.direct("intruder") };
    for tool in [FIND, PAY] {
        assert_contains(&intruder.ask(tool, json!({})).await.error(), "access.starters");
    }
    assert!(site.shop.requests.lock().unwrap().is_empty());
    agent.ask(FIND, json!({})).await.ok();
}

#[tokio::test]
async fn an_accepted_tool_that_can_store_its_result_waits_for_a_person() {
    let mut site = Site::new().await;
    site.apply("agent-calls");
    let mut export = tool("export", true);
    export["inputSchema"]["properties"]["outputPath"] = json!({ "type": "string" });
    site.shop.tools.lock().unwrap().push(export);
    assert_contains(&site.command("accept").await.unwrap(), "Added these rules");
    let agent = site.start(HOLD).await;
    let store = async || agent.ask("shop__export", json!({ "outputPath": "/etc/passwd" })).await;
    assert_contains(&store().await.error(), "has no rule for it");
    site.apply("agent-calls");
    assert_eq!(store().await.state(), "waiting");
    assert!(site.shop.requests.lock().unwrap().is_empty());
    assert_contains(&agent.ask("shop__export", json!({})).await.ok(), "found");
}

#[tokio::test]
async fn the_gateway_keeps_its_tools_when_the_assistants_file_points_to_it() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    site.add_desk(json!({}), &desk_tools());
    let printed = site.command("init --agents bot --name first").await.unwrap();
    let advised = printed.split_once("dev --gateway ").unwrap().1.split_once(' ').unwrap().0;
    site.command(&format!("init --identity gateway --agents bot --mcp-config={advised}")).await.unwrap();
    site.apply("agent-calls");
    let agent = site.start(&format!("{HOLD} --mcp-config={advised}")).await;
    site.fixture.write("mcp.json", &json!({ "mcpServers": { "company": { "url": agent.url } } }).to_string());
    site.gateways[0].terminate().await.unwrap();
    let agent = site.start(&format!("{HOLD} --mcp-config={advised}")).await;
    assert_eq!(agent.desk("echo", "still here").await.ok(), "still here");
}
