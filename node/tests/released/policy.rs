//! The tiers, calendar limits and expiries of a release are still in force, and so are the changes of its approvers. The samples have
//! them since feature level 6.

use serde_json::{Value, json};

use crate::Start;
use crate::client::Client;
use crate::payouts::{self, OWNER, SCHEMA, accept, action_states, pay};
use crate::sample::{list, text};
use crate::work::{decide, open_item, submit};

/// The processes that have limits with a period.
pub const LIMITED: [&str; 3] = ["policy", "expiring-payout", "final-payout"];
/// The only member of the group that gives `director_ok`, and that may lift the limit `invoice`. She also is in finance.
pub const DIRECTOR: &str = "fin";
const SECRET_ARGUMENT: &str = "a pin for tests";

/// Works these runs to their ends.
pub async fn holds(client: &Client, recorded: &Value, start: Start) {
    uses_still_count(client, start).await;
    tiers_need_two_people(client, &recorded["firstTier"], 200_000).await;
    // The correction has voided the director's approval.
    accept(client, DIRECTOR, &recorded["voided"], "approved").await;
    tiers_need_two_people(client, &recorded["voided"], 190_000).await;
    assert_eq!(pay_only_action(client, &recorded["corrected"]).await["amount"], 14_000);
    assert_eq!(pay_only_action(client, &recorded["leftOut"]).await["invoice"], "kept");
    assert_eq!(pay_only_action(client, &recorded["madeByHand"]).await["invoice"], "after by hand");
    assert_eq!(action_states(client, &recorded["madeByHand"]).await, ["made_by_hand", "done"]);
    // The month has no room, but the approver has seen that.
    assert_eq!(pay_only_action(client, &recorded["accepted"]).await["payee"], "paid");
    assert_eq!(action_states(client, &recorded["finalError"]).await, ["failed"]);

    needs_a_new_approval(client, &recorded["expired"]).await;
    if start == Start::YearsLater {
        needs_a_new_approval(client, &recorded["valid"]).await;
    } else {
        assert_eq!(pay(client, &recorded["valid"], SCHEMA).await, [1]);
    }
    draft_has_its_bindings(client, text(&recorded["draft"])).await;
}

/// The director has approved the run.
async fn tiers_need_two_people(client: &Client, run: &Value, cents: u64) {
    assert_eq!(open_item(client, run).await["stepId"], "approval");
    let second_approval = decide(client, DIRECTOR, run, "approved").await;
    assert_eq!(second_approval["error"]["code"], "forbidden", "{second_approval}");
    accept(client, OWNER, run, "approved").await;
    assert_eq!(pay_only_action(client, run).await["amount"], cents);
}

/// Returns the arguments of the call. Only the agent that makes it gets the secret among them.
async fn pay_only_action(client: &Client, run: &Value) -> Value {
    let claim = payouts::claim(client, run, "pay").await;
    let [open] = list(&claim["extensions"]["tools"]["actions"]["make"]) else { panic!("not one action: {claim}") };
    let request = json!({ "token": claim["token"], "action": open["action"], "schema": SCHEMA });
    let arguments = payouts::execute_once(client, "agent", &request).await;
    submit(client, &json!("pay"), &claim["token"]).await;
    assert_eq!(arguments["pin"], SECRET_ARGUMENT);
    for path in ["actions", "record"] {
        let shown = client.get(&format!("/runs/{}/{path}", text(run))).await.to_string();
        assert!(!shown.contains(SECRET_ARGUMENT), "{shown}");
    }
    arguments
}

async fn needs_a_new_approval(client: &Client, run: &Value) {
    assert_eq!(action_states(client, run).await, ["expired"]);
    payouts::assert_call_is_stopped(client, run).await;
    accept(client, OWNER, run, "returned").await;
    assert_eq!(pay(client, run, SCHEMA).await, [1]);
}

/// In January 2024, the release has filled the month of the payee `paid`, and the year of the order `paid`.
async fn uses_still_count(client: &Client, start: Start) {
    for (argument, limit) in [("payee", "month"), ("order", "order")] {
        let expected = if start == Start::YearsLater { &[][..] } else { &[limit] };
        assert_eq!(limits_without_room(client, argument, "paid").await, expected);
    }
    // A person has paid this one.
    assert_eq!(limits_without_room(client, "invoice", "by hand").await, ["invoice"]);
}

/// The limits of which the approver of a new transfer is warned. Its other arguments have new values.
async fn limits_without_room(client: &Client, argument: &str, value: &str) -> Vec<Value> {
    let mut transfer = json!({
        "payee": "new",
        "invoice": "new",
        "order": "new",
        "amount": 15_000,
        "currency": "EUR",
        "country": "DE",
    });
    transfer[argument] = json!(value);
    let run = &payouts::start_and_propose(client, "policy", transfer).await;
    let item = open_item(client, run).await;
    let shown = client.get(&format!("/runs/{}/actions?item={}", text(run), text(&item["id"]))).await;
    payouts::cancel(client, run).await;
    let without_room = list(&shown["limits"]).iter().filter(|finding| finding["state"] != "fits");
    without_room.map(|finding| finding["limit"].clone()).collect()
}

/// They lack the lines that a file now needs, so an owner has to add those.
async fn draft_has_its_bindings(client: &Client, process: &str) {
    let (draft, publish) = (format!("/drafts/{process}"), format!("/processes/{process}/publish"));
    assert_eq!(client.status("ops", "POST", &publish, "{}").await, 422);
    let bindings: Value = serde_json::from_str(text(&client.get(&draft).await["bindings"]["text"])).unwrap();
    assert_eq!(bindings["actions"][payouts::TOOL]["same_approver"], true, "{bindings}");
}
