//! Starts read the catalog without its leader, and still see each answered change.

use std::collections::BTreeMap;

use agentprocess::time::Span;
use quorate_testing::drafts::import_draft;
use tokio::time::{Instant, sleep, timeout};

use super::super::catalog_lease::{LEASE, LEASE_WAIT, RENEWED_FOR};
use super::test_network::{TestNetwork, start_with, wait_for_leader};
use super::*;

/// Three nodes with a published process. Each has just read the catalog, and the first one leads it.
async fn cluster() -> (TestNetwork, Vec<Arc<RaftGroups>>) {
    let network = TestNetwork::with_delay(Duration::from_millis(5));
    let mut nodes = Vec::new();
    for node in 1..=3 {
        let options = options(Arc::new(Memory::new()));
        nodes.push(start_with(&network, network.options_of(node, options)).await);
    }
    wait_for_leader(&nodes).await;
    let [org, process, by] = ["o", "p", "u"].map(str::to_owned);
    let publish = CatalogCommand::Publish { org, process, roles: BTreeMap::new(), escalations: None, by, hash: None };
    change(&nodes[0], import_draft()).await;
    change(&nodes[0], publish).await;
    nodes.sort_by_key(|node| !node.leads(GroupId::Catalog));
    for node in &nodes {
        assert_eq!(can_start(node).await, Ok(true));
    }
    (network, nodes)
}

async fn change(node: &RaftGroups, command: CatalogCommand) {
    node.propose(GroupId::Catalog, Command::Catalog(command)).await.unwrap().unwrap();
}

fn retire(retired: bool) -> CatalogCommand {
    let [org, process, by] = ["o", "p", "u"].map(str::to_owned);
    CatalogCommand::Retire { org, process, retired, by }
}

async fn can_start(node: &RaftGroups) -> Result<bool, Unavailable> {
    Ok(catalog::read::latest(&node.catalog_for_starts().await?, "o", "p").unwrap().is_some())
}

#[tokio::test(start_paused = true)]
async fn a_start_needs_no_message_until_the_lease_ends() {
    let (network, nodes) = cluster().await;
    network.disconnect(nodes[2].node());
    assert_eq!(can_start(&nodes[2]).await, Ok(true));
    sleep(LEASE).await;
    assert!(can_start(&nodes[2]).await.is_err());
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_distant_node_renews_its_lease_while_runs_start() {
    let (_network, nodes) = cluster().await;
    let renewals = async {
        while timeout(LEASE, nodes[2].catalog_lease_is_due()).await.is_ok() {
            nodes[2].renew_catalog_lease().await.unwrap();
        }
    };
    let starts = async {
        for _ in 0..5 {
            sleep(LEASE * 2).await;
            let began = Instant::now();
            assert_eq!(can_start(&nodes[2]).await, Ok(true));
            assert_eq!(began.elapsed(), Duration::ZERO);
        }
    };
    timeout(RENEWED_FOR * 2, async { tokio::join!(renewals, starts) }).await.expect("the renewals end");
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn every_node_sees_an_answered_change_without_waiting_for_its_lease() {
    let (_network, nodes) = cluster().await;
    let start = Instant::now();
    for (writer, retired) in [(0, true), (1, false), (2, true), (0, false)] {
        change(&nodes[writer], retire(retired)).await;
        for node in &nodes {
            assert_eq!(can_start(node).await, Ok(!retired));
        }
    }
    assert!(start.elapsed() < LEASE_WAIT);
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_change_waits_for_the_lease_of_a_node_that_is_cut_off() {
    let (network, nodes) = cluster().await;
    network.disconnect(nodes[2].node());
    change(&nodes[0], retire(true)).await;
    assert!(can_start(&nodes[2]).await.is_err());
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn another_node_completes_an_interrupted_change() {
    let (network, nodes) = cluster().await;
    network.disconnect(nodes[2].node());
    assert!(timeout(LEASE / 5, change(&nodes[0], retire(true))).await.is_err());
    assert_eq!(can_start(&nodes[1]).await, Ok(false));
    nodes[1].spread_catalog().await.unwrap();
    assert!(can_start(&nodes[2]).await.is_err());
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_was_suspended_has_no_lease() {
    let (network, nodes) = cluster().await;
    network.disconnect(nodes[2].node());
    nodes[2].clock.pass(Span(60_000));
    assert!(can_start(&nodes[2]).await.is_err());
    shut_down(&nodes).await;
}
