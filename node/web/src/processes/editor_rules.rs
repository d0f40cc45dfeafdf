//! The rules beside the steps in the editor.
//!
//! Everybody may edit the steps of a process, but not everybody may read its bindings. For the others, the form only names the
//! process. Its rules then reach the person to whom the text is handed over.

use agentprocess::{Document, Issue};
use quorate_model::admin::ErrorDetails;
use quorate_model::bindings::{BindingsFile, Context, read_for_draft};
use quorate_proto::catalog::SuggestedBindings;
use quorate_proto::{Code, GroupId};
use quorate_raft::groups::GroupState;
use quorate_service::operations::{OperationError, Operations, SentBindings, Viewer};
use quorate_statemachine::catalog::bindings;

use super::refused;
use crate::Web;
use crate::error::PageError;
use crate::form::FormData;
use crate::visitor::Visitor;

#[derive(Clone, Default)]
pub(super) struct Rules {
    /// The bindings as typed. If the text is blank, the process keeps its bindings.
    pub(super) text: String,
    /// The process that the rules come from. Empty for an example.
    pub(super) original: String,
    /// The number of the original's bindings when the editor was opened.
    pub(super) seen_number: Option<u64>,
    /// Whether the visitor may not read those of the original.
    pub(super) are_hidden: bool,
}

impl Rules {
    pub(super) fn with_text(text: String) -> Self {
        Self { text, ..Self::default() }
    }

    pub(super) async fn of_process(catalog: &GroupState, visitor: &Visitor, name: &str) -> Result<Self, PageError> {
        let original = name.to_owned();
        if !visitor.viewer().await.is_ok_and(|viewer| viewer.covers(name)) {
            return Ok(Self { original, are_hidden: true, ..Self::default() });
        }
        let row = bindings::get(catalog, &visitor.caller.org, name)?.unwrap_or_default();
        let text = BindingsFile { bindings: row.bindings, ..BindingsFile::default() }.rules_yaml();
        Ok(Self { text, original, seen_number: Some(row.number), are_hidden: false })
    }

    pub(super) fn of_form(posted: &FormData) -> Self {
        Self {
            text: posted.one("bindings").unwrap_or_default().replace("\r\n", "\n"),
            original: posted.one("original").unwrap_or_default().to_owned(),
            seen_number: posted.one("seen").and_then(|number| number.parse().ok()),
            are_hidden: posted.one("hidden_rules").is_some(),
        }
    }

    pub(super) fn is_blank(&self) -> bool {
        self.text.trim().is_empty()
    }

    /// The bindings after the publication and their warnings, or all issues. It can block.
    pub(super) fn check(
        &self,
        operations: &Operations,
        viewer: Option<&Viewer>,
        document: &Document,
    ) -> Result<(BindingsFile, Vec<String>), Vec<String>> {
        let Some(viewer) = viewer.filter(|viewer| viewer.covers(&document.process.name)) else {
            // The issues must tell nothing about the present bindings, or about the settings.
            let texts = |issues: Vec<Issue>| issues.iter().map(ToString::to_string).collect::<Vec<_>>();
            let none = BindingsFile::default();
            let context = Context { is_offline: false, ..Context::offline(&document.process, &none) };
            return read_for_draft(self.text.as_bytes(), &context)
                .map(|(file, warnings)| (file, texts(warnings)))
                .map_err(texts);
        };
        let catalog = operations.api.groups().local_state(GroupId::Catalog).map_err(OperationError::from);
        let checked = catalog.and_then(|catalog| operations.check_bindings(viewer, &catalog, document, &self.text));
        match checked.map_err(ErrorDetails::from) {
            Ok(checked) => Ok((checked.file, checked.warnings)),
            Err(error) if error.issues.is_empty() => Err(vec![error.message]),
            Err(error) => Err(error.issues),
        }
    }

    /// Returns the bindings to import with the draft of the process `name`.
    pub(super) async fn to_import(
        &self,
        web: &Web,
        visitor: &Visitor,
        name: &str,
    ) -> Result<Option<SentBindings>, PageError> {
        if self.is_hidden_copy(web, visitor, name).await? {
            let message = format!(
                "A copy needs the rules of {}, which you may not read. Hand it over, and ask an operator to publish it.",
                self.original
            );
            return Err(refused(Code::Forbidden, &message));
        }
        let seen_number = self.seen_number.filter(|_| self.original == name);
        Ok((!self.is_blank()).then(|| SentBindings { text: self.text.clone(), seen_number }))
    }

    pub(super) async fn to_hand_over(
        &self,
        web: &Web,
        visitor: &Visitor,
        name: &str,
    ) -> Result<Option<SuggestedBindings>, PageError> {
        if self.is_hidden_copy(web, visitor, name).await? {
            return Ok(Some(SuggestedBindings::Of(self.original.clone())));
        }
        Ok((!self.is_blank()).then(|| SuggestedBindings::Text(self.text.clone())))
    }

    /// Whether the process `name` would lack rules that the form does not have.
    async fn is_hidden_copy(&self, web: &Web, visitor: &Visitor, name: &str) -> Result<bool, PageError> {
        if !self.are_hidden || self.original == name {
            return Ok(false);
        }
        let bindings = web.api.bindings(&visitor.caller.org, &self.original).await?;
        Ok(!BindingsFile { bindings, ..BindingsFile::default() }.rules_yaml().is_empty())
    }
}
