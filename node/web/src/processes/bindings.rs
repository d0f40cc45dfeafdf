//! Binds roles to groups: for the next version of a process, or for a published one.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::{Assignee, Process};
use askama::Template;
use axum::extract::{Form, Path, State};
use axum::response::{IntoResponse, Redirect, Response};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{GroupList, MapRequest, RunQuery, WorkQuery};
use quorate_proto::titles::Titles;
use quorate_statemachine::catalog::read::{self, VersionRow};
use serde_json::json;

use super::{catalog, damaged, version};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::runs::work::{address, waiting};
use crate::visitor::{Visitor, new_request};

/// The names of the form's fields begin with this.
const FIELD: &str = "role.";
/// The number of newest versions that are searched for the former group after a change.
const VERSIONS_MAX: usize = 50;

/// The fields of `roles.html`.
pub(super) struct RoleForm {
    pub(super) roles: Vec<RoleField>,
    pub(super) groups: Vec<String>,
    /// Whether only these groups can be chosen.
    pub(super) complete: bool,
}

pub(super) struct RoleField {
    pub(super) role: String,
    pub(super) title: String,
    /// Titles of the role's steps.
    pub(super) steps: String,
    pub(super) group: String,
    pub(super) issue: Option<String>,
}

impl RoleForm {
    /// Takes the issues of the roles out of `issues`.
    pub(super) fn new(
        process: &Process,
        titles: &Titles,
        groups: GroupList,
        bound: &BTreeMap<String, String>,
        issues: &mut Vec<String>,
    ) -> Self {
        let field = |role: &str| {
            let prefix = format!("roles.{role}: ");
            let at = issues.iter().position(|issue| issue.starts_with(&prefix));
            RoleField {
                role: role.to_owned(),
                title: titles.role(role),
                steps: steps_of(process, titles, role),
                group: bound.get(role).cloned().unwrap_or_default(),
                issue: at.map(|at| issues.remove(at)[prefix.len()..].to_owned()),
            }
        };
        let roles = process.roles().into_iter().map(field).collect();
        Self { roles, groups: groups.items.into_iter().map(|group| group.name).collect(), complete: groups.complete }
    }
}

fn steps_of(process: &Process, titles: &Titles, role: &str) -> String {
    let has_role = |assignee: Option<&Assignee>| matches!(assignee, Some(Assignee::Role(name)) if name == role);
    let steps = process.steps.iter().filter(|step| has_role(step.person()));
    steps.map(|step| titles.step(&step.id)).collect::<Vec<_>>().join(", ")
}

pub(super) async fn groups(web: &Web, visitor: &Visitor) -> Result<GroupList, PageError> {
    Ok(web.operations.list_groups(&visitor.inspector().await?).await?)
}

/// The groups that a form has chosen, by role.
pub(super) fn chosen(form: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let roles = form.iter().filter_map(|(name, group)| Some((name.strip_prefix(FIELD)?, group.trim())));
    roles.filter(|(_, group)| !group.is_empty()).map(|(role, group)| (role.to_owned(), group.to_owned())).collect()
}

/// What still goes to the former groups after roles were bound anew.
#[derive(Template)]
#[template(path = "rebound.html")]
struct RolesChangedPage {
    frame: Frame,
    name: String,
    work: Vec<OpenWork>,
    versions: Vec<OtherVersion>,
    request: String,
}

/// The open work items of a role.
struct OpenWork {
    role: String,
    from: String,
    to: String,
    count: usize,
    /// The URL of the page that reassigns the work items.
    address: String,
}

/// A version with open runs, in which a role still has the former group.
struct OtherVersion {
    number: u32,
    role: String,
    from: String,
    to: String,
}

impl RolesChangedPage {
    async fn add(
        &mut self,
        web: &Web,
        visitor: &Visitor,
        others: &[VersionRow],
        [role, from, to]: [&String; 3],
    ) -> Result<(), PageError> {
        let (group, process) = (Some(from.clone()), Some(self.name.clone()));
        let query = WorkQuery { group, process, role: Some(role.clone()), ..WorkQuery::default() };
        let count = waiting(web, visitor, &query).await?.items.len();
        if count > 0 {
            let address =
                format!("{}&kind=group&to={}", address("/reassign", &query), utf8_percent_encode(to, NON_ALPHANUMERIC));
            self.work.push(OpenWork {
                role: visitor.clock.titles.role(role),
                from: from.clone(),
                to: to.clone(),
                count,
                address,
            });
        }
        for other in others {
            if other.roles.get(role) == Some(from) && may_have_open_runs(web, visitor, other).await? {
                self.versions.push(OtherVersion {
                    number: other.number,
                    role: role.clone(),
                    from: from.clone(),
                    to: to.clone(),
                });
            }
        }
        Ok(())
    }
}

async fn may_have_open_runs(web: &Web, visitor: &Visitor, row: &VersionRow) -> Result<bool, PageError> {
    let (process, version) = (Some(row.process.name.clone()), Some(row.number.to_string()));
    let query = RunQuery { process, version, state: Some("open".to_owned()), ..RunQuery::default() };
    let found = web.api.search_runs(&visitor.caller, &query, 1).await?;
    Ok(!found.items.is_empty() || found.next.is_some())
}

/// Binds the roles of a version to other groups, by default those of the latest one. Then offers to move what the former groups keep.
pub(super) async fn bind(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    Form(form): Form<BTreeMap<String, String>>,
) -> Result<Response, PageError> {
    let number = form.get("version").map(|text| text.parse()).transpose();
    let number = number.map_err(|_| PageError::refused("invalid", "The version must be a number, such as 1."))?;
    let before = version(&catalog(&web).await?, &visitor, &name, number)?;
    let request = form.get("request").map_or("", String::as_str);
    let owner = visitor.owner().await?;
    let (process, number) = (name.clone(), before.number);
    let input = MapRequest { roles: chosen(&form) };
    let change = visitor.form_change(request, json!(["map_roles", process, number, input]));
    let after = web
        .change(change, async move |operations, id| operations.map_roles(&owner, id, &process, number, input).await)
        .await?;
    let frame = visitor.frame("The groups are saved", Section::Processes);
    let mut page =
        RolesChangedPage { frame, name: name.clone(), work: Vec::new(), versions: Vec::new(), request: new_request() };
    let others = read::versions(&catalog(&web).await?, &visitor.caller.org, &name, None, VERSIONS_MAX);
    let others = others.map_err(|fatal| damaged(&fatal))?;
    for (role, from) in &before.roles {
        if let Some(to) = after.roles.get(role).filter(|to| *to != from) {
            page.add(&web, &visitor, &others, [role, from, to]).await?;
        }
    }
    if page.work.is_empty() && page.versions.is_empty() {
        return Ok(Redirect::to(&format!("/processes/{name}#roles")).into_response());
    }
    Ok(html(&page))
}
