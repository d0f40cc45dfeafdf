//! Whenever an approved action waits for a minute, the status names the reason. After the repair, all is paid.
//!
//! The watcher reads runs and the status as people do. It knows only the bank's ledger besides.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::admin::BlockerStatus;
use serde_json::{Value, json};

use super::histories;
use crate::clients::call::Call;
use crate::clients::payments::TREASURER;
use crate::dice::dice;
use crate::ports::troubles::TROUBLE;
use crate::report;
use crate::shared::Shared;
use crate::succession::cluster::Cluster;
use crate::world::elapsed;

const MINUTE: Duration = Duration::from_mins(1);
/// A throttled store works now and then, so the status can be clean for a moment.
const FLICKER: Duration = Duration::from_secs(15);
const PATIENCE: Duration = Duration::from_secs(2);
/// Each round reads only the oldest open runs.
const WATCHED: usize = 3;

/// The runs that may be open in the cluster that people use, the oldest first.
static OPEN: Shared<Vec<&str>> = Shared::new(Vec::new());
/// Since when an action waits, by cluster and run.
static WAITS: Shared<BTreeMap<(usize, &str), Duration>> = Shared::new(BTreeMap::new());
/// When the status last named a reason.
static EXPLAINED: Shared<Duration> = Shared::new(Duration::ZERO);

pub fn watch(run: &'static str) {
    OPEN.with(|open| open.extend((!open.contains(&run)).then_some(run)));
}

/// One round of the watcher.
pub async fn check(cluster: &Cluster) -> Option<()> {
    let (run, since) = longest_wait(cluster).await?;
    let blockers = cluster.blockers().await.ok()?;
    let now = elapsed();
    for blocker in blockers.iter().filter(|blocker| explains(blocker)) {
        report::count("reason", &blocker.reason);
        EXPLAINED.set(now);
    }
    if now >= since + MINUTE {
        // After a repair, the action still waits for its next try.
        let is_lasting = TROUBLE.get().is_some_and(|trouble| now >= trouble.since + MINUTE);
        let is_explained = now < EXPLAINED.get() + if is_lasting { FLICKER } else { MINUTE };
        require!(is_explained, "{run} waits since {since:.3?}, and cluster {} reports {blockers:?}", cluster.number);
        report::count("event", "ExplainedWait");
    }
    Some(())
}

fn explains(blocker: &BlockerStatus) -> bool {
    blocker.reason != "store_waived" && (blocker.store.is_none() || blocker.error.is_some())
}

async fn longest_wait(cluster: &Cluster) -> Option<(&'static str, Duration)> {
    let mut watched = Vec::new();
    for run in OPEN.get() {
        let since = WAITS.with(|waits| waits.remove(&(cluster.number, run))).unwrap_or_else(elapsed);
        let node = dice().any(&cluster.nodes())?;
        let answer = Call::read(TREASURER, "get_run", json!({ "runId": run })).attempt_at(&node, PATIENCE).await?;
        match &answer.result {
            Ok(view) if view["run"]["ended"].is_null() => {
                let wait = is_due(view).then_some(since);
                WAITS.with(|waits| waits.extend(wait.map(|since| ((cluster.number, run), since))));
                watched.push(wait.map(|since| (run, since)));
            }
            ended_or_lost => {
                if let Ok(view) = ended_or_lost {
                    require!(
                        is_paid(view) || view["run"]["state"] == "cancelled",
                        "{run} ends unpaid: {}",
                        view["run"]
                    );
                }
                OPEN.with(|open| open.retain(|other| *other != run));
            }
        }
        if watched.len() == WATCHED {
            break;
        }
    }
    watched.into_iter().flatten().min_by_key(|(_, since)| *since)
}

fn is_paid(view: &Value) -> bool {
    view["data"]["inputs"]["n"].as_u64().is_some_and(histories::is_paid)
}

/// Its action is fixed, and no person has anything to decide.
fn is_due(view: &Value) -> bool {
    !view["data"]["steps"]["assess"].is_null() && view["workItems"].get(0).is_none() && !is_paid(view)
}

/// After the repair of the stores.
pub async fn check_none_stays(cluster: &Cluster) {
    eventually!(async || {
        let blockers = cluster.blockers().await?;
        let is_clean = blockers.is_empty() && cluster.nodes().len() == cluster.machines.len();
        is_clean
            .then_some(())
            .ok_or_else(|| format!("cluster {} lacks a node, or reports {blockers:?}", cluster.number))
    });
}

/// While the watcher runs, and nobody starts runs.
pub async fn check_all_is_paid() {
    eventually!(async || OPEN.get().first().map_or(Ok(()), |run| Err(format!("{run} does not end"))));
}
