//! What a release has stored works with this tree's binary. The data is in `tests/released/`.
#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "../support/mod.rs"]
mod support;

mod actions;
mod answers;
mod audit;
mod bindings;
mod client;
mod comments;
mod controls;
mod crashed_raise;
mod effects;
mod figures;
mod files;
mod held_restore;
mod level_8;
mod payments;
mod payouts;
mod policy;
mod purged_log;
mod questions;
mod sample;
mod services;
mod stores;
mod webhooks;
mod work;

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use quorate_load::server_process::Signal;
use serde_json::{Value, json};

use client::Client;
use quorate_load::readiness::Readiness;
use sample::{Sample, list, text};
use services::Services;
use support::binary::{Server, dev_json, run};
use support::cluster::{Cluster, TIMEOUT};

/// For each release: its module, its commit, and the tests that each of its samples passes.
macro_rules! releases {
    ($($module:ident $commit:literal: $($test:ident),+;)+) => {
        const RELEASES: &[&str] = &[$($commit),+];
        $(mod $module {$(
            mod $test {
                #[tokio::test(flavor = "multi_thread")]
                async fn one_node() {
                    crate::$test(&mut crate::Sample::unpack($commit, "one-node")).await;
                }

                #[tokio::test(flavor = "multi_thread")]
                async fn three_nodes() {
                    crate::$test(&mut crate::Sample::unpack($commit, "three-nodes")).await;
                }
            }
        )+})+
    };
}

releases! {
    release_2b474ee "2b474ee": continues_where_it_stopped, continues_years_later;
    release_896ce22 "896ce22": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
    release_9cc8877 "9cc8877": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
    release_237999e "237999e": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
    release_32dd042 "32dd042": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
    release_5427eaf "5427eaf": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
    release_5ba5ae0 "5ba5ae0": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
    release_0fa0bb6 "0fa0bb6": continues_where_it_stopped, continues_years_later, is_restored_from_its_backup;
}

/// How a test has started the nodes of a sample.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    WhereItStopped,
    YearsLater,
    Restored,
}

/// The test clock starts at the time of the last entry. So no lease has ended, and all answers are still the same.
async fn continues_where_it_stopped(sample: &Sample) {
    let services = Services::start().await;
    sample.write_webhook_secret();
    let server = start_dev(sample, &services, &["--test-keep-level"]);
    let client = |org: &str| client_of_dev(sample, org);
    let clients: Vec<_> = sample.organizations().map(client).collect();

    for client in &clients {
        answers::are_the_same(client, &client.recorded["reads"]).await;
        answers::file_urls_open(client).await;
        answers::search_finds_runs(client).await;
        audit::exports_are_the_same(sample, client).await;
        audit::journals_have_all_writes(sample, client).await;
    }
    let demo = client("demo");
    answers::inboxes_have_open_items(&demo).await;
    answers::record_has(&demo, &sample.recording["clusterRecord"]).await;
    answers::runs_are_deleted(&client("brief"), &sample.recording["deletedRuns"]).await;
    answers::are_the_same(&client("late"), &sample.recording["afterBackup"]).await;
    let start = if sample.recording.get("isRestored").is_some() { Start::Restored } else { Start::WhereItStopped };
    stores::waive_earlier_store(sample, &demo).await;
    if start == Start::Restored {
        stores::take_over(sample, &demo).await;
        // The recording is continued as without a backup. Otherwise each call that the release has only announced would go to a person.
        if sample.recording.get("actions").is_some() {
            let waiver = json!({ "url": format!("file://{}", sample.path("backup").display()) });
            demo.send(&json!({ "method": "POST", "path": "/backup/waive", "body": waiver.to_string() })).await;
        }
    }
    services.wait_for_notifications(&sample.recording["notifications"]).await;
    for client in &clients {
        answers::request_ids_are_kept(client).await;
        work::use_claim_tokens(client).await;
    }
    if let Some(recorded) = sample.recording.get("bindings") {
        let bound = client(bindings::ORGANIZATION);
        bindings::rules_hold(&bound, recorded).await;
        bindings::agent_keys_work(&bound, recorded).await;
        webhooks::continue_to_work(&demo, &sample.recording["webhooks"], &services).await;
    }
    controls::hold(sample, &client(controls::ORGANIZATION), start).await;
    actions::continue_to_work(sample, &client(payouts::ORGANIZATION), start).await;
    if let Some(runs) = sample.recording.get("comments") {
        comments::are_kept(&demo, runs).await;
    }
    let mut organizations = Vec::new();
    for client in &clients {
        organizations.push(level_8::Before::read(client).await);
    }
    stop(server);

    let server = start_dev(sample, &services, &[]);
    let clients: Vec<_> = sample.organizations().map(client).collect();
    // A restored or migrated node has run this release since the real day, and the samples end after 2020.
    let real_days = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() / 86_400 - 50 * 365;
    let advance = json!({ "advance": format!("{real_days}d") });
    client("demo").send(&json!({ "method": "POST", "path": "/test/clock", "body": advance.to_string() })).await;
    level_8::wait_for_raise(&client("demo")).await;
    for (organization, client) in organizations.into_iter().zip(&clients) {
        organization.compare_and_repair(client).await;
    }
    if let Some(bound) = clients.iter().find(|client| client.org == bindings::ORGANIZATION) {
        bindings::schedules_continue(bound).await;
    }
    for client in &clients {
        work::finish_all_runs(client).await;
    }
    stop(server);
    sample.verify_rows();
}

fn start_dev(sample: &Sample, services: &Services, more: &[&str]) -> Server {
    let (nodes, shards) = (sample.recording["nodes"].to_string(), sample.recording["shards"].to_string());
    let (evaluator, webhook) = (services.evaluator_url(), services.webhook_url());
    let cluster = ["--test-clock", "--nodes", &nodes, "--shards", &shards];
    let services = ["--evaluator-url", &evaluator, "--notify-url", &webhook, "--secret", webhooks::SECRET];
    Server::dev(&sample.path("data"), &[&cluster, services.as_slice(), more].concat())
}

/// Calls the last node, which has missed writes.
fn client_of_dev(sample: &Sample, org: &str) -> Client {
    let data = sample.path("data");
    let dev = dev_json(&data);
    let url = |name: &str| list(&dev[name]).last().unwrap().as_str().unwrap();
    Client::new(sample, &data, org, url("mcp"), url("admin"))
}

/// With `quorate serve` and the clock of this machine, all leases and waits have ended.
async fn continues_years_later(sample: &Sample) {
    let services = Services::start().await;
    finish_years_later(sample, cluster_of(sample, &services), &services).await;
}

/// Writes the settings of the sample's nodes. Starts none.
fn cluster_of(sample: &Sample, services: &Services) -> Cluster {
    let folders = sample.data_folders();
    let cluster = Cluster::new(folders.len());
    for (index, folder) in folders.iter().enumerate() {
        configure(&cluster, index, sample);
        cluster.set(index, "data_dir", &json!(folder));
        cluster.set(index, "watch.digest_every_s", &json!(2));
        cluster.set(index, "evaluator", &json!({ "url": services.evaluator_url(), "private_addresses": true }));
        if let Some(file) = sample.write_webhook_secret() {
            cluster.set(index, "organizations.demo.secrets", &json!({ webhooks::SECRET: { "secret_file": file } }));
            cluster.set(index, "notifications.private_receivers", &json!(["127.0.0.1"]));
        }
    }
    cluster
}

async fn finish_years_later(sample: &Sample, mut cluster: Cluster, services: &Services) {
    let folders = sample.data_folders();
    for index in 0..folders.len() {
        cluster.start(index);
    }
    let client = |org: &str| Client::new(sample, &cluster.folder.0, org, &cluster.mcp_url(0), &cluster.admin_url(0));
    // The record starts with its newest item.
    let mut record = list(&sample.recording["clusterRecord"]).iter().map(|item| text(&item["what"]));
    if record.find(|what| what.starts_with("deletion_")) == Some("deletion_paused") {
        // Other warnings can come first, and this one also appears before the node is ready.
        let is_paused = |text: &str| text.starts_with("ready\n") && text.contains("Deletion is paused by an operator");
        let answer = Readiness::wait_for(&cluster.admin_url(0), |answer| is_paused(&answer.text)).await;
        answer.unwrap_or_else(|error| panic!("{error}: {}", cluster.log(0)));
        cluster.admin(0, "POST", "/retention/resume", "").await;
    }
    stores::waive_earlier_store(sample, &client("demo")).await;
    cluster.wait_until_ready(0).await;
    if folders.len() > 1 {
        cluster.wait_for_readiness(1, &["drained"]).await;
        cluster.admin(0, "DELETE", "/cluster/nodes/2/drain", "").await;
        cluster.wait_until_settled(0, &[1, 2, 3]).await;
    }
    audit::exports_are_the_same(sample, &client("external")).await;
    if let Some(recorded) = sample.recording.get("bindings") {
        let bound = client(bindings::ORGANIZATION);
        bindings::rules_hold(&bound, recorded).await;
        bindings::agent_keys_have_expired(&bound, recorded).await;
        bindings::schedules_continue(&bound).await;
        webhooks::continue_to_work(&client("demo"), &sample.recording["webhooks"], services).await;
    }
    controls::hold(sample, &client(controls::ORGANIZATION), Start::YearsLater).await;
    actions::continue_to_work(sample, &client(payouts::ORGANIZATION), Start::YearsLater).await;
    for client in sample.organizations().map(client) {
        work::finish_all_runs(&client).await;
        answers::are_the_same(&client, &client.recorded["writes"]).await;
    }
    if folders.len() > 1 {
        wait_for_equal_digests(&cluster).await;
    }
    for index in 0..folders.len() {
        cluster.stop(index);
    }
    sample.verify_rows();
}

/// The backup of one node is plain, that of three is encrypted.
async fn is_restored_from_its_backup(sample: &mut Sample) {
    stores::remove_intent_records(sample);
    restore(sample);
    continues_where_it_stopped(sample).await;
}

/// Replaces the data of the sample with a single restored node.
fn restore(sample: &mut Sample) {
    let cluster = Cluster::new(1);
    configure(&cluster, 0, sample);
    cluster.set(0, "data_dir", &json!(sample.path("data")));
    cluster.set(0, "backup.url", &json!(format!("file://{}", sample.path("backup").display())));
    if sample.recording["nodes"] != 1 {
        cluster.set(0, "backup.key_env", &json!("BACKUP_KEY"));
    }
    std::fs::remove_dir_all(sample.path("data")).unwrap();
    let settings = cluster.folder.0.join("node-0.yaml");
    let (status, output, error) = run(&["restore", "--config", settings.to_str().unwrap()]);
    let is_expected = |line: &str| line.contains(stores::EARLIER_STORE) || line.contains("NO STEP WAITS");
    let has_problem = output.lines().any(|line| line.contains("PROBLEM") && !is_expected(line));
    assert!(status == 0 && !has_problem, "{output}{error}");
    // Releases up to 0.2.0 had no rules for tools, so the command cannot promise that their steps wait.
    let knows_writes = sample.recording.get("controls").is_some();
    assert_eq!(output.contains("NO STEP WAITS"), !knows_writes, "{output}");
    sample.recording["nodes"] = json!(1);
    sample.recording["afterBackup"] = json!([]);
    sample.recording["isRestored"] = json!(true);
}

fn configure(cluster: &Cluster, index: usize, sample: &Sample) {
    std::fs::create_dir_all(sample.path("uploads")).unwrap();
    cluster.set(index, "upload_store", &json!(format!("file://{}", sample.path("uploads").display())));
    cluster.set(index, "shards", &sample.recording["shards"]);
    if cluster.size() == 1 {
        cluster.set(index, "cluster", &Value::Null);
        cluster.set(index, "operated_by", &json!("demo"));
    }
}

fn stop(mut server: Server) {
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
}

/// Waits until a majority has confirmed the digest of each replica, with all writes so far.
async fn wait_for_equal_digests(cluster: &Cluster) {
    let before = cluster.status(0).await;
    eventually(async || {
        let status = cluster.status(0).await;
        let is_checked = |(group, before): (&Value, &Value)| {
            let is_equal = |replica: &&Value| replica["checked"].as_u64() >= before["last"].as_u64().max(Some(1));
            list(&group["replicas"]).iter().filter(is_equal).count() == cluster.size()
        };
        let are_equal = list(&status["groups"]).iter().zip(list(&before["groups"])).all(is_checked);
        are_equal.then_some(()).ok_or(format!("the replicas do not have the same digest: {status}"))
    })
    .await;
}

/// Repeats an attempt until it succeeds. Panics with its last error.
async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(error) => assert!(start.elapsed() < TIMEOUT, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
