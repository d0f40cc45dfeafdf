//! Rights on a whole server, with its listeners, a mail server and a channel.
#![expect(clippy::unwrap_used, reason = "tests")]

mod canary;
mod probes;
mod site;

use serde_json::json;

use site::Site;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_excluded_get_no_mail_and_the_owners_are_told() {
    let site = Site::start().await;
    let steps = json!([{ "id": "ok", "approve": "Buy it.", "person": "inputs.boss" }, { "id": "end", "finish": "ok" }]);
    let bindings =
        json!({ "access": { "owners": ["hana@example.com"] }, "four_eyes": { "ok": { "requester": true } } });
    site.publish("buy", json!({ "inputs": { "boss": "person" }, "steps": steps }), bindings).await;
    site.call("kim", "start_run", json!({ "process": "buy", "inputs": { "boss": "Kim@example.com" } })).await;
    site.wait_for_message("hana@example.com", "Nobody may approve").await;
    assert_eq!(site.messages().len(), 1, "{:?}", site.messages());
    site.server.stop().await;
}
