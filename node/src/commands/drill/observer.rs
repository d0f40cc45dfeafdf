//! Watches the nodes and leaders during a drill, and moves the leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use quorate_cli::output::suggestion::suggest;
use quorate_cli::output::terminal::line;
use quorate_model::admin::{ClusterStatus, NodeStatus};
use quorate_model::routes;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::ledger::{EventKind, Recorder};
use super::target::Target;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const START_TIMEOUT: Duration = Duration::from_secs(2);
const SPREAD_TIMEOUT: Duration = Duration::from_secs(10);
const SPREAD_QUIET_TIME: Duration = Duration::from_secs(1);
/// Maximum number of groups that one event names.
const NAMED_MAX: usize = 6;

/// Returns the status if a drill may start. A leader that moves right now is no reason to refuse.
pub(super) async fn status_at_start(target: &Target, is_watching: bool) -> anyhow::Result<ClusterStatus> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let status = target.get(routes::ShowCluster {}).await?;
        match check_start(&status, is_watching) {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            checked => return checked.map(|()| status),
        }
    }
}

/// A new cluster first spreads its leaders over the nodes. That must not count as a failover.
pub(super) async fn wait_for_spread_leaders(target: &Target) {
    let is_spread = |status: &ClusterStatus| is_healthy(status) && status.nodes.iter().all(|node| node.leads > 0);
    let quiet = async {
        loop {
            let before = status_when(target, is_spread).await;
            sleep(SPREAD_QUIET_TIME).await;
            if changes(&before, &status_when(target, is_spread).await).is_empty() {
                return;
            }
        }
    };
    // A drill also works with uneven leaders.
    timeout(SPREAD_TIMEOUT, quiet).await.unwrap_or_default();
}

/// A drill must not add a failure to a cluster that has one already.
fn check_start(status: &ClusterStatus, is_watching: bool) -> anyhow::Result<()> {
    let leaderless = status.groups.iter().filter(|group| group.leader.is_none()).count();
    ensure!(
        leaderless == 0,
        "{leaderless} groups have no leader, so the drill does not start; see quorate cluster status"
    );
    if is_watching {
        return Ok(());
    }
    ensure!(status.nodes.len() > 1, "a single node has no other node to lead; add --watch, and restart it yourself");
    if let Some(node) = status.nodes.iter().find(|node| node.state != "ready" || node.removed) {
        let state = state_text(node);
        bail!("node {} is {state}, so the drill drains no node; see quorate cluster status, or add --watch", node.node);
    }
    Ok(())
}

/// Records the changes since `last` until `stop`.
pub(super) async fn watch(target: &Target, recorder: &Recorder, mut last: ClusterStatus, stop: &CancellationToken) {
    let mut is_available = true;
    let poll = async {
        loop {
            sleep(POLL_INTERVAL).await;
            let answer = target.get(routes::ShowCluster {}).await;
            let answered_before = std::mem::replace(&mut is_available, answer.is_ok());
            match answer {
                Ok(status) => {
                    for (kind, text) in changes(&last, &status) {
                        recorder.add_event(kind, text);
                    }
                    last = status;
                }
                Err(error) if answered_before => {
                    recorder.add_event(EventKind::Node, format!("The status is not available: {error}"));
                }
                Err(_) => {}
            }
        }
    };
    tokio::select! {
        () = poll => {}
        () = stop.cancelled() => {}
    }
}

fn state_text(node: &NodeStatus) -> String {
    if node.removed { "being removed".to_owned() } else { line(&node.state).replace('_', " ") }
}

fn state_event(node: &NodeStatus, answered_by: u64) -> (EventKind, String) {
    let reason = node.reason.as_deref().filter(|_| node.state == "not_ready");
    let reason = reason.map_or_else(String::new, |reason| format!(": {}", line(reason).trim_end_matches('.')));
    // Only the link between these two may be broken.
    let is_unreachable = node.state == "unreachable" && !node.removed;
    let seen_from = if is_unreachable { format!(" from node {answered_by}") } else { String::new() };
    (EventKind::Node, format!("Node {} is {}{seen_from}{reason}.", node.node, state_text(node)))
}

fn changes(before: &ClusterStatus, after: &ClusterStatus) -> Vec<(EventKind, String)> {
    let states = |status: &ClusterStatus| -> BTreeMap<u64, String> {
        status.nodes.iter().map(|node| (node.node, state_text(node))).collect()
    };
    let (old, new) = (states(before), states(after));
    let changed = after.nodes.iter().filter(|node| old.get(&node.node) != new.get(&node.node));
    let mut events: Vec<_> = changed.map(|node| state_event(node, after.answered_by)).collect();
    let gone = old.keys().filter(|node| !new.contains_key(node));
    events.extend(gone.map(|node| (EventKind::Node, format!("Node {node} has left the cluster."))));

    let leaders: BTreeMap<_, _> = before.groups.iter().map(|group| (&group.group, group.leader)).collect();
    let mut gained: BTreeMap<Option<u64>, Vec<String>> = BTreeMap::new();
    for group in after.groups.iter().filter(|group| leaders.get(&group.group) != Some(&group.leader)) {
        let name = group.group.parse::<u16>().map_or_else(|_| "the catalog".to_owned(), |n| format!("shard {n}"));
        gained.entry(group.leader).or_default().push(name);
    }
    for (leader, mut groups) in gained {
        let more = groups.len().saturating_sub(NAMED_MAX);
        groups.truncate(NAMED_MAX);
        groups.extend((more > 0).then(|| format!("{more} more")));
        let who = leader.map_or_else(|| "No node".to_owned(), |node| format!("Node {node}"));
        events.push((EventKind::Leader, format!("{who} leads {}.", groups.join(", "))));
    }
    events
}

/// Drains and resumes one node after another within `duration`. A node is resumed even after `stop`. Returns what went wrong.
pub(super) async fn move_leaders(
    target: &Target,
    recorder: &Recorder,
    duration: Duration,
    wait: Duration,
    stop: &CancellationToken,
) -> Vec<String> {
    let Some(status) = stop.run_until_cancelled(status_when(target, is_healthy)).await else { return Vec::new() };
    // The first node leads the most, in case the time is too short for all.
    let mut nodes = status.nodes;
    nodes.sort_by_key(|node| std::cmp::Reverse(node.leads));
    let pause = duration / u32::try_from(2 * nodes.len() + 3).unwrap_or(u32::MAX);
    for node in nodes.iter().map(|node| node.node) {
        let turn = async {
            sleep(pause).await;
            status_when(target, is_healthy).await;
        };
        if stop.run_until_cancelled(turn).await.is_none() {
            break;
        }
        recorder.add_event(EventKind::Action, format!("The drill drains node {node}."));
        let mut problems = Vec::new();
        if let Err(error) = target.change(routes::DrainNode { node }, wait).await {
            problems.push(format!("The drill could not drain node {node} ({error}), and has moved no more leaders."));
        } else {
            let leads_nothing =
                |status: &ClusterStatus| status.nodes.iter().all(|other| other.node != node || other.leads == 0);
            stop.run_until_cancelled(async { tokio::join!(sleep(pause), status_when(target, leads_nothing)) }).await;
        }
        recorder.add_event(EventKind::Action, format!("The drill resumes node {node}."));
        if let Err(error) = target.change(routes::ResumeNode { node }, wait).await {
            let resume = suggest(format!("cluster resume {node}"));
            problems.push(format!("Node {node} may still be drained ({error}). Run: {resume}"));
        }
        if !problems.is_empty() {
            return problems;
        }
    }
    Vec::new()
}

pub(super) fn is_healthy(status: &ClusterStatus) -> bool {
    check_start(status, false).is_ok()
}

pub(super) async fn status_when(target: &Target, condition: impl Fn(&ClusterStatus) -> bool) -> ClusterStatus {
    loop {
        match target.get(routes::ShowCluster {}).await {
            Ok(status) if condition(&status) => return status,
            Ok(_) | Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}
