//! The commands about deletion, with nodes whose settings differ.

use serde_json::Value;

use super::remove::command_of;
use super::support::binary::{http, run};
use super::*;

async fn wait_for_gauge(cluster: &Cluster, value: u8) {
    let (start, url) = (Instant::now(), format!("{}/metrics", cluster.admin_url(0)));
    let line = format!("\nquorate_retention_paused {value}\n");
    while !http("GET", &url, "", "").await.1.as_str().unwrap().contains(&line) {
        assert!(start.elapsed() < TIMEOUT, "no {line}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Runs `quorate` at the first node, and checks its exit status and a part of its output.
fn check(cluster: &Cluster, command: &str, status: i32, part: &str) -> String {
    let words: Vec<_> = command.split(' ').collect();
    let (found, text) = command_of(cluster, 0, words[0], &words[1..]);
    assert!(found == status && text.contains(part), "{command}: {found} {text}");
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_agree_on_retention_and_operators_erase_runs() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let restart_with_rule = async |cluster: &mut Cluster, index| {
        cluster.stop(index);
        cluster.set(index, "retention", &json!({ "ended_runs": "1d", "unused_uploads": "7d" }));
        cluster.start(index);
        cluster.wait_for_readiness(index, &["ready\n"]).await;
    };
    restart_with_rule(&mut cluster, 2).await;
    cluster.wait_for_readiness(0, &["ready\nThe retention settings differ"]).await;
    let status = check(&cluster, "cluster status", 0, "The retention settings differ");
    assert_eq!(status.matches(quorate::version::VERSION_AND_COMMIT).count(), 3, "{status}");
    check(&cluster, "retention preview", 0, "(all others)  forever");
    for index in 0..2 {
        restart_with_rule(&mut cluster, index).await;
    }
    cluster.wait_until_ready(0).await;
    let preview: Value = serde_json::from_str(&check(&cluster, "retention preview --json", 0, "")).unwrap();
    assert!(preview["rules"]["endedRunsDays"] == 1 && preview["unusedUploadsDays"] == 7, "{preview}");

    check(&cluster, "retention pause --reason Audit", 0, "Deletion is paused by");
    let readiness = cluster.wait_for_readiness(0, &["Deletion is paused by an operator"]).await;
    assert!(!readiness.contains("Audit") && !readiness.contains('@'), "{readiness}");
    check(&cluster, "cluster status", 0, "\"Audit\"");
    let run = cluster.start_run(0, "one").await;
    check(&cluster, &format!("runs erase {run} --dry-run"), 1, "has not ended");
    cluster.admin(0, "POST", "/runs/cancel", &json!({ "runs": [run], "reason": "r" }).to_string()).await;
    check(&cluster, &format!("runs hold {run} --reason Case"), 0, "");
    check(&cluster, &format!("runs erase {run} --reason Asked --yes"), 1, "has a legal hold");
    check(&cluster, &format!("runs release {run} --reason Closed"), 0, "");
    check(&cluster, &format!("runs erase {run} --dry-run --json"), 0, r#""dryRun":true"#);
    check(&cluster, &format!("runs erase {run} --reason Asked"), 1, "add --yes");
    cluster.assert_has_run(1, &run).await;
    check(&cluster, &format!("runs erase {run} --reason Asked --yes"), 0, "is erased");
    assert_eq!(cluster.tool(1, "get_run", json!({ "runId": run })).await["error"]["code"], "not_found");
    let entry = format!(r#""what":"erasure_requested","process":"wait","run":"{run}","reason":"Asked""#);
    assert!(check(&cluster, "audit log", 0, &entry).contains("deletion_paused"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_is_paused_after_a_restore_until_an_operator_resumes_it() {
    let mut cluster = Cluster::new(1);
    cluster.set(0, "backup", &json!({ "url": format!("file://{}/backup", cluster.folder.0.display()) }));
    cluster.start_first(1).await;
    wait_for_gauge(&cluster, 0).await;
    check(&cluster, "backup now", 0, "");
    cluster.kill(0);
    cluster.delete_data(0);
    let (status, output, error) = run(&["restore", "--config", cluster.folder.0.join("node-0.yaml").to_str().unwrap()]);
    assert_eq!(status, 0, "{output}{error}");
    cluster.start(0);
    cluster.wait_for_readiness(0, &["ready\nDeletion is paused after a restore"]).await;
    wait_for_gauge(&cluster, 1).await;
    check(&cluster, "cluster status", 0, "quorate cluster finish-restore");
    assert!(check(&cluster, "retention resume", 1, "RUNS TO DELETE").contains("add --yes"));
    check(&cluster, "retention resume --yes", 0, "Deletion is not paused");
    wait_for_gauge(&cluster, 0).await;
    assert_eq!(cluster.readiness(0).await, "ready\n");
    assert_eq!(cluster.admin(0, "GET", "/record?limit=1", "").await["items"][0]["what"], "deletion_resumed");
}
