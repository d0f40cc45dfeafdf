//! An answer reaches the agent in the same form, whichever way its server sends it. The server learns of a trace and a cancellation.

use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use crate::fixture::{LONG_LEASE_S, assert_contains, eventually, serve};
use crate::gateway_desk::desk_tools;
use crate::gateway_fixture::{Agent, HOLD, Site, json_of, tool};

const READ: &str = "db__find";
const WRITE: &str = "db__put";
const LONG: &str = "123456789012345678901234567890";

#[derive(Clone, Copy, Default)]
enum Way {
    #[default]
    Json,
    /// As MCP 2026-07-28 sends some errors.
    BadRequest,
    Stream,
    /// The server closes the stream, and answers the request with `Last-Event-ID`.
    Resumed,
    Never,
}

#[derive(Default)]
struct Database {
    /// The member `result` or `error` of each answer, as text.
    answer: Mutex<(Way, String)>,
    received: Mutex<Vec<Value>>,
}

impl Database {
    fn set(&self, way: Way, member: &str) {
        *self.answer.lock().unwrap() = (way, member.to_owned());
    }

    fn message(&self, id: &str) -> String {
        format!(r#"{{"jsonrpc":"2.0","id":{id},{}}}"#, self.answer.lock().unwrap().1)
    }

    fn received(&self, method: &str) -> Vec<Value> {
        self.received.lock().unwrap().iter().filter(|message| message["method"] == method).cloned().collect()
    }
}

fn events(text: String) -> Response {
    ([("content-type", "text/event-stream")], text).into_response()
}

async fn resume(State(db): State<Arc<Database>>, headers: HeaderMap) -> Response {
    let Some(id) = headers.get("last-event-id") else { return StatusCode::METHOD_NOT_ALLOWED.into_response() };
    events(format!("data: {}\n\n", db.message(id.to_str().unwrap())))
}

async fn answer(State(db): State<Arc<Database>>, body: String) -> Response {
    let request: Value = serde_json::from_str(&body).unwrap();
    db.received.lock().unwrap().push(request.clone());
    let Some(id) = request.get("id") else { return StatusCode::ACCEPTED.into_response() };
    let result = match request["method"].as_str().unwrap() {
        "initialize" => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {}, "resources": {} }, "serverInfo": { "name": "db", "version": "1" },
        }),
        "tools/list" => json!({ "tools": [tool("find", true), tool("put", false)] }),
        "resources/list" => json!({ "resources": [{ "name": "rows", "uri": "db://rows" }] }),
        "tools/call" | "resources/read" => {
            let way = db.answer.lock().unwrap().0;
            let message = db.message(&id.to_string());
            let kind = [("content-type", "application/json")];
            return match way {
                Way::Json => (kind, message).into_response(),
                Way::BadRequest => (StatusCode::BAD_REQUEST, kind, message).into_response(),
                Way::Stream => events(format!("data: {message}\n\n")),
                Way::Resumed => events(format!("id: {id}\nretry: 10\ndata:\n\n")),
                Way::Never => std::future::pending().await,
            };
        }
        _ => return json_of(&json!({ "jsonrpc": "2.0", "id": id, "error": { "code": -32601, "message": "unknown" } })),
    };
    json_of(&json!({ "jsonrpc": "2.0", "id": id, "result": result }))
}

/// The site has the servers `db` and `desk`.
async fn start() -> (Site, Arc<Database>, Agent) {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    let db = Arc::new(Database::default());
    let routes = axum::Router::new().route("/", axum::routing::post(answer).get(resume));
    site.add_server("db", json!({ "url": serve(routes.with_state(db.clone())).await }));
    site.add_desk(json!({}), &desk_tools());
    site.init().await;
    site.apply("agent-calls");
    let agent = site.start(&format!("{HOLD} --process job")).await;
    (site, db, agent)
}

/// Returns the text of the response, which keeps all digits.
async fn request(agent: &Agent, method: &str, params: Value) -> String {
    let request = json!({ "jsonrpc": "2.0", "id": "mine", "method": method, "params": params });
    agent.post(request.to_string()).await.text().await.unwrap()
}

async fn read(agent: &Agent) -> String {
    request(agent, "tools/call", json!({ "name": READ, "arguments": {} })).await
}

async fn read_resource(agent: &Agent) -> String {
    request(agent, "resources/read", json!({ "uri": "db://rows" })).await
}

async fn approved_write(site: &Site, agent: &Agent) -> String {
    let held = agent.ask(WRITE, json!({ "order": uuid::Uuid::new_v4().to_string() })).await;
    site.fixture.approve_actions(held.id()).await;
    let mut text = String::new();
    eventually("the end of the call, or a problem", async || {
        text = request(agent, "tools/call", json!({ "name": "wait_for_call", "arguments": { "id": held.id() } })).await;
        !text.contains("Not done yet") || text.contains("has a problem")
    })
    .await;
    text
}

#[tokio::test]
async fn a_resumed_answer_is_as_exact_as_any_other() {
    let (site, db, agent) = start().await;
    let sum = r#""structuredContent":{"sum":12345678901234567890.10}"#;
    for way in [Way::Resumed, Way::Stream, Way::Json] {
        db.set(way, &format!(r#""result":{{"content":[],{sum}}}"#));
        assert_contains(&read(&agent).await, sum);
        db.set(way, r#""result":{"content":[{"type":"text","text":"Paid \ud83d"}]}"#);
        assert_contains(&approved_write(&site, &agent).await, r#""text":"Paid �""#);
        db.set(way, r#""result":{"contents":[{"uri":"db://rows","text":"Rows \ud83d"}]}"#);
        assert_contains(&read_resource(&agent).await, "Rows �");
    }
}

#[tokio::test]
async fn the_data_of_an_error_keep_their_digits() {
    let (site, db, agent) = start().await;
    let error = format!(r#""error":{{"code":-32602,"message":"No such row","data":{{"row":{LONG}}}}}"#);
    for way in [Way::Json, Way::Stream, Way::BadRequest] {
        db.set(way, &error);
        let in_text = format!(r#"{{\"row\":{LONG}}}"#);
        assert_contains(&read(&agent).await, &in_text);
        assert_contains(&approved_write(&site, &agent).await, &in_text);
        assert_contains(&read_resource(&agent).await, &error);
    }
}

#[tokio::test]
async fn the_meta_of_a_result_passes_but_not_in_the_name_of_the_gateway() {
    let (site, db, agent) = start().await;
    let own = format!(r#""acme/cursor":{LONG}"#);
    let meta = format!(r#""_meta":{{{own},"quorate/call":"forged","io.modelcontextprotocol/hop":"forged"}}"#);
    db.set(Way::Json, &format!(r#""result":{{"content":[{{"type":"text","text":"Done"}}],{meta}}}"#));
    let written = approved_write(&site, &agent).await;
    assert_contains(&written, r#""quorate/call":{"state":"done""#);
    let found = read(&agent).await;
    db.set(Way::Json, &format!(r#""result":{{"contents":[],{meta}}}"#));
    for answer in [written, found, read_resource(&agent).await] {
        assert!(answer.contains(&own) && !answer.contains("forged"), "{answer}");
    }
}

#[tokio::test]
async fn a_tool_gets_the_trace_of_its_call_and_no_other_meta() {
    let (site, db, agent) = start().await;
    db.set(Way::Json, r#""result":{"content":[]}"#);
    let claim = agent.claim(&site.fixture.start("job", "A").await, "work").await;
    let parent = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";
    let meta = json!({ "traceparent": parent, "tracestate": "a=1", "tenant": "forged", "quorate/run": "forged" });
    for arguments in [json!({}), json!({ "quorate_claim": claim })] {
        request(&agent, "tools/call", json!({ "name": READ, "arguments": arguments, "_meta": meta })).await;
    }
    let calls = db.received("tools/call");
    assert_eq!(calls.len(), 2);
    for call in calls {
        let got = &call["params"]["_meta"];
        assert!(got["traceparent"] == parent && got["tracestate"] == "a=1", "{got}");
        assert!(!got.to_string().contains("forged"), "{got}");
    }
}

#[tokio::test]
async fn a_tool_is_told_that_its_read_is_cancelled() {
    let (site, db, agent) = start().await;
    db.set(Way::Never, "");
    let claim = agent.claim(&site.fixture.start("job", "A").await, "work").await;
    let cancellation =
        json!({ "jsonrpc": "2.0", "method": "notifications/cancelled", "params": { "requestId": "mine" } });
    let stranger = Agent { url: agent.url.clone(), ..site.direct("stranger") };
    for (round, arguments) in [json!({}), json!({ "quorate_claim": claim })].into_iter().enumerate() {
        let cancel = async {
            eventually("the read", async || db.received("tools/call").len() > round).await;
            stranger.post(cancellation.to_string()).await;
            assert_eq!(db.received("notifications/cancelled").len(), round);
            agent.post(cancellation.to_string()).await;
            eventually("the notification", async || db.received("notifications/cancelled").len() > round).await;
        };
        let slow_read = request(&agent, "tools/call", json!({ "name": READ, "arguments": arguments }));
        assert_contains(&tokio::join!(slow_read, cancel).0, "cancelled");
        let named = &db.received("notifications/cancelled")[round]["params"]["requestId"];
        assert_eq!(*named, db.received("tools/call")[round]["id"]);
    }
}

#[tokio::test]
async fn an_answer_of_17_mib_names_the_limit_and_keeps_the_session() {
    let (site, db, agent) = start().await;
    let result = json!({ "content": [{ "type": "text", "text": "x".repeat(17 << 20) }] }).to_string();
    agent.desk("select", "sandbox").await.ok();
    site.fixture.write("desk-answer", &result);
    let mut errors = vec![agent.desk("echo", "all").await.error()];
    for way in [Way::Json, Way::Stream] {
        db.set(way, &format!(r#""result":{result}"#));
        errors.push(agent.ask(READ, json!({})).await.error());
    }
    for error in errors {
        assert!(error.contains("more than 16 MiB") && !error.contains("state") && !error.contains("::"), "{error}");
    }
    assert_contains(&approved_write(&site, &agent).await, "has a problem");
    std::fs::remove_file(site.fixture.path("desk-answer")).unwrap();
    assert_eq!(agent.desk("select", "").await.ok(), "sandbox");
}

#[tokio::test]
async fn an_agent_that_asks_again_learns_that_its_failed_call_may_have_happened() {
    let (site, db, agent) = start().await;
    db.set(Way::Json, r#""result":{"content":[{"type":"text","text":"Upstream closed"}],"isError":true}"#);
    let first = agent.ask(WRITE, json!({ "order": "A" })).await;
    site.finish(&agent, &first).await.error();
    assert_contains(&agent.ask(WRITE, json!({ "order": "A" })).await.error(), "may have taken effect");
    let second = agent.ask(WRITE, json!({ "order": "A", "quorate_again": first.id() })).await;
    assert_contains(&second.ok(), "The same call may have been made before");
    assert_contains(&second.0["result"]["structuredContent"].to_string(), "may have been made before");
}
