//! What pages, searches and signed exports have of a run's actions.

mod amendments;
mod secrets;

use std::cell::Cell;

use super::four_eyes::Dev;
use super::pages::Browser;
use super::*;

const TOOL: &str = "bank/pay";
/// The start of the bindings. The rest of the rule follows.
const RULE: &str = "roles: { finance: g_finance }
actions:
  bank/pay:
    proposed_in: propose
    made_in: make
    amount: { at: /amount, currency: EUR }
    success: { text: { not_equals: declined } }
";

/// One run of the process `case`, which an agent has started.
struct Case {
    dev: Dev,
    run: String,
    client: reqwest::Client,
    requests: Cell<u32>,
}

impl Case {
    async fn start(process: &str, rule: &str, inputs: Value) -> Self {
        let dev = Dev::new("");
        dev.folder.file("case/PROCESS.md", process);
        let client = quorate::http::client::client(Duration::from_secs(30)).unwrap();
        let mut case = Self { dev, run: String::new(), client, requests: Cell::new(0) };
        case.bind(rule);
        let started = case.call("start_run", json!({ "process": "case", "inputs": inputs })).await;
        started["run"]["id"].as_str().unwrap().clone_into(&mut case.run);
        case
    }

    fn bind(&self, rule: &str) {
        let file =
            self.dev.folder.file("case/bindings.yaml", &quorate_testing::bindings::opened(&format!("{RULE}{rule}")));
        self.output(&format!("process apply --yes {}", file.parent().unwrap().display()));
    }

    /// Of an operator's command that succeeds.
    fn output(&self, command: &str) -> String {
        let line = format!("{command} --data {}", self.dev.folder.0.join("data").display());
        let (status, output, error) = run(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(status, 0, "{command}: {output}{error}");
        output
    }

    async fn try_call(&self, tool: &str, mut arguments: Value) -> Value {
        arguments["requestId"] = self.requests.replace(self.requests.get() + 1).to_string().into();
        let params = json!({ "name": tool, "arguments": arguments });
        let body = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
        let request = self.client.post(self.dev.json["mcp"][0].as_str().unwrap());
        let request = request.bearer_auth(token(&self.dev.json, "agent-1")).body(body.to_string());
        let request = request.header("content-type", "application/json");
        let response = request.header("quorate-profiles", "quorate-tools-1, quorate-actions-1").send().await.unwrap();
        serde_json::from_str::<Value>(&response.text().await.unwrap()).unwrap()["result"]["structuredContent"].take()
    }

    async fn call(&self, tool: &str, arguments: Value) -> Value {
        let mut answer = self.try_call(tool, arguments).await;
        assert_eq!(answer["ok"], true, "{tool}: {answer}");
        answer["data"].take()
    }

    async fn claim(&self, step: &str) -> Value {
        self.call("claim", json!({ "runId": self.run, "stepId": step })).await
    }

    /// Returns whether the server has accepted it.
    async fn propose(&self, claim: &Value, arguments: Value) -> bool {
        let definition = json!({ "inputSchema": { "properties": { "password": { "format": "password" } } } });
        let call = json!({
            "token": claim["token"], "tool": TOOL, "arguments": arguments, "try": 1, "schema": "s", "definition": definition,
        });
        self.try_call("quorate_begin_call", call).await["ok"] == true
    }

    async fn submit(&self, claim: &Value, output: Value, summary: &str) {
        self.call("submit", json!({ "token": claim["token"], "output": output, "summary": summary })).await;
    }

    /// Returns the arguments that the tool gets.
    async fn execute(&self, claim: &Value, action: u32, result: &str) -> Value {
        let token = &claim["token"];
        let begun =
            self.call("quorate_begin_action", json!({ "token": token, "action": action, "schema": "same:s" })).await;
        let end = json!({ "token": token, "call": begun["call"], "outcome": "done", "result": result });
        self.call("quorate_end_call", end).await;
        begun["arguments"].clone()
    }

    async fn view(&self, who: &str) -> Value {
        tool(&self.dev.json, token(&self.dev.json, who), "get_run", json!({ "runId": self.run })).await["data"].take()
    }

    async fn item(&self) -> Value {
        self.view("fin@example.com").await["workItems"][0].take()
    }

    async fn approve(&self) {
        let item = self.item().await;
        let decision = json!({
            "runId": self.run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved", "requestId": item["id"],
        });
        let answer = tool(&self.dev.json, token(&self.dev.json, "fin@example.com"), "decide", decision).await;
        assert_eq!(answer["ok"], true, "{answer}");
    }

    /// Whether the search of a page links to the run.
    async fn is_found(&self, page: &str, words: &str) -> bool {
        let browser = Browser::sign_in(&self.dev.json, "fin@example.com").await;
        let response = browser.send(&format!("{page}?q={words}"), None).await;
        assert_eq!(response.status(), 200, "{page} {words}");
        let page = response.text().await.unwrap();
        page.split_once("</main>").unwrap().0.contains(&format!("href=\"/runs/{}", self.run))
    }

    /// An export can lack the last moments, so this waits for a text.
    async fn audit_log(&self, last: &str) -> String {
        let start = std::time::Instant::now();
        loop {
            let log = self.output("audit log");
            if log.contains(last) {
                return log;
            }
            assert!(start.elapsed() < Duration::from_mins(1), "{log}");
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    fn record(&self) -> String {
        self.output(&format!("audit export {}", self.run))
    }

    /// Runs `quorate audit` on files with these contents.
    fn audit(&self, command: &[&str], contents: &[&str]) -> Result<String, String> {
        let save = |(number, content): (usize, &&str)| self.dev.folder.file(&format!("file{number}"), content);
        let files: Vec<_> = contents.iter().enumerate().map(save).collect();
        let files: Vec<_> = files.iter().map(|file| file.to_str().unwrap()).collect();
        let (status, output, error) = run(&[&["audit"], command, &files].concat());
        if status == 0 { Ok(output) } else { Err(output + &error) }
    }
}

/// With one payment on the day of the log's call.
fn statement(log: &str, payment: &str) -> String {
    let call: Value = serde_json::from_str(log.lines().find(|line| line.contains("call_begun")).unwrap()).unwrap();
    let (day, _) = call["at"].as_str().unwrap().split_once('T').unwrap();
    format!("date,amount,currency,reference\n{day},-{payment}\n")
}
