#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;

use proptest::prelude::*;
use quorate_proto::FeatureLevels;
use quorate_proto::catalog::Node;

use super::agreement::{Answers, BootstrapStage, BootstrapStep, NodeInfo, next_step};

/// A new node. `wipes`: how often its data folder was deleted.
fn new_node(number: u16, expect: u16, wipes: u8) -> NodeInfo {
    let node = Node {
        address: format!("n{number}:7000"),
        instance: [u8::try_from(number).unwrap() << 4 | wipes; 16],
        zone: None,
    };
    NodeInfo {
        node,
        expect,
        shards: 4,
        replication_factor: 3,
        levels: FeatureLevels::SERVED,
        stage: BootstrapStage::New,
    }
}

/// One node asks the nodes in the bit set `reachable` and takes its next step.
fn step(nodes: &mut [NodeInfo], index: usize, reachable: u8, new_cluster: u8) {
    if matches!(nodes[index].stage, BootstrapStage::Member { .. }) {
        return;
    }
    let mut others = Answers { includes_this: true, ..Answers::default() };
    for other in (0..nodes.len()).filter(|other| *other != index) {
        if reachable & (1 << other) == 0 {
            others.missing.push((nodes[other].node.address.clone(), "refused".to_owned()));
        } else {
            others.nodes.push(nodes[other].clone());
        }
    }
    match next_step(&nodes[index], &others, Some([new_cluster; 16])) {
        BootstrapStep::Accept(proposal) => {
            assert_eq!(nodes[index].stage, BootstrapStage::New, "a node accepts only once");
            nodes[index].stage = BootstrapStage::Accepted(proposal);
        }
        BootstrapStep::Create(proposal) => {
            let node = proposal.node_number(&nodes[index].node.instance).unwrap();
            nodes[index].stage = BootstrapStage::Member { cluster: proposal.cluster, node };
        }
        BootstrapStep::Wait(_) | BootstrapStep::Fail(_) | BootstrapStep::Join(_) => (),
    }
}

fn clusters(nodes: &[NodeInfo]) -> BTreeSet<[u8; 16]> {
    let clusters = nodes.iter().filter_map(|node| match node.stage {
        BootstrapStage::Member { cluster, .. } => Some(cluster),
        BootstrapStage::New | BootstrapStage::Accepted(_) => None,
    });
    clusters.collect()
}

proptest! {
    /// Nodes reach only some of the others, and lose their data folders.
    #[test]
    fn there_are_never_two_clusters(
        size in 1..=5_u16,
        steps in prop::collection::vec((0..5_usize, any::<u8>(), 0..40_u8), 0..200),
    ) {
        let mut nodes: Vec<_> = (1..=size).map(|n| new_node(n, size, 0)).collect();
        let mut wipes = 0;
        for (new_cluster, (index, reachable, wipe)) in (0_u8..).zip(steps) {
            let index = index % nodes.len();
            if wipe == 0 && wipes < 15 {
                wipes += 1;
                nodes[index] = new_node(u16::try_from(index).unwrap() + 1, size, wipes);
            } else {
                step(&mut nodes, index, reachable, new_cluster);
            }
            prop_assert!(clusters(&nodes).len() <= 1);
        }
    }

    /// New nodes have the same settings as the nodes of a cluster, and reach only some of the others.
    #[test]
    fn new_nodes_do_not_create_a_second_cluster(
        old in 1..=3_u16,
        new in 1..=3_u16,
        steps in prop::collection::vec((0..3_usize, any::<u8>()), 1..60),
    ) {
        let mut nodes: Vec<_> = (1..=old + new).map(|number| new_node(number, new, 0)).collect();
        for (node, number) in nodes.iter_mut().zip(1..=u64::from(old)) {
            node.stage = BootstrapStage::Member { cluster: [255; 16], node: number };
        }
        for (new_cluster, (index, reachable)) in (0_u8..).zip(steps) {
            step(&mut nodes, usize::from(old) + index % usize::from(new), reachable, new_cluster);
        }
        prop_assert_eq!(clusters(&nodes), BTreeSet::from([[255; 16]]));
    }

    /// Nodes reach only some of the others at first, and then all.
    #[test]
    fn all_nodes_become_members(size in 1..=5_u16, steps in prop::collection::vec((0..5_usize, any::<u8>()), 0..30)) {
        let mut nodes: Vec<_> = (1..=size).map(|n| new_node(n, size, 0)).collect();
        for (new_cluster, (index, reachable)) in (0_u8..).zip(steps) {
            let index = index % nodes.len();
            step(&mut nodes, index, reachable, new_cluster);
        }
        for round in 200..204 {
            for index in 0..nodes.len() {
                step(&mut nodes, index, u8::MAX, round);
            }
        }
        prop_assert_eq!(clusters(&nodes).len(), 1);
        let all_members = nodes.iter().all(|node| matches!(node.stage, BootstrapStage::Member { .. }));
        prop_assert!(all_members);
    }
}

/// The next step of a new node without a join token. All other nodes answer.
fn next(this: &NodeInfo, others: &[NodeInfo]) -> BootstrapStep {
    next_step(this, &Answers { nodes: others.to_vec(), missing: Vec::new(), includes_this: true }, Some([9; 16]))
}

fn failure(this: &NodeInfo, others: &[NodeInfo]) -> String {
    match next(this, others) {
        BootstrapStep::Fail(reason) => reason,
        other @ (BootstrapStep::Wait(_)
        | BootstrapStep::Accept(_)
        | BootstrapStep::Create(_)
        | BootstrapStep::Join(_)) => panic!("{other:?}"),
    }
}

fn member(number: u16) -> NodeInfo {
    let stage = BootstrapStage::Member { cluster: [7; 16], node: number.into() };
    NodeInfo { stage, ..new_node(number, 3, 0) }
}

#[test]
fn a_node_that_lost_its_data_does_not_create_a_second_cluster() {
    assert_eq!(next(&new_node(2, 3, 1), &[member(1)]), BootstrapStep::Join(vec!["n1:7000".to_owned()]));
}

/// Whether a node has a join token, `bootstrap_expect`, the nodes that answer, the numbers of those that do not, and
/// what the node does.
type Case = (bool, u16, Vec<NodeInfo>, &'static [u16], &'static str);

#[test]
fn a_node_creates_a_cluster_only_if_all_addresses_answer_and_are_new() {
    let (token, new) = (true, |number| new_node(number, 3, 0));
    let cases: Vec<Case> = vec![
        (!token, 3, vec![new(2), new(3)], &[], "create"),
        (!token, 1, vec![], &[], "create"),
        (
            !token,
            1,
            vec![],
            &[2],
            "waiting for all addresses in cluster.join, because one may belong to an existing \
                                   cluster: n2:7000 does not answer (refused)",
        ),
        (
            !token,
            3,
            vec![new(2), new(3)],
            &[4, 5],
            "waiting for all addresses in cluster.join, because one may belong \
                                                    to an existing cluster: n4:7000 does not answer (refused), n5:7000 \
                                                    does not answer (refused)",
        ),
        (!token, 3, vec![new(2)], &[3], "waiting for 3 nodes, 2 are running: n3:7000 does not answer (refused)"),
        (!token, 3, vec![new(2)], &[], "waiting for 3 nodes, 2 are running: add their addresses to cluster.join"),
        (!token, 3, vec![new(2), member(3)], &[4], "join n3:7000"),
        // The token belongs to an existing cluster.
        (
            token,
            3,
            vec![new(2), new(3)],
            &[],
            "waiting for a cluster to join: no address in cluster.join belongs to \
                                               one. To create a new cluster, remove cluster.join_token_file",
        ),
        (token, 1, vec![], &[2], "waiting for a cluster to join: n2:7000 does not answer (refused)"),
        (token, 3, vec![new(2), member(3), member(4)], &[5], "join n3:7000 or n4:7000"),
    ];
    for (has_token, expect, nodes, missing, expected) in cases {
        let missing = missing.iter().map(|number| (format!("n{number}:7000"), "refused".to_owned())).collect();
        let others = Answers { nodes, missing, includes_this: true };
        let done = match next_step(&new_node(1, expect, 0), &others, (!has_token).then_some([9; 16])) {
            BootstrapStep::Accept(_) => "create".to_owned(),
            BootstrapStep::Join(addresses) => format!("join {}", addresses.join(" or ")),
            BootstrapStep::Wait(reason) | BootstrapStep::Fail(reason) => reason,
            BootstrapStep::Create(proposal) => panic!("{proposal:?}"),
        };
        assert_eq!(done, expected, "{others:?}");
    }
}

/// A node accepts the proposal of another only if its own addresses have answered, too.
#[test]
fn a_node_accepts_a_proposal_only_if_all_addresses_answer() {
    let (mut one, two) = (new_node(1, 2, 0), new_node(2, 2, 0));
    let BootstrapStep::Accept(proposal) = next(&one, std::slice::from_ref(&two)) else { panic!("no proposal") };
    one.stage = BootstrapStage::Accepted(proposal.clone());
    assert_eq!(next(&two, std::slice::from_ref(&one)), BootstrapStep::Accept(proposal));
    let missing = vec![("n3:7000".to_owned(), "refused".to_owned())];
    let others = Answers { nodes: vec![one], missing, includes_this: true };
    assert!(matches!(next_step(&two, &others, Some([9; 16])), BootstrapStep::Wait(_)));
}

#[test]
fn different_settings_are_an_error() {
    let reason = failure(&new_node(1, 3, 0), &[new_node(2, 5, 0)]);
    assert!(
        reason.contains("bootstrap_expect 5, shards 4 and replication_factor 3, but this node has 3, 4 and 3."),
        "{reason}"
    );
    let five = NodeInfo { replication_factor: 5, ..new_node(2, 3, 0) };
    assert!(failure(&new_node(1, 3, 0), &[five]).contains("replication_factor 5"));
    let newer = NodeInfo { levels: FeatureLevels { oldest: 1, newest: 99 }, ..new_node(2, 3, 0) };
    let reason = failure(&new_node(1, 3, 0), &[newer]);
    assert!(reason.starts_with("the release on n2:7000 supports feature levels 1 to 99"), "{reason}");
}

#[test]
fn too_many_nodes_are_an_error() {
    let reason = failure(&new_node(1, 2, 0), &[new_node(2, 2, 0), new_node(3, 2, 0)]);
    assert!(reason.contains("3 new nodes are running, but bootstrap_expect is 2"), "{reason}");
}

#[test]
fn nodes_are_numbered_by_address() {
    let (this, other) = (new_node(1, 2, 0), new_node(2, 2, 0));
    let BootstrapStep::Accept(proposal) = next(&this, std::slice::from_ref(&other)) else { panic!("no proposal") };
    assert_eq!(proposal.node_number(&this.node.instance), Some(1));
    assert_eq!(proposal.node_number(&other.node.instance), Some(2));
    assert_eq!(proposal.node_number(&[0; 16]), None);
}

/// A `StatefulSet` starts more nodes than create the cluster, in any order.
#[test]
fn a_node_that_is_not_an_initial_one_waits_for_the_cluster() {
    let step = |nodes: &[NodeInfo], missing: &[&str]| {
        let missing = missing.iter().map(|address| ((*address).to_owned(), "refused".to_owned())).collect();
        next_step(&new_node(4, 3, 0), &Answers { nodes: nodes.to_vec(), missing, includes_this: false }, Some([9; 16]))
    };
    let [one, two, three] = [1, 2, 3].map(|number| new_node(number, 3, 0));
    let waits = |step| matches!(step, BootstrapStep::Wait(reason) if reason.contains("waiting for the initial nodes"));
    assert!(waits(step(&[one.clone(), two.clone(), three.clone()], &[])));
    assert!(waits(step(std::slice::from_ref(&one), &["n2:7000", "n3:7000"])));
    let BootstrapStep::Accept(proposal) = next(&one, &[two.clone(), three.clone()]) else { panic!("no proposal") };
    let accepted = NodeInfo { stage: BootstrapStage::Accepted(proposal), ..one };
    assert!(waits(step(&[accepted, two, three], &[])), "they create it without this node");
    assert_eq!(step(&[member(1)], &["n2:7000", "n3:7000"]), BootstrapStep::Join(vec!["n1:7000".to_owned()]));
}
