use std::time::Duration;

use crate::endpoints::Endpoints;

const INTERVAL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Sends clients only to nodes whose `/readyz` answers 200. `nodes`: the administration URL and the MCP endpoint of each.
pub async fn balance(http: reqwest::Client, nodes: Vec<(String, String)>, endpoints: Endpoints) {
    loop {
        let mut ready = Vec::new();
        for (admin_url, mcp_url) in &nodes {
            let answer = http.get(format!("{admin_url}/readyz")).timeout(TIMEOUT).send().await;
            if answer.is_ok_and(|answer| answer.status().is_success()) {
                ready.push(mcp_url.clone());
            }
        }
        // If no node is ready, clients try the last ones again.
        if !ready.is_empty() {
            endpoints.set(ready);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
