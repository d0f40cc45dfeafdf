//! `quorate dev`, which runs all nodes in one process.

use std::ffi::OsStr;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::Error;
use crate::readiness::POLL_INTERVAL;
use crate::server_process::ServerProcess;

/// With `--sample`, the server first builds a month of runs. A development build on a busy machine needs over a minute for that.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// A server on free ports that logs to `server.log` in `data`. Does not start it yet.
pub fn process(binary: &Path, data: &Path, options: &[&str]) -> ServerProcess {
    let mut command = vec![binary.as_os_str(), "dev".as_ref(), "--data".as_ref(), data.as_os_str()];
    command.extend(["--listen", "127.0.0.1:0"].iter().chain(options).map(OsStr::new));
    ServerProcess::new(command, data.join("server.log"))
}

/// Starts the server and blocks this thread until it serves. Returns its `dev.json`, which has its URLs and tokens.
pub fn start(process: &mut ServerProcess, data: &Path) -> Result<Value, Error> {
    let file = data.join("dev.json");
    std::fs::create_dir_all(data)?;
    if file.exists() {
        std::fs::remove_file(&file)?;
    }
    process.start()?;
    let start = Instant::now();
    loop {
        if let Some(site) = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok()) {
            return Ok(site);
        }
        process.check_running()?;
        if start.elapsed() > START_TIMEOUT {
            return Err(format!("the server has not written {} after {START_TIMEOUT:?}", file.display()).into());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
