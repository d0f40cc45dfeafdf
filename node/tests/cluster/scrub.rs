//! The bytes of an erased run leave the data folders of a quiet cluster.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::remove::command_of;
use super::*;

/// One word in lower case, as the search index stores it.
const CANARY: &str = "canary7f3a9c1e5b";
pub(super) const PROCESS: &str = "---\nname: note\ndescription: d\ninputs: {text: string}\nsteps:\n  \
    - { id: a, agent: Work., output: {text: string}, evidence: [file], next: z }\n  - { id: z, finish: ok }\n---\n";

/// The store compresses nothing. Keys can share their first bytes with the previous key, so the end of the text is enough.
fn files_with(folder: &Path, text: &str) -> Vec<PathBuf> {
    let (mut found, end) = (Vec::new(), &text.as_bytes()[6..]);
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files_with(&path, text));
        } else if std::fs::read(&path).is_ok_and(|bytes| bytes.windows(end.len()).any(|part| part == end)) {
            found.push(path);
        }
    }
    found
}

/// Has the text in its input, output, summary and file.
async fn finished_run(cluster: &Cluster, text: &str, request: &str) -> String {
    run_with_file(cluster, text, request, &STANDARD.encode(text)).await
}

pub(super) async fn run_with_file(cluster: &Cluster, text: &str, request: &str, base64: &str) -> String {
    let call = async |tool: &str, mut arguments: serde_json::Value| {
        arguments["requestId"] = json!(format!("{request}-{tool}"));
        let answer = cluster.tool(0, tool, arguments).await;
        assert_eq!(answer["ok"], true, "{answer}");
        answer["data"].clone()
    };
    let run = call("start_run", json!({ "process": "note", "inputs": { "text": text } })).await["run"]["id"].clone();
    let token = call("claim", json!({ "runId": run, "stepId": "a" })).await["token"].clone();
    let file = json!({ "fileName": text, "contentType": "text/plain", "contentBase64": base64 });
    let evidence = json!([{ "kind": "file", "ref": call("upload", file).await["id"] }]);
    call("submit", json!({ "token": token, "output": { "text": text }, "summary": text, "evidence": evidence })).await;
    run.as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_run_is_in_no_file_of_any_node() {
    const KEPT: &str = "keptrun2d8e4f6a0c";
    let mut cluster = Cluster::new(3);
    for index in 0..3 {
        cluster.set(index, "watch.scrub_every_s", &json!(2));
        let url = format!("file://{}/backup", cluster.folder.0.display());
        cluster.set(index, "backup", &json!({ "url": url, "interval_s": 1 }));
    }
    cluster.start_first(3).await;
    cluster.admin(0, "POST", "/drafts", PROCESS).await;
    cluster.admin(0, "POST", "/processes/note/publish", "{}").await;
    let (erased, kept) = (finished_run(&cluster, CANARY, "one").await, finished_run(&cluster, KEPT, "two").await);
    // After a restart, one node has the run in table files. It is away during the erasure.
    cluster.stop(2);
    cluster.start(2);
    cluster.wait_until_ready(2).await;
    cluster.stop(2);
    let folders = [0, 1, 2].map(|index| cluster.folder.0.join(format!("node-{index}")));
    assert!(folders.iter().all(|folder| !files_with(folder, CANARY).is_empty()));

    let (status, output) = command_of(&cluster, 0, "runs", &["erase", &erased, "--reason", "Asked", "--yes"]);
    assert_eq!(status, 0, "{output}");
    for (index, folder) in folders.iter().enumerate() {
        if index == 2 {
            cluster.start(2);
        }
        let start = Instant::now();
        // A file can move while the folder is read.
        while let Some(found) = [(); 2].map(|()| files_with(folder, CANARY)).concat().first() {
            assert!(start.elapsed() < TIMEOUT, "{} still has the run: {}", found.display(), cluster.log(index));
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }
    for (index, folder) in folders.iter().enumerate() {
        cluster.assert_has_run(index, &kept).await;
        cluster.kill(index);
        assert_eq!(files_with(folder, CANARY), Vec::<PathBuf>::new());
        assert!(!files_with(folder, KEPT).is_empty());
        cluster.start(index);
        cluster.wait_until_ready(index).await;
    }
}
