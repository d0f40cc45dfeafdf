//! The jobs that find approvals which nobody may give (FOUR-EYES).

use std::collections::BTreeMap;

use agentprocess::time::Span;
use quorate_proto::bindings::{Bindings, Exclusion, Principal};
use quorate_proto::catalog::{CatalogCommand, ChangeId, SetBindings};
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{Absence, Assigned, Caller, Command, Grant, GroupId, WorkItemId};
use quorate_raft::groups::Groups;
use quorate_statemachine::shard::read;

use super::server::{TestGroups, TestServer, caller, text, wait};
use crate::jobs::approvals::Reviewer;
use crate::jobs::deputies::hand_over;

const PROCESS: &str = "---
name: eyes
description: A test.
inputs: { boss: person }
steps:
  - { id: first, approve: Pay it., person: inputs.boss }
  - { id: second, approve: Pay it., person: finance-approver }
  - { id: done, finish: paid }
---
";

fn bind<G: TestGroups>(server: &TestServer<G>, is_strict: bool) {
    let mut bindings = Bindings::default();
    bindings.rules.access.owners.insert(Principal::Person("hana@example.com".to_owned()));
    if is_strict {
        let rule = Exclusion { requester: true, approvers_of: ["first".to_owned()].into() };
        bindings.rules.four_eyes.insert("second".to_owned(), rule);
    }
    set_bindings(server, bindings);
}

fn set_bindings<G: TestGroups>(server: &TestServer<G>, bindings: Bindings) {
    let set = SetBindings { org: "demo".to_owned(), process: "eyes".to_owned(), bindings, ..SetBindings::default() };
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
    wait(server.api.spread_rules("demo", "eyes")).unwrap();
}

fn start<G: TestGroups>(server: &TestServer<G>, who: &str, boss: &str) -> String {
    server.publish(PROCESS);
    let start = format!(r#"{{"process":"eyes","inputs":{{"boss":"{boss}@example.com"}},"requestId":"eyes-{who}"}}"#);
    text(&server.ok(who, "start_run", &start), "run.id")
}

fn item<G: TestGroups>(server: &TestServer<G>, run: &str, field: &str) -> String {
    text(&server.ok("olga", "get_run", &format!(r#"{{"runId":"{run}"}}"#)), &format!("workItems.0.{field}"))
}

fn approve<G: TestGroups>(server: &TestServer<G>, who: &str, run: &str) {
    let [id, snapshot] = ["id", "snapshot"].map(|field| item(server, run, field));
    let about = format!(r#""runId":"{run}","workItemId":"{id}","snapshot":"{snapshot}""#);
    server.ok(who, "decide", &format!(r#"{{{about},"decision":"approved","requestId":"{id}"}}"#));
}

fn as_fin<G: TestGroups>(server: &TestServer<G>, run: &str, number: u8, action: fn(WorkItemId) -> WriteAction) {
    let item: WorkItemId = item(server, run, "id").parse().unwrap();
    let id = ChangeId { request: [100 + number; 16], body: [number; 16] };
    wait(server.api.repair_run(&caller("fin"), id, item.run, action(item))).unwrap();
}

/// Kim is absent for an hour, and the catalog knows the id of her deputy.
fn name_deputy<G: TestGroups>(server: &TestServer<G>) {
    wait(server.api.name_person(&caller("sam"), None)).unwrap();
    set_deputy(server, "kim", "kim", "sam");
}

fn set_deputy<G: TestGroups>(server: &TestServer<G>, by: &str, person: &str, deputy: &str) {
    wait(server.api.name_person(&caller(by), None)).unwrap();
    let [person, deputy] = [person, deputy].map(|who| Assigned::Person(format!("{who}@example.com")));
    let since = server.clock.now();
    let absence = Some(Absence { deputy, since, until: Some(since.plus(Span(3_600_000))) });
    server.catalog(CatalogCommand::SetDeputy { org: "demo".to_owned(), by: by.to_owned(), person, absence });
}

/// One round of both jobs, as by a new leader. Returns the number of approvals that are stuck then.
fn run_jobs<G: TestGroups>(server: &TestServer<G>) -> usize {
    let now = server.clock.now();
    for shard in server.groups.shards().groups() {
        wait(hand_over(&*server.groups, shard, now)).unwrap();
        let [catalog, state] = [GroupId::Catalog, shard].map(|group| wait(server.groups.state(group)).unwrap());
        let reviews = Reviewer::default().round(&catalog, &state, &BTreeMap::new(), now).unwrap();
        wait(server.groups.propose(shard, Command::Shard(ShardCommand::ReviewApprovals(reviews)))).unwrap().unwrap();
    }
    let stuck = wait(server.api.stuck_steps(&caller("olga"))).unwrap();
    stuck.iter().filter(|steps| steps.cause == "no_approver").map(|steps| steps.steps.len()).sum()
}

fn receivers(server: &TestServer, kind: &str) -> Vec<String> {
    let shards = Groups::shards(&*server.groups).groups();
    let notices = shards.flat_map(|shard| read::notices(&server.groups.store(shard), 0, 100).unwrap());
    notices.filter(|(_, notice)| notice.kind == kind).flat_map(|(_, it)| [it.groups, it.people].concat()).collect()
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let run = start(server, "fin", "mira");
    approve(server, "mira", &run);
    as_fin(server, &run, 1, |item| WriteAction::TakeItem { item });
    as_fin(server, &run, 2, |item| WriteAction::ReleaseItem { item });
    as_fin(server, &run, 3, |item| WriteAction::TakeItem { item });
    bind(server, true);
    approve(server, "mira", &start(server, "a1", "mira"));
    start(server, "sam", "kim");
    name_deputy(server);
    start(server, "mira", "lee");
    set_deputy(server, "olga", "lee", "olga");
    wait(server.api.name_person(&auditor("ida"), None)).unwrap();
    assert_eq!(run_jobs(server), 1);
}

fn auditor(who: &str) -> Caller {
    let mut caller = caller(who);
    caller.grant(Grant::Auditor);
    caller
}

#[test]
fn a_group_is_stuck_while_all_its_known_members_are_excluded() {
    let server = TestServer::new();
    let sign_in =
        |who| wait(server.api.remember_person(&Caller { groups: caller("fin").groups, ..caller(who) }, None)).unwrap();
    approve(&server, "fin", &start(&server, "mira", "fin"));
    bind(&server, true);
    assert_eq!(run_jobs(&server), 0, "nobody is known");
    sign_in("fin");
    sign_in("mira");
    assert_eq!([run_jobs(&server), run_jobs(&server)], [1, 1]);
    assert_eq!(receivers(&server, "no_approver"), ["hana@example.com"]);
    bind(&server, false);
    assert_eq!(run_jobs(&server), 0);
    bind(&server, true);
    assert_eq!(run_jobs(&server), 1);
    sign_in("lee");
    assert_eq!(run_jobs(&server), 0);
}

#[test]
fn a_taken_approval_returns_to_its_group_once_the_member_is_excluded() {
    let server = TestServer::new();
    wait(server.api.name_person(&caller("fin"), None)).unwrap();
    let run = start(&server, "mira", "fin");
    approve(&server, "fin", &run);
    as_fin(&server, &run, 1, |item| WriteAction::TakeItem { item });
    bind(&server, true);
    assert_eq!((run_jobs(&server), item(&server, &run, "assignedTo.group").as_str()), (0, "g_finance"));
}

#[test]
fn a_deputy_is_recognized_by_id_and_the_approval_is_stuck_until_the_absence_ends() {
    let server = TestServer::new();
    let run = start(&server, "assistant:sam", "kim");
    name_deputy(&server);
    assert_eq!([run_jobs(&server), run_jobs(&server)], [1, 1]);
    assert_eq!(receivers(&server, "deputy_excluded"), ["g_ops"]);
    server.advance(60);
    assert_eq!((run_jobs(&server), item(&server, &run, "assignedTo.person").as_str()), (0, "kim@example.com"));
}

#[test]
fn an_operator_gets_no_approval_through_a_deputy_whom_she_has_named() {
    // Kim's deputy is Sam, and his is Olga. These are the two people who name them.
    for (first, second, stuck) in [("kim", "sam", 0), ("olga", "sam", 1), ("kim", "olga", 1), ("otto", "otto", 0)] {
        let server = TestServer::new();
        let run = start(&server, "mira", "kim");
        let mut bindings = Bindings::default();
        bindings.rules.second_person = true;
        set_bindings(&server, bindings);
        set_deputy(&server, first, "kim", "sam");
        set_deputy(&server, second, "sam", "olga");
        assert_eq!([run_jobs(&server), run_jobs(&server)], [stuck; 2], "{first}, {second}");
        assert_eq!(receivers(&server, "no_approver").len(), stuck);
        if stuck == 0 {
            approve(&server, "olga", &run);
        }
    }
}

#[test]
fn the_approval_of_an_auditor_is_stuck_until_she_is_none() {
    let server = TestServer::new();
    let run = start(&server, "mira", "Kim");
    assert_eq!(run_jobs(&server), 0);
    wait(server.api.name_person(&auditor("kim"), None)).unwrap();
    assert_eq!([run_jobs(&server), run_jobs(&server)], [1, 1]);
    assert_eq!(receivers(&server, "no_approver"), ["g_ops"]);
    wait(server.api.name_person(&caller("kim"), None)).unwrap();
    assert_eq!(run_jobs(&server), 0);
    approve(&server, "kim", &run);
}

#[test]
fn an_auditor_counts_neither_as_a_member_nor_as_a_deputy() {
    let server = TestServer::new();
    approve(&server, "kim", &start(&server, "mira", "kim"));
    wait(server.api.name_person(&auditor("fin"), None)).unwrap();
    wait(server.api.remember_person(&auditor("fin"), None)).unwrap();
    assert_eq!(run_jobs(&server), 1);
    wait(server.api.remember_person(&Caller { groups: caller("fin").groups, ..caller("lee") }, None)).unwrap();
    start(&server, "sam", "kim");
    assert_eq!(run_jobs(&server), 0);
    set_deputy(&server, "kim", "kim", "fin");
    assert_eq!(run_jobs(&server), 1);
}

fn renamed(who: &str) -> Caller {
    Caller { person: Some(format!("{who}.berg@example.com")), ..caller(who) }
}

#[test]
fn work_follows_a_person_to_her_new_address() {
    let server = TestServer::new();
    let (assigned, taken) = (start(&server, "mira", "kim"), start(&server, "sam", "lee"));
    approve(&server, "lee", &taken);
    as_fin(&server, &taken, 1, |item| WriteAction::TakeItem { item });
    bind(&server, true);
    for (who, run) in [("kim", assigned), ("fin", taken)] {
        wait(server.api.name_person(&caller(who), None)).unwrap();
        assert_eq!(item(&server, &run, "assignedTo.person"), format!("{who}@example.com"));
        wait(server.api.name_person(&renamed(who), None)).unwrap();
        assert_eq!(Some(item(&server, &run, "assignedTo.person")), renamed(who).person);
    }
}

#[test]
fn work_stays_at_an_address_that_somebody_else_has_got() {
    let server = TestServer::new();
    let run = start(&server, "mira", "kim");
    let successor = Caller { id: "kim-2".to_owned(), ..caller("kim") };
    for person in [caller("kim"), successor, renamed("kim")] {
        wait(server.api.name_person(&person, None)).unwrap();
    }
    assert_eq!(item(&server, &run, "assignedTo.person"), "kim@example.com");
}
