//! Calls of the tools and of the operations.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_env::live::Live;
use quorate_http::auth::Authenticator;
use quorate_http::http::observe::Metrics;
use quorate_http::http::rate_limit::RateLimit;
use quorate_model::view::{self, RunView};
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, GroupId};
use quorate_raft::groups::{GroupState, Unavailable};
use quorate_service::api::{Api, Names};
use quorate_service::operations::{OperationError, Operations};
use quorate_views::Fields;
use quorate_views::envelope::EnvelopeView;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

use super::error::PageError;

/// What the pages need from the server.
pub struct Web {
    pub api: Arc<Api>,
    pub operations: Arc<Operations>,
    pub authenticator: Live<Authenticator>,
    /// URL of the public listener, without a slash at the end.
    pub public_url: String,
    /// The people to choose from at `quorate dev`. Elsewhere there are none.
    pub dev_people: Vec<DevPerson>,
    /// The rate limit, shared with requests that have bearer tokens.
    pub rate_limit: Arc<RateLimit>,
    pub metrics: Arc<Metrics>,
    /// How long a transfer may stall. See [`require_pace`](quorate_http::http::transfer::require_pace).
    pub stall_timeout: Duration,
    /// Runs the changes. Must be the tracker of [`serve`](quorate_http::http::serve::serve).
    pub tracker: TaskTracker,
}

/// One of the people at `quorate dev --sample`, and only there.
pub const SAMPLE_OWNER: &str = "kim@example.com";

/// A person whom anybody can choose to be, at `quorate dev` only.
#[derive(Clone, Debug)]
pub struct DevPerson {
    /// The person's e-mail address.
    pub name: String,
    /// What the person does in the examples.
    pub role: &'static str,
    pub token: String,
}

pub(super) fn read_view<T: Fields>(answer: &Object) -> Result<T, PageError> {
    T::read_fields(answer).map_err(|error| PageError::internal(&format!("the answer of a shard: {error}")))
}

impl Web {
    /// Calls a tool as an MCP client does, and returns its `data`. `arguments` writes itself as JSON, such as a [`Value`], or an
    /// [`Object`] that keeps all digits of its numbers.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        caller: &Caller,
        tool: &str,
        arguments: &impl Display,
    ) -> Result<T, PageError> {
        self.call_with_text(caller, tool, arguments.to_string().into_bytes()).await
    }

    /// Calls a tool with arguments that are already JSON text, and may be large.
    pub(super) async fn call_with_text<T: DeserializeOwned>(
        &self,
        caller: &Caller,
        tool: &str,
        arguments: Vec<u8>,
    ) -> Result<T, PageError> {
        let envelope = self.api.call(&caller.without_verdicts(), tool, arguments).await;
        let envelope = envelope.ok_or_else(|| PageError::internal(&format!("no tool {tool}")))?;
        let answer: EnvelopeView<T> = view::read(&envelope.text)
            .map_err(|error| PageError::internal(&format!("the answer of {tool}: {error}")))?;
        match (answer.data, answer.error) {
            (Some(data), _) => Ok(data),
            (None, Some(error)) => Err(PageError::Refused(error.into())),
            (None, None) => Err(PageError::internal(&format!("the answer of {tool} is empty"))),
        }
    }

    pub(super) async fn get_run(&self, caller: &Caller, run: &str) -> Result<RunView, PageError> {
        let mut view: RunView = self.call(caller, "get_run", &json!({ "runId": run })).await?;
        view.input_files = self.api.input_files(caller, &view).await?;
        Ok(view)
    }

    /// The state of the catalog, for what everybody in an organization may see.
    pub(super) async fn catalog(&self) -> Result<GroupState, Unavailable> {
        self.api.groups().state(GroupId::Catalog).await
    }

    pub(super) fn has_sample(&self) -> bool {
        self.dev_people.iter().any(|person| person.name == SAMPLE_OWNER)
    }

    pub(super) fn now(&self) -> Timestamp {
        self.api.clock().now()
    }

    pub(super) async fn names(&self, org: &str) -> Names {
        Names::read(&**self.api.groups(), org).await
    }

    /// Runs an operation that changes something. It completes even if the browser disconnects, since some changes must reach
    /// several groups.
    pub(super) async fn change<T, F>(
        &self,
        FormChange { caller, request, input }: FormChange<'_>,
        operation: impl FnOnce(Arc<Operations>, ChangeId) -> F,
    ) -> Result<T, PageError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, OperationError>> + Send + 'static,
    {
        let mut form = json!([caller.org, caller.id, request, input]);
        // Another node, maybe of another version, must get the same id.
        form.sort_all_objects();
        let digest = Sha256::digest(form.to_string());
        let id =
            ChangeId { request: std::array::from_fn(|i| digest[i]), body: std::array::from_fn(|i| digest[16 + i]) };
        let task = self.tracker.spawn(operation(Arc::clone(&self.operations), id).in_current_span());
        Ok(task.await.map_err(|error| PageError::internal(&format!("an operation panicked: {error}")))??)
    }
}

/// Identifies a change. A double click sends the same one twice, and it takes effect once. A person who goes back and sends other
/// values makes another change.
pub(super) struct FormChange<'a> {
    caller: &'a Caller,
    request: &'a str,
    input: Value,
}

impl<'a> FormChange<'a> {
    /// `request` was made when the form was rendered. `input` has the name of the operation and all its arguments.
    pub(super) fn new(caller: &'a Caller, request: &'a str, input: Value) -> Self {
        Self { caller, request, input }
    }
}
