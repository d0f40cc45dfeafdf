//! Asks over HTTP which cluster runs at an address.

use std::error::Error as _;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use quorate_env::other_cluster::{AskCluster, CLUSTER_ID_PATH, ProbeResult};

use crate::http_client::{client, root_cause, uses_proxy};

const TIMEOUT: Duration = Duration::from_secs(3);
/// The length of the answer: a UUID and a line feed.
const ANSWER_BYTES: u64 = 37;

pub fn asker() -> AskCluster {
    Arc::new(|public_url| {
        Box::pin(async move {
            let url = format!("{}{CLUSTER_ID_PATH}", public_url.trim_end_matches('/'));
            match ask(&url).await {
                Ok(presence) => presence,
                Err(error) if is_refused(&error) && !error.url().is_none_or(uses_proxy) => ProbeResult::Nobody,
                Err(error) => ProbeResult::Unknown(root_cause(&error)),
            }
        })
    })
}

async fn ask(url: &str) -> reqwest::Result<ProbeResult> {
    let response = client(TIMEOUT)?.get(url).send().await?;
    let other_program = ProbeResult::Unknown(format!("status {}, without the id of a cluster", response.status()));
    if !response.status().is_success() || response.content_length() != Some(ANSWER_BYTES) {
        return Ok(other_program);
    }
    let id = response.text().await?.trim_end().to_owned();
    let is_id = id.chars().all(|character| character.is_ascii_hexdigit() || character == '-');
    Ok(if is_id { ProbeResult::Cluster(id) } else { other_program })
}

fn is_refused(error: &reqwest::Error) -> bool {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes
        .filter_map(|cause| cause.downcast_ref::<std::io::Error>())
        .any(|io| io.kind() == ErrorKind::ConnectionRefused)
}
