//! The set of machines that an orchestrator runs, such as a Kubernetes `StatefulSet`.

use futures_util::future::BoxFuture;

pub trait PodSet: Send + Sync {
    fn name(&self) -> &str;

    /// Whether the set no longer has this node's pod, so that the node does not come back.
    fn dropped_this_pod(&self) -> BoxFuture<'_, anyhow::Result<bool>>;
}
