//! No call of unknown outcome is forgotten: not by the end of its run, by retention, by an upgrade or by a restore.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::TryStreamExt as _;
use quorate_model::admin::UnreconciledQuery;
use quorate_proto::FeatureLevels;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::tools::{CallAnswer, Reconciliation};
use quorate_proto::{Command, Entry, GroupId, Outcome, Reply, RunId};
use quorate_raft::groups::{GroupState, Groups, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::Machine;
use quorate_statemachine::replay::backfill::CALLS_PER_TICK;
use quorate_statemachine::shard::backlog::Backlogs;
use quorate_statemachine::shard::keys::{Key, Tag};
use quorate_statemachine::shard::restored::compare::Comparison;
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::shard::{read, retention};
use quorate_statemachine::store::{Read as _, Store as _};
use quorate_statemachine::undone::UndoneKind;

use super::retention::{DAY_MINUTES, clean, days, keep_for, on_node, rows};
use super::server::{TestGroups, TestServer, caller, simple, test_clock, text, wait};
use super::tool_calls::{RIGHT, Refund, refusal, tools};

fn id<G: TestGroups>(refund: &Refund<'_, G>) -> RunId {
    refund.run.parse().unwrap()
}

fn shard<G: TestGroups>(refund: &Refund<'_, G>) -> GroupId {
    GroupId::Shard(id(refund).0.shard)
}

fn change_id<G: TestGroups>(refund: &Refund<'_, G>) -> ChangeId {
    ChangeId { request: [refund.next_request(); 16], body: [79; 16] }
}

fn act<G: TestGroups>(refund: &Refund<'_, G>, action: WriteAction) {
    wait(refund.server.api.repair_run(&caller("olga"), change_id(refund), id(refund), action)).unwrap();
}

fn settle<G: TestGroups>(refund: &Refund<'_, G>, number: u32, answer: CallAnswer) {
    let reconciliation = Box::new(Reconciliation { answer, note: "REF-7".to_owned() });
    act(refund, WriteAction::ReconcileCall { run: id(refund), step: "pay".to_owned(), number, reconciliation });
}

fn cancel<G: TestGroups>(server: &TestServer<G>, run: &str) {
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{run}","reason":"r","requestId":"{run}:cancel"}}"#));
}

/// The run of each listed call, from pages of two. Also checks the rows of all shards.
fn listed<G: TestGroups>(server: &TestServer<G>, who: &str) -> Vec<String> {
    for shard in server.groups.shards().groups() {
        verify(&wait(server.groups.state(shard)).unwrap()).unwrap();
    }
    let mut query = UnreconciledQuery { limit: Some(2), ..UnreconciledQuery::default() };
    let mut runs = Vec::new();
    loop {
        let (steps, next) = wait(server.api.unreconciled_calls(&caller(who), &query)).unwrap();
        runs.extend(steps.into_iter().flat_map(|step| step.calls).map(|call| call.run));
        if next.is_none() {
            return runs;
        }
        query.cursor = next;
    }
}

/// Starts a run of the process `p`, and cancels it while so many calls are under way.
fn cancelled_with_calls<G: TestGroups>(server: &TestServer<G>, name: usize, calls: usize) -> String {
    let view = server.ok("mira", "start_run", &format!(r#"{{"process":"p","inputs":{{}},"requestId":"{name}"}}"#));
    let [run, step] = ["run.id", "steps.0.id"].map(|path| text(&view, path));
    let claim = server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"{step}","requestId":"{run}:c"}}"#));
    for n in 0..calls {
        let call = format!(r#""tool":"a/b","arguments":{{"n":{n}}},"requestId":"{run}:{n}""#);
        let arguments = format!(r#"{{"token":"{}",{call}}}"#, text(&claim, "token"));
        assert_eq!(wait(server.api.call(&caller("a1"), "quorate_begin_call", arguments)).unwrap().refusal(), None);
    }
    cancel(server, &run);
    server.advance(1);
    run
}

#[test]
fn the_call_of_a_cancelled_run_waits_for_a_person_and_keeps_its_run() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &(tools("") + "access: { owners: [kim@example.com] }"));
    refund.pay(&refund.approve(), RIGHT);
    assert_eq!(listed(&server, "olga"), [""; 0], "it is still running");
    cancel(&server, &refund.run);

    let store = server.groups.store(shard(&refund));
    let notices = read::notices(&store, 0, 100).unwrap();
    let (_, notice) = notices.iter().find(|(_, notice)| notice.kind == "unsettled_call").unwrap();
    assert_eq!([notice.groups.concat(), notice.people.concat()], ["g_ops", "kim@example.com"]);
    assert_eq!(wait(server.api.stuck_steps(&caller("kim"))).unwrap()[0].cause, "unsettled_call");
    let mut backlogs = Backlogs::default();
    backlogs.add_shard(&store).unwrap();
    assert_eq!(backlogs.by_process.values().map(|backlog| backlog.unreconciled_calls).sum::<u64>(), 1);

    let run = id(&refund);
    act(&refund, WriteAction::Hold { run, reason: "r".to_owned() });
    act(&refund, WriteAction::Release { run, reason: "r".to_owned() });
    let waiting = retention::processes_with_ended_runs(&server.groups.store(shard(&refund))).unwrap();
    assert_eq!(waiting, [], "it would take the place of runs that can be deleted");
    let retention = on_node(&server, 1, keep_for(1));
    server.advance(2 * DAY_MINUTES);
    clean(&server, &retention);
    wait(crate::api::runs::counting::count_before_deletion(&*server.groups, shard(&refund), "demo", &[run])).unwrap();
    let delete = Command::Shard(ShardCommand::DeleteRuns { runs: vec![run], ended_for: days(0) });
    wait(server.groups.propose(shard(&refund), delete)).unwrap().unwrap();
    let erased = wait(server.api.erase_run(&caller("olga"), change_id(&refund), run, "r".to_owned()));
    assert_eq!(erased.unwrap_err().issues, ["unsettled_call"]);
    assert_eq!(listed(&server, "kim"), [refund.run.as_str()]);

    settle(&refund, 1, CallAnswer::Happened);
    assert_eq!(listed(&server, "kim"), [""; 0]);
    clean(&server, &retention);
    let is_left = |key: &Key| matches!(key, Key::Head { .. } | Key::UnreconciledCall { .. } | Key::Ended { .. });
    assert!(!rows(&server).iter().any(|(key, _)| is_left(key)));
}

#[test]
fn a_late_outcome_settles_the_call_of_an_ended_run() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    refund.pay(&claim, RIGHT);
    cancel(&server, &refund.run);
    let mut before = server.groups.store(shard(&refund));
    refund.end(&claim, 1, "done");
    assert_eq!(listed(&server, "olga"), [""; 0]);

    let (key, value) = before.scan(Tag::UnreconciledCall.all(), false, 1).unwrap().remove(0);
    let mut after = server.groups.store(shard(&refund));
    before.delete(key.clone());
    after.put(key, value);
    assert!(verify(&before).is_err() && verify(&after).is_err(), "a missing row, and one that is left over");
}

#[test]
fn the_list_has_pages_and_follows_rights() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let mut all: Vec<_> = (0..5).flat_map(|name| vec![cancelled_with_calls(&server, name, 4); 4]).collect();
    let refund = Refund::new(
        &server,
        "access: { owners: [kim@example.com], readers: [group:g_hr], agents: { assess: [agent:a1], pay: [agent:a1] } }",
    );
    refund.pay(&refund.approve(), RIGHT);
    server.advance(60);
    all.push(refund.run.clone());
    assert_eq!(listed(&server, "olga"), all);
    assert_eq!(listed(&server, "kim"), [refund.run.as_str()]);
    for outsider in ["sam", "b1"] {
        assert_eq!(listed(&server, outsider), [""; 0]);
        assert!(wait(server.api.run_calls(&caller(outsider), id(&refund), None)).is_err());
    }
}

#[test]
fn the_record_of_settled_calls_verifies_and_a_restore_lists_only_those_that_were_made() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    let early = server.groups.store(shard(&refund));
    for (number, outcome) in [(1, "not_made"), (2, "unknown")] {
        refund.pay(&claim, RIGHT);
        refund.end(&claim, number, outcome);
    }
    settle(&refund, 2, CallAnswer::NotHappened);
    let denied = server.groups.store(shard(&refund));
    settle(&refund, 2, CallAnswer::Happened);

    let end = server.groups.store(shard(&refund));
    let mut comparison = Comparison::default();
    comparison.add_shard(&mut early.clone(), &early, Some(&end)).unwrap();
    assert_eq!([UndoneKind::ToolCall, UndoneKind::Decision].map(|kind| comparison.list.counts[&kind]), [1, 2]);

    settle(&refund, 2, CallAnswer::Again);
    assert_eq!(refusal(&refund.pay(&refund.claim("pay"), RIGHT)), "");
    let lines = wait(async { server.api.run_record("demo", id(&refund)).await?.try_collect::<Vec<_>>().await });
    quorate_audit::record::verify(&lines.unwrap().concat()[..], None).unwrap();

    let mut restored = denied.clone();
    Comparison::default().add_shard(&mut restored, &denied, Some(&end)).unwrap();
    server.groups.set_store(shard(&refund), restored);
    assert!(text(&refund.item(), "escalation.note").contains("pay: made call 2, of shop/refund"));
}

/// One shard that starts at the feature level of 0.3.0.
struct Upgraded {
    rows: MemoryGroups,
    machine: Machine,
    level: AtomicU32,
}

impl Upgraded {
    fn server() -> TestServer<Self> {
        let clock = Arc::new(test_clock());
        let rows = MemoryGroups::new(1, Arc::clone(&clock));
        TestServer::over(Arc::new(Self { rows, machine: Machine::default(), level: 4.into() }), clock)
    }

    /// Raises the shard with a tick, as a node does.
    fn upgrade(&self) {
        self.level.store(FeatureLevels::SERVED.oldest, Ordering::Relaxed);
        wait(self.propose(GroupId::Shard(0), Command::Shard(ShardCommand::Tick { run: None }))).unwrap().unwrap();
    }
}

impl TestGroups for Upgraded {}

#[async_trait]
impl Groups for Upgraded {
    fn shards(&self) -> Shards {
        self.rows.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        let entry =
            Entry { level: self.level.load(Ordering::Relaxed), at: self.local_state(group)?.at, origin: 1, command };
        let mut store = self.rows.store(group);
        let outcome = self.machine.apply(&mut store, &entry).unwrap();
        self.rows.set_store(group, store);
        Ok(outcome)
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.local_state(group)
    }

    fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.rows.local_state(group)
    }
}

#[test]
fn an_upgrade_lists_the_old_calls_that_no_person_has_dealt_with() {
    for (then, count) in [("waits", 1), ("cancelled", 1), ("freed", 0), ("returned", 0), ("failed", 0)] {
        let server = Upgraded::server();
        let refund = Refund::new(&server, &tools(""));
        let claim = refund.approve();
        refund.pay(&claim, RIGHT);
        refund.end(&claim, 1, "unknown");
        match then {
            "waits" => {}
            "cancelled" => cancel(&server, &refund.run),
            "freed" => refund.free("olga", 1).unwrap(),
            decision => refund.decide("olga", decision),
        }
        assert_eq!(listed(&server, "olga").len(), 0, "{then}");
        server.groups.upgrade();
        server.advance(2 * DAY_MINUTES);
        let retention = on_node(&server, 1, keep_for(1));
        for _ in 0..2 {
            wait(retention.clean(0)).unwrap();
        }
        assert_eq!(listed(&server, "olga").len(), count, "{then}");
        if then == "returned" {
            refund.with(&refund.claim("pay"), "escalate", r#""note":"The call is refused.""#);
            assert_eq!(listed(&server, "olga").len(), 1, "it still counts");
        }
        if matches!(then, "waits" | "returned") {
            settle(&refund, 1, CallAnswer::NotHappened);
            assert_eq!(refusal(&refund.pay(&refund.claim("pay"), RIGHT)), "", "{then}");
        }
    }
}

#[test]
fn an_upgrade_lists_old_calls_with_their_approvers_and_adds_nothing_to_the_past_of_the_audit_log() {
    let server = Upgraded::server();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    refund.pay(&claim, "{}");
    refund.pay(&claim, RIGHT);
    assert!(!server.groups.rows.store(shard(&refund)).rows().any(|(key, _)| key[0] >= Tag::CallEntry as u8));
    server.groups.upgrade();
    let listed = || {
        let calls = super::call_list::all(&server).into_iter();
        calls.map(|call| format!("{} {}", call.outcome, call.approved_by.concat())).collect::<Vec<_>>()
    };
    assert_eq!(listed(), ["running fin", "refused "]);
    refund.end(&claim, 1, "done");
    assert_eq!(listed(), ["done fin", "refused "]);
    let entries = super::call_list::entries(&server);
    assert_eq!(entries.iter().map(|entry| text(entry, "what")).collect::<Vec<_>>(), ["call_ended"]);
}

#[test]
fn an_upgrade_reads_old_calls_in_parts() {
    let server = Upgraded::server();
    server.publish(&simple("p"));
    for name in 0..11 {
        cancelled_with_calls(&server, name, CALLS_PER_TICK / 10);
    }
    server.groups.level.store(FeatureLevels::SERVED.oldest, Ordering::Relaxed);
    for (more, count) in [(true, CALLS_PER_TICK), (false, CALLS_PER_TICK / 10 * 11)] {
        let tick = server.groups.propose(GroupId::Shard(0), Command::Shard(ShardCommand::Tick { run: None }));
        assert_eq!(wait(tick).unwrap(), Ok(Reply::Ticked { more }));
        assert_eq!(listed(&server, "olga").len(), count);
        assert_eq!(read::next_tick(&server.groups.rows.store(GroupId::Shard(0))).unwrap().is_some(), more);
    }
}
