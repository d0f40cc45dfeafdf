//! Lists approvals as stuck if nobody is left who may give them (FOUR-EYES).
//!
//! A shard knows neither the members of groups nor who is absent. So its leader reads the open approvals a few at a time ([`Sweep`]),
//! and proposes an [`ApprovalReview`] where a mark is out of date. A wrong mark lets nobody approve, and keeps nobody from it.

use std::collections::BTreeSet;
use std::ops::Range;

use agentprocess::time::Timestamp;
use agentprocess::{Process, StepIndex};
use quorate_proto::{ApprovalReview, Assigned, RunId, RunState, WorkItemId};

use super::four_eyes::ExcludedPeople;
use super::marks::{self, Marks};
use super::reassign;
use super::reminders::add_rows;
use crate::digest::key_after;
use crate::shard::rules;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::head::Head;
use crate::shard::run::notices::{Receivers, item_details, notification};
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::index::index_form;
use crate::shard::storage::keys::{Facet, Key, Tag};
use crate::shard::storage::ranges::{item_range, runs_range};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// The kind of the notice to the owners.
pub const NO_APPROVER: &str = "no_approver";
/// The kind of the notice about an approval that stays with an absent person.
pub const DEPUTY_EXCLUDED: &str = "deputy_excluded";

pub struct OpenApproval {
    pub org: String,
    pub item: WorkItemId,
    pub assigned: Assigned,
    pub marks: Marks,
    pub excluded: ExcludedPeople,
    pub excluded_deputies: ExcludedPeople,
}

/// Goes through the marked items, and the open runs of the processes with exclusions, again and again.
#[derive(Default)]
pub struct Sweep {
    unread: Vec<Range<Vec<u8>>>,
}

impl Sweep {
    /// The open approvals of at most `limit` further runs. The items of the `watched` assignees are read, too. Each has its organization.
    pub fn advance(
        &mut self,
        store: &dyn Read,
        definitions: &Definitions,
        watched: &[(String, Assigned)],
        limit: usize,
    ) -> Result<Vec<OpenApproval>, Fatal> {
        let mut approvals = Vec::new();
        for run in self.runs(store, watched, limit)? {
            let Some(head) = read::any_head(store, run)? else { continue };
            let process = &definitions.of(store, &head)?.process;
            for (step, state) in head.steps.iter().enumerate() {
                let Some(item) = &state.item else { continue };
                let marks = marks::get(store, &head, step)?;
                approvals.push(OpenApproval {
                    org: head.org.clone(),
                    item: WorkItemId { run, number: item.number },
                    assigned: item.assigned.clone(),
                    excluded: ExcludedPeople::with(store, &head, process, step, marks.is_with_deputy)?,
                    excluded_deputies: ExcludedPeople::with(store, &head, process, step, true)?,
                    marks,
                });
            }
        }
        Ok(approvals)
    }

    fn runs(
        &mut self,
        store: &dyn Read,
        watched: &[(String, Assigned)],
        mut limit: usize,
    ) -> Result<BTreeSet<RunId>, Fatal> {
        if self.unread.is_empty() {
            self.unread.push(Tag::ItemMarks.all());
            self.unread.extend(watched.iter().map(|(org, who)| item_range(org, &index_form(who), None, None)));
            for (key, _) in store.scan(Tag::FourEyes.all(), false, usize::MAX)? {
                let Some(Key::FourEyes { org, process }) = Key::decode(&key) else { continue };
                let list = |state| runs_range(&org, &Facet::ProcessState(process.clone(), state), None);
                self.unread.extend([RunState::Active, RunState::Waiting].map(list));
            }
        }
        let mut runs = BTreeSet::new();
        while limit > 0
            && let Some(list) = self.unread.pop()
        {
            let rows = store.scan(list.clone(), false, limit)?;
            if let Some((last, _)) = rows.get(limit - 1) {
                self.unread.push(key_after(last)..list.end);
            }
            limit -= rows.len().max(1);
            runs.extend(rows.iter().filter_map(|(key, _)| match Key::decode(key) {
                Some(Key::ItemMarks { run, .. }) => Some(run),
                Some(Key::RunList { place, .. }) => Some(place.run),
                Some(Key::Item { place, .. }) => Some(place.run),
                Some(_) | None => None,
            }));
        }
        Ok(runs)
    }
}

pub(crate) fn apply(
    store: &mut dyn Store,
    definitions: &Definitions,
    at: Timestamp,
    reviews: &[ApprovalReview],
) -> Result<(), Fatal> {
    for review in reviews {
        let Some(head) = read::any_head(store, review.item.run)? else { continue };
        let open = head.open_item(review.item.number).filter(|(_, item)| item.assigned == review.assigned);
        let Some((step, _)) = open else { continue };
        let mut marks = marks::get(store, &head, step)?;
        // Other members may still approve.
        if let Some(group) = marks.taken_from.clone().filter(|_| review.has_no_approver) {
            let mut change = Change::open(store, definitions, head, at)?;
            reassign::release(&mut change, step, &review.assigned, group)?;
            reassign::finish_as_server(change)?.apply(store);
            continue;
        }
        let mut writes = WriteBatch::default();
        if review.has_no_approver && !marks.has_no_approver {
            writes = tell(store, &head, &definitions.of(store, &head)?.process, step, (NO_APPROVER, at))?;
        }
        marks.has_no_approver = review.has_no_approver;
        marks.kept_from = marks.kept_from.filter(|_| review.is_kept);
        marks::set(&mut writes, &head, step, &marks)?;
        writes.apply(store);
    }
    Ok(())
}

/// Tells the owners of the process. The operators are told of deputies, and if there are no owners.
pub(super) fn tell(
    store: &dyn Read,
    head: &Head,
    process: &Process,
    step: StepIndex,
    (kind, at): (&str, Timestamp),
) -> Result<WriteBatch, Fatal> {
    let mut receivers = Receivers::owners(&rules::get(store, &head.org, &head.process)?.access);
    if (kind == DEPUTY_EXCLUDED || receivers == Receivers::default())
        && let Some(version) = read::version(store, &head.org, &head.process, head.version)?
    {
        receivers = receivers.and_group(version.operators);
    }
    let mut writes = WriteBatch::default();
    if !head.test {
        let notice = notification(head, process, (kind, at), step, receivers, item_details(head, step));
        add_rows(store, &mut writes, Vec::new(), vec![notice])?;
    }
    Ok(writes)
}

/// Whether the item is open, and still listed as stuck.
pub fn is_stuck(store: &dyn Read, item: WorkItemId) -> Result<bool, Fatal> {
    let Some(head) = read::any_head(store, item.run)? else { return Ok(false) };
    let Some((step, _)) = head.open_item(item.number) else { return Ok(false) };
    Ok(marks::get(store, &head, step)?.is_stuck())
}
