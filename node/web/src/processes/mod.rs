//! Processes: what an organization runs, and how operators change it.

mod bindings;
mod bindings_file;
mod catalogue;
mod changes;
mod charts;
mod draft;
mod editor;
mod editor_rules;
mod examples;
mod figures;
mod import;
mod limits;
mod lines;
mod origin;
mod reference;
mod rehearsal;
mod rule_forms;
mod rules;
mod schedules;
mod show;
mod start;
mod steps;
#[cfg(test)]
mod tests;
mod versions;
mod webhooks;
mod words;
mod workflow;

use std::sync::Arc;

use agentprocess::Process;
use agentprocess::map::{MapOptions, RunMarks, svg_with_all_titles};
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::{get, post};
use quorate_model::admin::ErrorDetails;
use quorate_model::bindings::{WritingTools, map_notes};
use quorate_model::view::shown::FormatWithTitles;
use quorate_proto::Code;
use quorate_proto::bindings::{Access, Principal};
use quorate_proto::controls::Controls;
use quorate_proto::titles::Titles;
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read::{self, VersionRow};
use quorate_statemachine::rights;
use quorate_statemachine::store::Fatal;
use serde::Deserialize;

use super::Web;
use super::error::PageError;
use super::time::Moment;
use super::visitor::Visitor;

pub use examples::EXAMPLES;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/processes", get(catalogue::show))
        .merge(figures::routes())
        .route("/processes/{name}", get(show::show))
        .route("/processes/{name}/retire", post(show::retire))
        .route("/processes/{name}/restore", post(show::restore))
        .route("/processes/{name}/bindings", get(bindings_file::show).post(bindings_file::send))
        .route("/processes/{name}/roles", post(bindings::bind))
        .route("/processes/{name}/rules", get(rules::show).post(rules::send))
        .route("/suggestions/dismiss", post(catalogue::dismiss))
        .route("/processes/{name}/schedules", post(schedules::change))
        .route("/processes/{name}/versions", get(versions::show))
        .route("/processes/{name}/versions/{version}/retire", post(versions::retire))
        .route("/processes/{name}/versions/{version}/restore", post(versions::restore))
        .route("/processes/{name}/versions/{version}/PROCESS.md", get(versions::file))
        .route("/processes/{name}/start", get(start::show).post(start::start))
        .route("/processes/{name}/limits", post(limits::confirm))
        .route("/processes/{name}/webhooks", get(webhooks::show).post(webhooks::repair))
        .route("/editor", get(editor::show).post(editor::send).layer(DefaultBodyLimit::max(editor::FORM_BYTES_MAX)))
        .route("/editor/reference", get(reference::show))
        .route("/import", get(import::show).post(import::import))
        .route("/drafts/{name}", get(draft::show).post(draft::publish))
}

/// The head of all pages of a process, for `process_head.html`.
struct Head {
    name: String,
    title: String,
    description: String,
    version: u32,
    published: Moment,
    /// Who published the version. Only the overview shows it.
    publisher: Option<String>,
    retired: bool,
    /// Whether the visitor is an owner, an operator or an auditor.
    may_inspect: bool,
    /// Set if the visitor may not start runs.
    starting: Option<String>,
    /// The last part of the page's address. Empty for the process itself.
    tab: &'static str,
}

impl Head {
    fn new(row: &VersionRow, access: &Access, visitor: &Visitor, tab: &'static str) -> Self {
        Self {
            name: row.process.name.clone(),
            title: visitor.clock.titles.process(&row.process.name),
            description: row.process.description.clone(),
            version: row.number,
            published: visitor.clock.moment(row.published_at),
            publisher: None,
            retired: row.retired,
            may_inspect: visitor.inspects(&row.process.name),
            starting: who_starts(visitor, &row.process.name, access),
            tab,
        }
    }

    /// Builds the header for a page that has not read the bindings.
    async fn read(web: &Web, row: &VersionRow, visitor: &Visitor, tab: &'static str) -> Result<Self, PageError> {
        let access = web.api.bindings(&visitor.caller.org, &row.process.name).await?.rules.access;
        Ok(Self::new(row, &access, visitor, tab))
    }
}

/// Whom to ask, if the visitor may not start the process.
fn who_starts(visitor: &Visitor, process: &str, access: &Access) -> Option<String> {
    rights::start(&visitor.caller, process, access).err()?;
    if rights::change(&visitor.caller).is_err() {
        return Some("Auditors cannot start runs.".to_owned());
    }
    let owner = access.owners.iter().min_by_key(|owner| !matches!(owner, Principal::Person(_)));
    Some(match owner {
        Some(Principal::Group(group)) => format!("To start it, ask the group {group}."),
        Some(Principal::Person(name) | Principal::Identity(name)) => format!("To start it, ask {name}."),
        Some(Principal::Agent(_) | Principal::Through(..)) | None => "To start it, ask an operator.".to_owned(),
    })
}

/// The maps for wide and for narrow screens. They are SVG, and contain no text of the process that is not escaped.
struct Maps {
    usual: String,
    narrow: String,
}

impl Maps {
    fn new(
        process: &Process,
        run: Option<&RunMarks>,
        rules: &Controls,
        titles: &Titles,
        writes: Option<&WritingTools>,
    ) -> Self {
        let process = &crate::prose::without_markdown(process);
        let mut notes = map_notes(rules, titles);
        if let Some(writes) = writes {
            writes.add_to_map(&mut notes);
        }
        let map = |narrow| {
            svg_with_all_titles(process, &MapOptions { narrow, standalone: false, run }, &notes, &titles.for_map())
        };
        Self { usual: map(false), narrow: map(true) }
    }
}

/// Returns the data of the template `writing_tools.html`.
fn writing_tools(process: &Process, rules: &Controls, visitor: &Visitor) -> WritingTools {
    WritingTools::of(process, rules, &FormatWithTitles(&visitor.clock, &rules.titles))
}

/// The id of the change that a form makes.
#[derive(Deserialize)]
struct ChangeForm {
    request: String,
}

async fn catalog(web: &Web) -> Result<GroupState, PageError> {
    web.catalog().await.map_err(|unavailable| {
        tracing::warn!(reason = unavailable.0, "the catalog did not respond in time");
        refused(Code::Retry, "The server did not respond in time. Nothing was changed.")
    })
}

fn damaged(fatal: &Fatal) -> PageError {
    PageError::internal(&fatal.to_string())
}

fn refused(code: Code, message: &str) -> PageError {
    let code = code.as_str().to_owned();
    PageError::Refused(ErrorDetails { code, message: message.to_owned(), issues: Vec::new() })
}

/// A published version of the visitor's organization, by default the latest one. Also of a retired process.
fn version(catalog: &GroupState, visitor: &Visitor, name: &str, number: Option<u32>) -> Result<VersionRow, PageError> {
    let org = &visitor.caller.org;
    let head = read::head(catalog, org, name).map_err(|fatal| damaged(&fatal))?;
    let row = match head {
        Some(head) => {
            read::version(catalog, org, name, number.unwrap_or(head.latest)).map_err(|fatal| damaged(&fatal))?
        }
        None => None,
    };
    row.ok_or_else(|| PageError::not_found("Your organization has no such process, or no such version of it."))
}
