//! Clusters that share a store never both make a call, unless a person allows it.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::StreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use quorate_env::object_storage::OpenStore;
use quorate_proto::GroupId;
use quorate_proto::tools::CallAnswer;
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_testing::bindings::TRUSTED_REQUESTER;

use super::action_limits::{ONCE, Payouts, assert_has};
use super::action_skips::{PROTECTED, requester};
use super::actions::{ABOVE_100, amount, rule, start};
use super::outcomes::settle;
use super::server::{TestServer, at, text, wait};
use super::tool_calls::{RIGHT, Refund, assert_refused, tools};
use crate::intents::IntentWriter;

pub(super) const UNKNOWN: &str = "The outcome of a call of shop/refund is unknown.";

#[derive(Default)]
pub(super) struct Store {
    pub(super) objects: Arc<InMemory>,
    is_down: Arc<AtomicBool>,
}

impl Store {
    pub(super) fn cluster(&self, id: &str) -> TestServer {
        let (objects, is_down) = (Arc::clone(&self.objects), Arc::clone(&self.is_down));
        let open: OpenStore = Arc::new(move |_| {
            let opened =
                if is_down.load(Relaxed) { Err(anyhow::anyhow!("down")) } else { Ok(Arc::clone(&objects) as _) };
            Box::pin(std::future::ready(opened))
        });
        let server = TestServer::new();
        let intent_writer = IntentWriter::new(open, "file:///backup".to_owned(), id.to_owned());
        let api = Arc::into_inner(server.api).unwrap().with_intent_writer(Some(intent_writer));
        TestServer { api: Arc::new(api), ..server }
    }

    pub(super) fn count(&self) -> usize {
        wait(self.objects.list(None).count())
    }
}

/// The same run in another cluster, which gets the present state.
pub(super) fn restored<'a>(run: &Refund<'_, MemoryGroups>, to: &'a TestServer) -> Refund<'a, MemoryGroups> {
    for group in run.server.groups.shards().groups().chain([GroupId::Catalog]) {
        to.groups.set_store(group, run.server.groups.store(group));
    }
    run.on(to)
}

#[test]
fn only_one_history_makes_a_call_unasked() {
    let store = Store::default();
    let [old, new, third] = ["old", "new", "third"].map(|id| store.cluster(id));
    let run = Payouts::new(&old, "receipt: false").via("ok", r#""amount":480"#);
    let [in_new, in_third] = [&new, &third].map(|to| restored(&run, to));
    assert_eq!(run.attempt("not_made"), "begins");
    old.advance(60);
    assert_eq!((run.attempt("not_made").as_str(), store.count()), ("begins", 3));

    for other in [&in_new, &in_third] {
        assert_has(&other.attempt("done"), UNKNOWN);
        settle(other, "olga", 1, CallAnswer::NotHappened).unwrap();
    }
    assert_eq!(in_new.attempt("done"), "begins");
    // Neither the other person nor the old cluster knew of that call.
    assert_has(&in_third.attempt("done"), UNKNOWN);
    old.advance(60);
    assert_has(&run.attempt("done"), UNKNOWN);
}

#[test]
fn the_requester_of_a_protected_run_cannot_have_an_announced_call_repeated() {
    let store = Store::default();
    let [old, new] = ["old", "new"].map(|id| store.cluster(id));
    let run = start(&old, ABOVE_100);
    run.bind(&(rule(ABOVE_100) + PROTECTED + TRUSTED_REQUESTER));
    run.assess(&[200, 300].map(amount), "ok");
    run.decide("fin", "approved");
    let in_new = restored(&run, &new);
    run.execute(&run.claim("pay"), 1, "done", "");

    assert_has(&in_new.stopped_at(&in_new.claim("pay"), 1), UNKNOWN);
    assert_has(&in_new.allow_as(&requester()), "its process is protected");
    settle(&in_new, "olga", 1, CallAnswer::Skip).unwrap();
    in_new.execute(&in_new.claim("pay"), 2, "done", "");
    assert_eq!(in_new.states(), ["skipped", "done"]);
}

#[test]
fn a_value_that_another_history_has_paid_goes_to_a_person() {
    let store = Store::default();
    let [old, new] = ["old", "new"].map(|id| store.cluster(id));
    assert_eq!(Payouts::new(&old, ONCE).pay(r#""amount":48,"invoice":"INV-7""#), "begins");
    let mut payouts = Payouts::new(&new, ONCE).after(1);
    assert_has(&payouts.pay(r#""amount":49,"invoice":"inv7""#), "a call with the same value of the limit invoice");
    assert_eq!(payouts.pay(r#""amount":49,"invoice":"inv8""#), "begins");
}

#[test]
fn an_action_waits_while_the_store_is_down_unless_its_rule_opts_out() {
    let store = Store::default();
    let [server, other] = ["one", "other"].map(|id| store.cluster(id));
    store.is_down.store(true, Relaxed);
    let run = Payouts::new(&server, "receipt: false").via("pay", r#""amount":48"#);
    assert_has(&run.attempt("done"), "The call of shop/refund waits. The reason is store_fails: ");
    assert_eq!(run.states(), ["open"]);
    assert_eq!(Payouts::new(&other, "announce: false").pay(r#""amount":48"#), "begins");
    store.is_down.store(false, Relaxed);
    assert_eq!((run.attempt("done").as_str(), store.count()), ("begins", 3));
}

#[test]
fn older_rules_opt_in() {
    for (option, objects) in [("", 0), (", announce: true", 2)] {
        let store = Store::default();
        let [old, new] = ["old", "new"].map(|id| store.cluster(id));
        let run = Refund::new(&old, &tools(option));
        run.submit(&run.claim("assess"), r#"{"amount":48}"#);
        run.decide("fin", "approved");
        let (other, claim) = (restored(&run, &new), run.claim("pay"));
        if objects > 0 {
            store.is_down.store(true, Relaxed);
            assert_eq!(text(&run.pay(&claim, RIGHT), "error.code"), "retry");
            store.is_down.store(false, Relaxed);
        }
        assert!(at(&run.pay(&claim, RIGHT), "data.key").is_some());
        assert_eq!(store.count(), objects);
        if objects > 0 {
            assert_refused(&other.pay(&other.claim("pay"), RIGHT), "of another cluster, so a person has the step now");
            settle(&other, "olga", 1, CallAnswer::NotHappened).unwrap();
        }
        assert!(at(&other.pay(&other.claim("pay"), RIGHT), "data.key").is_some());
    }
}
