//! Computes the home shard of a request id (`docs/contributors/adr/request-ids.md`). Homes store rows, so the results must never change.

use agentprocess::json::{Value, canonical};
use quorate_proto::RunId;
use quorate_proto::homes::HomeMove;
use sha2::{Digest, Sha256};

/// Assigns each request id to a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub initial: u16,
    /// The number of shards that are homes. 0: only the initial ones, also for ids that start with a run's id.
    pub shards: u16,
}

impl Layout {
    /// Returns a request id's home shard. With more shards, an id stays or moves to an added one, and never returns to an earlier home.
    pub fn home(self, org: &str, request: &str) -> u16 {
        if let Some(shard) = bound_shard(request).filter(|shard| *shard < self.shards) {
            return shard;
        }
        let (first, mut random) = hash(org, request);
        let mut count = u64::from(self.initial.max(1));
        let mut home = first % count;
        // Jump consistent hashing: the nth shard takes each id with the probability 1/n.
        loop {
            random = random.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
            let next = (count << 31) / ((random >> 33) + 1);
            if next >= u64::from(self.shards) {
                return u16::try_from(home).unwrap_or(0);
            }
            (home, count) = (next, next + 1);
        }
    }
}

/// Whether a shard is the home of an id in any layout.
pub fn is_ever_home(initial: u16, shard: u16, org: &str, request: &str) -> bool {
    [0, shard.saturating_add(1)].into_iter().any(|shards| Layout { initial, shards }.home(org, request) == shard)
}

/// The shard to ask about an id: its home, or an earlier home if `known` is outdated or a move is running.
pub fn known_home(initial: u16, known: HomeMove, org: &str, request: &str) -> u16 {
    let old = Layout { initial, shards: known.from }.home(org, request);
    if old < known.done { Layout { initial, shards: known.to }.home(org, request) } else { old }
}

/// The shard of the run with whose id a request id starts.
fn bound_shard(request: &str) -> Option<u16> {
    let run: RunId = request.split_once(':')?.0.parse().ok()?;
    Some(run.0.shard)
}

fn hash(org: &str, request: &str) -> (u64, u64) {
    // Canonical JSON keeps ("a", "bc") and ("ab", "c") apart.
    let pair = canonical(&Value::Array(vec![org.into(), request.into()]));
    let hash = Sha256::digest(pair.as_bytes());
    let (mut first, mut second) = ([0; 8], [0; 8]);
    first.copy_from_slice(&hash[..8]);
    second.copy_from_slice(&hash[8..16]);
    (u64::from_be_bytes(first), u64::from_be_bytes(second))
}
