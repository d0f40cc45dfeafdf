//! The steps and rules with which the editor opens.

use quorate_proto::catalog::SuggestedBindings;
use quorate_statemachine::catalog::{bindings, read, suggestions};
use serde::Deserialize;

use super::editor_rules::Rules;
use super::{catalog, examples, version};
use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

/// The start of the name of a draft that was handed over.
pub(super) const SUGGESTION: &str = "suggestion/";

#[derive(Deserialize)]
pub(super) struct Origin {
    example: Option<String>,
    process: Option<String>,
    /// The version of `process`. The default is the latest.
    version: Option<u32>,
    draft: Option<String>,
    /// The process of a draft that the person `by` has handed over.
    suggestion: Option<String>,
    by: Option<String>,
}

pub(super) struct OpenedDocument {
    /// The origin's name, such as `example/order-check`.
    pub(super) name: String,
    pub(super) text: String,
    pub(super) rules: Rules,
}

impl Origin {
    /// Loads the example, process or draft that the URL names. `None` if it names none.
    pub(super) async fn open(self, web: &Web, visitor: &Visitor) -> Result<Option<OpenedDocument>, PageError> {
        let org = &visitor.caller.org;
        let missing = || PageError::not_found("There is no example, process or draft with this name.");
        let opened = if let Some(name) = self.example {
            let example = examples::all().iter().find(|example| example.name == name).ok_or_else(missing)?;
            let rules = Rules::with_text(example.rules.clone());
            OpenedDocument { name: format!("example/{name}"), text: example.source.to_owned(), rules }
        } else if let Some(name) = self.process {
            let catalog = catalog(web).await?;
            let number = version(&catalog, visitor, &name, self.version)?.number;
            let text = read::source(&catalog, org, &name, number)?.ok_or_else(missing)?;
            OpenedDocument {
                name: format!("process/{name}"),
                text,
                rules: Rules::of_process(&catalog, visitor, &name).await?,
            }
        } else if let Some(name) = self.draft {
            visitor.viewer().await?.check(&name)?;
            let catalog = catalog(web).await?;
            let text = read::draft(&catalog, org, &name)?.ok_or_else(missing)?.draft.source;
            let mut rules = Rules::of_process(&catalog, visitor, &name).await?;
            if let Some(own) = bindings::of_draft(&catalog, org, &name)? {
                rules.text = own.text;
            }
            OpenedDocument { name: format!("draft/{name}"), text, rules }
        } else if let Some((name, by)) = self.suggestion.zip(self.by) {
            visitor.viewer().await?.check(&name)?;
            let catalog = catalog(web).await?;
            let text = suggestions::source(&catalog, org, &name, &by)?.ok_or_else(missing)?;
            let rules = match suggestions::bindings(&catalog, org, &name, &by)? {
                Some(SuggestedBindings::Text(text)) => Rules::with_text(text),
                Some(SuggestedBindings::Of(original)) => Rules::of_process(&catalog, visitor, &original).await?,
                None => Rules::of_process(&catalog, visitor, &name).await?,
            };
            OpenedDocument { name: format!("{SUGGESTION}{name}/{by}"), text, rules }
        } else {
            return Ok(None);
        };
        Ok(Some(opened))
    }
}
