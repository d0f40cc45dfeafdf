//! Compares our answers to tool calls with those of the SDK.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use rmcp::model::{CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, ErrorData};
use rmcp::service::RequestContext;
use rmcp::{RoleServer, ServerHandler};
use serde_json::Value as Json;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::http::body::BodyReader;
use crate::http::call::Sender;
use crate::http::handler::Handler;
use crate::http::json_rpc::ToolCall;
use crate::http::mcp::{Mcp, Sdk, forward, sdk};
use crate::http::observe::HttpRequestId;

const BODY_BYTES_MAX: usize = 1 << 20;
const ENVELOPE: &str = r#"{"ok":true,"data":{"id":"a1","org":"demo","kind":"agent"}}"#;
const VERSION: &str = "mcp-protocol-version";
const NEW_HEADERS: [(&str, &str); 3] = [(VERSION, "2026-07-28"), ("mcp-method", "tools/call"), ("mcp-name", "who")];
const NEW_META: &str =
    r#"{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}"#;

/// The tool `who`, behind the SDK's service loop.
#[derive(Clone)]
struct SdkTool;

impl ServerHandler for SdkTool {
    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        if request.name != "who" {
            return Err(ErrorData::invalid_params(format!("Unknown tool: {}", request.name), None));
        }
        let mut result = CallToolResult::success(vec![ContentBlock::text(ENVELOPE)]);
        result.structured_content = serde_json::from_str(ENVELOPE).ok();
        result.is_error = None;
        Ok(result.into())
    }
}

struct Comparison {
    sdk: Sdk<SdkTool>,
    ours: Mcp<Arc<Handler>>,
    caller: Arc<Caller>,
    /// Answered by the tool, and refused.
    counts: [usize; 2],
}

impl Comparison {
    fn new() -> Self {
        let caller = Caller::new("demo", CallerKind::Agent, "a1");
        let bodies = BodyReader::new(BODY_BYTES_MAX, Duration::from_secs(20));
        let ours = Mcp::new(
            Arc::new(FakeTools::default()),
            Handler::new(Arc::new(FakeTools::default())),
            Arc::default(),
            TaskTracker::new(),
            Arc::new(bodies),
        );
        Self { sdk: sdk(SdkTool, BODY_BYTES_MAX), ours, caller: Arc::new(caller), counts: [0; 2] }
    }

    /// Sends a request to both. Status, headers and JSON must be the same.
    async fn compare(&mut self, headers: &[(&str, &str)], body: &str) {
        let request = || {
            let request = Request::post("http://localhost/mcp");
            let request =
                headers.iter().fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
            request.body(Body::from(body.to_owned())).unwrap()
        };
        let message = ToolCall::read(&body.to_owned().into()).unwrap().unwrap().without_arguments();
        let expected = shape(forward(&self.sdk, request().into_parts().0, message).await).await;
        let sender = Sender { caller: Arc::clone(&self.caller), key: None, stopping: CancellationToken::new() };
        let id = HttpRequestId::of(&request());
        let response = self.ours.handle(request(), sender, &id).await;
        assert_eq!(shape(response).await, expected, "{headers:?} {body}");
        self.counts[usize::from(expected.2["result"].is_null())] += 1;
    }
}

async fn shape(response: axum::response::Response) -> (u16, Option<String>, Json) {
    let content_type = response.headers().get("content-type").map(|value| value.to_str().unwrap().to_owned());
    assert_eq!(response.headers().len(), usize::from(content_type.is_some()), "{:?}", response.headers());
    let status = response.status().as_u16();
    let body = to_bytes(response.into_body(), BODY_BYTES_MAX).await.unwrap();
    let text = String::from_utf8(body.to_vec()).unwrap();
    (status, content_type, serde_json::from_str(&text).unwrap_or(Json::String(text)))
}

fn call(meta: &str) -> String {
    format!(
        r#"{{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{{"name":"who","_meta":{meta},"arguments":{{}}}}}}"#
    )
}

const JSON: [(&str, &str); 2] =
    [("content-type", "application/json"), ("accept", "application/json, text/event-stream")];

#[tokio::test]
async fn versions_and_standard_headers() {
    let mut comparison = Comparison::new();
    let stated = |version: &str, capabilities: &str| {
        let keys = ["io.modelcontextprotocol/protocolVersion", "io.modelcontextprotocol/clientCapabilities"];
        let values = [version, capabilities];
        let fields = keys.iter().zip(values).filter(|(_, value)| !value.is_empty());
        call(&format!("{{{}}}", fields.map(|(key, value)| format!(r#""{key}":{value}"#)).collect::<Vec<_>>().join(",")))
    };
    let mut bodies = vec![call("null")];
    for version in ["", r#""1999-01-01""#, r#""2025-11-25""#, r#""2026-07-28""#, r#""2026-12-31""#, "7"] {
        bodies.extend(["", "{}", r#""x""#].map(|capabilities| stated(version, capabilities)));
    }
    for version in ["", "1999-01-01", "2024-11-05", "2025-11-25", "2026-07-28", "2026-12-31", "é"] {
        for methods in [&[][..], &["tools/call"], &["tools/list"], &["tools/call", "tools/call"]] {
            for names in [&[][..], &["who"], &["=?base64?d2hv?="], &["=?base64?d2h?="], &["echo"], &["who", "who"]] {
                let mut headers = JSON.to_vec();
                headers.extend((!version.is_empty()).then_some((VERSION, version)));
                headers.extend(methods.iter().map(|method| ("mcp-method", *method)));
                headers.extend(names.iter().map(|name| ("mcp-name", *name)));
                for body in &bodies {
                    comparison.compare(&headers, body).await;
                }
            }
        }
    }
    let [answered, refused] = comparison.counts;
    assert!(answered > 100 && refused > 1000, "{answered} {refused}");
}

#[tokio::test]
async fn media_types_and_messages() {
    let mut comparison = Comparison::new();
    let both = "application/json, text/event-stream";
    for (content_type, accept) in [
        ("application/json", &[][..]),
        ("application/json; charset=utf-8", &["*/*"]),
        ("Application/JSON", &["application/json"]),
        ("application/json", &["Application/JSON, text/event-stream"]),
        ("application/json", &["text/event-stream", "application/json"]),
        ("application/json", &["text/event-stream"]),
        ("application/json", &["text/html"]),
        ("text/plain", &[both]),
        ("", &[both]),
    ] {
        let mut headers = vec![("content-type", content_type)];
        headers.extend(accept.iter().map(|value| ("accept", *value)));
        comparison.compare(&headers, &call("null")).await;
    }
    let [answered, refused] = comparison.counts;
    assert_eq!((answered, refused), (5, 4));

    let (old, new) = (call("null"), call(NEW_META));
    for (find, replace) in [
        ("", ""),
        (r#""name":"who""#, r#""name":"none""#),
        (r#""id":1"#, r#""id":"a\"\u0041é""#),
        (r#""id":1"#, r#""id":-9223372036854775808"#),
        (r#""id":1"#, r#""id":1e2"#),
        (r#""id":1"#, r#""id":1.5"#),
        (r#""id":1"#, r#""id":18446744073709551615"#),
        (r#""id":1"#, r#""id":null"#),
        (r#""id":1"#, r#""id":[1]"#),
        (r#""id":1,"#, ""),
        (r#""2.0""#, r#""1.0""#),
        (r#""2.0""#, r#""2\u002e0""#),
        (r#""2.0""#, "2.0"),
        (r#""tools/call""#, r#""tools\/call""#),
        (r#""name":"who""#, r#""name":"wh\u006f""#),
        (r#""jsonrpc":"2.0","#, ""),
        (r#""id":1"#, r#""id":1,"more":{}"#),
        (r#""id":1"#, r#""id":1,"result":{}"#),
        (r#""id":1"#, r#""id":1,"error":null"#),
        (r#""arguments""#, r#""more":1,"arguments""#),
        (r#""arguments""#, r#""requestState":"x","arguments""#),
        (r#""arguments""#, r#""requestState":7,"arguments""#),
        (r#""arguments""#, r#""requestState":null,"arguments""#),
        (r#""arguments""#, r#""inputResponses":7,"arguments""#),
        (r#""arguments""#, r#""inputResponses":null,"arguments""#),
        (r#""arguments""#, r#""inputResponses":{},"arguments""#),
        (r#""arguments":{}"#, r#""arguments":[{"a":1}]"#),
        (r#""_meta":"#, r#""_meta":7,"x":"#),
    ] {
        comparison.compare(&JSON, &old.replacen(find, replace, 1)).await;
        comparison.compare(&[&JSON[..], &NEW_HEADERS].concat(), &new.replacen(find, replace, 1)).await;
    }
}
