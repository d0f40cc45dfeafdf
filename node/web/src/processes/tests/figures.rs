//! The figures of a process.

use axum::http::StatusCode;
use serde_json::json;

use super::{Browser, assert_in_order};
use crate::test_support::admin::TestCaller::{OtherOperator, Person};

const PAGE: &str = "/processes/supplier-onboarding/figures";

#[tokio::test]
async fn each_figure_leads_to_its_runs() {
    let browser = Browser::with_supplier().await;
    assert!(browser.show(Person, PAGE).await.contains("No run of this version started in this period."));
    let inputs = json!({ "vendorName": "<b>Northwind", "amount": 1 });
    let start = json!({ "process": "supplier-onboarding", "inputs": inputs, "requestId": "r" });
    let org = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap().org;
    assert_eq!(browser.server.call_tool(&org, "start_run", start).await["ok"], true);

    let page = browser.show(Person, PAGE).await;
    assert_in_order(&page, &["Export CSV", "1 here now", "Runs and their outcomes", "id=\"step-check_vendor\""]);
    let links = page.split("href=\"").skip(1).map(|rest| rest.split('"').next().unwrap());
    let mut lists = 0;
    for link in links.map(|link| link.replace("&#38;", "&").replace("&amp;", "&")) {
        if let Some(step) = link.strip_prefix("#step-") {
            assert_eq!(page.matches(&format!("id=\"step-{step}\"")).count(), 1, "{step}");
        } else if link.contains("/figures/runs") {
            let list = browser.show(Person, &link).await;
            assert!(list.contains("Northwind") && !list.contains("<b>Northwind"), "{link}");
            lists += 1;
        }
    }
    assert_eq!(lists, 6, "started and open, in all and on the day; here now; reached");
    assert!(browser.show(Person, &format!("{PAGE}.csv")).await.contains(",true,\"check_vendor\",now,,1\r\n"));
    assert!(browser.show(Person, &format!("{PAGE}.json")).await.contains("\"started\": 1"));
}

#[tokio::test]
async fn wrong_parameters_and_other_organizations_get_an_error() {
    let browser = Browser::with_supplier().await;
    for rest in ["", ".csv", ".json", "/runs?figure=started"] {
        assert_eq!(browser.open(OtherOperator, &format!("{PAGE}{rest}")).await.status, StatusCode::NOT_FOUND, "{rest}");
    }
    assert_eq!(browser.open(Person, &format!("{PAGE}?version=2")).await.status, StatusCode::NOT_FOUND);
    for (rest, issue) in [
        ("?from=today", "from: must be a date"),
        ("/runs?figure=nothing", "figure: must be"),
        ("/runs?figure=now:nothing", "is not one of the steps"),
        ("/runs?figure=outcome:onborded", "is not one of the outcomes"),
        ("/runs?figure=disagreed:check_vendor", "has no steps with an advisory check"),
    ] {
        let page = browser.open(Person, &format!("{PAGE}{rest}")).await;
        assert!(page.status == StatusCode::UNPROCESSABLE_ENTITY && page.text.contains(issue), "{}", page.text);
    }
}
