//! Calls of the tools and of the administration API from inside the server.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::request::Builder;
use axum::http::{Method, Request, StatusCode, header};
use axum::response::Response;
use futures_util::future::BoxFuture;
use quorate_env::live::Live;
use quorate_http::auth::Authenticator;
use quorate_http::http::observe::Metrics;
use quorate_http::http::rate_limit::RateLimit;
use quorate_model::admin::{ErrorBody, ErrorDetails};
use quorate_model::view::{self, RunView};
use quorate_proto::catalog::NoticeChoices;
use quorate_proto::{Caller, GroupId, Inbox, InboxQuery, Refusal, RunId};
use quorate_raft::groups::{GroupState, Unavailable};
use quorate_service::api::envelope::Envelope;
use quorate_service::api::{Api, FileBody, FileError, FileInfos, Names, Session, Subscription};
use quorate_statemachine::shard::data::hex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tower::ServiceExt as _;

use super::error::PageError;

/// Larger answers of the administration API are not shown on a page.
const ADMIN_BYTES_MAX: usize = 16 << 20;

/// What the pages need from the server.
pub struct Web {
    pub tools: Arc<dyn Tools>,
    /// [`admin::api`](quorate_http::admin::api).
    pub admin: Router,
    pub authenticator: Live<Authenticator>,
    /// URL of the public listener, without a slash at the end.
    pub public_url: String,
    /// The people to choose from at `quorate dev`. Elsewhere there are none.
    pub dev_people: Vec<DevPerson>,
    /// The same as for bearer tokens.
    pub rate_limit: Arc<RateLimit>,
    pub metrics: Arc<Metrics>,
    /// See [`require_pace`](quorate_http::http::transfer::require_pace).
    pub stall_timeout: Duration,
}

/// A person whom anybody can choose to be, at `quorate dev` only.
#[derive(Clone, Debug)]
pub struct DevPerson {
    /// E-mail address.
    pub name: String,
    /// What the person does in the examples.
    pub role: &'static str,
    pub token: String,
}

/// The tools, and what only the pages need.
pub trait Tools: Send + Sync {
    /// See [`Api::call`].
    fn call<'a>(&'a self, caller: &'a Caller, tool: &'a str, arguments: Vec<u8>) -> BoxFuture<'a, Option<Envelope>>;
    /// See [`Api::inbox`].
    fn inbox(&self, query: InboxQuery) -> BoxFuture<'_, Result<Inbox, Refusal>>;
    /// The state of the catalog, for what everybody in an organization may see.
    fn catalog(&self) -> BoxFuture<'_, Result<GroupState, Unavailable>>;
    fn now(&self) -> Timestamp;
    /// See `Groups::feature_level`.
    fn feature_level(&self) -> u32;
    fn names<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Names>;
    /// See [`Api::starters`].
    fn starters<'a>(&'a self, org: &'a str, runs: Vec<RunId>) -> BoxFuture<'a, BTreeMap<RunId, String>>;
    /// See [`Api::remember_person`].
    fn remember_person<'a>(
        &'a self,
        caller: &'a Caller,
        choices: Option<NoticeChoices>,
    ) -> BoxFuture<'a, Result<(), Refusal>>;
    fn runs(&self) -> &Api;
    /// See [`Api::sign_session`].
    fn sign_session<'a>(&'a self, session: &'a Session) -> BoxFuture<'a, Result<String, Refusal>>;
    /// See [`Api::session`].
    fn session<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Result<Option<Session>, Refusal>>;
    /// See [`Api::sign_attempt`].
    fn sign_attempt<'a>(&'a self, attempt: &'a [u8]) -> BoxFuture<'a, Result<String, Refusal>>;
    /// See [`Api::attempt`].
    fn attempt<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, Refusal>>;
    /// See [`Api::closed_item`].
    fn closed_item<'a>(&'a self, org: &'a str, item: &'a str) -> BoxFuture<'a, Result<Option<Object>, Refusal>>;
    /// See [`Api::file_infos`].
    fn file_infos<'a>(&'a self, org: &'a str, files: &'a BTreeSet<String>)
    -> BoxFuture<'a, Result<FileInfos, Refusal>>;
    /// See [`Api::file`].
    fn file(self: Arc<Self>, id: String, query: String) -> BoxFuture<'static, Result<FileBody, FileError>>;
    /// See [`Api::subscribe`].
    fn subscribe<'a>(&'a self, caller: &'a Caller, uri: String) -> BoxFuture<'a, Result<Subscription, Refusal>>;
}

impl Tools for Api {
    fn call<'a>(&'a self, caller: &'a Caller, tool: &'a str, arguments: Vec<u8>) -> BoxFuture<'a, Option<Envelope>> {
        Box::pin(Api::call(self, caller, tool, arguments))
    }

    fn inbox(&self, query: InboxQuery) -> BoxFuture<'_, Result<Inbox, Refusal>> {
        Box::pin(Api::inbox(self, query))
    }

    fn catalog(&self) -> BoxFuture<'_, Result<GroupState, Unavailable>> {
        Box::pin(self.groups().state(GroupId::Catalog))
    }

    fn runs(&self) -> &Api {
        self
    }

    fn now(&self) -> Timestamp {
        self.clock().now()
    }

    fn feature_level(&self) -> u32 {
        self.groups().feature_level()
    }

    fn names<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Names> {
        Box::pin(Names::read(&**self.groups(), org))
    }

    fn starters<'a>(&'a self, org: &'a str, runs: Vec<RunId>) -> BoxFuture<'a, BTreeMap<RunId, String>> {
        Box::pin(Api::starters(self, org, runs))
    }

    fn remember_person<'a>(
        &'a self,
        caller: &'a Caller,
        choices: Option<NoticeChoices>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(Api::remember_person(self, caller, choices))
    }

    fn sign_session<'a>(&'a self, session: &'a Session) -> BoxFuture<'a, Result<String, Refusal>> {
        Box::pin(Api::sign_session(self, session))
    }

    fn session<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Result<Option<Session>, Refusal>> {
        Box::pin(Api::session(self, text))
    }

    fn sign_attempt<'a>(&'a self, attempt: &'a [u8]) -> BoxFuture<'a, Result<String, Refusal>> {
        Box::pin(Api::sign_attempt(self, attempt))
    }

    fn attempt<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, Refusal>> {
        Box::pin(Api::attempt(self, text))
    }

    fn closed_item<'a>(&'a self, org: &'a str, item: &'a str) -> BoxFuture<'a, Result<Option<Object>, Refusal>> {
        Box::pin(Api::closed_item(self, org, item))
    }

    fn file_infos<'a>(
        &'a self,
        org: &'a str,
        files: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Result<FileInfos, Refusal>> {
        Box::pin(Api::file_infos(self, org, files))
    }

    fn file(self: Arc<Self>, id: String, query: String) -> BoxFuture<'static, Result<FileBody, FileError>> {
        Box::pin(async move { Api::file(&self, &id, &query).await })
    }

    fn subscribe<'a>(&'a self, caller: &'a Caller, uri: String) -> BoxFuture<'a, Result<Subscription, Refusal>> {
        Box::pin(Api::subscribe(self, caller, [uri].into()))
    }
}

/// Reads an answer of a shard.
pub(super) fn read_view<T: DeserializeOwned>(answer: &Object) -> Result<T, PageError> {
    view::read(answer).map_err(|error| PageError::internal(&format!("the answer of a shard: {error}")))
}

/// An answer of a tool.
#[derive(Deserialize)]
struct Answer<T> {
    data: Option<T>,
    error: Option<ErrorDetails>,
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

    /// The same for arguments that are JSON text already, and may be large.
    pub(super) async fn call_with_text<T: DeserializeOwned>(
        &self,
        caller: &Caller,
        tool: &str,
        arguments: Vec<u8>,
    ) -> Result<T, PageError> {
        let envelope = self.tools.call(caller, tool, arguments).await;
        let envelope = envelope.ok_or_else(|| PageError::internal(&format!("no tool {tool}")))?;
        let answer: Answer<T> = serde_json::from_str(&envelope.text)
            .map_err(|error| PageError::internal(&format!("the answer of {tool}: {error}")))?;
        match (answer.data, answer.error) {
            (Some(data), _) => Ok(data),
            (None, Some(error)) => Err(PageError::Refused(error)),
            (None, None) => Err(PageError::internal(&format!("the answer of {tool} is empty"))),
        }
    }

    pub(super) async fn get_run(&self, caller: &Caller, run: &str) -> Result<RunView, PageError> {
        self.call(caller, "get_run", &json!({ "runId": run })).await
    }

    /// Calls the administration API, such as `GET /admin/v1/cluster`.
    pub(super) async fn admin<T: DeserializeOwned>(
        &self,
        caller: &Arc<Caller>,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, PageError> {
        let body = body.map_or_else(Body::empty, |body| Body::from(body.to_string()));
        self.send(caller, Request::builder().method(method).uri(path), body).await
    }

    /// Changes something through the administration API. `request` was made when the form was rendered, so that a double
    /// click takes effect once. A person who goes back and sends other values makes another change.
    pub(super) async fn change<T: DeserializeOwned>(
        &self,
        caller: &Arc<Caller>,
        (method, path): (Method, &str),
        request: &str,
        body: String,
    ) -> Result<T, PageError> {
        let key = hex(&Sha256::digest(format!("{request}\n{body}")));
        let request = Request::builder().method(method).uri(path).header("idempotency-key", key);
        self.send(caller, request, Body::from(body)).await
    }

    async fn send<T: DeserializeOwned>(
        &self,
        caller: &Arc<Caller>,
        request: Builder,
        body: Body,
    ) -> Result<T, PageError> {
        let unexpected = |error: String| PageError::internal(&format!("the administration API: {error}"));
        let response = self.admin_response(caller, request, body).await?;
        let status = response.status();
        let body =
            to_bytes(response.into_body(), ADMIN_BYTES_MAX).await.map_err(|error| unexpected(error.to_string()))?;
        if status.is_success() {
            return serde_json::from_slice(&body).map_err(|error| unexpected(error.to_string()));
        }
        Err(match serde_json::from_slice::<ErrorBody>(&body) {
            Ok(body) => PageError::Refused(body.error),
            // A name in the path is not one that the API accepts.
            Err(_) if status == StatusCode::NOT_FOUND => PageError::not_found("There is nothing with this name."),
            Err(_) => unexpected(format!("status {status}")),
        })
    }

    /// A response of the administration API as it is, such as a file.
    pub(super) async fn admin_response(
        &self,
        caller: &Arc<Caller>,
        request: Builder,
        body: Body,
    ) -> Result<Response, PageError> {
        let request = request.header(header::CONTENT_TYPE, "application/json").extension(Arc::clone(caller)).body(body);
        let request = request.map_err(|error| PageError::internal(&error.to_string()))?;
        let Ok(response) = self.admin.clone().oneshot(request).await;
        Ok(response)
    }
}
