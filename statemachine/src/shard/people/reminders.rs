//! Tells people about open work items: when one arrives, and again until somebody decides it
//! (`docs/contributors/adr/people.md`).
//!
//! Each notice is a row. The node that leads the shard makes messages of them. The next reminder of an item is a row, too, which
//! is deleted when the item is decided. Nobody is told of test runs (§3.3).

use agentprocess::time::{Span, Timestamp};
use agentprocess::{Process, StepIndex};
use quorate_proto::shard::{LastMessage, NoticeReceiver, Notification};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{RemindedRun, ReminderRefusal, RunId, WorkItemId, codec};

use crate::shard::run::change::WriteBatch;
use crate::shard::run::head::{Head, ItemHead};
use crate::shard::run::notices::{Receivers, item_details, notification};
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::reminder_range;
use crate::shard::storage::read;
use crate::shard::storage::rows::OperatorReminders;
use crate::store::{Fatal, Read, Store};

/// Maximum number of notices about one work item: when it arrives, when it is overdue, and by the reminders of [`schedule`].
pub const NOTICES_PER_ITEM_MAX: usize = 5;
/// How often operators can remind people of one item, besides.
pub const OPERATOR_REMINDERS_MAX: u32 = 3;
/// Operators can remind people of an item once in this time.
const OPERATOR_REMINDER_INTERVAL: Span = DAY;
const DAY: Span = Span(24 * 3_600_000);
/// One entry sends at most this many reminders, so that it does not block the shard.
const REMINDERS_PER_ENTRY_MAX: usize = 64;

/// A reminder of an open item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reminder {
    pub at: Timestamp,
    /// Whether the operators also get the reminder.
    pub to_operators: bool,
}

/// The reminders of an item that nobody decides, in their order. People are also told when an item becomes overdue, but not by a
/// reminder ([`crate::shard::catch_up`]).
pub fn schedule(opened: Timestamp, due: Option<Timestamp>) -> Vec<Reminder> {
    let reminder =
        |from: Timestamp, days: u64, to_operators| Reminder { at: from.plus(Span(days * DAY.0)), to_operators };
    let Some(due) = due else {
        return vec![
            reminder(opened, 1, false),
            reminder(opened, 3, false),
            reminder(opened, 7, true),
            reminder(opened, 14, true),
        ];
    };
    // When a quarter of the time is left, but at most a day before.
    let day = i64::try_from(DAY.0).unwrap_or(i64::MAX);
    let early = Reminder { at: Timestamp(due.0 - ((due.0 - opened.0) / 4).min(day)), to_operators: false };
    let late = [reminder(due.max(opened), 1, true), reminder(due.max(opened), 7, true)];
    (early.at > opened).then_some(early).into_iter().chain(late).collect()
}

/// Whether the open work item of a notice has got another assignee since the notice was written.
pub fn is_reassigned(store: &dyn Read, notice: &Notification, item: WorkItemId) -> Result<bool, Fatal> {
    let head = read::head(store, &notice.org, item.run)?;
    let Some((_, open)) = head.as_ref().and_then(|head| head.open_item(item.number)) else { return Ok(false) };
    let now = Receivers::of(&open.assigned);
    // In later notices, the operators can follow the assignee.
    let groups_max = now.groups.len() + usize::from(notice.kind != "work_opened");
    Ok(notice.people != now.people || !notice.groups.starts_with(&now.groups) || notice.groups.len() > groups_max)
}

/// The steps whose work items were opened since `before`, and who may decide them.
pub(crate) fn new_items(before: Option<&Head>, after: &Head) -> Vec<(StepIndex, Receivers)> {
    let known = before.map_or(0, |head| head.items);
    let new = open_items(after).filter(|(_, item)| item.number > known);
    new.map(|(step, item)| (step, Receivers::of(&item.assigned))).collect()
}

fn open_items(head: &Head) -> impl Iterator<Item = (StepIndex, &ItemHead)> {
    head.steps.iter().enumerate().filter_map(|(step, state)| Some((step, state.item.as_ref()?)))
}

fn schedule_of(head: &Head, step: StepIndex, item: &ItemHead) -> Vec<Reminder> {
    schedule(item.opened, head.steps[step].due)
}

/// Adds the first reminder of each new item, and deletes those of the items that are no longer open.
pub(crate) fn update(writes: &mut WriteBatch, before: Option<&Head>, after: &Head) {
    if after.test {
        return;
    }
    let run = after.run;
    let closed = before.into_iter().flat_map(|head| open_items(head).map(move |item| (head, item)));
    for (head, (step, item)) in closed.filter(|(_, (_, item))| after.open_item(item.number).is_none()) {
        // Only one of them exists.
        for Reminder { at, .. } in schedule_of(head, step, item) {
            writes.delete(&Key::Reminder { at, run, item: item.number });
        }
        writes.delete(&Key::OperatorReminders { run, item: item.number });
    }
    let known = before.map_or(0, |head| head.items);
    for (step, item) in open_items(after).filter(|(_, item)| item.number > known) {
        if let Some(Reminder { at, .. }) = schedule_of(after, step, item).first() {
            writes.put(&Key::Reminder { at: *at, run, item: item.number }, Vec::new());
        }
    }
}

/// Adds notifications for the webhook, and notices for people.
pub(crate) fn add_rows(
    store: &dyn Read,
    writes: &mut WriteBatch,
    notifications: Vec<Notification>,
    notices: Vec<Notification>,
) -> Result<(), Fatal> {
    if notifications.is_empty() && notices.is_empty() {
        return Ok(());
    }
    let mut next = read::counter(store, &Key::OutboxNext)?;
    for notification in notifications {
        writes.put(&Key::Outbox { sequence: next }, codec::encode(&notification));
        next += 1;
    }
    for notice in notices {
        writes.put(&Key::Notice { sequence: next }, codec::encode(&notice));
        next += 1;
    }
    writes.put(&Key::OutboxNext, codec::encode(&next));
    Ok(())
}

/// Reminds people of the items whose reminders are due, and schedules the next ones. Returns whether there may be more.
pub(crate) fn fire(store: &mut dyn Store, definitions: &Definitions, at: Timestamp) -> Result<bool, Fatal> {
    let due = store.scan(reminder_range(at), false, REMINDERS_PER_ENTRY_MAX)?;
    let (mut writes, mut notices) = (WriteBatch::default(), Vec::new());
    for (key, _) in &due {
        let Some(Key::Reminder { at: planned, run, item: number }) = Key::decode(key) else {
            return Err(Fatal("a reminder without a key of one".to_owned()));
        };
        writes.delete(&Key::Reminder { at: planned, run, item: number });
        let Some(head) = read::any_head(store, run)? else { continue };
        let Some((step, item)) = head.open_item(number) else { continue };
        // After a long pause of the shard, only the last of several reminders counts.
        let (past, next): (Vec<_>, Vec<_>) = schedule_of(&head, step, item).into_iter().partition(|r| r.at <= at);
        if let Some(next) = next.first() {
            writes.put(&Key::Reminder { at: next.at, run, item: number }, Vec::new());
        }
        let mut receivers = Receivers::of(&item.assigned);
        if past.last().is_some_and(|reminder| reminder.to_operators)
            && let Some(version) = read::version(store, &head.org, &head.process, head.version)?
        {
            receivers = receivers.and_group(version.operators);
        }
        let process = &definitions.of(store, &head)?.process;
        let details = item_details(&head, step);
        notices.push(notification(&head, process, ("work_reminder", at), step, receivers, details));
    }
    add_rows(store, &mut writes, Vec::new(), notices)?;
    writes.apply(store);
    Ok(due.len() == REMINDERS_PER_ENTRY_MAX)
}

/// Reminds the assignees of all open items of these runs, at most once a day. With `dry_run`, only says whom it would remind.
pub(crate) fn remind(
    store: &mut dyn Store,
    definitions: &Definitions,
    at: Timestamp,
    (org, by): (&str, &str),
    (runs, dry_run): (&[RunId], bool),
) -> Result<Vec<RemindedRun>, Fatal> {
    let mut results = Vec::new();
    for run in runs {
        let mut result = RemindedRun { run: *run, items: Vec::new(), refused: None };
        match read::head(store, org, *run)? {
            None => result.refused = Some(ReminderRefusal::NoSuchRun),
            Some(head) if head.test => result.refused = Some(ReminderRefusal::TestRun),
            Some(head) if open_items(&head).next().is_none() => result.refused = Some(ReminderRefusal::NoOpenItem),
            Some(head) => {
                let process = &definitions.of(store, &head)?.process;
                let writes = remind_run(store, (&head, process), (by, at), &mut result)?;
                if !dry_run {
                    writes.apply(store);
                }
            }
        }
        results.push(result);
    }
    Ok(results)
}

fn remind_run(
    store: &dyn Read,
    (head, process): (&Head, &Process),
    (by, at): (&str, Timestamp),
    result: &mut RemindedRun,
) -> Result<WriteBatch, Fatal> {
    let (mut writes, mut notices) = (WriteBatch::default(), Vec::new());
    for (step, item) in open_items(head) {
        let key = Key::OperatorReminders { run: head.run, item: item.number };
        let before: Option<OperatorReminders> = read::row(store, &key)?;
        let count = before.map_or(0, |before| before.count);
        // A repeated call gets the same answer, and reminds nobody again.
        if before.is_some_and(|before| at < before.last.plus(OPERATOR_REMINDER_INTERVAL)) {
            result.items.push(item.number);
        } else if count >= OPERATOR_REMINDERS_MAX {
            result.refused = Some(ReminderRefusal::TooOften);
        } else {
            result.items.push(item.number);
            writes.put(&key, codec::encode(&OperatorReminders { count: count + 1, last: at }));
            let details = NoticeDetails { by: Some(by.to_owned()), ..item_details(head, step) };
            let receivers = Receivers::of(&item.assigned);
            notices.push(notification(head, process, ("work_reminder", at), step, receivers, details));
        }
    }
    add_rows(store, &mut writes, Vec::new(), notices)?;
    Ok(writes)
}

pub(crate) fn store_messages(store: &mut dyn Store, told: &[(NoticeReceiver, Option<LastMessage>)], known: &[u64]) {
    for (receiver, told) in told {
        let key = Key::LastMessage { receiver: receiver.clone() }.encode();
        match told {
            Some(told) => store.put(key, codec::encode(told)),
            None => store.delete(key),
        }
    }
    for sequence in known {
        store.delete(Key::Notice { sequence: *sequence }.encode());
    }
}
