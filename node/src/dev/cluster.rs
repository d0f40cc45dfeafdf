//! The cluster of `quorate dev --nodes N`: all nodes run in one process and connect over loopback.

use anyhow::Context;
use quorate_cluster::cluster::bootstrap::BootstrapSettings;
use quorate_proto::FeatureLevels;
use tokio::net::TcpListener;

use crate::config::REPLICATION_FACTOR;
use crate::server::ClusterOptions;

/// The cluster options of each node: `None` for a single node. The ports can differ after a restart, since a node's address may
/// change.
pub(crate) async fn options(nodes: u16, shards: u16) -> anyhow::Result<Vec<Option<ClusterOptions>>> {
    if nodes == 1 {
        return Ok(vec![None]);
    }
    let mut listeners = Vec::new();
    for _ in 0..nodes {
        let listener = TcpListener::bind("127.0.0.1:0").await.context("cannot listen for peers")?;
        listeners.push((listener.local_addr()?.to_string(), listener));
    }
    // A new cluster numbers its nodes in the order of their addresses. So node 1 gets the folder node-1.
    listeners.sort_by(|a, b| a.0.cmp(&b.0));
    let join: Vec<_> = listeners.iter().map(|(address, _)| address.clone()).collect();
    listeners.into_iter().map(|(_, listener)| member(listener, &join, shards).map(Some)).collect()
}

/// The options of one node. `join` has the peer addresses of all nodes.
pub(crate) fn member(listener: TcpListener, join: &[String], shards: u16) -> anyhow::Result<ClusterOptions> {
    let settings = BootstrapSettings {
        address: listener.local_addr()?.to_string(),
        join: join.to_vec(),
        expect: u16::try_from(join.len())?,
        shards,
        replication_factor: REPLICATION_FACTOR,
        zone: None,
        join_token: None,
        dead_node_remove_after: None,
        add_shards_after: std::time::Duration::ZERO,
        levels: FeatureLevels::SERVED,
    };
    Ok(ClusterOptions { listener, settings, tls: None, secret: None, wrap_network: None })
}
