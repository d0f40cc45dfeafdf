//! The commands about one process: drafts, versions and role maps. Each change adds a row to the organization's audit
//! record.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogReply, ImportDraft};
use quorate_proto::{ClientInfo, Code, Refusal, codec};

use crate::catalog::apply::CommandResult;
use crate::catalog::keys::{self, Key};
use crate::catalog::rows::{AuditAction, AuditRow, DraftRow, HeadRow, VersionRow};
use crate::catalog::{read, roles};
use crate::replay;
use crate::store::{Fatal, Store};

/// A command of an operator about one process.
pub(in crate::catalog) struct ProcessCommand<'a> {
    pub store: &'a mut dyn Store,
    pub at: Timestamp,
    pub org: &'a str,
    pub process: &'a str,
    /// Identity id of the operator.
    pub by: &'a str,
    pub client: &'a ClientInfo,
}

impl ProcessCommand<'_> {
    /// Stores a draft and replaces the process's previous one. Only operators see drafts.
    pub fn import_draft(self, draft: &ImportDraft) -> Result<CommandResult, Fatal> {
        let row = DraftRow { draft: draft.clone(), imported_at: self.at };
        self.store.put(Key::Draft(self.org, self.process).encode(), codec::encode(&row));
        if crate::catalog::bindings::of_draft(self.store, self.org, self.process)?.is_some() {
            self.store.delete(Key::DraftBindings(self.org, self.process).encode());
        }
        self.add_audit_row(AuditAction::Imported { hash: draft.hash.clone() })?;
        Ok(Ok(CatalogReply::DraftImported))
    }

    /// Makes the draft the next version. If the latest version is identical, returns that one (PUB-AGAIN). `seen` is the
    /// hash of the draft that the publisher saw.
    ///
    /// The draft stays, so that a repeated call finds it and returns the same version.
    pub fn publish(
        self,
        roles: &BTreeMap<String, String>,
        escalations: Option<&str>,
        seen: Option<&str>,
    ) -> Result<CommandResult, Fatal> {
        let (org, process) = (self.org, self.process);
        let Some(draft) = read::draft(self.store, org, process)?.map(|row| row.draft) else {
            let message = format!("There is no draft of {process}. Import its PROCESS.md first.");
            return Ok(Err(Refusal::new(Code::NotFound, message)));
        };
        if let Some(changed) = refuse_changed_draft(&draft, seen) {
            return Ok(Err(changed));
        }
        let allows_spaces = replay::GROUPS_WITH_SPACES.applies(self.store)?;
        let mut issues = roles::issues_with(allows_spaces, &draft.process, roles);
        if escalations.is_some_and(|group| !roles::is_group_with(allows_spaces, group)) {
            issues.push("escalations: not a group id".to_owned());
        }
        if !issues.is_empty() {
            return Ok(Err(Refusal::new(
                Code::Invalid,
                "The process was not published. Fix all issues and try again.",
            )
            .with_issues(issues)));
        }
        let head = read::head(self.store, org, process)?.unwrap_or_default();
        let latest = read::version(self.store, org, process, head.latest)?;
        if latest.is_some_and(|version| version.hash == draft.hash) {
            return Ok(Ok(CatalogReply::Published { version: head.latest, created: false }));
        }
        let number = head.latest + 1;
        let action = AuditAction::Published { version: number, hash: draft.hash.clone(), roles: roles.clone() };
        let version = VersionRow {
            number,
            hash: draft.hash,
            process: draft.process,
            body: draft.body,
            roles: roles.clone(),
            mapping: 0,
            escalations: escalations.map(str::to_owned),
            published_at: self.at,
            by: self.by.to_owned(),
            retired: head.retired,
        };
        self.store.put(Key::Version(org, process, number).encode(), codec::encode(&version));
        self.store.put(Key::Source(org, process, number).encode(), codec::encode(&draft.source));
        // A new version does not bring a retired process back.
        self.store.put(Key::Head(org, process).encode(), codec::encode(&HeadRow { latest: number, ..head }));
        if !head.retired {
            self.store.put(Key::Active(org, process).encode(), Vec::new());
        }
        self.add_audit_row(action)?;
        Ok(Ok(CatalogReply::Published { version: number, created: true }))
    }

    /// Maps roles of a published version to other groups (ROLE-VERSIONS). Other roles keep their groups.
    pub fn map_roles(self, number: u32, changes: &BTreeMap<String, String>) -> Result<CommandResult, Fatal> {
        let (org, process) = (self.org, self.process);
        let Some(mut version) = read::version(self.store, org, process, number)? else {
            return Ok(Err(no_such_process(&format!("{process} with version {number}"))));
        };
        if crate::catalog::bindings::rules(self.store, org, process)?.is_some_and(|row| row.rules.controls.protected) {
            let message =
                format!("{process} is protected, so other groups need a second owner. Change roles in its bindings.");
            return Ok(Err(Refusal::new(Code::Forbidden, message)));
        }
        let issues = roles::binding_issues(replay::GROUPS_WITH_SPACES.applies(self.store)?, &version.process, changes);
        if !issues.is_empty() {
            return Ok(Err(Refusal::new(Code::Invalid, "The roles were not changed. Fix all issues and try again.")
                .with_issues(issues)));
        }
        version.roles.extend(changes.clone());
        version.mapping += 1;
        self.store.put(Key::Version(org, process, number).encode(), codec::encode(&version));
        self.add_audit_row(AuditAction::Mapped { version: number, roles: version.roles })?;
        Ok(Ok(CatalogReply::RolesMapped))
    }

    /// Removes a process from `list_processes`, or restores it. A retired process cannot be started, but its runs
    /// continue (VERSIONS).
    pub fn retire(self, retired: bool) -> Result<CommandResult, Fatal> {
        let (org, process) = (self.org, self.process);
        let Some(head) = read::head(self.store, org, process)? else { return Ok(Err(no_such_process(process))) };
        // A repeated call changes nothing and leaves no second audit row.
        if head.retired != retired {
            self.store.put(Key::Head(org, process).encode(), codec::encode(&HeadRow { retired, ..head }));
            let active = Key::Active(org, process).encode();
            if retired {
                self.store.delete(active);
            } else {
                self.store.put(active, Vec::new());
            }
            self.add_audit_row(if retired { AuditAction::Retired } else { AuditAction::Restored })?;
        }
        Ok(Ok(CatalogReply::Retired))
    }

    /// Retires a version, or restores it. Its runs continue (VERSIONS). Calls without a version get the latest one, so that one stays.
    pub fn retire_version(self, version: u32, retired: bool) -> Result<CommandResult, Fatal> {
        let (org, process) = (self.org, self.process);
        if read::version(self.store, org, process, version)?.is_none() {
            return Ok(Err(no_such_process(&format!("{process} with version {version}"))));
        }
        if retired && read::head(self.store, org, process)?.is_some_and(|head| head.latest == version) {
            let message = format!(
                "Version {version} is the latest of {process}. Publish a newer one first, or retire the whole process."
            );
            return Ok(Err(Refusal::new(Code::Conflict, message)));
        }
        let key = Key::RetiredVersion(org, process, version).encode();
        match (self.store.get(&key)?.is_some(), retired) {
            (false, true) => {
                self.store.put(key, Vec::new());
                self.add_audit_row(AuditAction::VersionRetired { version })?;
            }
            (true, false) => {
                self.store.delete(key);
                self.add_audit_row(AuditAction::VersionRestored { version })?;
            }
            (true, true) | (false, false) => {}
        }
        Ok(Ok(CatalogReply::Retired))
    }

    pub fn add_audit_row(self, action: AuditAction) -> Result<(), Fatal> {
        let last = self.store.scan(keys::audit_rows(self.org, None), true, 1)?.pop();
        let sequence = last.map_or(Ok(0), |(key, _)| read::suffix(&key).map(u64::from_be_bytes))? + 1;
        let client = self.client.clone();
        let row = AuditRow { at: self.at, by: self.by.to_owned(), process: self.process.to_owned(), action, client };
        self.store.put(Key::Audit(self.org, sequence).encode(), codec::encode(&row));
        Ok(())
    }
}

/// Refuses to publish a draft that the publisher has not seen: `seen` is the hash of the draft that they saw.
pub fn refuse_changed_draft(draft: &ImportDraft, seen: Option<&str>) -> Option<Refusal> {
    seen.filter(|seen| *seen != draft.hash)?;
    let ImportDraft { process, hash, by, .. } = draft;
    let message = format!(
        "The draft of {} is not the one you saw: the current one was imported by {by} and has hash {hash}. Look at it, \
         or import yours again, then publish with its hash.",
        process.name
    );
    Some(Refusal::new(Code::Conflict, message))
}

fn no_such_process(process: &str) -> Refusal {
    let message = format!("No published process is named {process}. Look for it with quorate process list.");
    Refusal::new(Code::NotFound, message)
}
