//! The page of webhooks.

use quorate_proto::bindings::{Bindings, Occasion, OutboundWebhook};
use quorate_proto::catalog::{CatalogCommand, SetBindings};
use quorate_proto::shard::ShardCommand;
use quorate_proto::webhooks::{WebhookCommand, WebhookId};
use quorate_proto::{Command, GroupId};

use super::*;

const PATH: &str = "/processes/p/webhooks";

/// The process `p` has one message that its receiver has refused.
async fn with_failed_message() -> Browser {
    let browser = Browser::new().await;
    let source = "---\nname: p\ndescription: d\nsteps: [{ id: z, finish: ok }]\n---\nBody.\n";
    browser.server.import_and_publish(source, json!({})).await;
    let [org, process, url, secret] = ["demo", "p", "https://erp.example", "s"].map(str::to_owned);
    let mut bindings = Bindings::default();
    bindings.rules.outbound.insert("erp".to_owned(), OutboundWebhook { url, secret, on: [Occasion::RunEnded].into() });
    let set = CatalogCommand::SetBindings(Box::new(SetBindings { org, process, bindings, ..SetBindings::default() }));
    let groups = Arc::clone(browser.server.operations.api.groups());
    groups.propose(GroupId::Catalog, Command::Catalog(set)).await.unwrap().unwrap();
    browser.server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    let command =
        Box::new(WebhookCommand::Attempted { sent: Vec::new(), failed: vec![(0, "<blink>refused".to_owned())] });
    let failure = Command::Shard(ShardCommand::Webhook { webhook: WebhookId::new("demo", "p", "erp"), command });
    for shard in groups.shards().groups() {
        groups.propose(shard, failure.clone()).await.unwrap().unwrap();
    }
    browser
}

#[tokio::test]
async fn an_operator_sees_a_failed_message_and_discards_it() {
    let browser = with_failed_message().await;
    let page = browser.show(TestCaller::Operator, PATH).await;
    assert_in_order(&page, &["0 sent, 1 waiting", "Send again now", "run.ended", "blink"]);
    assert!(!page.contains("<blink>"));

    let discard = [("webhook", "erp"), ("discard", hidden(&page, "discard"))];
    assert_eq!(browser.open(TestCaller::Person, PATH).await.status, StatusCode::FORBIDDEN);
    assert_eq!(browser.post(TestCaller::Person, PATH, &discard).await.status, StatusCode::FORBIDDEN);
    assert_eq!(browser.post(TestCaller::OtherOperator, PATH, &discard).await.status, StatusCode::NOT_FOUND);

    let next = browser.post(TestCaller::Operator, PATH, &discard[..1]).await.location;
    assert_in_order(&browser.show(TestCaller::Operator, &next).await, &["are being sent", "1 waiting"]);
    let next = browser.post(TestCaller::Operator, PATH, &discard).await.location;
    assert_in_order(&browser.show(TestCaller::Operator, &next).await, &["is discarded", "0 waiting, 1 dropped"]);
}
