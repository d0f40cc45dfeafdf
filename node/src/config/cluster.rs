//! Settings of a node that belongs to a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_adapters::peers::ClusterTls;
use serde::Deserialize;

use super::{ClusterSecret, Errors};

/// Default number of replicas of each shard.
pub const REPLICATION_FACTOR: u16 = 3;
const REPLICATION_FACTOR_MAX: u16 = 7;
/// All initial nodes must run at the same time.
const BOOTSTRAP_NODES_MAX: u16 = 9;
/// A day, since a removed node can only come back with an empty data folder.
const DEAD_NODE_REMOVE_AFTER_S: u64 = 24 * 3600;
/// A shard stays for ever, and the new node may only replace a machine.
const ADD_SHARDS_AFTER_S: u64 = 3600;
/// A day, so that operators can go back to the previous release.
pub const UPGRADE_AFTER_S: u64 = 24 * 3600;
/// Where Kubernetes puts it by default.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const ZONE_BYTES_MAX: usize = 64;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// Address that the node listens on for its peers.
    pub listen: SocketAddr,
    /// Host and port where peers reach the node. Default: `listen`.
    pub address: Option<String>,
    /// Number of initial nodes, including this one. Must be the same on all of them. Ignored once the cluster exists.
    pub bootstrap_expect: u16,
    /// Number of replicas of each shard: an odd number, the same on all initial nodes. It cannot change later.
    #[serde(default = "default_replication_factor")]
    pub replication_factor: u16,
    /// The node's failure domain, such as a data centre. Replicas of a shard are placed in different zones.
    pub zone: Option<String>,
    /// The same as `operated_by` at the top level.
    pub operated_by: Option<String>,
    /// Host and port of the other nodes. The list may include this node. One name can have the addresses of all nodes, if their
    /// certificates include it.
    #[serde(default)]
    pub join: Vec<String>,
    /// File with a join token from `quorate cluster join-token`: one line. A node with an empty data folder needs it to
    /// join an existing cluster.
    pub join_token_file: Option<PathBuf>,
    /// File with a secret that all nodes share. With it, a node with an empty data folder creates the cluster with the other
    /// initial nodes, or joins the existing one.
    pub secret_file: Option<PathBuf>,
    /// A node that was removed joins as a new node once no other node needs its data, and then deletes that data.
    #[serde(default)]
    pub rejoin: bool,
    /// Name of the Kubernetes `StatefulSet` of this node. If a smaller set stops the node, it first leaves the cluster for good.
    pub stateful_set: Option<String>,
    /// Folder with the token for the Kubernetes API.
    #[serde(default = "default_service_account_dir")]
    pub service_account_dir: PathBuf,
    /// A node that has not answered for this time is removed from the cluster, in seconds. 0: never.
    #[serde(default = "default_dead_node_remove_after_s")]
    pub dead_node_remove_after_s: u64,
    /// Without the setting `shards`, a new node gets a shard once the cluster has had the same nodes for this time, in seconds.
    #[serde(default = "default_add_shards_after_s")]
    pub add_shards_after_s: u64,
    /// A new feature level is used this long after the last node was upgraded, in seconds. Until then, operators can go back
    /// to the previous release.
    #[serde(default = "default_upgrade_after_s")]
    pub upgrade_after_s: u64,
    /// Required unless `insecure` is set.
    pub tls: Option<ClusterTls>,
    /// Disables TLS between nodes. Only for a network that nobody else can reach.
    #[serde(default)]
    pub insecure: bool,
}

fn default_replication_factor() -> u16 {
    REPLICATION_FACTOR
}

fn default_dead_node_remove_after_s() -> u64 {
    DEAD_NODE_REMOVE_AFTER_S
}

fn default_add_shards_after_s() -> u64 {
    ADD_SHARDS_AFTER_S
}

fn default_upgrade_after_s() -> u64 {
    UPGRADE_AFTER_S
}

fn default_service_account_dir() -> PathBuf {
    SERVICE_ACCOUNT_DIR.into()
}

pub fn validate_zone(zone: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if (1..=ZONE_BYTES_MAX).contains(&zone.len()) && zone.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!("{zone:?} is not a valid zone; use 1 to {ZONE_BYTES_MAX} letters, digits, -, _ and dots"))
}

impl ClusterConfig {
    /// Host and port where peers reach the node.
    pub fn address(&self) -> String {
        self.address.clone().unwrap_or_else(|| self.listen.to_string())
    }

    pub(super) fn validate(&self, errors: &mut Errors) {
        if self.bootstrap_expect == 0 || self.bootstrap_expect > BOOTSTRAP_NODES_MAX {
            let message = format!("set the number of initial nodes, from 1 to {BOOTSTRAP_NODES_MAX}");
            errors.add("cluster.bootstrap_expect", message);
        }
        if self.replication_factor.is_multiple_of(2) || self.replication_factor > REPLICATION_FACTOR_MAX {
            let message = "must be 1, 3, 5 or 7; an even number survives no more failures than one replica less";
            errors.add("cluster.replication_factor", message);
        }
        if let Some(Err(error)) = self.zone.as_deref().map(validate_zone) {
            errors.add("cluster.zone", error);
        }
        self.validate_addresses(errors);
        if let Some(file) = self.join_token_file.as_ref().filter(|file| !file.is_file()) {
            errors.add("cluster.join_token_file", format!("file {} does not exist", file.display()));
        }
        self.validate_secret(errors);
        match (&self.tls, self.insecure) {
            (Some(_), true) => errors.add("cluster.insecure", "conflicts with cluster.tls; remove one of them"),
            (None, false) => {
                let message = "required; set certificate, key and authority for TLS between nodes (or set \
                               cluster.insecure: true if nobody else can reach this network)";
                errors.add("cluster.tls", message);
            }
            (Some(tls), false) => {
                let files = [("certificate", &tls.certificate), ("key", &tls.key), ("authority", &tls.authority)];
                for (name, file) in files.into_iter().filter(|(_, file)| !file.is_file()) {
                    errors.add(format!("cluster.tls.{name}"), format!("file {} does not exist", file.display()));
                }
            }
            (None, true) => {}
        }
    }

    fn validate_secret(&self, errors: &mut Errors) {
        let secret = self.secret_file.as_deref();
        if let Some(Err(error)) = secret.map(ClusterSecret::read) {
            errors.add("cluster.secret_file", error);
        }
        if secret.is_some() && self.join_token_file.is_some() {
            errors.add("cluster.join_token_file", "not needed with cluster.secret_file; remove one of them");
        }
        if secret.is_none() && self.rejoin {
            errors.add("cluster.rejoin", "requires cluster.secret_file, with which the node joins again");
        }
    }

    fn validate_addresses(&self, errors: &mut Errors) {
        if self.address.is_none() && (self.listen.ip().is_unspecified() || self.listen.port() == 0) {
            let message = "required, because peers cannot connect to the address in cluster.listen; set this node's host \
                           and port";
            errors.add("cluster.address", message);
        }
        if let Some(address) = self.address.as_ref().filter(|address| !is_host_and_port(address)) {
            let message = format!("{address:?} is not a host and port; write it like quorate-0.example:7000");
            errors.add("cluster.address", message);
        }
        for (index, address) in self.join.iter().enumerate().filter(|(_, address)| !is_host_and_port(address)) {
            let message = format!("{address:?} is not a host and port; write it like quorate-1.example:7000");
            errors.add(format!("cluster.join[{index}]"), message);
        }
        if self.bootstrap_expect > 1 && self.join.iter().all(|address| *address == self.address()) {
            errors.add("cluster.join", "required; list the addresses of the other nodes");
        }
    }
}

fn is_host_and_port(text: &str) -> bool {
    let host_and_port = text.rsplit_once(':');
    host_and_port.is_some_and(|(host, port)| {
        let plain = !host.contains([':', '/']) || (host.starts_with('[') && host.ends_with(']'));
        !host.is_empty() && plain && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}
