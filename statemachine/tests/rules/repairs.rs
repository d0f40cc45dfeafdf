//! Reassignment (ITEM-REASSIGN), deputies, and what the requester of a run can do and is told.

use agentprocess::Assignee;
use agentprocess::time::Span;
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{
    Assigned, AuditKey, Caller, Code, Outcome, Reassign, RunId, StuckCause, StuckList, WorkFilter, WorkItemId, WorkKey,
};
use quorate_statemachine::replay;
use quorate_statemachine::shard::backlog::Backlogs;
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::shard::{audit, read, stuck};
use quorate_statemachine::store::Read as _;

use crate::support::process::{approve, finish, process, role};
use crate::support::{World, approved, at, person, refused, text};

const DAY: Span = Span(24 * 3_600_000);

/// In `p` a group approves within an hour. In `own`, the initiator approves twice, without a due time.
fn world() -> World {
    let by_group = vec![approve("r", role("reviewer"), 1, None), finish("done", "ok")];
    let own = |id, next| {
        let mut step = approve(id, Assignee::Initiator, next, None);
        if let agentprocess::StepKind::Approve { due, .. } = &mut step.kind {
            *due = None;
        }
        step
    };
    let mut w = World::new(&[
        process("p", &[], by_group),
        process("own", &[], vec![own("r", 1), own("s", 2), finish("done", "ok")]),
    ]);
    replay::raise_shard(&mut w.store, 2).unwrap();
    w
}

fn named(name: &str) -> Caller {
    let groups: &[&str] = match name {
        "olga" => &["g_ops"],
        "rita" => &["g_rev"],
        _ => &[],
    };
    person(name, groups)
}

fn address(name: &str) -> Assigned {
    Assigned::Person(format!("{name}@example.com"))
}

fn reassign(w: &mut World, by: &str, run: RunId, to: &str, announced: u32) -> Outcome {
    let change =
        Reassign { item: WorkItemId { run, number: 1 }, to: address(to), reason: "Left.".to_owned(), announced };
    w.write(&named(by), WriteAction::Reassign(Box::new(change)))
}

/// The kind and the receivers of each notice.
fn told(w: &World) -> Vec<String> {
    let notices = read::notices(&w.store, 0, 1000).unwrap().into_iter();
    notices
        .map(|(_, notice)| format!("{} {}", notice.kind, [notice.groups, notice.people].concat().join(" ")))
        .collect()
}

/// The runs of all pages of a list, two on each.
fn listed(w: &World, list: &StuckList) -> Vec<RunId> {
    let (mut runs, mut after) = (Vec::new(), None::<WorkKey>);
    loop {
        let page = stuck::stuck_page(&w.store, &w.machine.definitions, ("o", list), (after.as_ref(), 2), w.at).unwrap();
        runs.extend(page.rows.iter().map(|(place, _)| place.run));
        after = page.more;
        if after.is_none() {
            return runs;
        }
    }
}

#[test]
fn only_the_new_assignee_decides_and_nothing_else_changes() {
    let mut w = world();
    let run = w.start(&named("mira"), "p", "{}").unwrap();
    let before = w.item(run, "r");
    w.advance(Span(1000));
    reassign(&mut w, "olga", run, "sam", 1).unwrap();
    let after = w.item(run, "r");
    assert_eq!(text(at(&after, "assignedTo"), "person"), "sam@example.com");
    for field in ["id", "snapshot", "due"] {
        assert_eq!(text(&after, field), text(&before, field));
    }
    assert_eq!((w.work_of(&named("rita"), None).len(), w.work_of(&named("sam"), None).len()), (0, 1));
    assert_eq!(told(&w), ["work_opened g_rev", "work_opened sam@example.com"]);
    assert_eq!(refused(w.decide(&named("rita"), run, "r", approved())).0, Code::Forbidden);
    w.decide(&named("sam"), run, "r", approved()).unwrap();
    assert_eq!(refused(reassign(&mut w, "olga", run, "kim", 1)).1, ["run_ended"]);
    verify(&w.store).unwrap();
}

#[test]
fn people_reassign_their_own_items_but_not_those_of_their_group() {
    let mut w = world();
    let run = w.start(&named("mira"), "p", "{}").unwrap();
    assert_eq!(refused(reassign(&mut w, "rita", run, "sam", 0)).0, Code::Forbidden);
    reassign(&mut w, "olga", run, "sam", 0).unwrap();
    assert_eq!(refused(reassign(&mut w, "olga", run, "SAM", 0)).1, ["already_assigned"]);
    assert_eq!(refused(reassign(&mut w, "kim", run, "kim", 0)).0, Code::Forbidden);
    reassign(&mut w, "sam", run, "kim", 7).unwrap();
    assert_eq!(told(&w), ["work_opened g_rev", "work_reassigned kim@example.com"]);
}

#[test]
fn a_deputy_gets_later_steps_and_deletion_leaves_no_entry() {
    let mut w = world();
    let run = w.start(&named("mira"), "own", "{}").unwrap();
    for step in ["r", "s"] {
        w.advance(Span(1000));
        w.apply(ShardCommand::HandOver { org: "o".to_owned(), person: address("Mira"), deputy: address("sam") })
            .unwrap();
        assert_eq!(refused(w.decide(&named("mira"), run, step, approved())).0, Code::Forbidden);
        w.advance(Span(1000));
        w.decide(&named("sam"), run, step, approved()).unwrap();
    }
    let log = audit::log_page(&w.store, &w.machine.definitions, "o", AuditKey::default(), 10).unwrap();
    let acts: Vec<_> = log.rows.into_iter().map(|(_, entry)| text(&entry.into(), "what")).collect();
    assert_eq!(acts, ["started", "reassigned", "approved", "reassigned", "approved"]);
    w.apply(ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) }).unwrap();
    assert_eq!(w.store.scan(vec![0x41]..vec![0x42], false, 10).unwrap().len(), 0);
}

#[test]
fn work_is_found_by_assignee_role_version_and_age() {
    let mut w = world();
    let old = ["mira", "kim", "mira", "mira", "mira"].map(|who| w.start(&named(who), "own", "{}").unwrap());
    let (of_group, since) = (w.start(&named("mira"), "p", "{}").unwrap(), w.at);
    w.advance(DAY);
    let young = w.start(&named("kim"), "own", "{}").unwrap();
    assert_eq!(listed(&w, &StuckList::Undecided { since }), old);
    let find = |assigned: &[Assigned], version, role: Option<&str>| {
        let filter = WorkFilter { assigned: assigned.to_vec(), process: None, version, role: role.map(str::to_owned) };
        listed(&w, &StuckList::Assigned(filter))
    };
    let both = [address("KIM"), Assigned::Group("g_rev".to_owned())];
    assert_eq!(find(&both, Some(1), None), [old[1], of_group, young]);
    assert_eq!(find(&both, None, Some("reviewer")), [of_group]);
    assert_eq!(find(&both, Some(2), None).len(), 0);
}

#[test]
fn the_requester_asks_to_stop_and_is_told_the_answer() {
    let mut w = world();
    let run = w.start(&named("mira"), "p", "{}").unwrap();
    let (request, decline) = (
        WriteAction::RequestStop { run, reason: "Twice.".to_owned() },
        WriteAction::DeclineStop { run, reason: "No.".to_owned() },
    );
    let asked = |w: &World| listed(w, &StuckList::Cause(StuckCause::StopRequested));
    assert_eq!(refused(w.write(&named("rita"), request.clone())).0, Code::Forbidden);
    assert_eq!(refused(w.write(&named("olga"), decline.clone())).1, ["no_stop_request"]);
    w.write(&named("mira"), request.clone()).unwrap();
    assert_eq!(refused(w.write(&named("mira"), request.clone())).1, ["stop_requested"]);
    assert_eq!(refused(w.write(&named("mira"), decline.clone())).0, Code::Forbidden);
    assert_eq!(asked(&w), [run]);
    let mut backlogs = Backlogs::default();
    backlogs.add_shard(&w.store).unwrap();
    assert_eq!(backlogs.by_process[&("o".to_owned(), "p".to_owned())].stuck, [0, 0, 0, 1, 0, 0, 0, 0]);
    w.write(&named("olga"), decline).unwrap();
    assert_eq!(asked(&w).len(), 0);
    w.write(&named("mira"), request).unwrap();
    w.write(&named("olga"), WriteAction::Cancel { run, reason: "As asked.".to_owned() }).unwrap();
    assert_eq!(asked(&w).len(), 0);
    let expected = [
        "stop_requested g_ops",
        "stop_declined mira@example.com",
        "stop_requested g_ops",
        "run_ended mira@example.com",
    ];
    assert_eq!(told(&w)[1..], expected);
}

#[test]
fn nobody_is_told_of_an_end_that_they_caused_or_at_feature_level_1() {
    let steps = vec![approve("r", role("reviewer"), 1, None), finish("done", "ok")];
    for (mut w, starter) in [(World::new(&[process("p", &[], steps)]), "mira"), (world(), "rita")] {
        let run = w.start(&named(starter), "p", "{}").unwrap();
        w.decide(&named("rita"), run, "r", approved()).unwrap();
        assert_eq!(told(&w), ["work_opened g_rev"]);
    }
}

#[test]
fn a_request_to_stop_ends_with_its_run_in_a_shard_that_lacks_the_level() {
    let mut w = World::new(&[process("p", &[], vec![approve("r", role("reviewer"), 1, None), finish("done", "ok")])]);
    let run = w.start(&named("mira"), "p", "{}").unwrap();
    w.write(&named("mira"), WriteAction::RequestStop { run, reason: "Twice.".to_owned() }).unwrap();
    w.decide(&named("rita"), run, "r", approved()).unwrap();
    assert_eq!(listed(&w, &StuckList::Cause(StuckCause::StopRequested)).len(), 0);
}
