//! Checks the servers against the outcomes that they reported to clients. Each violation is one line.

mod outcomes;
mod runs;

use std::time::{Duration, Instant};

use futures_util::stream::{self, StreamExt};

use crate::client::{Client, Outcome};
use crate::history::Write;

const REPLAY_TIMEOUT: Duration = Duration::from_secs(20);
const CONCURRENT_CALLS: usize = 32;
/// Stops a check early: a server that no longer answers would fail every call, each after its time-out.
const MAX_VIOLATIONS: usize = 20;

/// Returns all violations. `clients` is indexed by `Write::actor`.
pub async fn check(writes: &[Write], clients: &[Client], nodes: usize) -> Vec<String> {
    check_restored(writes, &[], clients, nodes).await
}

/// The same after a restore, which may or may not have the `later` writes.
pub async fn check_restored(writes: &[Write], later: &[Write], clients: &[Client], nodes: usize) -> Vec<String> {
    let mut violations = outcomes::check(writes);
    violations.extend(check_replays(writes, clients).await);
    for node in 0..nodes {
        let found = runs::check(writes, later, &clients[0].pinned_to(node)).await;
        violations.extend(found.into_iter().map(|violation| format!("at node {node}: {violation}")));
    }
    violations
}

/// Repeats every acknowledged write at another node: the answer must be the original one (IDEM-ORIGINAL).
async fn check_replays(writes: &[Write], clients: &[Client]) -> Vec<String> {
    let acknowledged = writes.iter().filter_map(|write| Some((write, write.acknowledged()?)));
    concurrently(acknowledged.map(async |(write, data)| {
        let client = clients[write.actor].starting_at(write.node + 1);
        let sent_at = Instant::now();
        let give_up = || sent_at.elapsed() > REPLAY_TIMEOUT;
        let (replay, _) = client.call_with_retries(write.tool, &write.arguments, give_up).await;
        if matches!(&replay, Outcome::Done(replayed) if replayed == data) {
            return Vec::new();
        }
        vec![format!("replay differs: {} {}: {replay:?}", write.tool, write.request_id())]
    }))
    .await
}

async fn concurrently(checks: impl Iterator<Item: Future<Output = Vec<String>>>) -> Vec<String> {
    let violations = stream::iter(checks).buffer_unordered(CONCURRENT_CALLS).flat_map(stream::iter);
    violations.take(MAX_VIOLATIONS).collect().await
}
