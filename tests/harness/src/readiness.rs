//! What a node answers at `/readyz`.

use std::time::{Duration, Instant};

use crate::Error;

pub(crate) const READY_TIMEOUT: Duration = Duration::from_mins(1);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub struct Readiness {
    pub is_ready: bool,
    /// Why the node is not ready, or `ready` and its warnings.
    pub text: String,
}

impl Readiness {
    pub async fn get(http: &reqwest::Client, admin_url: &str) -> Result<Self, Error> {
        let response = http.get(format!("{admin_url}/readyz")).timeout(Duration::from_secs(5)).send().await?;
        Ok(Self { is_ready: response.status().is_success(), text: response.text().await? })
    }

    /// Asks until the answer is the expected one. Leaves no connection open.
    pub async fn wait_for(admin_url: &str, is_expected: impl Fn(&Self) -> bool) -> Result<Self, Error> {
        let (http, start) = (crate::client::http(0)?, Instant::now());
        loop {
            match Self::get(&http, admin_url).await {
                Ok(answer) if is_expected(&answer) => return Ok(answer),
                last if start.elapsed() > READY_TIMEOUT => {
                    return Err(format!("after {READY_TIMEOUT:?}, {admin_url}/readyz still gives {last:?}").into());
                }
                _ => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }
}
