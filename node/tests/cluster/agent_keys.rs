//! An agent key at all nodes of a cluster.

use quorate_load::listener::Listener;

use super::*;
use crate::support::binary::{http, run};

const PROCESS: &str =
    "---\nname: ask\ndescription: d\nsteps:\n  - { id: a, agent: Answer. }\n  - { id: z, finish: ok }\n---\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_clients_accept_an_agent_key_until_it_is_revoked() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    cluster.admin(0, "POST", "/drafts", PROCESS).await;
    cluster.admin(0, "POST", "/processes/ask/publish", "").await;
    let command = |token: &str, line: &str| {
        let file = cluster.folder.file("token", token);
        let server = cluster.admin_url(0);
        let arguments: Vec<_> =
            line.split(' ').chain(["--server", &server, "--token-file", file.to_str().unwrap()]).collect();
        let (status, output, errors) = run(&arguments);
        assert_eq!(status, 0, "{line}: {errors}");
        output.trim().to_owned()
    };
    let key = command(&cluster.tokens.operator, "agent-keys create bot --process ask");
    let url = |index, path| cluster.mcp_url(index).replace("/mcp", path);
    let start = json!({ "process": "ask", "inputs": {}, "requestId": "1" });
    let started = call_tool(&cluster.mcp_url(1), &key, "start_run", start).await;
    let id = started["data"]["run"]["id"].as_str().unwrap();

    let file = cluster.folder.file("key", &key);
    let script = r#"echo '{"output":{},"summary":"Done."}'"#;
    let server = cluster.mcp_url(2);
    let (_, _, log) = run(&[
        "worker",
        "--once",
        "--server",
        &server,
        "--token-file",
        file.to_str().unwrap(),
        "--",
        "/bin/sh",
        "-c",
        script,
    ]);
    let (_, view) = http("GET", &format!("{}/{id}", url(2, "/api/v1/runs")), &key, "").await;
    assert_eq!(view["run"]["state"], "ended", "{log}");

    let monitor = command(&cluster.tokens.operator, "agent-keys create monitor --cluster-status");
    assert!(command(&monitor, "cluster plan --json").starts_with('{'));
    assert_eq!(http("POST", &cluster.mcp_url(1), &monitor, "{}").await.0, 403);

    let client = quorate_load::client::http(1).unwrap();
    let mut listener = Listener::open(&client, &cluster.mcp_url(1), &key, &["work://ready"]).await.unwrap();
    let take = client.post(url(1, "/api/v1/work/take")).bearer_auth(&key).body(r#"{"waitSeconds":20}"#).send();
    let take = tokio::spawn(take);
    tokio::time::sleep(Duration::from_millis(500)).await;
    command(&cluster.tokens.operator, &format!("agent-keys revoke {key}"));
    let ended = async { while listener.changed().await.is_ok_and(|changed| changed.is_some()) {} };
    tokio::time::timeout(TIMEOUT, ended).await.expect("the subscription ends");
    for index in 0..3 {
        wait_for(async || http("GET", &url(index, "/api/v1/runs"), &key, "").await.0, |status| *status == 401).await;
        assert!(!cluster.log(index).contains(&key));
    }
    let start = json!({ "process": "ask", "inputs": {}, "requestId": "2" });
    assert_eq!(call_tool(&cluster.mcp_url(1), &cluster.tokens.operator, "start_run", start).await["ok"], true);
    let answer = take.await.unwrap().unwrap().text().await.unwrap();
    assert!(!answer.contains("runId"), "a take that was waiting has got a step: {answer}");
}
