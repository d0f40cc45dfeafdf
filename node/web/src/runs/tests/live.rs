//! The page of a run follows it, and says when no agent asks for its work.

use std::time::Duration;

use agentprocess::time::Span;

use super::*;

const HINT: &str = "This run waits for an agent.";

#[tokio::test(start_paused = true)]
async fn a_page_learns_of_each_change_of_its_run() {
    let browser = Browser::new().await;
    let run = browser.start("Acme").await;
    let path = format!("/runs/{run}");
    let watch = async || browser::attribute(&browser.show(Person, &path).await, "data-watch");
    let has_changed = async |address: &str| browser.show(Person, address).await == r#"{"changed":true}"#;

    let ready = watch().await.unwrap();
    assert!(!has_changed(&ready).await);
    assert_eq!(browser.send(OtherOperator, &ready, None).await.status, StatusCode::NOT_FOUND);
    assert!(!browser.show(Person, &format!("{path}?print=1")).await.contains("data-watch"));
    browser.server.api.clock().advance(Span(5000));
    assert!(has_changed(&ready).await, "the hint is new");

    let unclaimed = watch().await.unwrap();
    let token = browser.claim(&run).await;
    assert!(has_changed(&unclaimed).await);

    let claimed = watch().await.unwrap();
    browser.tool("renew", json!({ "token": token, "progress": "Half done.", "requestId": "r" })).await;
    assert!(has_changed(&claimed).await);

    let renewed = watch().await.unwrap();
    browser.send(Operator, &format!("{path}/cancel"), Some("reason=Twice&request=1")).await;
    assert!(has_changed(&renewed).await);
    assert_eq!(watch().await, None);
}

#[tokio::test(start_paused = true)]
async fn a_step_that_no_agent_asks_for_shows_the_command() {
    let browser = Browser::new().await;
    let run = browser.start("Acme").await;
    let page = async || browser.show(Person, &format!("/runs/{run}")).await;
    assert!(!page().await.contains(HINT), "agents at other nodes need a moment");
    browser.server.api.clock().advance(Span(5000));
    let command =
        "quorate worker --server http://127.0.0.1:8080/mcp --token-file FILE --mode live --process pay-invoice";
    assert_in_order(&page().await, &[HINT, command]);

    for (org, filter, counts) in [
        ("other", json!({}), false),
        ("demo", json!({ "process": "another" }), false),
        ("demo", json!({ "process": "pay-invoice" }), true),
        ("demo", json!({}), true),
    ] {
        browser.server.call_tool(org, "get_work", filter.clone()).await;
        assert_eq!(page().await.contains(HINT), !counts, "{org} {filter}");
        tokio::time::advance(Duration::from_mins(2)).await;
        assert!(page().await.contains(HINT));
    }

    let token = browser.claim(&run).await;
    browser.server.api.clock().advance(Span(5000));
    assert!(!page().await.contains(HINT), "claimed");
    browser.tool("quorate_give_back", json!({ "token": token, "pauseSeconds": 60, "requestId": "g" })).await;
    browser.server.api.clock().advance(Span(5000));
    assert!(!page().await.contains(HINT), "paused");
}

#[tokio::test]
async fn a_production_server_has_no_tour() {
    let browser = Browser::new().await;
    assert_eq!(browser.send(Operator, "/tour", Some("")).await.status, StatusCode::NOT_FOUND);
    let namesake = PROCESS.replace("pay-invoice", crate::TOUR_PROCESS);
    browser.server.import_and_publish(&namesake, json!({ "lead": "g_seen" })).await;
    for path in ["/", "/sign-in", &format!("/processes/{}/start", crate::TOUR_PROCESS)] {
        assert!(!browser.show(Operator, path).await.contains("class=\"tour"), "{path}");
    }
}
