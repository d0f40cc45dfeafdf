//! A cluster grows from one shard to six, and loses the first one. Checks the table in `docs/operators/cluster.md`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use quorate_proto::RunId;
use quorate_statemachine::layout::Layout;
use serde_json::{Value, json};

use super::support::cluster::{Cluster, TIMEOUT};

const LAYOUT: Layout = Layout { initial: 1, shards: 6 };
const LOST_SHARD: u16 = 0;
/// The index of the node that has the only replica of the lost shard.
const LOST_NODE: usize = 3;
const PAUSE: Duration = Duration::from_millis(200);

const PROCESS: &str = "---\nname: work\ndescription: d\nsteps:\n  - { id: a, agent: Work., evidence: [file] }\n  - { id: z, finish: ok }\n---\n";

/// A tool and its arguments.
type Call = (&'static str, Value);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_shard_stops_only_its_share_of_calls() {
    let mut cluster = grown_cluster().await;
    let starts: Vec<_> = (0..24).map(|n| start(&seeded_uuid(n))).collect();
    let runs = send_until_accepted(&cluster, &starts).await.into_iter().map(|data| text(&data["run"]["id"]));
    let (lost, healthy): (Vec<_>, Vec<_>) = runs.partition(|run| shard_of(run) == LOST_SHARD);
    assert_eq!(healthy.iter().map(|run| shard_of(run)).collect::<BTreeSet<_>>(), BTreeSet::from([1, 2, 3, 4, 5]));
    let lost_file = send_until_accepted(&cluster, &[upload(&format!("{}:file", lost[0]))]).await.remove(0);

    cluster.kill(LOST_NODE);
    check_lists(&cluster, &healthy).await;

    let (mut claims, mut others) = (Vec::new(), Vec::new());
    for run in &healthy {
        claims.push(("claim", json!({ "runId": run, "stepId": "a", "requestId": format!("{run}:claim") })));
        others.extend([event(run, &format!("{run}:event")), upload(&format!("{run}:file"))]);
    }
    let bound = [claims, others].concat();
    let bound_answers = send(&cluster, &bound).await;
    assert_eq!(check_answers("run-bound ids", &bound, &bound_answers, |_| false), bound.len());

    // The submission ends the first run later, so that run gets no events.
    let submit = json!({
        "token": bound_answers[0]["data"]["token"], "output": {}, "summary": "Done.",
        "evidence": [{ "kind": "file", "ref": lost_file["id"] }], "requestId": format!("{}:submit", healthy[0]),
    });
    let needs_shard =
        [("get_run", json!({ "runId": lost[0] })), event(&lost[0], &format!("{}:event", lost[0])), ("submit", submit)];
    let events: Vec<_> =
        (100..220).zip(healthy[1..].iter().cycle()).map(|(n, run)| event(run, &seeded_uuid(n))).collect();
    let starts: Vec<_> = (300..318).map(|n| start(&seeded_uuid(n))).collect();
    let uploads: Vec<_> = (400..418).map(|n| upload(&seeded_uuid(n))).collect();
    // All at once, because each refused call waits for its time-out.
    let calls = [needs_shard.as_slice(), events.as_slice(), starts.as_slice(), uploads.as_slice()].concat();
    let answers = send(&cluster, &calls).await;
    let (first, mut rest) = answers.split_at(needs_shard.len());
    check_answers("calls about runs and files of the lost shard", &needs_shard, first, |_| true);
    for (name, part, percent_min) in
        [("writes to other runs", &events, 75), ("starts", &starts, 50), ("uploads", &uploads, 50)]
    {
        let (own, later) = rest.split_at(part.len());
        let accepted = check_answers(&format!("{name} with UUIDs"), part, own, has_lost_home);
        assert!(accepted * 100 >= part.len() * percent_min && accepted < part.len(), "{name}: {accepted}");
        rest = later;
    }

    cluster.start(LOST_NODE);
    cluster.wait_until_ready(LOST_NODE).await;
    let refused = calls.into_iter().zip(&answers).filter(|(_, answer)| answer["ok"] != true);
    send_until_accepted(&cluster, &refused.map(|(call, _)| call).collect::<Vec<_>>()).await;
}

/// Each shard has one replica. Three nodes get two shards each, and then the planner moves the first shard to a fourth node.
async fn grown_cluster() -> Cluster {
    let mut cluster = Cluster::with_initial_nodes(4, 3);
    cluster.share_secret();
    for index in 0..4 {
        cluster.set(index, "shards", &json!(LAYOUT.initial));
        cluster.set(index, "cluster.replication_factor", &json!(1));
    }
    cluster.start_first(3).await;
    cluster.admin(0, "POST", "/drafts", PROCESS).await;
    cluster.admin(0, "POST", "/processes/work/publish", r#"{"roles":{}}"#).await;
    cluster.admin(0, "POST", "/cluster/shards", r#"{"add":5}"#).await;
    cluster.wait_for_shards(0, 6).await;
    cluster.start(LOST_NODE);
    cluster.wait_until_ready(LOST_NODE).await;
    cluster.wait_until_settled(0, &[1, 2, 3, 4]).await;
    let (node, status) = (json!(cluster.node_number(LOST_NODE).await), cluster.status(0).await);
    let groups = status["groups"].as_array().unwrap().iter();
    let on_node = groups.filter(|group| group["voters"].as_array().unwrap().contains(&node));
    assert_eq!(on_node.map(|group| text(&group["group"])).collect::<Vec<_>>(), [LOST_SHARD.to_string()], "{status}");
    cluster
}

/// The first page has the runs of the other shards. A page without any of them is refused.
async fn check_lists(cluster: &Cluster, healthy: &[String]) {
    let expected: BTreeSet<_> = healthy.iter().cloned().collect();
    let check = async |tool: &str, key: &str| {
        let since = Instant::now();
        // On a busy machine, a healthy shard can miss the time limit of a list, too.
        let cursor = loop {
            let page = cluster.tool(0, tool, json!({ "limit": 100 })).await;
            let items = page["data"]["items"].as_array().into_iter().flatten();
            if items.map(|item| text(&item[key])).collect::<BTreeSet<_>>() == expected {
                break text(&page["data"]["nextCursor"]);
            }
            assert!(since.elapsed() < TIMEOUT, "{tool}: {page}");
        };
        let next = cluster.tool(0, tool, json!({ "limit": 100, "cursor": cursor })).await;
        assert_eq!(next["error"]["code"], "retry", "{tool}: {next}");
    };
    tokio::join!(check("get_work", "runId"), check("list_runs", "id"));
}

/// Checks that exactly the calls with `is_refused` get `retry`. Prints and returns how many have succeeded.
fn check_answers(name: &str, calls: &[Call], answers: &[Value], is_refused: fn(&Value) -> bool) -> usize {
    let accepted = answers.iter().filter(|answer| answer["ok"] == true).count();
    eprintln!("{name}: {accepted} of {} succeed ({} %)", calls.len(), accepted * 100 / calls.len());
    for ((tool, arguments), answer) in calls.iter().zip(answers) {
        let is_expected = if is_refused(arguments) { answer["error"]["code"] == "retry" } else { answer["ok"] == true };
        assert!(is_expected, "{tool} {arguments}: {answer}");
    }
    accepted
}

fn has_lost_home(arguments: &Value) -> bool {
    LAYOUT.home("demo", &text(&arguments["requestId"])) == LOST_SHARD
}

/// Sends the calls at the same time to the nodes that keep running, and returns their envelopes.
async fn send(cluster: &Cluster, calls: &[Call]) -> Vec<Value> {
    // One client for all calls: building it is slow.
    let client = quorate::http::client::client(TIMEOUT).unwrap();
    let mut responses = Vec::new();
    for (n, (tool, arguments)) in calls.iter().enumerate() {
        let params = json!({ "name": tool, "arguments": arguments });
        let request = client
            .post(cluster.mcp_url(n % LOST_NODE))
            .bearer_auth(&cluster.tokens.agent)
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream")
            .body(json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params }).to_string());
        responses.push(async move {
            let body = request.send().await.unwrap().error_for_status().unwrap().text().await.unwrap();
            serde_json::from_str::<Value>(&body).unwrap()["result"]["structuredContent"].clone()
        });
    }
    join_all(responses).await
}

/// Repeats the calls while any gets `retry`. Returns their `data`.
async fn send_until_accepted(cluster: &Cluster, calls: &[Call]) -> Vec<Value> {
    let since = Instant::now();
    loop {
        let answers = send(cluster, calls).await;
        let Some(refused) = answers.iter().find(|answer| answer["ok"] != true) else {
            return answers.iter().map(|answer| answer["data"].clone()).collect();
        };
        assert!(refused["error"]["code"] == "retry" && since.elapsed() < TIMEOUT, "{refused}");
        tokio::time::sleep(PAUSE).await;
    }
}

/// A hash chooses the home, so these spread like random ones.
fn seeded_uuid(seed: u128) -> String {
    uuid::Builder::from_random_bytes(seed.to_be_bytes()).into_uuid().to_string()
}

fn start(id: &str) -> Call {
    ("start_run", json!({ "process": "work", "inputs": {}, "requestId": id }))
}

fn event(run: &str, id: &str) -> Call {
    ("send_event", json!({ "runId": run, "name": "n", "requestId": id }))
}

fn upload(id: &str) -> Call {
    ("upload", json!({ "fileName": "f", "contentType": "text/plain", "contentBase64": "AAEC", "requestId": id }))
}

fn shard_of(run: &str) -> u16 {
    run.parse::<RunId>().unwrap().0.shard
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no string")).to_owned()
}
