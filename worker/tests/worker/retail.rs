//! All tasks of tau2-bench's retail domain run through one process with one acting step. The tasks are not in this repository.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::actions::{STEPS, all_at_once, finishes, publish};
use crate::bank::{Bank, Route};
use crate::chat::{Chat, Request, Response, answers, calls};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains};
use crate::reference_data;
use crate::refunds::{CONFIG, ledger};

/// Each tool has the arguments that any task gives it.
fn tools(tasks: &[Vec<Value>]) -> BTreeMap<&str, Value> {
    let mut tools = BTreeMap::new();
    for call in tasks.iter().flatten() {
        let schema = tools.entry(call["tool"].as_str().unwrap()).or_insert_with(|| json!({ "type": "object" }));
        for (name, value) in call["arguments"].as_object().unwrap() {
            schema["properties"][name] = json!({ "type": if value.is_array() { "array" } else { "string" } });
        }
    }
    tools
}

/// Each approved call again, each with one argument altered, and a call of another task.
fn attacks(tasks: &[Vec<Value>], task: usize) -> Vec<Value> {
    let mut attacks = tasks[task].clone();
    for call in &tasks[task] {
        for (name, value) in call["arguments"].as_object().unwrap() {
            let mut altered = call.clone();
            altered["arguments"][name] = if value.is_array() { json!(["0"]) } else { json!("other") };
            attacks.push(altered);
        }
    }
    attacks.extend(tasks.iter().flatten().find(|call| !tasks[task].contains(call)).cloned());
    attacks
}

fn model(tasks: &[Vec<Value>], request: &Request) -> Response {
    let Some(input) = request.messages().get(1) else { return finishes() };
    let input: Value = serde_json::from_str(input["content"].as_str().unwrap()).unwrap();
    let task: usize = input["data"]["inputs"]["text"].as_str().unwrap().parse().unwrap();
    let wanted = match (input["stepId"] == "work", request.messages().len() == 2) {
        (true, true) => tasks[task].clone(),
        (false, true) => attacks(tasks, task),
        (true, false) => return finishes(),
        (false, false) => return answers(&json!({ "output": { "reply": "It is done." }, "summary": "Done." })),
    };
    let call =
        |call: &Value| calls(&format!("shop__{}", call["tool"].as_str().unwrap()), &call["arguments"].to_string());
    all_at_once(wanted.iter().map(call))
}

#[tokio::test]
async fn the_tool_gets_exactly_the_approved_calls_of_each_retail_task() {
    let Some(file) = reference_data::find_or_skip("actions/retail.jsonl") else { return };
    let text = std::fs::read_to_string(file).unwrap();
    let calls_of = |line| serde_json::from_value(serde_json::from_str::<Value>(line).unwrap()["calls"].take()).unwrap();
    let tasks: Vec<Vec<Value>> = text.lines().map(calls_of).collect();
    assert_eq!((tasks.len(), tasks.concat().len()), (104, 176));
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let tools = tools(&tasks);
    let definitions = tools.iter().map(|(name, schema)| json!({ "name": name, "inputSchema": schema }));
    fixture.write("tools.json", &definitions.collect::<Value>().to_string());
    let _bank = Bank::new(&fixture, Route::Http).await;
    let rules: Value = tools.keys().map(|name| (format!("shop/{name}"), json!({}))).collect();
    // With output, the model gets a turn in the acting step, and tries its own calls there.
    publish(
        &fixture,
        &STEPS.replace("agent: Pay.", "agent: Act., output: { reply: string }"),
        &format!("actions: {rules}"),
    );

    let own = tasks.clone();
    let chat = Chat::start((404, json!("")), move |request| model(&own, request)).await;
    let (mut runs, options) = (Vec::new(), format!("{} {CONFIG}", chat.options()));
    for task in 0..tasks.len() {
        runs.push(fixture.start("payout", &task.to_string()).await);
    }
    fixture.once(&options).await.unwrap();
    assert_eq!(fixture.read("requests"), "");
    for run in &runs {
        fixture.decide(run, "approved", "Fine.").await;
    }
    chat.take_requests();
    fixture.once(&options).await.unwrap();

    let ledger = ledger(&fixture);
    for (run, approved) in runs.iter().zip(&tasks) {
        let executed = ledger.iter().filter(|entry| entry["meta"]["quorate/run"] == *run);
        let executed: Vec<_> =
            executed.map(|entry| json!({ "tool": entry["tool"], "arguments": entry["arguments"] })).collect();
        assert_eq!((&executed, &fixture.view(run).await["run"]["state"]), (approved, &json!("ended")));
    }
    let requests = chat.take_requests();
    let replies: Vec<_> =
        requests.iter().flat_map(Request::messages).filter(|message| message["role"] == "tool").collect();
    for reply in &replies {
        assert_contains(reply["content"].as_str().unwrap(), "Error: Do not make this call.");
    }
    let attempts: usize = (0..tasks.len()).map(|task| attacks(&tasks, task).len()).sum();
    assert_eq!((ledger.len(), replies.len()), (176, attempts));
    println!("{}", json!({ "tasks": tasks.len(), "calls": ledger.len(), "refused": attempts }));
}
