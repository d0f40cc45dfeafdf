//! What people are told about their work, and how often.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::shard::{Decision, LastMessage, NoticeReceiver, Notification, ShardCommand, WriteAction};
use quorate_proto::{RemindedRun, ReminderRefusal, Reply, RunId};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::read;
use quorate_statemachine::shard::reminders::{NOTICES_PER_ITEM_MAX, OPERATOR_REMINDERS_MAX, schedule};
use quorate_statemachine::store::Read as _;

use crate::support::process::{agent, approve, finish, one, process, role, task, with_due};
use crate::support::{World, at, person, rejected};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// The notices of a run so far: kind, step, groups and people.
fn notices(world: &World, run: RunId) -> Vec<Notification> {
    let all = read::notices(&world.store, 0, 1000).unwrap().into_iter().map(|(_, notice)| notice);
    all.filter(|notice| notice.run == run).collect()
}

fn kinds(notices: &[Notification]) -> Vec<(&str, String)> {
    notices
        .iter()
        .map(|notice| (notice.kind.as_str(), [&notice.groups[..], &notice.people].concat().join(" ")))
        .collect()
}

fn item(notice: &Notification) -> Option<&str> {
    notice.details.as_object().unwrap().get("item").and_then(Value::as_str)
}

/// Lets time pass, an hour at a time.
fn pass(world: &mut World, time: u64) {
    for _ in 0..time / HOUR {
        world.advance(Span(HOUR));
        world.tick();
    }
}

fn reminder_rows(world: &World) -> usize {
    world.store.scan(vec![0x51]..vec![0x53], false, 1000).unwrap().len()
}

/// A person has to do step `r`.
fn review(due: Option<u64>) -> World {
    let mut step = task("r", role("reviewer"), one(1));
    if let Some(due) = due {
        step = with_due(step, Span(due));
    }
    World::new(&[process("p", &[], vec![step, finish("done", "ok")])])
}

#[test]
fn reminders_follow_a_schedule() {
    // Times in hours after the item was opened.
    let cases = [
        (None, &[(24, false), (72, false), (168, true), (336, true)][..]),
        (Some(8), &[(6, false), (32, true), (176, true)]),
        (Some(48), &[(36, false), (72, true), (216, true)]),
        (Some(240), &[(216, false), (264, true), (408, true)]),
        // Escalated after it was due.
        (Some(-5), &[(24, true), (168, true)]),
        (Some(0), &[(24, true), (168, true)]),
    ];
    let hour = i64::try_from(HOUR).unwrap();
    for (due, expected) in cases {
        let reminders = schedule(Timestamp(0), due.map(|due| Timestamp(due * hour)));
        let found: Vec<_> = reminders.iter().map(|r| (r.at.0 / hour, r.to_operators)).collect();
        assert_eq!(found, expected, "due after {due:?} hours");
        // The others are the new item itself, and that it is overdue.
        assert!(reminders.len() + 1 + usize::from(due.is_some()) <= NOTICES_PER_ITEM_MAX);
    }
}

#[test]
fn nobody_gets_more_than_the_stated_number_of_notices() {
    for due in [None, Some(MINUTE), Some(8 * HOUR), Some(30 * DAY)] {
        let mut w = review(due);
        let run = w.start(&crate::support::agent("a1"), "p", "{}").unwrap();
        pass(&mut w, 60 * DAY);
        let found = notices(&w, run);
        assert_eq!(found.len(), NOTICES_PER_ITEM_MAX, "{due:?}: {:?}", kinds(&found));
        assert_eq!(reminder_rows(&w), 0, "nothing is planned any more");
        let mut told: BTreeMap<&str, usize> = BTreeMap::new();
        found.iter().flat_map(|notice| &notice.groups).for_each(|group| *told.entry(group).or_default() += 1);
        assert_eq!(told["g_rev"], NOTICES_PER_ITEM_MAX);
        assert!(told["g_ops"] >= 2, "the operators are told if nobody decides");
    }
}

#[test]
fn a_decision_ends_the_reminders() {
    let mut w = review(Some(8 * HOUR));
    let run = w.start(&crate::support::agent("a1"), "p", "{}").unwrap();
    assert_eq!(kinds(&notices(&w, run)), [("work_opened", "g_rev".to_owned())]);
    pass(&mut w, 8 * HOUR);
    let expected = [("work_opened", "g_rev"), ("work_reminder", "g_rev"), ("step_overdue", "g_rev g_ops")];
    let found = notices(&w, run);
    assert_eq!(kinds(&found), expected.map(|(kind, to)| (kind, to.to_owned())));
    assert!(found.iter().all(|notice| item(notice) == item(&found[0]) && item(notice).is_some()));
    w.decide(&person("rita", &["g_rev"]), run, "r", Decision::Completed(crate::support::good())).unwrap();
    assert_eq!(reminder_rows(&w), 0);
    pass(&mut w, 30 * DAY);
    assert_eq!(notices(&w, run).len(), 3);
}

#[test]
fn returned_and_repeated_work_is_announced_again() {
    let steps =
        vec![task("t", role("finance"), one(1)), approve("r", role("reviewer"), 2, Some(0)), finish("done", "ok")];
    let mut w = World::new(&[process("p", &[], steps)]);
    let run = w.start(&crate::support::agent("a1"), "p", "{}").unwrap();
    let (fin, rita) = (person("fin", &["g_fin"]), person("rita", &["g_rev"]));
    w.decide(&fin, run, "t", Decision::Completed(crate::support::good())).unwrap();
    w.decide(&rita, run, "r", rejected("Again.")).unwrap();
    let told: Vec<_> = notices(&w, run).iter().map(|notice| notice.step.clone()).collect();
    assert_eq!(told, ["t", "r", "t"]);
}

#[test]
fn test_runs_and_work_for_agents_tell_nobody() {
    let mut w = review(Some(HOUR));
    let run = w.new_run();
    let inputs = crate::support::process::object("{}");
    let action = WriteAction::StartRun { run, process: "p".to_owned(), version: 1, inputs, test: true };
    w.write(&crate::support::agent("a1"), action).unwrap();
    pass(&mut w, 60 * DAY);
    assert_eq!((notices(&w, run).len(), reminder_rows(&w)), (0, 0));

    let mut w = World::new(&[process("p", &[], vec![agent("a", one(1)), finish("done", "ok")])]);
    let run = w.start(&crate::support::agent("a1"), "p", "{}").unwrap();
    pass(&mut w, 60 * DAY);
    assert_eq!(notices(&w, run).len(), 0);
}

fn remind(world: &mut World, runs: &[RunId], dry_run: bool) -> Vec<RemindedRun> {
    let command = ShardCommand::Remind { org: "o".to_owned(), by: "olga".to_owned(), runs: runs.to_vec(), dry_run };
    let Reply::Reminded(reminded) = world.apply(command).unwrap() else { panic!("no reminders") };
    reminded
}

#[test]
fn operators_remind_people_once_a_day_and_three_times() {
    let mut w = review(None);
    let run = w.start(&crate::support::agent("a1"), "p", "{}").unwrap();
    let reminded = |items: &[u32], refused| vec![RemindedRun { run, items: items.to_vec(), refused }];
    assert_eq!(remind(&mut w, &[run], true), reminded(&[1], None));
    assert_eq!(notices(&w, run).len(), 1, "a dry run changes nothing");
    for _ in 0..OPERATOR_REMINDERS_MAX {
        assert_eq!(remind(&mut w, &[run], false), reminded(&[1], None));
        assert_eq!(remind(&mut w, &[run], false), reminded(&[1], None), "a repeated call has the same answer");
        w.advance(Span(DAY));
    }
    assert_eq!(remind(&mut w, &[run], false), reminded(&[], Some(ReminderRefusal::TooOften)));
    let found = notices(&w, run);
    assert_eq!(found.len(), 1 + usize::try_from(OPERATOR_REMINDERS_MAX).unwrap());
    assert_eq!(at(&found[1].details, "by").as_str(), Some("olga"));

    w.decide(&person("rita", &["g_rev"]), run, "r", Decision::Completed(crate::support::good())).unwrap();
    assert_eq!(reminder_rows(&w), 0);
    assert_eq!(remind(&mut w, &[run], false), reminded(&[], Some(ReminderRefusal::NoOpenItem)));
    let unknown = w.new_run();
    assert_eq!(remind(&mut w, &[unknown], false)[0].refused, Some(ReminderRefusal::NoSuchRun));
}

#[test]
fn notices_stay_until_their_receivers_know_them() {
    let mut w = review(None);
    w.start(&crate::support::agent("a1"), "p", "{}").unwrap();
    let sequence = read::notices(&w.store, 0, 10).unwrap()[0].0;
    let receiver = NoticeReceiver { org: "o".to_owned(), address: "rita@example.com".to_owned() };
    let message = LastMessage { from: 0, until: sequence + 1, at: w.at, is_sent: false };
    let command =
        |message, delivered| ShardCommand::RecordMessages { messages: vec![(receiver.clone(), message)], delivered };
    w.apply(command(Some(message), vec![])).unwrap();
    assert_eq!(read::last_messages(&w.store).unwrap(), BTreeMap::from([(receiver.clone(), message)]));
    w.apply(command(None, vec![sequence])).unwrap();
    assert!(read::last_messages(&w.store).unwrap().is_empty() && read::notices(&w.store, 0, 10).unwrap().is_empty());
    let key = Key::LastMessage { receiver };
    assert_eq!(Key::decode(&key.encode()), Some(key));
}
