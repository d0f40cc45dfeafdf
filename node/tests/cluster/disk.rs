//! A disk without free space.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::remove::command_of;
use super::*;

const MIB: u64 = 1 << 20;
/// Far above the space that a test leaves, since the store frees some of its own at any time.
const REQUIRED_FREE: u64 = 64 * MIB;

/// A small file system in memory.
struct Disk(PathBuf);

impl Disk {
    /// `None` without the right to mount.
    fn mount(folder: &Path, size_mib: u64) -> Option<Self> {
        std::fs::create_dir_all(folder).unwrap();
        let size = format!("size={size_mib}m");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(folder).output();
        mounted.is_ok_and(|output| output.status.success()).then(|| Self(folder.to_owned()))
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }

    /// Fills the disk except for some bytes.
    fn fill(&self, free_bytes: u64) {
        let filler = std::fs::File::options().create(true).truncate(false).write(true).open(self.filler()).unwrap();
        let stats = rustix::fs::statvfs(&self.0).unwrap();
        let length = (filler.metadata().unwrap().len() + stats.f_bavail * stats.f_frsize).saturating_sub(free_bytes);
        filler.set_len(length).unwrap();
        rustix::fs::fallocate(&filler, rustix::fs::FallocateFlags::empty(), 0, length).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        drop(Command::new("umount").args(["-l"]).arg(&self.0).status());
    }
}

/// Calls to the other nodes succeed all the time. The node recovers without help once there is space.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_stops_only_its_node() {
    let mut cluster = Cluster::new(3);
    let Some(disk) = Disk::mount(&cluster.folder.0.join("node-0"), 256) else {
        eprintln!("skipped: cannot mount a file system (requires root or CAP_SYS_ADMIN)");
        return;
    };
    for index in 0..3 {
        cluster.set(index, "watch.disk_free_bytes_min", &json!(REQUIRED_FREE));
    }
    cluster.start_first(3).await;
    let first = cluster.start_run(0, "one").await;

    // With little space, the node transfers its leadership. It still accepts calls.
    disk.fill(20 * MIB);
    let readiness = cluster.wait_for_readiness(0, &["its disk has"]).await;
    assert!(readiness.contains("MiB left, less than the required 64 MiB"), "{readiness}");
    let start = Instant::now();
    while led_by_full_node(&cluster).await > 0 {
        assert!(start.elapsed() < TIMEOUT, "the node still leads: {}", cluster.log(0));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    cluster.start_run(0, "two").await;

    // Without any space, its store fails after a few more writes, and the process exits.
    disk.fill(0);
    let mut node = cluster.take(0);
    let mut calls = 0;
    let exited = tokio::task::spawn_blocking(move || (node.wait_for_exit(), node.log()));
    while !exited.is_finished() {
        let index = 1 + calls % 2;
        cluster.start_run(index, &format!("full-{calls}")).await;
        let upload = json!({
            "fileName": "f", "contentType": "text/plain", "contentBase64": "A".repeat(2 << 20), "requestId": format!("file-{calls}"),
        });
        let uploaded = cluster.tool(index, "upload", upload).await;
        assert!(uploaded["data"]["id"].is_string(), "{uploaded}");
        calls += 1;
    }
    let (status, log) = exited.await.unwrap();
    assert_eq!(status, Some(1), "{log}");
    assert!(log.contains("the store failed; restart the node:") && log.contains("No space left on device"), "{log}");

    // After a restart, the node waits for space.
    disk.fill(0);
    cluster.start(0);
    let readiness = cluster.wait_for_readiness(0, &["waiting for disk space"]).await;
    assert!(readiness.contains("32 MiB are required"), "{readiness}");
    std::fs::remove_file(disk.filler()).unwrap();
    cluster.wait_until_ready(0).await;
    cluster.assert_has_run(0, &first).await;
    cluster.start_run(0, "three").await;
    // The cluster can lose another node now.
    cluster.kill(1);
    cluster.start_run(0, "four").await;
    cluster.kill(0);
    cluster.kill(2);
}

/// The files of the store that contain a text. `grep` is much faster than a test without optimization.
fn files_with(disk: &Disk, text: &str) -> String {
    let found = Command::new("grep").args(["-rlsF", text]).arg(disk.0.join("store")).output().unwrap();
    String::from_utf8(found.stdout).unwrap()
}

/// The uploads are larger than the free space, so they cannot be rewritten at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_on_a_mostly_full_disk_stops_no_writes() {
    use base64::Engine as _;

    const SIZE_MIB: u64 = 700;
    let mut cluster = Cluster::new(1);
    let Some(disk) = Disk::mount(&cluster.folder.0.join("node-0"), SIZE_MIB) else {
        eprintln!("skipped: cannot mount a file system (requires root or CAP_SYS_ADMIN)");
        return;
    };
    cluster.set(0, "watch", &json!({ "disk_free_bytes_min": 16 * MIB, "scrub_every_s": 1 }));
    cluster.start_first(1).await;
    cluster.admin(0, "POST", "/drafts", super::scrub::PROCESS).await;
    cluster.admin(0, "POST", "/processes/note/publish", "{}").await;
    let content = "AAAA".repeat(2 << 20);
    for number in 0..26 {
        let upload = json!({
            "fileName": "f", "contentType": "text/plain", "contentBase64": content, "requestId": format!("file-{number}"),
        });
        assert_eq!(cluster.tool(0, "upload", upload).await["ok"], true);
    }
    let mut runs = Vec::new();
    for text in ["first5d1c9e7b3a", "second8f2a6c4e0d"] {
        // Large enough for a blob file.
        let file = base64::engine::general_purpose::STANDARD.encode(text.repeat(10_000));
        runs.push((super::scrub::run_with_file(&cluster, text, text, &file).await, text));
    }
    let mut writes = 0;
    let mut write_until = async |cluster: &Cluster, done: &dyn Fn(&str) -> bool| {
        let start = Instant::now();
        while !done(&cluster.readiness(0).await) {
            assert!(start.elapsed() < 2 * TIMEOUT, "{}", cluster.log(0));
            writes += 1;
            cluster.start_run(0, &format!("write-{writes}")).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let erase = |run: &str| assert_eq!(command_of(&cluster, 0, "runs", &["erase", run, "--reason", "r", "--yes"]).0, 0);
    let is_gone = |text: &str| files_with(&disk, text).is_empty();
    let scrubs = || cluster.log(0).matches("scrubbed deleted data").count();
    // This also removes the log, which would give the next scrub more space.
    erase(&runs[0].0);
    write_until(&cluster, &|_| scrubs() > 0 && is_gone(runs[0].1)).await;

    disk.fill(40 * MIB);
    erase(&runs[1].0);
    write_until(&cluster, &|readiness| readiness.contains("MiB left, and rewriting the files needs")).await;
    assert!(!is_gone(runs[1].1) && cluster.status(0).await["problems"].to_string().contains("deleted data are still"));

    disk.fill(SIZE_MIB / 5 * MIB);
    // An erasure takes several log entries. A scrub that began before the last of them ends the warning too, and another one follows.
    write_until(&cluster, &|readiness| readiness == "ready\n" && is_gone(runs[1].1)).await;

    // A crash during a compaction leaves a file that takes the rest of the disk.
    cluster.kill(0);
    disk.fill(0);
    std::fs::rename(disk.filler(), disk.0.join("store/999999.blob")).unwrap();
    cluster.start(0);
    cluster.wait_until_ready(0).await;
    cluster.start_run(0, "after").await;
    cluster.kill(0);
}

/// The number of groups that the node with the full disk leads.
async fn led_by_full_node(cluster: &Cluster) -> u64 {
    let has_answered = |node: &serde_json::Value| node["state"] != "unreachable";
    let status =
        cluster.wait_for_status(1, |status| status["nodes"].as_array().unwrap().iter().all(has_answered)).await;
    let is_full = |node: &&serde_json::Value| node["diskFreeBytes"].as_u64().is_some_and(|free| free < REQUIRED_FREE);
    let full: Vec<_> = status["nodes"].as_array().unwrap().iter().filter(is_full).collect();
    assert!(
        full.len() == 1 && full[0]["reason"].as_str().is_some_and(|reason| reason.contains("MiB left")),
        "{status}"
    );
    full[0]["leads"].as_u64().unwrap()
}
