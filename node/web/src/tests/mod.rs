//! Signing in, sessions, and attacks on both. The identity provider is a small one of these tests; `tests/system/browser/sign_in` uses a
//! real one.
#![expect(clippy::unwrap_used, reason = "tests")]

mod attacks;
mod provider;
mod proxy;
mod sign_in;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use axum::body::{Body, to_bytes};
use axum::http::header::{self, HeaderMap};
use axum::http::{Method, Request, StatusCode};
use axum::routing::post;
use axum::{Extension, Router};
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_http::auth::Authenticator;
use quorate_http::http::body::BodyReader;
use quorate_http::http::rate_limit::{FairSharing, RateLimit};
use quorate_raft::memory::MemoryGroups;
use quorate_service::api::{Api, Settings};
use tower::ServiceExt as _;

use super::visitor::Visitor;
use super::{Web, pages};

use provider::Provider;

const PUBLIC_URL: &str = "https://quorate.example.com";

/// Two nodes of one cluster.
struct Nodes {
    clock: Arc<Clock>,
    groups: Arc<MemoryGroups>,
    provider: Provider,
    /// Of the first node.
    api: Arc<Api>,
    first: Router,
    second: Router,
    /// A page of the first node that only takes a form.
    form: Router,
}

impl Nodes {
    async fn start() -> Self {
        Self::start_at(PUBLIC_URL).await
    }

    async fn start_at(public_url: &str) -> Self {
        Self::start_with(public_url, FairSharing::default()).await
    }

    async fn start_with(public_url: &str, sharing: FairSharing) -> Self {
        let provider = Provider::start().await;
        let clock = Arc::new(Clock::test(Timestamp(i64::try_from(provider::now_s() * 1000).unwrap())));
        let groups = Arc::new(MemoryGroups::new(1, Arc::clone(&clock)));
        let api = || Arc::new(Api::new(Arc::clone(&groups) as _, Settings::new(public_url), Arc::clone(&clock)));
        let web = |api: &Arc<Api>| Web {
            api: Arc::clone(api),
            operations: Arc::new(crate::test_support::admin::operations(api)),
            tracker: tokio_util::task::TaskTracker::new(),
            authenticator: Live::fixed(Authenticator::new(&provider.settings()).unwrap()),
            public_url: public_url.to_owned(),
            dev_people: Vec::new(),
            rate_limit: Arc::new(RateLimit::new(sharing)),
            metrics: Arc::default(),
            stall_timeout: Duration::from_millis(200),
        };
        let (first, second) = (api(), api());
        let form = Router::new().route("/form", post(async |_: Visitor| "saved")).with_state(Arc::new(web(&first)));
        let bodies = Arc::new(BodyReader::new(1 << 20, Duration::from_millis(200)));
        let pages = [&first, &second].map(|api| pages(web(api)).layer(Extension(Arc::clone(&bodies))));
        let [first_pages, second_pages] = pages;
        Self { clock, groups, provider, api: first, first: first_pages, second: second_pages, form }
    }

    fn wait_minutes(&self, minutes: u64) {
        self.clock.advance(Span(minutes * 60_000));
    }
}

/// A browser that keeps cookies.
#[derive(Clone, Default)]
struct Browser(BTreeMap<String, String>);

struct Page {
    status: StatusCode,
    headers: HeaderMap,
    text: String,
}

impl Page {
    fn location(&self) -> &str {
        self.headers.get(header::LOCATION).map_or_default(|location| location.to_str().unwrap())
    }
}

impl Browser {
    async fn get(&mut self, node: &Router, path: &str) -> Page {
        self.send(node, Method::GET, path, "").await
    }

    async fn send(&mut self, node: &Router, method: Method, path: &str, form: &str) -> Page {
        let cookies: Vec<_> = self.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert!(cookies.join("; ").len() < 8000, "nginx refuses the request");
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "quorate.example.com")
            .header("sec-fetch-site", "same-origin")
            .header("sec-fetch-dest", "document")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::COOKIE, cookies.join("; "));
        let response = node.clone().oneshot(request.body(Body::from(form.to_owned())).unwrap()).await.unwrap();
        let (head, body) = response.into_parts();
        let bytes: usize = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
        // The listener adds the status line, the date and the request id.
        assert!(bytes < 3900, "nginx refuses the response: {:?}", head.headers);
        for cookie in head.headers.get_all(header::SET_COOKIE) {
            let cookie = cookie.to_str().unwrap();
            assert!(cookie.contains("; HttpOnly; SameSite=Lax; Secure"), "{cookie}");
            let (name, value) = cookie.split(';').next().unwrap().split_once('=').unwrap();
            if value.is_empty() {
                self.0.remove(name);
            } else {
                self.0.insert(name.to_owned(), value.to_owned());
            }
        }
        let text = to_bytes(body, 1 << 20).await.unwrap();
        Page { status: head.status, headers: head.headers, text: String::from_utf8(text.to_vec()).unwrap() }
    }

    /// Signs in at the first node. Returns the last page.
    async fn sign_in(&mut self, nodes: &Nodes, path: &str) -> Page {
        let mut page = self.get(&nodes.first, path).await;
        while page.location().starts_with('/') {
            page = self.get(&nodes.first, page.location()).await;
        }
        let back = nodes.provider.sign_in(page.location());
        self.get(&nodes.first, &back).await
    }
}
