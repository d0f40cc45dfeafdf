//! An approver corrects a pending call, or writes a note, and the agent learns of it.

use serde_json::{Value, json};

use crate::fixture::{LONG_LEASE_S, assert_contains};
use crate::gateway_fixture::{Agent, Answer, HOLD, PAY, Site};
use crate::gateway_withdrawal::{with_tasks, withdraw};

const NOTICE: &str = "A person has corrected this call: /amount is 40, and not 48 as you asked.";

fn payment(amount: u32) -> Value {
    json!({ "amount": amount })
}

async fn start() -> (Site, Agent) {
    let mut site = Site::new().await;
    site.hold_with("{ correctable: [/amount], approval_if: { /amount: { above: 45 } } }");
    let agent = site.start(HOLD).await;
    (site, agent)
}

#[tokio::test]
async fn the_agent_gets_the_note_of_an_approval() {
    let (site, agent) = start().await;
    let call = agent.ask(PAY, payment(48)).await;
    site.fixture.decide(call.id(), "approved", "Tell the customer.").await;
    let answer = agent.result_of(call.id()).await;
    assert_eq!(answer.ok(), "payment 1\n[An approver's note: \"Tell the customer.\"]");
    assert_eq!(answer.0["result"]["_meta"]["quorate/call"]["isCorrected"], false);
}

#[tokio::test]
async fn each_answer_has_both_values_and_no_repeat_pays_again() {
    let (site, agent) = start().await;
    let call = agent.ask(PAY, payment(48)).await;
    site.fixture.correct_amount(call.id(), "40").await;
    let repeat = agent.ask(PAY, payment(48)).await;
    assert_eq!([repeat.id(), repeat.state()], [call.id(), "waiting"]);

    let result = site.finish(&agent, &call).await;
    let task = with_tasks(&agent, "tasks/get", json!({ "taskId": call.id() })).await["result"].take();
    for answer in [result, Answer(task), agent.ask(PAY, payment(48)).await] {
        for part in [NOTICE, "Without postage.", "payment 1"] {
            assert_contains(&answer.ok(), part);
        }
        assert_eq!(answer.0["result"]["_meta"]["quorate/call"]["isCorrected"], true);
    }

    // By its amount, this call would need no person.
    let as_corrected = agent.ask(PAY, payment(40)).await;
    let inputs = site.fixture.view(as_corrected.id()).await["data"]["inputs"].take();
    assert_eq!(inputs["call"], "Second time: pay");
    assert_contains(inputs["earlier"].as_str().unwrap(), call.id());
    site.fixture.decide(as_corrected.id(), "rejected", "It is paid.").await;
    agent.result_of(agent.ask(PAY, payment(5)).await.id()).await.ok();
    assert_eq!(site.shop.payments(), [r#""amount":40"#, r#""amount":5"#]);
}

#[tokio::test]
async fn a_person_confirms_a_call_that_was_asked_for_before_an_earlier_one_was_corrected() {
    let (site, agent) = start().await;
    let first = agent.ask(PAY, payment(48)).await;
    let second = agent.ask(PAY, payment(2)).await;
    let third = agent.ask(PAY, payment(3)).await;
    site.fixture.correct_amount(first.id(), "40").await;
    site.finish(&agent, &first).await.ok();
    assert_contains(&site.fixture.escalated(second.id()).await, "was made with a correction");
    assert_eq!(site.shop.payments().len(), 1);
    site.fixture.decide(second.id(), "returned", "It still fits.").await;
    agent.result_of(third.id()).await.ok();
    assert_eq!(site.shop.payments(), [r#""amount":40"#, r#""amount":2"#, r#""amount":3"#]);
}

#[tokio::test]
async fn the_validator_of_proposals_judges_corrections() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    let properties = json!({
        "user": { "type": "string", "pattern": "^[a-z.]+$" },
        "level": { "anyOf": [{ "$ref": "#/$defs/Level" }, { "type": "null" }] },
        "until": { "type": "string", "format": "date-time" },
        "amount": { "type": "integer", "exclusiveMinimum": 0, "multipleOf": 5 },
        "pin": { "format": "password", "pattern": "^[0-9]+$" },
        "note": { "$ref": "#/$defs/0" },
    });
    // A validator would visit the last of these 2⁴⁰ times.
    let twice = |next: u32| json!({ "allOf": vec![json!({ "$ref": format!("#/$defs/{next}") }); 2] });
    let mut definitions: Value = (0..40).map(|number| (number.to_string(), twice(number + 1))).collect();
    (definitions["40"], definitions["Level"]) = (json!({}), json!({ "enum": ["read", "write"] }));
    let schema = json!({ "type": "object", "properties": properties, "$defs": definitions });
    site.shop.tools.lock().unwrap()[1]["inputSchema"] = schema.clone();
    site.init().await;
    site.hold_with("{ correctable: [/user, /level, /until, /amount] }");
    let agent = site.start(HOLD).await;
    let asked =
        json!({ "user": "nora", "level": "write", "until": "2027-02-01T09:00:00Z", "amount": 50, "pin": "4711" });
    let call = agent.ask(PAY, asked).await;
    let correct = async |pointer: &str, value: &str| {
        site.fixture
            .try_to_amend(call.id(), "correct", json!({ "action": 1, "pointer": pointer, "value": value }))
            .await
    };
    for (pointer, value, issue) in [
        ("/user", "Nora Berg", "/user does not match"),
        ("/level", "Read", "/level is not one of"),
        ("/until", "1 Feb 2027, 09:00", "date-time"),
        ("/amount", "0", "less than or equal to the minimum of 0"),
        ("/amount", "42", "not a multiple of 5"),
    ] {
        assert_contains(&correct(pointer, value).await.unwrap_err(), issue);
    }
    correct("/level", "read").await.unwrap();
    site.finish(&agent, &call).await.ok();
    assert_contains(&site.shop.payments()[0], r#""user":"nora","level":"read","#);

    let read = |value: &Value| agentprocess::json::parse(value.to_string().as_bytes(), 20).unwrap();
    let [schema, old, new] = [schema, json!({ "note": "a" }), json!({ "note": "b" })].map(|value| read(&value));
    assert_eq!(quorate_worker::correction_mismatch(schema.as_object().unwrap(), &old, &new), None);
}

#[tokio::test]
async fn a_corrected_call_can_be_withdrawn_and_expires() {
    let (mut site, agent) = start().await;
    let expiring = agent.ask(PAY, payment(50)).await;
    let withdrawn = agent.ask(PAY, payment(48)).await;
    for call in [&expiring, &withdrawn] {
        site.fixture.correct_amount(call.id(), "40").await;
    }
    site.fixture.approve_actions(withdrawn.id()).await;
    let answer = withdraw(&agent, &withdrawn).await;
    assert_eq!(answer.state(), "withdrawn");
    assert_contains(answer.0["result"]["structuredContent"]["quorate_notice"].as_str().unwrap(), NOTICE);

    site.start(&format!("{HOLD} --expire-after 1s")).await;
    assert_contains(&agent.result_of(expiring.id()).await.error(), "has expired");
    assert!(site.shop.payments().is_empty());
}
