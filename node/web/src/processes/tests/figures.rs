//! The figures of a process.

use agentprocess::time::Timestamp;
use axum::http::StatusCode;
use serde_json::json;

use super::{Browser, SUPPLIER, assert_in_order};
use crate::processes::figures::period_sentence;
use crate::test_support::admin::TestCaller::{OtherOperator, Person};
use crate::time::Clock;

const PAGE: &str = "/processes/supplier-onboarding/figures";

#[tokio::test]
async fn each_figure_leads_to_its_runs() {
    let browser = Browser::with_supplier().await;
    assert!(browser.show(Person, PAGE).await.contains("No run started in this period."));
    let inputs = json!({ "vendorName": "<b>Northwind", "amount": 1 });
    let start = json!({ "process": "supplier-onboarding", "inputs": inputs, "requestId": "r" });
    let org = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap().org;
    assert_eq!(browser.server.call_tool(&org, "start_run", start).await["ok"], true);

    assert!(browser.show(Person, &format!("{PAGE}.csv")).await.contains(",true,check_vendor,now,,1\r\n"));
    let changed = SUPPLIER.replace("due: 2d", "due: 3d");
    browser.server.import_and_publish(&changed, json!({ "finance-approver": "g_finance" })).await;
    assert!(browser.show(Person, &format!("{PAGE}?version=2")).await.contains("No run started in this period."));

    let page = browser.show(Person, &format!("{PAGE}?version=&from=&to=")).await;
    assert_in_order(
        &page,
        &["Most work waits at", ">Check vendor<", "Overdue now", "Export CSV", "id=\"step-check_vendor\""],
    );
    assert_in_order(&page, &["Runs started", "15 Jan 2027: 1 run, 1 open", "node agent has-most-work", "1 here now"]);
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
    assert_eq!(lists, 8, "two headlines; started and open, in all and on the day; here now; reached");
    let json = browser.show(Person, &format!("{PAGE}.json?allVersions=true")).await;
    assert_in_order(&json, &["\"started\": 1", "\"mostWaiting\": \"check_vendor\""]);
}

#[tokio::test]
async fn the_pages_say_what_a_day_in_utc_is_for_the_person() {
    let browser = Browser::with_supplier().await;
    for rest in ["?", "/runs?figure=started&"] {
        let page = browser.show(Person, &format!("{PAGE}{rest}from=2027-01-06&to=2027-01-06")).await;
        assert!(page.contains("Days are in UTC: this period is from 6 January 2027, 00:00 UTC to"), "{page}");
    }
    for (zone, day, period) in [
        ("Europe/Berlin", "2027-01-06", "6 January 2027, 01:00 UTC+1 to 7 January 2027, 00:59 UTC+1"),
        ("Europe/Berlin", "2027-03-28", "28 March 2027, 01:00 UTC+1 to 29 March 2027, 01:59 UTC+2"),
        ("Europe/Berlin", "2026-10-25", "25 October 2026, 02:00 UTC+2 to 26 October 2026, 00:59 UTC+1"),
        ("Europe/Berlin", "2028-02-28", "28 February 2028, 01:00 UTC+1 to 29 February 2028, 00:59 UTC+1"),
        ("America/New_York", "2027-01-01", "31 December 2026, 19:00 UTC-5 to 1 January 2027, 18:59 UTC-5"),
        ("Asia/Kolkata", "2027-01-06", "6 January 2027, 05:30 UTC+5:30 to 7 January 2027, 05:29 UTC+5:30"),
        ("Pacific/Kiritimati", "2027-01-06", "6 January 2027, 14:00 UTC+14 to 7 January 2027, 13:59 UTC+14"),
        ("Nowhere", "2027-01-06", "6 January 2027, 00:00 UTC to 6 January 2027, 23:59 UTC"),
    ] {
        let sentence = period_sentence(None, day, day, &Clock::new(Some(zone), Timestamp(0)));
        assert_eq!(sentence, format!("Days are in UTC: this period is from {period}."));
    }
    let short_day = period_sentence(Some("Europe/Berlin"), "2027-03-28", "2027-03-28", &Clock::new(None, Timestamp(0)));
    assert!(
        short_day.ends_with("Berlin: this period is from 27 March 2027, 23:00 UTC to 28 March 2027, 21:59 UTC."),
        "{short_day}"
    );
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
        ("/runs?figure=overdue:nothing", "is not one of the steps"),
        ("/runs?figure=outcome:onborded", "is not one of the outcomes"),
        ("/runs?figure=disagreed:check_vendor", "has no steps with an advisory check"),
    ] {
        let page = browser.open(Person, &format!("{PAGE}{rest}")).await;
        assert!(page.status == StatusCode::UNPROCESSABLE_ENTITY && page.text.contains(issue), "{}", page.text);
    }
}
