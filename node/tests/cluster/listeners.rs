use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use quorate_load::client::{Client, http};
use quorate_load::listener::Listener;

use super::*;

/// Its runs wait for an agent.
const PROCESS: &str =
    "---\nname: ask\ndescription: d\nsteps:\n  - { id: a, agent: Answer. }\n  - { id: z, finish: ok }\n---\n";
/// For a run to appear at all agents.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(20);

/// An agent that only reads its work when it starts to listen and after a notice. It never polls.
struct WaitingAgent {
    client: Client,
    urls: Vec<String>,
    /// The runs in its work list.
    seen: Arc<Mutex<BTreeSet<String>>>,
}

impl WaitingAgent {
    /// Listens at one node after another, from `node` on.
    async fn run(self, mut node: usize, token: String) {
        let http = http(1).unwrap();
        loop {
            if let Ok(mut listener) =
                Listener::open(&http, &self.urls[node % self.urls.len()], &token, &["work://ready"]).await
            {
                self.read_work().await;
                while let Ok(Some(_)) = listener.changed().await {
                    self.read_work().await;
                }
            }
            node += 1;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// All work fits on one page. A cursor means that a slow shard was left out.
    async fn read_work(&self) {
        loop {
            let (outcome, _) = self.client.call_with_retries("get_work", &json!({ "limit": 100 }), || false).await;
            let work = outcome.data().unwrap();
            let runs = work["items"].as_array().unwrap().iter().map(|item| item["runId"].as_str().unwrap().to_owned());
            self.seen.lock().unwrap().extend(runs);
            if work["nextCursor"].is_null() {
                return;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_agents_continue_at_another_node_and_miss_no_work() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    cluster.admin(0, "POST", "/drafts", PROCESS).await;
    cluster.admin(0, "POST", "/processes/ask/publish", r#"{"roles":{}}"#).await;
    let (urls, token) = ((0..3).map(|node| cluster.mcp_url(node)).collect::<Vec<_>>(), cluster.tokens.agent.clone());
    let mut agents = Vec::new();
    for node in 0..3 {
        let (client, seen) = (Client::new(http(1).unwrap(), urls.clone(), node, &*token), Arc::default());
        agents.push(Arc::clone(&seen));
        tokio::spawn(WaitingAgent { client, urls: urls.clone(), seen }.run(node, token.clone()));
    }
    let client = Client::new(http(1).unwrap(), urls, 0, &*token);
    let mut runs = 0;
    for failure in ["none", "killed", "stopped", "restarted"] {
        match failure {
            "killed" => cluster.kill(0),
            "stopped" => {
                cluster.start(0);
                cluster.wait_until_ready(0).await;
                cluster.stop(1);
            }
            "restarted" => {
                cluster.start(1);
                cluster.wait_until_ready(1).await;
            }
            _ => {}
        }
        for _ in 0..12 {
            let start = json!({ "process": "ask", "inputs": {}, "requestId": format!("ask-{runs}") });
            let (outcome, _) = client.starting_at(runs).call_with_retries("start_run", &start, || false).await;
            let run = outcome.data().unwrap()["run"]["id"].as_str().unwrap().to_owned();
            runs += 1;
            // The next run only starts after all agents know this one, so that its notice does not hide a missing one.
            let started = Instant::now();
            while !agents.iter().all(|seen| seen.lock().unwrap().contains(&run)) {
                assert!(started.elapsed() < NOTICE_TIMEOUT, "an agent got no notice of run {runs} ({failure})");
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        }
    }
}

/// Load balancers notice only after a while that a node stops.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_node_serves_until_its_delay_is_over() {
    let mut cluster = Cluster::new(3);
    cluster.set(0, "stop_delay_s", &json!(3));
    cluster.set(1, "stop_delay_s", &json!(600));
    cluster.start_first(3).await;
    let mut node = cluster.take(0);
    let start = Instant::now();
    node.signal(Signal::TERM);
    cluster.wait_for_readiness(0, &["this node is stopping"]).await;
    // Each call has a new connection.
    let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
    let response = client.get(format!("{}/readyz", cluster.admin_url(0))).send().await.unwrap();
    assert_eq!((response.status().as_u16(), &response.headers()["connection"]), (503, &"close".parse().unwrap()));
    cluster.start_run(0, "one").await;
    assert_eq!(node.wait_for_exit(), Some(0), "{}", node.log());
    assert!(start.elapsed() >= Duration::from_secs(3), "{:?}", start.elapsed());
    cluster.start(0);
    cluster.wait_until_ready(0).await;

    // Meanwhile, others take the lead. A second signal ends the delay.
    let number = cluster.node_number(1).await;
    let mut node = cluster.take(1);
    node.signal(Signal::TERM);
    cluster.wait_for_readiness(1, &["this node is stopping"]).await;
    let start = Instant::now();
    loop {
        let groups = cluster.status(1).await["groups"].clone();
        if groups.as_array().unwrap().iter().all(|group| group["leader"].is_u64() && group["leader"] != number) {
            break;
        }
        assert!(start.elapsed() < TIMEOUT, "{groups}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    node.signal(Signal::TERM);
    assert_eq!(node.wait_for_exit(), Some(0), "{}", node.log());
}
