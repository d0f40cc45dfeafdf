//! What happens before the rules of a process get weaker: its owners are told, and a protected process needs a second person.

use quorate_model::admin::Applied;
use quorate_model::bindings::{BindingsFile, changed_steps, weaker_rules};
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId, SetBindings};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Caller, CallerKind, Code, GroupId, Refusal};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::bindings::{self, Proposal};
use quorate_statemachine::catalog::read;
use quorate_statemachine::rights;

use super::present_bindings::PresentBindings;
use super::{OperationError, Operations};
use crate::jobs::notices::{WEAKER_RULES, tell_owners};

/// A checked change of bindings, or a new version, or both.
pub(super) struct CheckedChange {
    pub(super) set: SetBindings,
    pub(super) before: BindingsFile,
    pub(super) weaker: Vec<String>,
}

impl CheckedChange {
    /// Refuses a machine that would weaken a process with controls.
    pub(super) fn new(catalog: &GroupState, caller: &Caller, set: SetBindings) -> Result<Self, OperationError> {
        let PresentBindings { file: before, latest, number, .. } =
            PresentBindings::read(catalog, &set.org, &set.process)?;
        let rules = &before.bindings.rules;
        let wanted = BindingsFile {
            roles: set.roles.clone(),
            escalations: set.escalations.clone().or(before.escalations.clone()),
            bindings: set.bindings.clone(),
        };
        // Only an operator sets the first bindings, and no owner relies on a rule yet.
        let mut weaker = if number == 0 { Vec::new() } else { weaker_rules(&before, &wanted) };
        let draft = match &set.import {
            Some(draft) => Some(draft.clone()),
            None if set.publish.is_some() => read::draft(catalog, &set.org, &set.process)?.map(|row| row.draft),
            None => None,
        };
        if let Some((old, new)) =
            latest.as_ref().zip(draft.as_ref()).filter(|_| rules.controls.is_strict() || !rules.four_eyes.is_empty())
        {
            let mut steps = changed_steps(&old.process, &new.process, &rules.controls);
            if steps.is_empty() && rules.controls.protected && old.hash != new.hash {
                steps.push("agents and approvers get other texts or fields".to_owned());
            }
            weaker.extend(steps.into_iter().map(|line| format!("version {}: {line}", old.number + 1)));
        }
        if caller.kind != CallerKind::Human && rules.controls.is_strict() && !weaker.is_empty() {
            let message = "This version could lead around the rules of the process. An owner must publish it.";
            return Err(Refusal::new(Code::Forbidden, message).with_issues(weaker).into());
        }
        Ok(Self { set, before, weaker })
    }

    /// The proposed change, with the caller as its author.
    pub(super) fn confirm(
        catalog: &GroupState,
        caller: &Caller,
        process: &str,
        id: &str,
    ) -> Result<Self, OperationError> {
        let found = bindings::proposal(catalog, &caller.org, process, catalog.at)?;
        let Some(Proposal { set, .. }) = found.filter(|proposal| Proposal::id_of(&proposal.set) == id) else {
            let message = "No change with this id waits. It was made or replaced, or is older than a week.";
            return Err(OperationError::new(Code::NotFound, message));
        };
        let draft = read::draft(catalog, &caller.org, process)?.map(|row| row.draft.hash);
        if set.publish.is_some() && set.publish != draft {
            return Err(OperationError::new(
                Code::Conflict,
                "Somebody has replaced the draft of this change. Propose it again.",
            ));
        }
        Self::new(catalog, caller, SetBindings { by: caller.id.clone(), ..set })
    }

    /// The id of its proposal, if it needs a second person.
    fn proposal(&self) -> Option<String> {
        (self.before.bindings.rules.controls.protected && !self.weaker.is_empty()).then(|| Proposal::id_of(&self.set))
    }

    pub(super) fn describe(&self, applied: &mut Applied) {
        applied.changes.clone_from(&self.set.changes);
        applied.weaker.clone_from(&self.weaker);
        applied.proposal = self.proposal();
    }

    pub(super) fn publishes(&self) -> bool {
        self.set.publish.is_some()
    }
}

impl Operations {
    /// Makes the change, or leaves it to a second person. Then the reply is [`CatalogReply::Done`].
    pub(super) async fn carry_out(
        &self,
        caller: &Caller,
        id: ChangeId,
        plan: CheckedChange,
    ) -> Result<CatalogReply, OperationError> {
        let proposal = plan.proposal();
        // First, so that no crash or lost connection hides a change.
        if !plan.weaker.is_empty() {
            self.tell_owners(caller, &plan, proposal.is_some()).await?;
        }
        let is_owner = plan.before.bindings.rules.access.owners.iter().any(|owner| rights::names(owner, caller));
        let set = Box::new(plan.set);
        let command = match proposal {
            Some(_) => CatalogCommand::ProposeBindings { set, is_owner },
            None => CatalogCommand::SetBindings(set),
        };
        self.change_catalog(caller, id, command).await
    }

    /// The refusal after [`Self::carry_out`] has left a change to a second person.
    pub(super) async fn waits_for_second(&self, org: &str, process: &str) -> OperationError {
        let found = self
            .catalog()
            .await
            .ok()
            .and_then(|catalog| bindings::proposal(&catalog, org, process, catalog.at).ok()?);
        let id = found.map_or_else(|| "ID".to_owned(), |proposal| Proposal::id_of(&proposal.set));
        let message = format!(
            "{process} is protected, so nothing is changed yet. Within a week, another person must confirm this change, and one of you \
             two must be an owner. Your own confirmation does not count. Confirm it on the Bindings page, or with quorate process bindings {process} --confirm {id}"
        );
        Refusal::new(Code::Conflict, message).with_issues(vec!["second_owner_needed".to_owned()]).into()
    }

    /// The owners before the change. Without any, the operators.
    async fn tell_owners(
        &self,
        caller: &Caller,
        plan: &CheckedChange,
        is_protected: bool,
    ) -> Result<(), OperationError> {
        let details = NoticeDetails {
            protected: Some(is_protected),
            weaker: Some(plan.weaker.clone()),
            ..NoticeDetails::by(caller)
        };
        let access = &plan.before.bindings.rules.access;
        let tell = tell_owners(WEAKER_RULES, &caller.org, &plan.set.process, access, details);
        self.api.groups().propose(GroupId::Shard(0), tell).await??;
        Ok(())
    }
}
