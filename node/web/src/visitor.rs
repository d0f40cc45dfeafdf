//! The person who asks for a page.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, FromRequestParts};
use axum::http::request::Parts;
use axum::http::{Method, header};
use quorate_http::http::bearer::UNKNOWN_LENGTH;
use quorate_http::http::rate_limit::RequestPermit;
use quorate_model::view::Locale;
use quorate_proto::{Caller, Refusal};
use quorate_service::operations::{Auditor, Human, Inspector, Operations, Operator, Owner, Publisher, Viewer};
use quorate_statemachine::rights;
use serde_json::Value;

use super::Web;
use super::backend::FormChange;
use super::error::PageError;
use super::frame::UrgentItem;
use super::frame::{Frame, Section};
use super::next_item::NAVIGATION_LIMIT;
use super::session::cookie;
use super::time::Clock;

/// A person who has signed in. Others are sent to the sign-in page.
pub(super) struct Visitor {
    pub(super) caller: Arc<Caller>,
    /// Writes times as this person reads them.
    pub(super) clock: Clock,
    /// The number of items and the most urgent ones, for the navigation. `None` if they are not known, and in the inbox, which reads them itself.
    inbox: Option<(u64, Vec<UrgentItem>)>,
    /// Whether the server is `quorate dev`.
    pub(super) is_dev: bool,
    has_sample: bool,
    /// The processes that the person owns, for links and buttons. Empty for operators, and if they are not known.
    owned: BTreeSet<String>,
    operations: Arc<Operations>,
    _turn: RequestPermit,
}

impl FromRequestParts<Arc<Web>> for Visitor {
    type Rejection = PageError;

    async fn from_request_parts(parts: &mut Parts, web: &Arc<Web>) -> Result<Self, PageError> {
        let address = parts.extensions.get::<ConnectInfo<IpAddr>>().map(|info| info.0);
        let session = web.session(&parts.headers).await?;
        // Only when a browser opens a page: a form would be lost, and a script cannot follow to the identity provider.
        let opens_page = parts.headers.get("sec-fetch-dest").is_some_and(|kind| kind == "document");
        let may_ask = opens_page && parts.method == Method::GET;
        let Some(session) = session.filter(|session| !(may_ask && web.is_old(session))) else {
            web.rate_limit.wait_for_address(address).await;
            return Err(signed_out(parts));
        };
        let mut caller = session.caller;
        let turn = web.rate_limit.wait((&caller.org, &caller.id), body_bytes(parts)).await.map_err(|exceeded| {
            web.metrics.count_limit_refusal(exceeded.name());
            PageError::refused("too_many_requests", "You sent too many requests at once. Wait a moment.")
        })?;
        caller.client.address = address.map(|address| address.to_string());
        let mut clock = Clock::new(cookie(&parts.headers, "zone"), web.now());
        let languages = parts.headers.get(header::ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
        clock.locale = Locale::of(languages.unwrap_or_default());
        if let Some(process) = parts.uri.path().strip_prefix("/processes/").and_then(|rest| rest.split('/').next()) {
            clock.titles = web.names(&caller.org).await.titles(process);
        }
        let is_inbox = parts.uri.path() == "/" || parts.uri.path().starts_with("/inbox/");
        let inbox = async { if is_inbox { None } else { web.urgent_items(&caller, &clock).await } };
        let (mut inbox, owned) = tokio::join!(inbox, owned_processes(web, &caller));
        if let Some((open, _)) = inbox.as_mut().filter(|_| caller.operator || !owned.is_empty())
            && let Ok(Some((calls, _))) = tokio::time::timeout(NAVIGATION_LIMIT, web.unreconciled_calls(&caller)).await
        {
            *open += calls.len() as u64;
        }
        Ok(Self {
            caller: Arc::new(caller),
            clock,
            inbox,
            is_dev: !web.dev_people.is_empty(),
            has_sample: web.has_sample(),
            owned,
            operations: Arc::clone(&web.operations),
            _turn: turn,
        })
    }
}

async fn owned_processes(web: &Web, caller: &Caller) -> BTreeSet<String> {
    if rights::reads_everything(caller) {
        return BTreeSet::new();
    }
    let owned = tokio::time::timeout(NAVIGATION_LIMIT, web.api.owned_processes(caller)).await;
    owned.ok().and_then(Result::ok).unwrap_or_default()
}

fn signed_out(parts: &Parts) -> PageError {
    if !parts.method.is_safe() {
        return PageError::NotSent;
    }
    PageError::SignedOut { path: parts.uri.path_and_query().map_or("/", |path| path.as_str()).to_owned() }
}

fn body_bytes(parts: &Parts) -> u64 {
    let stated = parts.headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    stated.unwrap_or(if parts.method.is_safe() { 0 } else { UNKNOWN_LENGTH })
}

impl Visitor {
    pub(super) fn human(&self) -> Result<Human, Refusal> {
        Human::new(&self.caller)
    }

    pub(super) fn operator(&self) -> Result<Operator, Refusal> {
        Operator::new(&self.caller)
    }

    pub(super) fn auditor(&self) -> Result<Auditor, Refusal> {
        Auditor::new(&self.caller)
    }

    pub(super) async fn owner(&self) -> Result<Owner, Refusal> {
        self.operations.allow(&self.caller).await
    }

    pub(super) async fn publisher(&self) -> Result<Publisher, Refusal> {
        self.operations.allow(&self.caller).await
    }

    pub(super) async fn inspector(&self) -> Result<Inspector, Refusal> {
        self.operations.allow(&self.caller).await
    }

    pub(super) async fn viewer(&self) -> Result<Viewer, Refusal> {
        self.operations.allow(&self.caller).await
    }

    /// Whether to offer what owners do. The operation decides again.
    pub(super) fn owns(&self, process: &str) -> bool {
        self.caller.operator || self.owned.contains(process)
    }

    pub(super) fn owns_any(&self) -> bool {
        self.caller.operator || !self.owned.is_empty()
    }

    /// Whether to link to what owners and auditors read.
    pub(super) fn inspects(&self, process: &str) -> bool {
        rights::reads_everything(&self.caller) || self.owned.contains(process)
    }

    /// See [`FormChange::new`].
    pub(super) fn form_change<'a>(&'a self, request: &'a str, input: Value) -> FormChange<'a> {
        FormChange::new(&self.caller, request, input)
    }

    pub(super) fn name(&self) -> &str {
        self.caller.person.as_deref().unwrap_or(&self.caller.id)
    }

    pub(super) fn frame(&self, title: &str, section: Section) -> Frame {
        let mut frame = Frame::without_person(title, section);
        frame.person = Some(self.name().to_owned());
        frame.is_dev = self.is_dev;
        frame.is_operator = self.caller.operator;
        frame.reads_everything = rights::reads_everything(&self.caller);
        frame.only_reads = rights::change(&self.caller).is_err();
        frame.owned.clone_from(&self.owned);
        frame.has_sample = self.has_sample;
        if let Some((open, urgent)) = &self.inbox {
            frame.set_inbox(*open, urgent.clone());
        }
        frame
    }
}

/// The id of a change. A form has it from the start, so that a double click takes effect once.
pub(crate) fn new_request() -> String {
    uuid::Uuid::new_v4().to_string()
}
