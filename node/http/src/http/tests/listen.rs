//! Subscriptions to resources.

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use serde_json::{Value as Json, json};

use super::*;

const NEW: &str = "2026-07-28";

/// A message of revision 2026-07-28.
fn message(method: &str, mut params: Json) -> String {
    params["_meta"] = json!({
        "io.modelcontextprotocol/protocolVersion": NEW,
        "io.modelcontextprotocol/clientCapabilities": {},
    });
    json!({ "jsonrpc": "2.0", "id": "s1", "method": method, "params": params }).to_string()
}

impl Server {
    async fn listen(&self, uris: &[&str]) -> Response {
        let params = json!({ "notifications": { "resourceSubscriptions": uris, "toolsListChanged": true } });
        let request = self.post(NEW, message("subscriptions/listen", params));
        request.header("mcp-method", "subscriptions/listen").send().await.unwrap()
    }

    async fn read_resource(&self, uri: &str) -> (StatusCode, Json) {
        let request = self.post(NEW, message("resources/read", json!({ "uri": uri })));
        let response = request.header("mcp-method", "resources/read").header("mcp-name", uri).send().await.unwrap();
        (response.status(), serde_json::from_slice(&response.bytes().await.unwrap()).unwrap())
    }
}

/// The messages of a stream. A part of the response has one or more of them.
fn messages(response: Response) -> BoxStream<'static, Json> {
    let chunks = stream::unfold(response, async |mut response| Some((response.chunk().await.unwrap()?, response)));
    let parts = chunks.map(|part| String::from_utf8(part.to_vec()).unwrap());
    let lines = parts.flat_map(|part| stream::iter(part.lines().map(str::to_owned).collect::<Vec<_>>()));
    Box::pin(lines.filter_map(async |line| Some(serde_json::from_str(line.strip_prefix("data: ")?).unwrap())))
}

async fn next(messages: &mut BoxStream<'static, Json>) -> Option<Json> {
    tokio::time::timeout(Duration::from_secs(5), messages.next()).await.expect("a message")
}

#[tokio::test]
async fn a_client_learns_about_changes_until_the_server_stops() {
    let mut server = Server::start().await;
    let response = server.listen(&["work://ready", "run://none"]).await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    assert_eq!(response.headers()["x-accel-buffering"], "no");
    let mut messages = messages(response);
    let meta = json!({ "io.modelcontextprotocol/subscriptionId": "s1" });
    let accepted = json!({ "resourceSubscriptions": ["work://ready"] });
    let first = json!({
        "jsonrpc": "2.0", "method": "notifications/subscriptions/acknowledged",
        "params": { "_meta": meta, "notifications": accepted },
    });
    assert_eq!(next(&mut messages).await, Some(first));
    let notice = json!({
        "jsonrpc": "2.0", "method": "notifications/resources/updated",
        "params": { "_meta": meta, "uri": "work://ready" },
    });
    for _ in 0..2 {
        // Only one notice for all of them, unless the server has just sent one.
        (0..9).for_each(|_| server.tools.subscriptions.notify(Some(&[TOPIC].into())));
        assert_eq!(next(&mut messages).await, Some(notice.clone()));
    }
    server.stop.take().unwrap().send(()).unwrap();
    let end = json!({ "jsonrpc": "2.0", "id": "s1", "result": { "resultType": "complete", "_meta": meta } });
    assert_eq!(next(&mut messages).await, Some(end));
    assert_eq!(next(&mut messages).await, None);
    tokio::time::timeout(Duration::from_secs(5), server.ended).await.expect("stopped").unwrap();
    assert!(server.tools.subscriptions.is_empty());
}

#[tokio::test]
async fn a_lost_client_leaves_nothing() {
    let server = Server::start().await;
    let mut messages = messages(server.listen(&["work://ready"]).await);
    next(&mut messages).await;
    assert!(!server.tools.subscriptions.is_empty());
    drop(messages);
    let start = std::time::Instant::now();
    while !server.tools.subscriptions.is_empty() {
        assert!(start.elapsed() < Duration::from_secs(5));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_subscription_beyond_the_limit_is_told_the_limit() {
    let server = Server::start().await;
    let mut open = Vec::new();
    for _ in 0..100 {
        open.push(server.listen(&["work://ready"]).await.error_for_status().unwrap());
    }
    let refused = server.listen(&["work://ready"]).await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    let text = refused.text().await.unwrap();
    assert!(text.contains("limit of 100 subscriptions") && text.contains("up to 64 resources"), "{text}");
    drop(open);
}

#[tokio::test]
async fn older_revisions_cannot_subscribe() {
    let server = Server::start().await;
    let listen = r#"{"jsonrpc":"2.0","id":1,"method":"subscriptions/listen","params":{"notifications":{}}}"#;
    let (_, body) = server.send("2025-11-25", listen).await;
    assert_eq!(at(&body, "error.code").to_string(), "-32601", "{body}");
    let initialize = r#"{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"c","version":"1"}}}"#;
    let (_, body) = server.send("2025-11-25", initialize).await;
    assert_eq!(at(&body, "result.capabilities.resources").to_string(), "{}", "{body}");
}

#[tokio::test]
async fn resources_have_the_data_of_their_tools() {
    let server = Server::start().await;
    let (status, body) = server.read_resource("work://ready").await;
    let contents = json!([{ "uri": "work://ready", "mimeType": "application/json", "text": r#"{"items":[1.0]}"# }]);
    assert_eq!((status, &body["result"]["contents"]), (StatusCode::OK, &contents), "{body}");
    assert_eq!((&body["result"]["ttlMs"], &body["result"]["cacheScope"]), (&json!(0), &json!("private")));
    for (uri, code) in [("run://refused", -32602), ("other://x", -32602), ("run://retry", -32603)] {
        let (_, body) = server.read_resource(uri).await;
        assert_eq!(body["error"]["code"], json!(code), "{body}");
    }
}
