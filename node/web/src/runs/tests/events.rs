//! Held events on the page of a run, and the buttons that send one.

use super::*;

const ORDER: &str = "---\nname: order\ndescription: d\nsteps:\n  - { id: payment, wait_for: payment_received }\n  \
     - { id: rest, wait: 1d }\n  - { id: z, finish: paid }\n---\n";

#[tokio::test]
async fn an_operator_sends_a_misspelt_event_again_with_the_right_name() {
    let browser = Browser::new().await;
    browser.server.import_and_publish(ORDER, json!({})).await;
    let started = browser.tool("start_run", json!({ "process": "order", "inputs": {}, "requestId": "s" })).await;
    let run = started["run"]["id"].as_str().unwrap();
    let event = json!({ "runId": run, "name": "payment-received", "data": { "note": "<b>x" }, "requestId": "e" });
    browser.tool("send_event", event).await;
    let (path, question) = (format!("/runs/{run}"), "Did the sender mean payment_received?");
    assert_in_order(&browser.show(Operator, "/stuck").await, &["Events that no step awaits", &path, question]);
    let page = browser.show(Person, &path).await;
    assert!(page.contains(question) && !page.contains("/events") && !page.contains("<b>x"), "{page}");
    assert_in_order(&browser.show(Operator, &path).await, &["Send it as payment_received", "Send payment_received"]);

    let send = async |who, data: &str| {
        let form = format!("name=payment_received&request=r&data={data}");
        browser.send(who, &format!("{path}/events"), Some(&form)).await
    };
    assert_eq!(send(Person, "").await.status, StatusCode::FORBIDDEN);
    assert_in_order(&send(Operator, "5").await.text, &["must be a JSON object"]);
    for _ in 0..2 {
        assert_eq!(send(Operator, r#"{"n":5}"#).await.location, path);
    }
    let view = browser.tool("get_run", json!({ "runId": run })).await;
    assert_eq!(view["data"]["steps"]["payment"]["output"], json!({ "n": 5 }));
    assert!(!browser.show(Operator, &path).await.contains("is held until"), "a double click sends one event");
    assert!(!browser.show(Operator, "/stuck").await.contains(&path));
}
