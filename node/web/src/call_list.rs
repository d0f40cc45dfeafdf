//! The writing calls of all runs that the visitor may read.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use quorate_model::admin::{CallPage, CallQuery, ListedCall, RunQuery};
use quorate_model::sentence::subject_name;
use quorate_proto::Refusal;
use serde::Deserialize;

use super::Web;
use super::error::PageError;
use super::frame::{Frame, Section};
use super::lists::{person_named, with_query};
use super::runs::filter::Vocabulary;
use super::time::Moment;
use super::visible::visible_html;
use super::visitor::Visitor;

/// A row shows no more arguments, and no more characters of each. The page of its run has all.
const ARGUMENTS_MAX: usize = 6;
const VALUE_CHARS_MAX: usize = 80;
/// The value in the form, the text and the class of the tag.
const OUTCOMES: [(&str, &str, &str); 6] = [
    ("done", "Done", ""),
    ("running", "Under way", "now"),
    ("unknown", "Unknown", "wait"),
    ("failed", "Failed", "late"),
    ("not_made", "Not executed", "off"),
    ("refused", "Refused", "late"),
];

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/calls", get(show)).route("/calls.csv", get(export))
}

/// The form. Empty fields do not matter.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Filter {
    q: String,
    process: String,
    tool: String,
    agent: String,
    approver: String,
    outcome: String,
    /// Days at the person's place.
    from: String,
    to: String,
    /// `next` of the page before.
    after: String,
}

#[derive(Template)]
#[template(path = "call_list.html")]
struct Page {
    frame: Frame,
    filter: Filter,
    rows: Vec<Row>,
    /// The address of older calls.
    older: Option<String>,
    export: String,
    /// The time zone of the form's days.
    zone: String,
}

struct Row {
    call: ListedCall,
    at: Moment,
    /// The name of the run.
    case: String,
    process: String,
    arguments: Vec<(String, String)>,
    omitted_arguments: usize,
    outcome: &'static str,
    class: &'static str,
    requester: String,
    approvers: String,
    reconciled_by: Option<String>,
    refusal: Option<String>,
}

impl Filter {
    async fn query(&self, web: &Web, visitor: &Visitor) -> Result<CallQuery, PageError> {
        let filled = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        // The server refuses a text that is no day.
        let day = |text: &str, is_next| visitor.clock.midnight(text, is_next).map(|at| at.to_string()).or(filled(text));
        let mut process = filled(&self.process);
        if let Some(typed) = &process {
            let catalog = web.catalog().await.map_err(Refusal::from)?;
            process = Vocabulary::read(&catalog, &visitor.caller.org, &RunQuery::default())?.process(typed).or(process);
        }
        Ok(CallQuery {
            q: filled(&self.q),
            process,
            tool: filled(&self.tool),
            agent: filled(&self.agent),
            approver: person_named(web, visitor, &self.approver).await.or(filled(&self.approver)),
            outcome: filled(&self.outcome),
            since: day(&self.from, false),
            until: day(&self.to, true),
            cursor: filled(&self.after),
            limit: None,
        })
    }

    fn has_outcome(&self, value: &str) -> bool {
        self.outcome == value
    }

    fn address(&self, path: &str, after: &str) -> String {
        let fields = [
            ("q", &*self.q),
            ("process", &self.process),
            ("tool", &self.tool),
            ("agent", &self.agent),
            ("approver", &self.approver),
            ("outcome", &self.outcome),
            ("from", &self.from),
            ("to", &self.to),
            ("after", after),
        ];
        with_query(path, fields)
    }
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(filter): Query<Filter>,
) -> Result<Response, PageError> {
    let page = web.operations.list_calls(&visitor.human()?, &filter.query(&web, &visitor).await?).await?;
    Ok(visible_html(&Page {
        frame: visitor.frame("Tool calls", Section::Runs),
        rows: rows(&web, &visitor, &page).await,
        older: page.next.as_deref().map(|next| filter.address("/calls", next)),
        export: filter.address("/calls.csv", ""),
        zone: visitor.clock.zone_name().to_owned(),
        filter,
    }))
}

async fn rows(web: &Web, visitor: &Visitor, page: &CallPage) -> Vec<Row> {
    let runs = page.items.iter().filter_map(|call| call.run.parse().ok()).collect();
    let cases = web.api.cases(&visitor.caller, runs).await;
    let names = web.names(&visitor.caller.org).await;
    let row = |call: &ListedCall| {
        let subject = call.run.parse().ok().and_then(|run| cases.get(&run)?.subject.as_ref());
        let (_, outcome, class) = OUTCOMES.into_iter().find(|(value, ..)| *value == call.outcome).unwrap_or_default();
        let arguments = call.argument_texts();
        Row {
            at: visitor.clock.exact(Timestamp::parse(&call.at).unwrap_or_default()),
            case: subject.map_or_else(|| call.run.clone(), |(field, value)| subject_name(field, value)),
            process: names.titles(&call.process).process(&call.process),
            omitted_arguments: arguments.len().saturating_sub(ARGUMENTS_MAX),
            arguments: arguments.iter().take(ARGUMENTS_MAX).map(|(name, value)| (cut(name), cut(value))).collect(),
            outcome,
            class,
            requester: page.name(&call.requester).to_owned(),
            approvers: page.approvers(call),
            reconciled_by: call.reconciled_by.as_deref().map(|id| page.name(id).to_owned()),
            refusal: call.refusal_text(&visitor.clock),
            call: call.clone(),
        }
    };
    page.items.iter().map(row).collect()
}

fn cut(text: &str) -> String {
    text.char_indices().nth(VALUE_CHARS_MAX).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

async fn export(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(filter): Query<Filter>,
) -> Result<Response, PageError> {
    let text = web.operations.export_calls(&visitor.human()?, &filter.query(&web, &visitor).await?).await?;
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"calls.csv\""),
    ];
    Ok((headers, text).into_response())
}
