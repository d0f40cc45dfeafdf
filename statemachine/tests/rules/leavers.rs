//! People change their address, leave, and are replaced. So do keys (ACCESS).

use agentprocess::Assignee;
use quorate_proto::bindings::Principal;
use quorate_proto::controls::Gates;
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{Assigned, Caller, Code, Grant, Query, QueryAnswer, Reassign, RunId, RunSearch, WorkItemId};
use quorate_statemachine::shard::access::may_read;
use quorate_statemachine::shard::{query, read, verify};

use crate::gates::{bind, world};
use crate::support::process::{self, approve, finish, minutes, one, process, role};
use crate::support::{World, agent, approved, person, refused};

/// A restricted run of Mira, who approves it first. Hana owns the process.
fn with_run() -> (World, RunId) {
    let steps = vec![
        approve("own", Assignee::Initiator, 1, None),
        approve("lead", role("reviewer"), 2, None),
        process::agent("book", one(3)),
        finish("done", "done"),
    ];
    let mut w = world(&process("p", &[], steps), Gates::new());
    bind(&mut w, |rules| {
        rules.access.readers = Some([].into());
        rules.access.owners.insert(Principal::Person("hana@example.com".to_owned()));
        rules.access.agents.insert("*".to_owned(), [Principal::Agent("key:bot".to_owned())].into());
    });
    let run = w.start(&person("mira", &[]), "p", "{}").unwrap();
    (w, run)
}

/// Whether the caller can open the run. Lists must agree.
#[track_caller]
fn reads(w: &World, reader: &Caller, run: RunId) -> bool {
    let search = Query::Search { org: "o".to_owned(), search: RunSearch::default(), after: None, limit: 9 };
    let asked = Query::ForReader { reader: Box::new(reader.clone()), query: Box::new(search) };
    let Ok(QueryAnswer::Runs(page)) = query::answer(&w.store, &w.machine.definitions, w.at, &asked) else { panic!() };
    let may_open = may_read(&w.store, reader, run).unwrap();
    assert_eq!(page.rows.len(), usize::from(may_open));
    may_open
}

fn renamed(caller: Caller) -> Caller {
    Caller { person: Some("married@example.com".to_owned()), ..caller }
}

#[test]
fn the_next_holder_of_an_address_gets_nothing_of_the_requester() {
    let (mut w, run) = with_run();
    let next = Caller { id: "u9".to_owned(), ..person("mira", &[]) };
    assert!(!reads(&w, &next, run));
    assert_eq!(w.work_of(&next, None).len(), 0);
    assert_eq!(refused(w.decide(&next, run, "own", approved())).0, Code::NotFound);
    bind(&mut w, |rules| rules.controls.protected = true);
    assert_eq!(refused(w.decide(&next, run, "own", approved())).0, Code::Forbidden);
    w.decide(&renamed(person("mira", &[])), run, "own", approved()).unwrap();
}

#[test]
fn a_member_keeps_a_taken_item_when_her_address_changes() {
    let (mut w, run) = with_run();
    w.decide(&person("mira", &[]), run, "own", approved()).unwrap();
    let (kim, item) = (person("kim", &["g_rev"]), WorkItemId { run, number: 2 });
    w.write(&kim, WriteAction::TakeItem { item }).unwrap();
    w.write(&renamed(kim.clone()), WriteAction::ReleaseItem { item }).unwrap();
    w.write(&kim, WriteAction::TakeItem { item }).unwrap();
    let next = Caller { id: "u9".to_owned(), ..kim.clone() };
    assert_eq!(refused(w.decide(&next, run, "lead", approved())).0, Code::Forbidden);
    w.decide(&renamed(kim), run, "lead", approved()).unwrap();
}

#[test]
fn only_an_owner_shows_a_restricted_run_to_a_group_and_can_undo_that() {
    let (mut w, run) = with_run();
    let (hana, clerk, staff) =
        (person("hana", &[]), person("sam", &["g_staff"]), Assigned::Group("g_staff".to_owned()));
    let pass = |to: &Assigned| {
        let item = WorkItemId { run, number: 1 };
        WriteAction::Reassign(Box::new(Reassign { item, to: to.clone(), reason: "r".to_owned(), announced: 1 }))
    };
    let mira = Assigned::Person("mira@example.com".to_owned());
    assert_eq!(refused(w.write(&person("mira", &[]), pass(&staff))).0, Code::Forbidden);
    w.apply(ShardCommand::HandOver { org: "o".to_owned(), person: mira.clone(), deputy: staff.clone() }).unwrap();
    assert!(!reads(&w, &clerk, run));

    let reader = Box::new(Principal::Group("g_staff".to_owned()));
    let remove = WriteAction::RemoveReader { run, reader, reason: "A mistake.".to_owned() };
    w.write(&hana, pass(&staff)).unwrap();
    assert_eq!(refused(w.write(&hana, remove.clone())).1, ["has_work"]);
    w.write(&hana, pass(&mira)).unwrap();
    assert!(reads(&w, &clerk, run));
    assert_eq!(refused(w.write(&clerk, remove.clone())).0, Code::Forbidden);
    w.write(&hana, remove.clone()).unwrap();
    assert!(!reads(&w, &clerk, run));
    assert_eq!(refused(w.write(&hana, remove)).1, ["no_participant"]);
    verify::verify(&w.store).unwrap();
}

#[test]
fn a_new_key_with_an_old_name_reads_no_run_of_another_process() {
    let (mut w, run) = with_run();
    w.decide(&person("mira", &[]), run, "own", approved()).unwrap();
    w.decide(&person("kim", &["g_rev"]), run, "lead", approved()).unwrap();
    w.work(&agent("key:bot"), run, "book");
    for (process, may_read) in [("p", true), ("q", false)] {
        let mut key = Caller { processes: Some([process.to_owned()].into()), ..agent("key:bot") };
        key.grant(Grant::Key);
        assert_eq!(reads(&w, &key, run), may_read);
    }
}

#[test]
fn owners_are_told_of_overdue_steps_and_of_requests_to_stop() {
    let (mut w, run) = with_run();
    w.write(&person("mira", &[]), WriteAction::RequestStop { run, reason: "Twice.".to_owned() }).unwrap();
    w.advance(minutes(61));
    w.tick();
    let mut notices = read::notices(&w.store, 0, 99).unwrap();
    notices.retain(|(_, notice)| notice.people.iter().any(|person| person == "hana@example.com"));
    let kinds: Vec<_> = notices.iter().map(|(_, notice)| notice.kind.as_str()).collect();
    assert_eq!(kinds, ["stop_requested", "step_overdue"]);
}
