//! `get_work`: the steps that an agent may claim, or the work items that a person may decide. Reads only the runs of
//! the page.

use std::collections::BTreeSet;
use std::ops::Range;

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::{Caller, CallerKind, Page, PageSize, WorkKey, WorkListItem};
use quorate_views::Fields;
use quorate_views::work_item::{AssignedItem, ReadyItem};

use super::item::{self, mode, overdue};
use super::repeated_leases;
use crate::shard::access::agents::{self, ReadySteps};
use crate::shard::people::decidable;
use crate::shard::run::data;
use crate::shard::run::head::Assigned;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::{item_range, ready_range};
use crate::shard::storage::{index, read};
use crate::shard::tools::masking::Secrets;
use crate::store::{Fatal, Read};

/// A work item contains a hash over all data of its run. This many bytes of run data count as one byte of the page, so
/// that one page does not read the data of many large runs.
const RUN_DATA_BYTES_PER_PAGE_BYTE: u64 = 8;

/// The caller's oldest work after `after`.
pub fn work_page(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    process: Option<&str>,
    after: Option<&WorkKey>,
    size: PageSize,
    at: Timestamp,
) -> Result<Page<WorkKey, WorkListItem>, Fatal> {
    let (keys, end) = work_keys(store, definitions, caller, process, after, size.items)?;
    let (mut page, mut bytes) = (Page { rows: Vec::new(), more: None }, 0);
    for key in keys {
        if bytes >= size.bytes {
            return Ok(page);
        }
        let item = list_item(store, definitions, caller.kind, key, at)?;
        bytes += item.bytes;
        page.rows.push((key, item));
        page.more = Some(key);
    }
    page.more = end;
    Ok(page)
}

/// The keys of at most `limit` such items, and the key after which more can follow.
pub fn work_keys(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    process: Option<&str>,
    after: Option<&WorkKey>,
    limit: usize,
) -> Result<(Vec<WorkKey>, Option<WorkKey>), Fatal> {
    step_keys(store, definitions, caller, (process, &BTreeSet::new()), after, limit)
}

/// Returns the work keys for an agent that wants only the steps with these ids. An empty set allows all.
pub(crate) fn step_keys(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    (process, steps): (Option<&str>, &BTreeSet<String>),
    after: Option<&WorkKey>,
    limit: usize,
) -> Result<(Vec<WorkKey>, Option<WorkKey>), Fatal> {
    let of_limited_agent = agents::ready_steps(store, definitions, caller, (process, steps), (after, limit + 1))?;
    let ranges = if of_limited_agent.is_some() { Vec::new() } else { ranges(caller, process, after) };
    let ReadySteps { places: mut keys, mut end } = of_limited_agent.unwrap_or_default();
    for range in ranges {
        let found = decidable::scan(store, definitions, caller, range, limit + 1)?;
        end = end.into_iter().chain(found.cut).min();
        for (key, _) in found.rows {
            match Key::decode(&key) {
                Some(Key::Ready { place, .. } | Key::Item { place, .. }) => keys.insert(place),
                Some(_) | None => return Err(Fatal("a work row without a work key".to_owned())),
            };
        }
    }
    let mut keys: Vec<_> = keys.into_iter().take_while(|key| end.is_none_or(|end| *key <= end)).collect();
    if keys.len() > limit {
        keys.truncate(limit);
        end = keys.last().copied();
    }
    Ok((keys, end))
}

/// The index ranges of the caller's work: one for each process of an agent (WORK-MAY), or for each group of a person
/// and for the person alone.
pub(crate) fn ranges(caller: &Caller, process: Option<&str>, after: Option<&WorkKey>) -> Vec<Range<Vec<u8>>> {
    match caller.kind {
        CallerKind::Agent => match (&caller.processes, process) {
            (None, process) => vec![ready_range(&caller.org, process, after)],
            (Some(allowed), Some(one)) if !allowed.contains(one) => Vec::new(),
            (Some(_), Some(one)) => vec![ready_range(&caller.org, Some(one), after)],
            (Some(allowed), None) => allowed.iter().map(|p| ready_range(&caller.org, Some(p), after)).collect(),
        },
        CallerKind::Human => {
            assigned_to(caller).map(|assigned| item_range(&caller.org, &assigned, process, after)).collect()
        }
    }
}

/// The assignees whose work items a person may decide, as index rows name them: the groups, and the person alone.
pub(crate) fn assigned_to(caller: &Caller) -> impl Iterator<Item = Assigned> {
    let groups = caller.groups.iter().map(|group| Assigned::Group(group.clone()));
    groups.chain(read::assignees(caller).map(|own| index::index_form(&own)))
}

/// Builds one item of a work list. `key` must come from [`work_keys`] for the same state.
pub fn list_item(
    store: &dyn Read,
    definitions: &Definitions,
    kind: CallerKind,
    key: WorkKey,
    at: Timestamp,
) -> Result<WorkListItem, Fatal> {
    let no_work = || Fatal(format!("run {}: a work row without its work", key.run));
    let head = read::any_head(store, key.run)?.ok_or_else(no_work)?;
    let definition = definitions.of(store, &head)?;
    let process = &definition.process;
    let journal = Journal::new(store, key.run);
    let position = key.position as usize;
    let (step, state) = process.steps.get(position).zip(head.steps.get(position)).ok_or_else(no_work)?;
    let mut run_data_bytes = 0;
    let fields = match kind {
        CallerKind::Agent => ReadyItem {
            run_id: head.run.to_string(),
            step_id: step.id.clone(),
            process: head.process.clone(),
            version: head.version,
            mode: mode(&head).to_owned(),
            ready_since: state.ready_since.to_string(),
            due: state.due.map(|due| due.to_string()),
            overdue: overdue(state.due, at),
            handoff: item::handoff(&state.handoff, &journal)?,
            claim: item::claim_call(&head, &step.id),
            deferred: repeated_leases::is_deferred(store, &head, position, at)?,
        }
        .into_object(),
        CallerKind::Human => {
            let open = state.item.as_ref().ok_or_else(no_work)?;
            run_data_bytes = data::bytes(&head, process);
            let snapshot = data::snapshot(&data::run_data(&head, process, &journal)?);
            let mut fields = AssignedItem {
                run_id: head.run.to_string(),
                process: head.process.clone(),
                version: head.version,
                mode: mode(&head).to_owned(),
                work_item: item::work_item(&head, process, (position, open), &journal, &snapshot)?,
            }
            .into_object();
            Secrets::of_run(store, head.run)?.hide(&mut fields);
            fields
        }
    };
    let item = Value::from(fields);
    let bytes = data::value_bytes(&item) + run_data_bytes / RUN_DATA_BYTES_PER_PAGE_BYTE;
    Ok(WorkListItem { item, bytes })
}
