//! A restored run writes nothing until an owner confirms it.

use agentprocess::json::Value;
use quorate_model::admin::{RestoredQuery, RestoredRun};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Command, GroupId, Refusal, StateRow, codec};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::restored::compare::Comparison;
use quorate_statemachine::shard::restored::{Doubt, Doubts};
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::store::MemoryStore;
use sha2::{Digest as _, Sha256};

use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{PROCESS, RIGHT, Refund, assert_refused, refusal, tools};

const WAITS: &str = "This run waits for an owner after a restore.";

pub(super) fn backup(server: &TestServer) -> Vec<MemoryStore> {
    server.groups.shards().groups().map(|shard| server.groups.store(shard)).collect()
}

/// Takes the shards back to `early`. The backup ends with their present state.
pub(super) fn restore(server: &TestServer, early: &[MemoryStore], keeps_protections: bool) -> Comparison {
    let (later, mut restored) = (backup(server), early.to_vec());
    let mut comparison = Comparison { keeps_protections, summary: "Restored.".to_owned(), ..Comparison::default() };
    for shard in early.iter().chain(&later) {
        comparison.find_writers(shard).unwrap();
    }
    for (store, (early, later)) in restored.iter_mut().zip(early.iter().zip(&later)) {
        comparison.add_shard(store, early, Some(later)).unwrap();
    }
    for (shard, mut store) in (0..).zip(restored) {
        comparison.lost_runs.add_to(&mut store).unwrap();
        verify(&store).unwrap();
        server.groups.set_store(GroupId::Shard(shard), store);
    }
    comparison
}

pub(super) fn table(server: &TestServer, who: &str) -> Vec<RestoredRun> {
    let (mut query, mut runs) = (RestoredQuery { limit: Some(2), ..RestoredQuery::default() }, Vec::new());
    loop {
        let page = wait(server.api.restored_runs(&caller(who), &query)).unwrap();
        runs.extend(page.items);
        query.cursor = page.next;
        if query.cursor.is_none() {
            return runs;
        }
    }
}

pub(super) fn confirm<G: TestGroups>(refund: &Refund<'_, G>, who: &str) -> Result<(), Refusal> {
    let (run, id) = (refund.run.parse().unwrap(), ChangeId { request: [refund.next_request(); 16], body: [81; 16] });
    wait(refund.server.api.repair_run(&caller(who), id, run, WriteAction::Confirm { run, note: "Checked.".to_owned() }))
}

fn start<'a>(server: &'a TestServer, bindings: &str, order: &str, request: &str) -> Refund<'a, MemoryGroups> {
    Refund::start(server, PROCESS, bindings, &format!(r#""inputs":{{"order":"{order}"}},"requestId":"{request}""#))
}

fn reach_payment<G: TestGroups>(refund: &Refund<'_, G>) {
    refund.submit(&refund.claim("assess"), r#"{"amount":48}"#);
    refund.decide("fin", "approved");
}

fn pay<G: TestGroups>(refund: &Refund<'_, G>) {
    let claim = refund.approve();
    assert_eq!(refusal(&refund.pay(&claim, RIGHT)), "");
    refund.end(&claim, 1, "done");
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
}

fn note<G: TestGroups>(refund: &Refund<'_, G>) -> String {
    at(&refund.item(), "escalation.note").and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// Only the step `pay` may write.
fn bindings(more: &str) -> String {
    tools("").replace("shop/get: {}", "shop/get: { writes: false }") + more
}

pub(super) fn write_samples<G: TestGroups>(refund: &Refund<'_, G>) {
    // A restore writes these rows without a log, so an entry stands in for it.
    let doubts = Doubts {
        steps: [("pay".to_owned(), Doubt { note: WAITS.to_owned(), is_shown: false })].into(),
        ..Doubts::default()
    };
    let digest = Sha256::digest("lost");
    let key = Key::LostRun { org: "demo".to_owned(), request: std::array::from_fn(|index| digest[index]) }.encode();
    for shard in refund.server.groups.shards().groups() {
        let rows = vec![StateRow { key: key.clone(), value: codec::encode(&doubts) }];
        let command = Command::ReplaceRows { keys: key.clone()..[key.as_slice(), &[0]].concat(), rows };
        wait(refund.server.groups.propose(shard, command)).unwrap().unwrap();
    }
    let start = r#""inputs":{"order":"L"},"requestId":"lost""#;
    confirm(&Refund::start(refund.server, PROCESS, &tools(""), start), "olga").unwrap();
}

#[test]
fn each_run_that_may_still_write_waits_for_an_owner() {
    let (server, rules) = (TestServer::new(), bindings("access: { owners: [kim@example.com] }"));
    let ready = Refund::new(&server, &rules);
    reach_payment(&ready);
    let early: Vec<_> = (0..4).map(|n| start(&server, &rules, "A", &format!("early-{n}"))).collect();
    let ended = start(&server, &rules, "A", "ended");
    pay(&ended);
    ended.decide("fin", "approved");
    // A rejection can still send this one back.
    let paid = start(&server, &rules, "A", "paid");
    pay(&paid);
    assert_eq!(restore(&server, &backup(&server), true).list.waiting_runs, 6);

    assert_eq!(["olga", "kim", "fin", "b1"].map(|who| table(&server, who).len()), [6, 6, 0, 0]);
    assert!(note(&ready).starts_with(WAITS) && note(&ready).contains("pay: was open at the end of the backup"));
    assert!(!ended.journal().contains("restored") && paid.journal().contains(r#""what":"restored""#));
    for outsider in ["fin", "a1"] {
        assert!(confirm(&ready, outsider).is_err());
    }
    confirm(&ready, "kim").unwrap();
    assert_eq!(refusal(&ready.pay(&ready.claim("pay"), RIGHT)), "");
    assert_eq!(confirm(&ready, "kim").unwrap_err().issues, ["not_waiting"]);

    confirm(&early[0], "olga").unwrap();
    pay(&early[0]);
    reach_payment(&early[1]);
    assert!(note(&early[1]).starts_with(WAITS));
    early[1].decide("olga", "returned");
    early[1].claim("pay");
    assert_eq!(table(&server, "olga").len(), 3);
    pay(&start(&server, &rules, "A", "new"));
}

#[test]
fn the_escalation_group_cannot_let_a_restored_run_write() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &bindings(""));
    reach_payment(&refund);
    restore(&server, &backup(&server), true);
    let mut member = caller("olga");
    member.operator = false;
    let decide = |decision: &str| {
        let [id, snapshot] = ["id", "snapshot"].map(|field| text(&refund.item(), field));
        let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, refund.run);
        refund.write(&member, "decide", &format!("{about},{decision}"))
    };
    assert_refused(&decide(r#""decision":"returned","note":"n""#), "Only an owner");
    assert_eq!(refusal(&decide(r#""decision":"completed","output":{}"#)), "");
    refund.decide("fin", "rejected");
    reach_payment(&refund);
    assert!(note(&refund).starts_with(WAITS), "a rework does not end the wait");
}

#[test]
fn a_process_without_rules_waits_where_any_of_its_runs_has_written() {
    let server = TestServer::new();
    let open = Refund::new(&server, "{}");
    let other = start(&server, "{}", "B", "other");
    let claim = other.approve();
    other.pay(&claim, RIGHT);
    other.end(&claim, 1, "done");
    restore(&server, &backup(&server), true);
    reach_payment(&open);
    assert!(note(&open).starts_with(WAITS));
    confirm(&other, "olga").unwrap();
    let again = other.pay(&other.claim("pay"), RIGHT);
    assert!(again.to_string().contains("P-1"), "a confirmation repeats no call: {again}");
}

#[test]
fn a_confirmation_frees_no_step_whose_call_the_backup_knows_even_after_a_second_restore() {
    for has_begun in [false, true] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &bindings(""));
        let claim = refund.approve();
        let before = backup(&server);
        refund.pay(&claim, RIGHT);
        restore(&server, &if has_begun { backup(&server) } else { before }, true);
        restore(&server, &backup(&server), true);
        assert_eq!(confirm(&refund, "olga").unwrap_err().issues, ["needs_check"]);
        let known = if has_begun { "had a call without an outcome" } else { "called shop/refund at" };
        assert!(table(&server, "olga")[0].backup[0].contains(known) && note(&refund).contains(known));
    }
}

#[test]
fn a_cancellation_does_not_return_unasked() {
    for keeps_protections in [true, false] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &bindings(""));
        reach_payment(&refund);
        let early = backup(&server);
        refund.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"Fraud""#, refund.run));
        restore(&server, &early, keeps_protections);
        let view = server.ok("olga", "get_run", &format!(r#"{{"runId":"{}"}}"#, refund.run));
        assert_eq!(text(&view, "run.state") == "cancelled", keeps_protections);
        assert!(refund.journal().contains("cancelled by olga at "));
        assert_eq!(refund.journal().contains("by olga. Fraud"), keeps_protections);
        if !keeps_protections {
            assert_eq!(confirm(&refund, "olga").unwrap_err().issues, ["needs_check"]);
        }
    }
}

#[test]
fn a_paid_run_that_is_started_again_by_hand_warns_its_approver() {
    // Without a key, the same requester is enough.
    for (key, order, is_repeat) in
        [("key: order", "A", true), ("key: order", "B", false), ("", "A", true), ("", "B", true)]
    {
        let (server, rules) = (TestServer::new(), bindings(key));
        server.publish(PROCESS);
        let unrelated = start(&server, &rules, "Z", "unrelated");
        let early = backup(&server);
        pay(&start(&server, &rules, "A", "lost"));
        let list = restore(&server, &early, true).list;
        let started = list.items.iter().find(|item| item.text.starts_with("started by mira")).unwrap();
        assert_eq!(started.text.ends_with("key: A"), !key.is_empty());
        assert!(!started.text_without_key().contains("key"));
        confirm(&unrelated, "olga").unwrap();

        // A try that ends early leaves the warning for the next one.
        let first = start(&server, &rules, order, "first");
        first.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"r""#, first.run));
        let again = start(&server, &rules, order, "again");
        again.submit(&again.claim("assess"), r#"{"amount":48}"#);
        assert_eq!(text(&again.item(), "text").contains("pay: called shop/refund at "), is_repeat, "{key} {order}");
        again.decide("fin", "approved");
        assert_eq!(note(&again).contains("pay: called shop/refund at "), is_repeat);
        if is_repeat && !key.is_empty() {
            again.decide("olga", "returned");
            again.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"r""#, again.run));
            pay(&start(&server, &rules, order, "after the answer"));
        }
    }
}
