//! A new or changed limit takes in the calls that the cluster still has.

use quorate_statemachine::replay;
use std::sync::atomic::Ordering::Relaxed;

use quorate_proto::counters::CounterCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::tools::{CallAnswer, ToolRules};
use quorate_proto::{Command, FeatureLevels};
use quorate_raft::groups::Groups as _;

use super::{BEGINS, CENTS, Company, PROCESS, TIERS, assert_has, bindings, invoice, money, with_limits};
use crate::api::runs::recount::Recount;
use crate::api::tests::action_limits::settle_all;
use crate::api::tests::homes::{SHARDS, grow, with_one_shard};
use crate::api::tests::outcomes::settle;
use crate::api::tests::server::{TestServer, at, wait};
use crate::api::tests::tool_calls::{read_bindings_of, refusal};

const ONCE: &str = "invoice: { once_for: /invoice }";
const REPEATED: &str = "Another such action";

fn rules(limits: &str) -> ToolRules {
    read_bindings_of(PROCESS, &bindings(&with_limits(limits))).unwrap().bindings.rules.controls.tools
}

#[test]
fn paid_invoices_count_after_once_for_is_added_and_after_it_changes() {
    let server = TestServer::new();
    let mut company = Company::new(&server, &format!("{CENTS}, {TIERS}"));
    for call in [invoice(1, "A"), invoice(1, "B"), invoice(1, "C"), money(100, "eur")] {
        assert_eq!(company.pay(&call), BEGINS);
    }
    assert_eq!(company.at("pay", &invoice(1, "D")).attempt("not_made"), BEGINS);
    let recount = Recount { api: &server.api, org: "demo", process: "refund" };
    let lines = wait(recount.consequences(&ToolRules::default(), &rules(ONCE))).unwrap();
    assert_has(&lines[0], "takes in 3 earlier calls, and leaves out 1 ");
    assert_has(&lines[1], "cannot know the calls of deleted or erased runs");

    company.bindings = bindings(&with_limits(ONCE));
    assert_has(&company.pay(&invoice(1, "A")), REPEATED);
    assert_eq!(company.pay(&invoice(1, "D")), BEGINS);
    company.bindings = bindings(&with_limits("invoice: { once_for: [/supplier, /invoice] }"));
    for number in ["A", "B", "C", "D"] {
        assert_has(&company.pay(&invoice(1, number)), REPEATED);
    }
    assert_eq!(company.pay(&invoice(1, "A").replace(":7", ":8")), BEGINS);
    let [low, high] = [1, 2].map(|most| rules(&format!("day: {{ at_most: {{ EUR: {most} }}, per: 1d }}")));
    assert!(wait(recount.consequences(&low, &high)).unwrap().is_empty());
}

#[test]
fn a_sum_follows_each_change_of_its_spelling_period_and_exemption() {
    let server = TestServer::new();
    let older = "approval: ok, approval_if: { /amount: { above: 10000 } }, limits: { cap: { sum: /amount, at_most: 9000, per: 1d } }";
    let mut company = Company::new(&server, older);
    assert_eq!(company.pay(&money(4000, "eur")), BEGINS);
    server.advance(2 * 24 * 60);
    let approved = company.at("ok", &money(2000, "eur"));
    approved.decide("fin", "approved");
    assert_eq!([approved.attempt("done"), company.pay(&money(1000, "eur"))], [BEGINS; 2]);
    for (fields, used) in [
        ("per: 1d", 30),
        ("per: 7d", 70),
        ("per: 1d", 30),
        ("per: 1d, unless_approved: true", 10),
        ("per: month, zone: UTC", 70),
        ("per: day, zone: UTC", 30),
        ("per: 7d", 70),
    ] {
        company.bindings = bindings(&with_limits(&format!("cap: {{ at_most: {{ EUR: 90 }}, {fields} }}")));
        assert_has(&company.pay(&money(9000, "eur")), &format!("€{used}.00 are used"));
    }
    approved.bind(&bindings(&format!("{CENTS}, {TIERS}")));
    company.bindings = bindings(&with_limits("cap: { at_most: { EUR: 90 }, per: 1d }"));
    assert_has(&company.pay(&money(9000, "eur")), "€30.00 are used");
}

#[test]
fn an_earlier_call_of_unknown_outcome_counts_until_it_is_skipped() {
    let server = TestServer::new();
    let mut company = Company::new(&server, &format!("{CENTS}, {TIERS}"));
    let unknown = company.at("pay", &invoice(1, "A"));
    unknown.attempt("unknown");
    company.bindings = bindings(&with_limits(ONCE));
    assert_has(&company.pay(&invoice(1, "A")), REPEATED);
    settle(&unknown, "olga", 1, CallAnswer::Skip).unwrap();
    assert_eq!(settle_all(&server), 0);
    assert_eq!(company.pay(&invoice(1, "A")), BEGINS);
}

#[test]
fn actions_wait_until_the_job_has_taken_in_all_pages_and_late_commands_change_nothing() {
    const CALLS: u32 = 70;
    let server = with_one_shard();
    grow(&server, usize::MAX);
    let mut company = Company::new(&server, &format!("{CENTS}, {TIERS}"));
    let batch = company.start();
    batch.assess(&(1..=CALLS).map(|number| invoice(1, &format!("R-{number}"))).collect::<Vec<_>>(), "pay");
    let claim = batch.claim("pay");
    for action in 1..=CALLS {
        assert!(at(&batch.begin_action(&claim, action.into()), "data.call").is_some());
        assert_eq!(refusal(&batch.end(&claim, action, "done")), "");
    }
    server.advance(120);
    let repeats = [1, 2, 3].map(|number| company.at("pay", &invoice(1, &format!("R-{number}"))));
    let limits = |per: &str| bindings(&with_limits(&format!("{ONCE}, cap: {{ at_most: {{ EUR: 70 }}, per: {per} }}")));
    // The node fails once the catalog and the shards have the rules.
    server.groups.left.store(1 + usize::from(SHARDS), Relaxed);
    batch.bind(&limits("1d"));
    server.groups.left.store(usize::MAX, Relaxed);
    settle_all(&server);
    for repeat in &repeats {
        assert_has(&repeat.attempt("done"), "still takes in the earlier calls");
    }
    server.advance(1);
    assert_eq!([settle_all(&server), settle_all(&server)], [0, 0]);
    assert_has(&repeats[0].attempt("done"), REPEATED);

    batch.bind(&limits("1h"));
    let sent = server.groups.sent.lock().unwrap().clone();
    batch.bind(&limits("1d"));
    for (group, command) in sent {
        if matches!(&command, Command::Shard(ShardCommand::Counter(own)) if matches!(**own, CounterCommand::Recount(_)))
        {
            drop(wait(server.groups.propose(group, command)));
        }
    }
    assert_has(&repeats[1].attempt("done"), "€70.00 are used");
}

#[test]
fn an_upgrade_gives_paid_invoices_their_second_form_and_stops_no_payment() {
    let server = TestServer::new();
    server.groups.set_feature_level(replay::MONEY.level() - 1);
    let mut company = Company::new(
        &server,
        &format!("approval: ok, approval_if: {{ /amount: {{ above: 100 }} }}, limits: {{ {ONCE} }}"),
    );
    assert_eq!(company.pay(&invoice(1, "R/27/001")), BEGINS);
    server.groups.set_feature_level(FeatureLevels::SERVED.oldest);
    for shard in server.groups.shards().groups() {
        wait(server.groups.propose(shard, Command::Shard(ShardCommand::Tick { run: None }))).unwrap().unwrap();
    }
    settle_all(&server);
    settle_all(&server);
    let shards = server.groups.shards().groups().map(|shard| server.groups.store(shard));
    let counters =
        shards.map(|store| store.rows().filter(|(key, _)| key.windows(7).any(|part| part == b"grouped")).count());
    assert!(counters.sum::<usize>() > 0);
    assert_has(&company.pay(&invoice(1, "R/27/1")), REPEATED);
    assert_eq!(company.pay(&invoice(1, "R/27/2")), BEGINS);
}
