//! Groups with the data of a release before the previous one.

use quorate_proto::FeatureLevels;
use quorate_statemachine::shard;

use super::super::StoreInfo;
use super::test_network::{TestNetwork, start_with, three_engines, wait_for_leader};
use super::*;

const OLD: FeatureLevels = FeatureLevels { oldest: 1, newest: 5 };
const FLOOR: u32 = FeatureLevels::SERVED.oldest;

fn options_of(engine: &Arc<Memory>, levels: FeatureLevels) -> Options {
    Options { levels, ..options(Arc::clone(engine) as _) }
}

/// The folder of a single node of the old release, with one write.
async fn old_folder() -> Arc<Memory> {
    let engine = Arc::new(Memory::new());
    let old = RaftGroups::start(options_of(&engine, OLD)).await.unwrap();
    old.propose(GroupId::Catalog, Command::Catalog(CatalogCommand::ReserveChange)).await.unwrap().unwrap();
    write(&old, 0).await.unwrap();
    old.stop_groups().await;
    engine
}

fn shard_level(groups: &RaftGroups) -> u32 {
    shard::read::feature_level(&groups.local_state(SHARD).unwrap()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_group_below_the_floor_serves_nothing_until_it_is_raised() {
    let groups = start(old_folder().await).await.unwrap();
    for group in [GroupId::Catalog, SHARD] {
        let error = groups.state(group).await.err().unwrap().0;
        assert!(error.ends_with(&format!("is not yet raised to feature level {FLOOR}")), "{error}");
        assert!(groups.state_with_own_writes(group).await.is_err() && !groups.is_served(group));
    }
    assert!(groups.catalog_for_starts().await.is_err());
    assert!(write(&groups, 1).await.is_err(), "the catalog comes first");
    assert!(groups.is_served(GroupId::Shard(1)), "it has no entry");

    groups.raise_groups().await.unwrap();
    assert_eq!((shard_level(&groups), written(&groups, 2).await), (FLOOR, vec![0]));
    assert!(groups.is_served(GroupId::Catalog) && !groups.is_upgraded());
    groups.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn a_raise_continues_after_a_restart_between_the_catalog_and_a_shard() {
    let engine = old_folder().await;
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    groups.propose(GroupId::Catalog, Command::Catalog(CatalogCommand::ReserveChange)).await.unwrap().unwrap();
    groups.stop_groups().await;

    let groups = start(engine).await.unwrap();
    assert!(groups.state(GroupId::Catalog).await.is_ok() && groups.state(SHARD).await.is_err());
    groups.raise_groups().await.unwrap();
    assert_eq!(written(&groups, 2).await, [0]);
    groups.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_shard_gets_the_new_level_of_the_cluster() {
    let groups = start(old_folder().await).await.unwrap();
    groups.raise_groups().await.unwrap();
    groups.set_feature_level(FeatureLevels::SERVED.newest).await.unwrap();
    assert!(groups.is_upgraded() && shard_level(&groups) == FLOOR);
    groups.raise_groups().await.unwrap();
    assert_eq!(shard_level(&groups), FeatureLevels::SERVED.newest);
    groups.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_upgraded_alone_can_go_back() {
    let engines = three_engines();
    let start_nodes = async |count, levels| {
        let (network, mut nodes) = (TestNetwork::with_delay(Duration::from_millis(5)), Vec::new());
        for (node, engine) in (1..=count).zip(&engines) {
            nodes.push(start_with(&network, network.options_of(node, options_of(engine, levels))).await);
        }
        (network, nodes)
    };
    let (_network, nodes) = start_nodes(3, OLD).await;
    wait_for_leader(&nodes).await;
    nodes[0].propose(GroupId::Catalog, Command::Catalog(CatalogCommand::ReserveChange)).await.unwrap().unwrap();
    write(&nodes[0], 0).await.unwrap();
    for node in &nodes {
        assert_eq!(written(node, 2).await, [0]);
        node.state(GroupId::Catalog).await.unwrap();
    }
    for node in &nodes {
        node.stop_groups().await;
    }

    // The hello refuses the other two.
    let (_network, alone) = start_nodes(1, FeatureLevels::SERVED).await;
    assert!(alone[0].raise_groups().await.is_err() && write(&alone[0], 1).await.is_err());
    alone[0].stop_groups().await;
    assert_eq!(StoreInfo::read(&*engines[0], OLD).unwrap().unwrap().feature_level, OLD.newest);

    let (_network, nodes) = start_nodes(3, OLD).await;
    wait_for_leader(&nodes).await;
    write(&nodes[0], 2).await.unwrap();
    assert_eq!((written(&nodes[0], 3).await, shard_level(&nodes[0])), (vec![0, 2], OLD.newest));
    shut_down(&nodes).await;
}
