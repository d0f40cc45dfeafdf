//! Runs three nodes as if in three regions: with round trips of 30, 62 and 80 ms, 1 % loss and CUBIC. Then loses each region, and
//! writes runs and files of the largest size.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::client::{Client, Outcome, http};
use quorate_load::cluster::Cluster as _;
use quorate_load::failover::{RunStarter, Writer as _};
use quorate_load::faults::available;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::report::Report;
use quorate_load::stats::percentile_ms;
use quorate_load::test_process::{NAME, WITH_APPROVAL};
use quorate_load::testbed::Testbed;
use quorate_load::workload::Workload;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Options;
use super::injection::GRACE;

/// A round trip between two nodes takes twice the sum of their delays.
const DELAYS_MS: [u32; 3] = [3, 12, 28];
const LOSS_PERCENT: u32 = 1;
/// Until the leaders are where they belong.
const SETTLING: Duration = Duration::from_secs(15);
const REGION_DOWN: Duration = Duration::from_secs(10);
const GAP_TARGET_MS: u32 = 5000;
/// At each node.
const TIMED_RUNS: usize = 40;
/// The default of `run_data_bytes_max`, less some room for the rest of the run.
const INPUT_BYTES: usize = (1 << 20) - 4096;
/// The default of `upload_bytes_max`.
const FILE_BYTES: usize = 10 << 20;
/// A large write goes on after its time limit. An earlier repetition would compete with it for the link.
const LARGE_WRITE_PAUSE: Duration = Duration::from_mins(1);
const LARGE_WRITE_ATTEMPTS: usize = 5;

/// Returns the number of violations. An election in the calm time is one.
pub(super) async fn run(options: &Options, data: &Path) -> Result<usize, Error> {
    let testbed = Testbed::with_network(DELAYS_MS.len())?;
    for (node, ms) in DELAYS_MS.into_iter().enumerate() {
        available(&testbed.network)?.delay(node, ms, 0)?;
        available(&testbed.network)?.lose_packets(node, LOSS_PERCENT)?;
        available(&testbed.network)?.use_cubic(node)?;
    }
    let mut cluster =
        QuorateCluster::start_with(&options.binary, data, DELAYS_MS.len(), testbed, &WITH_APPROVAL).await?;
    sleep(SETTLING).await;
    let (mut report, pause) = (Report::default(), Duration::from_millis(options.pause_ms));
    let mut workload = Workload::new(options.agents, pause, &cluster.cli, cluster.mcp_urls())?;
    let terms_before = terms(&cluster).await?;
    workload.start();
    sleep(Duration::from_secs(options.seconds)).await;
    let elections = terms(&cluster).await? - terms_before;
    report.violations.extend((elections > 0).then(|| format!("{elections} elections without a fault")));
    let network = available(&cluster.testbed.network)?;
    let round_trips_ms: Vec<_> = (0..DELAYS_MS.len()).map(|node| network.round_trip(node).as_millis()).collect();
    println!(
        "{elections} elections in {} s; round trips from the clients under load: {round_trips_ms:?} ms",
        options.seconds
    );

    let mut gaps_ms = Vec::new();
    for node in 0..DELAYS_MS.len() {
        let others = (0..DELAYS_MS.len()).filter(|other| *other != node);
        let clients = cluster.cli.agents(&http(options.agents)?, &cluster.mcp_urls(), DELAYS_MS.len())?;
        let (starter, lost_at) = (RunStarter(clients), Instant::now());
        available(&cluster.testbed.network)?.disconnect(node)?;
        let waits = futures_util::future::join_all(others.map(|other| longest_wait_ms(&starter, other, node))).await;
        available(&cluster.testbed.network)?.reconnect(node)?;
        let longest = waits.into_iter().max().unwrap_or_default();
        println!(
            "region {node} lost for {:?}: longest wait for a write in another one {longest} ms",
            lost_at.elapsed()
        );
        report.add_fault("region", longest);
        gaps_ms.push(longest);
        cluster.wait_until_ready().await?;
        sleep(SETTLING).await;
    }
    workload.stop(GRACE, &mut report).await?;
    workload.check(&mut report).await;
    let writes = time_writes(&cluster).await?;
    let large_writes = write_large_data(&cluster, &mut report).await?;

    report.print_violations();
    let mut result = report.to_json();
    result["targets_met"] = json!(gaps_ms.iter().all(|gap| *gap <= GAP_TARGET_MS));
    result["regions"] =
        json!({ "elections": elections, "gaps_ms": gaps_ms, "writes": writes, "large_writes": large_writes });
    println!("{result}");
    Ok(report.violations.len())
}

/// The sum of the terms of all groups.
async fn terms(cluster: &QuorateCluster) -> Result<u64, Error> {
    let status = cluster.status(0).await?;
    Ok(status["groups"].as_array().into_iter().flatten().filter_map(|group| group["term"].as_u64()).sum())
}

/// Writes at one node while another is lost. The writes reach all shards, so the slowest one shows when the last shard has a leader.
async fn longest_wait_ms(starter: &RunStarter, node: usize, lost: usize) -> u32 {
    let (start, mut longest) = (Instant::now(), Duration::ZERO);
    for number in (lost + 1) * 1_000_000.. {
        let sent_at = Instant::now();
        while starter.write(node, node, number).await.is_err() && start.elapsed() < REGION_DOWN {}
        longest = longest.max(sent_at.elapsed());
        if start.elapsed() >= REGION_DOWN {
            break;
        }
    }
    u32::try_from(longest.as_millis()).unwrap_or(u32::MAX)
}

/// Starts the largest run and uploads the largest file at each node. That must cause no election, and no small start may fail meanwhile.
async fn write_large_data(cluster: &QuorateCluster, report: &mut Report) -> Result<Value, Error> {
    let clients = cluster.cli.agents(&http(2)?, &cluster.mcp_urls(), 2)?;
    let terms_before = terms(cluster).await?;
    // Base64 of zeros. The size leaves one byte for the last group.
    let content = "AAAA".repeat(FILE_BYTES / 3) + "AA==";
    let mut times = Vec::new();
    for node in 0..DELAYS_MS.len() {
        let run = json!({ "process": NAME, "inputs": { "tag": "x".repeat(INPUT_BYTES) } });
        let file = json!({ "fileName": "f", "contentType": "application/octet-stream", "contentBase64": content });
        for (tool, mut arguments) in [("start_run", run), ("upload", file)] {
            let request = format!("large-{tool}-{node}");
            arguments["requestId"] = json!(request);
            let start = Instant::now();
            let written = tokio::select! {
                written = write_patiently(clients[0].pinned_to(node), tool, &arguments) => written,
                failure = start_small_runs(clients[1].pinned_to(node), &request) => Err(failure),
            };
            report.violations.extend(written.err().map(|why| format!("{request}: {why}")));
            println!("{tool} of the largest size at node {node}: {:?}", start.elapsed());
            times.push(json!({ "tool": tool, "node": node, "seconds": start.elapsed().as_secs() }));
        }
    }
    let elections = terms(cluster).await? - terms_before;
    report.violations.extend((elections > 0).then(|| format!("{elections} elections during large writes")));
    Ok(times.into())
}

async fn write_patiently(client: Client, tool: &str, arguments: &Value) -> Result<(), Error> {
    for _ in 1..LARGE_WRITE_ATTEMPTS {
        match client.call(tool, arguments).await {
            Outcome::Refused(code, _) if code == "retry" => sleep(LARGE_WRITE_PAUSE).await,
            Outcome::Unknown(_) => sleep(LARGE_WRITE_PAUSE).await,
            known @ (Outcome::Done(_) | Outcome::Refused(..) | Outcome::NotAccepted(_)) => {
                return known.data().map(drop);
            }
        }
    }
    client.call(tool, arguments).await.data().map(drop)
}

/// Starts runs until one fails.
async fn start_small_runs(client: Client, prefix: &str) -> Error {
    let mut number = 0;
    loop {
        number += 1;
        let request = format!("{prefix}-beside-{number}");
        let start = json!({ "process": NAME, "inputs": { "tag": request }, "requestId": request });
        if let Err(why) = client.call("start_run", &start).await.data() {
            return format!("a small start beside it failed: {why}").into();
        }
    }
}

/// The times of single writes at each node, for a client in its region.
async fn time_writes(cluster: &QuorateCluster) -> Result<Value, Error> {
    let (client, network) =
        (cluster.cli.agents(&http(1)?, &cluster.mcp_urls(), 1)?.remove(0), available(&cluster.testbed.network)?);
    let leaders = shard_leaders(cluster).await?;
    let mut samples = BTreeMap::<&str, Vec<(Duration, Duration)>>::new();
    for node in 0..DELAYS_MS.len() {
        let (client, way_to_node) = (client.pinned_to(node), network.round_trip(node));
        let mut write = async |kind, tool, arguments: Value| -> Result<Value, Error> {
            let start = Instant::now();
            let answer = client.call(tool, &arguments).await.data()?;
            let time = start.elapsed().saturating_sub(way_to_node);
            let run = arguments["runId"].as_str().or(answer["run"]["id"].as_str()).ok_or("a write without a run")?;
            let leader = leaders[shard_of(run)];
            let to_majority =
                (0..DELAYS_MS.len()).filter(|other| *other != leader).map(|other| round_trip(leader, other)).min();
            let at_leader = time.saturating_sub(round_trip(node, leader));
            println!("{kind} at node {node}, led by node {leader}: {} ms at the leader", at_leader.as_millis());
            samples
                .entry(kind)
                .or_default()
                .push((time, at_leader.div_f64(to_majority.unwrap_or_default().as_secs_f64())));
            Ok(answer)
        };
        for number in 0..TIMED_RUNS {
            let request = format!("timed-{node}-{number}");
            let start = json!({ "process": NAME, "inputs": { "tag": request }, "requestId": request });
            let run = write("start", "start_run", start).await?["run"]["id"].as_str().unwrap_or_default().to_owned();
            let (kind, prefix) =
                if number % 2 == 0 { ("claim", "claim") } else { ("claim_with_run_in_id", run.as_str()) };
            write(
                kind,
                "claim",
                json!({ "runId": run, "stepId": "first", "requestId": format!("{prefix}:{request}") }),
            )
            .await?;
        }
    }
    let summarize = |(kind, samples): (&str, Vec<(Duration, Duration)>)| {
        // In the second list, a second stands for one round trip to the nearest majority.
        let (mut times, mut round_trips): (Vec<_>, Vec<_>) = samples.into_iter().unzip();
        let [p50, p90] = [0.5, 0.9].map(|share| {
            json!({ "ms": percentile_ms(&mut times, share).round(), "round_trips": percentile_ms(&mut round_trips, share).round() / 1000.0 })
        });
        (kind.to_owned(), json!({ "p50": p50, "p90": p90 }))
    };
    Ok(samples.into_iter().map(summarize).collect())
}

fn round_trip(one: usize, other: usize) -> Duration {
    let ms = if one == other { 0 } else { 2 * (DELAYS_MS[one] + DELAYS_MS[other]) };
    Duration::from_millis(ms.into())
}

/// The position of the node that leads each shard.
async fn shard_leaders(cluster: &QuorateCluster) -> Result<Vec<usize>, Error> {
    let mut numbers = Vec::new();
    for node in 0..DELAYS_MS.len() {
        numbers.push(cluster.status(node).await?["answeredBy"].clone());
    }
    let status = cluster.status(0).await?;
    let shards = status["groups"].as_array().into_iter().flatten().filter(|group| group["group"] != "catalog");
    let position = |shard: &Value| numbers.iter().position(|number| *number == shard["leader"]);
    shards.map(|shard| position(shard).ok_or_else(|| format!("no leader: {shard}").into())).collect()
}

/// After `r_`, the id of a run is in base 32. Its first 16 bits are the shard.
fn shard_of(run: &str) -> usize {
    let digits = run.chars().skip(2).take(4).filter_map(|digit| "0123456789abcdefghjkmnpqrstvwxyz".find(digit));
    digits.fold(0, |bits, digit| bits * 32 + digit) >> 4
}
