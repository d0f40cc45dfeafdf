//! Conversations with a model.

use serde_json::{Value, json};

use crate::chat::{Chat, RESULT, answers, calls, configure_ledger, converse, ends, error, says};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, download};

#[tokio::test]
async fn a_model_gets_the_input_files() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.write("bindings.yaml", "files: [text]\n");
    fixture.operate(&["process", "bindings", "job", "--yes", "--set", fixture.path("bindings.yaml").to_str().unwrap()]);
    let file = json!({ "fileName": "a.pdf", "contentType": "application/pdf", "contentBase64": "JVBERi0x" });
    let file = fixture.call("upload", file).await;
    fixture.start("job", file["id"].as_str().unwrap()).await;
    let requests = converse(&fixture, "--tries=1", &[says(RESULT)]).await;
    assert_contains(&requests[0].text, "of the run's inputs is attached");
    assert_contains(&requests[0].text, "data:application/pdf;base64,JVBERi0x");
}

#[tokio::test]
async fn the_schema_comes_from_the_step_in_the_order_of_its_author() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let output = "{ risk: { type: string, one_of: [low, high] }, \
                  days: { type: list, items: date, optional: true, description: Visits } }";
    let work = format!("{{ id: work, agent: Rate., output: {output}, evidence: [file], next: [review, done] }}");
    let rest = "{ id: review, person: initiator, approve: Right?, on_reject: work }, { id: done, finish: done }";
    fixture.publish_steps("rate", "{ text: string }", &format!("[{work}, {rest}]"));
    let run = fixture.start("rate", "Acme").await;
    let result = json!({
        "output": { "risk": "low", "days": null }, "summary": "Rated.", "next": "review", "reason": "New.",
        "files": [{ "name": "report.md", "text": "Low." }],
    });
    let responses = [error(400, "", "response_format.json_schema.strict: Field required"), answers(&result)];
    let requests = converse(&fixture, "--tries=1 --model-param=temperature=0", &responses).await;
    assert_eq!(download(fixture.accepted(&run).await["evidence"][0]["url"].as_str().unwrap()).await, "Low.");
    assert_eq!(requests[0].body["temperature"], 0);
    for request in &requests {
        let (_, format) = request.text.split_once(r#""response_format""#).unwrap();
        for text in [format, request.messages()[0]["content"].as_str().unwrap()] {
            let places = ["risk", "days", "summary", "reason", "next"].map(|name| text.find(&format!("\"{name}\":")));
            assert!(places[0].is_some() && places.is_sorted(), "{text}");
        }
    }
    let [loose, strict] = [0, 1].map(|index| {
        &requests[index].body["response_format"]["json_schema"]["schema"]["properties"]["result"]["anyOf"][0]
    });
    assert_eq!(loose["required"], json!(["output", "summary", "files", "reason", "next"]));
    assert_eq!(loose["properties"]["next"]["enum"], json!(["review", "done"]));
    let days = json!({ "type": "array", "items": { "type": "string", "format": "date" }, "description": "Visits" });
    let expected = json!({ "type": "object", "additionalProperties": false, "required": ["risk"], "properties": {
        "risk": { "type": "string", "enum": ["low", "high"] }, "days": days,
    } });
    assert_eq!(loose["properties"]["output"], expected);
    assert_eq!(strict["properties"]["output"]["required"], json!(["risk", "days"]));
    assert_eq!(strict["properties"]["output"]["properties"]["days"], json!({ "anyOf": [days, { "type": "null" }] }));
}

#[tokio::test]
async fn an_answer_is_found_in_what_models_put_around_it() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let parts = json!([
        { "type": "thinking", "thinking": [{ "type": "text", "text": "{}" }] },
        { "type": "text", "text": RESULT[..9] }, { "type": "text", "text": RESULT[9..] },
    ]);
    let responses = [
        ends("stop", &json!({ "role": "assistant", "content": parts })),
        says(&format!("Here is the result:\n```json\n{RESULT}\n```\nAnything else?")),
        says(&format!("Done.\n```\n{}\n```", RESULT.replace("Paid.", "Ran ```json {} ```."))),
        says(&format!("Perhaps {{no}}.</think>{RESULT}")),
        says(&RESULT.replace("\"summary", "\"escalate\": \"\", \"retry\": \"5m\", \"summary")),
    ];
    let mut runs = Vec::new();
    for _ in &responses {
        runs.push(fixture.start("job", "pay").await);
    }
    converse(&fixture, "--tries=1", &responses).await;
    for run in runs {
        assert_eq!(fixture.accepted(&run).await["output"]["text"], "paid");
    }
}

#[tokio::test]
async fn an_unclear_answer_is_refused_and_corrected() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for (answer, issue) in [
        (RESULT.replace("\"summary", "\"escalate\": \"None\", \"summary"), "ambiguous"),
        (format!(r#"{{"result": {RESULT}, "escalate": "Not sure."}}"#), "ambiguous"),
        (format!("Either\n```json\n{RESULT}\n```\nor\n```json\n{{}}\n```"), "not one JSON object"),
        (String::new(), "empty"),
    ] {
        let run = fixture.start("job", "pay").await;
        let requests = converse(&fixture, "", &[says(&answer), says(RESULT)]).await;
        assert_contains(requests[1].last_text(), issue);
        assert_ne!(requests[1].messages()[2]["content"], "");
        fixture.accepted(&run).await;
    }
}

#[tokio::test]
async fn a_hopeless_request_is_not_repeated_and_the_note_names_the_cause() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let cut_off = ends("length", &json!({ "role": "assistant", "content": "{\"outp" }));
    let too_long = error(400, "context_length_exceeded", "Your messages resulted in 200000 tokens.");
    let search = calls("search", "{}");
    for (options, responses, note) in [
        ("--max-turns=2", vec![search.clone(); 2], "budget of 2 turns"),
        ("--max-tokens=250", vec![search; 3], "budget of 250 tokens"),
        ("", vec![cut_off.clone(); 2], "cut off twice"),
        ("", vec![too_long], "does not fit into the context"),
        ("", vec![error(429, "rate_limit_exceeded", "Request too large for m")], "does not fit into the context"),
        ("", vec![error(400, "content_filter", "The response was filtered")], "content filter"),
        ("", vec![ends("content_filter", &Value::Null)], "content filter"),
        ("--tries=1", vec![says(r#"{"summary": "Paid 4711."}"#)], "Paid 4711."),
        // Once for each form of the schema, and once without it.
        ("", vec![error(400, "", "An argument is invalid."); 4], "An argument is invalid."),
    ] {
        let run = fixture.start("job", "endless").await;
        let requests = converse(&fixture, options, &responses).await;
        assert_eq!(requests.len(), responses.len(), "{note}");
        assert!(requests.windows(2).all(|pair| pair[0].text != pair[1].text), "{note}");
        assert_contains(&fixture.escalated(&run).await, note);
    }
    let run = fixture.start("job", "wordy").await;
    assert_contains(converse(&fixture, "--tries=1", &[cut_off, says(RESULT)]).await[1].last_text(), "cut off");
    fixture.accepted(&run).await;
}

#[tokio::test]
async fn the_run_records_the_model_its_tools_turns_and_tokens() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    configure_ledger(&fixture, &json!({}));
    let run = fixture.start("job", "pay").await;
    let mut responses = [calls("ledger__read", "{}"), calls("unknown", "{}"), calls("ledger__read", ""), says(RESULT)];
    responses[3].1["model"] = "m-2026".into();
    converse(&fixture, "--mcp-config=mcp.json", &responses).await;
    let shown = fixture.operate(&["runs", "show", &run]).split_whitespace().collect::<Vec<_>>().join(" ");
    assert_contains(&shown, "model m-2026; called ledger/read (2×); 4 turns; 360 input tokens; 40 output tokens");
}

/// Like Ollama, it drops the oldest messages beyond 4096 tokens, but keeps the system message and the last one. It calls a tool
/// three times, and then answers with what it still knows.
async fn small_context(fingerprint: &'static str) -> Chat {
    Chat::start((404, json!("")), move |request| {
        let tokens = |messages: &[&Value]| messages.iter().map(|m| m["content"].to_string().len() / 4).sum::<usize>();
        let mut kept: Vec<_> = request.messages().iter().collect();
        while kept.len() > 2 && tokens(&kept) > 4096 {
            kept.remove(1);
        }
        let seen = json!(kept).to_string();
        let known = ["Do the work.", "invoice-4711"].map(|text| seen.contains(text));
        let results = request.messages().iter().filter(|message| message["role"] == "tool").count();
        let result = json!({ "output": { "text": format!("{known:?}") }, "summary": "Read." });
        let (status, mut body) = if results < 3 { calls("ledger__read", "{}") } else { answers(&result) };
        body["usage"] = json!({ "prompt_tokens": tokens(&kept), "completion_tokens": 10 });
        body["system_fingerprint"] = fingerprint.into();
        (status, body)
    })
    .await
}

#[tokio::test]
async fn a_step_is_never_dropped_from_a_small_context_unnoticed() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    configure_ledger(&fixture, &json!({}));
    for fingerprint in ["fp_ollama", "a proxy"] {
        let options = format!("{} --mcp-config=mcp.json", small_context(fingerprint).await.options());
        for lines in [50, 500] {
            fixture.write("ledger.txt", &"Paid 12 EUR ".repeat(lines));
            let run = fixture.start("job", "invoice-4711").await;
            fixture.once(&options).await.unwrap();
            if lines == 50 {
                assert_eq!(fixture.accepted(&run).await["output"]["text"], "[true, true]");
            } else {
                assert_contains(&fixture.escalated(&run).await, "OLLAMA_CONTEXT_LENGTH");
            }
        }
    }
    // One long word hides the loss from the count of tokens.
    fixture.write("ledger.txt", &"x".repeat(6000));
    let run = fixture.start("job", "invoice-4711").await;
    fixture.once(&format!("{} --mcp-config=mcp.json", small_context("fp_ollama").await.options())).await.unwrap();
    assert_eq!(fixture.accepted(&run).await["output"]["text"], "[true, true]");
}

#[tokio::test]
#[ignore = "needs llama.cpp: make check NAME=worker-model"]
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

#[tokio::test]
async fn a_context_that_fits_no_step_stops_the_worker() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for _ in 0..6 {
        fixture.start("job", "pay").await;
    }
    let chat = Chat::scripted(&vec![error(400, "context_length_exceeded", "Too many tokens."); 6]).await;
    let log = fixture.once(&format!("{} --concurrency=1", chat.options())).await.unwrap_err();
    assert_eq!(log.matches(": escalated").count(), 3, "{log}");
}
