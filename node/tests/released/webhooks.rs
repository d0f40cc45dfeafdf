//! The webhooks of a process continue. The samples have them since feature level 3, in the organization `demo`.

use serde_json::{Value, json};

use crate::client::Client;
use crate::eventually;
use crate::sample::{list, text};
use crate::services::Services;

/// The name of the secret in the bindings.
pub const SECRET: &str = "erp";

/// The address guard refuses the frozen URL. Waiting messages follow the bindings.
pub async fn send_to(client: &Client, process: &str, services: &Services) {
    let path = format!("/processes/{process}/bindings");
    let mut bindings = client.get(&path).await;
    bindings["outbound"]["erp"]["url"] = json!(services.webhook_url());
    client.send(&json!({ "method": "PUT", "path": path, "body": bindings.to_string() })).await;
}

pub async fn continue_to_work(client: &Client, recorded: &Value, services: &Services) {
    send_to(client, "invoice", services).await;
    assert!(!list(&recorded["waiting"]).is_empty());
    services.wait_for_notifications(&recorded["waiting"]).await;

    // Its run has ended. So it would be refused with 409 if its id were forgotten.
    let repeated = deliver(client, &recorded["accepted"]).await;
    let is_same_run = repeated["run"] == recorded["accepted"]["answer"]["run"];
    assert!(is_same_run || repeated["repeated"] == true, "{repeated}");
    let accepted = deliver(client, &recorded["unsent"]).await;
    let view = client.ok("ops", "get_run", json!({ "runId": accepted["run"] })).await;
    assert_eq!(view["run"]["outcome"], "done", "{view}");
}

async fn deliver(client: &Client, delivery: &Value) -> Value {
    eventually(async || {
        let mut request = client.http.post(format!("{}{}", client.public_url, text(&delivery["path"])));
        for (name, value) in delivery["headers"].as_object().unwrap() {
            request = request.header(name, text(value));
        }
        let response = request.body(text(&delivery["body"]).to_owned()).send().await.unwrap();
        let (status, answer) = (response.status().as_u16(), response.text().await.unwrap());
        if matches!(status, 429 | 503) {
            return Err(answer);
        }
        assert_eq!(status, 200, "{delivery}: {answer}");
        Ok(serde_json::from_str(&answer).unwrap())
    })
    .await
}
