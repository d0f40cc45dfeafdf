//! Reassigns work items, one or many at once (ITEM-REASSIGN).

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use quorate_model::admin::{
    AssignedTo, ErrorDetails, ItemRules, ReassignRequest, ReassignedItem, Reassignment, Subject, WORK_ITEMS_MAX,
};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Caller, Code, Reassign, Refusal, WorkItemId, share_name};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::names::{alias, label};
use quorate_statemachine::catalog::{deputies, read};
use quorate_statemachine::shard::refuse::{
    excluded_assignee, forbidden, item_not_open, not_own_item, own_approval, taken_item,
};
use quorate_statemachine::store::Fatal;
use tokio::time::{Instant, timeout};

use super::assignees::{invalid, people};
use super::runs::check_reason;
use super::take::item_id;
use super::{Human, OperationError, Operations};
use crate::api::envelope::retry;

/// The number of items to read or to change at the same time.
const CONCURRENCY: usize = 32;
/// Time limit of a reassignment. It is shorter than the time that commands wait for an answer.
const TIME_LIMIT: Duration = Duration::from_secs(45);

/// An open work item before the change.
struct OpenWorkItem {
    id: WorkItemId,
    process: String,
    version: u32,
    step: String,
    subject: Option<Subject>,
    from: AssignedTo,
    is_test: bool,
    rules: ItemRules,
    /// The names of the person who requested the run, if the item is an approval.
    requester: Vec<String>,
    /// Whether it is an approval, or a question about calls, that the caller must not give to herself, and would.
    needs_second_person: bool,
}

/// An item of the request.
struct Entry {
    name: String,
    found: Option<OpenWorkItem>,
    result: Result<(), Refusal>,
    /// Whether the item still needs its write.
    is_due: bool,
}

/// What all items of a request have in common.
struct BulkReassignment<'a> {
    operations: &'a Operations,
    caller: &'a Caller,
    /// The caller's processes, unless the caller is an operator.
    owned: BTreeSet<String>,
    id: ChangeId,
    to: &'a Assigned,
    /// The identity id and the address of the new assignee. A group has none.
    names: Vec<String>,
    reason: &'a str,
    deadline: Instant,
}

impl Operations {
    /// Gives work items to another person or group, who gets one message about all of them. People who are neither operators nor owners
    /// can reassign only the items that are assigned to them alone.
    pub async fn reassign(
        &self,
        caller: &Human,
        id: ChangeId,
        request: ReassignRequest,
    ) -> Result<Reassignment, OperationError> {
        let ReassignRequest { mut items, to, reason, dry_run } = request;
        if items.is_empty() || items.len() > WORK_ITEMS_MAX {
            return Err(invalid(format!("items: 1 to {WORK_ITEMS_MAX} ids are required")));
        }
        if !dry_run {
            check_reason(&reason)?;
        }
        let mut seen = BTreeSet::new();
        items.retain(|item| seen.insert(item.clone()));
        let (to, unknown) = self.assignee(&self.catalog().await?, caller, "to", &to)?;
        if !dry_run {
            self.reserve_change(caller, id).await?;
        }
        let owned = if caller.operator { BTreeSet::new() } else { self.api.owned_processes(caller).await? };
        let alias = alias(&self.catalog().await?, &caller.org, &to)?;
        let name = (!matches!(to, Assigned::Group(_))).then(|| to.name().to_owned());
        let bulk = BulkReassignment {
            names: name.into_iter().chain(alias).collect(),
            operations: self,
            owned,
            caller,
            id,
            to: &to,
            reason: &reason,
            deadline: Instant::now() + TIME_LIMIT,
        };
        let entries = futures_util::stream::iter(items).map(|name| bulk.plan(name));
        let mut entries: Vec<Entry> = entries.buffered(CONCURRENCY).collect().await;
        let catalog = self.catalog().await?;
        let own = bulk.own_requests(&catalog, &entries)?;
        let warnings = own.into_iter().chain(unknown).chain(later_steps(&catalog, &caller.org, &entries)?).collect();
        let people = people(entries.iter().filter_map(Entry::former_person).chain([to.name()]), |who| {
            label(&catalog, &caller.org, who).ok().flatten()
        });
        if !dry_run {
            bulk.announce(&mut entries).await?;
            entries = futures_util::stream::iter(entries)
                .map(|entry| bulk.finish(entry))
                .buffered(CONCURRENCY)
                .collect()
                .await;
        }
        let items = entries.into_iter().map(show).collect();
        Ok(Reassignment { items, to: to.clone().into(), dry_run, warnings, people })
    }
}

impl BulkReassignment<'_> {
    /// Says what would happen to an item. The shard decides again when it applies the change.
    async fn plan(&self, name: String) -> Entry {
        let found = self.in_time(self.find(&name)).await;
        let found = match found {
            Ok(found) => found,
            Err(refusal) => return Entry { name, found: None, result: Err(refusal), is_due: false },
        };
        let is_assigned = |assigned: &Assigned| match assigned {
            Assigned::Group(group) => found.from.group.as_ref() == Some(group),
            Assigned::Person(address) => found.from.person.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(address)),
            Assigned::Identity(id) => found.from.person.as_ref() == Some(id),
        };
        let is_own = is_assigned(&Assigned::Identity(self.caller.id.clone()))
            || self.caller.person.clone().is_some_and(|address| is_assigned(&Assigned::Person(address)));
        let manages = self.caller.operator || self.owned.contains(&found.process);
        let (result, is_due) = match (is_assigned(self.to), manages || is_own) {
            // The item may wait for an address that looks like this id. Only the shard can tell.
            (true, true) if matches!(self.to, Assigned::Identity(id) if agentprocess::is_valid_person(id)) => {
                (Ok(()), true)
            }
            (true, _) => (Ok(()), false),
            (false, true) if found.needs_second_person && !is_own => (Err(own_approval()), false),
            (false, true) => {
                self.obstacle(&found.rules, manages).map_or((Ok(()), true), |refusal| (Err(refusal), false))
            }
            (false, false) => (Err(not_own_item()), false),
        };
        Entry { name, found: Some(found), result, is_due }
    }

    fn is_new_assignee(&self, person: &[String]) -> bool {
        share_name(person, self.names.iter().map(String::as_str))
    }

    fn obstacle(&self, rules: &ItemRules, manages: bool) -> Option<Refusal> {
        if !manages && rules.taken_from.is_some() {
            return Some(taken_item());
        }
        if !manages && let Some(reason) = rules.exclusion(self.caller) {
            return Some(forbidden(&format!("{reason} An owner or an operator has to reassign it.")));
        }
        let excluded = rules.excluded.iter().find(|person| !person.as_deputy && self.is_new_assignee(&person.names));
        excluded.map(|person| excluded_assignee(&person.reason))
    }

    /// Warns if people could approve their own requests afterwards (FOUR-EYES).
    fn own_requests(&self, catalog: &GroupState, entries: &[Entry]) -> Result<Option<String>, Fatal> {
        let mut count = 0;
        for found in entries.iter().filter(|entry| entry.is_due).filter_map(|entry| entry.found.as_ref()) {
            let mut gets_it = self.is_new_assignee(&found.requester);
            if let Assigned::Group(group) = self.to {
                for id in &found.requester {
                    gets_it |= read::person(catalog, &self.caller.org, id)?.is_some_and(|it| it.groups.contains(group));
                }
            }
            let requester = || found.requester.iter().map(String::as_str);
            let is_excluded = found.rules.excluded.iter().any(|it| !it.as_deputy && share_name(&it.names, requester()));
            count += usize::from(gets_it && !is_excluded);
        }
        let member = if self.names.is_empty() { "A member of " } else { "" };
        let name = self.to.name();
        Ok((count > 0).then(|| format!("{member}{name} can then approve their own request. Such approvals: {count}.")))
    }

    async fn find(&self, name: &str) -> Result<OpenWorkItem, Refusal> {
        let id = item_id(name)?;
        let mut run = self.operations.api.find_run(self.caller, id.run).await?;
        let step =
            run.open.into_iter().find(|step| step.work_item.as_deref() == Some(name)).ok_or_else(item_not_open)?;
        let (from, is_test) = (step.assigned_to.ok_or_else(item_not_open)?, run.mode == "test");
        let rules = run.item_rules.remove(name).unwrap_or_default();
        let requester =
            run.requester_aliases.into_iter().chain([run.started_by]).filter(|_| step.kind == "approve").collect();
        let can_release_calls = step.kind == "approve" || run.offers.get(name).is_some_and(|offer| offer.shows_calls);
        let needs_second_person = can_release_calls
            && share_name(&self.names, self.caller.own_names())
            && self.operations.api.bindings(&self.caller.org, &run.process).await?.rules.second_person;
        Ok(OpenWorkItem {
            id,
            process: run.process,
            version: run.version,
            step: step.id,
            subject: run.subject,
            from,
            is_test,
            rules,
            requester,
            needs_second_person,
        })
    }

    /// Reassigns the first item together with the notice about all. So the new assignee is told, even if the node fails afterwards.
    ///
    /// Also tries items that have the new assignee already: if a copy of this request has moved one, it has told the assignee, too.
    async fn announce(&self, entries: &mut [Entry]) -> Result<(), Refusal> {
        for index in 0..entries.len() {
            let count = entries.iter().filter(|entry| entry.is_due && entry.live_item().is_some()).count();
            let entry = &mut entries[index];
            let Some(item) = entry.live_item().filter(|_| count > 0) else { continue };
            let result = self.write(item, u32::try_from(count).unwrap_or(u32::MAX)).await;
            entry.is_due = false;
            match result {
                Ok(()) => break,
                Err(refusal) if refusal.code == Code::Retry => return Err(refusal),
                Err(refusal) => entry.result = unless_assigned(refusal),
            }
        }
        Ok(())
    }

    async fn finish(&self, mut entry: Entry) -> Entry {
        let item = entry.found.as_ref().map(|found| found.id);
        if let Some(item) = item.filter(|_| entry.is_due) {
            entry.result = self.write(item, 0).await.or_else(unless_assigned);
        }
        entry
    }

    async fn write(&self, item: WorkItemId, announced: u32) -> Result<(), Refusal> {
        if Instant::now() >= self.deadline {
            return Err(too_slow());
        }
        let change = Reassign { item, to: self.to.clone(), reason: self.reason.to_owned(), announced };
        let written =
            self.operations.api.repair_run(self.caller, self.id, item.run, WriteAction::Reassign(Box::new(change)));
        self.in_time(written).await
    }

    async fn in_time<T>(&self, work: impl Future<Output = Result<T, Refusal>>) -> Result<T, Refusal> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        timeout(left, work).await.unwrap_or_else(|_| Err(too_slow()))
    }
}

impl Entry {
    fn former_person(&self) -> Option<&str> {
        self.found.as_ref()?.from.person.as_deref()
    }

    /// The item, if it can be reassigned, and people are told of its run.
    fn live_item(&self) -> Option<WorkItemId> {
        self.found.as_ref().filter(|found| !found.is_test && self.result.is_ok()).map(|found| found.id)
    }
}

fn too_slow() -> Refusal {
    retry("the time for this request is over")
}

/// An item that has the new assignee already is no failure.
fn unless_assigned(refusal: Refusal) -> Result<(), Refusal> {
    if refusal.issues == ["already_assigned"] { Ok(()) } else { Err(refusal) }
}

/// Warns of later steps of these runs that would still go to a former assignee.
fn later_steps(catalog: &GroupState, org: &str, entries: &[Entry]) -> Result<BTreeSet<String>, Fatal> {
    let moved = || entries.iter().filter(|entry| entry.is_due).filter_map(|entry| entry.found.as_ref());
    let versions: BTreeSet<_> =
        moved().filter_map(|it| Some((&it.process, it.version, it.from.group.as_ref()?))).collect();
    let mut warnings = BTreeSet::new();
    for (process, version, group) in versions {
        let roles = read::version(catalog, org, process, version)?.map_or_default(|row| row.roles);
        for (role, _) in roles.iter().filter(|(_, bound)| *bound == group) {
            warnings.insert(format!(
                "Later steps of the role {role} in version {version} of {process} still go to {group}, unless you bind the role to \
                 another group."
            ));
        }
    }
    let absences = deputies::absences(catalog, org)?;
    for person in moved().filter_map(|found| found.from.person.as_deref()) {
        if !absences.iter().any(|row| row.person.name().eq_ignore_ascii_case(person) && row.absence.until.is_none()) {
            warnings.insert(format!("Later steps for {person} still go to this person, unless a delegate gets them."));
        }
    }
    Ok(warnings)
}

fn show(Entry { name, found, result, .. }: Entry) -> ReassignedItem {
    let error = result.err().map(ErrorDetails::from);
    let (process, step, subject, assigned_before) = match found {
        Some(found) => (Some(found.process), Some(found.step), found.subject, Some(found.from)),
        None => (None, None, None, None),
    };
    ReassignedItem { item: name, process, step, subject, assigned_before, error }
}
