//! `quorate ready`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;

use crate::client::connection::http;
use crate::client::dev_file;
use crate::client::dev_file::DEFAULT_DATA;

const TIMEOUT: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_millis(200);

/// Check whether servers are ready for calls
///
/// Prints the reason for each that is not, and then exits with status 1. It needs no access token. `quorate dev` is ready once it
/// has published the examples and written dev.json.
#[derive(Args)]
pub struct Ready {
    /// Administration URLs of the servers, such as http://127.0.0.1:8081 (default: those of `quorate dev`)
    #[arg(value_name = "URL")]
    servers: Vec<String>,
    /// How long to wait until all are ready. Without a number, a minute
    #[arg(long, value_name = "SECONDS", default_value_t = 0, num_args = 0..=1, default_missing_value = "60")]
    wait: u64,
    /// PEM file with the authorities to trust for HTTPS, instead of those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Data folder of `quorate dev`
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA, conflicts_with = "servers")]
    data: PathBuf,
}

impl Ready {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let (http, start) = (http(self.ca_file.as_deref())?, Instant::now());
        let mut ready = BTreeSet::new();
        while let Err(error) = self.check_all(&http, &mut ready).await {
            if start.elapsed().as_secs() >= self.wait {
                return Err(error);
            }
            tokio::time::sleep(INTERVAL).await;
        }
        Ok(())
    }

    /// Skips the servers in `ready`, and adds to it.
    async fn check_all(&self, http: &reqwest::Client, ready: &mut BTreeSet<String>) -> anyhow::Result<()> {
        // Each time, since the file may still be that of an earlier start.
        let servers = if self.servers.is_empty() { dev_file::read(&self.data)?.admin } else { self.servers.clone() };
        for server in servers {
            if !ready.contains(&server) {
                check(http, &server).await.map_err(|reason| anyhow!("{server} is not ready: {reason}"))?;
                println!("{server} is ready");
                ready.insert(server);
            }
        }
        Ok(())
    }
}

/// The error is why the server is not ready.
async fn check(http: &reqwest::Client, server: &str) -> Result<(), String> {
    let url = format!("{}/readyz", server.trim_end_matches('/'));
    let response =
        http.get(url).timeout(TIMEOUT).send().await.map_err(|error| format!("{:#}", anyhow::Error::from(error)))?;
    if response.status().is_success() {
        return Ok(());
    }
    let status = response.status();
    let reason = response.text().await.unwrap_or_default();
    Err(if reason.is_empty() { status.to_string() } else { reason.trim().to_owned() })
}
