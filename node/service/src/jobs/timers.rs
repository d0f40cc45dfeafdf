//! Fires timers at the right time, so that runs continue without calls (TIMER-LATE).
//!
//! The leader of a shard proposes a `Tick` when a timer is due. Timers are rows of the shard's state, so a new leader
//! finds them there.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, Reply};
use quorate_raft::groups::{Groups, Unavailable, for_each_shard};
use quorate_raft::raft::RaftGroups;

/// Maximum time between two checks, in case the system clock is set forward.
const SLEEP_MAX: Duration = Duration::from_secs(10);
/// Delay after a tick that failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

const TICK: Command = Command::Shard(ShardCommand::Tick { run: None });

/// Fires the timers of all shards that this node leads, until this future is dropped.
pub async fn run(groups: Arc<RaftGroups>, clock: Arc<Clock>) {
    for_each_shard(&*groups, |shard| run_shard(&groups, &clock, shard)).await;
}

/// Fires all timers that are due now, in all shards.
pub async fn fire_due_timers(groups: &dyn Groups) -> Result<(), Unavailable> {
    for shard in groups.shards().groups() {
        while let Ok(Reply::Ticked { more: true }) = groups.propose(shard, TICK).await? {}
    }
    Ok(())
}

async fn run_shard(groups: &RaftGroups, clock: &Clock, shard: GroupId) {
    loop {
        // Subscribe before reading the clock, so that no change is missed.
        let advanced = clock.changed();
        let next = next_timer(groups, shard);
        let now = clock.now();
        if next.is_some_and(|next| next <= now) {
            // One tick fires a limited number of timers. The next iteration checks whether more are due.
            let reason = match groups.propose(shard, TICK).await {
                Ok(Ok(_)) => continue,
                Ok(Err(refusal)) => refusal.message,
                Err(unavailable) => unavailable.0,
            };
            tracing::warn!(?shard, %reason, "cannot fire a due timer");
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        }
        tokio::select! {
            biased;
            () = groups.timer_changed(shard) => (),
            () = advanced => (),
            () = sleep(next.map(|next| time_until(next, now)), clock) => (),
        }
    }
}

fn next_timer(groups: &RaftGroups, shard: GroupId) -> Option<Timestamp> {
    groups.first_timer(shard).unwrap_or_else(|e| {
        tracing::warn!(?shard, reason = %e.0, "cannot read timers");
        None
    })
}

fn time_until(timer: Timestamp, now: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(timer.0.saturating_sub(now.0)).unwrap_or(0)).min(SLEEP_MAX)
}

/// Never returns if there is no timer, or if a test clock must be advanced first.
async fn sleep(time: Option<Duration>, clock: &Clock) {
    match time {
        Some(time) if !clock.is_test() => tokio::time::sleep(time).await,
        Some(_) | None => std::future::pending().await,
    }
}
