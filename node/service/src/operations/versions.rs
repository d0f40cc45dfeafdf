//! Published processes and their versions (VERSIONS).

use quorate_model::admin::{PageQuery, ProcessItem, ProcessPage, Version, VersionPage};
use quorate_model::bindings::unapproved_writes;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::{Caller, Code};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::read::{self, VersionRow};
use quorate_statemachine::store::Read;

use super::{OperationError, Operations, Owner, Viewer};

impl Operations {
    /// Lists the published processes, sorted by name.
    pub async fn list_processes(&self, caller: &Viewer, page: &PageQuery) -> Result<ProcessPage, OperationError> {
        let limit = page.limit()?;
        let catalog = self.catalog().await?;
        let heads = match caller.processes_after(page.after.as_deref()) {
            None => read::heads(&catalog, &caller.org, page.after.as_deref(), limit + 1)?,
            Some(own) => {
                let mut heads = Vec::new();
                for process in own {
                    heads.extend(read::head(&catalog, &caller.org, process)?.map(|head| (process.clone(), head)));
                }
                heads
            }
        };
        let next = (heads.len() > limit).then(|| heads[limit - 1].0.clone());
        let mut items = Vec::new();
        for (process, head) in heads.into_iter().take(limit) {
            let latest = read::version(&catalog, &caller.org, &process, head.latest)?;
            let systems = latest.map_or_default(|latest| latest.process.systems);
            items.push(ProcessItem { process, latest_version: head.latest, retired: head.retired, systems });
        }
        Ok(ProcessPage { items, next })
    }

    /// Shows a process and its versions, newest first.
    pub async fn show_process(
        &self,
        caller: &Viewer,
        process: &str,
        page: &PageQuery,
    ) -> Result<VersionPage, OperationError> {
        caller.check(process)?;
        self.versions(&caller.org, process, page).await
    }

    pub async fn show_version(&self, caller: &Viewer, process: &str, version: u32) -> Result<Version, OperationError> {
        caller.check(process)?;
        self.version(&caller.org, process, version).await
    }

    /// Returns the PROCESS.md of a version, exactly as imported.
    pub async fn version_source(&self, caller: &Viewer, process: &str, version: u32) -> Result<String, OperationError> {
        caller.check(process)?;
        let catalog = self.catalog().await?;
        let source = read::source(&catalog, &caller.org, process, version)?;
        source.ok_or_else(|| no_version(process, version))
    }

    /// Retires a process: it cannot be started any more and is hidden from agents.
    pub async fn retire_process(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
    ) -> Result<VersionPage, OperationError> {
        caller.check(process)?;
        self.set_retired(id, caller, process, true).await
    }

    pub async fn restore_process(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
    ) -> Result<VersionPage, OperationError> {
        caller.check(process)?;
        self.set_retired(id, caller, process, false).await
    }

    /// Retires a version: it cannot be started any more.
    pub async fn retire_version(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
        version: u32,
    ) -> Result<Version, OperationError> {
        caller.check(process)?;
        self.set_version_retired(id, caller, (process, version), true).await
    }

    pub async fn restore_version(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
        version: u32,
    ) -> Result<Version, OperationError> {
        caller.check(process)?;
        self.set_version_retired(id, caller, (process, version), false).await
    }

    async fn set_retired(
        &self,
        id: ChangeId,
        caller: &Caller,
        process: &str,
        retired: bool,
    ) -> Result<VersionPage, OperationError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let change = CatalogCommand::Retire { org, process: process.to_owned(), retired, by };
        self.change_catalog(caller, id, change).await?;
        self.versions(&caller.org, process, &PageQuery { after: None, limit: Some(1) }).await
    }

    async fn set_version_retired(
        &self,
        id: ChangeId,
        caller: &Caller,
        (process, version): (&str, u32),
        retired: bool,
    ) -> Result<Version, OperationError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let change = CatalogCommand::RetireVersion { org, process: process.to_owned(), version, retired, by };
        self.change_catalog(caller, id, change).await?;
        self.version(&caller.org, process, version).await
    }

    pub(super) async fn version(&self, org: &str, process: &str, version: u32) -> Result<Version, OperationError> {
        let catalog = self.catalog().await?;
        let row = read::version(&catalog, org, process, version)?;
        row.map(|row| to_version(row, &catalog, org)).ok_or_else(|| no_version(process, version))
    }

    async fn versions(&self, org: &str, process: &str, page: &PageQuery) -> Result<VersionPage, OperationError> {
        let limit = page.limit()?;
        let before = page.after_number()?;
        let catalog = self.catalog().await?;
        let Some(head) = read::head(&catalog, org, process)? else {
            return Err(OperationError::new(Code::NotFound, format!("There is no published process {process}.")));
        };
        let rows = read::versions(&catalog, org, process, before, limit + 1)?;
        let next = (rows.len() > limit).then(|| rows[limit - 1].number.to_string());
        let items = rows.into_iter().take(limit).map(|row| to_version(row, &catalog, org)).collect();
        Ok(VersionPage {
            process: process.to_owned(),
            latest_version: head.latest,
            retired: head.retired,
            items,
            unapproved_writes: unapproved_writes_of(&catalog, org, process, head.latest)?,
            next,
        })
    }
}

pub(super) fn unapproved_writes_of(
    catalog: &GroupState,
    org: &str,
    process: &str,
    version: u32,
) -> Result<Vec<String>, OperationError> {
    let row = read::version(catalog, org, process, version)?.ok_or_else(|| no_version(process, version))?;
    let controls = bindings::rules(catalog, org, process)?.map_or_default(|row| row.rules.controls);
    Ok(unapproved_writes(&row.process, &controls))
}

fn no_version(process: &str, version: u32) -> OperationError {
    OperationError::new(Code::NotFound, format!("There is no version {version} of {process}."))
}

fn to_version(row: VersionRow, catalog: &dyn Read, org: &str) -> Version {
    Version {
        published_by_name: label(catalog, org, &row.by).ok().flatten(),
        process: row.process.name,
        version: row.number,
        description: row.process.description,
        hash: row.hash,
        roles: row.roles,
        escalations: row.escalations,
        systems: row.process.systems,
        published_at: row.published_at.to_string(),
        published_by: row.by,
        retired: row.retired,
    }
}
