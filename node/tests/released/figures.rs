//! The figures equal a computation from exported records. It shares no code with the server.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use serde_json::{Value, json};

use crate::sample::{Sample, list, text};
use crate::support::binary::{Folder, Server, dev_json, http, run, tool};
use crate::{eventually, stop};

struct Operator {
    url: String,
    token: String,
}

impl Operator {
    fn new(dev: &Value, token: &str) -> Self {
        Self { url: text(&dev["admin"][0]).trim_end_matches('/').to_owned(), token: token.trim().to_owned() }
    }

    /// Waits for a leader, and for the feature level.
    async fn send(&self, method: &str, path: &str, body: &str) -> Value {
        eventually(async || match http(method, &format!("{}/admin/v1{path}", self.url), &self.token, body).await {
            (200..300, answer) => Ok(answer),
            (status, answer) => Err(format!("{path}: {status} {answer}")),
        })
        .await
    }

    async fn get(&self, path: &str) -> Value {
        self.send("GET", path, "").await
    }

    async fn advance(&self, time: &str) {
        self.send("POST", "/test/clock", &json!({ "advance": time }).to_string()).await;
    }

    /// The events of each run that is no test run, with their times as `ms`. By process and version.
    async fn records(&self) -> BTreeMap<(String, u64), Vec<Vec<Value>>> {
        let (page, mut records) = (self.get("/runs?limit=100").await, BTreeMap::<_, Vec<_>>::new());
        assert!(page["next"].is_null());
        for found in list(&page["items"]) {
            let (record, mut events) = (self.get(&format!("/runs/{}/record", text(&found["id"]))).await, Vec::new());
            for line in text(&record).lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
                for mut event in line["events"].as_array().cloned().unwrap_or_default() {
                    (event["ms"], event["at"]) = (json!(millis(&line["at"])), line["at"].clone());
                    events.push(event);
                }
            }
            if events[0]["mode"] != "test" {
                let key = (text(&events[0]["process"]).to_owned(), events[0]["version"].as_u64().unwrap());
                records.entry(key).or_default().push(events);
            }
        }
        records
    }

    /// `period` must contain all runs. Returns their number.
    async fn compare(&self, period: &str) -> usize {
        let records = self.records().await;
        for ((process, version), runs) in &records {
            let figures = self.get(&format!("/processes/{process}/figures?version={version}{period}")).await;
            assert_eq!(figures["complete"], true);
            compare_runs(&figures, runs);
            for step in list(&figures["steps"]) {
                compare_step(step, runs);
                assert_eq!(step["now"], step["open"]["measured"].as_u64().unwrap_or(0), "{step}");
            }
            for check in list(&figures["checks"]) {
                compare_check(check, runs);
            }
            for event in runs.iter().flatten().filter(|event| event["what"] == "completed") {
                assert!(list(&figures["steps"]).iter().any(|step| step["id"] == event["step"]), "{event}");
            }
        }
        records.values().map(Vec::len).sum()
    }
}

fn millis(time: &Value) -> i64 {
    Timestamp::parse(text(time)).unwrap().0
}

fn ms(event: &Value) -> i64 {
    event["ms"].as_i64().unwrap()
}

fn end(run: &[Value]) -> Option<&Value> {
    run.iter().find(|event| event["what"] == "ended" || event["what"] == "cancelled")
}

#[track_caller]
fn compare_percentiles(shown: &Value, mut times: Vec<i64>) {
    assert_eq!(shown.is_null(), times.is_empty(), "{shown} {times:?}");
    times.sort_unstable();
    for (name, percent) in [("medianMs", 50), ("p90Ms", 90)].into_iter().filter(|_| !times.is_empty()) {
        let exact = times[(times.len() * percent).div_ceil(100) - 1];
        assert!((shown[name].as_i64().unwrap() - exact).abs() * 32 <= exact, "{name} of {times:?} is not {shown}");
    }
}

fn compare_runs(figures: &Value, runs: &[Vec<Value>]) {
    let (mut all, mut days) = (None, BTreeMap::new());
    for run in runs {
        for counts in [&mut all, days.entry(&text(&run[0]["at"])[..10]).or_insert(None)] {
            let counts = counts.get_or_insert(json!({ "started": 0, "open": 0, "cancelled": 0, "outcomes": {} }));
            let add = |count: &mut Value| *count = json!(count.as_u64().unwrap_or(0) + 1);
            add(&mut counts["started"]);
            add(match end(run).map(|end| end["outcome"].as_str()) {
                None => &mut counts["open"],
                Some(None) => &mut counts["cancelled"],
                Some(Some(outcome)) => &mut counts["outcomes"][outcome],
            });
        }
    }
    assert_eq!((&figures["runs"], &figures["days"]), (&json!(all), &json!(days)));
    let duration = |run: &Vec<Value>| end(run).filter(|end| end["what"] == "ended").map(|end| ms(end) - ms(&run[0]));
    compare_percentiles(&figures["duration"], runs.iter().filter_map(duration).collect());
}

/// The time from each claim to its end.
fn worked_ms(attempt: &[&Value]) -> i64 {
    let mut sum = 0;
    for (position, claim) in attempt.iter().enumerate().filter(|(_, event)| event["what"] == "claimed") {
        let ends = ["lease_ended", "escalated", "check_escalated", "completed"];
        let last =
            position + attempt[position..].iter().position(|event| ends.contains(&text(&event["what"]))).unwrap();
        let lease = attempt[..last].iter().rev().find_map(|event| event.get("expiresAt")).map(millis).unwrap();
        let ended =
            if attempt[last]["what"] == "lease_ended" { lease.min(ms(attempt[last])) } else { ms(attempt[last]) };
        sum += ended - ms(claim);
    }
    sum
}

fn compare_step(shown: &Value, runs: &[Vec<Value>]) {
    let names = ["now", "reached", "completed", "rejected", "repeated", "escalated", "totalMs"];
    let mut counts: BTreeMap<&str, i64> = names.map(|name| (name, 0)).into();
    let (mut waiting, mut working) = (Vec::new(), Vec::new());
    for run in runs {
        let events: Vec<&Value> = run.iter().filter(|event| event["step"] == shown["id"]).collect();
        for (number, attempt) in events.chunk_by(|_, next| next["what"] != "reached").enumerate() {
            let mut add = |name: &str, count: i64| *counts.get_mut(name).unwrap() += count;
            add("reached", 1);
            add("repeated", (number > 0).into());
            add("escalated", attempt.iter().any(|event| text(&event["what"]).ends_with("escalated")).into());
            let Some(done) = attempt.iter().find(|event| event["what"] == "completed") else {
                add("now", end(run).is_none().into());
                continue;
            };
            let (total, worked) = (ms(done) - ms(attempt[0]), worked_ms(attempt));
            add("completed", 1);
            add("rejected", (done["record"]["decision"] == "rejected").into());
            add("totalMs", total);
            waiting.push(total - worked);
            working.extend((shown["kind"] == "agent").then_some(worked));
        }
    }
    for (name, count) in counts {
        assert_eq!(shown[name], count, "{name} of {shown}");
    }
    compare_percentiles(&shown["waiting"], waiting);
    compare_percentiles(&shown["working"], working);
}

/// For checks outside of parallel branches, with one question for yes or no.
fn compare_check(shown: &Value, runs: &[Vec<Value>]) {
    let mut cases: Vec<(&Value, &str)> = Vec::new();
    for run in runs {
        for (position, event) in run.iter().enumerate() {
            let mut decisions = run[position..].iter().filter_map(|later| later["record"]["decision"].as_str());
            if event["what"] == "completed" && event["step"] == shown["step"] && event["record"]["check"].is_object() {
                cases
                    .extend(decisions.find(|it| *it != "failed").map(|decision| (&event["record"]["check"], decision)));
            }
        }
    }
    assert_eq!(shown["cases"], cases.len());
    for verdict in list(&shown["verdicts"]) {
        for decision in ["approved", "rejected"] {
            let same = cases.iter().filter(|case| case.0["verdict"] == verdict["verdict"] && case.1 == decision);
            assert_eq!(verdict[decision], same.count(), "{verdict}");
        }
    }
    for at in list(&shown["thresholds"]) {
        let needed = at["percent"].as_f64().unwrap() / 100.0;
        let passes = || cases.iter().filter(|case| case.0["questions"][0]["answer"].as_f64() >= Some(needed));
        assert_eq!(at["passes"]["count"], passes().count(), "{at}");
        assert_eq!(at["passes"]["rejected"], passes().filter(|case| case.1 == "rejected").count(), "{at}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_the_runs_that_896ce22_stored() {
    let sample = Sample::unpack("896ce22", "one-node");
    let data = sample.path("data");
    let server =
        Server::dev(&data, &["--test-clock", "--test-keep-level", "--shards", &sample.recording["shards"].to_string()]);
    let identity = ["--org", "acme", "--human", "ops@example.com", "--operator"];
    let (_, token, _) = run(&[&["token", "--data", data.to_str().unwrap()][..], &identity[..]].concat());
    let operator = Operator::new(&dev_json(&data), &token);
    // Leases and waits end in between.
    for _ in 0..2 {
        assert!(operator.compare("&from=2023-12-01&to=2024-06-30").await > 30);
        operator.advance("1d").await;
    }
    stop(server);
}

const CLAIMS: &str = "---
name: claims
description: Pays a claim.
steps:
  - { id: review, agent: Review it., check: [{ ask: It is right., pass: 0.9, fail: 0.7 }], advisory: true }
  - { id: approve, person: finance, approve: Pay it., on_reject: review }
  - { id: done, finish: \"=paid\" }
---
";

async fn write(dev: &Value, who: &str, name: &str, mut arguments: Value) -> Value {
    arguments["requestId"] = json!(uuid::Uuid::new_v4().to_string());
    let mut answer = tool(dev, text(&dev["tokens"][who]), name, arguments).await;
    assert_eq!(answer["ok"], true, "{answer}");
    answer["data"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn of_new_runs_with_an_advisory_check() {
    let folder = Folder::new();
    let server = Server::dev(&folder.0, &["--test-clock", "--shards", "3"]);
    let dev = dev_json(&folder.0);
    let operator = Operator::new(&dev, text(&dev["tokens"]["ops@example.com"]));
    operator.send("POST", "/drafts", CLAIMS).await;
    operator.send("POST", "/processes/claims/publish", r#"{"roles":{"finance":"g_finance"}}"#).await;
    for number in 0..16_usize {
        let mode = if number == 1 { "test" } else { "live" };
        let start = json!({ "process": "claims", "inputs": {}, "mode": mode });
        let id = write(&dev, "mira@example.com", "start_run", start).await["run"]["id"].take();
        for round in 0..[1_usize, 1, 2, 0, 1][number % 5] {
            operator.advance(&format!("{}m", 1 + number * number)).await;
            let claim = write(&dev, "agent-1", "claim", json!({ "runId": id, "stepId": "review" })).await;
            operator.advance(&format!("{}s", 20 + 31 * number)).await;
            let summary = ["Fine.", "Fine.", "[fail]", "[unsure]"][(number + round) % 4];
            let work = json!({ "token": claim["token"], "output": {}, "summary": summary });
            let item = write(&dev, "agent-1", "submit", work).await["workItems"][0].take();
            operator.advance(&format!("{}h", 1 + number)).await;
            let decision = if round == 0 && matches!(number % 5, 2 | 4) { "rejected" } else { "approved" };
            let (item, snapshot) = (&item["id"], &item["snapshot"]);
            let decide =
                json!({ "runId": id, "workItemId": item, "snapshot": snapshot, "decision": decision, "note": "n" });
            if mode == "live" {
                write(&dev, "fin@example.com", "decide", decide).await;
            }
        }
    }
    assert_eq!(operator.compare("").await, 15);

    let token = folder.file("ops.token", &operator.token);
    let command = |more: &[&str]| {
        let connection = ["--server", operator.url.as_str(), "--token-file", token.to_str().unwrap()];
        let (status, output, error) = run(&[&["process", "figures", "claims"][..], more, &connection[..]].concat());
        assert_eq!(status, 0, "{error}");
        output
    };
    let csv = command(&["--csv"]);
    assert!(csv.contains(",true,,outcome,'=paid,9\r\n"), "{csv}");
    assert_eq!(operator.get("/processes/claims/figures/csv").await, csv);
    let shown: Value = serde_json::from_str(&command(&["--json"])).unwrap();
    assert_eq!(shown, operator.get("/processes/claims/figures").await);
    assert!(command(&[]).contains("Too few cases to judge this check"));
    assert!(command(&["--all-versions"]).contains("Most work waits at: Review. 6 runs, for a median of"));
    assert_eq!(command(&["--runs", "outcome:=paid"]).matches("=paid").count(), 9);
    stop(server);
}
