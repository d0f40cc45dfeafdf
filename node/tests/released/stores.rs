//! Since 0.5.0, a cluster remembers the store of its backup. A restore reads the intent records of calls in it.

use serde_json::{Value, json};

use crate::client::Client;
use crate::sample::{Sample, list, paths_in, text};
use crate::support::binary::{Server, dev_json};
use crate::work::open_item;
use crate::{eventually, payouts, restore, stop};

/// The `backup.url` of the release. It leads nowhere in a test, and the sample's `backup/` is a copy of that store.
pub const EARLIER_STORE: &str = "file:///proc/self/cwd/out/backup";

fn remembers_its_store(sample: &Sample) -> bool {
    sample.recording.get("policy").is_some()
}

/// Checks that the cluster waits for the store of the release, and lets it go on without that store.
pub async fn waive_earlier_store(sample: &Sample, operator: &Client) {
    if !remembers_its_store(sample) {
        return;
    }
    eventually(async || {
        let blockers = operator.get("/cluster").await["blockers"].take();
        let waits = blockers.as_array().into_iter().flatten().any(|blocker| blocker["store"] == EARLIER_STORE);
        waits.then_some(()).ok_or(format!("the cluster does not wait for its store: {blockers}"))
    })
    .await;
    let waiver = json!({ "url": EARLIER_STORE });
    operator.send(&json!({ "method": "POST", "path": "/backup/waive", "body": waiver.to_string() })).await;
}

/// Ends maintenance mode. Only 0.3.0 and 0.4.0 leave an owner without a mark, and the operator must say that their cluster is stopped.
pub async fn take_over(sample: &Sample, operator: &Client) {
    let owner = std::fs::read(sample.path("backup/.quorate-owner")).ok().filter(|_| !remembers_its_store(sample));
    let (path, body) = if let Some(owner) = owner {
        assert_eq!(operator.status("ops", "POST", "/retention/resume", "").await, 409);
        let owner: Value = serde_json::from_slice(&owner).unwrap();
        ("/restore/release", json!({ "replaces": owner["cluster"] }).to_string())
    } else {
        ("/retention/resume", String::new())
    };
    operator.send(&json!({ "method": "POST", "path": path, "body": body })).await;
}

/// A restore would replace the recorded question of each stopped call, as [`a_restore_finds_the_announcements`] shows.
pub fn remove_intent_records(sample: &Sample) {
    if sample.recording.get("actions").is_some() {
        for folder in paths_in(&sample.path("backup/calls")).iter().filter(|path| path.is_dir()) {
            std::fs::remove_dir_all(folder).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn release_5427eaf() {
    a_restore_finds_the_announcements(&mut Sample::unpack("5427eaf", "one-node")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn release_5ba5ae0() {
    a_restore_finds_the_announcements(&mut Sample::unpack("5ba5ae0", "one-node")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn release_0fa0bb6() {
    a_restore_finds_the_announcements(&mut Sample::unpack("0fa0bb6", "one-node")).await;
}

/// The release has announced a call before a limit stopped it. A restored cluster cannot know that the call was not executed later.
async fn a_restore_finds_the_announcements(sample: &mut Sample) {
    restore(sample);
    let data = sample.path("data");
    let server = Server::dev(&data, &["--test-clock", "--test-keep-level"]);
    let dev = dev_json(&data);
    let client = Client::new(sample, &data, payouts::ORGANIZATION, text(&dev["mcp"][0]), text(&dev["admin"][0]));
    let stopped = list(&sample.recording["questions"]).iter().find(|it| it["kind"] == "limit_at_most").unwrap();
    assert_eq!(payouts::action_states(&client, &stopped["run"]).await, ["unknown"]);
    assert_ne!(open_item(&client, &stopped["run"]).await["id"], stopped["workItem"]);
    // The release has not tried this one.
    assert_eq!(payouts::action_states(&client, &sample.recording["actions"]["approved"]).await, ["open"]);
    stop(server);
}
