//! `quorate cluster drill` on real nodes.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use axum::http::HeaderMap;
use axum::{Json, Router};
use serde_json::Value;

use super::*;
use crate::support::binary::{http, quorate, status_and_text};

/// A drill that runs until it is interrupted.
struct Drill {
    process: Server,
    _folder: Folder,
}

impl Drill {
    fn command(cluster: &Cluster, nodes: &[String], more: &[&str]) -> Command {
        let mut command = quorate(&["cluster", "drill", "--json", "--server", &cluster.admin_url(0)]);
        command.args(["--node", &nodes.join(",")]).args(more).env("QUORATE_TOKEN", &cluster.tokens.operator);
        command
    }

    fn start(cluster: &Cluster, more: &[&str]) -> Self {
        let (folder, nodes): (_, Vec<_>) = (Folder::new(), (0..cluster.size()).map(|n| cluster.mcp_url(n)).collect());
        Self { process: Server::new(&folder.0, &Self::command(cluster, &nodes, more)).spawn(), _folder: folder }
    }

    /// Waits until its output has this text so many times.
    async fn wait_for(&self, text: &str, times: usize) {
        let start = Instant::now();
        while self.process.log().matches(text).count() < times {
            assert!(start.elapsed() < TIMEOUT, "no {text:?} in {}", self.process.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Presses Ctrl-C, and returns the report of a drill that passes.
    fn interrupt(mut self) -> Value {
        self.process.signal(Signal::INT);
        assert_eq!(self.process.wait_for_exit(), Some(0), "{}", self.process.log());
        serde_json::from_str(self.process.log().lines().last().unwrap()).unwrap()
    }
}

async fn assert_nothing_is_left(cluster: &Cluster) {
    assert_eq!(cluster.admin(0, "GET", "/runs?process=quorate-drill", "").await["items"], json!([]));
    assert_eq!(cluster.admin(0, "GET", "/processes/quorate-drill", "").await["retired"], true);
    let status = cluster.status(0).await;
    assert!(status["nodes"].as_array().unwrap().iter().all(|node| node["drainedSince"].is_null()), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_passes_while_a_leader_is_killed_and_cleans_up_after_ctrl_c() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let own_run = cluster.start_run(0, "one").await;

    // Ctrl-C comes while a node is drained.
    let drill = Drill::start(&cluster, &["--seconds", "30"]);
    drill.wait_for(" leads ", 1).await;
    drill.wait_for(" is drained.", 1).await;
    assert_eq!(drill.interrupt()["mode"], "move_leaders");
    assert_nothing_is_left(&cluster).await;

    // A leader of a shard, but not the node that the drill asks for the status.
    let (start, first) = (Instant::now(), cluster.node_number(0).await);
    let leader = loop {
        let status = cluster.status(0).await;
        let shards = status["groups"].as_array().unwrap().iter().filter(|group| group["group"] != "catalog");
        let leaders: Vec<_> = shards.filter_map(|group| group["leader"].as_u64()).collect();
        let are_ready =
            status["nodes"].as_array().unwrap().iter().all(|node| node["state"] == "ready" && node["leads"] == 1);
        if let Some(leader) = leaders.iter().find(|leader| are_ready && **leader != first) {
            break *leader;
        }
        assert!(start.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    let victim = if cluster.node_number(1).await == leader { 1 } else { 2 };
    let page = cluster.folder.0.join("drill.html");
    let drill = Drill::start(&cluster, &["--watch", "--seconds", "600", "--html", page.to_str().unwrap()]);
    drill.wait_for("Writes acknowledged", 1).await;
    cluster.kill(victim);
    drill.wait_for(&format!("Node {leader} is unreachable from node "), 1).await;
    drill.wait_for("Writes acknowledged", 2).await;
    let report = drill.interrupt();
    assert_eq!(
        (&report["verdict"], &report["shards"], &report["notes"]),
        (&json!("passed"), &json!([0, 1]), &json!([]))
    );
    let urls = report["urls"].as_array().unwrap();
    assert!(urls.iter().all(|url| url["acknowledged"] != 0) && urls[victim]["errors"] != 0, "{report}");
    assert!(std::fs::read_to_string(page).unwrap().contains(&format!("Node {leader} is unreachable from node ")));
    assert_nothing_is_left(&cluster).await;
    cluster.assert_has_run(0, &own_run).await;

    // It adds no second failure.
    let (status, _, err) = status_and_text(&Drill::command(&cluster, &[cluster.mcp_url(0)], &[]).output().unwrap());
    assert!(status == 1 && err.contains("so the drill drains no node"), "{err}");
}

/// Passes calls to a node. It answers the second event without passing it on, and passes the third one on twice.
async fn faulty_proxy(mcp_url: String) -> String {
    let events = Arc::new(AtomicU32::new(0));
    let forward = async move |headers: HeaderMap, Json(call): Json<Value>| {
        let token = headers["authorization"].to_str().unwrap().trim_start_matches("Bearer ");
        let is_event = call["params"]["name"] == "send_event";
        match is_event.then(|| events.fetch_add(1, Ordering::Relaxed)) {
            Some(1) => return Json(json!({ "result": { "structuredContent": { "ok": true, "data": {} } } })),
            Some(2) => {
                let mut twin = call.clone();
                twin["params"]["arguments"]["requestId"] = json!("another id");
                http("POST", &mcp_url, token, &twin.to_string()).await;
            }
            Some(_) | None => {}
        }
        Json(http("POST", &mcp_url, token, &call.to_string()).await.1)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(forward)).await });
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_fails_if_a_write_is_lost_or_doubled() {
    let mut cluster = Cluster::new(1);
    cluster.start(0);
    let proxy = faulty_proxy(cluster.mcp_url(0)).await;
    let drill = |cluster: &Cluster, url: String| {
        let mut command = Drill::command(cluster, &[url], &["--watch", "--seconds", "1"]);
        tokio::task::block_in_place(|| status_and_text(&command.output().unwrap()))
    };
    let start = Instant::now();
    while cluster.readiness(0).await.lines().next() != Some("ready") {
        assert!(start.elapsed() < TIMEOUT, "{}", cluster.log(0));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let (status, out, err) = drill(&cluster, proxy);
    let report: Value = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{err}"));
    assert_eq!((status, &report["lost"], &report["doubled"]), (1, &json!(1), &json!(1)), "{report}");
    assert_nothing_is_left(&cluster).await;

    // It leaves a process of the organization with the same name alone.
    let own = "---\nname: quorate-drill\ndescription: Ours\nsteps: [{ id: a, wait: 1d }, { id: z, finish: ok }]\n---\n";
    cluster.admin(0, "POST", "/drafts", own).await;
    let (status, _, err) = drill(&cluster, cluster.mcp_url(0));
    assert!(status == 1 && err.contains("another process with this name"), "{err}");
    assert_eq!(cluster.admin(0, "GET", "/drafts/quorate-drill", "").await["description"], "Ours");
}
