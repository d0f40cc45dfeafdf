//! The pages for operators, used as a browser does, with groups in memory. `node/tests/cli/pages.rs` has a real cluster.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use http_body_util::BodyExt;
use quorate_env::live::Live;
use quorate_proto::{Caller, CallerKind, ClientInfo};
use quorate_service::operations::{OperatedBy, Operations};
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::test_support::admin::TestCaller::{self, Operator, OtherOperator, Person};
use crate::test_support::admin::{BASE, TestServer};
use crate::{Web, browser, pages};

const SCRIPT: &str = "<script>alert(1)</script>";

struct Browser {
    server: TestServer,
    router: Router,
}

fn web(server: &TestServer) -> Web {
    browser::web(Arc::clone(&server.operations), server.authenticator.clone())
}

impl Browser {
    /// With a process, and two runs that a caller with a hostile name has started.
    async fn new() -> Self {
        let server = TestServer::new();
        server.import_and_publish(BASE, json!({})).await;
        let browser = Self { router: pages(web(&server)), server };
        for request in ["one", "two"] {
            browser.start_run(SCRIPT, request).await;
        }
        browser
    }

    async fn start_run(&self, id: &str, request: &str) -> String {
        let caller = Caller {
            client: ClientInfo { address: Some("192.0.2.7".to_owned()), id: Some(SCRIPT.to_owned()) },
            ..Caller::new("demo", CallerKind::Human, id)
        };
        let start = json!({ "process": "p", "inputs": {}, "requestId": request });
        let answer = self.server.api.call(&caller, "start_run", start.to_string()).await.unwrap();
        let answer: Value = serde_json::from_str(&answer.text).unwrap();
        answer["data"]["run"]["id"].as_str().unwrap().to_owned()
    }

    async fn open(&self, who: TestCaller, path: &str) -> (StatusCode, String) {
        let caller = self.server.authenticator.get().authenticate(self.server.token(who)).await.unwrap();
        let cookie = browser::sign_in(&web(&self.server), caller).await;
        let request = Request::get(path).header(header::COOKIE, cookie).body(Body::empty()).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    async fn show(&self, path: &str) -> String {
        let (status, text) = self.open(Operator, path).await;
        assert_eq!(status, StatusCode::OK, "{path}: {text}");
        text
    }
}

fn entries(page: &str) -> usize {
    page.matches("<td class=\"nowrap\"><time").count()
}

#[tokio::test]
async fn people_with_opaque_ids_are_shown_and_found_by_name_and_address() {
    let (browser, id) = (Browser::new().await, "5e81c7d2-93af-4b06-8d4c-f27a60b9e513");
    browser.start_run(id, "named").await;
    let someone = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    let caller = Caller { id: id.to_owned(), person: Some("z@example.com".to_owned()), ..someone };
    browser.server.api.name_person(&caller, Some("Zoë Berg".to_owned())).await.unwrap();
    for text in ["zoe", "z%40example.com", id] {
        let log = browser.show(&format!("/audit?q={text}")).await;
        assert!(entries(&log) == 1 && log.contains("<td>Zoë Berg (z@example.com)</td>"), "{log}");
    }
    let export = browser.show("/audit/export").await;
    assert!(export.contains(id) && !export.contains("Berg"), "{export}");
}

#[tokio::test]
async fn the_list_of_calls_and_the_log_show_a_call_as_text() {
    let browser = Browser::new().await;
    let agent = browser.server.token(TestCaller::Agent);
    let agent = browser.server.authenticator.get().authenticate(agent).await.unwrap();
    let call = async |tool: &str, arguments: Value| {
        let answer = browser.server.api.call(&agent, tool, arguments.to_string()).await.unwrap();
        assert_eq!(answer.refusal(), None);
        serde_json::from_str::<Value>(&answer.text).unwrap()["data"].take()
    };
    let work = call("get_work", json!({})).await["items"][0].take();
    let claim = call("claim", json!({ "runId": work["runId"], "stepId": work["stepId"], "requestId": "c" })).await;
    let arguments = json!({ "amount": 48, "to": SCRIPT });
    let begin = json!({ "token": claim["token"], "tool": "bank/pay", "arguments": arguments, "requestId": "b" });
    call("quorate_begin_call", begin).await;

    let page = browser.show("/calls?tool=bank%2Fpay&outcome=running&agent=&from=").await;
    assert!(page.contains("alert(1)") && page.contains("Nobody") && !page.contains(SCRIPT), "{page}");
    assert!(page.contains(r#"href="/calls.csv?tool=bank%2Fpay"#), "{page}");
    assert!(browser.show("/calls?outcome=done").await.contains("No call matches."));
    assert!(browser.open(OtherOperator, "/calls").await.1.contains("No call matches."));
    assert!(browser.open(Operator, "/calls?from=March").await.0.is_client_error());
    assert!(browser.show("/calls.csv").await.ends_with(&format!(",48,'{SCRIPT}\r\n")));
    let log = browser.show("/audit").await;
    assert!(log.contains("bank/pay, call 1, without an approval") && log.contains("exported tool calls"), "{log}");
}

#[tokio::test]
async fn only_operators_see_their_own_organization() {
    let browser = Browser::new().await;
    for path in ["/cluster", "/cluster/nodes/1/drain", "/audit", "/audit/export"] {
        let (status, text) = browser.open(Person, path).await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{path}: {text}");
    }
    let (status, log) = browser.open(OtherOperator, "/audit").await;
    assert!(status == StatusCode::OK && entries(&log) == 0 && log.contains("Nothing was found."), "{log}");
    let (_, log) = browser.open(OtherOperator, "/audit/export").await;
    assert!(!log.contains("192.0.2.7"), "{log}");
    // The nodes belong to the organization `demo`. Each organization sees its own limits.
    let (status, cluster) = browser.open(OtherOperator, "/cluster").await;
    assert!(status == StatusCode::OK && cluster.contains("managed by another organization"), "{cluster}");
    assert!(cluster.contains("<p>Of other</p>") && !cluster.contains("aria-label=\"Nodes\""), "{cluster}");
    assert_eq!(browser.open(OtherOperator, "/cluster/nodes/1/remove").await.0, StatusCode::FORBIDDEN);
    assert!(browser.show("/cluster").await.contains("aria-label=\"Nodes\""));
}

#[tokio::test]
async fn without_operated_by_the_cluster_page_says_what_to_set_and_changes_nothing() {
    let mut server = TestServer::new();
    server.serve(Operations { operated_by: Live::fixed(OperatedBy::Nobody), ..(*server.operations).clone() });
    let browser = Browser { router: pages(web(&server)), server };
    let cluster = browser.show("/cluster").await;
    assert!(cluster.contains("set <code>operated_by</code>") && !cluster.contains("aria-label=\"Nodes\""), "{cluster}");
    let operator = browser.server.authenticator.get().authenticate(browser.server.token(Operator)).await.unwrap();
    let cookie = browser::sign_in(&web(&browser.server), operator).await;
    for action in ["drain", "resume", "remove"] {
        let request = Request::post(format!("/cluster/nodes/1/{action}")).header(header::COOKIE, &cookie);
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let response = browser.router.clone().oneshot(request.body(Body::from("request=1")).unwrap()).await.unwrap();
        assert_eq!(response.status(), StatusCode::FORBIDDEN, "{action}");
    }
}

#[tokio::test]
async fn names_and_search_texts_cannot_run_scripts() {
    let browser = Browser::new().await;
    let log = browser.show("/audit?q=%22%3E%3Cscript%3Ealert(1)%3C/script%3E&from=%22%3E%3Cscript%3E").await;
    assert!(log.contains("type=\"search\" name=\"q\" value=\"&#34;&#62;&#60;script&#62;"), "{log}");
    assert!(!log.contains("<script>"), "{log}");
    let log = browser.show("/audit").await;
    assert!(log.contains("<td>&#60;script&#62;alert(1)&#60;/script&#62;</td>") && !log.contains("<script>"), "{log}");
}

#[tokio::test]
async fn the_log_is_searched_from_the_newest_entry() {
    let browser = Browser::new().await;
    let last = browser.start_run("olga", "three").await;
    let log = browser.show("/audit").await;
    assert_eq!(entries(&log), 5, "{log}");
    assert!(log.contains(&format!("started <a href=\"/runs/{last}\">{last}</a>")), "{log}");
    assert!(log.contains("published <a href=\"/processes/p\">P</a>") && log.contains("version 1"), "{log}");
    for (query, found) in [
        ("q=OLGA", 1),
        ("q=192.0.2", 3),
        ("about=runs", 3),
        ("about=changes", 2),
        ("about=changes&q=olga", 0),
        ("from=2000-01-01&to=2000-01-02", 0),
        ("from=2000-01-01", 5),
        ("to=2000-01-02", 0),
        ("from=nonsense&to=", 5),
    ] {
        assert_eq!(entries(&browser.show(&format!("/audit?{query}")).await), found, "{query}");
    }
    assert_eq!(browser.open(Operator, "/audit?about=else").await.0, StatusCode::UNPROCESSABLE_ENTITY);
    let (_, export) = browser.open(Operator, "/audit/export").await;
    assert!(export.lines().last().unwrap().contains("\"signature\""), "{export}");
}

/// Pages of one entry each have all entries once, although they come from several groups.
#[tokio::test]
async fn pages_of_the_log_have_each_entry_once() {
    let browser = Browser::new().await;
    for request in ["three", "four", "five"] {
        browser.start_run("olga", request).await;
    }
    let (mut found, mut after) = (Vec::new(), String::new());
    loop {
        let path = format!("/audit/entries?limit=1{after}");
        let page = browser.server.ok("GET", &path, "").await;
        found.extend(page["items"].as_array().unwrap().iter().cloned());
        let Some(next) = page["next"].as_str() else { break };
        after = format!("&after={next}");
        assert!(found.len() < 20, "{found:?}");
    }
    let runs: std::collections::BTreeSet<_> = found.iter().filter_map(|item| item["run"].as_str()).collect();
    assert_eq!((found.len(), runs.len()), (7, 5), "{found:?}");
    assert!(found.is_sorted_by(|a, b| a["at"].as_str() >= b["at"].as_str()), "{found:?}");
}
