//! Calls whose duration is measured.

use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::Error;
use crate::actor::request_id;
use crate::client::Client;
use crate::stats::percentile_ms;
use crate::test_process::NAME;

/// A client that calls until the deadline, and returns the latency of each call.
pub type ClientTask = JoinHandle<Result<Vec<Duration>, Error>>;

/// Each client starts runs and works them to their ends, one after another.
pub fn write_until(deadline: Instant, clients: &[Client]) -> Vec<ClientTask> {
    let write = |client: &Client| {
        let client = client.clone();
        tokio::spawn(async move {
            let mut latencies = Vec::new();
            while Instant::now() < deadline {
                complete_run(&client, &mut latencies).await?;
            }
            Ok(latencies)
        })
    };
    clients.iter().map(write).collect()
}

pub async fn complete_run(client: &Client, latencies: &mut Vec<Duration>) -> Result<(), Error> {
    let run = start_run(client, latencies).await?;
    let prefix = run.as_str().filter(|_| client.binds_ids).map_or_default(|run| format!("{run}:"));
    let request_id = || format!("{prefix}{}", request_id());
    for (step, output) in [("first", json!({"number": 1})), ("second", json!({}))] {
        let claim = json!({"runId": run, "stepId": step, "requestId": request_id()});
        let claim = call(client, "claim", claim, latencies).await?;
        let submit = json!({"token": claim["token"], "output": output, "summary": "done", "requestId": request_id()});
        call(client, "submit", submit, latencies).await?;
    }
    Ok(())
}

/// Returns the run's id.
async fn start_run(client: &Client, latencies: &mut Vec<Duration>) -> Result<Value, Error> {
    let arguments = json!({"process": NAME, "inputs": {"tag": "bench"}, "requestId": request_id()});
    Ok(call(client, "start_run", arguments, latencies).await?["run"]["id"].clone())
}

/// Fails unless the call succeeds.
pub async fn call(
    client: &Client,
    tool: &str,
    arguments: Value,
    latencies: &mut Vec<Duration>,
) -> Result<Value, Error> {
    let start = Instant::now();
    let data = client.call(tool, &arguments).await.data().map_err(|e| format!("{tool}: {e}"))?;
    latencies.push(start.elapsed());
    Ok(data)
}

pub async fn complete_runs(clients: &[Client], count: usize) -> Result<(), Error> {
    let complete = async |n| complete_run(&clients[n % clients.len()], &mut Vec::new()).await;
    stream::iter(0..count).map(complete).buffer_unordered(clients.len()).try_collect().await
}

/// Starts runs and leaves them open. Returns the id of one of them.
pub async fn start_runs(clients: &[Client], count: usize) -> Result<Value, Error> {
    let start = async |n| start_run(&clients[n % clients.len()], &mut Vec::new()).await;
    let runs = stream::iter(0..count).map(start).buffer_unordered(clients.len());
    runs.try_fold(Value::Null, async |_, run| Ok(run)).await
}

/// Starts a run and renews a claim in it `count` times. Returns the run's id and the median latency of the last 100.
pub async fn renew_claim(client: &Client, count: usize) -> Result<(Value, f64), Error> {
    let run = start_run(client, &mut Vec::new()).await?;
    let claim = json!({"runId": run, "stepId": "first", "requestId": request_id()});
    let mut token = call(client, "claim", claim, &mut Vec::new()).await?["token"].clone();
    let mut latencies = Vec::new();
    for _ in 0..count {
        let renew = json!({"token": token, "requestId": request_id()});
        token = call(client, "renew", renew, &mut latencies).await?["token"].clone();
    }
    let mut last = latencies.split_off(latencies.len().saturating_sub(100));
    Ok((run, percentile_ms(&mut last, 0.5)))
}

/// Returns the 50th and 99th percentile of a read's latency, in milliseconds.
pub async fn read_latency(client: &Client, tool: &str, arguments: &Value) -> Result<(f64, f64), Error> {
    let mut latencies = Vec::new();
    for _ in 0..500 {
        call(client, tool, arguments.clone(), &mut latencies).await?;
    }
    // The first reads fill caches.
    latencies.drain(..50);
    Ok((percentile_ms(&mut latencies, 0.5), percentile_ms(&mut latencies, 0.99)))
}
