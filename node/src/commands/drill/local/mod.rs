//! The temporary cluster of `quorate cluster drill --local`.
//!
//! Three nodes run as child processes (`nodes`, `child`). The drill or its user breaks them and their links (`faults`, `links`). The browser and the drill's
//! administration calls use a small load balancer (`proxy`), so any node may be down.

mod child;
mod faults;
mod links;
mod nodes;
mod proxy;

use std::time::Duration;

use anyhow::bail;
use quorate_adapters::http_client::client_connecting_to;
use quorate_http::auth::dev::{DevIdentity, DevIssuer};
use tokio::time::{Instant, sleep};

use crate::dev::{ORGANIZATION, devfile};
pub(crate) use child::DrillChild;
pub(super) use faults::{COMMANDS, follow_input, run_script};
pub(super) use nodes::Nodes;
use proxy::Proxy;
use quorate_cli::client::connection::{Endpoints, Token};
use quorate_cli::client::dev_file::OPERATOR;
use quorate_cli::client::{Client, TIMEOUT};

const START_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Dropping it kills the nodes and deletes their data.
pub(super) struct LocalCluster {
    pub(super) proxy: Proxy,
    pub(super) nodes: Nodes,
}

impl LocalCluster {
    /// Returns when all nodes are ready.
    pub(super) async fn start() -> anyhow::Result<(Self, Endpoints)> {
        let mut nodes = Nodes::new()?;
        eprintln!("Starting three nodes in {}, which is deleted at the end.", nodes.folder.display());
        let issuer = DevIssuer::open(&nodes.folder)?;
        let token = devfile::token(&issuer, DevIdentity::Human(OPERATOR.to_owned()), ORGANIZATION, &[], true)?;
        let addresses = nodes.addresses();
        for (node, address) in (1..).zip(&addresses) {
            let process = nodes.restart(node).await?;
            eprintln!("  Node {node}  http://{}  process {process}", address.public);
        }
        let http = client_connecting_to("127.0.0.1", None, TIMEOUT)?;
        wait_until_ready(&mut nodes, &http).await?;
        let mcp = addresses.iter().map(|address| format!("http://{}/mcp", address.public)).collect();
        let proxy = Proxy::start(addresses, http.clone()).await?;
        eprintln!("\nWatch the leaders move: {}{}\n", proxy.url, proxy::PAGE);
        let admin =
            Client { base_url: format!("{}/admin/v1", proxy.url), token: Token::Fixed(token), json: false, http };
        Ok((Self { proxy, nodes }, Endpoints { admin, mcp, ca_file: None }))
    }
}

async fn wait_until_ready(nodes: &mut Nodes, http: &reqwest::Client) -> anyhow::Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    for (node, address) in (1..).zip(nodes.addresses()) {
        loop {
            nodes.check_for_crashes()?;
            let reason = match http.get(format!("http://{}/readyz", address.admin)).send().await {
                Ok(answer) if answer.status().is_success() => break,
                Ok(answer) => answer.text().await?,
                Err(error) => error.to_string(),
            };
            if Instant::now() > deadline {
                bail!("node {node} is not ready: {}; to use another disk, set TMPDIR", reason.trim());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
