//! A script proposes, lists, withdraws and makes actions.

use serde_json::{Value, json};

use crate::actions::{STEPS, paid_orders, payout, summary};
use crate::fixture::{Fixture, assert_contains, eventually};
use crate::refunds::{CONFIG, ledger};

const SCRIPT: &str = "-- ./script";

/// In these lines, `propose ORDER` proposes a refund, and `first` succeeds once.
fn script(fixture: &Fixture, lines: &str) {
    fixture.script(&format!(
        r#"propose() {{ order=$1; shift; "$QUORATE" call shop/refund "{{\"order\": \"$order\", \"amount\": 1.10}}" "$@"; }}
first() {{ mkdir seen 2>/dev/null; }}
{lines}
echo '{{"summary": "Done."}}'"#
    ));
}

fn listed(fixture: &Fixture, field: &str) -> Value {
    let actions: Vec<Value> = serde_json::from_str(&fixture.read("list")).unwrap();
    actions.iter().map(|action| action.pointer(field).unwrap().clone()).collect()
}

#[tokio::test]
async fn a_script_proposes_and_one_command_makes_each_action_with_a_program() {
    let fixture = payout(STEPS, "{}").await;
    let run = fixture.start("payout", "").await;
    let lines = r#"propose A -- touch ran >printed; propose B; propose B; propose C
"$QUORATE" actions withdraw 4; "$QUORATE" actions withdraw 4; echo $? >>printed
"$QUORATE" actions make -- touch ran; echo $? >>printed
"$QUORATE" actions list >list"#;
    script(&fixture, lines);
    fixture.once(SCRIPT).await.unwrap();
    assert_eq!(fixture.read("printed"), "{\"action\":1,\"done\":false}\n77\n77\n");
    assert_eq!(listed(&fixture, "/arguments/order"), json!(["A", "B", "B"]));
    assert!(!fixture.path("ran").exists());

    fixture.decide(&run, "approved", "Fine.").await;
    let lines = r#""$QUORATE" actions make; echo $? >printed
pay='echo "$QUORATE_TOOL $(cat)" >>paid; echo "$QUORATE_IDEMPOTENCY_KEY" >>keys; printf "%2000s" P'
"$QUORATE" actions make -- sh -c "$pay"; "$QUORATE" actions make -- sh -c "$pay" >list"#;
    script(&fixture, lines);
    fixture.once(SCRIPT).await.unwrap();
    let paid = ["A", "B", "B"].map(|order| format!("shop/refund {{\"order\":\"{order}\",\"amount\":1.10}}\n"));
    assert_eq!([fixture.read("paid"), fixture.read("printed")], [paid.concat(), "77\n".to_owned()]);
    assert_eq!(fixture.read("keys").lines().collect::<std::collections::BTreeSet<_>>().len(), 3);
    assert_eq!(listed(&fixture, "/result"), json!(vec![format!("{:>2000}", "P"); 3]));
    assert_eq!(summary(&fixture, &run).await, "Done.");
}

#[tokio::test]
async fn a_new_try_starts_without_the_proposals_of_the_last() {
    let fixture = payout(STEPS, "{ required: false }").await;
    let run = fixture.start("payout", "").await;
    script(&fixture, "if first; then propose A; exit 1; fi");
    fixture.once(SCRIPT).await.unwrap();
    fixture.decide(&run, "approved", "Fine.").await;
    fixture.once(CONFIG).await.unwrap();
    assert_eq!([summary(&fixture, &run).await, paid_orders(&fixture)], ["There was no action to make.", ""]);
}

#[tokio::test]
async fn a_result_is_not_delivered_without_the_proposals_of_its_lost_claim() {
    let fixture = payout(STEPS, "{ required: false }").await;
    let run = fixture.start("payout", "").await;
    // The script ends its own claim, and answers before the worker notices.
    fixture.write("ops.token", &fixture.cluster.cli.operator_token().unwrap());
    let server = format!("--server {} --token-file ops.token", fixture.cluster.nodes[0].admin_url);
    let end = format!(r#""$QUORATE" runs end-claim {run} work --reason Test. --yes {server} >&2"#);
    script(&fixture, &format!("propose A; if first; then {end}; fi"));
    let _worker = fixture.worker(&format!("{CONFIG} {SCRIPT}"));
    fixture.decide(&run, "approved", "Fine.").await;
    eventually("the end of the run", async || fixture.view(&run).await["run"]["state"] == "ended").await;
    assert_contains(&fixture.read("worker.log"), "stopped after");
    assert_eq!(paid_orders(&fixture), "A");
}

#[tokio::test]
async fn a_failed_action_stops_the_script() {
    let fixture = payout(STEPS, "{}").await;
    let run = fixture.start("payout", "").await;
    script(&fixture, "propose A; propose B");
    fixture.once(SCRIPT).await.unwrap();
    fixture.decide(&run, "approved", "Fine.").await;
    script(&fixture, r#""$QUORATE" actions make -- sh -c 'cat >>paid; exit 3'; touch went-on"#);
    fixture.once(SCRIPT).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "A call has failed: shop/refund");
    assert_eq!((fixture.count("paid", "\n"), fixture.path("went-on").exists()), (1, false));
}

#[tokio::test]
async fn a_script_uses_the_mcp_tools_of_its_worker() {
    let steps = STEPS.replace("agent: Pay.", "agent: Pay., output: { note: { type: string, optional: true } }");
    let fixture = payout(&steps, "{ reads_if: { /order: { equals: R } } }").await;
    let (run, options) = (fixture.start("payout", "").await, format!("{CONFIG} {SCRIPT}"));
    let lines = r#""$QUORATE" call shop/refund '{"oder": "A"}' 2>printed; propose R >>printed; propose A"#;
    script(&fixture, lines);
    fixture.once(&options).await.unwrap();
    assert_contains(&fixture.read("printed"), "/oder is unknown");
    assert_contains(&fixture.read("printed"), "succeeded");
    fixture.decide(&run, "approved", "Fine.").await;
    script(&fixture, r#"printf %s "$claim" >claim; "$QUORATE" actions make >list"#);
    fixture.once(&options).await.unwrap();
    assert_eq!(paid_orders(&fixture), "RA");
    assert_contains(&fixture.read("claim"), r#""amount":1.10"#);
    assert_contains(listed(&fixture, "/result")[0].as_str().unwrap(), ledger(&fixture)[1]["payment"].as_str().unwrap());
}

#[tokio::test]
async fn a_sample_proposes_without_a_server() {
    let fixture = payout(STEPS, "{}").await;
    let tools = json!({ "actions": { "propose": { "shop/refund": {} } } });
    fixture.write("sample.json", &json!({ "mode": "live", "extensions": { "tools": tools } }).to_string());
    script(
        &fixture,
        r#"propose A -- touch ran; propose B; "$QUORATE" actions withdraw 1; "$QUORATE" actions list >list"#,
    );
    fixture.once(&format!("--sample=sample.json {SCRIPT}")).await.unwrap();
    assert_eq!((listed(&fixture, "/action"), fixture.path("ran").exists()), (json!([2]), false));
}
