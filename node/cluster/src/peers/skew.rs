//! Estimates how much the clocks of two nodes differ, from the clock readings in requests and responses, like NTP.
//!
//! The peer reads its system clock. This node reads its uptime, so that estimates stay right when its system clock is set.
//!
//! The estimate is wrong by at most half of the round-trip time. So the fastest round trip of the last seconds gives the best one.
//!
//! For example, a request leaves at 100 ms, and its response arrives at 120 ms with the peer's reading of 150 ms. The peer read its clock
//! at about 110 ms, so it is 40 ms ahead, give or take 10 ms.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;

/// Round trips older than this are ignored.
const MAX_AGE: Duration = Duration::from_secs(10);
/// Only the fastest round trip of each interval is kept.
const INTERVAL: Duration = Duration::from_secs(1);
/// How much two clocks may drift apart between two round trips.
const DRIFT_MS: u64 = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skew {
    /// How far the peer's clock is ahead of this node's. Negative if it is behind.
    pub ahead_ms: i64,
    pub round_trip_ms: i64,
}

impl Skew {
    /// The smallest difference that is possible with this round-trip time.
    pub(super) fn minimum_ahead_ms(self) -> i64 {
        let minimum = self.ahead_ms.unsigned_abs().saturating_sub(self.round_trip_ms.unsigned_abs() / 2);
        i64::try_from(minimum).unwrap_or(i64::MAX) * self.ahead_ms.signum()
    }

    /// Whether one of the clocks must have been set between the two estimates.
    fn contradicts(self, other: Self) -> bool {
        let max_error = u64::midpoint(self.round_trip_ms.unsigned_abs(), other.round_trip_ms.unsigned_abs());
        self.ahead_ms.abs_diff(other.ahead_ms) > max_error + DRIFT_MS
    }
}

/// Compares this node's clock with those of the voters of the first group of which a majority is known. Other nodes do not count: they
/// may be dead. `peers`: how far the known clocks are ahead of this node's. `groups`: the voters of each group.
pub(super) fn ahead_of_voters<'a>(
    node: u64,
    peers: &BTreeMap<u64, i64>,
    groups: impl Iterator<Item = &'a BTreeSet<u64>>,
) -> Option<i64> {
    let others = |voters: &BTreeSet<u64>| voters.iter().copied().filter(|voter| *voter != node).collect::<Vec<_>>();
    let mut groups = groups.map(others).filter(|others| !others.is_empty()).peekable();
    if groups.peek().is_none() {
        return Some(0);
    }
    groups.find_map(|others| {
        ahead_of_majority(others.iter().filter_map(|voter| peers.get(voter).copied()), others.len() + 1)
    })
}

/// Whether other nodes confirm this node's clock. See [`super::Peers::clock_is_confirmed`].
pub(super) fn is_confirmed<'a>(
    node: u64,
    peers: &BTreeMap<u64, Skew>,
    groups: impl Iterator<Item = &'a BTreeSet<u64>>,
    skew_ms_max: u64,
) -> Option<bool> {
    let is_near = |skew: &Skew| skew.ahead_ms.unsigned_abs() + skew.round_trip_ms.unsigned_abs() / 2 <= skew_ms_max;
    let agrees = |voter: &&u64| **voter == node || peers.get(voter).is_some_and(is_near);
    let shared = groups.filter(|voters| voters.iter().any(|voter| *voter != node));
    shared.map(|voters| 2 * voters.iter().filter(agrees).count() > voters.len()).max()
}

/// How far this node's clock is ahead of the median clock, in milliseconds. `peers`: how far the known clocks of the peers are ahead of
/// this node's. Returns `None` if fewer than a majority of the `nodes` are known.
fn ahead_of_majority(peers: impl Iterator<Item = i64>, nodes: usize) -> Option<i64> {
    let mut all: Vec<_> = peers.chain([0]).collect();
    if all.len() * 2 <= nodes {
        return None;
    }
    all.sort_unstable();
    let (low, high) = (all[(all.len() - 1) / 2], all[all.len() / 2]);
    // An even number of clocks has two in the middle. Either may be right, so this compares with the nearer one.
    Some(-0.clamp(low, high))
}

/// The four clock readings of a request and its response. This node's uptime gives the first and last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RoundTrip {
    pub(super) request_sent: Timestamp,
    pub(super) request_received: Timestamp,
    pub(super) response_sent: Timestamp,
    pub(super) response_received: Timestamp,
}

impl RoundTrip {
    /// Returns `None` if the peer's clock was set in the meantime.
    fn skew(self) -> Option<Skew> {
        let span = |from: Timestamp, to: Timestamp| to.0.checked_sub(from.0);
        let total_ms = span(self.request_sent, self.response_received)?;
        let round_trip_ms = total_ms.checked_sub(span(self.request_received, self.response_sent)?)?;
        let ahead = i128::from(span(self.request_sent, self.request_received)?)
            + i128::from(span(self.response_received, self.response_sent)?);
        let ahead_ms = i64::try_from(ahead / 2).ok()?;
        (round_trip_ms >= 0).then_some(Skew { ahead_ms, round_trip_ms })
    }
}

/// Estimates from recent round trips, oldest first.
#[derive(Debug, Default)]
pub(super) struct SkewEstimator(VecDeque<(Instant, Skew)>);

impl SkewEstimator {
    pub(super) fn add(&mut self, now: Instant, round_trip: RoundTrip) {
        let Some(skew) = round_trip.skew() else { return };
        if self.0.back().is_some_and(|(_, previous)| skew.contradicts(*previous)) {
            // A clock was set, so the earlier estimates are wrong now.
            self.0.clear();
        }
        match self.0.back_mut() {
            Some((start, best)) if now.saturating_duration_since(*start) < INTERVAL => {
                if skew.round_trip_ms < best.round_trip_ms {
                    *best = skew;
                }
            }
            Some(_) | None => self.0.push_back((now, skew)),
        }
        while self.0.front().is_some_and(|(start, _)| now.saturating_duration_since(*start) > MAX_AGE) {
            self.0.pop_front();
        }
    }

    /// Estimates the peer's clock skew, or returns `None` if there was no recent round trip.
    pub(super) fn estimate(&self, now: Instant) -> Option<Skew> {
        let recent = self.0.iter().filter(|(start, _)| now.saturating_duration_since(*start) <= MAX_AGE);
        // Prefers the latest of equally fast ones, since clocks drift.
        recent.rev().map(|(_, skew)| *skew).min_by_key(|skew| skew.round_trip_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The peer's clock is 2000 ms ahead. `start` is a reading of this node's clock, and the others are durations in ms.
    fn round_trip(start: i64, request: i64, processing: i64, response: i64) -> RoundTrip {
        let received = start + request + 2000;
        RoundTrip {
            request_sent: Timestamp(start),
            request_received: Timestamp(received),
            response_sent: Timestamp(received + processing),
            response_received: Timestamp(start + request + processing + response),
        }
    }

    #[test]
    fn the_fastest_recent_round_trip_counts() {
        let start = Instant::now();
        let at = |s| start + Duration::from_secs(s);
        let mut estimator = SkewEstimator::default();
        assert_eq!(estimator.estimate(start), None);
        estimator.add(at(0), round_trip(0, 90, 500, 10));
        assert_eq!(estimator.estimate(at(0)), Some(Skew { ahead_ms: 2040, round_trip_ms: 100 }));
        estimator.add(at(2), round_trip(2000, 3, 0, 1));
        estimator.add(at(2), round_trip(2010, 80, 0, 0));
        estimator.add(at(4), round_trip(4000, 0, 0, 60));
        assert_eq!(estimator.estimate(at(4)), Some(Skew { ahead_ms: 2001, round_trip_ms: 4 }));
        // Now the fastest one is too old.
        assert_eq!(estimator.estimate(at(14)), Some(Skew { ahead_ms: 1970, round_trip_ms: 60 }));
        assert_eq!(estimator.estimate(at(30)), None);
        estimator.add(at(40), round_trip(0, 1, 0, 1));
        assert_eq!(estimator.0.len(), 1);
    }

    #[test]
    fn earlier_round_trips_are_ignored_after_a_clock_was_set() {
        let (now, mut estimator) = (Instant::now(), SkewEstimator::default());
        estimator.add(now, round_trip(0, 0, 0, 0));
        assert_eq!(estimator.estimate(now).map(|skew| skew.ahead_ms), Some(2000));
        let after = RoundTrip {
            request_sent: Timestamp(10),
            request_received: Timestamp(7012),
            response_sent: Timestamp(7012),
            response_received: Timestamp(14),
        };
        estimator.add(now, after);
        assert_eq!(estimator.estimate(now), Some(Skew { ahead_ms: 7000, round_trip_ms: 4 }));
    }

    #[test]
    fn comparison_with_the_majority() {
        let ahead = |peers: &[i64], nodes| ahead_of_majority(peers.iter().copied(), nodes);
        assert_eq!(ahead(&[], 1), Some(0));
        assert_eq!(ahead(&[], 3), None, "too few clocks are known");
        assert_eq!(ahead(&[3, 5], 3), Some(-3));
        assert_eq!(ahead(&[-900, -890], 3), Some(890), "this clock is wrong");
        assert_eq!(ahead(&[0, 900], 3), Some(0), "another clock is wrong");
        assert_eq!(ahead(&[-900, 900], 3), Some(0));
        assert_eq!(ahead(&[900], 3), Some(0), "either of two clocks may be right");
        assert_eq!(ahead(&[900, 910], 5), Some(-900));
        assert_eq!(ahead(&[900, 910, 905], 5), Some(-900), "two clocks in the middle");
        assert_eq!(ahead(&[1, 2], 6), None);
        let minimum = |ahead_ms, round_trip_ms| Skew { ahead_ms, round_trip_ms }.minimum_ahead_ms();
        assert_eq!([minimum(900, 100), minimum(-900, 100), minimum(40, 100)], [850, -850, 0]);
    }

    #[test]
    fn only_a_near_clock_with_a_fast_round_trip_confirms() {
        let confirmed = |voters: &[u64], ahead_ms, round_trip_ms| {
            let voters: BTreeSet<u64> = voters.iter().copied().collect();
            is_confirmed(1, &[(2, Skew { ahead_ms, round_trip_ms })].into(), [&voters].into_iter(), 500)
        };
        assert_eq!(confirmed(&[1, 2, 3], -400, 200), Some(true));
        assert_eq!(confirmed(&[1, 2, 3], -400, 1000), Some(false));
        assert_eq!(confirmed(&[1, 2, 3], 900, 0), Some(false));
        assert_eq!(confirmed(&[1, 2, 3, 4], 0, 0), Some(false));
        assert_eq!(confirmed(&[1], 900, 0), None);
    }

    #[test]
    fn clocks_of_nodes_that_do_not_vote_do_not_count() {
        let set = |nodes: &[u64]| nodes.iter().copied().collect::<BTreeSet<u64>>();
        for (what, clocks, groups, ahead) in [
            ("a single node", &[][..], &[&[1][..], &[1]][..], Some(0)),
            ("no voter is known", &[], &[&[1, 2, 3]], None),
            ("five more nodes joined and died", &[(2, 5)], &[&[1, 2, 3]], Some(0)),
            (
                "nodes that do not vote are wrong",
                &[(2, 5), (3, 7), (4, 900), (5, 900), (6, 900)],
                &[&[1, 2, 3]],
                Some(-5),
            ),
            ("this node does not vote", &[(2, 900), (3, 900)], &[&[2, 3, 4]], Some(-900)),
            ("the catalog has no majority", &[(2, 900), (6, 900)], &[&[1, 2, 3, 4, 5], &[1, 2, 6]], Some(-900)),
            ("the catalog counts first", &[(2, 0), (3, 0), (6, 900), (7, 900)], &[&[1, 2, 3], &[1, 6, 7]], Some(0)),
            ("a shard without other voters", &[], &[&[1, 2, 3], &[1]], None),
        ] {
            let (clocks, groups) = (clocks.iter().copied().collect(), groups.iter().map(|voters| set(voters)));
            let groups: Vec<_> = groups.collect();
            assert_eq!(ahead_of_voters(1, &clocks, groups.iter()), ahead, "{what}");
        }
    }

    #[test]
    fn a_round_trip_during_which_a_clock_was_set_back_is_ignored() {
        let mut estimator = SkewEstimator::default();
        let (now, valid) = (Instant::now(), round_trip(0, 1, 5, 1));
        estimator.add(now, RoundTrip { response_received: Timestamp(-3000), ..valid });
        estimator.add(now, RoundTrip { request_sent: Timestamp(i64::MIN), ..valid });
        let (request_received, response_sent) = (Timestamp(i64::MIN), Timestamp(i64::MAX));
        estimator.add(now, RoundTrip { request_received, response_sent, ..valid });
        assert_eq!(estimator.estimate(now), None);
    }
}
