//! A proposal has the definition of its tool, and the maker compares that with its own.

use serde_json::{Value, json};

use crate::actions::{STEPS, finishes, paid_orders, payout, proposes, set_schema};
use crate::chat::converse;
use crate::fixture::{Fixture, assert_contains};
use crate::gateway_fixture::Agent;
use crate::refunds::CONFIG;

/// The resource `actions://RUN`, as an operator reads it.
pub async fn actions_of(fixture: &Fixture, run: &str) -> Value {
    let url = fixture.cluster.nodes[0].mcp_url.clone();
    let operator = Agent { url, token: fixture.cluster.cli.operator_token().unwrap() };
    let answer = operator.request("resources/read", &json!({ "uri": format!("actions://{run}") }).to_string()).await;
    serde_json::from_str(answer.0["result"]["contents"][0]["text"].as_str().unwrap()).unwrap()
}

async fn approved(fixture: &Fixture, arguments: &Value) -> String {
    let run = fixture.start("payout", "").await;
    converse(fixture, CONFIG, &[proposes(&arguments.to_string()), finishes()]).await;
    fixture.approve_actions(&run).await;
    run
}

fn with_many_properties(mut schema: Value, property: &Value) -> Value {
    for number in 0..1000 {
        schema["properties"][format!("field_{number}")] = property.clone();
    }
    schema
}

#[tokio::test]
async fn a_person_is_asked_if_the_approver_has_seen_another_definition() {
    let fixture = payout(STEPS, "{}").await;
    let schema = json!({ "properties": { "order": { "type": "string" }, "amount": { "maximum": 500.0 } } });
    let mut tool = json!({ "name": "refund", "description": "Pays.", "inputSchema": schema });
    tool["annotations"] = json!({ "title": "Refund an order" });
    fixture.write("tools.json", &json!([tool]).to_string());
    let run = approved(&fixture, &json!({ "order": "A" })).await;
    let expected = json!({ "title": "Refund an order", "description": "Pays.", "inputSchema": schema });
    let mut recorded = actions_of(&fixture, &run).await["definitions"]["shop/refund"].take();
    assert!(recorded.as_object_mut().unwrap().remove("destination").is_some());
    assert_eq!(recorded, expected);

    tool["annotations"]["destructiveHint"] = true.into();
    fixture.write("tools.json", &json!([tool]).to_string());
    fixture.once(CONFIG).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "has changed since action 1");
    assert_eq!(paid_orders(&fixture), "");
    fixture.decide(&run, "returned", "It is still right.").await;

    let run = approved(&fixture, &json!({ "order": "B" })).await;
    assert_eq!(actions_of(&fixture, &run).await["definitions"]["shop/refund"]["destructive"], true);
    fixture.once(CONFIG).await.unwrap();
    assert_eq!(paid_orders(&fixture), "AB");
}

#[tokio::test]
async fn a_definition_that_is_too_large_keeps_exactly_its_secrets() {
    let fixture = payout(STEPS, "{}").await;
    let secret = json!({ "format": "password" });
    let wordy = json!({
        "properties": {
            "order": { "title": "Order", "description": "long ".repeat(4000) },
            "description": { "anyOf": [{ "type": "null" }, { "$ref": "#/$defs/Login" }] },
            "pair": { "prefixItems": [{ "type": "string" }], "items": { "writeOnly": true } },
        },
        "$defs": {
            "Login": { "properties": { "user": { "type": "string" } }, "additionalProperties": { "$ref": "#/$defs/Pin" } },
            "Pin": secret,
            "Text": { "type": "string" },
        },
    });
    let wide = with_many_properties(wordy.clone(), &json!({ "$ref": "#/$defs/Text" }));
    let mut deep = wordy.clone();
    deep["properties"]["tree"] = (0..20).fold(json!({}), |inner, _| json!({ "items": inner }));
    let arguments = json!({ "order": "A", "description": { "user": "kim", "pin": "4711" }, "pair": ["a", "b"] });
    for (schema, has_titles) in [(wordy, true), (wide, false), (deep, false)] {
        set_schema(&fixture, &schema);
        let actions = actions_of(&fixture, &approved(&fixture, &arguments).await).await;
        assert_eq!(actions["actions"][0]["secrets"], json!(["/description/pin", "/pair/1"]), "{actions}");
        assert_eq!(actions["definitions"].to_string().contains("Order"), has_titles);
        fixture.once(CONFIG).await.unwrap();
    }
    assert_eq!(paid_orders(&fixture), "AAA");

    set_schema(&fixture, &with_many_properties(json!({}), &secret));
    fixture.start("payout", "").await;
    let requests = converse(&fixture, CONFIG, &[proposes("{}"), finishes()]).await;
    assert_contains(requests[1].last_text(), "cannot be masked");
}
