use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, build_folder, download, serve};

/// Runs a worker whose model gives these messages, each for 100 tokens. `null` is an outage. Returns the requests.
async fn converse(fixture: &Fixture, options: &str, messages: &[Value]) -> Vec<Value> {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let (seen, messages) = (requests.clone(), Arc::new(Mutex::new(VecDeque::from(messages.to_vec()))));
    let complete = move |headers: HeaderMap, body: String| async move {
        assert_eq!(headers["authorization"], "Bearer model-key");
        seen.lock().unwrap().push(serde_json::from_str::<Value>(&body).unwrap());
        let message = messages.lock().unwrap().pop_front();
        if message == Some(Value::Null) {
            return Err((StatusCode::SERVICE_UNAVAILABLE, "overloaded"));
        }
        let response =
            message.map(|message| json!({ "choices": [{ "message": message }], "usage": { "total_tokens": 100 } }));
        response
            .map(|response| response.to_string())
            .ok_or((StatusCode::NOT_FOUND, r#"{"error": {"message": "no such model"}}"#))
    };
    let url = serve(axum::Router::new().route("/v1/chat/completions", axum::routing::post(complete))).await;
    fixture.once(&format!("--model=scripted --base-url={url}/v1/ {options}")).await.unwrap();
    requests.lock().unwrap().clone()
}

fn says(content: &str) -> Value {
    json!({ "role": "assistant", "content": content })
}

fn answers(result: &Value) -> Value {
    says(&json!({ "result": result }).to_string())
}

fn calls(tool: &str, arguments: &str) -> Value {
    let call = json!({ "id": "call-1", "type": "function", "function": { "name": tool, "arguments": arguments } });
    json!({ "role": "assistant", "tool_calls": [call] })
}

fn last_text(request: &Value) -> &str {
    request["messages"].as_array().unwrap().last().unwrap()["content"].as_str().unwrap()
}

#[tokio::test]
async fn a_model_uses_real_tools_but_only_allowed_ones_in_a_test_run() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let bearer = format!("Bearer {}", fixture.read("token"));
    let servers = json!({ "mcpServers": {
        "ledger": { "command": build_folder().join("examples/ledger"), "env": { "LEDGER": "${UNSET:-ledger.txt}" } },
        "over.http": { "type": "http", "url": fixture.cluster.mcp_urls()[0], "headers": { "Authorization": bearer } },
    } });
    fixture.write("mcp.json", &servers.to_string());
    fixture.write("ledger.txt", "");
    let options = "--mcp-config=mcp.json --test-tool=ledger/read";
    let book = calls("ledger__book", r#"{"line": "paid"}"#);

    let run = fixture.start("job", "pay").await;
    let messages = [
        calls("ledger__book", "{"),
        calls("ledger__book", "{}"),
        book.clone(),
        calls("over_http__describe", ""),
        says("I have paid."),
        answers(&json!({ "summary": "Paid." })),
        says("<think>{hm}</think>\n```json\n{\"output\": {\"text\": \"paid\"}, \"summary\": \"Paid.\"}\n```"),
    ];
    let requests = converse(&fixture, options, &messages).await;
    assert_eq!(fixture.accepted(&run).await["output"]["text"], "paid");
    let replies = [
        "Do the work.",
        "not JSON",
        "Error: line is missing",
        "paid\n",
        "core-2",
        "JSON object only",
        "output.text: missing",
    ];
    for (turn, reply) in replies.iter().enumerate() {
        assert_contains(last_text(&requests[turn]), reply);
        assert_eq!(requests[turn]["response_format"].is_object(), turn == 5);
    }

    let run = fixture.start_in("test", "job", "pay").await;
    let messages = [book, calls("ledger__read", "{}"), answers(&json!({ "escalate": "I cannot book." }))];
    let requests = converse(&fixture, options, &messages).await;
    assert_eq!(requests[0]["tools"].as_array().unwrap().len(), 1);
    assert_eq!(last_text(&requests[1]), "Error: there is no tool ledger__book");
    assert_eq!(last_text(&requests[2]), "paid\n");
    assert_eq!(fixture.escalated(&run).await, "I cannot book.");
    assert_eq!(fixture.processes(), 0);
}

#[tokio::test]
async fn the_schema_comes_from_the_step_and_a_short_outage_costs_no_try() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let output = json!({
        "risk": { "type": "string", "one_of": ["low", "high"] },
        "days": { "type": "list", "items": "date", "optional": true, "description": "Visits" },
    });
    fixture.publish("rate", &json!({ "output": output, "evidence": ["file"], "next": ["review", "done"] }));
    let run = fixture.start("rate", "Acme").await;
    let result = json!({
        "output": { "risk": "low", "days": null }, "summary": "Rated.", "next": "review", "reason": "New.",
        "files": [{ "name": "report.md", "text": "Low." }],
    });
    // More failures than async-openai repeats by itself.
    let messages = [Value::Null, Value::Null, Value::Null, Value::Null, answers(&result)];
    let request = converse(&fixture, "--tries=1 --model-param=temperature=0", &messages).await.remove(0);
    assert_eq!(download(fixture.accepted(&run).await["evidence"][0]["url"].as_str().unwrap()).await, "Low.");
    assert_eq!(request["temperature"], 0);
    let schema = &request["response_format"]["json_schema"]["schema"]["properties"]["result"]["anyOf"][0];
    assert_eq!(schema["required"], json!(["output", "summary", "files", "next", "reason"]));
    assert_eq!(schema["properties"]["next"]["enum"], json!(["review", "done"]));
    let expected = json!({ "type": "object", "additionalProperties": false, "required": ["risk"], "properties": {
        "risk": { "type": "string", "enum": ["low", "high"] },
        "days": { "type": "array", "items": { "type": "string", "format": "date" }, "description": "Visits" },
    } });
    assert_eq!(schema["properties"]["output"], expected);
}

#[tokio::test]
async fn a_reasoning_model_at_a_url_with_a_query_completes_a_step() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let complete = |uri: axum::http::Uri, headers: HeaderMap, body: String| async move {
        assert_eq!(uri.query(), Some("api-version=2025-01-01"));
        assert_eq!(headers["api-key"], "model-key");
        let request: Value = serde_json::from_str(&body).unwrap();
        assert!(["max_tokens", "temperature", "logprobs"].iter().all(|field| request[*field].is_null()), "{request}");
        let message = says(r#"Perhaps {no}.</think>{"output": {"text": "paid"}, "summary": "Paid."}"#);
        json!({ "choices": [{ "message": message }] }).to_string()
    };
    let url = serve(axum::Router::new().route("/d/chat/completions", axum::routing::post(complete))).await;
    let run = fixture.start("job", "pay").await;
    fixture.once(&format!("--model=m --tries=1 --base-url={url}/d?api-version=2025-01-01")).await.unwrap();
    assert_eq!(fixture.accepted(&run).await["output"]["text"], "paid");
}

#[tokio::test]
async fn budgets_and_errors_end_in_an_escalation() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for (options, turns, note) in [
        ("--max-turns=2", 2, "budget of 2 turns"),
        ("--max-tokens=250", 3, "budget of 250 tokens"),
        ("--tries=1", 5, "no such model"),
    ] {
        let run = fixture.start("job", "endless").await;
        assert_eq!(converse(&fixture, options, &vec![calls("search", "{}"); 4]).await.len(), turns);
        assert_contains(&fixture.escalated(&run).await, note);
    }
}

#[tokio::test]
#[ignore = "needs llama.cpp: make worker-model-proof"]
async fn a_real_model_completes_a_step() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let output = json!({ "mood": { "type": "string", "one_of": ["happy", "angry"] } });
    fixture.publish("mood", &json!({ "agent": "Say whether the customer is happy or angry.", "output": output }));
    let run = fixture.start("mood", "I am so happy with this product!").await;
    let url = std::env::var("MODEL_URL").unwrap();
    let options = format!("--model=small --base-url={url} --model-param=temperature=0 --model-param=max_tokens=200");
    println!("{}", fixture.once(&options).await.unwrap());
    println!("{}", fixture.accepted(&run).await);
}
