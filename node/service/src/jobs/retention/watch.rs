//! Reports the rules of this node to the catalog, confirms the time, and sets back the clocks of groups that are in the future
//! (`docs/contributors/adr/audit-and-retention.md`).

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_env::clock::{Clock, JUMP_MAX};
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::retention::Rules;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::catalog::held::is_held;
use quorate_statemachine::catalog::read::{self, DeletionRow};

use super::{RetentionMetrics, text};
use crate::runner::{Job, JobScope, NextRound};

const MINUTE_MS: u64 = 60_000;
/// How often the leader of the catalog confirms the time.
pub(super) const CONFIRM_INTERVAL: Span = Span(10 * MINUTE_MS);
/// The monotonic clock does not count while a node is down. With [`JUMP_MAX`], this is one day: the shortest retention time.
const DOWNTIME_MAX: Span = Span(23 * 60 * MINUTE_MS);
/// The clock of a group may be this far ahead, because the clocks of its leaders differ.
const AHEAD_MAX: Span = Span(MINUTE_MS);

/// Runs on each node.
pub struct RetentionWatch {
    groups: Arc<RaftGroups>,
    clock: Arc<Clock>,
    rules: Rules,
    metrics: RetentionMetrics,
    anchor: Option<ConfirmedTimeAnchor>,
}

/// The moment at which this node first saw a confirmed time.
#[derive(Clone, Copy)]
struct ConfirmedTimeAnchor {
    confirmed: Option<Timestamp>,
    /// The time of day, as far as it was plausible.
    at: Timestamp,
    uptime_ms: i64,
}

impl ConfirmedTimeAnchor {
    fn new(confirmed: Option<Timestamp>, now: Timestamp, uptime_ms: i64) -> Self {
        let at = confirmed.map_or(now, |confirmed| now.max(confirmed).min(confirmed.plus(DOWNTIME_MAX)));
        Self { confirmed, at, uptime_ms }
    }

    /// The command that confirms `now` or pauses deletion, if one is due.
    fn check(self, now: Timestamp, uptime_ms: i64) -> Option<CatalogCommand> {
        let is_near = |time: Timestamp, span: Span| now.0.abs_diff(time.0) <= span.0;
        if self.confirmed.is_some_and(|confirmed| is_near(confirmed, CONFIRM_INTERVAL)) {
            return None;
        }
        let expected = Timestamp(self.at.0.saturating_add(uptime_ms - self.uptime_ms));
        // The anchor is wrong if the clock of this node was wrong at that moment.
        let is_plausible = self.confirmed.into_iter().chain([expected]).any(|time| is_near(time, JUMP_MAX));
        let jumped_from = (!is_plausible).then(|| self.confirmed.unwrap_or(expected));
        Some(CatalogCommand::CheckClock { previous: self.confirmed, now, jumped_from })
    }
}

impl Job for RetentionWatch {
    const NAME: &'static str = "clocks";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.step().await.map(|()| NextRound::Later)
    }
}

impl RetentionWatch {
    pub fn new(groups: Arc<RaftGroups>, clock: Arc<Clock>, rules: Rules, metrics: RetentionMetrics) -> Self {
        Self { groups, clock, rules, metrics, anchor: None }
    }

    pub async fn step(&mut self) -> Result<(), String> {
        let node = self.groups.node();
        let (row, reported) = {
            let catalog = self.groups.local_state(GroupId::Catalog).map_err(|unavailable| unavailable.0)?;
            self.metrics.held.set(is_held(&catalog).map_err(text)?.into());
            (read::deletion(&catalog).map_err(text)?, read::retention_rules(&catalog, node).map_err(text)?)
        };
        self.metrics.paused.set(row.pause.is_some().into());
        let (now, uptime_ms) = (self.clock.now(), self.clock.uptime_ms());
        let known = self.anchor.filter(|anchor| anchor.confirmed == row.confirmed);
        let anchor =
            *self.anchor.insert(known.unwrap_or_else(|| ConfirmedTimeAnchor::new(row.confirmed, now, uptime_ms)));
        if self.groups.is_refused() {
            return Ok(());
        }
        // A node that ignores a step of its system clock does not know the time.
        if !self.clock.is_test() && self.clock.set_by_ms() == 0 {
            if row.pause.is_none()
                && self.groups.leads(GroupId::Catalog)
                && let Some(check) = anchor.check(now, uptime_ms)
            {
                if let CatalogCommand::CheckClock { jumped_from: Some(from), .. } = &check {
                    tracing::warn!(%from, to = %now, "the clock has jumped; pausing deletion until quorate retention resume");
                }
                <dyn Groups>::change(&*self.groups, GroupId::Catalog, Command::Catalog(check)).await?;
            }
            self.reset_clocks(&row).await?;
            if self.groups.ready().is_ok() {
                self.groups.store_boot_time().await.map_err(|error| error.to_string())?;
            }
        }
        if reported != self.rules {
            let report = CatalogCommand::ReportRetention { node, rules: self.rules.clone() };
            <dyn Groups>::change(&*self.groups, GroupId::Catalog, Command::Catalog(report)).await?;
        }
        Ok(())
    }

    /// Sets back the clocks of the groups that this node leads, if they are in the future.
    async fn reset_clocks(&self, row: &DeletionRow) -> Result<(), String> {
        for (group, at) in clocks_ahead(&self.groups, &self.clock) {
            let to = self.clock.now();
            // Long before the confirmed time, the clock of this node is more likely wrong than that of the group.
            if self.groups.leads(group) && row.confirmed.is_some_and(|confirmed| confirmed <= to.plus(JUMP_MAX)) {
                tracing::warn!(?group, from = %at, %to, "the clock of a group is in the future; setting it back");
                let command = match group {
                    GroupId::Catalog => Command::Catalog(CatalogCommand::ResetClock { to }),
                    GroupId::Shard(_) => Command::Shard(ShardCommand::ResetClock { to }),
                };
                <dyn Groups>::change(&*self.groups, group, command).await?;
            }
        }
        Ok(())
    }
}

/// The replicas on this node whose clocks are in the future, with their times.
pub(super) fn clocks_ahead(groups: &RaftGroups, clock: &Clock) -> Vec<(GroupId, Timestamp)> {
    let all = std::iter::once(GroupId::Catalog).chain(groups.shards().groups());
    let clocks = all.filter_map(|group| Some((group, groups.local_state(group).ok()?.at)));
    // A test clock starts in 1970, before it is set to the time of the groups.
    clocks.filter(|(_, at)| !clock.is_test() && *at > clock.now().plus(AHEAD_MAX)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_day_is_compared_with_the_monotonic_clock() {
        const DAY: i64 = 24 * 60;
        let at = |minutes: i64| Timestamp(1_800_000_000_000 + minutes * 60_000);
        // Minutes after the confirmed time: the clock at the start, the uptime, and the clock now. Then whether it has jumped.
        for (what, start, uptime, now, has_jumped) in [
            ("just confirmed", 0, 5, 5, None),
            ("running", 0, 11, 11, Some(false)),
            ("without a majority for a week", 0, 7 * DAY, 7 * DAY, Some(false)),
            ("down for a night", 14 * 60, 0, 14 * 60, Some(false)),
            ("corrected by a time service", 0, 1, 30, Some(false)),
            ("wrong at its start only", 5 * 60, 11, 11, Some(false)),
            ("two hours ahead", 0, 1, 121, Some(true)),
            ("two hours behind", 0, 1, -119, Some(true)),
            ("started more than a day later", DAY + 1, 0, DAY + 1, Some(true)),
            ("started a year earlier", -365 * DAY, 0, -365 * DAY, Some(true)),
        ] {
            let check = ConfirmedTimeAnchor::new(Some(at(0)), at(start), 0).check(at(now), uptime * 60_000);
            let found = check.map(|check| matches!(check, CatalogCommand::CheckClock { jumped_from: Some(_), .. }));
            assert_eq!(found, has_jumped, "{what}");
        }
    }
}
