//! Measures uploads on one node and on three, and how fast a node that has missed them catches up.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::calls::call;
use quorate_load::client::http;
use quorate_load::cluster::Cluster as _;
use quorate_load::cluster_status::list;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::Figures;

const MIB: u32 = 1 << 20;
const FILE_MIB: u32 = 3;
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// Compactions have ended if the node writes less than a MiB in this time.
const QUIET: Duration = Duration::from_secs(3);
const COMPACTIONS_TIMEOUT: Duration = Duration::from_mins(2);
/// The most that three nodes get, and that one of them misses afterwards.
const CLUSTER_MIB_MAX: u32 = 600;
const CATCH_UP_TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn measure(binary: &Path, data: &Path, mib: u32, figures: &mut Figures) -> Result<(), Error> {
    one_node(binary, &data.join("one"), mib, figures).await?;
    let mut cluster =
        QuorateCluster::start_with(binary, &data.join("three"), 3, Testbed::shared(), &AGENTS_ONLY).await?;
    // First, so that the snapshots contain only what the node has missed.
    catch_up(&mut cluster, mib.min(CLUSTER_MIB_MAX), figures).await?;
    cluster.wait_until_ready().await?;
    upload(&mut cluster, mib.min(CLUSTER_MIB_MAX)).await?.report("Uploads on 3 nodes", "cluster_upload", figures);
    Ok(())
}

struct Transfer {
    mib: f64,
    seconds: f64,
    /// Of all nodes.
    cpu: Duration,
}

impl Transfer {
    fn report(&self, title: &str, key: &str, figures: &mut Figures) {
        let Self { mib, seconds, cpu } = self;
        let per_s = mib / seconds;
        let cpu_ms = cpu.as_secs_f64() * 1000.0 / mib;
        println!("{title}: {mib} MiB in {seconds:.1} s, {per_s:.0} MiB/s, {cpu_ms:.1} ms of CPU time for each MiB");
        figures.insert(format!("{key}_mib_per_s"), json!(per_s));
        figures.insert(format!("{key}_cpu_ms_per_mib"), json!(cpu_ms));
    }
}

async fn one_node(binary: &Path, data: &Path, mib: u32, figures: &mut Figures) -> Result<(), Error> {
    let mut node = QuorateCluster::start_with(binary, data, 1, Testbed::shared(), &AGENTS_ONLY).await?;
    let pid = node.nodes[0].process.pid().ok_or("the server is not running")?;
    let before = written_mib(pid)?;
    let uploaded = upload(&mut node, mib).await?;
    uploaded.report("Uploads on 1 node", "upload", figures);
    let ratio = f64::from(written_after_compactions(pid).await? - before) / uploaded.mib;
    println!("{ratio:.1} bytes written for each byte");
    figures.insert("uploaded_mib".to_owned(), json!(uploaded.mib));
    figures.insert("bytes_written_per_uploaded_byte".to_owned(), json!(ratio));
    Ok(())
}

/// One client sends random bytes, which cannot be compressed, to the first node.
async fn upload(cluster: &mut QuorateCluster, mib: u32) -> Result<Transfer, Error> {
    let agents = cluster.cli.agents(&http(1)?, &cluster.mcp_urls()[..1], 1)?;
    let letter = |_| char::from(BASE64[usize::from(rand::random::<u8>() % 64)]);
    let content: String = (0..FILE_MIB * MIB / 3 * 4).map(letter).collect();
    let files = mib.div_ceil(FILE_MIB);
    let cpu_before = cluster.cpu_ms();
    let start = Instant::now();
    for _ in 0..files {
        let file =
            json!({"fileName": "f", "contentType": "text/plain", "contentBase64": content, "requestId": request_id()});
        call(&agents[0], "upload", file, &mut Vec::new()).await?;
    }
    let cpu = Duration::from_millis(cluster.cpu_ms().saturating_sub(cpu_before));
    Ok(Transfer { mib: f64::from(files * FILE_MIB), seconds: start.elapsed().as_secs_f64(), cpu })
}

/// Measures from the start of a node that has missed uploads until it has applied them.
async fn catch_up(cluster: &mut QuorateCluster, mib: u32, figures: &mut Figures) -> Result<(), Error> {
    cluster.process(2).terminate().await?;
    cluster.wait_until_ready().await?;
    let missed = upload(cluster, mib).await?;
    let status = cluster.status(0).await?;
    let targets: Vec<_> = list(&status["groups"]).iter().map(|group| applied(group).max().unwrap_or(0)).collect();
    let cpu_before = cluster.cpu_ms();
    let start = Instant::now();
    cluster.process(2).start()?;
    while start.elapsed() < CATCH_UP_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
        cluster.process(2).check_running()?;
        let status = cluster.status(0).await?;
        let mut groups = targets.iter().enumerate();
        if groups.all(|(n, target)| applied(&status["groups"][n]).filter(|index| index >= target).count() == 3) {
            let cpu = Duration::from_millis(cluster.cpu_ms().saturating_sub(cpu_before));
            let transfer = Transfer { mib: missed.mib, seconds: start.elapsed().as_secs_f64(), cpu };
            transfer.report("Catch-up of a node", "catch_up", figures);
            return Ok(());
        }
    }
    Err("the node does not catch up".into())
}

/// The last applied index of each replica that answers.
fn applied(group: &Value) -> impl Iterator<Item = u64> {
    list(&group["replicas"]).iter().filter_map(|replica| replica["applied"].as_u64())
}

async fn written_after_compactions(pid: u32) -> Result<u32, Error> {
    let start = Instant::now();
    while start.elapsed() < COMPACTIONS_TIMEOUT {
        let before = written_mib(pid)?;
        tokio::time::sleep(QUIET).await;
        if written_mib(pid)? == before {
            return Ok(before);
        }
    }
    Err("the server does not stop writing".into())
}

/// All that the process has passed to `write`, on any file system. Its responses are a small part of it.
fn written_mib(pid: u32) -> Result<u32, Error> {
    let counters = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    let bytes = counters.lines().find_map(|line| line.strip_prefix("wchar: ")).ok_or("no wchar in /proc/PID/io")?;
    Ok(u32::try_from(bytes.parse::<u64>()? / u64::from(MIB))?)
}
