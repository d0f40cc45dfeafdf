//! Decides when the cluster uses the next feature level (ADR 0034). A pure function.

use std::collections::BTreeMap;

use agentprocess::time::{Span, Timestamp};
use quorate_proto::Release;

use super::placement::NodeSet;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextLevel {
    /// All nodes support this level. The cluster uses it from this time on. Until then, operators can go back to the previous
    /// release.
    From(u32, Timestamp),
    /// These nodes do not support this level, or do not answer.
    HeldBack(u32, NodeSet),
}

/// Decides on the next feature level. `None` if no node supports a newer one. `nodes`: all nodes of the cluster. `releases`: those of the
/// nodes that answer.
pub fn next_level(
    present: u32,
    nodes: &NodeSet,
    releases: &BTreeMap<u64, Release>,
    upgrade_after: Span,
) -> Option<NextLevel> {
    let newest = releases.values().map(|release| release.levels.newest).max().filter(|newest| *newest > present)?;
    let newest_of = |node: &u64| releases.get(node).map_or(0, |release| release.levels.newest);
    let holding_back: NodeSet = nodes.iter().copied().filter(|node| newest_of(node) <= present).collect();
    if !holding_back.is_empty() {
        return Some(NextLevel::HeldBack(newest, holding_back));
    }
    let since = releases.values().map(|release| release.since).max()?;
    Some(NextLevel::From(nodes.iter().map(newest_of).min()?, since.plus(upgrade_after)))
}

#[cfg(test)]
mod tests {
    use quorate_proto::FeatureLevels;

    use super::*;

    #[test]
    fn the_level_rises_after_all_nodes_were_upgraded() {
        let release = |newest, since| Release { levels: FeatureLevels { oldest: 1, newest }, since: Timestamp(since) };
        let held_back = |level, nodes: &[u64]| Some(NextLevel::HeldBack(level, nodes.iter().copied().collect()));
        let from = |level, at| Some(NextLevel::From(level, Timestamp(at)));
        for (what, releases, expected) in [
            ("no newer release", vec![release(1, 5), release(1, 6), release(1, 7)], None),
            ("one upgraded node", vec![release(1, 5), release(2, 6), release(1, 7)], held_back(2, &[1, 3])),
            ("node 3 does not answer", vec![release(2, 5), release(2, 6)], held_back(2, &[3])),
            ("all upgraded, node 2 last", vec![release(2, 5), release(2, 8), release(2, 7)], from(2, 108)),
            ("some even newer", vec![release(3, 5), release(2, 6), release(4, 7)], from(2, 107)),
        ] {
            let releases = (1..).zip(releases).collect();
            assert_eq!(next_level(1, &[1, 2, 3].into(), &releases, Span(100)), expected, "{what}");
        }
    }
}
