//! From a file to a run.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use tower::ServiceExt;

use super::{Browser, SUPPLIER, assert_in_order, hidden};
use crate::test_support::admin::TestCaller::{Operator, Person};
use crate::test_support::admin::{BASE, SlowShard, with_role};
use crate::{browser, pages};

#[tokio::test]
async fn a_file_becomes_a_process_that_people_start() {
    let browser = Browser::new().await;
    assert!(browser.show(Operator, "/import").await.contains("Import as a draft"));
    // A text field has other line ends than the file.
    let imported =
        browser.import(Operator, &[("request", "r"), ("text", &SUPPLIER.replace('\n', "\r\n")), ("file", "")]).await;
    assert_eq!((imported.status, &*imported.location), (StatusCode::SEE_OTHER, "/drafts/supplier-onboarding"));
    let draft = browser.show(Operator, &imported.location).await;
    assert_in_order(&draft, &["version 1", "Does Approve", "sanctions-screening", "Publish version 1", "<svg"]);
    assert!(browser.show(Operator, "/processes").await.contains("href=\"/drafts/supplier-onboarding\""));
    assert!(!browser.show(Person, "/processes").await.contains("/drafts/"));

    let (hash, request) = (hidden(&draft, "hash"), hidden(&draft, "request"));
    let publish =
        |group| vec![("request", request), ("hash", hash), ("role.finance-approver", group), ("escalations", "")];
    for (group, issue) in [("", "bind this role to a group"), ("no\tgroup", "not a group id")] {
        let refused = browser.post(Operator, "/drafts/supplier-onboarding", &publish(group)).await;
        assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
        assert!(refused.text.contains(&format!("Finance approver: {issue}")), "{}", refused.text);
        assert!(refused.text.contains(&format!("value=\"{group}\" list=\"groups\"")), "{}", refused.text);
    }
    for _ in 0..2 {
        let published = browser.post(Operator, "/drafts/supplier-onboarding", &publish("g_finance")).await;
        assert_eq!(published.location, "/processes/supplier-onboarding?published=1", "{}", published.text);
    }
    let process = browser.show(Operator, "/processes/supplier-onboarding?published=1").await;
    assert_in_order(
        &process,
        &["Version 1 is published", "No member of the group g_finance has signed in", "g_finance"],
    );

    let start = browser.show(Person, "/processes/supplier-onboarding/start?mode=test").await;
    assert_in_order(
        &start,
        &["Legal name of the supplier", "Next: <strong>Check vendor (agent)", "value=\"test\" checked"],
    );
    let (request, path) = (hidden(&start, "request"), "/processes/supplier-onboarding/start");
    let refused = browser.post(Person, path, &[("request", request), ("version", "1"), ("field.amount", "much")]).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert_in_order(&refused.text, &["Not started yet", "Vendor name</a>:", "Amount</a>:", "value=\"much\""]);
    let fields = [
        ("request", request),
        ("version", "1"),
        ("field.vendorName", "Acme"),
        ("field.amount", "10000000000000000001.50"),
    ];
    let started = browser.post(Person, path, &fields).await;
    assert!(started.location.starts_with("/runs/r_"), "{}", started.text);
    assert_eq!(browser.post(Person, path, &fields).await.location, started.location, "a double click starts one run");
    let run = started.location.trim_start_matches("/runs/");
    let run = browser.server.call_tool("demo", "get_run", serde_json::json!({ "runId": run })).await;
    assert!(run["data"].to_string().contains("Acme"), "{run}");
}

#[tokio::test]
async fn a_new_version_is_compared_with_the_last_one() {
    let browser = Browser::with_supplier().await;
    let changed = SUPPLIER.replace("due: 2d", "due: 5d").replace("Legal name", "Full name");
    let draft = browser.import(Operator, &[("request", "r"), ("text", "ignored"), ("file", &changed)]).await.location;
    let page = browser.show(Operator, &draft).await;
    let words = "<strong>Approve:</strong> due in: 5 days. <span class=\"quiet\">Before: 2 days.</span>";
    assert_in_order(
        &page,
        &["Publish Supplier onboarding, version 2", "value=\"g_finance\"", words, "class=\"del\"", "due: 2d"],
    );
    let fields = [("request", "r"), ("hash", hidden(&page, "hash")), ("role.finance-approver", "g_other")];
    assert_eq!(browser.post(Operator, &draft, &fields).await.location, "/processes/supplier-onboarding?published=2");
    assert!(browser.show(Operator, &draft).await.contains("There is nothing to publish"));

    let versions = browser.show(Person, "/processes/supplier-onboarding/versions").await;
    assert_in_order(
        &versions,
        &["Current", words, "Finance approver:</strong> done by the group g_other", "class=\"add\"", "due: 5d"],
    );
    let back = browser.show(Person, "/processes/supplier-onboarding/versions?from=2&to=1").await;
    assert!(back.contains("due in: 2 days"));
    let same = browser.show(Person, "/processes/supplier-onboarding/versions?from=1&to=1").await;
    assert!(same.contains("So are the files"));
    let old = browser.show(Person, "/processes/supplier-onboarding?version=1").await;
    assert_in_order(&old, &["This is an older version", "due in 2 days"]);

    // Another group, without a new version.
    let roles = [("request", "r"), ("role.finance-approver", "g_third")];
    let bound = browser.post(Operator, "/processes/supplier-onboarding/roles", &roles).await;
    assert!(browser.show(Person, &bound.location.replace("#roles", "")).await.contains("g_third"));
}

#[tokio::test]
async fn a_draft_that_somebody_replaced_is_not_published() {
    let browser = Browser::new().await;
    browser.server.import(&with_role("")).await;
    let page = browser.show(Operator, "/drafts/p").await;
    browser.server.import(&with_role("New text.")).await;
    let fields = [("request", "r"), ("hash", hidden(&page, "hash")), ("role.lead", "g_a")];
    let refused = browser.post(Operator, "/drafts/p", &fields).await;
    assert_eq!(refused.status, StatusCode::CONFLICT);
    assert_ne!(hidden(&refused.text, "hash"), hidden(&page, "hash"), "the page shows the new draft");
}

#[tokio::test]
async fn every_issue_stands_below_its_line() {
    let browser = Browser::new().await;
    let file = include_str!("broken.md");
    let page = browser.import(Operator, &[("request", "r"), ("text", ""), ("file", file)]).await;
    assert_eq!(page.status, StatusCode::UNPROCESSABLE_ENTITY);
    // The comment at the end of a line says what is wrong there.
    let expected: Vec<(usize, &str)> =
        (1..).zip(file.lines()).filter_map(|(n, line)| Some((n, line.split_once(" # ")?.1))).collect();
    assert!(page.text.contains(&format!("{} issues", expected.len())), "{}", page.text);
    for (line, issue) in expected {
        let (_, rest) = page.text.split_once(&format!("data-n=\"{line}\">")).unwrap();
        let below = rest.split("data-n=").next().unwrap();
        assert!(below.contains("class=\"issue\"") && below.contains(issue), "line {line}, {issue}: {below}");
    }
    // The text can be corrected in place.
    assert!(page.text.contains("  vendorName: text # unknown type"));
}

#[tokio::test]
async fn only_operators_change_processes() {
    let browser = Browser::with_supplier().await;
    browser.server.import(BASE).await;
    for path in ["/import", "/drafts/p"] {
        assert_eq!(browser.open(Person, path).await.status, StatusCode::FORBIDDEN, "{path}");
    }
    assert_eq!(browser.import(Person, &[("request", "r"), ("text", BASE)]).await.status, StatusCode::FORBIDDEN);
    for path in ["/drafts/p", "/processes/supplier-onboarding/retire", "/processes/supplier-onboarding/roles"] {
        assert_eq!(browser.post(Person, path, &[("request", "r")]).await.status, StatusCode::FORBIDDEN, "{path}");
    }
    assert!(browser.show(Person, "/processes").await.contains("Supplier"), "still there");
}

/// Otherwise the catalog would have the new roles, but the shards the old ones.
#[tokio::test]
async fn new_roles_reach_the_shards_when_the_browser_goes_away() {
    let server = SlowShard::server().await;
    let web = browser::web(Arc::clone(&server.operations), server.authenticator.clone());
    let operator = server.authenticator.get().authenticate(server.token(Operator)).await.unwrap();
    let request = Request::post("/processes/p/roles")
        .header(header::COOKIE, browser::sign_in(&web, operator).await)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    let request = request.body(Body::from("request=1&role.lead=g_2")).unwrap();
    server.groups.assert_written_after_disconnect(pages(web).oneshot(request)).await;
}
