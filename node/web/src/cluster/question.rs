//! Asks before an operator drains, resumes or removes a node.

use std::sync::Arc;

use askama::Template;
use axum::extract::{Form, Path, State};
use axum::response::{IntoResponse, Redirect, Response};
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::visitor::{Visitor, new_request};

#[derive(Template)]
#[template(path = "cluster_question.html")]
struct Question {
    frame: Frame,
    node: u64,
    effects: Vec<&'static str>,
    button: &'static str,
    is_final: bool,
    /// Makes a double click take effect once.
    request: String,
}

#[derive(Deserialize)]
pub(super) struct Confirmation {
    request: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeAction {
    Drain,
    Resume,
    Remove,
}

impl NodeAction {
    fn find(name: &str) -> Result<Self, PageError> {
        match name {
            "drain" => Ok(Self::Drain),
            "resume" => Ok(Self::Resume),
            "remove" => Ok(Self::Remove),
            _ => Err(PageError::not_found("There is no such action.")),
        }
    }

    /// The text of the button.
    fn name(self) -> &'static str {
        match self {
            Self::Drain => "Drain",
            Self::Resume => "Resume",
            Self::Remove => "Remove",
        }
    }

    fn effects(self) -> Vec<&'static str> {
        match self {
            Self::Drain => vec![
                "Other nodes take over the shards that it leads. Nobody notices.",
                "Stop it once quorate cluster wait --can-stop allows that. It leads nothing until you resume it, even after a restart.",
            ],
            Self::Resume => vec!["It can lead shards again."],
            Self::Remove => vec![
                "Other nodes take over its replicas, one after another. Stop it when this page no longer lists it.",
                "It cannot come back with its data folder. For maintenance, drain it instead.",
                "With the setting cluster.rejoin, it joins again as a new node. To keep it out, use quorate cluster remove --final.",
            ],
        }
    }
}

fn number(text: &str) -> Result<u64, PageError> {
    text.parse().map_err(|_| PageError::not_found("There is no such node."))
}

pub(super) async fn ask(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path((node, action)): Path<(String, String)>,
) -> Result<Response, PageError> {
    let status = web.operations.cluster_status(&web.operations.status_reader(&visitor.caller)?).await;
    let (node, action) = (number(&node)?, NodeAction::find(&action)?);
    if status.nodes.iter().all(|status| status.node != node) {
        return Err(PageError::not_found("There is no such node. It may have been removed."));
    }
    let is_final = action == NodeAction::Remove;
    let mut effects = action.effects();
    if is_final && status.nodes.len() == 2 {
        effects.push("Then only one node is left, and no other has a copy of its data.");
    }
    Ok(html(&Question {
        frame: visitor.frame(&format!("{} node {node}?", action.name()), Section::Cluster),
        node,
        effects,
        button: action.name(),
        is_final,
        request: new_request(),
    }))
}

pub(super) async fn change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path((node, action)): Path<(String, String)>,
    Form(answer): Form<Confirmation>,
) -> Result<Response, PageError> {
    let (node, action) = (number(&node)?, NodeAction::find(&action)?);
    let operator = web.operations.server_operator(&visitor.caller)?;
    let change = visitor.form_change(&answer.request, json!([action.name(), node]));
    web.change(change, async move |operations, id| match action {
        NodeAction::Drain => operations.drain_node(&operator, id, node).await.map(drop),
        NodeAction::Resume => operations.resume_node(&operator, id, node).await.map(drop),
        NodeAction::Remove => operations.remove_node(&operator, id, node).await.map(drop),
    })
    .await?;
    Ok(Redirect::to("/cluster").into_response())
}
