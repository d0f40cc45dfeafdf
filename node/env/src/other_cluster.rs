//! Asks which cluster runs at an address. A restored cluster does that before it replaces the old one.

use std::sync::Arc;

use futures_util::future::BoxFuture;

/// The path below `public_url` that tells the cluster's id. It needs no token.
pub const CLUSTER_ID_PATH: &str = "/cluster-id";

/// Takes a `public_url`, and returns within a few seconds.
pub type AskCluster = Arc<dyn Fn(String) -> BoxFuture<'static, ProbeResult> + Send + Sync>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    /// A node of the cluster with this id has answered.
    Cluster(String),
    /// The machine has refused the connection.
    Nobody,
    /// The check failed with this error. A time-out or the answer of a proxy proves nothing.
    Unknown(String),
}
