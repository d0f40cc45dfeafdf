//! Uses the pages of runs as a browser does, with groups in memory.
#![expect(clippy::unwrap_used, reason = "tests")]

mod escalations;
mod events;
mod lists;
mod live;
mod repairs;
mod restored;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::test_support::admin::TestCaller::{self, Operator, OtherOperator, Person};
use crate::test_support::admin::TestServer;
use crate::{browser, pages};

const PROCESS: &str = "---\nname: pay-invoice\ndescription: d\ninputs: { vendorName: string, amount: number }\nsteps:\n  \
     - { id: check_vendor, agent: Check., due: 1h, output: { ok: boolean }, next: sign }\n  \
     - { id: sign, approve: Fine?, person: lead, next: z, on_reject: check_vendor }\n  - { id: z, finish: paid }\n---\n";

struct Browser {
    server: TestServer,
    router: Router,
}

struct Page {
    status: StatusCode,
    text: String,
    location: String,
}

impl Browser {
    async fn new() -> Self {
        let server = TestServer::new();
        server.import_and_publish(PROCESS, json!({ "lead": "g_seen" })).await;
        let web = browser::web(Arc::clone(&server.operations), server.authenticator.clone());
        Self { router: pages(web), server }
    }

    async fn cookie(&self, who: TestCaller) -> String {
        let web = browser::web(Arc::clone(&self.server.operations), self.server.authenticator.clone());
        let caller = self.server.authenticator.get().authenticate(self.server.token(who)).await.unwrap();
        browser::sign_in(&web, caller).await
    }

    async fn send(&self, who: TestCaller, path: &str, form: Option<&str>) -> Page {
        self.send_with(&self.cookie(who).await, path, form).await
    }

    async fn send_with(&self, cookie: &str, path: &str, form: Option<&str>) -> Page {
        let request = Request::builder().method(if form.is_some() { "POST" } else { "GET" }).uri(path);
        let request = request.header(header::COOKIE, cookie);
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let request = request.body(Body::from(form.unwrap_or_default().to_owned())).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let location = response.headers().get(header::LOCATION).map(|to| to.to_str().unwrap().to_owned());
        let (status, body) = (response.status(), response.into_body().collect().await.unwrap().to_bytes());
        Page { status, text: String::from_utf8(body.to_vec()).unwrap(), location: location.unwrap_or_default() }
    }

    async fn show(&self, who: TestCaller, path: &str) -> String {
        let page = self.send(who, path, None).await;
        assert_eq!(page.status, StatusCode::OK, "{path}: {} {}", page.text, page.location);
        page.text
    }

    async fn tool(&self, tool: &str, arguments: Value) -> Value {
        let answer = self.server.call_tool("demo", tool, arguments).await;
        assert_eq!(answer["ok"], true, "{answer}");
        answer["data"].clone()
    }

    async fn start(&self, vendor: &str) -> String {
        let call =
            json!({ "process": "pay-invoice", "inputs": { "vendorName": vendor, "amount": 7 }, "requestId": vendor });
        self.tool("start_run", call).await["run"]["id"].as_str().unwrap().to_owned()
    }

    async fn claim(&self, run: &str) -> String {
        let call = json!({ "runId": run, "stepId": "check_vendor", "requestId": format!("c{run}") });
        self.tool("claim", call).await["token"].as_str().unwrap().to_owned()
    }
}

/// The names of the runs in a table, in order.
fn names(page: &str) -> Vec<&str> {
    let rows = page.split("<th scope=\"row\"><a href=\"").skip(1);
    rows.map(|row| row.split_once("\">").unwrap().1.split('<').next().unwrap()).collect()
}

/// The value of a hidden field.
fn hidden<'a>(page: &'a str, name: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("name=\"{name}\" value=\"")).unwrap();
    rest.split('"').next().unwrap()
}

fn assert_in_order(page: &str, texts: &[&str]) {
    let mut rest = page;
    for text in texts {
        rest = rest.split_once(text).unwrap_or_else(|| panic!("no {text:?} in {rest}")).1;
    }
}

#[tokio::test]
async fn runs_of_all_shards_are_found_in_pages() {
    let browser = Browser::new().await;
    for n in 0..7 {
        browser.start(&format!("Northwind {n}")).await;
    }
    let other = browser.start("<b>Lumen</b>").await;
    let page = browser.show(Person, "/runs").await;
    assert_eq!(names(&page).len(), 8);
    assert!(page.contains("&#60;b&#62;Lumen") && !page.contains("<b>Lumen"), "{page}");
    let (mut found, mut next) = (Vec::new(), Some("/runs?q=north&limit=3".to_owned()));
    while let Some(path) = next {
        let page = browser.show(Person, &path).await;
        found.extend(names(&page).into_iter().map(str::to_owned));
        next = page
            .split_once("\" rel=\"next\"")
            .map(|(before, _)| before.rsplit('"').next().unwrap().replace("&#38;", "&").replace("&amp;", "&"));
    }
    found.sort();
    assert_eq!(found, (0..7).map(|n| format!("Northwind {n}")).collect::<Vec<_>>());
    for (path, count) in [
        ("/runs?q=northwind+3", 1),
        ("/runs?q=north+3", 0),
        ("/runs?q=lumen+7", 1),
        ("/runs?q=north&process=nope", 0),
        ("/runs?state=ended", 0),
        ("/runs?person=mira%40example.com", 0),
        ("/runs?after=2001-01-01&before=2002-01-01", 0),
        ("/runs?after=2001-01-01", 8),
    ] {
        assert_eq!(names(&browser.show(Operator, path).await).len(), count, "{path}");
    }
    assert_eq!(browser.send(Person, &format!("/runs?q={other}"), None).await.location, format!("/runs/{other}"));
    let wrong = browser.send(Person, "/runs?after=soon&state=x", None).await;
    assert_eq!(wrong.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert_in_order(&wrong.text, &["after: must be", "state: must be"]);
}

#[tokio::test]
async fn other_organizations_see_nothing() {
    let browser = Browser::new().await;
    let run = browser.start("Northwind").await;
    assert_eq!(names(&browser.show(OtherOperator, "/runs?q=northwind").await), [""; 0]);
    assert_eq!(names(&browser.show(OtherOperator, "/runs").await), [""; 0]);
    for path in [format!("/runs/{run}"), format!("/runs/{run}/record"), "/runs/r_nothing".to_owned()] {
        assert_eq!(browser.send(OtherOperator, &path, None).await.status, StatusCode::NOT_FOUND, "{path}");
    }
    let form = "reason=r&request=1";
    let cancelled = browser.send(OtherOperator, &format!("/runs/{run}/cancel"), Some(form)).await;
    assert_eq!(cancelled.status, StatusCode::NOT_FOUND);
    let tried = browser.show(OtherOperator, &format!("/stuck/cancel?run={run}")).await;
    assert!(tried.contains("Possible: 0. Not possible: 1."), "{tried}");
    let (status, found) = browser.server.call(OtherOperator, "GET", &format!("/runs/{run}"), "").await;
    assert_eq!((status, &found["error"]["code"]), (StatusCode::NOT_FOUND, &json!("not_found")));
}

#[tokio::test]
async fn a_run_shows_who_is_to_act_and_what_happened() {
    let browser = Browser::new().await;
    let run = browser.start("Northwind Paper").await;
    let token = browser.claim(&run).await;
    let bad = json!({ "token": token, "output": {}, "summary": "s", "requestId": "w1" });
    assert_eq!(browser.server.call_tool("demo", "submit", bad).await["ok"], false);
    let page = browser.show(Person, &format!("/runs/{run}")).await;
    assert_in_order(
        &page,
        &[
            "<h1>Northwind Paper</h1>",
            "Who is to act",
            "Active",
            "Check vendor",
            "agent-1",
            "Timeline",
            "Map of the run",
        ],
    );
    let link = "https://example.com/<i>";
    let report =
        json!({ "fileName": "report.txt", "contentType": "text/plain", "contentBase64": "T0s=", "requestId": "f" });
    let report = browser.tool("upload", report).await["id"].clone();
    let good = json!({
        "token": token, "output": { "ok": true }, "summary": "<script>alert(1)</script>", "requestId": "w2",
        "evidence": [{ "kind": "link", "ref": link }, { "kind": "link", "ref": "javascript:alert(1)" }, { "kind": "file", "ref": report }],
    });
    browser.tool("submit", good).await;
    let page = browser.show(Person, &format!("/runs/{run}")).await;
    let texts = [
        "Waiting",
        "Sign",
        "Lead",
        "/items/",
        "<strong>Check vendor</strong>: done",
        "agent-1",
        "Not accepted",
        ">report.txt</a>",
    ];
    assert_in_order(&page, &texts);
    assert!(!page.contains("<script>alert") && !page.contains("href=\"javascript"), "{page}");
    assert!(!page.contains("Cancel the run"), "only operators cancel");
    let page = browser.show(Operator, &format!("/runs/{run}")).await;
    let form = format!("reason=Not+needed&request={}", hidden(&page, "request"));
    for _ in 0..2 {
        let cancelled = browser.send(Operator, &format!("/runs/{run}/cancel"), Some(&form)).await;
        assert_eq!((cancelled.status, cancelled.location), (StatusCode::SEE_OTHER, format!("/runs/{run}")));
    }
    let page = browser.show(Person, &format!("/runs/{run}")).await;
    assert_in_order(&page, &["Cancelled", "Not needed", "<strong>Cancelled</strong> by", "ops@example.com"]);
    browser.server.ok("POST", &format!("/runs/{run}/hold"), r#"{"reason":"Case 7"}"#).await;
    let page = browser.show(Person, &format!("/runs/{run}")).await;
    assert!(!page.contains("Case 7") && !page.to_lowercase().contains("legal hold"), "{page}");
    assert_in_order(&browser.show(TestCaller::Auditor, &format!("/runs/{run}")).await, &["Legal hold", "Case 7"]);
    assert_eq!(
        names(&browser.show(Person, "/runs?person=ops%40example.com&state=cancelled").await),
        ["Northwind Paper"]
    );
    assert!(browser.show(Operator, &format!("/runs/{run}/record")).await.contains("\"signature\""));
    assert_eq!(browser.send(Person, &format!("/runs/{run}/record"), None).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn stuck_runs_are_cancelled_together_after_a_dry_run() {
    let browser = Browser::new().await;
    let runs = [browser.start("A").await, browser.start("B").await, browser.start("C").await];
    browser.claim(&runs[0]).await;
    assert!(browser.show(Operator, "/stuck").await.contains("No run needs your help."));
    browser.server.ok("POST", "/test/clock", r#"{"advance":"2h"}"#).await;
    let page = browser.show(Operator, "/stuck").await;
    assert_in_order(&page, &["3 need help", "Overdue", "Agents fail", "1× out of time", "No agent claims it"]);
    assert_eq!(browser.send(Person, "/stuck", None).await.status, StatusCode::FORBIDDEN);
    let cancel = json!({ "runs": [runs[2]], "reason": "r" }).to_string();
    assert_eq!(browser.server.ok("POST", "/runs/cancel", cancel).await["runs"][0]["error"], Value::Null);
    let chosen = runs.iter().map(|run| format!("run={run}")).collect::<Vec<_>>().join("&");
    let tried = browser.show(Operator, &format!("/stuck/cancel?{chosen}")).await;
    assert_in_order(
        &tried,
        &["Nothing has changed yet. Possible: 2. Not possible: 1.", &runs[2], "has ended", ">A<", ">B<"],
    );
    assert_eq!(names(&browser.show(Operator, "/runs").await).len(), 2, "a dry run changes nothing");
    let form = format!("run={}&run={}&reason=r&request={}", runs[0], runs[1], hidden(&tried, "request"));
    for _ in 0..2 {
        let done = browser.send(Operator, "/stuck/cancel", Some(&form)).await;
        assert_eq!((done.status, &*done.location), (StatusCode::SEE_OTHER, "/stuck?cancelled=2"), "{}", done.text);
    }
    assert!(browser.show(Operator, "/stuck?cancelled=2").await.contains("No run needs your help."));
    let again = browser.send(Operator, "/stuck/cancel", Some(&form.replace("request=", "request=x"))).await;
    assert_in_order(&again.text, &["Done: 0. Not done: 2."]);
}

#[tokio::test]
async fn too_many_runs_and_missing_reasons_are_refused_together() {
    let server = TestServer::new();
    let (code, issues) = server.error("POST", "/runs/cancel", json!({ "runs": vec!["r"; 101] }).to_string()).await;
    assert_eq!((&*code, issues.len()), ("invalid", 2), "{issues:?}");
    let unknown = server.ok("POST", "/runs/cancel", r#"{"runs":["nothing"],"reason":"r"}"#).await;
    assert_eq!(unknown["runs"][0]["error"]["code"], "not_found");
    let (_, issues) = server.error("GET", "/runs?state=x&before=y", "").await;
    assert_eq!(issues.len(), 2, "{issues:?}");
}

#[tokio::test]
async fn an_auditor_opens_the_records_and_gets_no_form_to_change_them() {
    let browser = Browser::new().await;
    browser.server.ok("POST", "/agent-keys", r#"{"name":"bot"}"#).await;
    for path in ["/audit", "/keys", "/stuck", "/processes/pay-invoice"] {
        let page = browser.show(TestCaller::Auditor, path).await;
        assert!(!page.contains("Start a run"), "{path}: {page}");
        assert!(page.contains("Go to Audit") && !page.contains(r#"method="post""#), "{path}");
    }
    for tab in ["rules", "bindings", "webhooks"] {
        let page = browser.show(TestCaller::Auditor, &format!("/processes/pay-invoice/{tab}")).await;
        assert!(!page.contains("/processes/pay-invoice/start"), "{tab}");
    }
}
