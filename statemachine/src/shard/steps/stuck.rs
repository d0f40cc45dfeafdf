//! Steps that do not go on without help: overdue and escalated steps, steps that agents fail to complete or do not claim, work
//! of groups without members, old work without a due time, and runs that their requester wants to stop. Also the work of any assignee.
//!
//! The first three have index rows. Those of overdue and escalated steps are computed from the head of their run
//! ([`crate::shard::storage::index`]). The row of a step that agents fail to complete counts the failures since the step became ready or was returned.

use std::collections::BTreeMap;
use std::ops::Range;

use agentprocess::Assignee;
use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::{Page, StuckCause, StuckList, WorkFilter, WorkKey, WorkListItem, codec};
use quorate_views::View;
use serde::{Deserialize, Serialize};

use super::item::{escalation, handoff};
use super::{give_backs, repeated_leases, unawaited};
use crate::rights;
use crate::shard::access::{RunVisibility, processes_in, readers};
use crate::shard::lists::list::listed_head;
use crate::shard::lists::search;
use crate::shard::questions::offers;
use crate::shard::run::change::Change;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::data;
use crate::shard::run::event::Event;
use crate::shard::run::head::{Assigned, Head, Pointer, StepHead};
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::index::index_form;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::{
    all_group_items, all_inboxes, item_range, items_by_process, ready_by_process, ready_range, stuck_range,
    undated_range, unreconciled_by_process, unreconciled_range,
};
use crate::shard::storage::read;
use crate::shard::tools::for_people;
use crate::shard::tools::masking::Secrets;
use crate::store::{Fatal, Read, Store};

/// The field of a stuck step that has its run.
pub(crate) const RUN_FIELD: &str = "run";
/// How many rows one read scans at most.
const ROWS_PER_PAGE_MAX: usize = 1000;
/// How many groups one read returns at most.
const GROUPS_MAX: usize = 1000;
/// Old work items are found for this many groups and people.
const ASSIGNEES_MAX: usize = 5000;
/// Agents correct refused work. A step is listed once they have failed this often.
const REFUSALS_MIN: u32 = 3;

/// How often agents failed to complete a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// The number of claims whose lease ended.
    pub leases_ended: u32,
    pub refused: u32,
}

impl Failures {
    pub(crate) fn is_stuck(self) -> bool {
        self.leases_ended > 0 || self.refused >= REFUSALS_MIN
    }

    fn plus(self, other: Self) -> Self {
        let (leases_ended, refused) =
            (self.leases_ended.saturating_add(other.leases_ended), self.refused.saturating_add(other.refused));
        Self { leases_ended, refused }
    }
}

pub(crate) fn failures_key(head: &Head, (position, step): (u32, &StepHead)) -> Key {
    let place = WorkKey { since: step.ready_since, run: head.run, position };
    Key::Stuck { org: head.org.clone(), cause: StuckCause::Failing, place }
}

/// Counts the failures among new events, and deletes the counts of steps that no longer need them.
pub(crate) fn count_failures(
    store: &dyn Read,
    (before, after): (&Head, &Head),
    events: &[Event],
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    if before.claims == 0 {
        return Ok(());
    }
    for (position, (old, new)) in (0..).zip(before.steps.iter().zip(&after.steps)).filter(|(_, (old, _))| old.is_open())
    {
        let key = failures_key(before, (position, old));
        let is_same_attempt = new.is_open()
            && new.ready_since == old.ready_since
            && !repeated_leases::restarts_count(store, events, position)?;
        let added =
            events.iter().filter_map(|event| failure(event, position)).fold(Failures::default(), Failures::plus);
        if is_same_attempt && added == Failures::default() {
            continue;
        }
        let counted = read::row::<Failures>(store, &key)?;
        if is_same_attempt {
            writes.put(&key, codec::encode(&counted.unwrap_or_default().plus(added)));
        } else if counted.is_some() {
            writes.delete(&key);
        }
    }
    Ok(())
}

fn failure(event: &Event, position: u32) -> Option<Failures> {
    if let Event::LeaseEnded { step } = event {
        return (*step == position).then_some(Failures { leases_ended: 1, refused: 0 });
    }
    if let Event::CheckFailed { step, .. } = event { (*step == position).then_some(REFUSED) } else { None }
}

const REFUSED: Failures = Failures { leases_ended: 0, refused: 1 };

/// Counts a refused submission of an agent.
pub fn count_refusal(store: &mut dyn Store, head: &Head, step: (u32, &StepHead)) -> Result<(), Fatal> {
    if step.1.claim.is_some() {
        let key = failures_key(head, step);
        let counted = read::row::<Failures>(store, &key)?.unwrap_or_default();
        store.put(key.encode(), codec::encode(&counted.plus(REFUSED)));
    }
    Ok(())
}

pub fn groups_with_work(store: &dyn Read, org: &str) -> Result<Vec<String>, Fatal> {
    let mut groups: Vec<String> = Vec::new();
    while groups.len() < GROUPS_MAX {
        let range = all_group_items(org, groups.last().map(String::as_str));
        let Some((key, _)) = store.scan(range, false, 1)?.pop() else { break };
        match Key::decode(&key) {
            Some(Key::Item { assigned: Assigned::Group(group), .. }) => groups.push(group),
            Some(_) | None => return Err(Fatal("a group's work without a key of it".to_owned())),
        }
    }
    Ok(groups)
}

/// Returns at most `limit` steps of a list after `after`, the oldest problem first.
pub fn stuck_page(
    store: &dyn Read,
    definitions: &Definitions,
    (org, list): (&str, &StuckList),
    (after, limit): (Option<&WorkKey>, usize),
    at: Timestamp,
) -> Result<Page<WorkKey, WorkListItem>, Fatal> {
    page_within(store, definitions, (org, list), None, (after, limit), at)
}

/// Lists the stuck steps of the processes in `sight`. Rows of causes and of old work name no process, so there it reads the heads of runs.
/// Do not show the cursor of those lists.
pub(crate) fn page_within(
    store: &dyn Read,
    definitions: &Definitions,
    (org, list): (&str, &StuckList),
    sight: Option<&RunVisibility>,
    (after, limit): (Option<&WorkKey>, usize),
    at: Timestamp,
) -> Result<Page<WorkKey, WorkListItem>, Fatal> {
    let (rows, end) = read_rows(store, (org, sight), list, (after, limit))?;
    let by_head = sight.filter(|_| matches!(list, StuckList::Cause(_) | StuckList::Undecided { .. }));
    let mut page = Page { rows: Vec::new(), more: None };
    for (place, value) in rows {
        if let StuckList::Unclaimed { since } | StuckList::Undecided { since } = list
            && place.since > *since
        {
            page.more = None;
            return Ok(page);
        }
        if let Some(sight) = by_head
            && !sight.shows(&listed_head(store, place.run)?.process)
        {
            continue;
        }
        if page.rows.len() == limit {
            return Ok(page);
        }
        page.more = Some(place);
        let mut failures = Failures::default();
        let is_listed = if let StuckList::Assigned(filter) = list {
            is_selected(store, definitions, filter, place)?
                && sight.map_or(Ok(true), |sight| sight.shows_run(store, place.run))?
        } else if *list == StuckList::Cause(StuckCause::Failing) {
            failures = codec::decode(&value)?;
            failures.is_stuck()
        } else if *list == StuckList::Cause(StuckCause::GivenBack) {
            give_backs::decode(&value)?.is_stuck()
        } else {
            true
        };
        if is_listed {
            let event = (*list == StuckList::Cause(StuckCause::UnawaitedEvent)).then(|| codec::decode(&value));
            page.rows.push((place, item(store, definitions, list, place, failures, event.transpose()?, at)?));
        }
    }
    page.more = end;
    Ok(page)
}

/// The values of index rows, and the place after which more can follow.
type Rows = (BTreeMap<WorkKey, Vec<u8>>, Option<WorkKey>);

/// Merges the first rows of all ranges of a list.
fn read_rows(
    store: &dyn Read,
    (org, sight): (&str, Option<&RunVisibility>),
    list: &StuckList,
    (after, limit): (Option<&WorkKey>, usize),
) -> Result<Rows, Fatal> {
    // These lists have many ranges, and skip none of their rows.
    let rows_max = if matches!(list, StuckList::Undecided { .. } | StuckList::UnreconciledCalls { .. }) {
        limit + 1
    } else {
        ROWS_PER_PAGE_MAX
    };
    let (mut found, mut end) = (BTreeMap::new(), None::<WorkKey>);
    for range in ranges(store, (org, sight), list, after)? {
        let rows = store.scan(range, false, rows_max)?;
        let (is_full, mut reached) = (rows.len() == rows_max, None);
        for (key, value) in rows {
            let Some(
                Key::Stuck { place, .. }
                | Key::Item { place, .. }
                | Key::Inbox { place, .. }
                | Key::UnreconciledCall { place, .. }
                | Key::Ready { place, .. },
            ) = Key::decode(&key)
            else {
                return Err(Fatal("a stuck step without a key of one".to_owned()));
            };
            found.insert(place, value);
            reached = Some(place);
        }
        end = end.into_iter().chain(reached.filter(|_| is_full)).min();
    }
    // The range that was cut first may have more rows before the remaining rows of the others.
    found.retain(|place, _| end.is_none_or(|end| *place <= end));
    Ok((found, end))
}

fn ranges(
    store: &dyn Read,
    (org, sight): (&str, Option<&RunVisibility>),
    list: &StuckList,
    after: Option<&WorkKey>,
) -> Result<Vec<Range<Vec<u8>>>, Fatal> {
    // `None` is the list of all processes.
    let processes =
        |sight: Option<&RunVisibility>, index, only: Option<&String>| -> Result<Vec<Option<String>>, Fatal> {
            let Some(sight) = sight else { return Ok(vec![only.cloned()]) };
            let shown = sight.shown_in(store, &index)?.into_iter();
            Ok(shown.filter(|process| only.is_none_or(|only| only == process)).map(Some).collect())
        };
    let items = |sight: Option<&RunVisibility>, one: &Assigned, only: Option<&String>| -> Result<Vec<_>, Fatal> {
        let processes = processes(sight, items_by_process(org, one), only)?;
        Ok(processes.iter().map(|process| item_range(org, one, process.as_deref(), after)).collect())
    };
    Ok(match list {
        StuckList::Cause(cause) => vec![stuck_range(org, *cause, after)],
        StuckList::Unclaimed { .. } => {
            let processes = processes(sight, ready_by_process(org), None)?;
            processes.iter().map(|process| ready_range(org, process.as_deref(), after)).collect()
        }
        StuckList::Ready { process } => {
            let processes = processes(sight, ready_by_process(org), Some(process))?;
            processes.iter().map(|process| ready_range(org, process.as_deref(), after)).collect()
        }
        StuckList::Group(group) => items(sight, &Assigned::Group(group.clone()), None)?,
        StuckList::Assigned(WorkFilter { assigned, process, .. }) => {
            let mut ranges = Vec::new();
            for one in assigned {
                // An assignee reads the runs of all its work.
                let sight =
                    sight.filter(|sight| !rights::principals(sight.caller).any(|own| own == readers::principal(one)));
                ranges.extend(items(sight, &index_form(one), process.as_ref())?);
            }
            ranges
        }
        StuckList::UnreconciledCalls { process: only } => {
            let mut processes = processes_in(store, &unreconciled_by_process(org))?;
            processes.retain(|process| only.as_ref().is_none_or(|only| only == process));
            processes.retain(|process| sight.is_none_or(|sight| sight.shows(process)));
            processes.iter().map(|process| unreconciled_range(org, process, after)).collect()
        }
        StuckList::Undecided { .. } => {
            assignees(store, org)?.iter().map(|one| undated_range(org, one, after)).collect()
        }
    })
}

/// Groups and people with open work.
fn assignees(store: &dyn Read, org: &str) -> Result<Vec<Assigned>, Fatal> {
    let mut found = Vec::new();
    while found.len() < ASSIGNEES_MAX {
        let Some((key, _)) = store.scan(all_inboxes(org, found.last()), false, 1)?.pop() else { break };
        let Some(Key::Inbox { assigned, .. }) = Key::decode(&key) else {
            return Err(Fatal("an inbox row without an inbox key".to_owned()));
        };
        found.push(assigned);
    }
    Ok(found)
}

/// Whether a work item has the version and the role of a filter.
fn is_selected(
    store: &dyn Read,
    definitions: &Definitions,
    filter: &WorkFilter,
    place: WorkKey,
) -> Result<bool, Fatal> {
    if filter.version.is_none() && filter.role.is_none() {
        return Ok(true);
    }
    let missing = || Fatal(format!("run {}: a work row without its work", place.run));
    let (head, position) = (read::any_head(store, place.run)?.ok_or_else(missing)?, place.position as usize);
    let definition = definitions.of(store, &head)?;
    let step = definition.process.steps.get(position).ok_or_else(missing)?;
    let item = head.steps.get(position).and_then(|state| state.item.as_ref()).ok_or_else(missing)?;
    let has_role = |role: &String| {
        item.escalation.is_none() && matches!(step.person(), Some(Assignee::Role(name)) if name == role)
    };
    Ok(filter.version.is_none_or(|version| version == head.version) && filter.role.as_ref().is_none_or(has_role))
}

/// The run as the search shows it, with the step that is stuck.
fn item(
    store: &dyn Read,
    definitions: &Definitions,
    list: &StuckList,
    place: WorkKey,
    failures: Failures,
    unawaited_event: Option<Pointer>,
    at: Timestamp,
) -> Result<WorkListItem, Fatal> {
    let missing = || Fatal(format!("run {}: a stuck step that does not exist", place.run));
    let head = read::any_head(store, place.run)?.ok_or_else(missing)?;
    let position = place.position as usize;
    let state = head.steps.get(position).ok_or_else(missing)?;
    let definition = definitions.of(store, &head)?;
    let step = definition.process.steps.get(position).ok_or_else(missing)?;
    let journal = Journal::new(store, place.run);
    let mut fields = Object::new();
    fields.set(RUN_FIELD, search::item(store, definitions, &head, at)?.item);
    fields.set("stepId", step.id.as_str()).set("since", place.since.to_string());
    fields.set("leasesEnded", u64::from(failures.leases_ended)).set("refused", u64::from(failures.refused));
    if let Some(pauses) = give_backs::of_step(store, &head, place.position)?.1.pauses {
        fields.set("givenBack", u64::from(pauses.count));
    }
    if let Some(event) = unawaited_event {
        let sent_at = journal.with_row(event.revision, |row| row.at)?;
        fields
            .set("since", sent_at.to_string())
            .set("event", unawaited::view(store, &definition.process, &head, event)?);
    }
    crate::shard::tools::view::add_counts(&mut fields, store, place.run, place.position)?;
    if matches!(list, StuckList::UnreconciledCalls { .. }) {
        fields.set("calls", for_people::at_place(store, definitions, &head, place, at)?);
    }
    fields.set("handoff", handoff(&state.handoff, &journal)?.into_json());
    let escalated = state.item.as_ref().and_then(|item| item.escalation);
    fields.set("escalation", escalated.map(|place| escalation(place, &journal)).transpose()?.into_json());
    if escalated.is_some() {
        offers::add_to_row(&Change::open(store, definitions, head.clone(), at)?, position, &mut fields)?;
    }
    Secrets::of_run(store, head.run)?.hide(&mut fields);
    let item = Value::from(fields);
    Ok(WorkListItem { bytes: data::value_bytes(&item), item })
}
