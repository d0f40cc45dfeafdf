//! Uses the pages as a browser does, with groups in memory.
#![expect(clippy::unwrap_used, reason = "tests")]

mod bindings;
mod editor;
mod figures;
mod hostile;
mod publish;
mod read;
mod steps_and_rules;
mod typed;
mod webhooks;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use http_body_util::BodyExt;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use tower::ServiceExt;

use crate::test_support::admin::{TestCaller, TestServer};
use crate::{browser, pages};

pub(super) const SUPPLIER: &str = include_str!("../../../../../examples/supplier-onboarding/PROCESS.md");

/// A server with its pages, and the cookies of people who have signed in.
pub(super) struct Browser {
    pub(super) server: TestServer,
    router: Router,
    cookies: BTreeMap<TestCaller, String>,
}

pub(super) struct Page {
    pub(super) status: StatusCode,
    pub(super) text: String,
    /// Where the browser goes next.
    pub(super) location: String,
}

impl Browser {
    pub(super) async fn new() -> Self {
        Self::over(TestServer::new()).await
    }

    pub(super) async fn over(server: TestServer) -> Self {
        let web = browser::web(Arc::clone(&server.operations), server.authenticator.clone());
        let mut cookies = BTreeMap::new();
        for who in [TestCaller::Operator, TestCaller::OtherOperator, TestCaller::Person] {
            let caller = server.authenticator.get().authenticate(server.token(who)).await.unwrap();
            cookies.insert(who, browser::sign_in(&web, caller).await);
        }
        Self { server, router: pages(web), cookies }
    }

    /// With the process `supplier-onboarding`.
    pub(super) async fn with_supplier() -> Self {
        let browser = Self::new().await;
        browser.server.import_and_publish(SUPPLIER, json!({ "finance-approver": "g_finance" })).await;
        browser
    }

    async fn send(&self, who: TestCaller, method: &str, path: &str, content_type: &str, body: impl Into<Body>) -> Page {
        let request = Request::builder().method(method).uri(path).header(header::COOKIE, &self.cookies[&who]);
        let request = request.header(header::CONTENT_TYPE, content_type).body(body.into()).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let location = response.headers().get(header::LOCATION).map(|to| to.to_str().unwrap().to_owned());
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8(bytes.to_vec()).unwrap();
        Page { status, text, location: location.unwrap_or_default() }
    }

    pub(super) async fn open(&self, who: TestCaller, path: &str) -> Page {
        self.send(who, "GET", path, "text/plain", String::new()).await
    }

    /// Opens a page that must exist.
    pub(super) async fn show(&self, who: TestCaller, path: &str) -> String {
        let page = self.open(who, path).await;
        assert_eq!(page.status, StatusCode::OK, "{path}: {}", page.text);
        page.text
    }

    pub(super) async fn post(&self, who: TestCaller, path: &str, fields: &[(&str, &str)]) -> Page {
        let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let fields = fields.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value)));
        let body = fields.collect::<Vec<_>>().join("&");
        self.send(who, "POST", path, "application/x-www-form-urlencoded", body).await
    }

    /// Sends the form of `/import` with these fields.
    pub(super) async fn import(&self, who: TestCaller, fields: &[(&str, &str)]) -> Page {
        let part = |(name, value): &(&str, &str)| {
            let file = if *name == "file" { "; filename=\"PROCESS.md\"" } else { "" };
            format!("--limit\r\nContent-Disposition: form-data; name=\"{name}\"{file}\r\n\r\n{value}\r\n")
        };
        let body = fields.iter().map(part).collect::<String>() + "--limit--\r\n";
        self.send(who, "POST", "/import", "multipart/form-data; boundary=limit", body).await
    }
}

/// The value of a hidden field.
pub(super) fn hidden<'a>(page: &'a str, name: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("name=\"{name}\" value=\"")).unwrap();
    rest.split('"').next().unwrap()
}

/// Checks that the page has all texts, in this order.
pub(super) fn assert_in_order(page: &str, texts: &[&str]) {
    let mut rest = page;
    for text in texts {
        rest = rest.split_once(text).unwrap_or_else(|| panic!("no {text:?} in {rest}")).1;
    }
}
