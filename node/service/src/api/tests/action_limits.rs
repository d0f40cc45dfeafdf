//! Limits across runs: exact sums, one action for each value, and reservations that end.

use std::sync::atomic::Ordering::Relaxed;

use agentprocess::json::Value;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::tools::CallAnswer;
use quorate_proto::{Command, Grant, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::catalog::limits::mark_restored;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::limits::{counters, restore};
use quorate_statemachine::store::{MemoryStore, Read};

use super::homes::{SHARDS, grow, with_one_shard};
use super::outcomes::settle;
use super::retention::{clean, keep_for, on_node, rows};
use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{Refund, refusal};
use crate::jobs::limits::ResolveReservations;
use crate::runner::Job as _;

const PROCESS: &str = "---
name: refund
description: d
inputs: { order: string }
steps:
  - { id: assess, agent: Assess., next: [{ to: ok, when: large }, { to: pay, when: small }] }
  - { id: ok, approve: Pay it?, person: finance-approver, next: pay }
  - { id: pay, agent: Pay. }
  - { id: done, finish: paid }
---
";
const DAILY: &str = "limits: { daily: { sum: /amount, at_most: 200, per: 1d } }";
pub(super) const ONCE: &str = "limits: { invoice: { once_for: /invoice } }";
const BEGINS: &str = "begins";

/// Starts runs of one process.
pub(super) struct Payouts<'a, G: TestGroups> {
    server: &'a TestServer<G>,
    bindings: String,
    runs: u32,
}

impl<'a, G: TestGroups> Payouts<'a, G> {
    pub(super) fn new(server: &'a TestServer<G>, options: &str) -> Self {
        server.publish(PROCESS);
        let rule = format!("approval_if: {{ /amount: {{ above: 100 }} }}, {options}");
        Self { server, bindings: format!("actions: {{ shop/refund: {{ {rule} }} }}\n"), runs: 0 }
    }

    /// For a server that has runs of another `Payouts`.
    pub(super) fn after(self, runs: u32) -> Self {
        Self { runs, ..self }
    }

    /// A run at the step that makes this call. `route` is `ok` for one that finance has approved.
    pub(super) fn via(&mut self, route: &str, arguments: &str) -> Refund<'a, G> {
        self.runs += 1;
        let start = format!(r#""inputs":{{"order":"A"}},"requestId":"payout-{}""#, self.runs);
        let mut run = Refund::start(self.server, PROCESS, &self.bindings, &start);
        run.agent.grant(Grant::Actions);
        run.assess(&[format!("{{{arguments}}}")], route);
        if route == "ok" {
            run.decide("fin", "approved");
        }
        run
    }

    /// Returns what stops the call, or [`BEGINS`] after it is made.
    pub(super) fn pay(&mut self, arguments: &str) -> String {
        self.via("pay", arguments).attempt("done")
    }
}

impl<G: TestGroups> Refund<'_, G> {
    /// Claims the step, and tries its action. Returns the note for people, the reason of a wait, or [`BEGINS`].
    #[track_caller]
    pub(super) fn attempt(&self, outcome: &str) -> String {
        let claim = self.claim("pay");
        let answer = self.begin_action(&claim, 1);
        if let Some(call) = at(&answer, "data.call") {
            let ending = format!(r#""call":{call},"outcome":"{outcome}","result":"""#);
            assert_eq!(refusal(&self.with(&claim, "quorate_end_call", &ending)), "");
            if outcome == "done" {
                assert_eq!(refusal(&self.submit(&claim, "{}")), "");
            }
            return BEGINS.to_owned();
        }
        match at(&answer, "data.waiting.reason").and_then(Value::as_str) {
            Some(reason) => reason.to_owned(),
            None if at(&answer, "data.escalated") == Some(&true.into()) => text(&self.item(), "escalation.note"),
            None => panic!("{answer}"),
        }
    }

    pub(super) fn allow_as(&self, who: &quorate_proto::Caller) -> String {
        let [id, snapshot] = ["id", "snapshot"].map(|field| text(&self.item(), field));
        let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, self.run);
        let answer = self.write(who, "decide", &format!(r#"{about},"decision":"returned","note":"Yes.""#));
        at(&answer, "error.message").and_then(Value::as_str).unwrap_or_default().to_owned()
    }
}

#[track_caller]
pub(super) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}

/// Runs the job in each shard, and returns how many reservations are left.
pub(super) fn settle_all<G: TestGroups>(server: &TestServer<G>) -> usize {
    wait(crate::jobs::timers::fire_due_timers(&*server.groups)).unwrap();
    let left = server.groups.shards().groups().map(|shard| {
        wait(ResolveReservations { api: &server.api, shard, after: None }.round()).unwrap();
        counters::pending(&wait(server.groups.state(shard)).unwrap(), None, 100).unwrap().len()
    });
    left.sum()
}

fn counter_rows(server: &TestServer) -> usize {
    let is_of_counter = |key: &Key| {
        matches!(
            key,
            Key::Counter { .. } | Key::CounterUse { .. } | Key::CounterHold { .. } | Key::CounterExpiry { .. }
        ) || matches!(key, Key::Request { id, .. } if id.starts_with("limit "))
    };
    rows(server).iter().filter(|(key, _)| is_of_counter(key)).count()
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let limits =
        "limits: { once: { once_for: /invoice }, daily: { sum: /amount, at_most: 60, per: 1d, when_full: wait } }";
    let mut payouts = Payouts::new(server, limits);
    payouts.pay(r#""amount":48,"invoice":1"#);
    settle_all(server);
    payouts.pay(r#""amount":48,"invoice":2"#);
    payouts.pay(r#""amount":1,"invoice":1"#);
    let [org, process, by] = ["demo", "refund", "olga"].map(str::to_owned);
    server.catalog(CatalogCommand::ConfirmLimits { org, process, by });
}

#[test]
fn ten_small_payments_do_not_add_up_unseen() {
    let server = TestServer::new();
    let limit = "limits: { payee: { sum: /amount, at_most: 200, per: 1d, for_each: /payee, unless_approved: true } }";
    let mut payouts = Payouts::new(&server, limit);
    for amount in ["99", "99", "1.999999999999999999"] {
        assert_eq!(payouts.pay(&format!(r#""amount":{amount},"payee":"Acme""#)), BEGINS);
    }
    let over = payouts.via("pay", r#""amount":0.000000000000000002,"payee":"ACME ""#);
    assert_has(
        &over.attempt("done"),
        "The limit payee allows 200 in 1d for each /payee. 199.999999999999999999 are used",
    );
    assert_eq!(payouts.pay(r#""amount":99,"payee":"Other""#), BEGINS);
    assert_eq!(payouts.via("ok", r#""amount":4800,"payee":"Acme""#).attempt("done"), BEGINS);
    assert_has(&payouts.pay(r#""amount":1"#), "cannot judge it: /payee is no number");

    let mut member = caller("fin");
    member.groups.insert("g_ops".to_owned());
    assert_eq!(over.allow_as(&member), "");
    assert_eq!(over.attempt("unknown"), BEGINS);
    settle(&over, "olga", 1, CallAnswer::NotHappened).unwrap();
    assert_eq!(over.attempt("done"), BEGINS);
    let record = wait(server.api.last_changes(&caller("olga"), over.run.parse().unwrap(), None)).unwrap();
    let record: String = record.changes.iter().map(ToString::to_string).collect();
    assert_eq!(record.matches(r#""allowedBy":"fin""#).count(), 2, "not the person who has settled the call");
    assert_has(&payouts.pay(r#""amount":1,"payee":"Acme""#), "needs a decision");

    let (usage, is_complete) = wait(server.api.limit_usage("demo", "refund", vec!["payee".to_owned()])).unwrap();
    assert!(is_complete);
    assert_eq!(usage.iter().map(|part| part.counters).sum::<u64>(), 2);
    assert_eq!(usage.iter().map(|part| part.highest).max().unwrap().to_number().as_str(), "199.999999999999999999");
    assert_eq!(settle_all(&server), 0);
}

#[test]
fn the_note_of_a_limit_shows_amounts_as_its_rule_does() {
    for (show, allowed, added) in [
        ("currency: EUR, minor_units: true", "€0.10", "€0.45"),
        ("currency: JPY, minor_units: true", "JPY 10", "JPY 45"),
        ("currency: KWD, minor_units: true", "KWD 0.010", "KWD 0.045"),
        ("currency: MGA, minor_units: true", "10 minor units", "45 minor units"),
        ("currency: EUR", "€10.00", "€45.00"),
    ] {
        let server = TestServer::new();
        let limits = "limits: { daily: { sum: /amount, at_most: 10, per: 1d } }";
        let mut payouts = Payouts::new(
            &server,
            &format!("show: {{ /amount: {{ {show} }} }}, success: {{ text: {{ not_equals: declined }} }}, {limits}"),
        );
        let note = payouts.pay(r#""amount":45"#);
        assert_has(&note, &format!("allows {allowed} in 1d."));
        assert_has(&note, &format!("this action adds {added}."));
    }
}

#[test]
fn the_period_moves_with_the_clock_and_leaves_no_row() {
    let server = TestServer::new();
    let mut payouts = Payouts::new(&server, "limits: { hourly: { at_most: 2, per: 1h, when_full: wait } }");
    assert_eq!(payouts.pay(r#""amount":1"#), BEGINS);
    server.advance(30);
    assert_eq!(payouts.pay(r#""amount":2"#), BEGINS);
    let [third, fourth] = [3, 4].map(|amount| payouts.via("pay", &format!(r#""amount":{amount}"#)));
    server.advance(29);
    assert_eq!(third.attempt("done"), "The call of shop/refund waits. The limit hourly has no room for it.");
    assert_eq!(third.item(), Value::Null);
    server.advance(2);
    assert_eq!(third.attempt("done"), BEGINS);
    assert_has(&fourth.attempt("done"), "waits");
    server.advance(3 * 60);
    assert_eq!((settle_all(&server), counter_rows(&server)), (0, 0));
}

#[test]
fn currencies_are_never_added_and_what_cannot_be_judged_goes_to_a_person() {
    let server = TestServer::new();
    let fields = "sum: /lines/*/sum, currency: /in, at_most: { EUR: 100, USD: 100 }, per: 1d, when_full: wait";
    let mut payouts = Payouts::new(&server, &format!("limits: {{ daily: {{ {fields} }} }}"));
    let mut pay = |currency: &str, sums: &[&str]| {
        let lines: Vec<_> = sums.iter().map(|sum| format!(r#"{{"sum":{sum}}}"#)).collect();
        payouts.pay(&format!(r#""amount":1,"in":"{currency}","lines":[{}]"#, lines.join(",")))
    };
    assert_eq!([pay("EUR", &["40", "50"]), pay("usd", &["90"])], [BEGINS; 2]);
    assert_has(&pay("eur", &["5", "6"]), "waits");
    assert_has(&pay("JPY", &["1"]), "no amount for this currency");
    assert_has(&pay("USD", &["101"]), "allows 100 USD in 1d");
    for sums in [&["500", "-499"][..], &[r#""5""#], &[], &["1e30"]] {
        assert_has(&pay("EUR", sums), "cannot judge it");
    }
}

#[test]
fn a_value_is_paid_once_also_after_its_run_was_deleted() {
    let server = TestServer::new();
    let mut payouts = Payouts::new(&server, ONCE);
    let first = payouts.via("ok", r#""amount":480,"invoice":"INV-0042""#);
    assert_eq!(first.attempt("done"), BEGINS);
    settle_all(&server);
    server.advance(3 * 24 * 60);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    assert_eq!(server.refused("olga", "get_run", &format!(r#"{{"runId":"{}"}}"#, first.run)).0, "not_found");
    assert!(
        rows(&server).iter().all(|(key, row)| !format!("{key:?}{}", String::from_utf8_lossy(row)).contains("0042"))
    );

    let note = payouts.via("ok", r#""amount":480,"invoice":"inv 42""#).attempt("done");
    assert_has(&note, "The limit invoice allows one action for the same /invoice. Another such action began at");
    assert_has(note.lines().next().unwrap(), "needs a decision because of the limit invoice.");
    assert_has(&note, &first.run);
    payouts.bindings.push_str("access: { readers: [id:hana], agents: { '*': [agent:a1] } }\n");
    let note = payouts.pay(r#""amount":1,"invoice":"INV42""#);
    assert!(note.contains("Another such action") && !note.contains(&first.run), "{note}");
}

#[test]
fn an_unknown_outcome_counts_and_a_call_that_was_not_made_does_not() {
    let server = TestServer::new();
    let mut payouts = Payouts::new(&server, DAILY);
    let unknown = payouts.via("pay", r#""amount":100"#);
    let not_executed = payouts.via("pay", r#""amount":100"#);
    assert_eq!([unknown.attempt("unknown"), not_executed.attempt("not_made")], [BEGINS; 2]);
    assert_eq!(settle_all(&server), 2, "the claim can still make its call");
    assert_has(&payouts.pay(r#""amount":1"#), "200 are used");
    server.advance(60);
    assert_eq!(settle_all(&server), 1);
    assert_eq!(payouts.pay(r#""amount":100"#), BEGINS);
    assert_has(&not_executed.attempt("done"), "200 are used");

    settle(&unknown, "olga", 1, CallAnswer::Skip).unwrap();
    assert_eq!(settle_all(&server), 0);
    assert_eq!(payouts.pay(r#""amount":100"#), BEGINS);
}

#[test]
fn the_requester_cannot_allow_an_action_above_a_limit() {
    let server = TestServer::new();
    let mut payouts = Payouts::new(&server, "limits: { none: { at_most: 0, per: 1d } }");
    payouts.bindings.push_str("four_eyes: { ok: { requester: true } }\n");
    let run = payouts.via("pay", r#""amount":1"#);
    assert_has(&run.attempt("done"), "allows 0 actions");
    let item: quorate_proto::WorkItemId = text(&run.item(), "id").parse().unwrap();
    let id = quorate_proto::catalog::ChangeId { request: [1; 16], body: [1; 16] };
    let among_many = quorate_proto::shard::WriteAction::ReturnByOperator { item, note: "The bank is back.".to_owned() };
    let refusal = wait(server.api.repair_run(&caller("olga"), id, item.run, among_many)).unwrap_err();
    assert_eq!(refusal.issues, ["needs_decision"]);
    let mut requester = caller("mira");
    requester.groups.insert("g_ops".to_owned());
    assert_has(&run.allow_as(&requester), "excludes the person who requested the run");
    assert_eq!(run.allow_as(&caller("olga")), "");
    assert_eq!(run.attempt("done"), BEGINS);
}

#[test]
fn a_limit_costs_at_most_two_entries() {
    let entries = |options: &str| {
        let server = with_one_shard();
        let run = Payouts::new(&server, options).via("pay", r#""amount":1"#);
        let before = server.groups.sent.lock().unwrap().len();
        assert_eq!(run.attempt("done"), BEGINS);
        assert_eq!([settle_all(&server), settle_all(&server)], [0, 0]);
        let sent = server.groups.sent.lock().unwrap();
        sent[before..]
            .iter()
            .filter(|(_, command)| !matches!(command, Command::Shard(ShardCommand::Tick { .. })))
            .count()
    };
    // The claim, the two entries of the call, and the submission.
    assert_eq!([entries("receipt: false"), entries(DAILY)], [4, 6]);
}

#[test]
fn counters_hold_while_their_homes_move_and_late_commands_change_nothing() {
    for proposals in [0, 3, 8, 9, 12, usize::MAX] {
        let server = with_one_shard();
        let mut payouts = Payouts::new(&server, ONCE);
        let mut pay = |invoice: u32| payouts.pay(&format!(r#""amount":1,"invoice":{invoice}"#)) == BEGINS;
        assert!((0..4).all(&mut pay));
        grow(&server, proposals);
        assert!(!(0..4).any(&mut pay) && (4..8).all(&mut pay), "{proposals}");
        assert!(grow(&server, usize::MAX));
        assert_eq!(settle_all(&server), 0);
        let sent = server.groups.sent.lock().unwrap().clone();
        for (group, command) in sent {
            if matches!(command, Command::Shard(ShardCommand::Counter(_))) {
                drop(wait(server.groups.propose(group, command)));
            }
        }
        assert_eq!(settle_all(&server), 0);
        assert!(!(0..8).any(&mut pay), "{proposals}");
    }
}

#[test]
fn a_reservation_without_its_call_ends_with_its_claim() {
    let server = with_one_shard();
    let mut payouts = Payouts::new(&server, ONCE);
    let run = payouts.via("pay", r#""amount":1,"invoice":7"#);
    let claim = run.claim("pay");
    // The node fails after its first proposal.
    server.groups.left.store(1, Relaxed);
    assert_eq!(text(&run.begin_action(&claim, 1), "error.code"), "retry");
    server.groups.left.store(usize::MAX, Relaxed);
    assert_eq!(settle_all(&server), 1);
    server.advance(60);
    assert_eq!(settle_all(&server), 0);
    assert_eq!(payouts.pay(r#""amount":1,"invoice":7"#), BEGINS);
    assert_has(&run.attempt("done"), "Another such action");
}

#[test]
fn an_action_waits_while_its_counter_does_not_answer() {
    let server = with_one_shard();
    grow(&server, usize::MAX);
    let mut payouts = Payouts::new(&server, DAILY);
    assert_eq!(payouts.pay(r#""amount":1"#), BEGINS);
    let is_home = |shard: &u16| {
        let store = server.groups.groups.store(GroupId::Shard(*shard));
        store.rows().any(|(key, _)| matches!(Key::decode(key), Some(Key::Counter { .. })))
    };
    let home = (0..SHARDS).find(is_home).unwrap();
    let mut runs = std::iter::repeat_with(|| payouts.via("pay", r#""amount":1"#));
    let run = runs.find(|run| run.run.parse::<quorate_proto::RunId>().unwrap().0.shard != home).unwrap();
    server.groups.lost.store(home, Relaxed);
    assert_has(&run.attempt("done"), "The shard that counts the limit daily does not answer.");
    server.groups.lost.store(u16::MAX, Relaxed);
    assert_eq!(run.attempt("done"), BEGINS);
}

#[test]
fn after_a_restore_counters_keep_the_lost_calls_and_ask_until_an_owner_confirms() {
    let server = TestServer::new();
    let limits = "limits: { once: { once_for: /invoice }, daily: { sum: /amount, at_most: 200, per: 1d } }";
    let mut payouts = Payouts::new(&server, limits);
    let shards =
        || -> Vec<MemoryStore> { server.groups.shards().groups().map(|shard| server.groups.store(shard)).collect() };
    assert_eq!(payouts.pay(r#""amount":60,"invoice":1"#), BEGINS);
    let mut restored = shards();
    for invoice in 2..6 {
        assert_eq!(payouts.pay(&format!(r#""amount":30,"invoice":{invoice}"#)), BEGINS);
    }
    let later = shards();
    let later: Vec<_> = later.iter().map(|shard| shard as &dyn Read).collect();
    restore::join(&mut restored.iter_mut().collect::<Vec<_>>(), &later).unwrap();
    let mut catalog = server.groups.store(GroupId::Catalog);
    mark_restored(&mut catalog, "demo", "refund", server.clock.now());
    for (group, store) in server.groups.shards().groups().zip(restored).chain([(GroupId::Catalog, catalog)]) {
        server.groups.set_store(group, store);
    }

    assert_has(&payouts.pay(r#""amount":1,"invoice":6"#), "may lack calls, since the cluster was restored");
    let [org, process, by] = ["demo", "refund", "olga"].map(str::to_owned);
    server.catalog(CatalogCommand::ConfirmLimits { org, process, by });
    assert_eq!(settle_all(&server), 0);
    assert_has(&payouts.pay(r#""amount":21,"invoice":7"#), "180 are used");
    assert_has(&payouts.pay(r#""amount":1,"invoice":5"#), "Another such action");
    settle_all(&server);
    assert_eq!(payouts.pay(r#""amount":20,"invoice":8"#), BEGINS);
}
