//! What everybody in an organization can read.

use axum::http::StatusCode;
use serde_json::json;

use super::{Browser, SUPPLIER, assert_in_order};
use crate::test_support::admin::TestCaller::{Operator, OtherOperator, Person};

const PAGES: [&str; 5] = [
    "/processes/supplier-onboarding",
    "/processes/supplier-onboarding?version=1",
    "/processes/supplier-onboarding/versions",
    "/processes/supplier-onboarding/versions/1/PROCESS.md",
    "/processes/supplier-onboarding/start",
];

#[tokio::test]
async fn a_process_is_shown_as_map_and_text() {
    let browser = Browser::with_supplier().await;
    let page = browser.show(Person, PAGES[0]).await;
    assert_in_order(
        &page,
        &[
            "<h1>Supplier onboarding</h1>",
            "Who approves",
            "Finance approver</strong>",
            "g_finance",
            "sanctions-screening",
            "Map of the process",
            "id=\"step-check_vendor\"",
            "Search the OFAC and EU sanctions lists",
            "Yes or no",
            "At least one file",
            "Neither list has a match: <a href=\"#step-approve\">Approve</a>",
            "<a href=\"#step-decline\">the run ends as declined</a>",
            "Finance approver</span>, due in 2 days",
            "Rejected: <a href=\"#step-check_vendor\">back to Check vendor, with the note</a>",
            "<h3>Purpose and completion</h3>",
            "<code>onboarded</code>",
        ],
    );
    // Each anchor of the map leads to a step of the text.
    for anchor in page.split("href=\"#step-").skip(1).map(|rest| rest.split('"').next().unwrap()) {
        assert_eq!(page.matches(&format!("id=\"step-{anchor}\"")).count(), 1, "{anchor}");
    }
    assert!(!page.contains("Retire"), "only operators retire processes");
    assert_eq!(browser.show(Person, PAGES[3]).await, SUPPLIER);
}

#[tokio::test]
async fn people_see_only_processes_of_their_organization() {
    let browser = Browser::with_supplier().await;
    for path in PAGES {
        assert_eq!(browser.open(Person, path).await.status, StatusCode::OK, "{path}");
        assert_eq!(browser.open(OtherOperator, path).await.status, StatusCode::NOT_FOUND, "{path}");
    }
    browser.server.import(&crate::test_support::admin::with_role("")).await;
    for (who, path, fields) in [
        (
            OtherOperator,
            "/processes/supplier-onboarding/start",
            &[("request", "r"), ("field.vendorName", "x"), ("field.amount", "1")][..],
        ),
        (OtherOperator, "/processes/supplier-onboarding/retire", &[("request", "r")]),
        (OtherOperator, "/processes/supplier-onboarding/restore", &[("request", "r")]),
        (OtherOperator, "/processes/supplier-onboarding/roles", &[("request", "r"), ("role.finance-approver", "g_x")]),
        (OtherOperator, "/drafts/p", &[("request", "r"), ("role.lead", "g_x")]),
    ] {
        assert_eq!(browser.post(who, path, fields).await.status, StatusCode::NOT_FOUND, "{path}");
    }
    assert_eq!(browser.open(OtherOperator, "/drafts/p").await.status, StatusCode::NOT_FOUND);
    assert!(!browser.show(OtherOperator, "/processes").await.contains("Supplier"));
}

#[tokio::test]
async fn the_catalogue_has_pages_and_a_filter() {
    let browser = Browser::new().await;
    for n in 0..60 {
        let file = crate::test_support::admin::BASE.replace("name: p", &format!("name: p-{n:02}"));
        browser.server.import_and_publish(&file, json!({})).await;
    }
    let first = browser.show(Person, "/processes").await;
    assert!(first.contains("P 49</a>") && !first.contains("P 50</a>"));
    let second = browser.show(Person, "/processes?q=&after=p-49").await;
    assert!(!second.contains("P 49</a>") && second.contains("P 59</a>") && !second.contains("More processes"));
    let filtered = browser.show(Person, "/processes?q=P%205").await;
    assert_eq!(filtered.matches("<th scope=\"row\">").count(), 10);
    assert!(browser.show(Person, "/processes?q=%3Cb%3E").await.contains("No process has “&#60;b&#62;”"));
}

#[tokio::test]
async fn a_retired_process_can_be_read_and_restored() {
    let browser = Browser::with_supplier().await;
    let path = PAGES[0];
    assert!(browser.show(Operator, path).await.contains("Retire Supplier onboarding?"));
    for (action, is_listed) in [("retire", false), ("restore", true)] {
        let answer = browser.post(Operator, &format!("{path}/{action}"), &[("request", action)]).await;
        assert_eq!((answer.status, &*answer.location), (StatusCode::SEE_OTHER, path));
        assert_eq!(browser.show(Person, "/processes").await.contains("Supplier"), is_listed);
        assert!(browser.show(Operator, "/processes").await.contains("Supplier"));
        assert_eq!(browser.show(Person, path).await.contains(">Retired</span>"), !is_listed);
        assert_eq!(browser.show(Person, PAGES[4]).await.contains("Start the run"), is_listed);
    }
    // The same form again, as after a double click: the process stays restored.
    browser.post(Operator, &format!("{path}/retire"), &[("request", "retire")]).await;
    assert!(browser.show(Person, "/processes").await.contains("Supplier"));
}

#[tokio::test]
async fn a_workflow_is_shown_as_text_and_its_changes_are_named() {
    let browser = Browser::new().await;
    let example = include_str!("../../../../../examples/supplier-screening/PROCESS.md");
    browser.server.import_and_publish(example, json!({ "finance-approver": "g_finance" })).await;
    browser.server.import(&example.replace("report.txt", "<marquee>")).await;
    assert_in_order(&browser.show(Operator, "/drafts/supplier-screening").await, &["the workflow has changed"]);
    browser.server.publish("supplier-screening", json!({})).await;
    let page = browser.show(Person, "/processes/supplier-screening").await;
    assert_in_order(&page, &["workflow-1", "Workflow screen", "<dt>start</dt>", "kind: manual", "marquee"]);
    assert!(!page.contains("<marquee"));
    assert_in_order(
        &browser.show(Person, "/processes/supplier-screening/versions").await,
        &["the workflow has changed"],
    );
}

#[tokio::test]
async fn a_name_with_spaces_keeps_its_spelling() {
    let browser = Browser::new().await;
    let steps = "steps: [{ id: a, agent: Book it., output: { Preis der Fahrt: number } }, { id: z, finish: ok }]";
    let source = format!("---\nname: p\ndescription: d\ninputs: {{ Grund der Reise: string }}\n{steps}\n---\n");
    browser.server.import_and_publish(&source, json!({})).await;
    assert!(browser.show(Person, "/processes/p/start").await.contains(">Grund der Reise<"));
    assert_in_order(&browser.show(Person, "/processes/p").await, &["Preis der Fahrt</text>", "<dt>Preis der Fahrt<"]);
}
