//! The interface between HTTP and the tools.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Bytes;
use quorate_proto::{Caller, Refusal};
use quorate_raft::groups::async_trait;
use quorate_service::api::envelope::Envelope;
use quorate_service::api::{self, Api, FileBody, FileError, Subscription, Tool};
use tokio::time::Instant;

/// The tools behind the MCP endpoint. Servers use [`Api`]. The tests of time limits, panics and shutdown need tools that hang or panic.
#[async_trait]
pub trait Tools: Send + Sync + 'static {
    /// All tools, in the order of `tools/list`.
    fn tools(&self) -> &'static [Tool];

    /// Calls a tool with its arguments as they were sent. Returns `None` if there is no such tool.
    async fn call(&self, caller: &Caller, tool: &str, arguments: Bytes) -> Option<Envelope>;

    /// The answer to a call that is larger than a request may be.
    fn too_large(&self, tool: &Tool) -> Envelope;

    /// The resource with this URI, or `None` if there is none.
    async fn read_resource(&self, caller: &Caller, uri: &str) -> Option<Envelope>;

    /// Waits for changes of the resources that the caller can read.
    async fn subscribe(&self, caller: &Caller, uris: BTreeSet<String>) -> Result<Subscription, Refusal>;

    /// Whether the cluster was restored with `--copy`.
    fn is_copy(&self) -> bool {
        false
    }

    /// Waits after the empty answer of a call that arrived at `start`. Returns whether there seems to be another before the wait is over.
    async fn wait_for_answer(&self, _: &Caller, _: &Tool, _arguments: &[u8], _start: Instant) -> bool {
        false
    }

    /// The file at `/files/{id}?{query}`.
    async fn file(self: Arc<Self>, id: &str, query: &str) -> Result<FileBody, FileError>;
}

#[async_trait]
impl Tools for Api {
    fn tools(&self) -> &'static [Tool] {
        api::tools()
    }

    fn is_copy(&self) -> bool {
        Api::is_copy(self)
    }

    async fn call(&self, caller: &Caller, tool: &str, arguments: Bytes) -> Option<Envelope> {
        Api::call(self, caller, tool, arguments).await
    }

    fn too_large(&self, tool: &Tool) -> Envelope {
        Api::too_large(self, tool)
    }

    async fn read_resource(&self, caller: &Caller, uri: &str) -> Option<Envelope> {
        Api::read_resource(self, caller, uri).await
    }

    async fn subscribe(&self, caller: &Caller, uris: BTreeSet<String>) -> Result<Subscription, Refusal> {
        Api::subscribe(self, caller, uris).await
    }

    async fn wait_for_answer(&self, caller: &Caller, tool: &Tool, arguments: &[u8], start: Instant) -> bool {
        Api::wait_for_answer(self, caller, tool, arguments, start).await
    }

    async fn file(self: Arc<Self>, id: &str, query: &str) -> Result<FileBody, FileError> {
        Api::file(&self, id, query).await
    }
}
