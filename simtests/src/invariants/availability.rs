//! While a majority is connected, its nodes are ready, and a ready node serves every call at the first attempt.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::aging::write_entries;
use crate::clients::call::{Call, run_id};
use crate::clients::owner::publish_source;
use crate::machine::{Machine, RunningNode};
use crate::ports::network::Way;
use crate::world::{within, world};

const PROCESS: &str = "available";
/// Longer than a node tries.
const PATIENCE: Duration = Duration::from_secs(12);
/// A probe can fail while a flapping link is down, and that costs no call.
const PROBE_TIME: Duration = Duration::from_secs(3);
/// Request ids choose the shards at random.
const STARTS_MAX: usize = 500;

pub async fn publish_process() {
    eventually!(async || publish_source(PROCESS, source("One step.")).await);
}

fn source(description: &str) -> String {
    let steps =
        json!([{ "id": "work", "agent": "Work.", "output": { "n": "number" } }, { "id": "end", "finish": "done" }]);
    format!("---\n{}\n---\n", json!({ "name": PROCESS, "description": description, "steps": steps }))
}

fn running(machine: &Machine) -> RunningNode {
    machine.node().unwrap_or_else(|| violated!("m{} has stopped", machine.number))
}

async fn why_not_ready(node: &RunningNode) -> Result<(), String> {
    let problems = node.ask(|node| (node.readiness)()).await?;
    problems.blocking.into_iter().next().map_or(Ok(()), Err)
}

pub async fn check_ready_nodes_serve(majority: &[&'static Machine]) {
    let serve = async |machine: &&Machine| {
        let node = running(machine);
        let readiness = within(PROBE_TIME, async || why_not_ready(&node).await).await;
        readiness.unwrap_or_else(|why| violated!("m{} is in the majority, but not ready {why}", machine.number));
        // A run starts in the home of its request id.
        let mut missing: BTreeSet<_> = (0..node.groups.shards().total).collect();
        for _ in 0..STARTS_MAX {
            let started = call(&node, "start_run", json!({ "process": PROCESS, "inputs": {} })).await;
            let run = &started["run"]["id"];
            if missing.remove(&run_id(run).expect("a run").0.shard) {
                finish(&node, run).await;
            }
            if missing.is_empty() {
                return;
            }
        }
        violated!("m{} starts no run in the shards {missing:?}", machine.number)
    };
    join_all(majority.iter().map(serve)).await;
}

async fn finish(node: &RunningNode, run: &Value) {
    let machine = node.machine.number;
    // A short lease can end while a flapping link is down.
    eventually!(async || {
        let claim = answer(node, "claim", json!({ "runId": run, "stepId": "work" })).await?;
        let result = json!({ "token": claim["token"], "output": { "n": 1 }, "summary": "done" });
        let submitted = answer(node, "submit", result).await?;
        require!(submitted["run"]["outcome"] == "done", "m{machine} does not finish {run}: {submitted}");
        Ok(())
    });
}

/// The data, or the refusal. Any other outcome is a violation.
async fn answer(node: &RunningNode, tool: &'static str, arguments: Value) -> Result<&'static Value, String> {
    let answer = Call::write("agent-1", tool, arguments).attempt_at(node, PATIENCE).await;
    let answer = answer.unwrap_or_else(|| violated!("m{} is ready, but cannot serve {tool}", node.machine.number));
    answer.result.as_ref().map_err(Value::to_string)
}

async fn call(node: &RunningNode, tool: &'static str, arguments: Value) -> &'static Value {
    answer(node, tool, arguments).await.unwrap_or_else(|why| violated!("{tool} is refused: {why}"))
}

pub async fn check_status_names_links(cut: impl Iterator<Item = Way>, majority: &[&'static Machine]) {
    let node_of = |number| running(majority.iter().find(|machine| machine.number == number).expect("a machine"));
    for (from, to) in cut {
        let (node, peer) = (node_of(from).groups.node(), node_of(to).groups.node());
        eventually!(async || {
            let status = running(majority[0]).ask(|node| (node.operations.status)()).await?;
            let names_link = |problem: &String| {
                problem.starts_with(&format!("Node {node}:")) && problem.contains(&format!("link to node {peer} "))
            };
            let problems = status.problems;
            problems.iter().any(names_link).then_some(()).ok_or_else(|| format!("{problems:?} lack m{from} to m{to}"))
        });
    }
}

/// A disk that hangs shows only once there is something to flush.
pub async fn write_to_each_group_of(machine: &Machine) {
    let groups: Vec<_> = running(machine).groups.stats().into_iter().map(|replica| replica.group).collect();
    for group in groups {
        if group == GroupId::Catalog {
            drop(timeout(Duration::from_secs(1), publish_source(PROCESS, source("Still one step."))).await);
        } else if let Some(leader) = world().nodes().into_iter().find(|node| node.groups.leads(group)) {
            drop(timeout(Duration::from_secs(1), write_entries(&leader, group, 1)).await);
        }
    }
}

/// For a node that is cut off, or whose disk hangs.
pub async fn check_has_stepped_back(machine: &Machine, majority: &[&'static Machine]) {
    let node = running(machine);
    let readiness = timeout(PROBE_TIME, why_not_ready(&node)).await;
    require!(matches!(readiness, Ok(Err(_))), "m{} cannot work, but its readiness is {readiness:?}", machine.number);
    for replica in node.groups.stats() {
        let has_other_leader = majority.iter().any(|other| running(other).groups.leads(replica.group));
        require!(has_other_leader, "m{} cannot work, and no other node leads {:?}", machine.number, replica.group);
    }
}
