use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use quorate_env::engine::memory::Memory;
use quorate_proto::catalog::Node;

use super::*;
use crate::cluster::bootstrap::{
    BootstrapSettings, BootstrapStage, Identity, JoinError, NodeInfo, join_or_create_cluster,
};
use crate::peers::JoinHandler;

/// The answer to nodes that want to join.
struct Answer(Result<Identity, JoinError>);

impl JoinHandler for Answer {
    fn add(&self, _: Option<String>, _: Node) -> BoxFuture<'_, Result<Identity, JoinError>> {
        Box::pin(std::future::ready(self.0.clone()))
    }

    fn check_unneeded(&self, _: u64) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
}

/// Starts a member that answers requests to join with `result`. Returns its address.
async fn start_member(number: u8, result: Result<Identity, JoinError>) -> (String, AbortOnDropHandle<()>) {
    let (listener, address) = bind().await;
    let info = NodeInfo {
        // New nodes ask the members in the order of their instances.
        node: Node { address: address.to_string(), instance: [number; 16], zone: None },
        expect: 2,
        shards: 1,
        replication_factor: 2,
        levels: FeatureLevels::SERVED,
        stage: BootstrapStage::Member { cluster: [7; 16], node: number.into() },
    };
    let local = local_node(number.into(), address);
    let peer_listener = PeerListener::new(Arc::clone(&local.connector), watch::channel(Some(info)).1);
    peer_listener.accept_peers(Peers::new(local), echo());
    peer_listener.accept_new_nodes(Arc::new(Answer(result)));
    (address.to_string(), peer_listener.listen(plain_network().listen(listener)))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_asks_the_next_member_if_one_cannot_add_it() {
    let added = Identity {
        cluster: [7; 16],
        node: 3,
        shards: 1,
        replication_factor: 2,
        is_initial: false,
        nodes: BTreeMap::new(),
    };
    let (cut_off, _first) = start_member(1, Err(JoinError::Retry("no leader".to_owned()))).await;
    let (connected, _second) = start_member(2, Ok(added.clone())).await;
    let settings = BootstrapSettings {
        join: vec![cut_off, connected],
        join_token: Some("token".to_owned()),
        levels: FeatureLevels::SERVED,
        ..BootstrapSettings::default()
    };
    let (engine, connector) = (Memory::new(), plain_connector());
    let (info, waiting_for) = (watch::Sender::new(None), watch::Sender::new(String::new()));
    let joined = join_or_create_cluster(&engine, &connector, &settings, || async { None }, &info, &waiting_for);
    let joined = tokio::time::timeout(TIMEOUT, joined).await.unwrap();
    assert_eq!(joined, Ok(added));
    assert!(waiting_for.borrow().ends_with("to add this node: no leader"), "{}", *waiting_for.borrow());
}
