//! The list of runs, its export, and the names of runs on the audit page.

use agentprocess::time::Timestamp;

use super::*;
use crate::lists::{Versions, with_query};

const ONBOARDING: &str = "---\nname: supplier-onboarding\ndescription: d\n\
    inputs: { orderId: string, amount: number, day: { type: date, optional: true }, lines: { type: list, optional: true } }\n\
    steps:\n  - { id: check_vendor, agent: Check., output: { payable: number }, next: z }\n  - { id: z, finish: paid }\n---\n";

impl Browser {
    /// With one run that has ended as `paid`, and an open one of another process.
    async fn with_order() -> (Self, String) {
        let browser = Self::new().await;
        browser.server.import_and_publish(ONBOARDING, json!({})).await;
        let run =
            browser.order(json!({ "orderId": "A17", "amount": 48000, "day": "2027-01-06", "lines": [1, 2] })).await;
        browser.submit(&run, json!({ "payable": -605.72 })).await;
        browser.start("Northwind").await;
        (browser, run)
    }

    async fn order(&self, inputs: Value) -> String {
        let mira = self.server.authenticator.get().authenticate(self.server.token(Person)).await.unwrap();
        let call = json!({ "process": "supplier-onboarding", "inputs": inputs, "requestId": uuid::Uuid::new_v4().to_string() });
        let answer = self.server.api.call(&mira, "start_run", call.to_string()).await.unwrap();
        let view: Value = serde_json::from_str(&answer.text).unwrap();
        view["data"]["run"]["id"].as_str().expect(&answer.text).to_owned()
    }

    async fn submit(&self, run: &str, output: Value) {
        let token = self.claim(run).await;
        self.tool("submit", json!({ "token": token, "output": output, "summary": "s", "requestId": run })).await;
    }

    async fn show_in_zone(&self, zone: &str, path: &str) -> String {
        let cookies = format!("{}; zone={zone}", self.cookie(Operator).await);
        let request = Request::get(path).header(header::COOKIE, cookies).body(Body::empty()).unwrap();
        let body = self.router.clone().oneshot(request).await.unwrap().into_body();
        String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap()
    }
}

#[tokio::test]
async fn what_a_page_shows_can_be_searched_for() {
    let (browser, run) = Browser::with_order().await;
    for field in [
        ("process", "Supplier onboarding"),
        ("process", " SUPPLIER  Onboarding "),
        ("process", "supplier_onboarding"),
        ("process", "supplier-onboarding"),
        ("outcome", "Paid"),
        ("outcome", "PAID "),
        ("person", "Mira Lee (mira@example.com)"),
        ("person", "Lee, Mira <MIRA@example.com>;"),
        ("q", "Supplier onboarding"),
        ("q", "Order A17"),
        ("q", "48\u{202f}000"),
    ] {
        let page = browser.send(Person, &with_query("/runs", [field]), None).await;
        let page = if page.location.is_empty() { page.text } else { browser.show(Person, &page.location).await };
        assert_eq!(names(&page), ["Order A17"], "{field:?}");
    }
    assert_eq!(names(&browser.show(Person, "/runs?state=open&outcome=Paid").await), ["Order A17"]);
    assert!(browser.show(Person, "/palette").await.contains("Supplier onboarding"));
    assert_eq!(browser.show(OtherOperator, "/palette").await, "[]");
    for text in ["order+a17", "Supplier+onboarding", "supplier-onboarding", &run] {
        let log = browser.show(Operator, &format!("/audit?q={text}")).await;
        assert!(log.contains(&format!("{run}\">Order A17</a>")) && !log.contains("Northwind"), "{text}: {log}");
    }
}

#[tokio::test]
async fn requesters_are_found_by_name() {
    let browser = Browser::new().await;
    let api = &browser.server.api;
    let mira = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    api.name_person(&mira, Some("Mira Lée".to_owned())).await.unwrap();
    api.remember_person(&mira, None).await.unwrap();
    let call = json!({ "process": "pay-invoice", "inputs": { "vendorName": "Lumen", "amount": 7 }, "requestId": "r" });
    let view: Value =
        serde_json::from_str(&api.call(&mira, "start_run", call.to_string()).await.unwrap().text).unwrap();
    browser.submit(view["data"]["run"]["id"].as_str().unwrap(), json!({ "ok": true })).await;
    for query in ["person=Mira+Lee", "person=lee", "q=Lee+Mira&person=", "q=mira%40example.com"] {
        let page = browser.send(Person, &format!("/runs?{query}"), None).await;
        assert_eq!(page.location, "/runs?person=mira%40example.com", "{query}");
    }
    assert!(browser.show(Person, "/runs?person=mira%40example.com&state=ended").await.contains("No run matches."));
    assert!(browser.show(Person, "/?q=Mira+Lee").await.contains(">Lumen</a>"));
}

#[tokio::test]
async fn days_are_those_of_the_person() {
    let browser = Browser::new().await;
    let now = browser.server.api.clock().now();
    let year = now.to_string()[..4].parse::<u32>().unwrap() + 1;
    let minutes = (Timestamp::parse(&format!("{year}-01-05T23:30:00Z")).unwrap().0 - now.0) / 60_000;
    browser.server.ok("POST", "/test/clock", json!({ "advance": format!("{minutes}m") }).to_string()).await;
    let run = browser.start("Northwind").await;
    for (zone, started) in [("Europe/Berlin", 6), ("Asia/Kolkata", 6), ("UTC", 5), ("America/New_York", 5)] {
        for day in [5, 6] {
            let days = format!("after={year}-01-0{day}&before={year}-01-0{}", day + 1);
            let audit = format!("/audit?from={year}-01-0{day}&to={year}-01-0{day}");
            for path in [format!("/runs?{days}"), format!("/runs.csv?{days}"), audit] {
                let page = browser.show_in_zone(zone, &path).await;
                assert_eq!(page.contains(&run) && page.contains(zone), day == started, "{zone} {path}: {page}");
            }
        }
    }
}

#[tokio::test]
async fn the_list_has_totals_numbers_requesters_and_names_of_groups() {
    let (browser, _) = Browser::with_order().await;
    browser.submit(&browser.start("Lumen").await, json!({ "ok": true })).await;
    for (query, total) in [
        ("limit=1", "3 runs"),
        ("limit=1&state=open", "2 runs"),
        ("limit=1&process=Pay+invoice&version=1", "2 runs"),
        ("outcome=paid", "1 run"),
    ] {
        assert_in_order(&browser.show(Person, &format!("/runs?{query}")).await, &[&format!("<strong>{total}<")]);
    }
    let page = browser.show(Person, "/runs?outcome=paid").await;
    assert_in_order(
        &page,
        &["/runs.csv?outcome=paid", "Amount", "48\u{202f}000", "Payable", "-605.72", "mira@example.com"],
    );
    assert_in_order(&browser.show(Person, "/runs?q=lumen").await, &["who group\">Lead<"]);

    let catalog = browser.server.api.groups().state(quorate_proto::GroupId::Catalog).await.unwrap();
    let versions = Versions::read(&catalog, "demo", [("pay-invoice", 1)].into()).unwrap();
    assert_eq!(
        versions.group_name(("pay-invoice", 1), &quorate_proto::titles::NO_TITLES, "sign", "legal"),
        "legal",
        "after a reassignment"
    );
}

#[tokio::test]
async fn the_export_has_inputs_outputs_and_outcomes_of_all_pages() {
    let (browser, run) = Browser::with_order().await;
    let file = browser.show(Person, "/runs.csv?process=Supplier+onboarding").await;
    assert_in_order(&file, &["\u{feff}run,name,", ",inputs.amount,", ",steps.check_vendor.output.payable\r\n"]);
    assert_in_order(&file, &[&format!("{run},Order A17,supplier-onboarding,1,live,ended,paid,")]);
    for cell in [",48000,", ",2027-01-06,", ",\"'[1,2]\",", ",-605.72\r\n"] {
        assert!(file.contains(cell), "no {cell} in {file}");
    }
    for n in 0..100 {
        browser.start(&format!("v{n}")).await;
    }
    let file = browser.show(Person, "/runs.csv?limit=1").await.replace("[1,2]", "");
    assert_eq!(file.lines().map(|line| line.split(',').count()).collect::<Vec<_>>(), [17; 103]);
    assert_eq!(browser.show(OtherOperator, "/runs.csv").await.lines().count(), 1);
}

#[tokio::test]
async fn exported_text_stays_text_in_a_spreadsheet() {
    let (browser, _) = Browser::with_order().await;
    let plain = ["=1+1", "+49 30 1234", "-2", "@A1", " =1", "007", "12E3", "1/2", "2027-01-06", "TRUE", "Mar 3"];
    let mut cases: Vec<_> = plain.iter().map(|text| (*text, format!("'{text}"))).collect();
    cases.extend(
        [("a;=1", "a;'=1"), ("a\n=1", "\"a\n'=1\""), ("Müller \"M\", Ltd", "\"Müller \"\"M\"\", Ltd\"")]
            .map(|(text, cell)| (text, cell.to_owned())),
    );
    for (text, _) in &cases {
        browser.order(json!({ "orderId": text, "amount": 1_234_567_890_123_456_789_u64 })).await;
    }
    let file = browser.show(Person, "/runs.csv").await;
    for (text, cell) in cases {
        assert!(file.contains(&format!(",{cell},")), "{text}: {file}");
    }
    assert!(file.contains(",'1234567890123456789"), "{file}");
}
