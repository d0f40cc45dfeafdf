//! `make check NAME=sim-large`: a cluster grows from one shard to 50 nodes and 100 shards, without faults. Counts the messages between nodes.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_cluster::cluster::topology::Topology;
use quorate_proto::catalog::{CatalogCommand, NodeCommand};
use serde_json::{Value, json};
use tokio::task::spawn_local;

use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::clients::owner::{change_catalog, publish_source};
use crate::clients::processes::EVENT;
use crate::dice::dice;
use crate::invariants::{digests, homes, liveness};
use crate::machine::Machine;
use crate::plan::{Setup, plan};
use crate::ports::disk::Disk;
use crate::report;
use crate::world::{elapsed, sleep_ms, within, world};

/// Starts the line of the timeline that has the figures.
pub const FIGURES: &str = "figures ";
const NODES: u16 = 50;
const SHARDS: u16 = 100;
/// Each sends [`WRITES_PER_CLIENT`] writes, one after another.
const CLIENTS: u64 = 200;
const WRITES_PER_CLIENT: u64 = 5;
const CONVERGENCE_LIMIT: Duration = Duration::from_mins(5);
const PROCESS: &str =
    "---\nname: wait\ndescription: Waits.\nsteps:\n  - { id: a, wait: 1d }\n  - { id: z, finish: ok }\n---\n";
const IDLE_MS: u64 = 5000;

pub fn setup() -> Setup {
    Setup {
        nodes: NODES,
        founders: 3,
        zones: [0, 1, 2, 0, 1, 2, 0, 1, 2],
        shards: 1,
        replication_factor: 3,
        old_release: false,
        flush_ms: 1,
        latency_ms: 1,
        election_timeout_ms: quorate_cluster::cluster::fitness::HealthLimits::default().election_timeout_ms,
        remove_after: None,
        snapshot_entries: 10_000,
        aged_snapshot_ms: None,
        has_backup: false,
        has_mail: false,
        has_upload_store: false,
        patience_ms: 12_000,
        is_large: true,
        ..plan(1).0
    }
}

pub async fn scenario() {
    world().machines.set((0..NODES).map(|_| Machine::boot(Disk::default())).collect());
    spawn_local(world().links.ping());
    converge().await;
    publish_source("wait", PROCESS.to_owned()).await.expect("a published process");
    let old = start_runs().await;

    let started = elapsed();
    let topology = Topology::read_local(&world().nodes()[0].groups).expect("a catalog");
    let add = NodeCommand::AddShards { from: 1, placement: topology.place_new_shards(1..SHARDS) };
    change_catalog(CatalogCommand::Node(add)).await.expect("added shards");
    // Until all nodes know of them.
    sleep_ms(2000).await;
    converge().await;
    let converged_s = elapsed().saturating_sub(started).as_secs();
    for (call, run) in old {
        let replayed = send(call).await;
        assert_eq!(replayed["run"]["id"], run, "{call:?} is not replayed");
    }
    let runs: Vec<_> = start_runs().await.into_iter().map(|(_, run)| run).collect();

    let before = world().links.frames.get();
    sleep_ms(IDLE_MS).await;
    let idle_per_s = (world().links.frames.get() - before) * 1000 / IDLE_MS;
    let (hashed, bound) = (measure(&runs, false, idle_per_s).await, measure(&runs, true, idle_per_s).await);
    homes::check(&digests::check().await);
    let figures = json!({
        "nodes": NODES, "shards": SHARDS, "converged_s": converged_s, "idle_messages_per_s": idle_per_s, "clients": CLIENTS,
        "messages_per_100_writes": hashed, "messages_per_100_run_bound_writes": bound, "violations": 0,
    });
    report::note(format_args!("{FIGURES}{figures}"));
    report::finish(None);
}

async fn converge() {
    let converged = within(CONVERGENCE_LIMIT, async || {
        homes::is_settled()?;
        liveness::is_healthy().await
    });
    converged.await.unwrap_or_else(|why| report::finish(Some(("liveness", why))));
}

/// Makes a call at a random node.
async fn send(call: &'static Call) -> &'static Value {
    let node = dice().any(&world().nodes()).expect("a node");
    let answer = call.attempt_at(&node, Duration::from_millis(world().setup.patience_ms)).await;
    let data = answer.and_then(|answer| answer.result.as_ref().ok());
    data.unwrap_or_else(|| report::finish(Some(("liveness", format!("{call:?} has failed")))))
}

/// One run for each client, which waits for a day.
async fn start_runs() -> Vec<(&'static Call, Value)> {
    let start = async |_: u64| {
        let call = Call::write(OPERATOR, "start_run", json!({ "process": "wait", "inputs": {} }));
        (call, send(call).await["run"]["id"].clone())
    };
    join_all((0..CLIENTS).map(start)).await
}

/// The messages for 100 writes through random nodes, without those of an idle cluster in the same time.
async fn measure(runs: &[Value], is_bound: bool, idle_per_s: u64) -> u64 {
    let (before, started) = (world().links.frames.get(), elapsed());
    let client = async |(client, run): (usize, &Value)| {
        for number in 0..WRITES_PER_CLIENT {
            let prefix = if is_bound { run.as_str().expect("a run id") } else { "event" };
            let id = format!("{prefix}:{client}-{number}");
            send(Call::write(OPERATOR, "send_event", json!({ "runId": run, "name": EVENT, "requestId": id }))).await;
        }
    };
    join_all(runs.iter().enumerate().map(client)).await;
    let idle = idle_per_s * u64::try_from(elapsed().saturating_sub(started).as_millis()).expect("a short time") / 1000;
    (world().links.frames.get() - before).saturating_sub(idle) * 100 / (CLIENTS * WRITES_PER_CLIENT)
}
