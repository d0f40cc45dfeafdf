//! The page of the runs that wait after a restore.

use quorate_proto::{Command, GroupId, RunId, StateRow, codec};
use quorate_statemachine::catalog::held::{RestoreRow, hold};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::restored::{Doubt, Doubts};

use super::*;

impl Browser {
    /// Writes what a restore would.
    async fn doubt(&self, run: &str, note: &str) {
        let run: RunId = run.parse().unwrap();
        let steps = [("check_vendor".to_owned(), Doubt { note: note.to_owned(), is_shown: false })].into();
        let (key, value) = (Key::Doubts { run }.encode(), codec::encode(&Doubts { steps, ..Doubts::default() }));
        let keys = key.clone()..[key.as_slice(), &[0]].concat();
        let command = Command::ReplaceRows { keys, rows: vec![StateRow { key, value }] };
        self.server.operations.api.groups().propose(GroupId::Shard(run.0.shard), command).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn an_owner_confirms_restored_runs_in_one_table() {
    let browser = Browser::new().await;
    assert!(browser.show(Operator, "/restored").await.contains("No run waits after a restore."));
    let (open, paid) = (browser.start("Lumen").await, browser.start("Acme").await);
    browser.doubt(&open, "This run waits for an owner after a restore.\n- sign: rejected by <b>kim").await;
    browser.doubt(&paid, "This step needs a check after a restore.\n- check_vendor: called bank/pay").await;
    let page = browser.show(Operator, "/restored").await;
    assert_in_order(&page, &["Lumen", "Check vendor", "sign: rejected by "]);
    assert_in_order(&page, &["Acme", "needs a check", "called bank/pay"]);
    assert!(!page.contains("<b>kim") && !browser.show(OtherOperator, "/restored").await.contains("Lumen"));

    let form = format!("run={open}&run={paid}&note=Asked+the+bank&request={}", hidden(&page, "request"));
    assert_ne!(browser.send(Person, "/restored", Some(&form)).await.status, StatusCode::SEE_OTHER);
    for bad in ["note=n&request=1".to_owned(), format!("run={open}&note=+&request=1")] {
        assert!(browser.send(Operator, "/restored", Some(&bad)).await.status.is_client_error());
    }
    let done = browser.send(Operator, "/restored", Some(&form)).await;
    let page = browser.show(Operator, &done.location).await;
    assert!(page.contains("Runs confirmed: 1. Not confirmed: 1.") && !page.contains("Lumen"), "{page}");
    assert_in_order(
        &browser.show(Operator, &format!("/runs/{open}")).await,
        &["onfirmed after a restore", "Asked the bank"],
    );
}

#[tokio::test]
async fn the_page_lists_what_is_left_for_each_person() {
    let browser = Browser::new().await;
    let run = browser.start("Lumen").await;
    browser.doubt(&run, "This run waits for an owner after a restore.").await;
    let mut catalog = browser.server.groups.store(GroupId::Catalog);
    let row = RestoreRow { problems: vec!["s3://secret cannot be read".to_owned()], ..RestoreRow::default() };
    hold(&mut catalog, &row, &[]).unwrap();
    browser.server.groups.set_store(GroupId::Catalog, catalog);

    let page = browser.show(Operator, "/restored").await;
    let tasks = [
        "2 tasks are left.",
        "s3://secret",
        "1. End maintenance mode",
        "2. Cancel or confirm 1 run",
        "Do task 1 first.",
    ];
    assert_in_order(&page, &tasks);
    let page = browser.show(OtherOperator, "/restored").await;
    assert_in_order(
        &page,
        &["1 task is left in your organization.", "1. End maintenance mode", "may manage this server"],
    );
    assert!(!page.contains("s3://secret") && !page.contains("<pre"), "{page}");
}
