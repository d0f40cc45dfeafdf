//! A call with an intent record of another cluster is a call of unknown outcome.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use futures_util::TryStreamExt as _;
use quorate_proto::limits::IntentRecord;
use quorate_proto::tools::CallAnswer::{Happened, NotHappened};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::restored::intent_records::{self, ForeignObject, FoundObjects};
use quorate_statemachine::shard::verify::verify;

use super::action_calls::{SEND, approved};
use super::action_limits::{ONCE, Payouts, assert_has, settle_all};
use super::actions::{ABOVE_100, amount, start};
use super::call_list;
use super::intent_records::{Store, UNKNOWN, restored};
use super::outcomes::settle;
use super::restored::{backup, confirm, restore, table};
use super::server::{TestServer, text, wait};
use super::tool_calls::{Refund, refusal};
use crate::intents::objects;

type Run<'a> = Refund<'a, MemoryGroups>;

const DAILY: &str = "limits: { daily: { sum: /amount, at_most: 100, per: 1d } }";

fn clusters() -> (Store, TestServer, TestServer) {
    let store = Store::default();
    let [old, new] = ["old", "new"].map(|id| store.cluster(id));
    (store, old, new)
}

/// Ends the restore of a server that has got the state of another one.
fn look_up(store: &Store, server: &TestServer) {
    for shard in server.groups.shards().groups() {
        let mut rows = server.groups.store(shard);
        let mut runs = BTreeMap::<_, FoundObjects>::new();
        for (run, of_call) in intent_records::wanted(&rows).unwrap() {
            for wanted in of_call.values.into_iter().chain([of_call.own]) {
                let Some(last) = wait(objects::find(&*store.objects, &wanted)).unwrap().pop() else { continue };
                let intent_record = IntentRecord { name: wanted.name.clone(), number: last.number };
                runs.entry(run).or_default().insert(wanted.name, ForeignObject { intent_record, at: last.at });
            }
        }
        intent_records::record(&mut rows, &runs, Timestamp::MAX).unwrap();
        server.groups.set_store(shard, rows);
    }
    restore(server, &backup(server), true);
}

fn unknown_calls(server: &TestServer) -> Vec<u32> {
    table(server, "olga").iter().map(|run| run.unknown_calls).collect()
}

#[track_caller]
fn assert_verifies(run: &Run<'_>) {
    let id = run.run.parse().unwrap();
    let lines = wait(async { run.server.api.run_record("demo", id).await?.try_collect::<Vec<_>>().await });
    quorate_audit::record::verify(&lines.unwrap().concat()[..], None).unwrap();
    for shard in backup(run.server) {
        verify(&shard).unwrap();
    }
}

#[track_caller]
fn assert_goes_on(run: &Run<'_>) {
    assert_eq!(refusal(&run.submit(&run.claim("pay"), "{}")), "");
    assert_verifies(run);
}

#[test]
fn a_call_that_happened_counts_and_needs_no_second_answer() {
    let (store, old, new) = clusters();
    let paid = Payouts::new(&old, DAILY).via("ok", r#""amount":60"#);
    let run = restored(&paid, &new);
    assert_eq!(paid.attempt("done"), "begins");
    look_up(&store, &new);
    // A second restore adds no call.
    look_up(&store, &new);
    assert_eq!(unknown_calls(&new), [1]);
    assert_has(&text(&run.item(), "escalation.note"), UNKNOWN);
    assert_eq!(call_list::all(&new)[0].approved_by, ["fin"]);

    settle(&run, "olga", 1, Happened).unwrap();
    assert!(unknown_calls(&new).is_empty());
    assert_goes_on(&run);
    settle_all(&new);
    assert_has(&Payouts::new(&new, DAILY).after(1).pay(r#""amount":60"#), "60 are used");
}

#[test]
fn a_call_that_did_not_happen_is_made_once_after_the_confirmation() {
    for confirms_first in [false, true] {
        let (store, old, new) = clusters();
        let lost = Payouts::new(&old, ONCE).via("pay", r#""amount":60,"invoice":"A""#);
        let run = restored(&lost, &new);
        lost.attempt("not_made");
        look_up(&store, &new);
        if confirms_first {
            confirm(&run, "olga").unwrap();
            assert_has(&text(&run.item(), "escalation.note"), UNKNOWN);
        }
        settle(&run, "olga", 1, NotHappened).unwrap();
        if !confirms_first {
            assert_has(&text(&run.item(), "escalation.note"), "waits for an owner");
            confirm(&run, "olga").unwrap();
        }
        assert_eq!(run.attempt("done"), "begins");
        // Each cluster has announced the call and its value. It has listed the call under its step and under its run.
        assert_eq!(store.count(), 8);
        assert_verifies(&run);
    }
}

#[test]
fn a_denial_lets_no_call_past_the_limit_that_had_stopped_it() {
    let (store, old, new) = clusters();
    let stopped = Payouts::new(&old, DAILY).via("ok", r#""amount":160"#);
    assert_has(&stopped.attempt("done"), "the limit daily");
    let run = restored(&stopped, &new);
    look_up(&store, &new);
    settle(&run, "olga", 1, NotHappened).unwrap();
    confirm(&run, "olga").unwrap();
    assert_has(&run.attempt("done"), "the limit daily");
}

#[test]
fn a_denial_does_not_cover_the_value_of_another_call() {
    let (store, old, new) = clusters();
    let mut payouts = Payouts::new(&old, ONCE);
    let duplicate = payouts.via("pay", r#""amount":60,"invoice":"A""#);
    let run = restored(&duplicate, &new);
    assert_eq!(payouts.pay(r#""amount":61,"invoice":"A""#), "begins");
    old.advance(1);
    assert_has(&duplicate.attempt("done"), "the limit invoice");
    look_up(&store, &new);
    settle(&run, "olga", 1, NotHappened).unwrap();
    confirm(&run, "olga").unwrap();
    assert_has(&run.attempt("done"), "a call with the same value of the limit invoice");
}

#[test]
fn several_actions_of_a_step_wait_at_once() {
    let (store, old, new) = clusters();
    let lost = start(&old, ABOVE_100);
    let claim = approved(&lost, &[200, 300, 400, 500].map(amount));
    let run = restored(&lost, &new);
    for (action, outcome) in [(1, "done"), (2, "done"), (3, "not_made")] {
        lost.execute(&claim, action, outcome, "");
    }
    look_up(&store, &new);
    assert_eq!(run.states(), ["unknown", "unknown", "unknown", "open"]);
    for (call, answer) in [(2, Happened), (3, NotHappened), (1, Happened)] {
        settle(&run, "olga", call, answer).unwrap();
    }
    assert_eq!(run.states(), ["done", "done", "open", "open"]);
    assert_eq!(unknown_calls(&new), [0]);
    confirm(&run, "olga").unwrap();
    let claim = run.claim("pay");
    for action in [3, 4] {
        run.execute(&claim, action, "done", "");
    }
    assert_eq!(run.states(), ["done"; 4]);
    assert_verifies(&run);
}

#[test]
fn a_running_call_stays_one_call_and_an_action_that_needs_its_result_is_unknown_too() {
    let (store, old, new) = clusters();
    let lost = start(&old, ABOVE_100);
    lost.begin_action(&approved(&lost, &[amount(200), SEND.to_owned()]), 1);
    let run = restored(&lost, &new);
    look_up(&store, &new);
    assert_eq!(unknown_calls(&new), [2]);
    for call in [1, 2] {
        settle(&run, "olga", call, Happened).unwrap();
    }
    assert_goes_on(&run);
}

#[test]
fn a_call_whose_approval_was_lost_names_no_approver() {
    // Without the look-up, the call meets its intent record as it begins.
    for looks_up in [true, false] {
        let (store, old, new) = clusters();
        let lost = start(&old, ABOVE_100);
        lost.assess(&[amount(200)], "ok");
        let run = restored(&lost, &new);
        lost.decide("fin", "approved");
        lost.attempt("done");
        new.advance(1);
        if looks_up {
            look_up(&store, &new);
            assert_eq!(unknown_calls(&new), [1]);
        }
        run.decide("fin", "approved");
        if !looks_up {
            run.attempt("done");
        }
        assert_has(&text(&run.item(), "escalation.note"), UNKNOWN);
        settle(&run, "olga", 1, Happened).unwrap();
        assert_goes_on(&run);
        let call = &call_list::all(&new)[0];
        assert!(call.approved_by.is_empty() && call.foreign_intent_at.is_some() && call.agent == "server", "{call:?}");
    }
}

#[test]
fn new_actions_after_a_rework_still_need_the_confirmation() {
    let (store, old, new) = clusters();
    let lost = start(&old, ABOVE_100);
    let claim = approved(&lost, &[amount(200)]);
    let run = restored(&lost, &new);
    lost.execute(&claim, 1, "done", "");
    look_up(&store, &new);
    settle(&run, "olga", 1, Happened).unwrap();
    assert_goes_on(&run);
    run.decide("fin", "rejected");
    run.assess(&[amount(300)], "ok");
    run.decide("fin", "approved");
    assert_has(&text(&run.item(), "escalation.note"), "waits for an owner");
}
