//! Fires timers at the right time, so that runs continue without calls (TIMER-LATE).
//!
//! The leader of a shard proposes a `Tick` when a timer is due. Timers are rows of the shard's state, so a new leader
//! finds them there.

use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, Reply};
use quorate_raft::groups::{Groups, Unavailable};
use quorate_raft::raft::RaftGroups;

use crate::runner::{Job, JobScope, NextRound};

/// Maximum time between two checks, in case the system clock is set forward.
const SLEEP_MAX: Duration = Duration::from_secs(10);

const TICK: Command = Command::Shard(ShardCommand::Tick { run: None });

pub struct Timers<'a> {
    groups: &'a RaftGroups,
    clock: &'a Clock,
    shard: GroupId,
    next: Option<Timestamp>,
}

impl<'a> Timers<'a> {
    pub fn new(groups: &'a RaftGroups, clock: &'a Clock, shard: GroupId) -> Self {
        Self { groups, clock, shard, next: None }
    }
}

// A follower has no first timer. It is woken when it becomes the leader, which is faster than the runner would notice.
impl Job for Timers<'_> {
    const NAME: &'static str = "timers";
    const SCOPE: JobScope = JobScope::AllShards;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.next = self.groups.first_timer(self.shard).map_err(|e| e.0)?;
        if self.next.is_none_or(|next| next > self.clock.now()) {
            return Ok(NextRound::Later);
        }
        // One tick fires a limited number of timers.
        self.groups.propose(self.shard, TICK).await.map_err(|e| e.0)?.map_err(|refusal| refusal.message)?;
        Ok(NextRound::Now)
    }

    async fn wait(&mut self, retry_in: Option<Duration>) {
        if let Some(delay) = retry_in {
            return tokio::time::sleep(delay).await;
        }
        // Subscribe before reading the clock, so that no change is missed.
        let advanced = self.clock.changed();
        let time = self.next.map(|next| time_until(next, self.clock.now()));
        tokio::select! {
            biased;
            () = self.groups.timer_changed(self.shard) => (),
            () = advanced => (),
            () = sleep(time, self.clock) => (),
        }
    }
}

pub async fn fire_due_timers(groups: &dyn Groups) -> Result<(), Unavailable> {
    for shard in groups.shards().groups() {
        while let Ok(Reply::Ticked { more: true }) = groups.propose(shard, TICK).await? {}
    }
    Ok(())
}

fn time_until(timer: Timestamp, now: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(timer.0.saturating_sub(now.0)).unwrap_or(0)).min(SLEEP_MAX)
}

/// Sleeps until the next timer. Never returns if there is none, or if a test clock must be advanced first.
async fn sleep(time: Option<Duration>, clock: &Clock) {
    match time {
        Some(time) if time.is_zero() || !clock.is_test() => tokio::time::sleep(time).await,
        Some(_) | None => std::future::pending().await,
    }
}
