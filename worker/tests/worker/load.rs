//! Many steps under faults, and the benchmark. Each ends with its figures as one line of JSON.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_load::cluster::Cluster;
use quorate_load::stats::percentile_ms;
use serde_json::json;
use tokio::time::sleep;

use crate::fixture::{DONE, Fixture, LONG_LEASE_S, eventually};
use crate::issuer::Issuer;

const STEPS: usize = 2000;
const BENCH_STEPS: usize = 500;
const WORKERS: usize = 8;
const ROUNDS: usize = 20;
const LEASE_S: u32 = 5;
const TOKEN_S: i64 = 8;

/// Each execution has its own id, which it records with its key and returns as its output.
const SCRIPT: &str = r#"read -r id </proc/sys/kernel/random/uuid
key=${claim#*'"key":"'}
echo "${key%%'"'*} $id" >>executions
case $claim in
  *'"long"'*) (setsid sleep 600 &); sleep 7 ;;
  *'"endless"'*) timeout 600 sleep 600 ;;
esac
echo "{\"output\": {\"text\": \"$id\"}, \"summary\": \"Done.\"}""#;

#[tokio::test]
#[ignore = "takes minutes: make check NAME=worker-faults"]
async fn each_step_is_accepted_once_despite_faults() {
    let mut fixture = Fixture::new(3, LEASE_S).await;
    fixture.script(SCRIPT);
    fixture.connection.pop();
    let issuer = Issuer::new(&fixture);
    let credentials = ["--token-file=token".to_owned(), format!("{} --client-id=basic", issuer.serve(TOKEN_S).await)];
    let (rotating, file) = (issuer.clone(), fixture.path("token"));
    tokio::spawn(async move {
        loop {
            std::fs::write(&file, rotating.token("worker", TOKEN_S)).unwrap();
            // Too late, so that the workers meet an expired token.
            sleep(Duration::from_secs(TOKEN_S.cast_unsigned() + 1)).await;
        }
    });
    let options = |number: usize| format!("{} --max-expiries=100 --drain=1s -- ./script", credentials[number % 2]);
    let mut workers: Vec<_> = (0..WORKERS).map(|number| fixture.worker(&options(number))).collect();

    let (start, mut runs, mut node_kills) = (Instant::now(), Vec::new(), 0);
    for round in 0..ROUNDS {
        let endless = fixture.start("job", "endless").await;
        for number in 0..STEPS / ROUNDS {
            runs.push(fixture.start("job", if number % 50 == 0 { "long" } else { "short" }).await);
        }
        let worker = &mut workers[round % WORKERS];
        worker.check_running().unwrap();
        if round % 5 == 4 { worker.terminate().await } else { worker.kill().await }.unwrap();
        worker.start().unwrap();
        if round % 3 == 0 {
            let leader = fixture.cluster.busiest_leader().await.unwrap();
            fixture.cluster.process(leader).kill().await.unwrap();
            node_kills += 1;
            sleep(Duration::from_secs(2)).await;
            fixture.cluster.process(leader).start().unwrap();
            fixture.cluster.wait_until_ready().await.unwrap();
        }
        fixture.wait_for("executions", &endless).await;
        fixture.cancel(&endless).await;
        sleep(Duration::from_secs(1)).await;
    }

    let mut accepted = BTreeSet::new();
    for run in &runs {
        let record = fixture.accepted(run).await;
        assert_eq!(record["history"], json!([]), "{run} was accepted twice");
        accepted.insert(format!("{run}-work-1 {}", record["output"]["text"].as_str().unwrap()));
    }
    eventually("the end of all scripts", async || fixture.processes() == WORKERS).await;
    for worker in &mut workers {
        worker.terminate().await.unwrap();
    }
    assert_eq!(fixture.processes(), 0);
    let executions: BTreeSet<_> = fixture.read("executions").lines().map(str::to_owned).collect();
    assert!(accepted.is_subset(&executions), "a step has the result of another one, or its key has changed");
    let log = fixture.read("worker.log");
    let reported: Vec<_> =
        log.lines().filter(|line| line.contains(": accepted")).map(|line| line.split(' ').nth(2)).collect();
    assert_eq!(reported.len(), BTreeSet::from_iter(&reported).len(), "two workers had the same step accepted");
    let refused_tokens = log.matches("the token is refused").count();
    assert!(refused_tokens > 1, "no token expired during the test");
    let figures = json!({
        "steps": accepted.len(), "executions": executions.len(), "cancelled_runs": ROUNDS, "worker_restarts": ROUNDS,
        "node_kills": node_kills, "refused_tokens": refused_tokens, "issued_tokens": issuer.issued.load(Ordering::Relaxed),
        "seconds": start.elapsed().as_secs(),
    });
    println!("{figures}");
}

/// With one slot, the time between the starts of two scripts includes everything: the list, the calls, and the shell.
#[tokio::test]
#[ignore = "a benchmark: make bench NAME=worker"]
async fn overhead_and_idle_memory() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.write("script", &format!("echo ${{EPOCHREALTIME/[.,]/}} >>starts; {DONE}"));
    for _ in 0..BENCH_STEPS {
        fixture.start("job", "short").await;
    }
    let worker = fixture.worker("--concurrency=1 -- bash script");
    eventually("all steps", async || {
        sleep(Duration::from_secs(1)).await;
        fixture.read("worker.log").matches(": accepted").count() == BENCH_STEPS
    })
    .await;
    sleep(Duration::from_secs(2)).await;
    let starts: Vec<u64> = fixture.read("starts").lines().map(|line| line.parse().unwrap()).collect();
    let mut gaps: Vec<_> =
        starts.windows(2).map(|pair| Duration::from_micros(pair[1].saturating_sub(pair[0]))).collect();
    let (median, p99, memory) =
        (percentile_ms(&mut gaps, 0.5), percentile_ms(&mut gaps, 0.99), worker.memory_mib().unwrap());
    println!("{}", json!({ "steps": BENCH_STEPS, "p50_ms": median, "p99_ms": p99, "idle_mib": memory }));
    assert!(median <= 20.0 && memory <= 40, "the goals are 20 ms and 40 MiB");
}
