//! Asks before an operator drains, resumes or removes a node.

use std::sync::Arc;

use askama::Template;
use axum::extract::{Form, Path, State};
use axum::http::Method;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::ClusterStatus;
use serde::Deserialize;
use serde_json::Value;

use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::visitor::Visitor;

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
pub(super) struct Answer {
    request: String,
}

/// A change of a node: its name on the button, and how the administration API calls it.
struct Action {
    name: &'static str,
    method: Method,
    path: &'static str,
    effects: &'static [&'static str],
}

impl Action {
    fn find(name: &str) -> Result<Self, PageError> {
        Ok(match name {
            "drain" => Self {
                name: "Drain",
                method: Method::PUT,
                path: "/drain",
                effects: &[
                    "Other nodes take over the shards that it leads. Nobody notices.",
                    "Then you can stop it for maintenance. It leads nothing until you resume it, even after a restart.",
                ],
            },
            "resume" => {
                Self { name: "Resume", method: Method::DELETE, path: "/drain", effects: &["It can lead shards again."] }
            }
            "remove" => Self {
                name: "Remove",
                method: Method::DELETE,
                path: "",
                effects: &[
                    "Other nodes take over its replicas, one after another. Stop it when this page no longer lists it.",
                    "It cannot come back with its data folder. For maintenance, drain it instead.",
                ],
            },
            _ => return Err(PageError::not_found("There is no such action.")),
        })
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
    let status: ClusterStatus = web.admin(&visitor.caller, Method::GET, "/admin/v1/cluster", None).await?;
    let (node, action) = (number(&node)?, Action::find(&action)?);
    if status.nodes.iter().all(|status| status.node != node) {
        return Err(PageError::not_found("There is no such node. It may have been removed."));
    }
    let is_final = action.path.is_empty();
    let mut effects = action.effects.to_vec();
    if is_final && status.nodes.len() == 2 {
        effects.push("Then only one node is left, and no other has a copy of its data.");
    }
    Ok(html(&Question {
        frame: visitor.frame(&format!("{} node {node}?", action.name), Section::Cluster),
        node,
        effects,
        button: action.name,
        is_final,
        request: uuid::Uuid::new_v4().to_string(),
    }))
}

pub(super) async fn change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path((node, action)): Path<(String, String)>,
    Form(answer): Form<Answer>,
) -> Result<Response, PageError> {
    let (node, action) = (number(&node)?, Action::find(&action)?);
    let path = format!("/admin/v1/cluster/nodes/{node}{}", action.path);
    let _: Value = web.change(&visitor.caller, (action.method, &path), &answer.request, String::new()).await?;
    Ok(Redirect::to("/cluster").into_response())
}
