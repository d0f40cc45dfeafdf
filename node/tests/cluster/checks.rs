//! Checks of submitted work while the evaluator fails, or the node that asks it.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use quorate_proto::RunId;
use serde_json::{Value, json};

use super::Cluster;

const PROCESS: &str = "---\nname: checked\ndescription: d\nsteps:\n  - { id: a, agent: Work., check: Right? }\n  - { id: z, finish: ok }\n---\n";
const GOOD: &str = r#"{"model":"m","answers":[{"probability":1}]}"#;
const TIMEOUT_S: u64 = 3;

#[derive(Clone, Copy, Debug)]
enum Behaviour {
    Answer,
    Status500,
    Malformed,
    /// One byte every 20 ms.
    Drip,
    /// 10 MB.
    Large,
    Hang,
}

#[derive(Clone)]
struct Evaluator {
    url: String,
    behaviour: Arc<Mutex<Behaviour>>,
    requests: Arc<Mutex<u32>>,
}

impl Evaluator {
    async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let evaluator = Self { url, behaviour: Arc::new(Mutex::new(Behaviour::Answer)), requests: Arc::default() };
        let state = evaluator.clone();
        let router = Router::new().fallback(move |_: Bytes| {
            let behaviour = *state.behaviour.lock().unwrap();
            *state.requests.lock().unwrap() += 1;
            respond(behaviour)
        });
        tokio::spawn(async { axum::serve(listener, router).await });
        evaluator
    }

    fn set(&self, behaviour: Behaviour) {
        *self.behaviour.lock().unwrap() = behaviour;
        *self.requests.lock().unwrap() = 0;
    }

    async fn wait_for_request(&self) {
        while *self.requests.lock().unwrap() == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

async fn respond(behaviour: Behaviour) -> Response {
    match behaviour {
        Behaviour::Answer => GOOD.into_response(),
        Behaviour::Status500 => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Behaviour::Malformed => "nonsense".into_response(),
        Behaviour::Large => format!("{GOOD}{}", " ".repeat(10_000_000)).into_response(),
        Behaviour::Drip => {
            let drip = futures_util::stream::unfold((), |()| async {
                tokio::time::sleep(Duration::from_millis(20)).await;
                Some((Ok::<_, std::io::Error>(Bytes::from_static(b" ")), ()))
            });
            Body::from_stream(drip).into_response()
        }
        Behaviour::Hang => std::future::pending().await,
    }
}

async fn start_cluster(nodes: usize, evaluator: &Evaluator) -> Cluster {
    let mut cluster = Cluster::new(nodes);
    for index in 0..nodes {
        cluster.set(index, "evaluator.url", &json!(evaluator.url));
        cluster.set(index, "evaluator.private_addresses", &json!(true));
        cluster.set(index, "evaluator.timeout_s", &json!(TIMEOUT_S));
    }
    cluster.start_first(nodes).await;
    cluster.admin(0, "POST", "/drafts", PROCESS).await;
    cluster.admin(0, "POST", "/processes/checked/publish", r#"{"roles":{}}"#).await;
    cluster
}

/// Starts a run and claims its step. Returns the run's id and the arguments of a submission.
async fn claim(cluster: &Cluster, name: &str) -> (String, Value) {
    let start = json!({ "process": "checked", "inputs": {}, "requestId": format!("start {name}") });
    let started = cluster.tool(0, "start_run", start).await;
    let run = started["data"]["run"]["id"].as_str().unwrap_or_else(|| panic!("{started}")).to_owned();
    let claim = json!({ "runId": run, "stepId": "a", "requestId": format!("claim {name}") });
    let claimed = cluster.tool(0, "claim", claim).await;
    let token = &claimed["data"]["token"];
    (run, json!({ "token": token, "output": {}, "summary": "Done.", "requestId": format!("submit {name}") }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_evaluator_loses_no_work_and_blocks_no_other_run() {
    let evaluator = Evaluator::start().await;
    let cluster = start_cluster(1, &evaluator).await;
    let faults = [Behaviour::Hang, Behaviour::Status500, Behaviour::Malformed, Behaviour::Drip, Behaviour::Large];
    for fault in faults {
        let (run, submit) = claim(&cluster, &format!("{fault:?}")).await;
        evaluator.set(fault);
        let (start, submitted) = (Instant::now(), cluster.tool(0, "submit", submit.clone()));
        let others = async {
            evaluator.wait_for_request().await;
            let start = Instant::now();
            claim(&cluster, &format!("other {fault:?}")).await;
            start.elapsed()
        };
        let (refused, others) = tokio::join!(submitted, others);
        assert_eq!(refused["error"]["code"], "retry", "{fault:?}: {refused}");
        assert!(start.elapsed() < Duration::from_secs(TIMEOUT_S + 3), "{fault:?}: {:?}", start.elapsed());
        assert!(others < Duration::from_secs(TIMEOUT_S - 1), "{fault:?}: other calls took {others:?}");
        // The claim stands and is free for other calls.
        let renew = json!({ "token": submit["token"], "requestId": format!("renew {fault:?}") });
        let renewed = cluster.tool(0, "renew", renew).await;
        assert_eq!(renewed["ok"], true, "{fault:?}: {renewed}");
        evaluator.set(Behaviour::Answer);
        let mut submit = submit;
        submit["token"] = renewed["data"]["token"].clone();
        let done = cluster.tool(0, "submit", submit).await;
        assert_eq!(done["data"]["run"]["state"], "ended", "{fault:?}, run {run}: {done}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_node_checks_the_work_if_the_first_one_dies() {
    let evaluator = Evaluator::start().await;
    let mut cluster = start_cluster(3, &evaluator).await;
    let (run, submit) = claim(&cluster, "one").await;
    let shard = run.parse::<RunId>().unwrap().0.shard;
    let status = cluster.wait_for_planned_leaders().await;
    let groups = status["groups"].as_array().unwrap();
    let group =
        groups.iter().find(|group| group["group"] == json!(shard.to_string())).unwrap_or_else(|| panic!("{status}"));
    let mut leader = 0;
    while json!(cluster.node_number(leader).await) != group["leader"] {
        leader += 1;
    }
    evaluator.set(Behaviour::Hang);
    let url = cluster.mcp_url((leader + 1) % 3);
    let (token, call) = (cluster.tokens.agent.clone(), submit.clone());
    let submitted = tokio::spawn(async move { super::call_tool(&url, &token, "submit", call).await });
    evaluator.wait_for_request().await;
    // The first request still hangs.
    evaluator.set(Behaviour::Answer);
    cluster.kill(leader);
    let done = submitted.await.unwrap();
    assert_eq!(done["data"]["run"]["state"], "ended", "{done}");
    let repeated = cluster.tool((leader + 2) % 3, "submit", submit).await;
    assert_eq!(repeated, done, "the original result");
}
