//! `quorate cluster wait`.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use quorate_model::admin::{ErrorBody, Gate, GateQuery};
use quorate_model::routes::{BASE_PATH, CheckClusterGate, Route};
use reqwest::StatusCode;

use crate::client::{Client, Connection, other_error, request};
use crate::output::print_error_body;

const INTERVAL: Duration = Duration::from_millis(500);
/// Time limit of a request. A node answers within a few seconds, even if others do not.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Wait until the cluster is stable, or until nodes can be stopped. Exits with status 0 only then
///
/// Stable means that all nodes are ready or drained, removed nodes have left, all groups have all their replicas, and the stores of the
/// backup work. The command prints what it waits for, and goes on while the server does not answer.
#[derive(Args)]
pub struct Wait {
    /// Wait until the cluster is stable with exactly this number of nodes. Use it after you have started new ones
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    nodes: Option<u16>,
    /// Wait until you can stop these nodes together, and even empty their data folders. Separate their numbers with commas
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    can_stop: Vec<u64>,
    /// How long to wait. 0: check once
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    timeout: u64,
    /// Ask /gatez at the administration URL in --server, which needs no token
    #[arg(long)]
    no_token: bool,
}

impl Wait {
    pub(super) async fn run(self, connection: &Connection) -> anyhow::Result<()> {
        let client = if self.no_token { connection.open_without_token()? } else { connection.open()? };
        let (start, mut printed) = (Instant::now(), Vec::new());
        loop {
            let gate = self.check(&client).await?;
            if gate.open {
                for warning in &gate.warnings {
                    eprintln!("warning: {warning}");
                }
                return client.print(&gate, |_| println!("{}", self.success_text()));
            }
            if start.elapsed() >= Duration::from_secs(self.timeout) {
                client.print(&gate, |_| {})?;
                bail!("still waiting after {} seconds: {}", self.timeout, gate.waiting_for.join("; "));
            }
            for reason in gate.waiting_for.iter().filter(|reason| !printed.contains(*reason)) {
                eprintln!("waiting: {reason}");
            }
            printed = gate.waiting_for;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// A server that is away or still starting counts as a closed gate. Other errors would not go away.
    async fn check(&self, client: &Client) -> anyhow::Result<Gate> {
        let can_stop = (!self.can_stop.is_empty()).then(|| self.stopped().join(","));
        let path = request(CheckClusterGate { query: GateQuery { nodes: self.nodes, can_stop } })?.path;
        let request = if self.no_token {
            let probe = path.replacen(CheckClusterGate::PATH, "/gatez", 1);
            client.http.get(format!("{}{probe}", client.base_url.trim_end_matches(BASE_PATH)))
        } else {
            client.http.get(format!("{}{path}", client.base_url)).bearer_auth(client.token.text(&client.http).await?)
        };
        let closed = |why: String| Gate { open: false, waiting_for: vec![why], warnings: Vec::new() };
        let answer = async {
            let response = request.timeout(REQUEST_TIMEOUT).send().await?;
            reqwest::Result::Ok((response.status(), response.text().await?))
        };
        let (status, text) = match answer.await {
            Ok(answer) => answer,
            Err(error) => return Ok(closed(format!("the server does not answer: {:#}", anyhow::Error::from(error)))),
        };
        if status.is_success() {
            return serde_json::from_str(&text).context("unexpected response; is this the administration address?");
        }
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            let unready = || closed(format!("the server returned {status}{}", other_error(status, &text)));
            return Ok(serde_json::from_str(&text).ok().filter(|gate: &Gate| !gate.open).unwrap_or_else(unready));
        }
        match serde_json::from_str::<ErrorBody>(&text) {
            Ok(error) => Err(print_error_body(&error, client.json)),
            Err(_) => bail!("the server returned {status}{}", other_error(status, &text)),
        }
    }

    fn stopped(&self) -> Vec<String> {
        self.can_stop.iter().map(u64::to_string).collect()
    }

    fn success_text(&self) -> String {
        match self.stopped().as_slice() {
            [] => "The cluster is stable.".to_owned(),
            [node] => format!("You can stop node {node}."),
            nodes => format!("You can stop the nodes {}.", nodes.join(", ")),
        }
    }
}
