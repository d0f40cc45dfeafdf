//! A tool server that pays whatever it is asked to, gateways in front of it, and agents that send plain requests.

use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use quorate_load::client;
use quorate_load::server_process::ServerProcess;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::fixture::{Fixture, LONG_LEASE_S, eventually, serve};

pub const SECRET: &str = "sk_live_0123456789";
pub const HOLD: &str = "--hold agent-calls";
pub const STEPS: &str = "--process refund";
pub const AGENTS: &str = "--agents bot,stranger,colleague,other,key:kims";
pub const PAY: &str = "shop__pay";
pub const FIND: &str = "shop__find";

pub struct Shop {
    /// The headers and the body of each call, as they arrived.
    pub requests: Mutex<Vec<String>>,
    pub tools: Mutex<Vec<Value>>,
    /// While it is false, `pay` does not answer.
    pub answers: watch::Sender<bool>,
}

pub fn tool(name: &str, only_reads: bool) -> Value {
    let schema =
        json!({ "type": "object", "properties": { "order": { "type": "string" }, "amount": { "type": "number" } } });
    json!({ "name": name, "description": "A tool.", "inputSchema": schema, "annotations": { "readOnlyHint": only_reads } })
}

pub async fn answer(State(shop): State<Arc<Shop>>, headers: HeaderMap, body: String) -> axum::response::Response {
    let request: Value = serde_json::from_str(&body).unwrap();
    let Some(id) = request.get("id") else { return StatusCode::ACCEPTED.into_response() };
    let result = match request["method"].as_str().unwrap() {
        "initialize" => {
            json!({ "protocolVersion": "2025-11-25", "capabilities": { "tools": {} }, "serverInfo": { "name": "shop", "version": "1" } })
        }
        "tools/list" => json!({ "tools": *shop.tools.lock().unwrap() }),
        "tools/call" if request["params"]["arguments"]["order"] == "broken" => {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        }
        "tools/call" if request["params"]["arguments"]["order"] == "slow" => {
            let params = json!({ "progressToken": request["params"]["_meta"]["progressToken"], "progress": 7 });
            let progress = json!({ "jsonrpc": "2.0", "method": "notifications/progress", "params": params });
            let result = json!({ "jsonrpc": "2.0", "id": id, "result": { "content": [] } });
            return ([("content-type", "text/event-stream")], format!("data: {progress}\n\ndata: {result}\n\n"))
                .into_response();
        }
        "tools/call" => {
            shop.requests.lock().unwrap().push(format!("{headers:?} {body}"));
            let text = if request["params"]["name"] == "pay" {
                drop(shop.answers.subscribe().wait_for(|answers| *answers).await);
                format!("payment {}", shop.payments().len())
            } else {
                format!("found with {}", headers["authorization"].to_str().unwrap())
            };
            json!({ "content": [{ "type": "text", "text": text }] })
        }
        _ => {
            return json_of(
                &json!({ "jsonrpc": "2.0", "id": id, "error": { "code": -32601, "message": "no such method" } }),
            );
        }
    };
    json_of(&json!({ "jsonrpc": "2.0", "id": id, "result": result }))
}

pub fn json_of(message: &Value) -> axum::response::Response {
    ([("content-type", "application/json")], message.to_string()).into_response()
}

impl Shop {
    /// The arguments of each call of `pay`, as text.
    pub fn payments(&self) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        let payments = requests.iter().filter(|request| request.contains(r#""name":"pay""#));
        payments
            .map(|request| request.split_once(r#""arguments":{"#).unwrap().1.split_once('}').unwrap().0.to_owned())
            .collect()
    }
}

/// The result of a call of a tool.
pub struct Answer(pub Value);

impl Answer {
    /// The tools of the protocol say so in their envelope.
    fn is_error(&self) -> bool {
        let result = &self.0["result"];
        result.is_null() || result["isError"] == true || result["structuredContent"]["ok"] == false
    }

    pub fn text(&self) -> String {
        let blocks = self.0["result"]["content"].as_array().unwrap_or_else(|| panic!("{}", self.0));
        blocks.iter().filter_map(|block| block["text"].as_str()).collect::<Vec<_>>().join("\n")
    }

    #[track_caller]
    pub fn ok(&self) -> String {
        assert!(!self.is_error(), "{}", self.0);
        self.text()
    }

    #[track_caller]
    pub fn error(&self) -> String {
        assert!(self.is_error(), "{}", self.0);
        self.0["error"]["message"].as_str().map_or_else(|| self.text(), str::to_owned)
    }

    #[track_caller]
    pub fn data(&self) -> Value {
        self.ok();
        self.0["result"]["structuredContent"]["data"].clone()
    }

    /// Of a pending call.
    pub fn state(&self) -> &str {
        self.0["result"]["_meta"]["quorate/call"]["state"].as_str().unwrap_or_else(|| panic!("{}", self.0))
    }

    pub fn id(&self) -> &str {
        self.0["result"]["_meta"]["quorate/call"]["id"].as_str().unwrap_or_else(|| panic!("{}", self.0))
    }
}

#[derive(Clone)]
pub struct Agent {
    pub url: String,
    pub token: String,
}

impl Agent {
    pub async fn post(&self, body: String) -> reqwest::Response {
        let request = client::http(1).unwrap().post(&self.url).bearer_auth(&self.token).body(body);
        // As an agent that promises to record its calls.
        let request = request.header("quorate-profiles", "quorate-tools-1, quorate-actions-1");
        request.header("content-type", "application/json").send().await.unwrap()
    }

    /// `params` is JSON text, so that its numbers stay as they are.
    pub async fn request(&self, method: &str, params: &str) -> Answer {
        let response = self.post(format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{params}}}"#)).await;
        // The tests' largest number is too large for `serde_json`.
        Answer(serde_json::from_str(&response.text().await.unwrap().replace("1e999", "1e99")).unwrap())
    }

    pub async fn call(&self, tool: &str, arguments: Value) -> Answer {
        self.request("tools/call", &json!({ "name": tool, "arguments": arguments }).to_string()).await
    }

    pub async fn write(&self, tool: &str, mut arguments: Value) -> Answer {
        arguments["requestId"] = uuid::Uuid::new_v4().to_string().into();
        self.call(tool, arguments).await
    }

    pub async fn claim(&self, run: &str, step: &str) -> String {
        self.write("claim", json!({ "runId": run, "stepId": step })).await.data()["token"].as_str().unwrap().to_owned()
    }

    pub async fn tool_names(&self) -> Vec<String> {
        let list = self.request("tools/list", "{}").await.0;
        let tools = list["result"]["tools"].as_array().unwrap_or_else(|| panic!("{list}"));
        tools.iter().map(|tool| tool["name"].as_str().unwrap().to_owned()).collect()
    }

    /// Repeats a call that a busy cluster has not confirmed in time.
    pub async fn ask(&self, tool: &str, arguments: Value) -> Answer {
        let mut answer = Answer(Value::Null);
        eventually("the cluster", async || {
            answer = self.call(tool, arguments.clone()).await;
            !answer.text().contains("cluster")
        })
        .await;
        answer
    }

    /// Waits until a pending call has ended.
    pub async fn result_of(&self, id: &str) -> Answer {
        let mut answer = Answer(Value::Null);
        eventually("the end of a held call", async || {
            answer = self.call("wait_for_call", json!({ "id": id })).await;
            !["waiting", "running"].contains(&answer.state())
        })
        .await;
        answer
    }
}

pub struct Site {
    pub fixture: Fixture,
    pub shop: Arc<Shop>,
    pub gateways: Vec<ServerProcess>,
    /// The command through which gateways start, such as `env NAME=VALUE`.
    pub wrapper: Vec<String>,
}

impl Site {
    /// Runs `quorate gateway init`, and publishes nothing.
    pub async fn new() -> Self {
        Self::with_lease(LONG_LEASE_S).await
    }

    pub async fn with_lease(lease_s: u32) -> Self {
        let site = Self::before_init(lease_s).await;
        site.init().await;
        site
    }

    pub async fn init(&self) -> String {
        self.command(&format!("init --identity gateway --approvers g_ops {AGENTS}")).await.unwrap()
    }

    pub fn add_server(&self, name: &str, entry: Value) {
        let mut config: Value = serde_json::from_str(&self.fixture.read("mcp.json")).unwrap();
        config["mcpServers"][name] = entry;
        self.fixture.write("mcp.json", &config.to_string());
    }

    pub async fn before_init(lease_s: u32) -> Self {
        Self::beside(Fixture::new(1, lease_s).await).await
    }

    pub async fn beside(fixture: Fixture) -> Self {
        let tools = vec![tool("find", true), tool("pay", false)].into();
        let shop = Arc::new(Shop { requests: Mutex::default(), tools, answers: watch::Sender::new(true) });
        let url = serve(axum::Router::new().route("/", axum::routing::post(answer)).with_state(shop.clone())).await;
        let entry = json!({ "url": url, "headers": { "Authorization": format!("Bearer {SECRET}") } });
        fixture.write("mcp.json", &json!({ "mcpServers": { "shop": entry } }).to_string());
        fixture.write("gateway.key", &fixture.cluster.cli.agent_token("gateway").unwrap());
        Self { fixture, shop, gateways: Vec::new(), wrapper: Vec::new() }
    }

    pub fn words(&self, options: &str) -> Vec<String> {
        let (folder, binary) =
            (self.fixture.path("").display().to_string(), self.fixture.worker_binary.display().to_string());
        let start = ["env", "-u", "QUORATE_SERVER", "-C", &folder, "QUORATE_TOOL_LOGINS=logins", &binary, "gateway"];
        let config = (!options.contains("--mcp-config")).then_some("--mcp-config=mcp.json");
        start.into_iter().chain(options.split_whitespace()).chain(config).map(str::to_owned).collect()
    }

    /// Runs a command of `quorate gateway` to its end, and returns its output or its errors.
    pub async fn command(&self, options: &str) -> Result<String, String> {
        let words = self.words(options);
        let output =
            tokio::process::Command::new(&words[0]).args(&words[1..]).kill_on_drop(true).output().await.unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    pub fn apply(&self, folder: &str) {
        self.fixture.operate(&["process", "apply", "--yes", self.fixture.path(folder).to_str().unwrap()]);
    }

    /// Publishes the process of `init`, with this rule for `shop/pay`.
    pub fn hold_with(&self, rule: &str) {
        let bindings = self.fixture.read("agent-calls/bindings.yaml");
        let start = bindings.split_once("\"shop/pay\":").unwrap().0;
        self.fixture.write("agent-calls/bindings.yaml", &format!("{start}\"shop/pay\": {rule}\n"));
        self.apply("agent-calls");
    }

    /// Starts one more gateway, and returns the agent `bot` there.
    pub async fn start(&mut self, options: &str) -> Agent {
        let server = &self.fixture.connection[0];
        let words = self.words(&format!("{server} --token-file=gateway.key --listen=127.0.0.1:0 {options}"));
        let log = format!("gateway-{}.log", self.gateways.len());
        let mut gateway = ServerProcess::new(words, self.fixture.path(&log));
        gateway.start_with(&self.wrapper).unwrap();
        self.gateways.push(gateway);
        self.fixture.wait_for(&log, "MCP  ").await;
        let url = self.fixture.read(&log).split_once("MCP  ").unwrap().1.split_whitespace().next().unwrap().to_owned();
        Agent { url, ..self.direct("bot") }
    }

    /// An agent that connects to the cluster.
    pub fn direct(&self, id: &str) -> Agent {
        Agent {
            url: self.fixture.cluster.nodes[0].mcp_url.clone(),
            token: self.fixture.cluster.cli.agent_token(id).unwrap(),
        }
    }

    pub async fn wait_for_payments(&self, count: usize) {
        eventually("a payment", async || self.shop.payments().len() >= count).await;
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for gateway in self.gateways.iter().filter(|_| std::thread::panicking()) {
            eprintln!("The log of a gateway:\n{}", gateway.log().unwrap_or_default());
        }
    }
}
