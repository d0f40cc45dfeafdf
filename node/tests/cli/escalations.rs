//! Operators give steps back to the agents on the command line.

use futures_util::StreamExt as _;

use super::*;

const OPS: &str = "ops@example.com";

#[tokio::test]
async fn one_command_returns_200_escalations_and_another_ends_a_claim() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let (_server, dev) = (Server::dev(&data, &[]), &dev_json(&data));
    let command = |arguments: &[&str]| run(&[arguments, &["--data", data.to_str().unwrap(), "--as", OPS]].concat());
    let ok = |arguments: &[&str]| {
        let (status, out, err) = command(arguments);
        assert_eq!(status, 0, "{arguments:?}: {out}{err}");
        out
    };
    ok(&["process", "import", folder.file("p/PROCESS.md", FILE).to_str().unwrap()]);
    ok(&["process", "publish", "p", "--role", "lead=g_finance"]);
    let agent = token(dev, "agent-1");
    // One client for all calls, since each new one reads the certificates of the system.
    let client = quorate::http::client::client(Duration::from_secs(30)).unwrap();
    let call = async |name: &str, arguments: Value| {
        let params = json!({ "name": name, "arguments": arguments });
        let message = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
        let request = client.post(dev["mcp"][0].as_str().unwrap()).bearer_auth(agent);
        let request = request.header("content-type", "application/json").body(message.to_string());
        let mut answer: Value = serde_json::from_str(&request.send().await.unwrap().text().await.unwrap()).unwrap();
        assert_eq!(answer["result"]["structuredContent"]["ok"], true, "{answer}");
        answer["result"]["structuredContent"]["data"].take()
    };
    let claimed = async |n: usize| {
        let started = call("start_run", json!({ "process": "p", "inputs": {}, "requestId": format!("s{n}") })).await;
        let run = started["run"]["id"].as_str().unwrap().to_owned();
        let claim = json!({ "runId": run, "stepId": "a", "requestId": format!("{run}:c") });
        (run, call("claim", claim).await["token"].take())
    };
    let escalate = async |n: usize| {
        let (run, token) = claimed(n).await;
        let note = json!({ "token": token, "note": format!("Order {n}: HTTP 503"), "requestId": format!("{run}:e") });
        call("escalate", note).await;
    };
    futures_util::stream::iter(0..200).for_each_concurrent(16, escalate).await;

    let listed: Value = serde_json::from_str(&ok(&["runs", "escalations", "--json"])).unwrap();
    let group = listed["groups"][0]["id"].as_str().unwrap();
    assert!(ok(&["runs", "escalations"]).contains(&format!("{group}  200")));
    assert!(ok(&["runs", "return", group, "--dry-run"]).ends_with("would be returned: 200. Nothing was changed.\n"));
    assert_eq!(command(&["runs", "return", group, "--note", "Fixed."]).0, 1, "nobody has confirmed it");
    assert_eq!(ok(&["runs", "return", group, "--note", "Fixed.", "--yes"]), "Steps returned: 200\n");
    assert_eq!(ok(&["runs", "escalations"]), "no step is escalated\n");
    assert!(command(&["runs", "return", group, "--dry-run"]).2.contains("no open escalation is in the group"));

    let (run, _) = claimed(200).await;
    assert_eq!(ok(&["runs", "end-claim", &run, "a", "--dry-run"]), "agent-1 holds step a. Nothing was changed.\n");
    assert!(ok(&["runs", "end-claim", &run, "a", "--reason", "It hangs.", "--yes"]).contains("is ready again"));

    // The tools of the extension answer over MCP, and people see the report.
    let claim = json!({ "runId": run, "stepId": "a", "requestId": "again" });
    let token = tool(dev, agent, "claim", claim).await["data"]["token"].take();
    let report = json!({ "token": token, "model": "m", "turns": 2, "requestId": "report" });
    assert_eq!(tool(dev, agent, "quorate_report", report).await, json!({ "ok": true, "data": {} }));
    let work = json!({ "token": token, "output": {}, "summary": "Done.", "requestId": "work" });
    let item = tool(dev, agent, "submit", work).await["data"]["workItems"][0]["id"].take();
    for shown in [ok(&["runs", "show", &run]), ok(&["work", "show", item.as_str().unwrap()])] {
        assert!(shown.contains("model m; no tool calls; 2 turns"), "{shown}");
    }
}
