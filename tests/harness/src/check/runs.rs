//! Checks the runs that one node shows against the recorded writes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::concurrently;
use crate::Error;
use crate::client::Client;
use crate::failover::PROBE_PREFIX;
use crate::history::{StepKey, Write};
use crate::test_process::NAME;

struct Expected<'a> {
    request_ids: BTreeSet<&'a str>,
    /// The acknowledged submission or decision of each step.
    finished_steps: BTreeMap<&'a StepKey, &'a Write>,
}

pub(super) async fn check(writes: &[Write], later: &[Write], client: &Client) -> Vec<String> {
    let finished = writes.iter().filter(|w| ["submit", "decide"].contains(&w.tool) && w.acknowledged().is_some());
    let expected = Expected {
        request_ids: writes.iter().chain(later).map(Write::request_id).collect(),
        finished_steps: finished.filter_map(|write| Some((write.step.as_ref()?, write))).collect(),
    };
    let runs = match list_runs(client).await {
        Ok(runs) => runs,
        Err(e) => return vec![format!("list_runs: {e}")],
    };
    let mut violations = check_starts(writes, &runs, &expected);
    let check = async |run: &Value| match client.call("get_run", &json!({"runId": run["id"]})).await.data() {
        Ok(view) => check_run(&view, &expected),
        Err(e) => vec![format!("get_run {}: {e}", run["id"])],
    };
    violations.extend(concurrently(runs.iter().map(check)).await);
    violations
}

/// Each request id started at most one run, and no acknowledged run is missing. The tag of a run is its request id.
fn check_starts(writes: &[Write], runs: &[Value], expected: &Expected) -> Vec<String> {
    let mut violations = Vec::new();
    let mut run_by_tag = BTreeMap::new();
    for run in runs {
        let (id, tag) = (run["id"].as_str().unwrap_or_default(), run["inputs"]["tag"].as_str().unwrap_or_default());
        if let Some(other) = run_by_tag.insert(tag, id) {
            violations.push(format!("request id {tag} started two runs: {other} and {id}"));
        }
        if !expected.request_ids.contains(tag) && !tag.starts_with(PROBE_PREFIX) {
            violations.push(format!("run {id} has an unknown tag: {tag}"));
        }
    }
    for write in writes.iter().filter(|w| w.tool == "start_run") {
        let Some(view) = write.acknowledged() else { continue };
        if run_by_tag.get(write.request_id()).copied() != view["run"]["id"].as_str() {
            violations.push(format!("acknowledged run is lost: {} {}", write.request_id(), view["run"]["id"]));
        }
    }
    violations
}

/// The states of a run's steps are consistent with its data, and hold every acknowledged submission and decision.
fn check_run(view: &Value, expected: &Expected) -> Vec<String> {
    let mut violations = Vec::new();
    let id = view["run"]["id"].as_str().unwrap_or_default();
    let steps = view["steps"].as_array().map_or_default(Vec::as_slice);
    let state = |step: &str| steps.iter().find(|s| s["id"] == step).map_or(&Value::Null, |s| &s["state"]);
    let is_done = |step: &str| state(step) == "done";
    for (step, key) in [("first", "summary"), ("approve", "note"), ("second", "summary")] {
        let record = &view["data"]["steps"][step];
        if is_done(step) != record.is_object() {
            violations.push(format!("partial write: {id} {step} is {} with record {record}", state(step)));
        }
        if let Some(request) = record[key].as_str()
            && !expected.request_ids.contains(request)
        {
            violations.push(format!("{id} {step} has a submission that no client sent: {request}"));
        }
        if let Some(write) = expected.finished_steps.get(&(id.to_owned(), step.to_owned()))
            && record[key] != *write.request_id()
        {
            violations.push(format!("acknowledged {} is lost: {id} {step} {}", write.tool, write.request_id()));
        }
    }
    let has_ended = view["run"]["state"] == "ended";
    if has_ended != is_done("second")
        || has_ended != is_done("done")
        || state("second").is_null() == (is_done("first") && is_done("approve"))
    {
        violations.push(format!("run {id} has an impossible combination of states: {}", view["steps"]));
    }
    violations
}

async fn list_runs(client: &Client) -> Result<Vec<Value>, Error> {
    let (mut runs, mut arguments) = (Vec::new(), json!({"process": NAME, "limit": 100}));
    loop {
        let page = client.call("list_runs", &arguments).await.data()?;
        runs.extend(page["items"].as_array().cloned().unwrap_or_default());
        if page["nextCursor"].is_null() {
            return Ok(runs);
        }
        arguments["cursor"] = page["nextCursor"].clone();
    }
}
