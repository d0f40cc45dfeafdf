//! The loop of an agent: it starts a run of three steps, and then does three steps. With the fourteen tools, request ids are random UUIDs.

use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, Outcome};
use quorate_load::test_process::{NAME, TestProcess};
use serde_json::{Value, json};

const RETRY_LIMIT: Duration = Duration::from_secs(30);
pub(super) const STEPS: [&str; 3] = ["first", "second", "third"];

pub(super) const THREE_STEPS: TestProcess = TestProcess {
    text: "---
name: load-test
description: Three steps for agents, for load tests.
steps:
  - { id: first, agent: Return a number., output: { number: number } }
  - { id: second, agent: Return a number., output: { number: number } }
  - { id: third, agent: Return a number., output: { number: number } }
  - { id: done, finish: done }
---
Created by the load generator.
",
    roles: &[],
};

/// Where an agent finds its steps.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// It claims the first item of a page. After an empty page or a lost claim, it asks again at once.
    GetWork {
        limit: u32,
    },
    OwnRun,
    /// It takes a step, and each submission but the last takes another one. Request ids start with the id of a run.
    Take,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) steps: u32,
    pub(super) ended_runs: u32,
    /// Calls of `get_work` or `quorate_take`.
    pub(super) lists: u32,
    pub(super) lost_claims: u32,
}

impl std::ops::AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.steps += other.steps;
        self.ended_runs += other.ended_runs;
        self.lists += other.lists;
        self.lost_claims += other.lost_claims;
    }
}

/// Starts a run, and does this number of steps.
pub(super) async fn work(agent: Client, source: Source, steps: usize) -> Result<Counts, Error> {
    let start = json!({ "process": NAME, "inputs": {}, "requestId": request_id() });
    let run = call(&agent, "start_run", start).await.data()?["run"]["id"].take();
    let mut counts = Counts::default();
    for step in &STEPS[..steps] {
        let claimed = match source {
            Source::GetWork { limit } => claim_any(&agent, limit, &mut counts).await?,
            Source::OwnRun => claim(&agent, &run, &json!(step)).await.data()?,
            Source::Take => return take_steps(&agent, &run, steps).await,
        };
        let submit = json!({
            "token": claimed["token"], "output": { "number": 1 }, "summary": "Done.", "requestId": request_id(),
        });
        let view = call(&agent, "submit", submit).await.data()?;
        counts.steps += 1;
        counts.ended_runs += u32::from(view["run"]["state"] == "ended");
    }
    Ok(counts)
}

async fn take_steps(agent: &Client, run: &Value, steps: usize) -> Result<Counts, Error> {
    let bound_id = |run: &Value| format!("{}:{}", run.as_str().unwrap_or_default(), request_id());
    let (mut counts, mut claim) = (Counts::default(), Value::Null);
    for step in 1..=steps {
        while claim.is_null() {
            counts.lists += 1;
            let take = json!({ "waitSeconds": 5, "requestId": bound_id(run) });
            claim = call(agent, "quorate_take", take).await.data()?["claim"].take();
        }
        let mut submit = json!({
            "token": claim["token"], "output": { "number": 1 }, "summary": "Done.", "answer": "short",
            "requestId": bound_id(&claim["runId"]),
        });
        if step < steps {
            submit["take"] = json!({});
        }
        let mut view = call(agent, "quorate_submit", submit).await.data()?;
        claim = view["claim"].take();
        counts.steps += 1;
        counts.ended_runs += u32::from(view["run"]["state"] == "ended");
    }
    Ok(counts)
}

async fn claim_any(agent: &Client, limit: u32, counts: &mut Counts) -> Result<Value, Error> {
    loop {
        counts.lists += 1;
        let page = call(agent, "get_work", json!({ "limit": limit })).await.data()?;
        let Some(item) = page["items"].get(0) else { continue };
        let outcome = claim(agent, &item["runId"], &item["stepId"]).await;
        if !is_lost(&outcome) {
            return outcome.data();
        }
        counts.lost_claims += 1;
    }
}

pub(super) async fn claim(agent: &Client, run: &Value, step: &Value) -> Outcome {
    call(agent, "claim", json!({ "runId": run, "stepId": step, "requestId": request_id() })).await
}

/// Whether another agent has claimed the step first.
pub(super) fn is_lost(claim: &Outcome) -> bool {
    matches!(claim, Outcome::Refused(code, _) if code == "conflict")
}

pub(super) async fn call(client: &Client, tool: &str, arguments: Value) -> Outcome {
    let start = Instant::now();
    client.call_with_retries(tool, &arguments, || start.elapsed() > RETRY_LIMIT).await.0
}
