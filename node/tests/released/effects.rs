//! The answers and corrections of a release still decide which calls may begin. The samples have them since feature level 7.

use serde_json::{Value, json};

use crate::Start;
use crate::client::Client;
use crate::payouts::{self, OWNER, SCHEMA, SECOND_OWNER, accept, pay};
use crate::work::decide;

/// Works these runs to their ends.
pub async fn hold(client: &Client, recorded: &Value, start: Start) {
    // A person has allowed this action in place of two earlier ones, so nobody is asked again.
    assert_eq!(pay(client, &recorded["allowed"], SCHEMA).await, [3]);
    accept(client, "fin", &recorded["allowed"], "approved").await;

    let corrected = &recorded["ownCorrection"];
    if start == Start::Restored {
        // The owner who has typed the value cannot confirm the run.
        let confirmation = json!({ "runs": [corrected], "note": "Asked Mira." }).to_string();
        assert_eq!(client.status(SECOND_OWNER, "POST", "/restored-runs/confirm", &confirmation).await, 200);
    }
    let own_approval = decide(client, OWNER, corrected, "approved").await;
    assert_eq!(own_approval["error"]["code"], "forbidden", "{own_approval}");
    accept(client, SECOND_OWNER, corrected, "approved").await;
    assert_eq!(pay(client, corrected, SCHEMA).await.len(), 1);

    // The answer "Check again" has not lifted the limit, so it stops the call until its year ends.
    let checked = &recorded["checkedAgain"];
    if start == Start::YearsLater {
        assert_eq!(pay(client, checked, SCHEMA).await, [1]);
    } else {
        payouts::assert_call_is_stopped(client, checked).await;
        payouts::cancel(client, checked).await;
    }
}
