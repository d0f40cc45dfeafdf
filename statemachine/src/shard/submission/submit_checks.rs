//! Early checks of whether a caller may submit work. The server makes them before it reads and hashes the cited files.
//! The command itself checks again.

use agentprocess::json::{Object, Value};
use agentprocess::{EvidenceKind, same_person};
use quorate_proto::shard::Token;
use quorate_proto::{Caller, CallerKind, RunId, WorkItemId};
use quorate_views::work_item::Assignee;

use crate::shard::people::assignee::is_assignee;
use crate::shard::run::data;
use crate::shard::run::head::Assigned;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Whether the token's claim is the current claim of its step. Does not check the lease: the group's clock decides
/// about it when the command runs.
pub fn is_current_claim(store: &dyn Read, org: &str, token: &Token) -> Result<bool, Fatal> {
    let Some(head) = read::head(store, org, token.run)?.filter(|head| head.ended.is_none()) else { return Ok(false) };
    let claim = head.steps.get(token.step as usize).and_then(|step| step.claim.as_ref());
    Ok(claim.is_some_and(|claim| claim.number == token.number && claim.holder == token.holder))
}

/// Whether the caller may decide this open work item, and `snapshot` is current.
pub fn can_complete(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    (run, work_item, snapshot): (RunId, &str, &str),
) -> Result<bool, Fatal> {
    let Some(head) = read::head(store, &caller.org, run)?.filter(|head| head.ended.is_none()) else { return Ok(false) };
    let id = work_item.parse::<WorkItemId>().ok().filter(|id| id.run == run);
    let item = id.and_then(|id| head.open_item(id.number));
    if !item.map_or(Ok(false), |(step, _)| is_assignee(store, caller, &head, step))? {
        return Ok(false);
    }
    let definition = definitions.of(store, &head)?;
    let run_data = data::run_data(&head, &definition.process, &Journal::new(store, run))?;
    Ok(data::snapshot(&run_data) == snapshot)
}

/// The evidence of the submitted work that a check has escalated, if this open work item is about it (CHK-CANDIDATE).
pub fn candidate_evidence(
    store: &dyn Read,
    org: &str,
    run: RunId,
    work_item: &str,
) -> Result<Option<Vec<(EvidenceKind, String)>>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let id = work_item.parse::<WorkItemId>().ok().filter(|id| id.run == run);
    let step = id.and_then(|id| head.open_item(id.number)).map(|(step, _)| step);
    let Some(check) = step.and_then(|step| head.steps[step].check.escalated) else { return Ok(None) };
    let candidate = data::escalation(check.at, &Journal::new(store, run))?.candidate;
    Ok(Some(candidate.evidence.into_iter().map(|item| (item.kind, item.reference)).collect()))
}

/// Whether the caller may decide a work item with this `assignedTo`.
pub fn is_assigned(caller: &Caller, assigned_to: &Object) -> bool {
    let text = |name| assigned_to.get(name).and_then(Value::as_str).map(str::to_owned);
    let person =
        text(Assignee::PERSON).into_iter().flat_map(|who| [Assigned::Person(who.clone()), Assigned::Identity(who)]);
    text(Assignee::GROUP).map(Assigned::Group).into_iter().chain(person).any(|assigned| can_decide(caller, &assigned))
}

/// Whether a work item is assigned to the caller, by the caller's current groups (GROUP-LIVE).
pub(crate) fn can_decide(caller: &Caller, assigned: &Assigned) -> bool {
    caller.kind == CallerKind::Human
        && match assigned {
            Assigned::Group(group) => caller.groups.contains(group),
            Assigned::Person(person) => caller.person.as_ref().is_some_and(|own| same_person(own, person)),
            Assigned::Identity(id) => caller.id == *id,
        }
}
