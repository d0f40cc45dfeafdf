//! Why a node should not lead, and whether it stands for election anyway.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_env::engine::StoreHealth;
use serde::Deserialize;

/// Limits of the health checks that a node runs on itself and its peers.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HealthLimits {
    /// How often the replicas of each group compare their states, in seconds.
    pub digest_every_s: u64,
    /// A replica that lacks more log entries is reported.
    pub behind_entries_max: u64,
    /// Maximum difference between a leader's clock and the majority's, in milliseconds.
    pub clock_skew_ms_max: u64,
    /// Minimum free space on the disk of the data folder for new runs and uploads, in bytes.
    pub disk_free_bytes_min: u64,
    /// Maximum duration of a flush on a leader, in milliseconds.
    pub flush_ms_max: u64,
    /// How long a leader may be silent before the others prepare an election, in milliseconds.
    pub election_timeout_ms: u64,
    /// How often deleted data are removed from the files, in seconds.
    pub scrub_every_s: u64,
}

impl Default for HealthLimits {
    fn default() -> Self {
        Self {
            digest_every_s: 3600,
            behind_entries_max: 10_000,
            clock_skew_ms_max: 500,
            disk_free_bytes_min: 1 << 30,
            flush_ms_max: 500,
            election_timeout_ms: quorate_raft::raft::ELECTION_TIMEOUT_MS,
            scrub_every_s: 86_400,
        }
    }
}

/// Why a node should not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnfitReason {
    /// The node's clock differs too much from the majority's, or was not compared yet.
    Clock,
    /// The node's store failed, or its disk hangs.
    Store,
    /// The node's disk has little space left.
    Space,
    /// The node's disk is slow.
    Slow,
    /// An operator has drained the node.
    Drained,
    /// The node was removed from the cluster.
    Removed,
    /// A file of its store is damaged.
    Damaged,
    /// The node cannot use a store of the backup, and another node can.
    Blocked,
}

/// The reasons why a node should not lead, each with an explanation for operators.
pub type UnfitReasons = BTreeMap<UnfitReason, String>;

/// When a node stands for election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Candidacy {
    Never,
    /// The node stands for election only in groups in which no other node seems able to win.
    WhenLeaderless,
    /// The node stands in all groups. A full or slow disk does not prevent it: all nodes can have one at once, and then no group would
    /// have a leader.
    Always,
}

impl UnfitReason {
    pub const ALL: [Self; 8] =
        [Self::Clock, Self::Store, Self::Space, Self::Slow, Self::Drained, Self::Removed, Self::Damaged, Self::Blocked];

    /// Returns the metric label for this reason.
    pub fn name(self) -> &'static str {
        match self {
            Self::Clock => "clock",
            Self::Store => "store",
            Self::Space => "space",
            Self::Slow => "slow",
            Self::Drained => "drained",
            Self::Removed => "removed",
            Self::Damaged => "damaged",
            Self::Blocked => "blocked",
        }
    }

    pub fn candidacy(self) -> Candidacy {
        match self {
            Self::Clock | Self::Store => Candidacy::Never,
            Self::Drained | Self::Removed | Self::Damaged => Candidacy::WhenLeaderless,
            Self::Space | Self::Slow | Self::Blocked => Candidacy::Always,
        }
    }
}

/// When a node with these reasons stands for election.
pub fn candidacy(unfit: &UnfitReasons) -> Candidacy {
    unfit.keys().map(|reason| reason.candidacy()).min().unwrap_or(Candidacy::Always)
}

/// A disk is slow after this many slow checks in a row.
const SLOW_CHECKS: u32 = 5;
/// A slow disk is fast again after this many fast checks in a row.
const FAST_CHECKS: u32 = 30;
/// A disk hangs once a flush has taken this many times the limit of a slow one.
const HANG_FACTOR: u32 = 10;

#[derive(Debug, Default)]
pub struct DiskHealth {
    low: bool,
    slow: bool,
    /// Number of checks in a row that contradict `slow`.
    contrary: u32,
}

impl DiskHealth {
    /// Must be called once a second.
    pub fn check(&mut self, free_bytes: Option<u64>, store: &StoreHealth, limits: &HealthLimits) -> UnfitReasons {
        let mut unfit = UnfitReasons::new();
        self.low = free_bytes.is_some_and(|free| is_low(free, limits.disk_free_bytes_min, self.low));
        if let Some(free) = free_bytes.filter(|_| self.low) {
            let (free, least) = (free >> 20, limits.disk_free_bytes_min >> 20);
            let why = format!("its disk has {free} MiB left, less than the required {least} MiB");
            unfit.insert(UnfitReason::Space, why);
        }
        if self.is_slow(store.flush_duration, Duration::from_millis(limits.flush_ms_max)) {
            let why = format!("its disk is slow: a flush takes {} ms", store.flush_duration.as_millis());
            unfit.insert(UnfitReason::Slow, why);
        }
        if store.running_flush >= Duration::from_millis(limits.flush_ms_max) * HANG_FACTOR {
            let why = format!("its disk hangs: a flush has been running for {} s", store.running_flush.as_secs());
            unfit.insert(UnfitReason::Store, why);
        }
        if let Some(why) = &store.failure {
            unfit.insert(UnfitReason::Store, format!("its store failed: {why}"));
        }
        if let Some(why) = &store.damage {
            unfit.insert(
                UnfitReason::Damaged,
                format!("a file of its store is damaged: {why}; see \"Damage\" in the guide"),
            );
        }
        unfit
    }

    fn is_slow(&mut self, flush: Duration, most: Duration) -> bool {
        let contrary = if self.slow { flush < most / 2 } else { flush > most };
        self.contrary = if contrary { self.contrary + 1 } else { 0 };
        if self.contrary >= if self.slow { FAST_CHECKS } else { SLOW_CHECKS } {
            (self.slow, self.contrary) = (!self.slow, 0);
        }
        self.slow
    }
}

/// Whether there is too little space. After that, a tenth more than the minimum is required.
fn is_low(free: u64, least: u64, low: bool) -> bool {
    free < if low { least.saturating_add(least / 10) } else { least }
}

/// `ahead_ms`: how far the clock is ahead of the majority's, if known.
pub fn judge_clock(ahead_ms: Option<i64>, skew_ms_max: u64) -> Option<String> {
    match ahead_ms {
        // Without these connections, it could not win an election anyway.
        None => Some("its clock has not been compared with a majority of any group's voters yet".to_owned()),
        Some(ahead) if ahead.unsigned_abs() <= skew_ms_max => None,
        Some(ahead) => {
            let (far, way) = (ahead.unsigned_abs(), if ahead > 0 { "ahead of" } else { "behind" });
            Some(format!("its clock is {far} ms {way} the majority's, more than the allowed {skew_ms_max} ms"))
        }
    }
}

/// How long a node waits for more clocks after its start. Then its groups go on without them.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(10);

/// [`judge_clock`] accepts a clock that may be right, such as each of two that differ. After a start that is not enough: the third
/// clock is usually a moment away.
#[derive(Debug, Default)]
pub(super) struct ClockConfirmation {
    is_done: bool,
    waits_since: Option<Instant>,
}

impl ClockConfirmation {
    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    /// Why the node still waits. `is_confirmed`: whether a majority certainly agrees with its clock.
    pub(super) fn check(&mut self, is_confirmed: bool, now: Instant) -> Option<String> {
        self.is_done |= is_confirmed || now >= *self.waits_since.get_or_insert(now) + CONFIRMATION_WAIT;
        (!self.is_done).then(|| "a majority of the voters has not confirmed its clock yet".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_after_several_slow_checks() {
        let (most, mut disk) = (Duration::from_millis(500), DiskHealth::default());
        let mut check =
            |ms, times: u32| (0..times).map(|_| disk.is_slow(Duration::from_millis(ms), most)).collect::<Vec<_>>();
        assert!(!check(501, SLOW_CHECKS - 1).contains(&true));
        assert!(!check(10, 1)[0], "one fast check restarts the count");
        assert!(check(900, SLOW_CHECKS)[4]);
        assert!(!check(400, 99).contains(&false), "neither fast nor slow: no change");
        assert!(!check(10, FAST_CHECKS - 1).contains(&false));
        assert!(!check(10, 1)[0]);
    }

    #[test]
    fn a_full_disk_needs_more_space_than_the_minimum() {
        assert!(is_low(99, 100, false) && !is_low(100, 100, false));
        assert!(is_low(109, 100, true) && !is_low(110, 100, true));
    }

    #[test]
    fn a_full_disk_and_a_failed_store_are_explained() {
        let limits = HealthLimits::default();
        let store = StoreHealth { failure: Some("no flush".to_owned()), ..StoreHealth::default() };
        let unfit = DiskHealth::default().check(Some(12 << 20), &store, &limits);
        let why: Vec<_> = unfit.values().map(String::as_str).collect();
        assert_eq!(why, ["its store failed: no flush", "its disk has 12 MiB left, less than the required 1024 MiB"]);
        assert_eq!(candidacy(&unfit), Candidacy::Never);
        assert!(DiskHealth::default().check(None, &StoreHealth::default(), &limits).is_empty());
    }

    #[test]
    fn a_node_whose_disk_hangs_never_leads() {
        let check = |seconds| {
            let store = StoreHealth { running_flush: Duration::from_secs(seconds), ..StoreHealth::default() };
            candidacy(&DiskHealth::default().check(None, &store, &HealthLimits::default()))
        };
        assert_eq!([4, 5].map(check), [Candidacy::Always, Candidacy::Never]);
    }

    #[test]
    fn a_node_waits_for_the_confirmation_of_its_clock_once_and_not_forever() {
        let now = Instant::now();
        for (is_confirmed, later) in [(true, now), (false, now + CONFIRMATION_WAIT)] {
            let mut confirmation = ClockConfirmation::default();
            assert!(confirmation.check(false, now).is_some());
            assert_eq!(confirmation.check(is_confirmed, later), None);
            assert_eq!(confirmation.check(false, later), None);
        }
    }

    #[test]
    fn a_clock_may_differ_a_little() {
        assert_eq!((judge_clock(Some(-500), 500), judge_clock(Some(0), 500)), (None, None));
        assert!(judge_clock(Some(-501), 500).is_some_and(|why| why.contains("501 ms behind the majority's")));
        assert!(judge_clock(None, 500).is_some());
    }
}
