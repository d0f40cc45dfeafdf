//! The tool gets the agent's JSON, and the agent gets the tool's: order, numbers and all.
//!
//! `QUORATE_SEED` chooses other values.

use std::sync::{Arc, Mutex};

use agentprocess::json::{self, Number, Object, Value};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;

use crate::fixture::{LONG_LEASE_S, assert_contains, eventually, serve};
use crate::gateway::{start_run, submit};
use crate::gateway_fixture::{Agent, HOLD, STEPS, Site};

const ROUNDS: usize = 12;
const KEYS: [&str; 12] = ["z", "priority", "created", "a", "B", "10", "9", "", "é", "😀", "\u{ff5e}", "a/b~"];
const NUMBERS: [&str; 10] = [
    "-1",
    "1.10",
    "-0",
    "1e3",
    "1E+2",
    "9007199254740993",
    "123456789012345678901234567890",
    "0.1000000000000000055",
    "1e999",
    "5.0",
];
const TEXTS: [&str; 7] =
    ["", "timeout", "a\r\nb\0", "1.10", "שלום 😀\u{2028}", "\"\\", r#"{"content":[],"isError":true}"#];
const SCHEMA: &str = r#"{"type":"object","properties":{"to":{"type":"string"},"amount":{"type":"number","default":1.10,"maximum":123456789012345678901234567890},"sort":{"description":"Any."}}}"#;

/// `SplitMix64`.
struct Dice(u64);

impl Dice {
    fn new() -> Self {
        Self(std::env::var("QUORATE_SEED").map_or(1, |seed| seed.parse().unwrap()))
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from(mixed >> 33).unwrap() % bound
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len())]
    }

    fn object(&mut self, depth_left: usize) -> Object {
        let mut fields = Object::new();
        for _ in 0..2 + self.below(4) {
            fields.set(self.pick(&KEYS), self.value(depth_left));
        }
        fields
    }

    fn value(&mut self, depth_left: usize) -> Value {
        match self.below(if depth_left == 0 { 4 } else { 6 }) {
            0 | 1 => Number::parse(self.pick(&NUMBERS)).into(),
            2 => self.pick(&TEXTS).into(),
            3 => [Value::Null, true.into(), Object::new().into()][self.below(3)].clone(),
            4 => self.object(depth_left - 1).into(),
            _ => (0..self.below(3)).map(|_| self.value(depth_left - 1)).collect::<Vec<_>>().into(),
        }
    }

    fn arguments(&mut self, round: usize) -> Object {
        let mut fields = vec![
            ("to", format!("{round} {}", self.pick(&TEXTS).repeat(self.below(1000))).into()),
            ("amount", Number::parse("48.10").into()),
            ("sort", Value::from(self.object(2))),
        ];
        let mut arguments = Object::new();
        while !fields.is_empty() {
            let (name, value) = fields.remove(self.below(fields.len()));
            arguments.set(name, value);
        }
        arguments
    }

    fn result(&mut self, is_error: bool) -> Object {
        let text = self.pick(&TEXTS).repeat([1, 1200][self.below(2)]);
        let mut content = vec![json!({ "type": "text", "text": if text.is_empty() { "." } else { &text } })];
        if self.below(3) == 0 {
            content.push(json!({ "type": "resource_link", "uri": "made://é?a=1", "name": "A file" }));
        }
        let mut result = Object::new();
        result.set("content", parse(&json!(content).to_string())).set("isError", is_error);
        if self.below(2) == 0 {
            result.set("structuredContent", self.object(2));
        }
        result
    }
}

fn parse(text: &str) -> Value {
    json::parse(text.as_bytes(), 64).unwrap()
}

fn at<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(value, |value, name| value.as_object()?.get(name))
}

/// A tool server with the read `find` and the write `put`.
#[derive(Default)]
struct Store {
    /// The arguments of each call.
    received: Mutex<Vec<String>>,
    result: Mutex<Object>,
}

async fn answer(State(store): State<Arc<Store>>, body: String) -> Response {
    let request = parse(&body);
    let Some(id) = at(&request, "id") else { return StatusCode::ACCEPTED.into_response() };
    let tool =
        |name, reads| format!(r#"{{"name":"{name}","inputSchema":{SCHEMA},"annotations":{{"readOnlyHint":{reads}}}}}"#);
    let result = match at(&request, "method").and_then(Value::as_str).unwrap() {
        "initialize" => {
            r#""result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"db","version":"1"}}"#.to_owned()
        }
        "tools/list" => format!(r#""result":{{"tools":[{},{}]}}"#, tool("find", true), tool("put", false)),
        "tools/call" => {
            store.received.lock().unwrap().push(at(&request, "params.arguments").unwrap().to_string());
            format!(r#""result":{}"#, store.result.lock().unwrap())
        }
        _ => r#""error":{"code":-32601,"message":"no such method"}"#.to_owned(),
    };
    ([("content-type", "application/json")], format!(r#"{{"jsonrpc":"2.0","id":{id},{result}}}"#)).into_response()
}

impl Store {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.received.lock().unwrap())
    }
}

async fn site_with_store() -> (Site, Arc<Store>) {
    let (site, store) = (Site::before_init(LONG_LEASE_S).await, Arc::new(Store::default()));
    let url = serve(axum::Router::new().route("/", axum::routing::post(answer)).with_state(store.clone())).await;
    site.add_server("db", json!({ "url": url }));
    site.init().await;
    (site, store)
}

async fn request(agent: &Agent, method: &str, params: &str) -> Value {
    let response = agent.post(format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{params}}}"#)).await;
    at(&parse(&response.text().await.unwrap()), "result").unwrap().clone()
}

async fn call(agent: &Agent, tool: &str, arguments: &Object) -> Value {
    request(agent, "tools/call", &format!(r#"{{"name":"{tool}","arguments":{arguments}}}"#)).await
}

fn about<'a>(answer: &'a Value, field: &str) -> Option<&'a str> {
    at(answer, &format!("_meta.quorate/call.{field}"))?.as_str()
}

/// Compares texts, since equality would ignore the order of keys and the spelling of numbers.
#[track_caller]
fn assert_same_result(got: &Value, sent: &Object) {
    for (name, value) in sent.iter() {
        assert_eq!(at(got, name).map(Value::to_string), Some(value.to_string()), "{name}");
    }
}

#[tokio::test]
async fn reads_and_deferred_calls_pass_unchanged_also_across_a_restart() {
    let (mut site, store) = site_with_store().await;
    let bindings = site.fixture.read("agent-calls/bindings.yaml").replace("valid_for: 1d,", "correctable: [/amount],");
    site.fixture.write("agent-calls/bindings.yaml", &bindings);
    site.apply("agent-calls");
    let (mut dice, mut agent) = (Dice::new(), site.start(HOLD).await);
    let listed = request(&agent, "tools/list", "{}").await.to_string();
    assert_contains(&listed, SCHEMA.trim_end_matches('}'));

    for round in 0..ROUNDS {
        let (mut arguments, result) = (dice.arguments(round), dice.result(round % 2 == 1));
        store.result.lock().unwrap().clone_from(&result);
        assert_same_result(&call(&agent, "db__find", &arguments).await, &result);
        assert_eq!(store.take(), [arguments.to_string()]);

        let mut answer = Value::Null;
        eventually("a deferred call", async || {
            answer = call(&agent, "db__put", &arguments).await;
            about(&answer, "state") == Some("waiting")
        })
        .await;
        let id = about(&answer, "id").unwrap();
        let is_corrected = round % 3 == 2;
        if is_corrected {
            site.fixture.correct_amount(id, "39.50").await;
            arguments.set("amount", Number::parse("39.50"));
        }
        if round == ROUNDS / 2 {
            site.gateways[0].terminate().await.unwrap();
            agent = site.start(HOLD).await;
        }
        site.fixture.approve_actions(id).await;
        agent.result_of(id).await;
        assert_eq!(store.take(), [arguments.to_string()]);
        let mut answer = call(&agent, "wait_for_call", Object::new().set("id", id)).await;
        if is_corrected {
            remove_notice(&mut answer);
        }
        assert_same_result(&answer, &result);
    }
}

#[tokio::test]
async fn an_agent_is_told_if_another_order_of_keys_counts_as_the_same_call() {
    let (mut site, store) = site_with_store().await;
    site.apply("agent-calls");
    store.result.lock().unwrap().clone_from(&Dice::new().result(false));
    let agent = site.start(HOLD).await;
    let first = agent.ask("db__put", json!({ "sort": { "b": 1, "a": 1 } })).await;
    site.fixture.wait_for("gateway-0.log", &format!("{} propose: next is", first.id())).await;
    let mut other = json!({ "sort": { "a": 1, "b": 1 } });
    assert_contains(&agent.ask("db__put", other.clone()).await.error(), "another order of keys");
    other["quorate_again"] = first.id().into();
    for call in [first, agent.ask("db__put", other).await] {
        site.finish(&agent, &call).await;
    }
    assert_eq!(store.take(), [r#"{"sort":{"b":1,"a":1}}"#, r#"{"sort":{"a":1,"b":1}}"#]);
}

/// The notice of a correction is the first block, and a field of the structured content.
fn remove_notice(answer: &mut Value) {
    let Value::Object(fields) = answer else { panic!("{answer}") };
    if let Some(Value::Array(blocks)) = fields.get_mut("content") {
        assert_contains(&blocks.remove(0).to_string(), "/amount is 39.50, and not 48.10");
    }
    if let Some(Value::Object(data)) = fields.get_mut("structuredContent") {
        data.remove("quorate_notice").unwrap();
    }
}

#[tokio::test]
async fn actions_pass_unchanged_through_a_gateway_and_a_worker() {
    let (mut site, store) = site_with_store().await;
    let (mut dice, agent) = (Dice::new(), site.start(STEPS).await);
    store.result.lock().unwrap().clone_from(&dice.result(false));
    site.fixture.script(
        r#"while read -r line; do "$QUORATE" call db/put "$line" >&2; done < calls; echo '{"summary":"Done."}'"#,
    );
    for (worker_proposes, worker_makes) in [(false, true), (true, false)] {
        let run = start_run(&site, "actions: { db/put: {} }", "live").await;
        let calls: Vec<_> = (0..ROUNDS).map(|round| dice.arguments(round)).collect();
        let texts: Vec<_> = calls.iter().map(Object::to_string).collect();
        if worker_proposes {
            site.fixture.write("calls", &(texts.join("\n") + "\n"));
            site.fixture.once("--mode=live --mcp-config=mcp.json -- ./script").await.unwrap();
        } else {
            let claim = agent.claim(&run, "work").await;
            for arguments in &calls {
                // The gateway takes its own argument from the start.
                let text = arguments.to_string().replacen('{', &format!(r#"{{"quorate_claim":"{claim}","#), 1);
                assert_contains(
                    &call(&agent, "db__put", parse(&text).as_object().unwrap()).await.to_string(),
                    "Nothing was sent.",
                );
            }
            submit(&agent, &claim).await.ok();
        }
        site.fixture.approve_actions(&run).await;
        if worker_makes {
            site.fixture.once("--mode=live --mcp-config=mcp.json").await.unwrap();
        } else {
            let execute = json!({ "quorate_claim": agent.claim(&run, "pay").await });
            eventually("all actions", async || {
                agent.call("make_actions", execute.clone()).await.ok().starts_with("All")
            })
            .await;
        }
        assert_eq!(store.take(), texts);
    }
}

#[tokio::test]
async fn a_lock_file_of_0_5_0_refuses_no_call_and_accept_restores_its_order() {
    let (mut site, store) = site_with_store().await;
    let mut lock: serde_json::Value = serde_json::from_str(&site.fixture.read("mcp.lock.json")).unwrap();
    lock.sort_all_objects();
    site.fixture.write("mcp.lock.json", &lock.to_string());
    site.apply("agent-calls");
    let (result, agent) = (Dice::new().result(false), site.start(HOLD).await);
    store.result.lock().unwrap().clone_from(&result);
    assert_same_result(&call(&agent, "db__find", &Object::new()).await, &result);
    assert_contains(&site.command("accept").await.unwrap(), "the order of keys");
    assert_contains(&parse(&site.fixture.read("mcp.lock.json")).to_string(), SCHEMA);
    assert_contains(&site.command("accept").await.unwrap(), "has all tools as they are");
}
