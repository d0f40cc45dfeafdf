//! The interface between HTTP and the tools.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Bytes;
use quorate_proto::{Caller, Refusal};
use quorate_raft::groups::Groups;
use quorate_service::api::envelope::Envelope;
use quorate_service::api::{self, Api, FileBody, FileError, Subscription, Tool};

pub trait Tools: Send + Sync + 'static {
    /// All tools, in the order of `tools/list`.
    fn tools(&self) -> &'static [Tool];

    /// Calls a tool with its arguments as they were sent. Returns `None` if there is no such tool.
    fn call(&self, caller: &Caller, tool: &str, arguments: Bytes) -> impl Future<Output = Option<Envelope>> + Send;

    /// The answer to a call that is larger than a request may be.
    fn too_large(&self, tool: &Tool) -> Envelope;

    /// The resource with this URI, or `None` if there is none.
    fn read_resource(&self, caller: &Caller, uri: &str) -> impl Future<Output = Option<Envelope>> + Send;

    /// Waits for changes of the resources that the caller can read.
    fn subscribe(
        &self,
        caller: &Caller,
        uris: BTreeSet<String>,
    ) -> impl Future<Output = Result<Subscription, Refusal>> + Send;

    /// The file at `/files/{id}?{query}`.
    fn file(self: &Arc<Self>, id: &str, query: &str) -> impl Future<Output = Result<FileBody, FileError>> + Send;
}

impl<G: Groups> Tools for Api<G> {
    fn tools(&self) -> &'static [Tool] {
        api::tools()
    }

    fn call(&self, caller: &Caller, tool: &str, arguments: Bytes) -> impl Future<Output = Option<Envelope>> + Send {
        Self::call(self, caller, tool, arguments)
    }

    fn too_large(&self, tool: &Tool) -> Envelope {
        Self::too_large(self, tool)
    }

    fn read_resource(&self, caller: &Caller, uri: &str) -> impl Future<Output = Option<Envelope>> + Send {
        Self::read_resource(self, caller, uri)
    }

    fn subscribe(
        &self,
        caller: &Caller,
        uris: BTreeSet<String>,
    ) -> impl Future<Output = Result<Subscription, Refusal>> + Send {
        Self::subscribe(self, caller, uris)
    }

    fn file(self: &Arc<Self>, id: &str, query: &str) -> impl Future<Output = Result<FileBody, FileError>> + Send {
        Self::file(self, id, query)
    }
}
