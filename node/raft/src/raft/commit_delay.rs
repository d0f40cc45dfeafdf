//! A busy node delays the [rounds](super::rounds) of all its groups until the same moment.
//!
//! These moments are multiples of a few milliseconds of the system clock. So the leaders on all nodes append at about the same time, and
//! each node needs one flush for all its replicas. Intervals are powers of two, so nodes with different ones still meet. A wrong clock
//! only causes more flushes.
//!
//! One *client*, a caller or an organization, must not impose this delay on others. A client is *heavy* if it has several proposals in
//! progress at once, and otherwise *light*. When a light client writes beside a heavy one, the following rounds are not delayed. Fair
//! sharing then sees the heavy client's full load, too.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crc32c::{crc32c, crc32c_append};
use quorate_env::clock::Clock;
use quorate_proto::Command;
use quorate_proto::shard::ShardCommand;
use tokio::time::Instant;

/// A node is busy for [`BUSY_FOR`] after this many proposals were in progress at once.
const PROPOSALS_MIN: usize = 8;
const BUSY_FOR: Duration = Duration::from_millis(50);
/// The number of proposals from which a client is heavy. It is less than for a busy node: an id's reservation does not name its caller.
const HEAVY_PROPOSALS_MIN: usize = PROPOSALS_MIN / 2;
/// How long a client stays heavy, and how long another client's write suspends the delay. Fair sharing needs a second to notice a load.
const FAIRNESS_WINDOW: Duration = Duration::from_secs(2);
const INTERVAL_MS_MAX: u64 = 8;

pub(super) struct CommitDelay {
    clock: Arc<Clock>,
    load: Mutex<ProposalLoad>,
}

#[derive(Default)]
struct ProposalLoad {
    proposals: usize,
    busy_at: Option<Instant>,
    suspended_at: Option<Instant>,
    organizations: Clients,
    callers: Clients,
    /// The moving average of a round's duration.
    round_time: Duration,
}

/// The hashes of the clients for which an entry is proposed. The server's own entries have none.
#[derive(Clone, Copy, Default)]
pub(super) struct Proposer {
    organization: Option<u32>,
    caller: Option<u32>,
}

impl Proposer {
    pub(super) fn of(command: &Command) -> Self {
        if let Command::Shard(ShardCommand::Write { write, .. }) = command {
            Self::new(&write.caller.org, Some(&write.caller.id))
        } else if let Command::Shard(ShardCommand::Request { org, .. }) = command {
            Self::new(org, None)
        } else {
            Self::default()
        }
    }

    fn new(organization: &str, caller: Option<&str>) -> Self {
        let hash = crc32c(organization.as_bytes());
        Self { organization: Some(hash), caller: caller.map(|id| crc32c_append(hash, id.as_bytes())) }
    }
}

#[derive(Default)]
struct Clients {
    proposals: BTreeMap<u32, usize>,
    heavy_at: BTreeMap<u32, Instant>,
}

impl Clients {
    /// Counts a proposal. Returns whether another client is heavy, and this one is not.
    fn start(&mut self, client: Option<u32>, now: Instant) -> bool {
        let Some(client) = client else { return false };
        let proposals = self.proposals.entry(client).or_default();
        *proposals += 1;
        if *proposals >= HEAVY_PROPOSALS_MIN {
            self.heavy_at.insert(client, now);
        }
        self.heavy_at.retain(|_, at| now - *at < FAIRNESS_WINDOW);
        !self.heavy_at.is_empty() && !self.heavy_at.contains_key(&client)
    }

    fn finish(&mut self, client: Option<u32>) {
        let Some(client) = client else { return };
        match self.proposals.get_mut(&client) {
            Some(proposals) if *proposals > 1 => *proposals -= 1,
            _ => drop(self.proposals.remove(&client)),
        }
    }
}

/// Counts a proposal until it is dropped.
pub(super) struct InProgress<'a> {
    delay: &'a CommitDelay,
    proposer: Proposer,
    /// How many other proposals were in progress on this node when this one started.
    pub(super) others: usize,
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        let mut load = self.delay.lock();
        load.proposals -= 1;
        load.organizations.finish(self.proposer.organization);
        load.callers.finish(self.proposer.caller);
    }
}

impl CommitDelay {
    pub(super) fn new(clock: Arc<Clock>) -> Arc<Self> {
        Arc::new(Self { clock, load: Mutex::default() })
    }

    pub(super) fn count_proposal(&self, proposer: Proposer) -> InProgress<'_> {
        let mut load = self.lock();
        let now = Instant::now();
        load.proposals += 1;
        if load.proposals >= PROPOSALS_MIN {
            load.busy_at = Some(now);
        }
        let is_light_organization = load.organizations.start(proposer.organization, now);
        let is_light_caller = load.callers.start(proposer.caller, now);
        if is_light_organization || is_light_caller {
            load.suspended_at = Some(now);
        }
        InProgress { delay: self, proposer, others: load.proposals - 1 }
    }

    pub(super) fn record_round(&self, time: Duration) {
        let mut load = self.lock();
        load.round_time = (load.round_time * 7 + time) / 8;
    }

    /// Returns the interval of rounds, or `None` if they are not delayed. It follows a round's duration, so a fast machine waits less.
    pub(super) fn interval_ms(&self) -> Option<u64> {
        let load = self.lock();
        load.busy_at.filter(|at| at.elapsed() < BUSY_FOR)?;
        if load.suspended_at.is_some_and(|at| at.elapsed() < FAIRNESS_WINDOW) {
            return None;
        }
        let millis = u64::try_from((load.round_time * 2).as_millis()).ok().filter(|millis| *millis > 1)?;
        Some(millis.min(INTERVAL_MS_MAX).next_power_of_two())
    }

    pub(super) async fn wait(&self) {
        if let Some(interval) = self.interval_ms() {
            let rest = interval - self.clock.system_now().0.unsigned_abs() % interval;
            // The timer rounds up to its next millisecond.
            tokio::time::sleep(Duration::from_millis(rest - 1)).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, ProposalLoad> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_node_waits_and_a_fast_one_less() {
        let delay = CommitDelay::new(Arc::new(Clock::system()));
        let propose = || delay.count_proposal(Proposer::default());
        let interval_after = |micros| {
            (0..100).for_each(|_| delay.record_round(Duration::from_micros(micros)));
            delay.interval_ms()
        };
        let few: Vec<_> = (1..PROPOSALS_MIN).map(|_| propose()).collect();
        assert_eq!(interval_after(5_000), None);
        assert_eq!(propose().others, few.len());
        assert_eq!([500, 1_200, 2_200, 20_000].map(interval_after), [None, Some(2), Some(4), Some(INTERVAL_MS_MAX)]);
        drop(few);
        tokio::time::advance(BUSY_FOR).await;
        assert_eq!((propose().others, delay.interval_ms()), (0, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_heavy_client_delays_no_light_one() {
        let caller = |organization, id| Proposer::new(organization, Some(id));
        let import = [caller("acme", "import"); PROPOSALS_MIN];
        let fleet = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|id| caller("acme", id));
        let mut reserving = import;
        reserving[HEAVY_PROPOSALS_MIN..].fill(Proposer::new("acme", None));
        for (case, load, next, is_delayed) in [
            ("the import itself", import, import[0], true),
            ("the import's request id", import, Proposer::new("acme", None), true),
            ("a timer", import, Proposer::default(), true),
            ("a colleague of the import", import, caller("acme", "ada"), false),
            ("a colleague, while the import reserves request ids", reserving, caller("acme", "ada"), false),
            ("the same name in another organization", import, caller("other", "import"), false),
            ("one more agent of the fleet", fleet, caller("acme", "i"), true),
            ("another organization beside the fleet", fleet, caller("other", "a"), false),
            ("its request id", fleet, Proposer::new("other", None), false),
        ] {
            let delay = CommitDelay::new(Arc::new(Clock::system()));
            delay.record_round(Duration::from_secs(1));
            let is_load_delayed = || {
                drop(load.map(|proposer| delay.count_proposal(proposer)));
                delay.interval_ms().is_some()
            };
            assert!(is_load_delayed(), "{case}");
            drop(delay.count_proposal(next));
            assert_eq!(is_load_delayed(), is_delayed, "{case}");
            tokio::time::advance(FAIRNESS_WINDOW).await;
            assert!(is_load_delayed(), "{case}");
            assert!(delay.lock().callers.proposals.is_empty(), "{case}");
        }
    }
}
