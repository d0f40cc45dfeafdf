//! Who may not approve (FOUR-EYES), and taken work items.

mod second_person;

use agentprocess::time::{Span, Timestamp};
use agentprocess::{Assignee, DataPath, FieldType, Target};
use quorate_proto::bindings::{Exclusion, InstallRules, RunRules};
use quorate_proto::shard::{Decide, Decision, ShardCommand, WriteAction};
use quorate_proto::{
    Assigned, Caller, Code, Grant, InboxQuery, Outcome, PageSize, Reassign, RunId, StuckCause, StuckList, WorkItemId,
};
use quorate_statemachine::replay;
use quorate_statemachine::shard::{has_items, inbox, read, stuck, verify};
use quorate_statemachine::store::Read as _;

use crate::support::process::{approve, approve_to, finish, one, parallel, process, role, task, with_check};
use crate::support::{World, agent, approved, at, evaluation, good, person, refused, rejected, text};

/// `chain` and `fork` have two approvals of a group. In `typed`, the requester names the approver.
fn world_at(level: u32) -> World {
    let group = || role("reviewer");
    let end = || finish("done", "ok");
    let branch = |id| approve_to(id, group(), Target::Join, None);
    let manager = Assignee::Path(DataPath::Input("manager".to_owned()));
    let mut w = World::new(&[
        process("chain", &[], vec![approve("a", group(), 1, None), approve("b", group(), 2, Some(0)), end()]),
        process("fork", &[], vec![parallel("both", &[1, 2], 3), branch("a"), branch("b"), end()]),
        process("typed", &[("manager", FieldType::Person)], vec![approve("a", manager, 1, None), end()]),
        process("task", &[], vec![with_check(task("a", group(), one(1)), false), end()]),
    ]);
    replay::raise_shard(&mut w.store, level).unwrap();
    w
}

/// `a` excludes the requester, and `b` the approver of `a`.
fn bind(w: &mut World, process: &str, is_strict: bool) {
    let mut rules = RunRules::default();
    if is_strict {
        rules.four_eyes.insert("a".to_owned(), Exclusion { requester: true, ..Exclusion::default() });
        rules.four_eyes.insert("b".to_owned(), Exclusion { requester: false, approvers_of: ["a".to_owned()].into() });
    }
    install(w, process, rules);
}

fn install(w: &mut World, process: &str, rules: RunRules) {
    let install = InstallRules { org: "o".to_owned(), process: process.to_owned(), number: w.next_number(), rules };
    w.apply(ShardCommand::InstallRules(Box::new(install))).unwrap();
}

fn strict(process: &str) -> World {
    let mut w = world_at(3);
    bind(&mut w, process, true);
    w
}

fn member(name: &str) -> Caller {
    person(name, &["g_rev"])
}

fn olga() -> Caller {
    person("olga", &["g_ops"])
}

fn address(name: &str) -> Assigned {
    Assigned::Person(format!("{name}@example.com"))
}

fn first(run: RunId) -> WorkItemId {
    WorkItemId { run, number: 1 }
}

fn ask(w: &mut World, requester: &Caller, manager: &str) -> RunId {
    w.start(requester, "typed", &format!(r#"{{"manager":"{manager}@example.com"}}"#)).unwrap()
}

fn reassign(w: &mut World, by: &Caller, item: WorkItemId, to: Assigned) -> Outcome {
    w.write(by, WriteAction::Reassign(Box::new(Reassign { item, to, reason: "r".to_owned(), announced: 1 })))
}

fn hand_over(w: &mut World, person: &str, deputy: Assigned) {
    w.apply(ShardCommand::HandOver { org: "o".to_owned(), person: address(person), deputy }).unwrap();
}

fn assignee(w: &mut World, run: RunId) -> String {
    let item = w.item(run, "a");
    at(&item, "assignedTo").as_object().unwrap().iter().next().unwrap().1.as_str().unwrap().to_owned()
}

/// The number of items in `get_work`, the inbox and its counts.
#[track_caller]
fn waiting(w: &World, caller: &Caller) -> usize {
    let query = InboxQuery { caller: caller.clone(), search: String::new(), seen: Timestamp(0), limit: 100 };
    let inbox = inbox::inbox(&w.store, &w.machine.definitions, &query).unwrap();
    let count = w.work_of(caller, None).len();
    assert_eq!((inbox.items.len(), inbox.open, inbox.new), (count, count as u64, count as u64));
    count
}

#[track_caller]
fn assert_excluded(w: &mut World, caller: &Caller, run: RunId, step: &str) {
    for decision in [approved(), rejected("No."), Decision::Failed { note: "No.".to_owned() }] {
        assert_eq!(refused(w.decide(caller, run, step, decision)).0, Code::Forbidden, "{caller:?}");
    }
    assert_eq!(waiting(w, caller), 0, "{caller:?}");
}

fn stuck_count(w: &World) -> usize {
    let list = StuckList::Cause(StuckCause::NoApprover);
    stuck::stuck_page(&w.store, &w.machine.definitions, ("o", &list), (None, 1000), w.at).unwrap().rows.len()
}

#[test]
fn people_are_excluded_by_id_and_by_address_and_nothing_outlasts_the_run() {
    let mut w = strict("chain");
    let run = w.start(&member("sam"), "chain", "{}").unwrap();
    for (name, step, next) in [("sam", "a", "kim"), ("kim", "b", "sam")] {
        let other_account = Caller { id: "u7".to_owned(), ..member(&name.to_uppercase()) };
        for caller in [person(name, &["g_rev", "g_ops"]), Caller { person: None, ..member(name) }, other_account] {
            assert_excluded(&mut w, &caller, run, step);
        }
        assert_eq!(waiting(&w, &member(next)), 1);
        w.decide(&member(next), run, step, approved()).unwrap();
    }
    verify::verify(&w.store).unwrap();
    bind(&mut w, "chain", false);
    w.apply(ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) }).unwrap();
    assert_eq!(w.store.scan(vec![0x28]..vec![0x2b], false, 9).unwrap().len(), 0);
}

#[test]
fn a_run_of_an_assistant_excludes_its_person_even_if_the_rule_comes_later() {
    let acting_for = |name| {
        let mut caller = agent("bot");
        caller.grant(Grant::ActsFor(name));
        caller
    };
    for assistant in [acting_for("sam"), acting_for("sam@example.com"), agent("assistant:sam")] {
        let mut w = world_at(3);
        let run = w.start(&assistant, "chain", "{}").unwrap();
        assert_eq!(waiting(&w, &member("sam")), 1);
        bind(&mut w, "chain", true);
        assert_excluded(&mut w, &member("sam"), run, "a");
        bind(&mut w, "chain", false);
        w.decide(&member("sam"), run, "a", approved()).unwrap();
        bind(&mut w, "chain", true);
        assert_excluded(&mut w, &member("sam"), run, "b");
    }
}

#[test]
fn parallel_approvals_need_two_people_in_either_order() {
    for (one, other) in [("a", "b"), ("b", "a")] {
        let mut w = strict("fork");
        let run = w.start(&agent("a1"), "fork", "{}").unwrap();
        assert_eq!(waiting(&w, &member("kim")), 2);
        w.decide(&member("kim"), run, one, approved()).unwrap();
        assert_excluded(&mut w, &member("kim"), run, other);
        w.decide(&member("lee"), run, other, approved()).unwrap();
    }
}

#[test]
fn after_rework_the_new_approval_counts() {
    let mut w = strict("chain");
    let run = w.start(&member("sam"), "chain", "{}").unwrap();
    w.decide(&member("kim"), run, "a", approved()).unwrap();
    w.decide(&member("lee"), run, "b", rejected("Again.")).unwrap();
    assert_excluded(&mut w, &member("sam"), run, "a");
    w.decide(&member("lee"), run, "a", approved()).unwrap();
    assert_excluded(&mut w, &member("lee"), run, "b");
    w.decide(&member("kim"), run, "b", approved()).unwrap();
}

#[test]
fn neither_a_typed_manager_nor_a_reassignment_gets_around_the_rule() {
    let (mut w, sam) = (strict("typed"), member("sam"));
    let run = ask(&mut w, &sam, "SAM");
    assert_excluded(&mut w, &sam, run, "a");
    assert_eq!(refused(reassign(&mut w, &sam, first(run), address("friend"))).0, Code::Forbidden);
    reassign(&mut w, &olga(), first(run), Assigned::Group("g_rev".to_owned())).unwrap();
    assert_excluded(&mut w, &sam, run, "a");
    assert_eq!(refused(w.write(&sam, WriteAction::TakeItem { item: first(run) })).0, Code::Forbidden);
    for to in [address("Sam"), Assigned::Identity("sam".to_owned())] {
        assert_eq!(refused(reassign(&mut w, &olga(), first(run), to)).1, ["excluded"]);
    }
}

#[test]
fn pages_of_work_are_full_between_excluded_items() {
    let (mut w, sam) = (strict("chain"), member("sam"));
    let runs =
        ["sam", "sam", "sam", "kim", "sam", "sam", "kim", "sam"].map(|by| w.start(&member(by), "chain", "{}").unwrap());
    let (size, mut after) = (PageSize { items: 1, bytes: u64::MAX }, None);
    for expected in [runs[3], runs[6]] {
        let page = read::work_page(&w.store, &w.machine.definitions, &sam, None, after.as_ref(), size, w.at).unwrap();
        assert_eq!(page.rows[0].0.run, expected);
        after = page.more;
    }
    assert_eq!(after, None);
}

#[test]
fn without_bindings_a_deputy_gets_all_but_the_own_requests() {
    let mut w = world_at(3);
    let own: Vec<_> = (0..201).map(|_| ask(&mut w, &member("sam"), "kim")).collect();
    let other = ask(&mut w, &member("lee"), "kim");
    for _ in 0..3 {
        hand_over(&mut w, "kim", address("sam"));
    }
    assert!(!has_items(&w.store, "o", &address("kim"), &address("sam")).unwrap());
    assert_eq!([own[0], other].map(|run| assignee(&mut w, run)), ["kim@example.com", "sam@example.com"]);
    let notices = read::notices(&w.store, 0, 1000).unwrap();
    let told = notices.iter().filter(|(_, notice)| notice.kind == "deputy_excluded" && notice.groups == ["g_ops"]);
    assert_eq!((told.count(), stuck_count(&w)), (201, 201));
    w.decide(&member("kim"), own[0], "a", approved()).unwrap();
    hand_over(&mut w, "kim", address("lee"));
    assert_eq!((assignee(&mut w, own[200]).as_str(), stuck_count(&w)), ("lee@example.com", 0));
}

#[test]
fn feature_level_2_hands_over_as_released() {
    let mut w = world_at(2);
    let run = ask(&mut w, &member("sam"), "kim");
    hand_over(&mut w, "kim", address("sam"));
    w.decide(&member("sam"), run, "a", approved()).unwrap();
}

#[test]
fn a_deputy_group_approves_without_the_requester_until_somebody_reassigns() {
    let (mut w, sam) = (world_at(3), member("sam"));
    let run = ask(&mut w, &sam, "kim");
    hand_over(&mut w, "kim", Assigned::Group("g_rev".to_owned()));
    assert_excluded(&mut w, &sam, run, "a");
    w.write(&member("lee"), WriteAction::TakeItem { item: first(run) }).unwrap();
    w.write(&member("lee"), WriteAction::ReleaseItem { item: first(run) }).unwrap();
    assert_excluded(&mut w, &sam, run, "a");
    reassign(&mut w, &olga(), first(run), address("sam")).unwrap();
    w.decide(&sam, run, "a", approved()).unwrap();
}

#[test]
fn a_taken_item_is_for_one_member_and_never_leaves_the_group() {
    let (mut w, kim, lee) = (world_at(3), member("kim"), member("lee"));
    let run = w.start(&agent("a1"), "chain", "{}").unwrap();
    let (take, release) =
        (|| WriteAction::TakeItem { item: first(run) }, || WriteAction::ReleaseItem { item: first(run) });
    assert_eq!(refused(w.write(&olga(), take())).0, Code::Forbidden);
    assert_eq!(refused(w.write(&kim, release())).1, ["not_taken"]);
    w.write(&kim, take()).unwrap();
    assert_excluded(&mut w, &lee, run, "a");
    assert_eq!(refused(w.write(&lee, take())).1, ["already_assigned"]);
    assert_eq!(refused(w.write(&lee, release())).0, Code::Forbidden);
    assert_eq!(refused(reassign(&mut w, &kim, first(run), address("friend"))).0, Code::Forbidden);
    assert_eq!(refused(w.decide(&person("kim", &[]), run, "a", approved())).0, Code::Forbidden);
    hand_over(&mut w, "kim", address("friend"));
    assert_eq!(assignee(&mut w, run), "g_rev");
    w.write(&kim, take()).unwrap();
    w.write(&olga(), release()).unwrap();
    w.write(&lee, take()).unwrap();
    w.decide(&lee, run, "a", approved()).unwrap();
    assert_eq!(w.store.scan(vec![0x28]..vec![0x2b], false, 9).unwrap().len(), 0);
}

#[test]
fn a_taken_task_that_returns_from_its_check_can_still_be_released() {
    let (mut w, kim) = (world_at(3), member("kim"));
    let run = w.start(&agent("a1"), "task", "{}").unwrap();
    w.write(&kim, WriteAction::TakeItem { item: first(run) }).unwrap();
    let (work_item, snapshot) = (first(run).to_string(), text(&w.item(run, "a"), "snapshot"));
    let decide = Decide { run, work_item, snapshot, decision: Decision::Completed(good()) };
    let mut command = w.write_command(&kim, "unsure", WriteAction::Decide(Box::new(decide)));
    w.apply(command.clone()).unwrap();
    if let ShardCommand::Write { write, .. } = &mut command {
        write.evaluation = Some(evaluation("0.7"));
    }
    w.apply(command).unwrap();
    w.write(&olga(), WriteAction::TakeItem { item: WorkItemId { run, number: 2 } }).unwrap();
    w.decide(&olga(), run, "a", Decision::Returned { note: "Again.".to_owned() }).unwrap();
    w.write(&kim, WriteAction::ReleaseItem { item: WorkItemId { run, number: 3 } }).unwrap();
    assert_eq!(assignee(&mut w, run), "g_rev");
}
