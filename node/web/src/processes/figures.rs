//! The figures of a process, their export, and the runs behind each.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::StepKind;
use agentprocess::map::{MapOptions, svg_with_notes};
use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{FigureRunsQuery, FiguresQuery, FoundRun, ProcessFigures};
use quorate_model::figures::tables::{Part, notes, parts, warnings};
use quorate_model::figures::{Selection, csv};
use quorate_model::sentence::{capital, subject_name, title};
use quorate_service::api::envelope::invalid;
use quorate_service::operations::typed;

use super::{Head, Maps, catalog, version};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::Moment;
use crate::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/processes/{name}/figures", get(show))
        .route("/processes/{name}/figures.csv", get(export_csv))
        .route("/processes/{name}/figures.json", get(export_json))
        .route("/processes/{name}/figures/runs", get(runs))
}

type Given<T> = Result<Query<T>, QueryRejection>;

fn parameters<T>(given: Given<T>) -> Result<T, PageError> {
    given.map(|Query(query)| query).map_err(|error| invalid(vec![error.body_text()]).into())
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// The parameters that name a version and a period.
fn scope(version: u32, from: &str, to: &str) -> String {
    format!("version={version}&from={}&to={}", encode(from), encode(to))
}

#[derive(Template)]
#[template(path = "figures.html")]
struct FiguresPage {
    frame: Frame,
    process: Head,
    from: String,
    to: String,
    scope: String,
    warnings: Vec<String>,
    maps: Maps,
    /// The finish steps. Their cards lead to the outcomes.
    ends: Vec<String>,
    parts: Vec<Part>,
}

async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    query: Given<FiguresQuery>,
) -> Result<Response, PageError> {
    let figures = read(&web, &visitor, &name, query).await?;
    let row = version(&catalog(&web).await?, &visitor, &name, Some(figures.version))?;
    let notes: BTreeMap<_, _> = figures.steps.iter().map(|step| (step.id.clone(), notes(step))).collect();
    let map = |narrow| svg_with_notes(&row.process, &MapOptions { narrow, standalone: false, run: None }, &notes);
    let link = |figure: &str, from: &str, to: &str| {
        format!("/processes/{name}/figures/runs?figure={}&{}", encode(figure), scope(row.number, from, to))
    };
    let ends = row.process.steps.iter().filter(|step| matches!(step.kind, StepKind::Finish { .. }));
    Ok(html(&FiguresPage {
        frame: visitor.frame(&format!("Figures of {}", title(&name)), Section::Processes),
        process: Head::new(&row, &visitor, "figures"),
        scope: scope(row.number, &figures.from, &figures.to),
        warnings: warnings(&figures),
        maps: Maps { usual: map(false), narrow: map(true) },
        ends: ends.map(|step| step.id.clone()).collect(),
        parts: parts(&figures, &link),
        from: figures.from,
        to: figures.to,
    }))
}

async fn read(
    web: &Web,
    visitor: &Visitor,
    name: &str,
    query: Given<FiguresQuery>,
) -> Result<ProcessFigures, PageError> {
    let query = parameters(query)?;
    Ok(web.api.figures(&visitor.caller.org, name, &query).await?)
}

async fn export_csv(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    query: Given<FiguresQuery>,
) -> Result<Response, PageError> {
    let figures = read(&web, &visitor, &name, query).await?;
    Ok(download(&figures, "csv", "text/csv; charset=utf-8", csv(&figures)))
}

async fn export_json(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    query: Given<FiguresQuery>,
) -> Result<Response, PageError> {
    let figures = read(&web, &visitor, &name, query).await?;
    let text = serde_json::to_string_pretty(&figures).map_err(|error| PageError::internal(&error.to_string()))?;
    Ok(download(&figures, "json", "application/json", text))
}

/// The name of a published process has only letters, digits and hyphens.
fn download(figures: &ProcessFigures, suffix: &str, content_type: &str, text: String) -> Response {
    let ProcessFigures { process, version, from, to, .. } = figures;
    let file = format!("attachment; filename=\"{process}-v{version}-{from}-{to}.{suffix}\"");
    ([(CONTENT_TYPE, content_type.to_owned()), (CONTENT_DISPOSITION, file)], text).into_response()
}

#[derive(Template)]
#[template(path = "figure_runs.html")]
struct RunsPage {
    frame: Frame,
    process: Head,
    scope: String,
    runs: Vec<RunRow>,
    /// The address of the next page.
    next: Option<String>,
}

struct RunRow {
    id: String,
    name: String,
    state: String,
    started: Moment,
}

async fn runs(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    query: Given<FigureRunsQuery>,
) -> Result<Response, PageError> {
    let query = parameters(query)?;
    let row = version(&catalog(&web).await?, &visitor, &name, query.version)?;
    let selection = Selection::parse(&row.process, &query.figure)?;
    let found = web.api.figure_runs(&visitor.caller.org, &name, &query).await?;
    let mut runs = Vec::new();
    for item in &found.items {
        let run: FoundRun = typed(item)?;
        let steps = run.open.iter().map(|step| title(&step.id)).collect::<Vec<_>>().join(", ");
        runs.push(RunRow {
            name: run.subject.map_or_else(|| run.id.clone(), |subject| subject_name(&subject.field, &subject.value)),
            state: match run.outcome {
                Some(outcome) => format!("Ended as {outcome}"),
                None if steps.is_empty() => capital(&run.state),
                None => format!("At {steps}"),
            },
            started: visitor.clock.moment(Timestamp::parse(&run.started_at).unwrap_or_default()),
            id: run.id,
        });
    }
    let scope = scope(row.number, query.from.as_deref().unwrap_or_default(), query.to.as_deref().unwrap_or_default());
    let next = |cursor: String| {
        format!("/processes/{name}/figures/runs?figure={}&{scope}&cursor={cursor}", encode(&query.figure))
    };
    Ok(html(&RunsPage {
        frame: visitor.frame(&selection.title, Section::Processes),
        process: Head::new(&row, &visitor, "figures"),
        next: found.next.map(next),
        scope,
        runs,
    }))
}
