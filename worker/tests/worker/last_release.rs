//! Workers and servers of the last release, with those of this tree. tests/system/faults/upgrade-proof runs these tests.

use std::path::PathBuf;

use quorate_load::cluster::Cluster;
use serde_json::json;

use crate::bank::{Bank, Route, outcomes, paying_script, payments, pays, publish_with_rule, variable};
use crate::chat::{RESULT, converse, says};
use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, binary};
use crate::gateway_fixture::{HOLD, PAY, Site};
use crate::refunds::CONFIG;

fn release() -> PathBuf {
    variable("RELEASE_BINARY").into()
}

async fn pays_once(fixture: &Fixture) {
    let _bank = Bank::new(fixture, Route::Stdio).await;
    publish_with_rule(fixture, "bound", "{ calls: 1 }");
    let run = fixture.start("bound", "A").await;
    let requests = converse(fixture, CONFIG, &[pays("A"), pays("A"), says(RESULT)]).await;
    assert_contains(requests[2].last_text(), "P-");
    fixture.accepted(&run).await;

    let run = fixture.start("job", "B").await;
    paying_script(fixture, &format!("pay >&2; first && exit 75; {DONE}"));
    let _worker = fixture.worker("-- ./script");
    fixture.accepted(&run).await;
    assert_eq!(outcomes(fixture, &run), "done");
    assert_eq!(["A", "B"].map(|order| payments(fixture, order).len()), [1, 1]);
}

#[tokio::test]
#[ignore = "needs the last release: make check NAME=upgrade"]
async fn its_worker_pays_once() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.worker_binary = release();
    pays_once(&fixture).await;
}

#[tokio::test]
#[ignore = "needs the last release: make check NAME=upgrade"]
async fn a_worker_uses_its_server_before_and_after_the_upgrade() {
    let mut fixture = Fixture::with_server(&release(), 3, LONG_LEASE_S).await;
    pays_once(&fixture).await;
    paying_script(&fixture, &format!("pay; echo $? >status; first && exit 1; {DONE}"));
    let _worker = fixture.worker("-- ./script");
    second_try_gets_the_recorded_result(&fixture, "C").await;

    upgrade(&mut fixture).await;
    second_try_gets_the_recorded_result(&fixture, "D").await;
}

#[tokio::test]
#[ignore = "needs the last release: make check NAME=upgrade"]
async fn the_waiting_calls_of_its_gateway_are_made_after_the_upgrade() {
    let mut site = Site::beside(Fixture::with_server(&release(), 3, LONG_LEASE_S).await).await;
    site.fixture.worker_binary = release();
    site.command("init --identity gateway --approvers g_ops").await.unwrap();
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    let payment = json!({ "order": "A", "amount": 48 });
    let waiting = agent.ask(PAY, payment.clone()).await;
    site.fixture.wait_for("gateway-0.log", &format!("{} propose: next is", waiting.id())).await;

    upgrade(&mut site.fixture).await;
    assert_eq!(agent.ask(PAY, payment.clone()).await.id(), waiting.id());
    site.gateways[0].terminate().await.unwrap();
    site.fixture.worker_binary = binary();
    let agent = site.start(HOLD).await;
    assert_eq!(agent.ask(PAY, payment).await.id(), waiting.id());
    site.finish(&agent, &waiting).await.ok();
    site.finish(&agent, &agent.ask(PAY, json!({ "order": "B", "amount": 5 })).await).await.ok();
    assert_eq!(site.shop.payments(), [r#""order":"A","amount":48"#, r#""order":"B","amount":5"#]);
}

async fn upgrade(fixture: &mut Fixture) {
    for index in 0..3 {
        let node = &mut fixture.cluster.nodes[index];
        node.set("cluster", "upgrade_after_s", 0.into()).unwrap();
        node.process.terminate().await.unwrap();
        node.replace_binary(&binary()).unwrap();
        node.process.start().unwrap();
        fixture.cluster.wait_until_ready().await.unwrap();
    }
}

async fn second_try_gets_the_recorded_result(fixture: &Fixture, order: &str) {
    fixture.accepted(&fixture.start("bound", order).await).await;
    assert_eq!(payments(fixture, order).len(), 1);
    assert_eq!(fixture.read("status"), "0\n");
}
