//! Stand-ins for the providers of models, written from their documentation and from public reports of their errors.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::chat::{
    Chat, RESULT, Request, Response, assert_not_escalated, calls, configure_ledger, converse, error, says,
};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains};

struct Provider {
    /// Of the base URL.
    path: &'static str,
    refuse: fn(&Request) -> Option<Response>,
    /// Gives a message the provider's form.
    decorate: fn(&mut Value),
    /// The types of the parts in which an image and a PDF arrive.
    media: &'static [&'static str],
}

static PROVIDERS: [(&str, Provider); 10] = [
    ("openai", Provider { path: "/v1", refuse: openai, decorate: with_nulls, media: &["file", "image_url"] }),
    ("azure", Provider { path: AZURE, refuse: azure, decorate: with_nulls, media: &["image_url"] }),
    ("anthropic", Provider { path: "/v1/", refuse: anthropic, decorate: |_| (), media: &["file", "image_url"] }),
    ("gemini", Provider { path: "/v1beta/openai/", refuse: gemini, decorate: sign, media: &["image_url"; 2] }),
    ("openrouter", Provider { path: "/api/v1", refuse: openrouter, decorate: sign, media: &["file"] }),
    ("mistral", Provider { path: "/v1", refuse: mistral, decorate: in_parts, media: &["document_url", "image_url"] }),
    ("ollama", Provider { path: "/v1", refuse: ollama, decorate: |_| (), media: &["image_url"] }),
    ("vllm", Provider { path: "/v1", refuse: vllm, decorate: with_nulls, media: &[] }),
    ("llama.cpp", Provider { path: "/v1", refuse: |request| llama(request, false), decorate: |_| (), media: &[] }),
    (
        "mmproj",
        Provider { path: "/v1", refuse: |request| llama(request, true), decorate: |_| (), media: &["image_url"] },
    ),
];
const AZURE: &str = "/openai/deployments/d?api-version=2024-10-21";

fn with_nulls(message: &mut Value) {
    message["refusal"] = Value::Null;
    if message["tool_calls"].is_null() {
        message["tool_calls"] = json!([]);
    }
}

fn sign(message: &mut Value) {
    if let Some(call) = message.pointer_mut("/tool_calls/0") {
        call["extra_content"] = json!({ "google": { "thought_signature": "signed" } });
    }
}

fn in_parts(message: &mut Value) {
    if message["content"].is_string() {
        let thinking = json!({ "type": "thinking", "thinking": [{ "type": "text", "text": "Hm." }] });
        message["content"] = json!([thinking, { "type": "text", "text": message["content"] }]);
    }
}

/// The types of the parts that are no text, sorted.
fn media(request: &Request) -> Vec<&str> {
    let of_user = request.messages().iter().filter(|message| message["role"] == "user");
    let parts = of_user.filter_map(|message| message["content"].as_array()).flatten();
    let mut types: Vec<_> = parts.filter_map(|part| part["type"].as_str()).filter(|kind| *kind != "text").collect();
    types.sort_unstable();
    types
}

fn has_pdf_as_image(request: &Request) -> bool {
    request.text.contains(r#""url":"data:application/pdf"#)
}

fn lacks_signature(request: &Request) -> bool {
    let mut calls = request.messages().iter().filter_map(|message| message.pointer("/tool_calls/0"));
    calls.any(|call| call["extra_content"].is_null())
}

fn openai(request: &Request) -> Option<Response> {
    let body = &request.body;
    let message = if !body["max_tokens"].is_null() {
        "Unsupported parameter: 'max_tokens' is not supported with this model. Use 'max_completion_tokens' instead."
    } else if !body["temperature"].is_null() {
        "Unsupported value: 'temperature' does not support 0 with this model."
    } else if body["tools"].is_array() && body["reasoning_effort"] != "none" {
        "Function tools with reasoning_effort are not supported for m in /v1/chat/completions."
    } else if request.messages().iter().any(|message| message["tool_calls"] == json!([])) {
        "Invalid 'messages[2].tool_calls': empty array."
    } else {
        return None;
    };
    Some(error(400, "unsupported_parameter", message))
}

fn azure(request: &Request) -> Option<Response> {
    if request.headers.get("api-key").is_none() || request.uri.query() != Some("api-version=2024-10-21") {
        return Some(error(401, "401", "Access denied due to invalid subscription key or wrong API endpoint."));
    }
    let is_unknown = media(request).iter().any(|kind| *kind != "image_url") || has_pdf_as_image(request);
    is_unknown.then(|| error(400, "invalid_value", "Invalid value. Supported values are: 'text' and 'image_url'."))
}

fn anthropic(request: &Request) -> Option<Response> {
    let format = request.body.get("response_format")?;
    let message = if format["type"] != "json_schema" {
        "response_format.type: Input should be 'json_schema'"
    } else if format["json_schema"]["strict"] != true {
        "response_format.json_schema.strict: Field required"
    } else if ["minLength", r#""additionalProperties":true"#].iter().any(|text| format.to_string().contains(text)) {
        "This keyword is not supported"
    } else {
        return None;
    };
    Some(error(400, "invalid_request_error", message))
}

fn gemini_error(status: u16, message: &str) -> Response {
    let retry = json!({ "@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": "37s" });
    (status, json!([{ "error": { "code": status, "message": message, "details": [retry] } }]))
}

fn gemini(request: &Request) -> Option<Response> {
    let message = if let Some(kind) = media(request).into_iter().find(|kind| *kind != "image_url") {
        &format!("Invalid content part type: {kind}")
    } else if lacks_signature(request) {
        "Function call is missing a thought_signature in functionCall parts."
    } else if request.body["tools"].is_array() && request.body["response_format"].is_object() {
        "Function calling with a response mime type: 'application/json' is unsupported"
    } else {
        return None;
    };
    Some(gemini_error(400, message))
}

fn openrouter_error(status: u16, message: &str) -> Response {
    (status, json!({ "error": { "code": status, "message": message } }))
}

/// It reads PDFs for every model. This one takes no images.
fn openrouter(request: &Request) -> Option<Response> {
    let has_image = media(request).contains(&"image_url");
    has_image.then(|| openrouter_error(404, "No endpoints found that support image input"))
}

fn mistral(request: &Request) -> Option<Response> {
    let known = ["model", "messages", "tools", "tool_choice", "response_format", "temperature", "max_tokens"];
    let invalid = |place: Value, message: &str| {
        let issue = json!({ "loc": place, "msg": message, "input": "the temperature of the run's data" });
        Some((422, json!({ "object": "error", "message": { "detail": [issue] }, "code": null })))
    };
    if let Some(field) = request.body.as_object().unwrap().keys().find(|field| !known.contains(&field.as_str())) {
        return invalid(json!(["body", field]), "Extra inputs are not permitted");
    }
    if media(request).contains(&"file") {
        return invalid(json!(["body", "messages", 1, "user", "content", 1, "file", "file_id"]), "Field required");
    }
    let is_wrong = request.messages().windows(2).any(|pair| pair[0]["role"] == "tool" && pair[1]["role"] == "user");
    is_wrong.then(|| (400, json!({ "object": "error", "message": "Unexpected role 'user' after role 'tool'" })))
}

fn ollama(request: &Request) -> Option<Response> {
    if media(request).iter().any(|kind| *kind != "image_url") {
        return Some(error(400, "", "invalid message format"));
    }
    has_pdf_as_image(request).then(|| error(400, "", "invalid image input"))
}

fn llama(request: &Request, has_vision: bool) -> Option<Response> {
    Some(match *media(request).first()? {
        "image_url" if !has_vision => error(500, "", "image input is not supported"),
        "image_url" => {
            has_pdf_as_image(request).then(|| error(500, "", "Invalid url format: data:application/pdf;base64"))?
        }
        _ => error(400, "", "unsupported content[].type"),
    })
}

fn vllm(request: &Request) -> Option<Response> {
    Some(match *media(request).first()? {
        "image_url" => (400, json!({ "error": { "message": "m is not a multimodal model", "code": 400 } })),
        kind => (501, json!({ "object": "error", "message": format!("Unknown part type: {kind}"), "code": 501 })),
    })
}

impl Provider {
    /// With tools, its model calls one, answers in prose, and then with the result. Returns the options of a worker, too.
    async fn start(&'static self, name: &str) -> (Chat, String) {
        // Anthropic's list takes the key only in a header of its own.
        let models = if name == "anthropic" { error(401, "", "") } else { (200, json!({ "data": [{ "id": "m" }] })) };
        let chat = Chat::start(models, |request| {
            let base = self.path.split('?').next().unwrap().trim_end_matches('/');
            assert_eq!(request.uri.path(), format!("{base}/chat/completions"));
            (self.refuse)(request).unwrap_or_else(|| {
                let (status, mut body) = match request.messages().len() {
                    2 if request.body["tools"].is_array() => calls("ledger__book", r#"{"line": "paid"}"#),
                    4 => says("I have paid."),
                    _ => says(RESULT),
                };
                (self.decorate)(&mut body["choices"][0]["message"]);
                body["model"] = "m-2026".into();
                (status, body)
            })
        })
        .await;
        let options = format!("--model=m --tries=1 --concurrency=1 --base-url={}{}", chat.origin, self.path);
        (chat, options)
    }
}

#[tokio::test]
async fn each_provider_does_steps_with_tools_and_needs_no_special_option() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for (name, provider) in &PROVIDERS {
        configure_ledger(&fixture, &json!({}));
        let runs = [fixture.start("job", "pay").await, fixture.start("job", "pay").await];
        let (chat, options) = provider.start(name).await;
        let usual = "--mcp-config=mcp.json --tool=*/* --model-param=temperature=0 --model-param=max_tokens=500";
        fixture.once(&format!("{options} {usual}")).await.unwrap();
        for run in &runs {
            assert_eq!(fixture.accepted(run).await["output"]["text"], "paid", "{name}");
        }
        assert_eq!(fixture.read("ledger.txt"), "paid\npaid\n", "{name}");
        let requests = chat.take_requests();
        let last = &requests.last().unwrap().body;
        assert!(last["max_tokens"] == 500 || last["max_completion_tokens"] == 500, "{name}: the limit stays");
        if *name != "gemini" {
            assert_eq!(last["response_format"]["type"], "json_schema", "{name}");
            let refused = requests.iter().rev().take(3).filter(|request| (provider.refuse)(request).is_some());
            assert_eq!(refused.count(), 0, "{name}: the second step knows the dialect");
        }
    }
}

#[tokio::test]
async fn a_free_form_output_works_where_only_strict_schemas_are_taken() {
    static ANTHROPIC: Provider = Provider { path: "/v1", refuse: anthropic, decorate: |_| (), media: &[] };
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.publish("free", &json!({ "output": { "text": "string", "more": { "type": "object", "optional": true } } }));
    let run = fixture.start("free", "pay").await;
    fixture.once(&ANTHROPIC.start("anthropic").await.1).await.unwrap();
    fixture.accepted(&run).await;
}

/// Starts a run whose step `work` follows a step with five files.
pub async fn start_with_files(fixture: &Fixture) -> String {
    let run = fixture.start("files", "pay").await;
    let files: [(&str, &str, &[u8]); 5] = [
        ("scan.pdf", "application/octet-stream", b"%PDF-1.7 scan"),
        ("photo.jpg", "application/octet-stream", b"\x89PNG\r\n\x1a\n photo"),
        ("lines.csv", "text/csv; charset=windows-1252", b"Caf\xe9;12 \x80"),
        ("undeclared.csv", "text/csv", b"item;price\nTh\xe9;3 \x80"),
        ("archive.zip", "application/octet-stream", b"PK\x03\x04\x14\0"),
    ];
    let agent = quorate_load::client::Client::new(
        quorate_load::client::http(1).unwrap(),
        fixture.cluster.mcp_urls(),
        0,
        fixture.read("token"),
    );
    let call = async |tool: &str, mut arguments: Value| {
        arguments["requestId"] = uuid::Uuid::new_v4().to_string().into();
        agent.call_with_retries(tool, &arguments, || false).await.0.data().unwrap()
    };
    let token = call("claim", json!({ "runId": run, "stepId": "collect" })).await["token"].take();
    let mut evidence = Vec::new();
    for (name, content_type, bytes) in files {
        let file = json!({ "fileName": name, "contentType": content_type, "contentBase64": STANDARD.encode(bytes) });
        evidence.push(json!({ "kind": "file", "ref": call("upload", file).await["id"] }));
    }
    call("submit", json!({ "token": token, "output": {}, "summary": "Collected.", "evidence": evidence })).await;
    run
}

#[tokio::test]
async fn each_provider_gets_the_earlier_files_that_it_takes() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let steps = "[{ id: collect, agent: Collect. }, { id: work, agent: Pay., output: { text: string } }, \
                 { id: done, finish: done }]";
    fixture.publish_steps("files", "{ text: string }", steps);
    for (name, provider) in &PROVIDERS {
        let run = start_with_files(&fixture).await;
        let (chat, options) = provider.start(name).await;
        fixture.once(&options).await.unwrap();
        let view = fixture.view(&run).await;
        let request = chat.take_requests().pop().unwrap();
        let unseen = ["scan.pdf, photo.jpg, ", "scan.pdf, ", ""][provider.media.len()];
        // This one takes only the PDF.
        let unseen = if *name == "openrouter" { "photo.jpg, " } else { unseen };
        assert_eq!(
            view["data"]["steps"]["work"]["summary"],
            format!("The model did not get {unseen}undeclared.csv, archive.zip.\n\nPaid.")
        );
        assert!(
            *name == "gemini" || request.body["response_format"]["type"] == "json_schema",
            "{name}: the schema stays"
        );
        assert_eq!(media(&request), provider.media, "{name}");
        assert_eq!(request.text.matches("your server has refused it").count(), 2 - provider.media.len(), "{name}");
        assert_contains(&request.text, "Café;12 €");
        assert_contains(&request.text, "as text, line 2 is not UTF-8; save it as UTF-8");
        assert_contains(&request.text, "it is no image or PDF, and as text, line 1 has a NUL character");
        assert!(!request.text.contains("data:image/jpeg"), "the bytes decide the type");
    }
    let too_long = error(400, "context_length_exceeded", "Too long.");
    for (option, responses, reason) in [
        ("--max-file-bytes=0", vec![says(RESULT)], "exceeds the worker's limit"),
        ("", vec![too_long, says(RESULT)], "does not fit into your context"),
    ] {
        start_with_files(&fixture).await;
        let request = converse(&fixture, option, &responses).await.pop().unwrap();
        assert_contains(request.last_text(), reason);
        assert!(!request.text.contains("Café") && !request.text.contains("/files/"), "no URL opens a file");
    }
}

#[tokio::test]
async fn a_wrong_key_or_name_or_no_credit_stops_the_worker_and_escalates_nothing() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for (response, message) in [
        (error(401, "invalid_api_key", "Incorrect API key provided: model-key"), "key provided: ***"),
        (gemini_error(400, "API key not valid. Please pass a valid API key."), "API key not valid"),
        (error(404, "model_not_found", "The model `m` does not exist"), "check --model"),
        ((400, json!({ "object": "error", "message": "Invalid model: m", "code": "1500" })), "Invalid model: m"),
        (openrouter_error(402, "Insufficient credits"), "needs more credit"),
        (error(429, "insufficient_quota", "You exceeded your current quota"), "needs more credit"),
        (error(400, "invalid_request_error", "Your credit balance is too low"), "needs more credit"),
        (error(429, "credit_balance_exhausted", "You have no credits remaining."), "needs more credit"),
        (error(429, "billing_not_active", "Your account is not active."), "billing_not_active"),
        ((429, json!({ "error": { "message": "Limit reached.", "type": "insufficient_quota" } })), "needs more credit"),
        ((200, json!("<html>Sign in</html>")), "a web page"),
    ] {
        let run = fixture.start("job", "pay").await;
        // Without a list of models, only the step shows it.
        for models in [(404, json!("")), (200, json!({ "data": [{ "id": "other" }] }))] {
            let (response, is_listed) = (response.clone(), models.0 == 200);
            let chat = Chat::start(models, move |_| response.clone()).await;
            let log = fixture.once(&chat.options()).await.unwrap_err();
            assert_contains(&log, message);
            assert!(!log.contains("model-key"), "{log}");
            assert_eq!(chat.take_requests().len(), usize::from(!is_listed), "{log}");
        }
        assert_not_escalated(&fixture, &run).await;
    }
}

#[tokio::test]
async fn a_step_waits_for_a_model_that_is_busy_or_down() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let late = json!({ "choices": [{ "finish_reason": "error", "error": { "code": 502, "message": "Upstream" } }] });
    for response in [
        gemini_error(429, "You exceeded your current quota, please check your plan and billing details."),
        openrouter_error(429, "Rate limit exceeded"),
        (200, openrouter_error(429, "Rate limit exceeded").1),
        (200, late),
        (503, json!("<html>Unavailable</html>")),
        error(529, "overloaded_error", "Overloaded"),
        error(500, "", "cannot open the file of the model"),
    ] {
        let run = fixture.start("job", "pay").await;
        let chat = Chat::start((404, json!("")), move |_| response.clone()).await;
        let log = fixture.once(&chat.options()).await.unwrap();
        assert_contains(&log, "The model is not available");
        assert_not_escalated(&fixture, &run).await;
    }
}
