//! One process: what it may do, who approves and does what, its map, its steps as text, and the text of its authors.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::WORKFLOW_PROFILE;
use agentprocess::workflow::workflows_of;
use askama::Template;
use axum::extract::{Form, Path, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::GroupList;
use quorate_model::bindings::{WritingTools, sentences};
use quorate_proto::titles::Titles;
use quorate_raft::blocker::BlockReason;
use quorate_statemachine::catalog::read::{self, VersionRow};
use serde::Deserialize;
use serde_json::json;

use super::bindings::{RoleForm, groups};
use super::limits::Limits;
use super::schedules::Schedules;
use super::steps::{StepText, steps};
use super::{ChangeForm, Head, Maps, catalog, damaged, version, words, writing_tools};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::prose;
use crate::visitor::{Visitor, new_request};

#[derive(Deserialize)]
pub(super) struct Options {
    /// The older version to show.
    version: Option<u32>,
    /// The version that was just published.
    published: Option<u32>,
}

#[derive(Template)]
#[template(path = "process.html")]
struct ProcessPage {
    frame: Frame,
    process: Head,
    latest: u32,
    maps: Maps,
    /// The tools that write, shown to those who may read the bindings.
    writes: Option<WritingTools>,
    /// When each approval is needed and what its approver can correct, by step id.
    approval_conditions: BTreeMap<String, Vec<String>>,
    /// Who may not approve, and whether requesters may. Shown to those who may read the bindings.
    approval_rules: Vec<String>,
    steps: Vec<StepText>,
    limits: Limits,
    schedules: Schedules,
    pauses: Vec<String>,
    blocked: Option<BlockReason>,
    roles: Vec<(String, String)>,
    /// The group that gets escalations. `None` means the operators.
    escalations: Option<String>,
    has_agents: bool,
    has_named_agents: bool,
    systems: Vec<String>,
    profiles: Vec<String>,
    /// The process's body, as safe HTML.
    body: String,
    /// The management controls, shown to operators at the latest version.
    manage: Option<OwnerActions>,
}

/// What operators and owners can change.
struct OwnerActions {
    request: String,
    roles: RoleForm,
    is_new: bool,
    /// Groups of a new version whose members nobody has seen yet.
    unseen: Vec<String>,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    Query(options): Query<Options>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let catalog = catalog(&web).await?;
    let row = version(&catalog, &visitor, &name, options.version)?;
    let head = read::head(&catalog, &visitor.caller.org, &name).map_err(|fatal| damaged(&fatal))?;
    let latest = head.map_or(row.number, |head| head.latest);
    let manage = if visitor.owns(&name) && row.number == latest {
        Some(OwnerActions::new(
            groups(&web, &visitor).await?,
            &row,
            &visitor.clock.titles,
            options.published == Some(latest),
        ))
    } else {
        None
    };
    let schedules = Schedules::read(&web, &visitor, &name).await?;
    let rules = web.api.bindings(&visitor.caller.org, &name).await?.rules;
    let controls = &rules.controls;
    let limits = Limits::read(&web, &visitor, &name, &controls.tools).await?;
    let process = &row.process;
    let source = read::source(&catalog, &visitor.caller.org, &name, row.number).map_err(|fatal| damaged(&fatal))?;
    let workflows = workflows_of(&source.unwrap_or_default());
    let mut profiles = process.required_profiles();
    profiles.extend((!workflows.is_empty()).then_some(WORKFLOW_PROFILE));
    let role_groups = process.roles().into_iter().map(|role| {
        let group = row.roles.get(role).cloned().unwrap_or_default();
        (visitor.clock.titles.role(role), group)
    });
    let writes = visitor.inspects(&name).then(|| writing_tools(process, controls, &visitor));
    let mut approval_rules = sentences::approvals(&rules, &visitor.clock.titles);
    approval_rules.extend(sentences::self_approval(process, &rules, &visitor.clock.titles));
    let steps = steps(process, &workflows, &visitor.clock.titles);
    let conditions = |step: &StepText| (step.id.clone(), sentences::of_approval(controls, &step.id, &visitor.clock));
    let approval_conditions = steps.iter().filter(|step| step.is_approval).map(conditions).collect();
    let publisher = Some(web.names(&visitor.caller.org).await.of(&row.by));
    Ok(html(&ProcessPage {
        frame: visitor.frame(&visitor.clock.titles.process(&name), Section::Processes),
        process: Head { publisher, ..Head::new(&row, &rules.access, &visitor, "") },
        latest,
        maps: Maps::new(process, None, controls, &visitor.clock.titles, writes.as_ref()),
        writes,
        approval_conditions,
        approval_rules: if visitor.inspects(&name) { approval_rules } else { Vec::new() },
        steps,
        limits,
        schedules,
        blocked: web.api.block_reason_of(&visitor.caller.org, &name).await?,
        pauses: crate::writes::notices(&web, &visitor, &name, None).await?,
        roles: role_groups.collect(),
        escalations: row.escalations.clone(),
        has_agents: process.steps.iter().any(|step| step.kind_name() == "agent"),
        has_named_agents: !rules.access.agents.is_empty() || rules.access.readers.is_some(),
        systems: process.systems.clone(),
        profiles: profiles.into_iter().map(words::profile).collect(),
        body: prose::body(&row.body, 3),
        manage,
    }))
}

impl ProcessPage {
    fn approvals(&self) -> Vec<&StepText> {
        self.steps.iter().filter(|step| step.is_approval).collect()
    }

    fn conditions(&self, step: &StepText) -> &[String] {
        self.approval_conditions.get(&step.id).map_or(&[], Vec::as_slice)
    }

    fn has_due_approval(&self) -> bool {
        self.steps.iter().any(|step| step.is_approval && step.due.is_some())
    }
}

impl OwnerActions {
    fn new(groups: GroupList, row: &VersionRow, titles: &Titles, is_new: bool) -> Self {
        let is_used = |name: &String| row.roles.values().chain(&row.escalations).any(|group| group == name);
        let warned =
            groups.items.iter().filter(|group| is_new && !groups.complete && !group.seen && is_used(&group.name));
        let unseen = warned.map(|group| group.name.clone()).collect();
        let roles = RoleForm::new(&row.process, titles, groups, &row.roles, &mut Vec::new());
        Self { request: new_request(), roles, is_new, unseen }
    }
}

pub(super) async fn retire(
    web: State<Arc<Web>>,
    name: Path<String>,
    visitor: Visitor,
    change: Form<ChangeForm>,
) -> Result<Response, PageError> {
    set_retired(&web, &name, &visitor, &change, true).await
}

pub(super) async fn restore(
    web: State<Arc<Web>>,
    name: Path<String>,
    visitor: Visitor,
    change: Form<ChangeForm>,
) -> Result<Response, PageError> {
    set_retired(&web, &name, &visitor, &change, false).await
}

async fn set_retired(
    web: &Web,
    name: &str,
    visitor: &Visitor,
    form: &ChangeForm,
    is_retired: bool,
) -> Result<Response, PageError> {
    let (owner, process) = (visitor.owner().await?, name.to_owned());
    let change = visitor.form_change(&form.request, json!(["retire_process", process, is_retired]));
    web.change(change, async move |operations, id| {
        if is_retired {
            operations.retire_process(&owner, id, &process).await
        } else {
            operations.restore_process(&owner, id, &process).await
        }
    })
    .await?;
    Ok(Redirect::to(&format!("/processes/{name}")).into_response())
}
