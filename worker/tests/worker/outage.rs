//! Services that are down, broken workers, orderly stops and the rate.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use quorate_load::server_process::Signal;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::connection::proxy;
use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, download, eventually, serve};

const SLOTS: usize = 4;
/// Records the key of the claim in `effects`.
const EFFECT: &str = r#"key=${claim#*'"key":"'}; echo "${key%%'"'*}" >>effects"#;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outage {
    Exit75,
    Exit1,
    RevokedKey,
}

/// A model that refuses the key while the file `down` exists, and records the steps that it answers.
async fn model(fixture: &Fixture) -> String {
    let (down, effects) = (fixture.path("down"), fixture.path("effects"));
    let answer = move |body: String| async move {
        let json = [("content-type", "application/json")];
        if down.exists() {
            let error = json!({ "error": { "message": "Incorrect API key provided", "code": "invalid_api_key" } });
            return (StatusCode::UNAUTHORIZED, json, error.to_string());
        }
        if let Some((_, rest)) = body.split_once(r#"\"key\":\""#) {
            let mut file = std::fs::File::options().create(true).append(true).open(effects).unwrap();
            writeln!(file, "{}", rest.split('\\').next().unwrap()).unwrap();
        }
        let content = json!({ "result": { "output": { "text": "ok" }, "summary": "Done." } }).to_string();
        let choice = json!({ "message": { "role": "assistant", "content": content }, "finish_reason": "stop" });
        (StatusCode::OK, json, json!({ "choices": [choice], "data": [{ "id": "m" }] }).to_string())
    };
    format!("--model=m --base-url={}/v1", serve(axum::Router::new().fallback(answer)).await)
}

fn monitor_url(fixture: &Fixture, path: &str) -> String {
    let log = fixture.read("worker.log");
    log.split_whitespace().find(|word| word.ends_with("/metrics")).unwrap().replace("/metrics", path)
}

async fn readiness(fixture: &Fixture) -> (StatusCode, String) {
    let response = quorate_load::client::http(1).unwrap().get(monitor_url(fixture, "/readyz")).send().await.unwrap();
    (response.status(), response.text().await.unwrap())
}

/// Returns the figures.
async fn survive(outage: Outage, steps: usize, down_for: Duration) -> Value {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let status = if outage == Outage::Exit75 { 75 } else { 1 };
    fixture.script(&format!("if [ -e down ]; then echo HTTP 503 >&2; exit {status}; fi; {EFFECT}; {DONE}"));
    let executor = if outage == Outage::RevokedKey { model(&fixture).await } else { "-- ./script".to_owned() };
    let worker = fixture.worker(&format!("--concurrency={SLOTS} --metrics-listen=127.0.0.1:0 {executor}"));
    fixture.wait_for("worker.log", "looking for work").await;
    worker.signal(Signal::STOP).unwrap();
    fixture.write("down", "");
    let mut runs = Vec::new();
    for _ in 0..steps {
        runs.push(fixture.start("job", "pay").await);
    }
    worker.signal(Signal::CONT).unwrap();
    let start = Instant::now();
    if outage == Outage::Exit75 {
        eventually("a try of each step", async || fixture.count("worker.log", ": given back") >= steps).await;
        assert_eq!(readiness(&fixture).await.0, StatusCode::OK);
    } else {
        fixture.wait_for("worker.log", "the worker is broken").await;
        let (status, reason) = readiness(&fixture).await;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert_contains(&reason, if outage == Outage::Exit1 { "status 1: HTTP 503" } else { "401" });
        assert_contains(&download(&monitor_url(&fixture, "/metrics")).await, "quorate_worker_broken 1\n");
        download(&monitor_url(&fixture, "/livez")).await;
    }
    sleep(down_for.saturating_sub(start.elapsed())).await;
    let claims = fixture.count("worker.log", ": claimed");
    std::fs::remove_file(fixture.path("down")).unwrap();
    let back = Instant::now();
    let ended = || fixture.count("worker.log", ": accepted after") + fixture.count("worker.log", ": escalated after");
    eventually("all steps", async || ended() == steps).await;
    let recovery = back.elapsed();

    let mut done = BTreeSet::new();
    for run in &runs {
        if fixture.view(run).await["steps"][0]["state"] == "done" {
            done.insert(format!("{run}-work-1"));
        }
    }
    let mut effects: Vec<_> = fixture.read("effects").lines().map(str::to_owned).collect();
    effects.sort();
    assert!(effects.iter().eq(&done), "not one effect for each step: {effects:?}");
    let escalated = steps - done.len();
    assert!(escalated <= if outage == Outage::Exit1 { SLOTS } else { 0 }, "{escalated} steps were escalated");
    assert_eq!(readiness(&fixture).await.0, StatusCode::OK);
    assert_contains(&download(&monitor_url(&fixture, "/metrics")).await, "quorate_worker_broken 0\n");
    json!({
        "outage": format!("{outage:?}"), "steps": steps, "down_s": down_for.as_secs(), "claims_while_down": claims,
        "escalated": escalated, "effects": effects.len(), "recovery_s": recovery.as_secs_f64(),
    })
}

#[tokio::test]
async fn steps_wait_while_a_script_exits_with_75() {
    survive(Outage::Exit75, 8, Duration::ZERO).await;
}

#[tokio::test]
async fn a_worker_whose_steps_all_fail_stops_claiming_and_resumes() {
    survive(Outage::Exit1, 10, Duration::ZERO).await;
}

#[tokio::test]
async fn a_worker_whose_key_is_revoked_stops_claiming_and_resumes() {
    survive(Outage::RevokedKey, 8, Duration::ZERO).await;
}

/// Stops the worker that has the step, again and again. Returns the longest time until the other one had it.
async fn hand_over(stops: usize) -> Duration {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(r#"printf %s "$claim" >claim; echo half done >&2; sleep 600"#);
    let run = fixture.start("job", "long").await;
    let (mut holder, mut longest) = (fixture.worker("--drain=100ms -- ./script"), Duration::ZERO);
    fixture.wait_for("worker.log", "| half done").await;
    for stop in 1..=stops {
        // The second signal ends a long drain.
        let drain = if stop % 2 == 0 { "100ms" } else { "1h" };
        let next = fixture.worker(&format!("--poll=1h --drain={drain} -- ./script"));
        eventually("the next worker", async || fixture.count("worker.log", "looking for work") > stop).await;
        let start = Instant::now();
        if stop % 2 == 0 {
            holder.signal(Signal::INT).unwrap();
            eventually("the drain", async || fixture.count("worker.log", "stopping") == stop).await;
        }
        holder.terminate().await.unwrap();
        eventually("the next claim", async || fixture.count("worker.log", "| half done") > stop).await;
        longest = longest.max(start.elapsed());
        holder = next;
    }
    let claim: Value = serde_json::from_str(&fixture.read("claim")).unwrap();
    assert_eq!((&claim["handoff"], &claim["extensions"]), (&json!({ "progress": "half done" }), &Value::Null));
    holder.kill().await.unwrap();
    assert_eq!(fixture.view(&run).await["workItems"], json!([]));
    longest
}

#[tokio::test]
async fn a_stopped_worker_hands_its_step_over_and_that_is_no_crash() {
    hand_over(4).await;
}

#[tokio::test]
#[ignore = "takes minutes: make check NAME=worker-outages"]
async fn full_size() {
    let longest = hand_over(10).await;
    let run = |outage| survive(outage, 200, Duration::from_mins(2));
    let outages = <[Value; 3]>::from(tokio::join!(run(Outage::Exit75), run(Outage::Exit1), run(Outage::RevokedKey)));
    println!("{}", json!({ "stops": 10, "longest_hand_over_s": longest.as_secs_f64(), "outages": outages }));
    assert!(longest < Duration::from_secs(2), "the goal for a hand-over is 2 s");
    assert!(outages.iter().all(|outage| outage["recovery_s"].as_f64().unwrap() < 60.0), "the goal is a minute");
}

#[tokio::test]
async fn once_never_waits_and_fails_only_if_the_worker_is_broken() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(&format!(
        r#"case $claim in *poison*) exit 1 ;; *later*) echo '{{"retry": "5m", "reason": "Not booked yet."}}' ;; *) {DONE} ;; esac"#
    ));
    let mut runs = Vec::new();
    for text in ["poison", "later", "good"] {
        runs.push(fixture.start("job", text).await);
    }
    assert_contains(
        &fixture.once("--tries=1 -- ./script").await.unwrap(),
        "ready again in 5m. Waiting: Not booked yet.",
    );
    assert!(fixture.escalated(&runs[0]).await.starts_with("The program exited with status 1\n"));
    assert_eq!(fixture.view(&runs[1]).await["steps"][0]["state"], "ready");
    fixture.accepted(&runs[2]).await;

    for _ in 0..5 {
        fixture.start("job", "poison").await;
    }
    let log = fixture.once("--tries=1 --concurrency=1 -- ./script").await.unwrap_err();
    assert_contains(&log, "quorate: the worker is broken, and has stopped claiming job work: The program exited");
    assert_eq!(log.matches(": escalated").count(), 1, "{log}");
    assert!(!log.contains(&runs[1]), "{log}");
}

#[tokio::test]
async fn a_step_is_escalated_when_it_has_waited_too_long() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script("echo ran >>ran; echo no route to the bank >&2; exit 75");
    let run = fixture.start("job", "pay").await;
    let _worker = fixture.worker("--escalate-after=1s -- ./script");
    let note = "The step has waited for more than 1s: the program exited with status 75: no route to the bank";
    assert_eq!(fixture.escalated(&run).await, note);
    assert_eq!(fixture.read("ran"), "ran\nran\n");
}

#[tokio::test]
async fn with_another_server_the_worker_waits_within_its_lease() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let calls = fixture.path("calls");
    let plain = proxy(&fixture, move |call, result| {
        let mut file = std::fs::File::options().create(true).append(true).open(&calls).unwrap();
        writeln!(file, "{}", call["name"]).unwrap();
        if call["name"] == "describe" {
            result["data"]["profiles"] = json!([]);
        }
        true
    });
    fixture.connection[0] = format!("--server={}", plain.await);
    fixture.script(&format!("[ -e tried ] || {{ touch tried; exit 75; }}; {DONE}"));
    let run = fixture.start("job", "pay").await;
    let mut worker = fixture.worker("--tries=1 -- ./script");
    fixture.accepted(&run).await;
    worker.terminate().await.unwrap();
    assert_eq!(fixture.count("calls", "claim"), 1);

    fixture.script("exit 75");
    fixture.start("job", "pay").await;
    assert_contains(&fixture.once("-- ./script").await.unwrap(), "ready again when its lease ends");
    assert_eq!(fixture.count("calls", "quorate_"), 0);
}

#[tokio::test]
async fn the_rate_counts_all_tries() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(&format!(r#"date +%s%3N >>starts; case $claim in *again*'"try":1'*) exit 1 ;; esac; {DONE}"#));
    for text in ["again", "a", "b", "c"] {
        fixture.start("job", text).await;
    }
    assert_eq!(fixture.once("--rate=2/600ms -- ./script").await.unwrap().matches(": accepted").count(), 4);
    let mut starts: Vec<u64> = fixture.read("starts").lines().map(|line| line.parse().unwrap()).collect();
    starts.sort_unstable();
    assert_eq!(starts.len(), 5);
    assert!(starts.windows(3).all(|three| three[2] - three[0] >= 600), "{starts:?}");
    assert_contains(&fixture.once("--rate=10 -- ./script").await.unwrap_err(), "such as 10/30s");
}

#[tokio::test]
async fn only_live_runs_are_taken_unless_the_mode_says_otherwise() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(DONE);
    for (option, chosen, other) in
        [("", "live", "test"), ("--mode=live", "live", "test"), ("--mode=test", "test", "live")]
    {
        let (wanted, left) = (fixture.start_in(chosen, "job", "a").await, fixture.start_in(other, "job", "b").await);
        let log = fixture.once(&format!("{option} -- ./script")).await.unwrap();
        assert!(log.contains(&wanted) && !log.contains(&left), "{option}: {log}");
        fixture.once("--mode=all -- ./script").await.unwrap();
        fixture.accepted(&left).await;
    }
}
