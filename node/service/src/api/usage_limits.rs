//! Limits how many open runs and stored bytes an organization has, in all shards together
//! (`docs/contributors/adr/limits.md`).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_proto::ask;
use quorate_proto::{Capacity, ReachedLimit, Refusal, Usage, UsageLimit};
use tokio::time::Instant;

use super::Api;
use super::envelope::retry;
pub use crate::organization::UsageLimits;

/// How long a node uses a count.
const COUNT_TTL: Duration = Duration::from_secs(1);
/// Time limit for counting the usage. A shard without a leader must not delay new runs in the others.
const COUNT_TIMEOUT: Duration = Duration::from_millis(250);
/// Time limit for counting the usage for operators, who want exact numbers.
const EXACT_COUNT_TIMEOUT: Duration = Duration::from_secs(8);
/// Unused counts are forgotten when there are this many.
const COUNTS_MAX: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllUsageLimits {
    /// The defaults for limits that an organization does not set itself.
    pub default: UsageLimits,
    pub organizations: BTreeMap<String, UsageLimits>,
}

impl AllUsageLimits {
    pub fn of(&self, org: &str) -> UsageLimits {
        let own = self.organizations.get(org).copied().unwrap_or_default();
        UsageLimits {
            open_runs: own.open_runs.or(self.default.open_runs),
            stored_bytes: own.stored_bytes.or(self.default.stored_bytes),
        }
    }
}

impl UsageLimits {
    /// The first limit that an organization would exceed if it used `added`, too.
    fn reached(self, used: Usage, added: Usage) -> Option<ReachedLimit> {
        let reached = |limit, used: u64, added: u64, max: Option<u64>| {
            let max = max.filter(|max| added > 0 && used.saturating_add(added) > *max)?;
            Some(ReachedLimit { limit, used, max })
        };
        reached(UsageLimit::OpenRuns, used.open_runs, added.open_runs, self.open_runs)
            .or_else(|| reached(UsageLimit::StoredBytes, used.stored_bytes, added.stored_bytes, self.stored_bytes))
    }
}

/// What an organization uses in all shards.
#[derive(Clone, Copy)]
struct UsageCount {
    at: Instant,
    used: Usage,
    /// Whether no call was running on this node that may be counted twice.
    is_exact: bool,
    /// What this node may still accept before it counts again: its share of what is left. So nodes that accept at the same time do
    /// not exceed the limit together.
    share: Usage,
}

impl UsageCount {
    fn new((counted, running): (Usage, Usage), limits: UsageLimits, shards: u16) -> Self {
        let used = counted.plus(running);
        let share = |max: Option<u64>, used: u64| {
            max.map_or(u64::MAX, |max| max.saturating_sub(used).div_ceil(u64::from(shards.max(1))))
        };
        let (open_runs, stored_bytes) =
            (share(limits.open_runs, used.open_runs), share(limits.stored_bytes, used.stored_bytes));
        let is_exact = running == Usage::default();
        Self { at: Instant::now(), used, is_exact, share: Usage { open_runs, stored_bytes } }
    }

    /// Whether it can decide about `added`.
    fn is_enough(&self, limits: UsageLimits, added: Usage) -> bool {
        let has_share = added.open_runs <= self.share.open_runs && added.stored_bytes <= self.share.stored_bytes;
        self.at.elapsed() < COUNT_TTL && (has_share || self.is_exact && limits.reached(self.used, added).is_some())
    }
}

/// What a node knows about one organization.
#[derive(Default)]
struct OrganizationUsage {
    /// The latest count. Only one call counts at a time, and the others wait for its result.
    count: tokio::sync::Mutex<Option<UsageCount>>,
    /// What the running calls of this node add. The shards may not have counted it yet.
    running: Mutex<Usage>,
}

impl OrganizationUsage {
    fn running(&self) -> MutexGuard<'_, Usage> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub(crate) struct UsageCounts(Mutex<BTreeMap<String, Arc<OrganizationUsage>>>);

impl UsageCounts {
    fn of(&self, org: &str) -> Arc<OrganizationUsage> {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if counts.len() >= COUNTS_MAX {
            counts.retain(|_, known| Arc::strong_count(known) > 1);
        }
        Arc::clone(counts.entry(org.to_owned()).or_default())
    }
}

/// The capacity for a new run or file. Hold it until the call has ended: until then, other calls count what it adds.
pub(crate) struct Admission {
    pub(crate) capacity: Capacity,
    added: Option<(Arc<OrganizationUsage>, Usage)>,
}

impl Admission {
    pub(crate) const FREE: Self = Self { capacity: Capacity::Free, added: None };
}

impl Drop for Admission {
    fn drop(&mut self) {
        if let Some((known, added)) = &self.added {
            let mut running = known.running();
            *running = running.minus(*added);
        }
    }
}

impl Api {
    /// Whether an organization may use `added`, too.
    pub(crate) async fn admit(&self, org: &str, added: Usage) -> Admission {
        let limits = self.settings.usage_limits.of(org);
        if limits == UsageLimits::default() {
            return Admission::FREE;
        }
        let known = self.usage_counts.of(org);
        let mut last = known.count.lock().await;
        let mut count = if let Some(count) = last.filter(|count| count.is_enough(limits, added)) {
            count
        } else {
            // Read this first: a call that ends now must not be missing in both.
            let running = *known.running();
            let counted = self.count_usage(org, COUNT_TIMEOUT).await.0;
            UsageCount::new((counted, running), limits, self.groups.shards().total)
        };
        if let Some(reached) = limits.reached(count.used, added) {
            *last = Some(count);
            (self.limit_reached)(reached.limit);
            return Admission { capacity: Capacity::LimitReached(reached), added: None };
        }
        count.share = count.share.minus(added);
        *last = Some(count);
        drop(last);
        let mut running = known.running();
        *running = running.plus(added);
        drop(running);
        Admission { capacity: Capacity::Free, added: Some((known, added)) }
    }

    pub fn usage_limits(&self) -> &AllUsageLimits {
        &self.settings.usage_limits
    }

    /// What an organization uses now, and its limits.
    pub async fn usage(&self, org: &str) -> Result<(Usage, UsageLimits), Refusal> {
        match self.count_usage(org, EXACT_COUNT_TIMEOUT).await {
            (used, true) => Ok((used, self.settings.usage_limits.of(org))),
            (_, false) => Err(retry("a shard has no leader")),
        }
    }

    /// What an organization uses in all shards that answer in time, and whether all did.
    async fn count_usage(&self, org: &str, timeout: Duration) -> (Usage, bool) {
        let shards = self.groups.shards().groups().collect();
        let response = self.query_groups(shards, ask::Usage { org: org.to_owned() }, timeout).await;
        let total = response.answers.into_iter().fold(Usage::default(), Usage::plus);
        (total, response.unanswered.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(open_runs: u64) -> Usage {
        Usage { open_runs, stored_bytes: 0 }
    }

    #[test]
    fn an_organization_has_its_own_limits_or_the_default_ones() {
        let default = UsageLimits { open_runs: Some(5), stored_bytes: Some(100) };
        let own = UsageLimits { open_runs: Some(9), stored_bytes: None };
        let limits = AllUsageLimits { default, organizations: [("a".to_owned(), own)].into() };
        assert_eq!(limits.of("a"), UsageLimits { open_runs: Some(9), stored_bytes: Some(100) });
        assert_eq!(limits.of("b"), default);
    }

    #[test]
    fn a_limit_is_reached_by_what_would_exceed_it() {
        let limits = UsageLimits { open_runs: Some(2), stored_bytes: Some(100) };
        let used = Usage { open_runs: 2, stored_bytes: 90 };
        let reached = |open_runs, stored_bytes| {
            limits
                .reached(used, Usage { open_runs, stored_bytes })
                .map(|reached| (reached.limit, reached.used, reached.max))
        };
        assert_eq!(reached(0, 10), None);
        assert_eq!(reached(0, 11), Some((UsageLimit::StoredBytes, 90, 100)));
        assert_eq!(reached(1, 11), Some((UsageLimit::OpenRuns, 2, 2)));
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_share_what_is_left() {
        let limits = UsageLimits { open_runs: Some(10), stored_bytes: None };
        let count = |counted, running| UsageCount::new((runs(counted), runs(running)), limits, 3);
        let is_enough = |count: UsageCount, open_runs| count.is_enough(limits, runs(open_runs));
        assert!(is_enough(count(1, 0), 3) && !is_enough(count(1, 0), 4), "a third of 9");
        assert!(is_enough(count(9, 0), 1), "one is left");
        assert!(is_enough(count(10, 0), 1), "the limit is reached");
        assert!(!is_enough(count(9, 1), 1), "maybe one is counted twice");
        let old = count(1, 0);
        tokio::time::advance(COUNT_TTL).await;
        assert!(!is_enough(old, 1));
    }
}
