//! A model that takes tools only with the Responses API. The stand-in is written from public reports of its errors.

use serde_json::{Value, json};

use crate::chat::{Chat, RESULT, Request, Response, configure_ledger, error};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains};
use crate::providers::start_with_files;

const FIELDS: [&str; 9] =
    ["model", "input", "tools", "tool_choice", "text", "reasoning", "max_output_tokens", "store", "include"];

fn refuse_tools(request: &Request) -> Response {
    if request.body["reasoning_effort"] == "none" {
        return error(400, "unsupported_value", "'reasoning_effort' does not support 'none' with this model.");
    }
    error(400, "", "Function tools with reasoning_effort are not supported for m here. Use /v1/responses.")
}

fn refuse_all(_: &Request) -> Response {
    error(404, "", "This model is only supported in v1/responses.")
}

fn says(text: &str) -> Value {
    json!({ "type": "message", "role": "assistant", "content": [{ "type": "output_text", "text": text }] })
}

/// With tools, it calls one, answers in prose, and then with the result.
fn respond(request: &Request) -> Response {
    let body = &request.body;
    if let Some(field) = body.as_object().unwrap().keys().find(|field| !FIELDS.contains(&field.as_str())) {
        return error(400, "unsupported_parameter", &format!("Unsupported parameter: '{field}'."));
    }
    let output = match body["input"].as_array().unwrap().len() {
        2 if body["tools"].is_array() => json!([
            { "type": "reasoning", "summary": [], "encrypted_content": "sealed" },
            { "type": "function_call", "call_id": "call_1", "name": "ledger__book", "arguments": r#"{"line": "paid"}"# },
        ]),
        5 => json!([says("I have paid.")]),
        _ => json!([says("Here it is."), says(RESULT)]),
    };
    let usage = json!({ "input_tokens": 90, "output_tokens": 10, "total_tokens": 100 });
    (200, json!({ "model": "m-2027", "status": "completed", "error": null, "output": output, "usage": usage }))
}

async fn start(refuse: fn(&Request) -> Response) -> Chat {
    let route =
        move |request: &Request| if request.uri.path() == "/v1/responses" { respond(request) } else { refuse(request) };
    Chat::start((200, json!({ "data": [{ "id": "m" }] })), route).await
}

#[tokio::test]
async fn a_model_that_takes_tools_only_as_responses_does_its_steps() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    configure_ledger(&fixture, &json!({}));
    let runs = [fixture.start("job", "pay").await, fixture.start("job", "pay").await];
    let chat = start(refuse_tools).await;
    let parameters = "--model-param=temperature=0 --model-param=max_tokens=500 --model-param=reasoning_effort=high";
    fixture
        .once(&format!("{} --concurrency=1 --mcp-config=mcp.json --tool=*/* {parameters}", chat.options()))
        .await
        .unwrap();
    for run in &runs {
        assert_eq!(fixture.accepted(run).await["output"]["text"], "paid");
        assert_contains(&fixture.story(run), "3 turns; 270 input tokens; 30 output tokens");
    }
    assert_eq!(fixture.read("ledger.txt"), "paid\npaid\n");

    let requests = chat.take_requests();
    assert_eq!(
        requests.iter().filter(|request| request.uri.path() != "/v1/responses").count(),
        2,
        "it learns the route once"
    );
    let last = &requests.last().unwrap().body;
    assert_eq!(last["input"][2]["encrypted_content"], "sealed");
    assert_eq!(
        last["input"][4],
        json!({ "type": "function_call_output", "call_id": "call_1", "output": "paid\npaid\n" })
    );
    assert_eq!([&last["tools"][0]["name"], &last["text"]["format"]["name"]], ["ledger__book", "answer"]);
    assert!(last["tools"][0]["strict"] == false && last["store"] == false, "{last}");
    assert!(last["max_output_tokens"] == 500 && last["reasoning"]["effort"] == "high", "{last}");
}

#[tokio::test]
async fn a_model_that_has_only_responses_gets_the_files() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let steps = "[{ id: collect, agent: Collect. }, { id: work, agent: Pay., output: { text: string } }, \
                 { id: done, finish: done }]";
    fixture.publish_steps("files", "{ text: string }", steps);
    let run = start_with_files(&fixture).await;
    let chat = start(refuse_all).await;
    fixture.once(&chat.options()).await.unwrap();
    assert_eq!(fixture.view(&run).await["data"]["steps"]["work"]["output"]["text"], "paid");
    let request = chat.take_requests().pop().unwrap();
    let parts = request.body["input"][1]["content"].as_array().unwrap();
    let types: Vec<_> = parts.iter().map(|part| &part["type"]).collect();
    assert_eq!(types, ["input_text", "input_file", "input_text", "input_image", "input_text"]);
    assert_contains(parts[3]["image_url"].as_str().unwrap(), "data:image/png");
}
