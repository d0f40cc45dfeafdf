//! A disk without free space.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::*;

const MIB: u64 = 1 << 20;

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
        let filler = std::fs::File::create(self.filler()).unwrap();
        let stats = rustix::fs::statvfs(&self.0).unwrap();
        let length = (stats.f_bavail * stats.f_frsize).saturating_sub(free_bytes);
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
        cluster.set(index, "watch.disk_free_bytes_min", &json!(32 * MIB));
    }
    cluster.start_first(3).await;
    let first = cluster.start_run(0, "one").await;

    // With little space, the node transfers its leadership. It still accepts calls.
    disk.fill(20 * MIB);
    let readiness = cluster.wait_for_readiness(0, &["its disk has"]).await;
    assert!(readiness.contains("MiB left, less than the required 32 MiB"), "{readiness}");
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
    cluster.start(0);
    let readiness = cluster.wait_for_readiness(0, &["waiting for disk space"]).await;
    assert!(readiness.contains("16 MiB are required"), "{readiness}");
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

/// The number of groups that the node with the full disk leads.
async fn led_by_full_node(cluster: &Cluster) -> u64 {
    let status = cluster.status(1).await;
    let is_full = |node: &&serde_json::Value| node["diskFreeBytes"].as_u64().is_some_and(|free| free <= 20 * MIB);
    let full: Vec<_> = status["nodes"].as_array().unwrap().iter().filter(is_full).collect();
    assert!(
        full.len() == 1 && full[0]["reason"].as_str().is_some_and(|reason| reason.contains("MiB left")),
        "{status}"
    );
    full[0]["leads"].as_u64().unwrap()
}
