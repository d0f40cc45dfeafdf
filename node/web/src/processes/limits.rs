//! The limits across runs on the page of a process.

use std::sync::Arc;

use axum::extract::{Form, Path, State};
use axum::response::Redirect;
use quorate_model::admin::{ActionLimit, ActionLimits};
use quorate_proto::tools::ToolRules;
use serde_json::json;

use super::ChangeForm;
use crate::Web;
use crate::error::PageError;
use crate::visitor::{Visitor, new_request};

/// The data of the template `process_limits.html`.
#[derive(Default)]
pub(super) struct Limits {
    pub(super) used: ActionLimits,
    /// The id of a change. `None` if the visitor may only read.
    pub(super) request: Option<String>,
}

impl Limits {
    pub(super) async fn read(
        web: &Web,
        visitor: &Visitor,
        process: &str,
        rules: &ToolRules,
    ) -> Result<Self, PageError> {
        if !visitor.inspects(process) || rules.limits().next().is_none() {
            return Ok(Self::default());
        }
        let used = web.operations.action_limits(&visitor.inspector().await?, process, &visitor.clock).await?;
        Ok(Self { used, request: visitor.owns(process).then(new_request) })
    }

    /// Groups the counts by limit. A limit has one count for each currency.
    pub(super) fn by_name(&self) -> Vec<&[ActionLimit]> {
        self.used.items.chunk_by(|one, next| one.name == next.name).collect()
    }
}

pub(super) async fn confirm(
    State(web): State<Arc<Web>>,
    Path(process): Path<String>,
    visitor: Visitor,
    Form(form): Form<ChangeForm>,
) -> Result<Redirect, PageError> {
    let (owner, next) = (visitor.owner().await?, format!("/processes/{process}#limits"));
    let change = visitor.form_change(&form.request, json!(["confirm_limits", process]));
    web.change(change, async move |operations, id| operations.confirm_limits(&owner, id, &process).await).await?;
    Ok(Redirect::to(&next))
}
