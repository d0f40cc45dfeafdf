//! The texts about a pending call have no secret, and change no value.

use serde_json::json;

use crate::definitions::actions_of;
use crate::fixture::{LONG_LEASE_S, assert_contains};
use crate::gateway_fixture::{HOLD, PAY, Site};

#[tokio::test]
async fn only_the_tool_gets_a_secret_argument() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    site.shop.tools.lock().unwrap()[1]["inputSchema"]["properties"] =
        json!({ "code": {}, "link": {}, "password": { "format": "password" }, "user": {} });
    site.init().await;
    site.hold_with("{ show: { /code: { kind: secret } } }");
    let agent = site.start(HOLD).await;
    let arguments = json!({
        "code": "tulip7", "link": "kim:hunter2@db", "password": "hunter2", "user": "kim", "quorate_reason": "Set hunter2 and tulip7.",
    });
    let first = agent.ask(PAY, arguments).await;
    let later = agent.ask(PAY, json!({ "user": "lee" })).await;
    site.fixture.approve_actions(later.id()).await;
    site.finish(&agent, &first).await.ok();
    agent.result_of(later.id()).await.ok();
    assert_contains(&site.shop.payments()[0], r#""password":"hunter2""#);

    let inputs = agent.call("get_run", json!({ "runId": first.id() })).await.data()["data"]["inputs"].take();
    assert_eq!(inputs["call"], "pay kim");
    assert_eq!(inputs["agent_reason"], "Set [secret] and [secret].");
    assert_eq!(actions_of(&site.fixture, first.id()).await["actions"][0]["secrets"], json!(["/code", "/password"]));
    let about_later = site.fixture.operate(&["audit", "export", later.id()]);
    assert_contains(&about_later, "comes first: pay kim,");
    for text in [about_later, first.0.to_string(), site.fixture.read("gateway-0.log")] {
        assert!(!text.contains("hunter2") && !text.contains("tulip7"), "{text}");
    }
}

#[tokio::test]
async fn the_name_of_a_run_has_a_value_as_it_is_or_not_at_all() {
    let mut site = Site::new().await;
    site.hold_with("{ correctable: [/amount] }");
    let agent = site.start(HOLD).await;
    for (order, name) in [("A 17", "pay A 17"), ("DELETE FROM a\nWHERE b", "pay"), ("A-17 ", "pay"), ("A  17", "pay")] {
        let call = agent.ask(PAY, json!({ "order": order, "amount": 48 })).await;
        assert_eq!(site.fixture.view(call.id()).await["data"]["inputs"]["call"], name);
    }
}
