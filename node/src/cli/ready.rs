//! `quorate ready`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;

use super::connection::http;

const TIMEOUT: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_millis(200);

/// Check whether servers are ready for calls
///
/// Prints the reason for each that is not, and then exits with status 1. It needs no access token.
#[derive(Args)]
pub(super) struct Ready {
    /// Administration URLs of the servers, such as http://127.0.0.1:8081
    #[arg(required = true, value_name = "URL")]
    servers: Vec<String>,
    /// How long to wait until all are ready
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    wait: u64,
    /// PEM file with the authorities to trust for HTTPS, instead of those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

impl Ready {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let (http, deadline) = (http(self.ca_file.as_deref())?, Instant::now() + Duration::from_secs(self.wait));
        for server in &self.servers {
            while let Err(reason) = check(&http, server).await {
                anyhow::ensure!(Instant::now() < deadline, "{server} is not ready: {reason}");
                tokio::time::sleep(INTERVAL).await;
            }
            println!("{server} is ready");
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
