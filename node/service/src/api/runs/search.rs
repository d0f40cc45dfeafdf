//! Queries for operators and the pages: search, stuck steps, and the last changes of a run.

use std::collections::BTreeSet;
use std::fmt::Display;

use agentprocess::time::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::try_join_all;
use quorate_model::admin::{self, FoundRun, RunQuery, StuckStep};
use quorate_model::view;
use quorate_proto::ask::{self, Ask, for_reader};
use quorate_proto::{Caller, GroupId, JournalPart, PageSize, Refusal, RunId, StuckCause, StuckList, WorkFilter, codec};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::rights;
use quorate_statemachine::rights::reads_everything;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::de::DeserializeOwned;

use super::hold::hide_hold;
use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::{invalid, unexpected};
use crate::api::lists::list::Position;
use crate::api::lists::page::{PAGE_BYTES_MAX, page_of};
use crate::api::lists::query::QUERY_LIMIT;
use crate::api::people::notices::groups_with_members;

/// Maximum number of steps of each cause in a list of stuck steps.
const STUCK_PER_CAUSE_MAX: usize = 100;
/// The stuck steps of an owner can lie between those of other processes. So many pages of each cause are read to find them.
const OWNER_PAGES_MAX: usize = 20;
/// Maximum number of groups without members that are listed.
const GROUPS_MAX: usize = 20;
/// After this time, a step that no agent has claimed is stuck.
const UNCLAIMED_MS: i64 = 3_600_000;
/// After this time, a work item without a due time is stuck. The operators are then reminded of it, too.
const UNDECIDED_MS: i64 = 7 * 24 * 3_600_000;
/// Maximum number of changes of a run in one answer.
const CHANGES_MAX: u64 = 1000;

/// A page of runs, or of their work items.
#[derive(Debug)]
pub struct FoundRuns<T = FoundRun> {
    pub items: Vec<T>,
    /// Continues the search after this page.
    pub next: Option<String>,
}

/// The answers have only the runs that `reader` may read.
impl Api {
    /// Finds runs of an organization, newest start first.
    pub async fn search_runs(&self, reader: &Caller, given: &RunQuery, limit: usize) -> Result<FoundRuns, Refusal> {
        let (search, version, cursor) = (given.search()?, given.version_number()?, given.cursor.as_deref());
        let query = |after, limit| {
            let (org, search) = (reader.org.clone(), search.clone());
            let query = match version {
                _ if given.refused_call => ask::SearchRefused { org, search, version, after, limit }.typed(),
                Some(version) => ask::SearchVersion { org, search, version, after, limit }.typed(),
                None => ask::Search { org, search, after, limit }.typed(),
            };
            for_reader(reader, query)
        };
        let from = cursor.map_or_else(|| Ok(Position::default()), read_position)?;
        let (rows, next) = self.read_runs(query, from, page_of(limit)).await?;
        let next = next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)));
        Ok(FoundRuns { items: read_items(rows.iter().map(|(_, row)| &row.item))?, next })
    }

    /// Finds open work items, the oldest first. `cursor` is `next` of the previous page.
    pub async fn waiting_items(
        &self,
        reader: &Caller,
        filter: &WorkFilter,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<FoundRuns<StuckStep>, Refusal> {
        let query = |after| {
            for_reader(
                reader,
                ask::Stuck { org: reader.org.clone(), list: StuckList::Assigned(filter.clone()), after, limit },
            )
        };
        let from = cursor.map_or_else(|| Ok(Position::default()), read_position)?;
        let size = PageSize { items: limit, bytes: PAGE_BYTES_MAX };
        let (rows, next) = self.list(query, &from, size).await?;
        let next = next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)));
        Ok(FoundRuns { items: read_items(rows.iter().map(|(_, row)| &row.item))?, next })
    }

    /// One run as the search shows it.
    pub async fn find_run(&self, reader: &Caller, run: RunId) -> Result<FoundRun, Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let query = for_reader(reader, ask::Run { org: reader.org.clone(), run });
        let mut page = self.query(group_of(run), query).await?;
        let (_, row) = page.rows.pop().ok_or_else(run_not_found)?;
        view::read(&row.item).map_err(unexpected)
    }

    /// The last changes of a run, or the last ones before a revision.
    pub async fn last_changes(&self, reader: &Caller, run: RunId, before: Option<u64>) -> Result<JournalPart, Refusal> {
        self.journal_tail(reader, run, before, CHANGES_MAX).await
    }

    async fn journal_tail(
        &self,
        reader: &Caller,
        run: RunId,
        before: Option<u64>,
        limit: u64,
    ) -> Result<JournalPart, Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let query = for_reader(reader, ask::LastChanges { org: reader.org.clone(), run, before, limit });
        let part = self.query(group_of(run), query).await?;
        let mut part = part.ok_or_else(run_not_found)?;
        if !reads_everything(reader) {
            part.changes.iter_mut().try_for_each(hide_hold)?;
        }
        Ok(part)
    }

    /// A number that grows with each change in the journal of a run.
    pub async fn run_revision(&self, reader: &Caller, run: RunId) -> Result<u64, Refusal> {
        Ok(self.journal_tail(reader, run, None, 1).await?.next.unwrap_or(0))
    }

    /// Steps that do not go on without help, by cause. Causes without steps are left out. An owner gets those of their processes.
    pub async fn stuck_steps(&self, reader: &Caller) -> Result<Vec<admin::StuckCause>, Refusal> {
        let ago = |ms| Timestamp(self.clock.now().0.saturating_sub(ms));
        let groups = self.groups_without_members(&reader.org).await?;
        let mut lists = vec![
            ("unsettled_call", StuckList::UnreconciledCalls { process: None }),
            ("stop_requested", StuckList::Cause(StuckCause::StopRequested)),
        ];
        lists.extend(groups.into_iter().map(|group| ("no_members", StuckList::Group(group))));
        let processes = self.processes_without_agents(&reader.org).await?;
        lists.extend(processes.into_iter().map(|process| ("no_agent", StuckList::Ready { process })));
        lists.extend([
            ("no_approver", StuckList::Cause(StuckCause::NoApprover)),
            ("blocked", StuckList::Cause(StuckCause::Blocked)),
            ("overdue", StuckList::Cause(StuckCause::Overdue)),
            ("undecided", StuckList::Undecided { since: ago(UNDECIDED_MS) }),
            ("escalated", StuckList::Cause(StuckCause::Escalated)),
            ("failing", StuckList::Cause(StuckCause::Failing)),
            ("given_back", StuckList::Cause(StuckCause::GivenBack)),
            ("unawaited_event", StuckList::Cause(StuckCause::UnawaitedEvent)),
            ("unclaimed", StuckList::Unclaimed { since: ago(UNCLAIMED_MS) }),
        ]);
        let found = try_join_all(lists.into_iter().map(async |(cause, list)| {
            let query = |after| {
                for_reader(
                    reader,
                    ask::Stuck { org: reader.org.clone(), list: list.clone(), after, limit: STUCK_PER_CAUSE_MAX },
                )
            };
            let size = PageSize { items: STUCK_PER_CAUSE_MAX, bytes: PAGE_BYTES_MAX };
            let (mut rows, mut next) = self.list(&query, &Position::default(), size).await?;
            for _ in 1..OWNER_PAGES_MAX {
                let needs_more = rows.len() < size.items && !rights::reads_everything(reader);
                let Some(from) = next.take_if(|next| needs_more && !next.is_partial()) else { break };
                let (more, after) = self.list(&query, &from, page_of(size.items - rows.len())).await?;
                rows.extend(more);
                next = after;
            }
            let group = if let StuckList::Group(group) = &list { Some(group.clone()) } else { None };
            let steps = read_items(rows.iter().map(|(_, row)| &row.item))?;
            Ok::<_, Refusal>(admin::StuckCause { cause: cause.to_owned(), group, steps, has_more: next.is_some() })
        }));
        Ok(found.await?.into_iter().filter(|cause| !cause.steps.is_empty() || cause.has_more).collect())
    }

    async fn processes_without_agents(&self, org: &str) -> Result<Vec<String>, Refusal> {
        if !self.groups.is_upgraded() {
            return Ok(Vec::new());
        }
        self.read(GroupId::Catalog, |catalog| {
            let mut found = Vec::new();
            for (process, row) in bindings::of_org(catalog, org)? {
                if !bindings::steps_without_agents(catalog, org, &process, &row.bindings.rules.access)?.is_empty() {
                    found.push(process);
                }
            }
            Ok(found)
        })
        .await
    }

    /// Groups that have work, but no known members.
    async fn groups_without_members(&self, org: &str) -> Result<BTreeSet<String>, Refusal> {
        let shards = self.groups.shards().groups().collect();
        let response = self.query_groups(shards, ask::GroupsWithWork { org: org.to_owned() }, QUERY_LIMIT).await;
        let groups = response.answers.into_iter();
        let groups: BTreeSet<_> = groups.flatten().filter(|group| !(self.has_members)(org, group)).collect();
        if groups.is_empty() {
            return Ok(groups);
        }
        let known = self.read(GroupId::Catalog, |catalog| groups_with_members(catalog, org)).await?;
        Ok(groups.difference(&known).take(GROUPS_MAX).cloned().collect())
    }
}

/// Shards send the items of their lists as JSON, which is the same in all releases.
pub(super) fn read_items<T: DeserializeOwned>(items: impl Iterator<Item = impl Display>) -> Result<Vec<T>, Refusal> {
    items.map(|item| view::read(&item).map_err(unexpected)).collect()
}

pub(crate) fn read_position<T: DeserializeOwned>(text: &str) -> Result<T, Refusal> {
    let position = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| codec::decode(&bytes).ok());
    position.ok_or_else(|| invalid(vec!["cursor: must be next of the previous page".to_owned()]))
}
