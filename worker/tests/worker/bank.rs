//! Runs the bank of tests/bank as the tool server `shop`, and reads what the server has recorded of its calls.

use quorate_load::client;
use quorate_load::server_process::ServerProcess;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::chat::{Response, calls};
use crate::fixture::{Fixture, eventually};
use crate::refunds::ledger;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bank");

/// How a call gets to the bank.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Route {
    Script,
    Stdio,
    Http,
    Sdk,
    SdkBehindProxy,
}

pub struct Bank {
    server: Option<ServerProcess>,
    proxy: Option<ServerProcess>,
}

pub fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set; use tests/system/worker/run"))
}

impl Bank {
    /// Also writes mcp.json.
    pub async fn new(fixture: &Fixture, route: Route) -> Self {
        let folder = fixture.path("").display().to_string();
        let process = |words: &[&str]| ServerProcess::new(words.iter().copied(), fixture.path("bank.log"));
        let server = match route {
            Route::Script | Route::Stdio => None,
            Route::Http => Some(process(&["python3", &format!("{FOLDER}/bank.py"), &folder, "http"])),
            Route::Sdk | Route::SdkBehindProxy => Some(process(&["node", &variable("SDK_BANK"), &folder])),
        };
        let mut bank = Self { server, proxy: None };
        bank.start(fixture).await;
        let entry = match route {
            Route::Script | Route::Stdio => on_stdio("stdio"),
            Route::Http | Route::Sdk => json!({ "url": fixture.read("bank-url") }),
            Route::SdkBehindProxy => {
                let proxy = process(&[&variable("FASTMCP_PYTHON"), &format!("{FOLDER}/proxy.py"), &folder]);
                bank.proxy.insert(proxy).start().unwrap();
                fixture.wait_for("proxy-url", "/mcp").await;
                json!({ "url": fixture.read("proxy-url") })
            }
        };
        configure(fixture, &entry);
        bank
    }

    pub async fn start(&mut self, fixture: &Fixture) {
        drop(std::fs::remove_file(fixture.path("down")));
        let Some(server) = self.server.as_mut().filter(|server| !server.is_started()) else { return };
        server.start().unwrap();
        eventually("the bank", async || {
            let url = fixture.read("bank-url");
            TcpStream::connect(url.trim_start_matches("http://").trim_end_matches("/mcp")).await.is_ok()
        })
        .await;
    }

    pub async fn stop(&mut self, fixture: &Fixture) {
        fixture.write("down", "");
        if let Some(server) = &mut self.server {
            server.kill().await.unwrap();
        }
    }
}

pub fn on_stdio(mode: &str) -> Value {
    json!({ "command": "python3", "args": [format!("{FOLDER}/bank.py"), ".", mode] })
}

pub fn configure(fixture: &Fixture, entry: &Value) {
    fixture.write("mcp.json", &json!({ "mcpServers": { "shop": entry } }).to_string());
}

/// Publishes a process like `job`, in which `shop/refund` has this rule.
pub fn publish_with_rule(fixture: &Fixture, name: &str, rule: &str) {
    std::fs::create_dir_all(fixture.path(name)).unwrap();
    let process = fixture.read("process.md").replace("name: job", &format!("name: {name}"));
    fixture.write(&format!("{name}/PROCESS.md"), &process);
    fixture.apply(name, &format!("tools:\n  work:\n    shop/refund: {rule}"));
}

/// Writes a script whose `$order` is the run's input. `pay` pays it, `with PROGRAM` lets another program do so, and `first` succeeds once
/// for each order.
pub fn paying_script(fixture: &Fixture, lines: &str) {
    fixture.script(&format!(
        r#"order=${{claim#*\"inputs\":\{{\"text\":\"}}; order=${{order%%\"*}}
with() {{ "$QUORATE" call shop/refund "{{\"order\": \"$order\"$more}}" -- "$@"; }}
pay() {{ with python3 {FOLDER}/bank.py . program; }}
first() {{ mkdir "seen-$order" 2>/dev/null; }}
{lines}"#
    ));
}

pub fn pays(order: &str) -> Response {
    calls("shop__refund", &json!({ "order": order }).to_string())
}

pub fn payments(fixture: &Fixture, order: &str) -> Vec<Value> {
    ledger(fixture).into_iter().filter(|payment| payment["arguments"]["order"] == order).collect()
}

#[derive(Debug)]
pub struct RecordedCall {
    pub key: Value,
    /// `open` if the agent has recorded none, or the answer of a person.
    pub outcome: String,
    pub result: String,
}

/// The calls of a run with one calling step, by its signed record.
pub fn recorded_calls(fixture: &Fixture, run: &str) -> Vec<RecordedCall> {
    let mut found = Vec::new();
    for line in fixture.operate(&["audit", "export", run]).lines() {
        let change: Value = serde_json::from_str(line).unwrap();
        for event in change["events"].as_array().into_iter().flatten() {
            if event["what"] == "call_begun" {
                found.push(RecordedCall { key: event["key"].clone(), outcome: "open".into(), result: String::new() });
            } else if event["what"] == "call_ended" || event["what"] == "call_settled" {
                let call = &mut found[usize::try_from(event["call"].as_u64().unwrap()).unwrap() - 1];
                call.outcome = event["outcome"].as_str().or(event["answer"].as_str()).unwrap().into();
                call.result.push_str(event["result"].as_str().unwrap_or_default());
            }
        }
    }
    found
}

/// Separated by spaces.
pub fn outcomes(fixture: &Fixture, run: &str) -> String {
    recorded_calls(fixture, run).into_iter().map(|call| call.outcome).collect::<Vec<_>>().join(" ")
}

pub async fn settle(fixture: &Fixture, run: &str, step: &str, call: usize, answer: &str) {
    let url = format!("{}/admin/v1/runs/{run}/settle-call", fixture.cluster.nodes[0].admin_url);
    let request = client::http(1).unwrap().post(url).bearer_auth(fixture.cluster.cli.operator_token().unwrap());
    let body = json!({ "step": step, "call": call, "answer": answer, "note": "P-checked" });
    let response = request.json(&body).send().await.unwrap();
    assert!(response.status().is_success(), "{}", response.text().await.unwrap());
}

/// Answers for the last call, as a person would who looks into the ledger.
pub async fn reconcile_by_ledger(fixture: &Fixture, run: &str, step: &str, order: &str) {
    let answer = if payments(fixture, order).is_empty() { "not_happened" } else { "happened" };
    settle(fixture, run, step, recorded_calls(fixture, run).len(), answer).await;
}
