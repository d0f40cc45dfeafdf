//! A model or a script learns what a person has rejected, left out or corrected.

use serde_json::{Value, json};

use crate::actions::{STEPS, all_at_once, finishes, payout, proposes};
use crate::chat::converse;
use crate::fixture::{DONE, Fixture, assert_contains};
use crate::refunds::{CONFIG, ledger};

fn refund(order: &str, amount: u32) -> Value {
    json!({ "order": order, "amount": amount })
}

async fn with_two_proposals(fixture: &Fixture) -> String {
    let run = fixture.start("payout", "").await;
    let proposals = [refund("A", 48), refund("B", 12)].map(|arguments| proposes(&arguments.to_string()));
    converse(fixture, CONFIG, &[all_at_once(proposals), finishes()]).await;
    run
}

#[tokio::test]
async fn a_model_gets_the_rejected_calls_with_the_note() {
    let fixture = payout(STEPS, "{}").await;
    let run = with_two_proposals(&fixture).await;
    fixture.decide(&run, "rejected", "Leave out action 2.").await;
    let requests = converse(&fixture, CONFIG, &[proposes(&refund("A", 48).to_string()), finishes()]).await;

    assert_contains(requests[0].messages()[0]["content"].as_str().unwrap(), "extensions.tools.actions.decisions");
    let task: Value = serde_json::from_str(requests[0].last_text()).unwrap();
    let actions = &task["extensions"]["tools"]["actions"];
    let rejection = &actions["decisions"][0];
    assert_eq!(rejection["decision"], "rejected", "{task}");
    assert_eq!(rejection["note"], "Leave out action 2.");
    assert_eq!(rejection["actions"][1], json!({ "action": 2, "tool": "shop/refund", "arguments": refund("B", 12) }));
    assert_eq!(actions.get("definitions"), None);
}

#[tokio::test]
async fn a_script_learns_what_was_corrected_and_left_out() {
    let steps = STEPS.replace("agent: Pay.", "agent: Pay., output: { text: string }");
    let fixture = payout(&steps, "{ correctable: [/amount] }").await;
    let run = with_two_proposals(&fixture).await;
    fixture.correct_amount(&run, "40").await;
    fixture.amend(&run, "approve-some", json!({ "leaveOut": [2], "note": "B was paid." })).await;
    fixture.script(&format!("printf %s \"$claim\" >claim; {DONE}"));
    fixture.once(&format!("{CONFIG} -- ./script")).await.unwrap();

    let paid: Vec<_> = ledger(&fixture).iter().map(|payment| payment["arguments"].clone()).collect();
    assert_eq!(paid, [refund("A", 40)]);
    let task: Value = serde_json::from_str(&fixture.read("claim")).unwrap();
    assert_eq!(task["actions"][0]["arguments"], refund("A", 40));
    let decisions = &task["extensions"]["tools"]["actions"]["decisions"];
    let correction = ["decision", "pointer", "from", "to", "note"].map(|name| &decisions[0][name]);
    assert_eq!(json!(correction), json!(["corrected", "/amount", 48, 40, "Without postage."]));
    assert_eq!(decisions[1]["decision"], "left_out");
    assert_eq!(decisions[1]["note"], "B was paid.");
    assert_eq!(decisions[1]["actions"][0]["arguments"], refund("B", 12));
}
