//! The bindings that are imported with a draft. They have no effect until one entry of the catalog publishes both.

use agentprocess::{Document, hex};
use quorate_model::admin::{Applied, BindingsOfDraft};
use quorate_model::bindings::{BindingsFile, weaker_rules};
use quorate_proto::catalog::{DraftBindings, ImportDraft, SetBindings};
use quorate_proto::{Caller, Code, Refusal, codec};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::{bindings, read};
use sha2::{Digest as _, Sha256};

use super::bindings_plan::{Target, access_warnings};
use super::present_bindings::PresentBindings;
use super::{OperationError, Operations, Viewer};

/// A `bindings.yaml` to import with a draft.
pub struct SentBindings {
    pub text: String,
    /// The [`PresentBindings::number`] from which the author has started. Default: the present one.
    pub seen_number: Option<u64>,
}

/// The bindings after the publication.
pub struct CheckedBindings {
    pub file: BindingsFile,
    pub warnings: Vec<String>,
    changes: Vec<String>,
    weaker: Vec<String>,
}

impl Operations {
    /// Checks a text that is not imported yet. It can prove gates, so call it on a thread that may block.
    pub fn check_bindings(
        &self,
        caller: &Viewer,
        catalog: &GroupState,
        document: &Document,
        text: &str,
    ) -> Result<CheckedBindings, OperationError> {
        caller.check(&document.process.name)?;
        let present = PresentBindings::read(catalog, &caller.org, &document.process.name)?;
        let target = Target::of_draft(&document.process, &document.hash, &present);
        self.compare_bindings(catalog, caller, &present, &target, text)
    }

    fn compare_bindings(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        present: &PresentBindings,
        target: &Target<'_>,
        text: &str,
    ) -> Result<CheckedBindings, OperationError> {
        let (file, mut warnings) = self.read_bindings(catalog, caller, present, target, Some(text.as_bytes()))?;
        warnings.extend(access_warnings(catalog, caller, &file.bindings.rules.access)?);
        let mut before = present.file.clone();
        before.roles.retain(|role, _| file.roles.contains_key(role));
        let weaker = if present.number == 0 { Vec::new() } else { weaker_rules(&before, &file) };
        Ok(CheckedBindings { changes: file.changes_since(&before), weaker, file, warnings })
    }

    /// Validates a draft's bindings. Also refuses those that could undo a restriction which their author has not seen.
    pub(super) fn check_draft_bindings(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        draft: &ImportDraft,
        own: &DraftBindings,
    ) -> Result<CheckedBindings, OperationError> {
        let name = &draft.process.name;
        let present = PresentBindings::read(catalog, &caller.org, name)?;
        let target = Target::of_draft(&draft.process, &draft.hash, &present);
        let checked = self.compare_bindings(catalog, caller, &present, &target, &own.text)?;
        if own.seen_number != present.number && !checked.weaker.is_empty() {
            let message = format!(
                "Somebody has changed the bindings of {name} meanwhile, and those of the draft are weaker. Compare them, and send the draft again."
            );
            return Err(Refusal::new(Code::Conflict, message).with_issues(checked.weaker).into());
        }
        Ok(checked)
    }

    /// The bindings to store with a draft. `None` if the present ones stay.
    pub(super) async fn bindings_to_import(
        &self,
        caller: &Caller,
        draft: &ImportDraft,
        sent: Option<SentBindings>,
    ) -> Result<Option<DraftBindings>, OperationError> {
        let catalog = self.catalog().await?;
        let present = PresentBindings::read(&catalog, &caller.org, &draft.process.name)?;
        let Some(SentBindings { text, seen_number }) = sent else {
            return if present.latest.is_none() { inherited_bindings(&catalog, draft) } else { Ok(None) };
        };
        let own = DraftBindings { text, seen_number: seen_number.unwrap_or(present.number) };
        match self.prove_draft_bindings(&catalog, caller, draft.clone(), own.clone()).await {
            Ok(checked) if checked.changes.is_empty() => return Ok(None),
            Ok(_) => {}
            // For example, a kept schedule lacks a new input. The draft shows that issue, and only its publication is refused.
            Err(OperationError::Refused(refusal)) if refusal.code == Code::Invalid => {
                if !self.is_valid_without_kept_triggers(&catalog, caller, draft.clone(), own.text.clone()).await? {
                    return Err(refusal.into());
                }
            }
            Err(error) => return Err(error),
        }
        Ok(Some(own))
    }

    /// The bindings after the publication, and what changes. If those of the draft have issues, it returns the present ones.
    pub(super) async fn preview_bindings(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        draft: &ImportDraft,
    ) -> Result<(BindingsFile, Option<BindingsOfDraft>), OperationError> {
        let name = &draft.process.name;
        let present = PresentBindings::read(catalog, &caller.org, name)?;
        let Some(own) = bindings::of_draft(catalog, &caller.org, name)? else { return Ok((present.file, None)) };
        let hash = joint_hash(draft, &own, &present);
        let text = Some(own.text.clone());
        match self.prove_draft_bindings(catalog, caller, draft.clone(), own).await {
            Ok(CheckedBindings { file, warnings, changes, weaker }) => {
                let set = SetBindings {
                    org: caller.org.clone(),
                    process: name.clone(),
                    bindings: file.bindings.clone(),
                    ..SetBindings::default()
                };
                let mut effects = Applied::default();
                self.add_consequences(catalog, caller, &present.file.bindings, &set, &mut effects).await?;
                let warnings = [warnings, effects.consequences, effects.warnings].concat();
                Ok((file, Some(BindingsOfDraft { hash, changes, weaker, warnings, issues: Vec::new(), text: None })))
            }
            Err(OperationError::Refused(refusal)) if refusal.code != Code::Retry => {
                let issues = [vec![refusal.message], refusal.issues].concat();
                Ok((present.file, Some(BindingsOfDraft { hash, issues, text, ..BindingsOfDraft::default() })))
            }
            Err(error) => Err(error),
        }
    }

    async fn prove_draft_bindings(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        draft: ImportDraft,
        own: DraftBindings,
    ) -> Result<CheckedBindings, OperationError> {
        let checked = self.in_proof_thread(catalog, caller, move |operations, catalog, caller| {
            operations.check_draft_bindings(catalog, caller, &draft, &own)
        });
        checked.await
    }

    /// Checks the text as if the process had no schedules or webhooks that the draft could keep.
    async fn is_valid_without_kept_triggers(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        draft: ImportDraft,
        text: String,
    ) -> Result<bool, OperationError> {
        let is_valid = self.in_proof_thread(catalog, caller, move |operations, catalog, caller| {
            let mut present = PresentBindings::read(catalog, &caller.org, &draft.process.name)?;
            present.file.remove_triggers();
            let target = Target::of_draft(&draft.process, &draft.hash, &present);
            Ok(operations.read_bindings(catalog, caller, &present, &target, Some(text.as_bytes())).is_ok())
        });
        is_valid.await
    }
}

/// Before the first version, the replaced draft has the only rules of the process. An importer answers for the bindings of her
/// draft, so she inherits only her own.
fn inherited_bindings(catalog: &GroupState, new: &ImportDraft) -> Result<Option<DraftBindings>, OperationError> {
    let name = &new.process.name;
    let inherited = bindings::of_draft(catalog, &new.org, name)?;
    if inherited.is_some() && read::draft(catalog, &new.org, name)?.is_some_and(|old| old.draft.by != new.by) {
        let message = format!(
            "Somebody else's draft of {name} has bindings that this one would lose. Add a bindings.yaml, with {{}} for no rules."
        );
        return Err(OperationError::new(Code::Conflict, message));
    }
    Ok(inherited)
}

pub(super) fn joint_hash(draft: &ImportDraft, own: &DraftBindings, present: &PresentBindings) -> String {
    hex(&Sha256::digest(codec::encode(&(&draft.hash, &own.text, present.revision()))))
}

/// The content hash does not cover bindings, so it is enough only for the person who has imported them.
pub(super) fn refuse_unseen_bindings(
    caller: &Caller,
    draft: &ImportDraft,
    joint_hash: &str,
    seen: Option<&str>,
) -> Result<(), OperationError> {
    let is_own = draft.by == caller.id && seen.is_none_or(|seen| seen == draft.hash);
    if is_own || seen == Some(joint_hash) {
        return Ok(());
    }
    let name = &draft.process.name;
    let message = format!(
        "The draft of {name} would make changes that you have not seen. Look at it again, on its page or with quorate process show {name} --draft"
    );
    Err(OperationError::new(Code::Conflict, message))
}
