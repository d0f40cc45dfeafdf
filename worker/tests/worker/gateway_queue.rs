//! Many approved calls of one agent wait for its first one.

use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::sleep;

use crate::fixture::{download, eventually};
use crate::gateway_fixture::{Agent, HOLD, Site};

/// The tools with which a gateway could poll.
const QUESTIONS: [&str; 4] = ["quorate_turn", "quorate_pending_call", "get_run", "claim"];

struct Queue<'a> {
    site: &'a Site,
    agent: Agent,
    ids: Vec<String>,
}

impl<'a> Queue<'a> {
    /// Returns when each call but the first is approved, and its step has said for which call it waits.
    async fn new(site: &'a Site, agent: Agent, length: usize) -> Self {
        let mut ids = Vec::new();
        for number in 0..length {
            ids.push(agent.desk("run", &number.to_string()).await.id().to_owned());
        }
        for id in &ids[1..] {
            site.fixture.approve_actions(id).await;
        }
        for id in &ids[1..] {
            let is_waiting = async || site.fixture.operate(&["runs", "show", id]).contains("Waiting: An earlier call");
            eventually("a waiting step", is_waiting).await;
        }
        Self { site, agent, ids }
    }

    /// The node's calls of these tools so far. Without any, those of all tools.
    async fn requests(&self, tools: &[&str]) -> usize {
        let metrics = download(&format!("{}/metrics", self.site.fixture.cluster.nodes[0].admin_url)).await;
        let counters = metrics.lines().filter(|line| line.starts_with("quorate_tool_calls_total"));
        let is_wanted =
            |line: &&str| tools.is_empty() || tools.iter().any(|tool| line.contains(&format!("\"{tool}\"")));
        counters.filter(is_wanted).map(|line| line.rsplit(' ').next().unwrap().parse::<usize>().unwrap()).sum()
    }

    async fn requests_within(&self, time: Duration, tools: &[&str]) -> usize {
        let before = self.requests(tools).await;
        sleep(time).await;
        self.requests(tools).await - before
    }

    async fn finish(&self) {
        self.site.fixture.approve_actions(&self.ids[0]).await;
        for id in &self.ids {
            self.agent.result_of(id).await.ok();
        }
        let expected: Vec<_> = (0..self.ids.len()).map(|number| format!("live:{number}")).collect();
        assert_eq!(self.site.desk_writes(), expected);
    }
}

#[tokio::test]
async fn approved_calls_wait_for_their_turn_without_polling() {
    let mut site = Site::with_desk(json!({})).await;
    let agent = site.start(HOLD).await;
    let queue = Queue::new(&site, agent, 8).await;
    // A waiting request can reach its time limit.
    assert!(queue.requests_within(Duration::from_secs(3), &QUESTIONS).await < 8);
    queue.finish().await;
}

#[tokio::test]
#[ignore = "a benchmark: make bench NAME=queue"]
async fn cost_of_a_queue() {
    const IDLE_S: u32 = 20;
    let release = std::env::var_os("RELEASE_BINARY");
    let of_release = release.map(|binary| (50, Some(binary)));
    for (length, binary) in [(50, None), (200, None)].into_iter().chain(of_release) {
        let mut site = Site::with_desk(json!({})).await;
        let gateway = if binary.is_some() { "release" } else { "tree" };
        if let Some(binary) = binary {
            site.fixture.worker_binary = binary.into();
        }
        let agent = site.start(&format!("{HOLD} --max-held {length}")).await;
        let queue = Queue::new(&site, agent, length).await;
        let idle = queue.requests_within(Duration::from_secs(IDLE_S.into()), &[]).await;
        let (before, start) = (queue.requests(&[]).await, Instant::now());
        queue.finish().await;
        let figures = json!({
            "gateway": gateway,
            "calls": length,
            "idle_requests_per_s": f64::from(u32::try_from(idle).unwrap()) / f64::from(IDLE_S),
            "seconds": start.elapsed().as_secs_f64(),
            "requests": queue.requests(&[]).await - before,
        });
        println!("{figures}");
    }
}
