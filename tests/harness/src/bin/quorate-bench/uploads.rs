//! Measures how many bytes a node writes for each uploaded byte.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::calls::call;
use quorate_load::client::http;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::json;

use super::Figures;

const MIB: u32 = 1 << 20;
const FILE_MIB: u32 = 3;
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// Compactions have ended if the node writes less than a MiB in this time.
const QUIET: Duration = Duration::from_secs(3);
const COMPACTIONS_TIMEOUT: Duration = Duration::from_mins(2);

/// Uploads random bytes, which cannot be compressed.
pub(super) async fn measure(binary: &Path, data: &Path, mib: u32, figures: &mut Figures) -> Result<(), Error> {
    let node = QuorateCluster::start_with(binary, data, 1, Testbed::shared(), &AGENTS_ONLY).await?;
    let agents = node.cli.agents(&http(1)?, &node.mcp_urls(), 1)?;
    let pid = node.nodes[0].process.pid().ok_or("the server is not running")?;
    let letter = |_| char::from(BASE64[usize::from(rand::random::<u8>() % 64)]);
    let content: String = (0..FILE_MIB * MIB / 3 * 4).map(letter).collect();
    let (files, before, start) = (mib.div_ceil(FILE_MIB), written_mib(pid)?, Instant::now());
    for _ in 0..files {
        let file =
            json!({"fileName": "f", "contentType": "text/plain", "contentBase64": content, "requestId": request_id()});
        call(&agents[0], "upload", file, &mut Vec::new()).await?;
    }
    let uploaded = f64::from(files * FILE_MIB);
    let per_s = uploaded / start.elapsed().as_secs_f64();
    let ratio = f64::from(written_after_compactions(pid).await? - before) / uploaded;
    println!("{uploaded} MiB uploaded at {per_s:.0} MiB/s: {ratio:.1} bytes written for each byte");
    figures.insert("uploaded_mib".to_owned(), json!(uploaded));
    figures.insert("upload_mib_per_s".to_owned(), json!(per_s));
    figures.insert("bytes_written_per_uploaded_byte".to_owned(), json!(ratio));
    Ok(())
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
