//! Schedules through stalls, failovers, restores and wrong clocks.

mod races;

use std::sync::Arc;

use agentprocess::json::Object;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::bindings::{Bindings, RunRules, Schedule};
use quorate_proto::catalog::{CatalogCommand, SetBindings};
use quorate_proto::schedules::{MissedTimes, ScheduleCommand, ScheduleId, TimeOutcome};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Code, Command, GroupId, Outcome, Refusal, RunId, StateRow};
use quorate_raft::groups::{GroupState, Groups, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::catalog;
use quorate_statemachine::catalog::schedules::{self, HISTORY_MAX, ScheduleEvent};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::MemoryStore;

use super::retention::rows;
use super::server::{TestGroups, TestServer, simple, wait};
use crate::api::{Api, Settings};
use crate::jobs::schedules::{PlannedSchedule, ScheduleMetrics, start_due};

fn id() -> ScheduleId {
    ScheduleId { org: "demo".to_owned(), process: "report".to_owned(), name: "hourly".to_owned() }
}

fn hourly() -> Schedule {
    Schedule { cron: "@hourly".to_owned(), zone: "UTC".to_owned(), inputs: Object::new(), overlap: true }
}

/// The clock starts at 9:00.
fn hour(hour: u8) -> Timestamp {
    Timestamp::parse(&format!("2026-10-06T{hour:02}:00:00Z")).unwrap()
}

fn bind<G: TestGroups>(server: &TestServer<G>, schedule: Option<Schedule>) {
    bind_with_rules(server, schedule, RunRules::default());
}

fn bind_with_rules<G: TestGroups>(server: &TestServer<G>, schedule: Option<Schedule>, rules: RunRules) {
    let ScheduleId { org, process, name } = id();
    let schedules = schedule.map(|one| (name, one)).into_iter().collect();
    let bindings = Bindings { rules, schedules, ..Bindings::default() };
    server.catalog(CatalogCommand::SetBindings(Box::new(SetBindings {
        org,
        process,
        bindings,
        ..SetBindings::default()
    })));
}

fn server_with(schedule: Schedule) -> TestServer {
    let server = TestServer::new();
    server.publish(&simple("report"));
    bind(&server, Some(schedule));
    server
}

fn after<G: TestGroups>(server: &TestServer<G>, minutes: u64) {
    server.advance(minutes);
    wait(start_due(&server.api, &ScheduleMetrics::default(), &id())).unwrap();
}

fn change<G: TestGroups>(server: &TestServer<G>, command: ScheduleCommand) {
    server.catalog(CatalogCommand::Schedule { id: Box::new(id()), command });
}

fn set_paused<G: TestGroups>(server: &TestServer<G>, is_paused: bool) {
    change(server, ScheduleCommand::SetPaused { by: "olga".to_owned(), is_paused });
}

fn history(server: &TestServer) -> Vec<ScheduleEvent> {
    let entries = schedules::history(&server.groups.store(GroupId::Catalog), &id()).unwrap();
    entries.into_iter().map(|entry| entry.event).collect()
}

fn state(server: &TestServer) -> &'static str {
    let row = schedules::get(&server.groups.store(GroupId::Catalog), &id()).unwrap().unwrap();
    PlannedSchedule::new(row).state(server.clock.now()).name()
}

fn runs(server: &TestServer) -> Vec<RunId> {
    rows(server).into_iter().filter_map(|(key, _)| if let Key::Head { run } = key { Some(run) } else { None }).collect()
}

fn only_start(server: &TestServer) -> ScheduleEvent {
    let [run] = runs(server)[..] else { panic!("{:?}", history(server)) };
    ScheduleEvent::Due(TimeOutcome::Started(run))
}

fn retire(server: &TestServer) {
    let ScheduleId { org, process, .. } = id();
    server.catalog(CatalogCommand::Retire { org, process, retired: true, by: "olga".to_owned() });
}

fn cancel(server: &TestServer, run: RunId) {
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{run}","reason":"Test.","requestId":"cancel"}}"#));
}

fn delete(server: &TestServer, run: RunId) {
    cancel(server, run);
    let command = Command::Shard(ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) });
    wait(server.groups.propose(GroupId::Shard(run.0.shard), command)).unwrap().unwrap();
}

fn restore_catalog(server: &TestServer, backup: &MemoryStore) {
    let rows = backup.rows().map(|(key, value)| StateRow { key: key.to_vec(), value: value.to_vec() }).collect();
    let command = Command::ReplaceRows { keys: vec![0]..vec![0xff], rows };
    wait(server.groups.propose(GroupId::Catalog, command)).unwrap().unwrap();
}

/// Loses the commands for which the function returns `true`.
struct Losing<F>(Arc<MemoryGroups>, F);

#[async_trait]
impl<F: Fn(&Command) -> bool + Send + Sync + 'static> Groups for Losing<F> {
    fn shards(&self) -> Shards {
        self.0.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        if self.1(&command) { Err(Unavailable("lost".to_owned())) } else { self.0.propose(group, command).await }
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.0.state(group).await
    }
}

fn try_losing(server: &TestServer, is_lost: impl Fn(&Command) -> bool + Send + Sync + 'static) -> Result<(), Code> {
    let groups = Arc::new(Losing(Arc::clone(&server.groups), is_lost));
    let leader = Api::new(groups, Settings::new(""), Arc::clone(&server.clock));
    wait(start_due(&leader, &ScheduleMetrics::default(), &id())).map_err(|refusal| refusal.code)
}

/// At 10:00, a leader fails at the first such command.
fn fail_at(is_lost: fn(&Command) -> bool) -> TestServer {
    let server = server_with(hourly());
    server.advance(60);
    assert_eq!(try_losing(&server, is_lost), Err(Code::Retry));
    assert_eq!(history(&server), []);
    server
}

fn is_finish(command: &Command) -> bool {
    matches!(command, Command::Catalog(CatalogCommand::Schedule { command: ScheduleCommand::Finish { .. }, .. }))
}

#[test]
fn after_a_stall_only_the_latest_time_starts() {
    let server = server_with(hourly());
    after(&server, 59);
    assert_eq!(history(&server), []);
    server.advance(200);
    assert_eq!(state(&server), "late");
    after(&server, 0);
    after(&server, 0);
    let missed = ScheduleEvent::Missed(MissedTimes { first: hour(10), last: hour(12), count: Some(3) });
    assert_eq!(history(&server), [missed.clone(), only_start(&server)]);
    assert_eq!(state(&server), "active");

    for _ in 0..30 {
        after(&server, 60);
    }
    assert_eq!(runs(&server).len(), 31);
    assert_eq!(history(&server).len(), HISTORY_MAX + 1);
    assert_eq!(history(&server)[0], missed);
    assert_eq!(rows(&server).iter().filter(|(key, _)| matches!(key, Key::ScheduledTime { .. })).count(), 17);
}

#[test]
fn a_new_leader_finishes_the_time_that_has_begun() {
    for server in [fail_at(is_finish), fail_at(|command| matches!(command, Command::Shard(_)))] {
        after(&server, 90);
        assert_eq!(history(&server), [only_start(&server)]);
    }
}

#[test]
fn a_deleted_run_does_not_start_again() {
    let server = fail_at(is_finish);
    delete(&server, runs(&server)[0]);
    after(&server, 1);
    assert_eq!(history(&server), [ScheduleEvent::Due(TimeOutcome::StartedBefore)]);
    assert_eq!(runs(&server), []);
}

#[test]
fn an_older_catalog_does_not_start_a_time_again() {
    let server = server_with(hourly());
    let backup = server.groups.store(GroupId::Catalog);
    after(&server, 60);
    restore_catalog(&server, &backup);
    after(&server, 1);
    assert_eq!(history(&server), [only_start(&server)]);
    delete(&server, runs(&server)[0]);
    restore_catalog(&server, &backup);
    after(&server, 1);
    assert_eq!(runs(&server), []);
}

#[test]
fn a_schedule_continues_after_the_clock_was_set_back() {
    let server = server_with(hourly());
    after(&server, 365 * 24 * 60);
    assert!(matches!(history(&server)[0], ScheduleEvent::Missed(MissedTimes { count: None, .. })));
    let mut store = server.groups.store(GroupId::Catalog);
    catalog::apply(&mut store, hour(9), &CatalogCommand::ResetClock { to: hour(9) }).unwrap().unwrap();
    restore_catalog(&server, &store);
    let server = TestServer::over(server.groups, Arc::new(super::server::test_clock()));
    after(&server, 60);
    assert_eq!(history(&server)[2], ScheduleEvent::ClockSetBack);
    assert_eq!(runs(&server).len(), 2);
}

#[test]
fn without_overlap_an_open_run_skips_the_next_time() {
    let server = server_with(Schedule { overlap: false, ..hourly() });
    after(&server, 60);
    after(&server, 60);
    let run = runs(&server)[0];
    assert_eq!(history(&server), [only_start(&server), ScheduleEvent::Due(TimeOutcome::StillOpen(run))]);
    cancel(&server, run);
    after(&server, 60);
    assert_eq!(runs(&server).len(), 2);
}

#[test]
fn a_pause_outlasts_new_bindings_and_its_times_never_start() {
    let server = server_with(hourly());
    set_paused(&server, true);
    bind(&server, Some(Schedule { zone: "Europe/Berlin".to_owned(), ..hourly() }));
    after(&server, 150);
    assert_eq!(state(&server), "paused");
    set_paused(&server, false);
    after(&server, 29);
    assert_eq!(runs(&server), []);
    after(&server, 1);
    assert_eq!(history(&server)[3..], [only_start(&server)]);
    bind(&server, None);
    after(&server, 60);
    assert_eq!(history(&server), []);
    assert_eq!(runs(&server).len(), 1);
}

#[test]
fn the_history_says_why_a_time_started_nothing() {
    let server = server_with(hourly());
    server.publish(&simple("report").replace("optional: true", "optional: false"));
    after(&server, 60);
    let refused = &history(&server)[0];
    assert!(
        matches!(refused, ScheduleEvent::Due(TimeOutcome::Refused(why)) if why.contains("inputs.n")),
        "{refused:?}"
    );
    assert_eq!(state(&server), "refused");
    retire(&server);
    after(&server, 60);
    assert_eq!(history(&server)[1], ScheduleEvent::Due(TimeOutcome::Retired));
}

#[test]
fn no_client_can_use_up_the_request_id_of_a_time() {
    let server = server_with(hourly());
    let start = format!(r#"{{"process":"report","inputs":{{}},"requestId":"{}"}}"#, id().request_id(hour(10)));
    assert_eq!(server.refused("a1", "start_run", &start).0, "invalid");
}

/// For the samples of the stored formats. Two minutes pass.
pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    server.publish("---\nname: report\ndescription: A test.\nsteps: [{ id: done, finish: sent }]\n---\n");
    bind(server, Some(Schedule { cron: "* * * * *".to_owned(), ..hourly() }));
    after(server, 2);
    set_paused(server, true);
    let refusal = Refusal::new(Code::Invalid, "Why.");
    let fence = ShardCommand::FenceTime { id: Box::new(id()), time: hour(8), refusal };
    wait(server.groups.propose(GroupId::Shard(0), Command::Shard(fence))).unwrap().unwrap_err();
}
