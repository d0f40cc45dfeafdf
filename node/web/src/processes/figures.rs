//! The figures of a process, their export, and the runs behind each.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::map::{Highlight, MapOptions, svg_with_highlights_and_titles};
use agentprocess::time::Timestamp;
use agentprocess::{Process, StepKind};
use askama::Template;
use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::Uri;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures};
use quorate_model::figures::csv;
use quorate_model::figures::summary::{Headline, headlines, limits};
use quorate_model::figures::tables::{Part, Table, notes, open_work, parts, warnings};
use quorate_model::schedule::check_zone;
use quorate_model::sentence::{capital, subject_name};
use quorate_proto::titles::Titles;
use quorate_service::api::envelope::invalid;

use super::charts::{Chart, charts};
use super::{Head, Maps, catalog, version};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::{Clock, Moment};
use crate::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/processes/{name}/figures", get(show))
        .route("/processes/{name}/figures.csv", get(export_csv))
        .route("/processes/{name}/figures.json", get(export_json))
        .route("/processes/{name}/figures/runs", get(runs))
}

type QueryResult<T> = Result<Query<T>, QueryRejection>;

fn parameters<T>(given: QueryResult<T>) -> Result<T, PageError> {
    given.map(|Query(query)| query).map_err(|error| invalid(vec![error.body_text()]).into())
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// The parameters that name a period, and one version or all.
fn scope(version: Option<u32>, from: &str, to: &str) -> String {
    let version = version.map_or_else(|| "allVersions=true".to_owned(), |number| format!("version={number}"));
    format!("{version}&from={}&to={}", encode(from), encode(to))
}

/// Counters are stored by the organization's days, so the pages say what these days are on the person's clock.
pub(super) fn period_sentence(zone: Option<&str>, from: &str, to: &str, clock: &Clock) -> String {
    let zone = zone.unwrap_or("UTC");
    let start =
        |day: jiff::civil::Date| Some(day.to_zoned_datetime(check_zone(zone).ok()?).ok()?.timestamp().as_millisecond());
    let period =
        || Some([start(from.parse().ok()?)?, start(to.parse::<jiff::civil::Date>().ok()?.tomorrow().ok()?)? - 1]);
    let Some([start, end]) = period().map(|ends| ends.map(|at| clock.exact(Timestamp(at)).text)) else {
        return format!("Days are in {zone}.");
    };
    format!("Days are in {zone}: this period is from {start} to {end}.")
}

#[derive(Template)]
#[template(path = "figures.html")]
struct FiguresPage {
    frame: Frame,
    process: Head,
    from: String,
    to: String,
    scope: String,
    all_versions: bool,
    period: String,
    warnings: Vec<String>,
    limits: Vec<String>,
    /// Each with the link to its runs.
    headlines: [(Headline, Option<String>); 4],
    open_work: Table,
    charts: Vec<Chart>,
    maps: Maps,
    /// The finish steps. Their cards lead to the outcomes.
    ends: Vec<String>,
    parts: Vec<Part>,
}

async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    uri: Uri,
) -> Result<Response, PageError> {
    let figures = web.api.figures(&visitor.caller, &name, &page_query(&uri)?).await?;
    let row = version(&catalog(&web).await?, &visitor, &name, Some(figures.version))?;
    let chosen = (!figures.all_versions).then_some(row.number);
    let link = |figure: &str, from: &str, to: &str| {
        format!("/processes/{name}/figures/runs?figure={}&{}", encode(figure), scope(chosen, from, to))
    };
    let ends = row.process.steps.iter().filter(|step| matches!(step.kind, StepKind::Finish { .. }));
    Ok(html(&FiguresPage {
        frame: visitor.frame(&format!("Analytics of {}", visitor.clock.titles.process(&name)), Section::Processes),
        process: Head::read(&web, &row, &visitor, "figures").await?,
        scope: scope(chosen, &figures.from, &figures.to),
        warnings: warnings(&figures),
        all_versions: figures.all_versions,
        period: period_sentence(figures.time_zone.as_deref(), &figures.from, &figures.to, &visitor.clock),
        limits: limits(&figures),
        headlines: headlines(&figures).map(|headline| {
            let runs = headline.figure.as_deref().map(|figure| link(figure, &figures.from, &figures.to));
            (headline, runs)
        }),
        open_work: open_work(&figures, &link),
        charts: charts(&figures),
        maps: maps(&row.process, &figures, &visitor.clock.titles),
        ends: ends.map(|step| step.id.clone()).collect(),
        parts: parts(&figures, &link),
        from: figures.from,
        to: figures.to,
    }))
}

/// Parses the page's query. To show all versions, its form sends an empty `version`, which is no number.
fn page_query(uri: &Uri) -> Result<FiguresQuery, PageError> {
    let pairs: Vec<_> = uri.query().unwrap_or_default().split('&').filter(|pair| *pair != "version=").collect();
    let filled = format!("/?{}", pairs.join("&")).parse().unwrap_or_else(|_| uri.clone());
    let query: FiguresQuery = parameters(Query::try_from_uri(&filled))?;
    Ok(FiguresQuery { all_versions: query.version.is_none(), ..query })
}

fn maps(process: &Process, figures: &ProcessFigures, titles: &Titles) -> Maps {
    let notes: BTreeMap<_, _> = figures.steps.iter().map(|step| (step.id.clone(), notes(step))).collect();
    let waiting = figures.steps.iter().filter(|step| step.has_waiting_work());
    let mut highlights: BTreeMap<_, _> = waiting.map(|step| (step.id.clone(), Highlight::Light)).collect();
    highlights.extend(figures.most_waiting.clone().map(|id| (id, Highlight::Strong)));
    let map = |narrow| {
        let options = MapOptions { narrow, standalone: false, run: None };
        svg_with_highlights_and_titles(process, &options, &notes, &highlights, &titles.for_map())
    };
    Maps { usual: map(false), narrow: map(true) }
}

async fn read(
    web: &Web,
    visitor: &Visitor,
    name: &str,
    query: QueryResult<FiguresQuery>,
) -> Result<ProcessFigures, PageError> {
    let query = parameters(query)?;
    Ok(web.api.figures(&visitor.caller, name, &query).await?)
}

async fn export_csv(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    query: QueryResult<FiguresQuery>,
) -> Result<Response, PageError> {
    let figures = read(&web, &visitor, &name, query).await?;
    Ok(download(&figures, "csv", "text/csv; charset=utf-8", csv(&figures)))
}

async fn export_json(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    query: QueryResult<FiguresQuery>,
) -> Result<Response, PageError> {
    let figures = read(&web, &visitor, &name, query).await?;
    let text = serde_json::to_string_pretty(&figures).map_err(|error| PageError::internal(&error.to_string()))?;
    Ok(download(&figures, "json", "application/json", text))
}

/// The name of a published process has only letters, digits and hyphens.
fn download(figures: &ProcessFigures, suffix: &str, content_type: &str, text: String) -> Response {
    let ProcessFigures { process, from, to, .. } = figures;
    let version = figures.version_range().replace(' ', "-");
    let file = format!("attachment; filename=\"{process}-v{version}-{from}-{to}.{suffix}\"");
    ([(CONTENT_TYPE, content_type.to_owned()), (CONTENT_DISPOSITION, file)], text).into_response()
}

#[derive(Template)]
#[template(path = "figure_runs.html")]
struct RunsPage {
    frame: Frame,
    process: Head,
    scope: String,
    period: Option<String>,
    runs: Vec<RunRow>,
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
    query: QueryResult<FigureRunsQuery>,
) -> Result<Response, PageError> {
    let query = parameters(query)?;
    let row = version(&catalog(&web).await?, &visitor, &name, query.version)?;
    let (found, selection) = web.api.figure_runs(&visitor.caller, &name, &query).await?;
    let mut runs = Vec::new();
    for run in found.items {
        let steps = run.open.iter().map(|step| visitor.clock.titles.step(&step.id)).collect::<Vec<_>>().join(", ");
        runs.push(RunRow {
            name: run.subject.map_or_else(|| run.id.clone(), |subject| subject_name(&subject.field, &subject.value)),
            state: match run.outcome {
                Some(outcome) => format!("Ended as {}", visitor.clock.titles.outcome(Some(&row.process), &outcome)),
                None if steps.is_empty() => capital(&run.state),
                None => format!("At {steps}"),
            },
            started: visitor.clock.moment(Timestamp::parse(&run.started_at).unwrap_or_default()),
            id: run.id,
        });
    }
    let [from, to] = [&query.from, &query.to].map(|day| day.as_deref().unwrap_or_default());
    let scope = scope((!query.all_versions).then_some(row.number), from, to);
    let next = |cursor: String| {
        format!("/processes/{name}/figures/runs?figure={}&{scope}&cursor={cursor}", encode(&query.figure))
    };
    Ok(html(&RunsPage {
        frame: visitor.frame(&selection.title, Section::Processes),
        process: Head::read(&web, &row, &visitor, "figures").await?,
        period: selection
            .has_period()
            .then(|| period_sentence(web.api.time_zone(&visitor.caller.org).as_deref(), from, to, &visitor.clock)),
        next: found.next.map(next),
        scope,
        runs,
    }))
}
