//! A stand-in for a chat API, and what tests make it say.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, Method, StatusCode, Uri};
use serde_json::{Value, json};

use crate::fixture::{Fixture, build_folder, serve};

pub struct Request {
    pub uri: Uri,
    pub headers: HeaderMap,
    pub text: String,
    pub body: Value,
}

impl Request {
    pub fn messages(&self) -> &[Value] {
        self.body["messages"].as_array().unwrap()
    }

    pub fn last_text(&self) -> &str {
        self.messages().last().unwrap()["content"].as_str().unwrap()
    }

    /// The worker's own test of the connection has no instructions.
    pub fn is_probe(&self) -> bool {
        self.body.get("input").unwrap_or(&self.body["messages"])[0]["role"] != "system"
    }

    pub fn tool_names(&self) -> Vec<&str> {
        let tools = self.body["tools"].as_array().into_iter().flatten();
        tools.map(|tool| tool["function"]["name"].as_str().unwrap()).collect()
    }
}

/// A status and a body.
pub type Response = (u16, Value);

pub struct Chat {
    /// Without a path.
    pub origin: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Chat {
    /// `models` answers each GET.
    pub async fn start(models: Response, complete: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Self {
        let (requests, complete) = (Arc::new(Mutex::new(Vec::new())), Arc::new(complete));
        let seen = requests.clone();
        let handle = move |method: Method, uri: Uri, headers: HeaderMap, text: String| async move {
            let mut response = models;
            if method == Method::POST {
                let request = Request { uri, headers, body: serde_json::from_str(&text).unwrap(), text };
                response = complete(&request);
                seen.lock().unwrap().push(request);
            }
            let (status, body) = response;
            (StatusCode::from_u16(status).unwrap(), body.as_str().map_or_else(|| body.to_string(), str::to_owned))
        };
        Self { origin: serve(axum::Router::new().fallback(handle)).await, requests }
    }

    /// Gives these responses to the requests of steps, in order.
    pub async fn scripted(responses: &[Response]) -> Self {
        let responses = Mutex::new(VecDeque::from(responses.to_vec()));
        Self::start((404, json!("")), move |request| {
            assert_eq!(request.headers["authorization"], "Bearer model-key");
            assert!(request.text.contains("JSON"), "the response format json_object needs this word");
            if request.is_probe() { says("OK") } else { responses.lock().unwrap().pop_front().unwrap() }
        })
        .await
    }

    pub fn options(&self) -> String {
        format!("--model=m --base-url={}/v1/", self.origin)
    }

    /// The requests of steps since the last call.
    pub fn take_requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().drain(..).filter(|request| !request.is_probe()).collect()
    }
}

/// Runs a worker whose model gives these responses. Returns the requests.
pub async fn converse(fixture: &Fixture, options: &str, responses: &[Response]) -> Vec<Request> {
    let chat = Chat::scripted(responses).await;
    fixture.once(&format!("{} {options}", chat.options())).await.unwrap();
    chat.take_requests()
}

/// Each response costs 100 tokens.
pub fn ends(finish_reason: &str, message: &Value) -> Response {
    let choice = json!({ "message": message, "finish_reason": finish_reason });
    (200, json!({ "choices": [choice], "usage": { "prompt_tokens": 90, "total_tokens": 100 } }))
}

pub fn says(content: &str) -> Response {
    ends("stop", &json!({ "role": "assistant", "content": content }))
}

pub fn answers(result: &Value) -> Response {
    says(&json!({ "result": result }).to_string())
}

/// A valid result for the process `job`.
pub const RESULT: &str = r#"{"output": {"text": "paid"}, "summary": "Paid."}"#;

pub fn calls(tool: &str, arguments: &str) -> Response {
    let call = json!({ "id": "call12345", "type": "function", "function": { "name": tool, "arguments": arguments } });
    ends("tool_calls", &json!({ "role": "assistant", "content": null, "tool_calls": [call] }))
}

/// An error as `OpenAI` writes it.
pub fn error(status: u16, code: &str, message: &str) -> Response {
    (status, json!({ "error": { "message": message, "type": "invalid_request_error", "param": null, "code": code } }))
}

/// Writes mcp.json with the server `ledger`, which gets these further keys, and an empty ledger.
pub fn configure_ledger(fixture: &Fixture, keys: &Value) {
    let mut ledger = json!({ "command": build_folder().join("examples/ledger"), "env": { "LEDGER": "ledger.txt" } });
    ledger.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    fixture.write("mcp.json", &json!({ "mcpServers": { "ledger": ledger } }).to_string());
    fixture.write("ledger.txt", "");
}

/// Checks that no person has got the step, and takes it out of the way.
pub async fn assert_not_escalated(fixture: &Fixture, run: &str) {
    let view = fixture.view(run).await;
    assert!(view["workItems"][0].is_null() && view["steps"][0]["state"] != "done", "{view}");
    fixture.cancel(run).await;
}
