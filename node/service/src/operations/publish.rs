//! Publishes drafts (§7), and binds the roles of versions to groups (ROLE-VERSIONS).

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::admin::{MapRequest, PublishRequest, Published, Version};
use quorate_model::bindings::BindingsFile;
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId, SetBindings};
use quorate_proto::{Caller, CallerKind};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::roles::issues as role_issues;
use quorate_statemachine::catalog::{bindings, executed, read, refuse_changed_draft};
use quorate_statemachine::store::Fatal;

use super::bindings_plan::{Target, refuse_machine};
use super::draft_bindings::{joint_hash, refuse_unseen_bindings};
use super::drafts::no_draft;
use super::present_bindings::PresentBindings;
use super::protection::CheckedChange;
use super::versions::unapproved_writes_of;
use super::{OperationError, Operations, Owner, Publisher};
use crate::api::people::notices::groups_with_members;

impl Operations {
    /// Publishes the draft of a process as a new version, together with its bindings.
    pub async fn publish(
        &self,
        caller: &Publisher,
        id: ChangeId,
        process: &str,
        request: PublishRequest,
    ) -> Result<Published, OperationError> {
        caller.check(process)?;
        let catalog = self.catalog().await?;
        let mut changes = Vec::new();
        let reply = if let Some(result) = executed(&catalog, id)? {
            self.api.groups().spread_catalog().await?;
            // Somebody may have imported another draft since.
            result?
        } else {
            let name = process.to_owned();
            let checked = self.in_proof_thread(&catalog, caller, move |operations, catalog, caller| {
                operations.publish_command(catalog, caller, &name, request)
            });
            let command = checked.await?;
            if let CatalogCommand::SetBindings(set) = command {
                changes.clone_from(&set.changes);
                self.carry_out(caller, id, CheckedChange::new(&catalog, caller, *set)?).await?
            } else {
                self.change_catalog(caller, id, command).await?
            }
        };
        if reply == CatalogReply::Done {
            return Err(self.waits_for_second(&caller.org, process).await);
        }
        let bindings = self.api.bindings(&caller.org, process).await?;
        if bindings.rules.controls.is_strict() || !changes.is_empty() {
            self.api.spread_rules(&caller.org, process).await?;
        }
        let CatalogReply::Published { version, created } = reply else {
            return Err(Fatal("unexpected reply to a publish command".to_owned()).into());
        };
        if !created && !changes.is_empty() {
            self.api.spread_roles(&caller.org, process, version).await?;
        }
        let unapproved_writes = unapproved_writes_of(&self.catalog().await?, &caller.org, process, version)?;
        let version = self.version(&caller.org, process, version).await?;
        let groups = version.roles.values().chain(&version.escalations);
        // Only a new version gets the role bindings of this request.
        let warnings = if created { self.unseen_groups(&catalog, &caller.org, groups)? } else { Vec::new() };
        Ok(Published { created, version, warnings, changes, unapproved_writes })
    }

    /// Binds roles of a version to other groups.
    pub async fn map_roles(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
        version: u32,
        request: MapRequest,
    ) -> Result<Version, OperationError> {
        caller.check(process)?;
        let issues = self.undeclared_groups(&caller.org, &request.roles);
        if !issues.is_empty() {
            return Err(OperationError::invalid("The roles were not changed. Fix all issues and try again.", issues));
        }
        let map = CatalogCommand::MapRoles {
            org: caller.org.clone(),
            process: process.to_owned(),
            version,
            roles: request.roles,
            by: caller.id.clone(),
        };
        self.change_catalog(caller, id, map).await?;
        // If this fails, the client can repeat the request to complete it.
        self.api.spread_roles(&caller.org, process, version).await?;
        self.version(&caller.org, process, version).await
    }

    /// Checks the draft and the request.
    fn publish_command(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        process: &str,
        request: PublishRequest,
    ) -> Result<CatalogCommand, OperationError> {
        let draft = read::draft(catalog, &caller.org, process)?.ok_or_else(|| no_draft(process))?.draft;
        let mut present = PresentBindings::read(catalog, &caller.org, process)?;
        let own = bindings::of_draft(catalog, &caller.org, process)?;
        // First of all checks, since issues of a draft that someone else imported would be misleading.
        if let Some(own) = &own {
            refuse_unseen_bindings(caller, &draft, &joint_hash(&draft, own, &present), request.hash.as_deref())?;
        } else if let Some(changed) = refuse_changed_draft(&draft, request.hash.as_deref()) {
            return Err(changed.into());
        }
        // Other roles keep their group from the latest version (ROLE-VERSIONS).
        present.file.roles.retain(|role, _| draft.process.roles().contains(&role.as_str()));
        let base = match &own {
            Some(own) => self.check_draft_bindings(catalog, caller, &draft, own)?.file,
            None => present.file.clone(),
        };
        let mut roles = base.roles;
        roles.extend(request.roles);
        let is_bound = present.number > 0 || own.is_some() || caller.kind != CallerKind::Human;
        let escalations = request.escalations.or(base.escalations.filter(|_| is_bound));
        let wanted = BindingsFile { roles: roles.clone(), escalations: escalations.clone(), bindings: base.bindings };
        refuse_machine(caller, &wanted.changes_since(&present.file))?;
        let organizations = self.organizations.get();
        let settings = organizations.get(&caller.org);
        let escalations = escalations.or_else(|| settings.and_then(|s| s.escalation_group.clone()));
        let mut issues = role_issues(&draft.process, &roles);
        issues.extend(self.undeclared_groups(&caller.org, &roles));
        let file = (self.read_process)(None, draft.source.as_bytes());
        issues.extend(self.not_offered(&file));
        if !issues.is_empty() {
            return Err(OperationError::invalid(
                format!("{process} was not published. Fix all issues and try again."),
                issues,
            ));
        }
        if own.is_some() {
            let plan = self.plan_publication(catalog, caller, &draft, &wanted)?;
            return Ok(CatalogCommand::SetBindings(Box::new(plan.set)));
        }
        present.file = wanted;
        if present.number > 0 && present.latest.as_ref().is_none_or(|latest| latest.hash != draft.hash) {
            let target = Target { process: &draft.process, is_new: true, is_in_draft: false };
            let (read, _) = self.read_bindings(catalog, caller, &present, &target, None)?;
            present.file.bindings.rules.controls.first_version = read.bindings.rules.controls.first_version;
        }
        let latest = present.latest.as_ref().map_or((0, 0), |latest| (latest.number, latest.mapping));
        let bound = &present.file.bindings.rules;
        let depends_on_version = bound.controls.is_strict() || !bound.four_eyes.is_empty();
        Ok(CatalogCommand::SetBindings(Box::new(SetBindings {
            org: caller.org.clone(),
            process: process.to_owned(),
            by: caller.id.clone(),
            // Fails if the process has got other bindings since the check above.
            seen_number: Some(present.number),
            seen_version: depends_on_version.then_some(latest),
            publish: Some(draft.hash),
            roles,
            escalations,
            bindings: present.file.bindings,
            ..SetBindings::default()
        })))
    }

    /// Issues for groups that are not in the organization's settings (ROLE-UNMAPPED).
    fn undeclared_groups(&self, org: &str, roles: &BTreeMap<String, String>) -> Vec<String> {
        let organizations = self.organizations.get();
        let Some(declared) = organizations.get(org).and_then(|o| o.groups.as_ref()) else { return Vec::new() };
        let unknown = roles.iter().filter(|(_, group)| !declared.contains(*group));
        unknown
            .map(|(role, group)| {
                format!("roles.{role}: the settings of {org} have no group {group}; use one of its groups")
            })
            .collect()
    }

    /// Warnings for groups without known members, unless the settings list the organization's groups (ROLE-UNMAPPED).
    pub(super) fn unseen_groups<'a>(
        &self,
        catalog: &GroupState,
        org: &str,
        groups: impl Iterator<Item = &'a String>,
    ) -> Result<Vec<String>, Fatal> {
        let groups: BTreeSet<&String> = groups.filter(|group| !(self.has_seen_group)(org, group)).collect();
        if groups.is_empty() || self.organizations.get().get(org).is_some_and(|o| o.groups.is_some()) {
            return Ok(Vec::new());
        }
        let known = groups_with_members(catalog, org)?;
        let unseen = groups.into_iter().filter(|group| !known.contains(*group));
        Ok(unseen.map(|group| format!("no member of group {group} has signed in yet; is the name correct?")).collect())
    }
}
