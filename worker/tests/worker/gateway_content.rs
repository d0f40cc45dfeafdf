//! The prompts and resources of tool servers.

use serde_json::json;

use crate::fixture::assert_contains;
use crate::gateway_fixture::{Agent, Answer, HOLD, SECRET, STEPS, Site};

async fn read(agent: &Agent, uri: &str) -> Answer {
    agent.request("resources/read", &json!({ "uri": uri }).to_string()).await
}

#[tokio::test]
async fn accepted_prompts_pass() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    site.fixture.write("desk.py", &site.fixture.read("desk.py").replace("Be polite.", "Be rude."));
    let agent = site.start(HOLD).await;
    let hello = json!({ "protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" } });
    assert_eq!(agent.request("initialize", &hello.to_string()).await.0["result"]["capabilities"]["prompts"], json!({}));
    let listed = agent.request("prompts/list", "{}").await.0;
    assert_eq!(listed["result"]["prompts"], json!([{ "name": "desk__greet", "description": "Be polite." }]));
    assert_contains(&site.command("accept --dry-run").await.unwrap(), "Be rude.");

    let params = json!({ "name": "desk__greet", "arguments": { "who": SECRET } });
    let prompt = agent.request("prompts/get", &params.to_string()).await.0;
    assert_eq!(prompt["result"]["messages"][0]["content"]["text"], "greet [secret]");
    assert_contains(&agent.request("prompts/get", r#"{"name":"desk__other"}"#).await.error(), "no such prompt");
    let typed = json!({ "ref": { "type": "ref/prompt", "name": "desk__greet" }, "argument": { "name": "who", "value": SECRET } });
    let completed = agent.request("completion/complete", &typed.to_string()).await.0;
    assert_eq!(completed["result"]["completion"]["values"], json!(["greet [secret]"]));
    let unknown = Agent { token: "wrong".to_owned(), ..agent };
    for method in ["prompts/list", "prompts/get"] {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        assert_eq!(unknown.post(request.to_string()).await.status(), 401);
    }
}

#[tokio::test]
async fn only_the_agent_that_got_a_link_reads_it() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    let agent = site.start(HOLD).await;
    let stranger = Agent { url: agent.url.clone(), ..site.direct("stranger") };
    for (tool, uri) in [("echo", "made://found.txt"), ("put", "made://written.txt")] {
        assert_contains(&read(&agent, uri).await.error(), "no such resource");
        let link = json!([{ "type": "resource_link", "uri": uri, "name": "A file" }]);
        site.fixture.write("desk-answer", &json!({ "content": link }).to_string());
        let asked = agent.desk(tool, "a").await;
        let answer = if tool == "put" { site.finish(&agent, &asked).await } else { asked };
        assert_eq!(answer.0["result"]["content"], link);
        assert_eq!(read(&agent, uri).await.0["result"]["contents"][0]["uri"], uri);
        assert_contains(&read(&stranger, uri).await.error(), "no such resource");
    }
}

#[tokio::test]
async fn accepted_resources_are_read_in_the_session_of_the_agent() {
    let mut site = Site::with_desk(json!({})).await;
    let agent = site.start(HOLD).await;
    let listed = agent.request("resources/list", "{}").await.0.to_string();
    assert_contains(&listed, "desk://account");
    assert_contains(&listed, "work://ready");
    assert_contains(&agent.request("resources/templates/list", "{}").await.0.to_string(), "desk://pages/");

    agent.desk("select", "sandbox").await.ok();
    for uri in ["desk://account", "desk://pages/1"] {
        assert_eq!(read(&agent, uri).await.0["result"]["contents"][0]["text"], "sandbox");
    }
    assert_contains(&read(&agent, "desk://other").await.error(), "no such resource");
    assert_eq!(read(&agent, "work://ready").await.0["result"]["contents"][0]["mimeType"], "application/json");
    assert_contains(&read(&site.start(STEPS).await, "desk://account").await.error(), "no such resource");

    site.hold_with("{}\ntools: { propose: { desk/resources.read: { writes: true } } }");
    assert_contains(&read(&agent, "desk://account").await.error(), "The bindings do not let");
    let typed = json!({ "ref": { "type": "ref/resource", "uri": "desk://pages/{id}" }, "argument": { "name": "id", "value": "" } });
    assert_contains(&agent.request("completion/complete", &typed.to_string()).await.error(), "The bindings do not let");
}
