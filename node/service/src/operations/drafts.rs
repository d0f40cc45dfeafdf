//! Drafts: imported processes that are not published yet (§7).

use agentprocess::workflow::Workflows;
use agentprocess::{CHECK_PROFILE, Document, Issue, PARALLEL_PROFILE, ServerCapabilities, WORKFLOW_PROFILE};
use quorate_model::admin::{BindingsOfDraft, Draft, DraftPage, ImportQuery, PageQuery, RoleToBind};
use quorate_model::bindings::{BindingsFile, unapproved_writes};
use quorate_model::line_ends;
use quorate_proto::Code;
use quorate_proto::catalog::{CatalogCommand, ChangeId, ImportDraft};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::read::{self, DraftRow, VersionRow};
use quorate_statemachine::store::{Fatal, Read};

use super::draft_bindings::{SentBindings, joint_hash};
use super::present_bindings::PresentBindings;
use super::{OperationError, Operations, Publisher, Viewer};

/// Maximum size of a diff. A longer one is cut off.
const DIFFERENCE_BYTES_MAX: usize = 64 * 1024;

/// Profiles that this version of Quorate supports. `check-1` also needs an evaluator.
pub const PROFILES: [&str; 2] = [PARALLEL_PROFILE, CHECK_PROFILE];

pub fn profiles(has_evaluator: bool) -> Vec<&'static str> {
    PROFILES.into_iter().filter(|profile| has_evaluator || *profile != CHECK_PROFILE).collect()
}

/// A draft, and what its publication would make live, from one state of the catalog.
pub struct DraftPreview {
    pub draft: Draft,
    pub row: DraftRow,
    pub bindings: BindingsFile,
}

impl Operations {
    /// Imports a PROCESS.md as a draft.
    pub async fn import_draft(
        &self,
        caller: &Publisher,
        id: ChangeId,
        query: &ImportQuery,
        file: &[u8],
    ) -> Result<Draft, OperationError> {
        self.import_with_bindings(caller, id, query, file, None).await
    }

    /// Imports a draft together with the bindings that it will be published with.
    pub async fn import_with_bindings(
        &self,
        caller: &Publisher,
        id: ChangeId,
        query: &ImportQuery,
        file: &[u8],
        sent: Option<SentBindings>,
    ) -> Result<Draft, OperationError> {
        // Also checks the name of the folder (V-32).
        let (document, _) = (self.read_process)(query.folder.as_deref(), file).map_err(|issues| {
            OperationError::invalid("The process is invalid. Fix all issues and import it again.", to_strings(&issues))
        })?;
        let (name, hash) = (document.process.name.clone(), document.hash.clone());
        caller.check(&name)?;
        let draft = ImportDraft {
            org: caller.org.clone(),
            // The document parser has checked that it is UTF-8.
            source: String::from_utf8_lossy(file).into_owned(),
            process: document.process,
            body: document.body,
            hash: document.hash,
            by: caller.id.clone(),
        };
        let command = match Box::pin(self.bindings_to_import(caller, &draft, sent)).await? {
            Some(bindings) => CatalogCommand::ImportWithBindings { draft: Box::new(draft), bindings },
            None => CatalogCommand::ImportDraft(Box::new(draft)),
        };
        let has_bindings = matches!(command, CatalogCommand::ImportWithBindings { .. });
        self.change_catalog(caller, id, command).await?;
        let current = self.show_draft(caller, &name).await?;
        if current.hash != hash || (has_bindings && current.imported_by != caller.id) {
            let message = format!(
                "{} imported another draft of {name} at the same time. Import yours again.",
                current.importer()
            );
            return Err(OperationError::new(Code::Conflict, message));
        }
        Ok(current)
    }

    /// Lists the drafts, sorted by process name.
    pub async fn list_drafts(&self, caller: &Viewer, page: &PageQuery) -> Result<DraftPage, OperationError> {
        let limit = page.limit()?;
        let catalog = self.catalog().await?;
        let rows = match caller.processes_after(page.after.as_deref()) {
            None => read::drafts(&catalog, &caller.org, page.after.as_deref(), limit + 1)?,
            Some(own) => {
                let rows = own.filter_map(|process| read::draft(&catalog, &caller.org, process).transpose());
                rows.take(limit + 1).collect::<Result<_, _>>()?
            }
        };
        let next = (rows.len() > limit).then(|| rows[limit - 1].draft.process.name.clone());
        let mut items = Vec::new();
        for row in rows.into_iter().take(limit) {
            let name = &row.draft.process.name;
            let present = PresentBindings::read(&catalog, &caller.org, name)?;
            // Without diffs and changes: they would need the source of each latest version, and a proof of its gates.
            let hash =
                bindings::of_draft(&catalog, &caller.org, name)?.map(|own| joint_hash(&row.draft, &own, &present));
            let bindings = hash.map(|hash| BindingsOfDraft { hash, ..BindingsOfDraft::default() });
            let imported_by_name = label(&catalog, &caller.org, &row.draft.by)?;
            let draft = self.report(row, present.latest.as_ref(), None);
            items.push(Draft { imported_by_name, bindings, ..draft });
        }
        Ok(DraftPage { items, next })
    }

    pub async fn show_draft(&self, caller: &Viewer, process: &str) -> Result<Draft, OperationError> {
        Ok(Box::pin(self.preview_draft(caller, process)).await?.draft)
    }

    pub async fn preview_draft(&self, caller: &Viewer, process: &str) -> Result<DraftPreview, OperationError> {
        caller.check(process)?;
        let org = &caller.org;
        let catalog = self.catalog().await?;
        let row = read::draft(&catalog, org, process)?.ok_or_else(|| no_draft(process))?;
        let latest = latest_version(&catalog, org, process)?;
        let source = match &latest {
            Some(latest) => read::source(&catalog, org, process, latest.number)?,
            None => None,
        };
        let (file, bindings) = Box::pin(self.preview_bindings(&catalog, caller, &row.draft)).await?;
        let mut draft = Draft {
            imported_by_name: label(&catalog, org, &row.draft.by)?,
            bindings,
            unapproved_writes: unapproved_writes(&row.draft.process, &file.bindings.rules.controls),
            ..self.report(row.clone(), latest.as_ref(), source.as_deref())
        };
        if draft.bindings.is_some() {
            for role in &mut draft.roles {
                role.group = file.roles.get(&role.role).cloned();
            }
        }
        Ok(DraftPreview { draft, row, bindings: file })
    }

    /// Requirements of the file that this server does not support.
    pub(super) fn not_offered(&self, file: &Result<(Document, Workflows), Vec<Issue>>) -> Vec<String> {
        let (document, _) = match file {
            Ok(file) => file,
            Err(issues) => return to_strings(issues),
        };
        let server = ServerCapabilities { profiles: &self.profiles, tools: &self.tools };
        to_strings(&document.unsupported_features(&server))
    }

    fn report(&self, row: DraftRow, latest: Option<&VersionRow>, source: Option<&str>) -> Draft {
        let DraftRow { draft, imported_at } = row;
        let process = &draft.process;
        let group = |role: &str| latest.and_then(|version| version.roles.get(role).cloned());
        let roles = process.roles().into_iter().map(|role| RoleToBind { role: role.to_owned(), group: group(role) });
        let file = (self.read_process)(None, draft.source.as_bytes());
        let warnings = file.as_ref().map_or_default(|(document, _)| to_strings(&document.warnings));
        let workflow = file.as_ref().is_ok_and(|(_, workflows)| !workflows.is_empty()).then_some(WORKFLOW_PROFILE);
        Draft {
            process: process.name.clone(),
            description: process.description.clone(),
            roles: roles.collect(),
            systems: process.systems.clone(),
            profiles: process.required_profiles().into_iter().chain(workflow).map(str::to_owned).collect(),
            not_offered: self.not_offered(&file),
            warnings,
            latest_version: latest.map(|version| version.number),
            identical: latest.is_some_and(|version| version.hash == draft.hash),
            difference: source.filter(|source| *source != draft.source).map(|source| difference(source, &draft.source)),
            imported_at: imported_at.to_string(),
            imported_by: draft.by,
            imported_by_name: None,
            bindings: None,
            unapproved_writes: Vec::new(),
            hash: draft.hash,
        }
    }
}

pub(super) fn no_draft(process: &str) -> OperationError {
    OperationError::new(Code::NotFound, format!("There is no draft of {process}. Import its PROCESS.md first."))
}

/// Returns the latest version, or `None` if the process was never published.
pub(super) fn latest_version(catalog: &dyn Read, org: &str, process: &str) -> Result<Option<VersionRow>, Fatal> {
    match read::head(catalog, org, process)? {
        Some(head) => read::version(catalog, org, process, head.latest),
        None => Ok(None),
    }
}

pub(super) fn to_strings(issues: &[Issue]) -> Vec<String> {
    issues.iter().map(ToString::to_string).collect()
}

pub(super) fn difference(old: &str, new: &str) -> String {
    let mut text: String = line_ends::changes(old, new).into_iter().map(|change| change + "\n").collect();
    let old = line_ends::normalize(old);
    let new = line_ends::normalize(new);
    let diff = similar::TextDiff::from_lines(old.as_str(), new.as_str());
    text += &diff.unified_diff().context_radius(2).header("published", "draft").to_string();
    if text.len() > DIFFERENCE_BYTES_MAX {
        text.truncate(text.floor_char_boundary(DIFFERENCE_BYTES_MAX));
        text.push_str("\n… (cut off here)\n");
    }
    text
}
