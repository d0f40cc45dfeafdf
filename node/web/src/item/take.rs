//! Whether the visitor can decide, take or release a work item, and the last two.

use std::sync::Arc;

use axum::extract::{Form, Path, State};
use axum::response::Redirect;
use quorate_model::admin::StopRequest;
use quorate_model::view::offer_of;
use quorate_proto::question::Offer;
use quorate_proto::{Refusal, RunId};
use serde::Deserialize;
use serde_json::json;

use super::run::Item;
use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

/// The shard decides again when the visitor acts.
pub(crate) struct DecisionEligibility {
    pub(crate) can_decide: bool,
    /// Why the visitor cannot decide, although the item is assigned to them.
    pub(crate) obstacle: Option<String>,
    pub(crate) offer: Offer,
    /// Why a gate asks for this approval.
    pub(crate) needed_because: Vec<String>,
    /// The person for whose answer the item waits.
    pub(crate) asked: Option<String>,
    pub(crate) stop_request: Option<StopRequest>,
    /// How many the run has.
    pub(crate) comments: u32,
    pub(crate) can_ask: bool,
    pub(crate) can_take: bool,
    /// The group, if the visitor can release the item.
    pub(crate) releases_to: Option<String>,
}

impl DecisionEligibility {
    pub(crate) async fn read(web: &Web, visitor: &Visitor, run: RunId, item: &Item) -> Result<Self, Refusal> {
        let mut run = web.api.find_run(&visitor.caller, run).await?;
        let rules = run.item_rules.remove(&item.view.id).unwrap_or_default();
        let is_assigned = item.may_decide(&visitor.caller) || rules.assignee_id.as_ref() == Some(&visitor.caller.id);
        let obstacle = rules.obstacle(&visitor.caller).filter(|_| is_assigned);
        let can_decide = is_assigned && obstacle.is_none();
        Ok(Self {
            can_decide,
            obstacle,
            offer: offer_of(&item.view, &run.offers),
            asked: run
                .questions
                .iter()
                .find(|question| question.item == item.view.id)
                .map(|question| question.to.clone()),
            can_ask: is_assigned,
            stop_request: run.stop_request,
            comments: run.comments.unwrap_or(0),
            needed_because: rules.needed_because,
            can_take: can_decide && item.view.assigned_to.group.is_some(),
            releases_to: rules.taken_from.filter(|_| is_assigned || visitor.owns(&run.process)),
        })
    }
}

#[derive(Deserialize)]
pub(crate) struct Choice {
    taken: bool,
    change: String,
}

pub(crate) async fn post(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path((_, item)): Path<(String, String)>,
    Form(Choice { taken, change }): Form<Choice>,
) -> Result<Redirect, PageError> {
    let human = visitor.human()?;
    let page = format!("items/{item}");
    let change = visitor.form_change(&change, json!(["take", item, taken]));
    let run =
        web.change(change, async move |operations, id| operations.set_taken(&human, id, &item, taken).await).await?;
    Ok(Redirect::to(&format!("/runs/{}/{page}", run.id)))
}
