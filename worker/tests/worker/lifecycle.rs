//! Slots, leases, cancellation and signals.

use quorate_load::server_process::Signal;

use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, download, eventually};

/// Starts processes outside of the script's process group.
const HANG: &str = "(setsid sleep 600 &); echo started >>started; timeout 600 sleep 600";

#[tokio::test]
async fn other_steps_go_on_beside_one_that_hangs_and_a_cancellation_stops_it() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(&format!("case $claim in *hang*) {HANG} ;; esac; {DONE}"));
    let mut worker = fixture.worker("--poll=1h --metrics-listen=127.0.0.1:0 -- ./script");
    let hanging = fixture.start("job", "hang").await;
    fixture.wait_for("started", "started").await;
    fixture.accepted(&fixture.start("job", "good").await).await;
    fixture.wait_for("worker.log", "accepted after").await;
    assert!(fixture.processes() > 3);
    fixture.cancel(&hanging).await;
    fixture.wait_for("worker.log", "stopped after").await;
    assert_eq!(fixture.processes(), 1);

    let log = fixture.read("worker.log");
    assert_contains(&log, "the step is cancelled");
    let metrics = download(log.split_whitespace().find(|word| word.ends_with("/metrics")).unwrap()).await;
    for line in [r#"steps_total{outcome="accepted"} 1"#, r#"steps_total{outcome="stopped"} 1"#, "running_steps 0"] {
        assert_contains(&metrics, &format!("quorate_worker_{line}\n"));
    }
    worker.terminate().await.unwrap();
}

#[tokio::test]
async fn sigterm_lets_running_steps_finish_until_the_drain_ends() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(&format!("echo waiting >&2; until [ -e go ]; do sleep 0.05; done; {DONE}"));
    let runs = [fixture.start("job", "one").await, fixture.start("job", "two").await];
    let mut worker = fixture.worker("--concurrency=1 --drain=1h -- ./script");
    fixture.wait_for("worker.log", "| waiting").await;
    worker.signal(Signal::TERM).unwrap();
    fixture.wait_for("worker.log", "stopping").await;
    fixture.write("go", "");
    eventually("the exit", async || worker.check_running().is_err()).await;
    let mut states = Vec::new();
    for run in runs {
        states.push(fixture.view(&run).await["steps"][0]["state"].as_str().unwrap().to_owned());
    }
    states.sort();
    assert_eq!(states, ["done", "ready"]);

    fixture.script(HANG);
    let mut worker = fixture.worker("--drain=10ms -- ./script");
    fixture.wait_for("started", "started").await;
    worker.terminate().await.unwrap();
    assert_eq!(fixture.processes(), 0);
}

#[tokio::test]
async fn a_step_whose_leases_keep_expiring_is_escalated_and_can_be_returned() {
    let fixture = Fixture::new(1, 2).await;
    fixture.script(HANG);
    let run = fixture.start("job", "deadly").await;
    for _ in 0..2 {
        fixture.write("started", "");
        let mut worker = fixture.worker("--max-expiries=100 -- ./script");
        fixture.wait_for("started", "started").await;
        worker.kill().await.unwrap();
        eventually("the end of the orphans", async || fixture.processes() == 0).await;
    }
    let _worker = fixture.worker("--max-expiries=2 -- ./script");
    assert_contains(&fixture.escalated(&run).await, "The lease of this step expired");
    fixture.script(DONE);
    fixture.decide(&run, "returned", "Fixed.").await;
    fixture.accepted(&run).await;
}

#[tokio::test]
async fn a_lease_is_renewed_with_progress_and_its_loss_stops_the_work() {
    let fixture = Fixture::new(1, 2).await;
    fixture.script(&format!(
        "if [ -e started ]; then echo \"$claim\" >claim; {DONE}; else echo half done >&2; sleep 3; {HANG}; fi"
    ));
    let run = fixture.start("job", "long").await;
    let worker = fixture.worker("--max-expiries=100 -- ./script");
    fixture.wait_for("started", "started").await;
    worker.signal(Signal::STOP).unwrap();
    eventually("the end of the lease", async || fixture.view(&run).await["steps"][0]["state"] == "ready").await;
    worker.signal(Signal::CONT).unwrap();
    fixture.accepted(&run).await;
    assert_contains(&fixture.read("claim"), r#""handoff":{"progress":"half done"}"#);
    assert_eq!(fixture.processes(), 1);
}
