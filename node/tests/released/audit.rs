//! Records of runs and audit logs.

use std::path::Path;

use serde_json::Value;

use crate::answers::differences;
use crate::client::Client;
use crate::sample::{Sample, list, paths_in, text};
use crate::support::binary::run;

fn verify(file: &Path, more_arguments: &[&str]) {
    let (status, output, error) = run(&[&["audit", "verify", file.to_str().unwrap()], more_arguments].concat());
    assert_eq!(status, 0, "{}: {output}{error}", file.display());
}

/// The lines of an export, without the hashes and signatures that a new field would change. Only the tests waive a store.
fn content(export: &str) -> Value {
    let mut lines: Vec<Value> = export.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    lines.retain(|line| line["type"] != "signature" && line["what"] != "store_waived");
    for line in &mut lines {
        line["prev"].take();
    }
    lines.into()
}

/// The release's exports, if it had any, verify with its keys. New exports have the same content.
pub async fn exports_are_the_same(sample: &Sample, client: &Client) {
    let (folder, keys) = (sample.path("audit").join(&client.org), sample.path("audit-keys.pem"));
    if !folder.exists() {
        return;
    }
    for file in paths_in(&folder) {
        verify(&file, &["--key", keys.to_str().unwrap()]);
        let path = match file.file_stem().unwrap().to_str().unwrap() {
            "log" => "/audit".to_owned(),
            run => format!("/runs/{run}/record"),
        };
        let (old, new) = (std::fs::read_to_string(&file).unwrap(), client.get(&path).await);
        let found = differences(&path, &content(&old), &content(text(&new)));
        assert!(found.is_empty(), "{found:#?}");
    }
}

/// The record of each run verifies, and has each write that returned the run. The audit log has the start of the run.
pub async fn journals_have_all_writes(sample: &Sample, client: &Client) {
    let log = content(text(&client.get("/audit").await));
    for run in list(&client.recorded["runs"]) {
        let is_start = |line: &Value| line["run"] == *run && line["what"] == "started";
        assert!(list(&log).iter().any(is_start), "{run} is not in the audit log");
        let record = client.get(&format!("/runs/{}/record", text(run))).await;
        verify(&sample.folder.file("record.jsonl", text(&record)), &[]);
        let record = content(text(&record));
        for write in list(&client.recorded["writes"]).iter().filter(|w| w["answer"]["data"]["run"]["id"] == *run) {
            let id = &write["arguments"]["requestId"];
            assert!(list(&record).iter().any(|line| line["requestId"] == *id), "{id} is not in {record}");
        }
    }
}
