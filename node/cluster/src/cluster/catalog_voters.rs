//! Which nodes vote in the catalog group. A pure function.
//!
//! Every node has a replica of the catalog, but only some vote. If a voter stops answering, a live node replaces it. Otherwise the
//! group could lose its majority when more nodes fail.

use std::collections::BTreeMap;

use super::placement::NodeSet;

/// Maximum number of the catalog's voters. More would slow its writes down and add little safety.
const VOTERS_MAX: usize = 5;

/// A node of the cluster that was not removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogMember {
    pub zone: Option<String>,
    /// Whether it votes at present.
    pub votes: bool,
    pub alive: bool,
    /// Whether it has almost the whole log. Only then can it get a vote.
    pub caught_up: bool,
}

/// An odd number of nodes in as many zones as possible, if there are more than two and enough of them have the log.
/// Voters keep their votes if others would not be better.
pub fn catalog_voters(nodes: &BTreeMap<u64, CatalogMember>) -> NodeSet {
    let alive = nodes.values().filter(|node| node.alive).count();
    let one_dead = usize::from(nodes.values().any(|node| node.votes && !node.alive));
    let count = match (alive + one_dead).min(VOTERS_MAX) {
        few @ 0..=2 => few,
        even if even % 2 == 0 => even - 1,
        odd => odd,
    };
    let mut voters = NodeSet::new();
    while voters.len() < count {
        let in_same_zone = |node: &CatalogMember| {
            let zones = voters.iter().filter_map(|voter| nodes.get(voter)?.zone.as_ref());
            zones.filter(|zone| node.zone.as_ref() == Some(zone)).count()
        };
        let others = nodes.iter().filter(|(number, node)| !voters.contains(number) && (node.votes || node.caught_up));
        let best = others.min_by_key(|(number, node)| (!node.alive, in_same_zone(node), !node.votes, **number));
        let Some((best, node)) = best else { break };
        // An even number of live voters survives as many failures with a dead one as without. An odd number survives one less.
        if !node.alive && voters.len() % 2 == 1 {
            break;
        }
        voters.insert(*best);
    }
    voters
}

pub fn initial_catalog_voters(zones: BTreeMap<u64, Option<String>>) -> NodeSet {
    let candidate = |zone| CatalogMember { zone, votes: false, alive: true, caught_up: true };
    catalog_voters(&zones.into_iter().map(|(node, zone)| (node, candidate(zone))).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Parses nodes with their zones, such as `1a* 2b*! 3`. `*` marks present voters, `!` dead nodes, and `~` nodes
    /// that lack a part of the log.
    fn candidates(text: &str) -> BTreeMap<u64, CatalogMember> {
        let candidate = |word: &str| {
            let (name, marks) = word.split_at(word.find(['*', '!', '~']).unwrap_or(word.len()));
            let (number, zone) = name.split_at(name.find(char::is_alphabetic).unwrap_or(name.len()));
            let (votes, alive) = (marks.contains('*'), !marks.contains('!'));
            let zone = (!zone.is_empty()).then(|| zone.to_owned());
            (
                number.parse().unwrap_or(0),
                CatalogMember { zone, votes, alive, caught_up: alive && !marks.contains('~') },
            )
        };
        text.split_whitespace().map(candidate).collect()
    }

    #[test]
    fn voters_of_the_catalog() {
        for (nodes, expected) in [
            // A new cluster: an odd number, in different zones.
            ("1", &[1][..]),
            ("1 2", &[1, 2]),
            ("1 2 3", &[1, 2, 3]),
            ("1 2 3 4", &[1, 2, 3]),
            ("1 2 3 4 5 6", &[1, 2, 3, 4, 5]),
            ("1a 2a 3b 4c", &[1, 3, 4]),
            ("1a 2a 3b 4b", &[1, 2, 3]),
            ("1a 2a 3a 4b 5b 6c", &[1, 2, 4, 5, 6]),
            // New nodes get votes only once they have the log.
            ("1* 2* 3* 4 5", &[1, 2, 3, 4, 5]),
            ("1* 2* 3* 4~ 5~", &[1, 2, 3]),
            ("1* 2* 3* 4! 5! 6! 7! 8!", &[1, 2, 3]),
            ("1* 2!", &[1]),
            // A dead voter is replaced by a live node.
            ("1* 2* 3*! 4", &[1, 2, 4]),
            ("1* 2* 3*! 4~ 5", &[1, 2, 5]),
            ("1* 2* 3* 4* 5*! 6", &[1, 2, 3, 4, 6]),
            // Without one, it keeps its vote, unless the others survive more failures without it.
            ("1* 2* 3*!", &[1, 2, 3]),
            ("1* 2* 3*! 4! 5!", &[1, 2, 3]),
            ("1* 2* 3*! 4~", &[1, 2, 3]),
            ("1* 2* 3* 4* 5*!", &[1, 2, 3, 4, 5]),
            ("1* 2* 3* 4*! 5*!", &[1, 2, 3]),
            ("1* 2* 3* 4*!", &[1, 2, 3]),
            ("1* 2* 3* 4*! 5~ 6~", &[1, 2, 3]),
            // Voters keep their votes while they live.
            ("1 2* 3 4* 5* 6!", &[1, 2, 3, 4, 5]),
            ("1 2* 3* 4*", &[2, 3, 4]),
            ("1a 2b 3a* 4b* 5c* 6c!", &[1, 2, 3, 4, 5]),
            ("1a 2b* 3c* 4d*", &[2, 3, 4]),
            // A better zone is worth a change. An operator has removed the fifth node.
            ("1a* 2a* 3b* 4c", &[1, 3, 4]),
            ("1* 2* 3* 4*", &[1, 2, 3]),
        ] {
            assert_eq!(catalog_voters(&candidates(nodes)), expected.iter().copied().collect(), "{nodes}");
        }
    }

    proptest! {
        /// After the planned change, there is nothing to change. It never costs the live nodes their majority.
        #[test]
        fn the_voters_do_not_change_twice(
            nodes in prop::collection::vec((0..4_u8, any::<bool>(), any::<bool>(), any::<bool>()), 1..9),
        ) {
            let candidate = |(zone, votes, alive, caught_up): (u8, bool, bool, bool)| CatalogMember {
                zone: (zone > 0).then(|| zone.to_string()),
                votes,
                alive,
                caught_up: alive && caught_up,
            };
            let mut nodes: BTreeMap<u64, CatalogMember> = (1..).zip(nodes.into_iter().map(candidate)).collect();
            let has_majority = |nodes: &BTreeMap<u64, CatalogMember>| {
                let voters = nodes.values().filter(|node| node.votes);
                voters.clone().filter(|node| node.alive).count() * 2 > voters.count()
            };
            prop_assume!(has_majority(&nodes));
            let voters = catalog_voters(&nodes);
            for (number, node) in &mut nodes {
                node.votes = voters.contains(number);
            }
            prop_assert!(has_majority(&nodes), "{:?}", nodes);
            prop_assert_eq!(&catalog_voters(&nodes), &voters, "{:?}", nodes);
        }
    }
}
