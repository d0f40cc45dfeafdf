use std::time::Instant;

use crate::Error;
use crate::readiness::{POLL_INTERVAL, READY_TIMEOUT};
use crate::server_process::ServerProcess;

/// A cluster of local server processes that tests can kill and restart.
#[expect(async_fn_in_trait, reason = "these futures stay in their task, so they need not be Send")]
pub trait Cluster {
    fn size(&self) -> usize;

    fn process(&mut self, node: usize) -> &mut ServerProcess;

    /// The error says why the node is not ready.
    async fn check_ready(&self, node: usize) -> Result<(), Error>;

    /// The node that leads the most Raft groups.
    async fn busiest_leader(&self) -> Result<usize, Error>;

    async fn start(&mut self) -> Result<(), Error> {
        for node in 0..self.size() {
            self.process(node).start()?;
        }
        self.wait_until_ready().await
    }

    /// Waits for all nodes that were started.
    async fn wait_until_ready(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + READY_TIMEOUT;
        for node in 0..self.size() {
            if self.process(node).is_started() {
                self.wait_for_node(node, deadline).await?;
            }
        }
        Ok(())
    }

    async fn wait_for_node(&mut self, node: usize, deadline: Instant) -> Result<(), Error> {
        while let Err(why) = self.check_ready(node).await {
            self.process(node).check_running().map_err(|e| format!("node {node}: {e}"))?;
            if Instant::now() > deadline {
                return Err(format!("node {node} does not become ready: {why}").into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// The CPU time that all nodes have used so far.
    fn cpu_ms(&mut self) -> u64 {
        (0..self.size()).filter_map(|node| self.process(node).cpu_ms()).sum()
    }
}
