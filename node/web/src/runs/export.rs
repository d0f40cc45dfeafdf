//! The runs of a search as CSV (RFC 4180). The file has all of them, or is refused: sums over a cut file would be wrong.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{FieldType, Fields, Step};
use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures_util::future::try_join_all;
use jiff::ZonedDateTime;
use quorate_model::admin::{FoundRun, RunQuery};
use quorate_model::spreadsheet::{BYTE_ORDER_MARK, csv_cell, csv_rows, csv_value};
use quorate_model::view::Change;
use quorate_model::view::RunView;
use quorate_model::view::shown::as_declared;
use quorate_proto::Refusal;
use quorate_service::api::Names;
use quorate_service::api::envelope::invalid;

use super::filter::Vocabulary;
use crate::Web;
use crate::backend::read_view;
use crate::error::PageError;
use crate::lists::Versions;
use crate::time::Clock;
use crate::visitor::Visitor;

const RUNS_MAX: usize = 10_000;
const COLUMNS_MAX: usize = 500;
const BYTES_MAX: usize = 16 << 20;
const TIME_LIMIT: Duration = Duration::from_secs(50);
const RUNS_PER_SEARCH: usize = 100;
const READS_AT_ONCE: usize = 8;
const FIRST_COLUMNS: [&str; 11] =
    ["run", "name", "process", "version", "mode", "state", "outcome", "requester", "started", "updated", "time_zone"];

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/runs.csv", get(export))
}

async fn export(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    form: Result<Query<RunQuery>, QueryRejection>,
) -> Result<Response, PageError> {
    let Query(form) = form.map_err(|error| invalid(vec![error.body_text()]))?;
    let sheet = tokio::time::timeout(TIME_LIMIT, Box::pin(read_all(&web, &visitor, &form))).await;
    let sheet = sheet.map_err(|_| too_large(&format!("take more than {} seconds", TIME_LIMIT.as_secs())))??;
    if !sheet.lines.is_empty() {
        web.api.note(&visitor.caller, "", "runs_exported", vec![format!("runs: {}", sheet.lines.len())]).await?;
    }
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"runs.csv\""),
    ];
    Ok((headers, sheet.text()).into_response())
}

fn too_large(excess: &str) -> PageError {
    PageError::refused("invalid", format!("This export would {excess}. Go back, and choose one process or fewer days."))
}

async fn read_all(web: &Web, visitor: &Visitor, form: &RunQuery) -> Result<CsvTable, PageError> {
    let org = &visitor.caller.org;
    let vocabulary = Vocabulary::read(&web.catalog().await.map_err(Refusal::from)?, org, form)?;
    let mut query = RunQuery { cursor: None, ..vocabulary.query(form, &visitor.clock) };
    let mut sheet = CsvTable::default();
    loop {
        let found = web.api.search_runs(&visitor.caller, &query, RUNS_PER_SEARCH).await?;
        let runs = found.items;
        let catalog = web.catalog().await.map_err(Refusal::from)?;
        let versions = Versions::read(&catalog, org, runs.iter().map(|run| (&*run.process, run.version)).collect())?;
        let names = web.names(org).await;
        for runs in runs.chunks(READS_AT_ONCE) {
            let views = try_join_all(runs.iter().map(|run| unless_deleted(web, visitor, &run.id))).await?;
            for (run, view) in runs.iter().zip(views) {
                let Some(view) = view else { continue };
                let first = first_cells(
                    &view,
                    &run.name(&names.titles(&run.process)),
                    &names.of(&run.started_by),
                    &visitor.clock,
                );
                let data = data_cells(&view, &versions, &names, &visitor.clock);
                sheet.add(&first, [data, follow_up_cells(web, visitor, run, &view, &names).await?].concat())?;
            }
        }
        query.cursor = found.next;
        if query.cursor.is_none() {
            return Ok(sheet);
        }
    }
}

async fn unless_deleted(web: &Web, visitor: &Visitor, run: &str) -> Result<Option<RunView>, PageError> {
    match web.get_run(&visitor.caller, run).await {
        Err(PageError::Refused(error)) if error.code == "not_found" => Ok(None),
        result => result.map(Some),
    }
}

fn first_cells(view: &RunView, name: &str, requester: &str, clock: &Clock) -> [String; FIRST_COLUMNS.len()] {
    let run = &view.run;
    [
        run.id.clone(),
        csv_cell(name),
        csv_cell(&run.process),
        run.version.to_string(),
        run.mode.clone(),
        run.state.clone(),
        csv_cell(run.outcome.as_deref().unwrap_or_default()),
        csv_cell(requester),
        local_time(&run.started_at, clock).unwrap_or_default(),
        local_time(&run.updated_at, clock).unwrap_or_default(),
        clock.zone_name().to_owned(),
    ]
}

/// Spreadsheets read no time with an offset.
fn local_time(at: &str, clock: &Clock) -> Option<String> {
    let at = jiff::Timestamp::from_millisecond(Timestamp::parse(at)?.0).ok()?;
    Some(ZonedDateTime::new(at, clock.zone().clone()).strftime("%Y-%m-%d %H:%M:%S").to_string())
}

/// The inputs and the present result of each step, with the names of their columns.
fn data_cells(view: &RunView, versions: &Versions, names: &Names, clock: &Clock) -> Vec<(String, String)> {
    let version = (&*view.run.process, view.run.version);
    let mut cells = field_cells("inputs", &view.data.inputs, versions.get(version).map(|row| &row.process.inputs));
    for (step, record) in view.data.records() {
        let declared = versions.step(version, step).and_then(Step::work).map(|work| &work.output);
        cells.extend(field_cells(&format!("steps.{step}.output"), &record.output(), declared));
        if let Some(decision) = record.decision.as_str() {
            let at = local_time(&record.at, clock).unwrap_or_default();
            let note = record.note.as_deref().map(|note| ("note", csv_cell(note)));
            let parts = [("decision", csv_cell(decision)), ("by", csv_cell(&names.of(&record.by))), ("at", at)];
            cells.extend(parts.into_iter().chain(note).map(|(part, cell)| (format!("steps.{step}.{part}"), cell)));
        }
    }
    cells
}

/// Returns the export's follow-up cells, such as comments, but only those that the run has.
async fn follow_up_cells(
    web: &Web,
    visitor: &Visitor,
    run: &FoundRun,
    view: &RunView,
    names: &Names,
) -> Result<Vec<(String, String)>, PageError> {
    let mut comments = Vec::new();
    if let (Some(_), Ok(id)) = (run.comments, run.id.parse()) {
        for change in web.api.long_journal(&visitor.caller, id, None).await?.changes {
            let change: Change = read_view(&change)?;
            comments.extend(change.comment().map(|comment| format!("{}: {}", names.of(&change.by), comment.text)));
        }
    }
    let reason =
        view.run.ended.as_ref().and_then(|ended| ended.note.clone()).or(run.reason.clone()).unwrap_or_default();
    let cells = [
        ("reason", reason),
        ("possibly_done_twice", run.possibly_twice.join(", ")),
        ("refused_call", if run.refused_call { "yes" } else { "" }.to_owned()),
        ("comments", comments.join("\n")),
    ];
    Ok(cells
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(column, text)| (column.to_owned(), csv_cell(&text)))
        .collect())
}

fn field_cells(prefix: &str, values: &Object, declared: Option<&Fields>) -> Vec<(String, String)> {
    let is_date = |name: &str| {
        declared.is_some_and(|all| {
            all.declared.iter().any(|field| field.name == name && field.schema.kind == FieldType::Date)
        })
    };
    let cell = |name: &str, value: &Value| match value.as_str() {
        Some(day) if is_date(name) && FieldType::Date.matches(value) => day.to_owned(),
        Some(_) | None => csv_value(name, value),
    };
    let values = declared.map_or_else(|| values.clone(), |declared| as_declared(declared, values));
    values.iter().map(|(name, value)| (format!("{prefix}.{name}"), cell(name, value))).collect()
}

/// A table that gets a column for each new field.
#[derive(Default)]
struct CsvTable {
    /// The columns after the fixed ones, in the order of their first appearance.
    columns: Vec<String>,
    /// The cells of each line, by their position in it.
    lines: Vec<BTreeMap<usize, String>>,
    bytes: usize,
}

impl CsvTable {
    fn add(&mut self, first: &[String], cells: Vec<(String, String)>) -> Result<(), PageError> {
        let mut line: BTreeMap<_, _> = first.iter().cloned().enumerate().collect();
        for (column, cell) in cells {
            let position = self.columns.iter().position(|known| *known == column).unwrap_or_else(|| {
                self.bytes += column.len();
                self.columns.push(column);
                self.columns.len() - 1
            });
            if self.columns.len() > COLUMNS_MAX {
                return Err(too_large(&format!("have more than {COLUMNS_MAX} fields")));
            }
            line.insert(first.len() + position, cell);
        }
        let commas = (first.len() + self.columns.len()).saturating_sub(1);
        // CSV doubles each quote.
        self.bytes += commas + line.values().map(|cell| cell.len() + cell.matches('"').count()).sum::<usize>();
        self.lines.push(line);
        if self.lines.len() > RUNS_MAX {
            return Err(too_large(&format!("have more than {RUNS_MAX} runs")));
        }
        if self.bytes > BYTES_MAX {
            return Err(too_large(&format!("have more than {} MiB", BYTES_MAX >> 20)));
        }
        Ok(())
    }

    fn text(self) -> String {
        let header = FIRST_COLUMNS.into_iter().map(str::to_owned).chain(self.columns.iter().map(|name| csv_cell(name)));
        let positions = 0..FIRST_COLUMNS.len() + self.columns.len();
        let rows = self.lines.iter().map(|line| positions.clone().map(|at| line.get(&at).map_or("", String::as_str)));
        [BYTE_ORDER_MARK, &csv_rows([header]), &csv_rows(rows)].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_beyond_a_limit_is_refused() {
        let accepted = |cell: &dyn Fn(usize) -> (String, String)| {
            let mut sheet = CsvTable::default();
            (0..2 * RUNS_MAX).take_while(|n| sheet.add(&[], vec![cell(*n)]).is_ok()).count()
        };
        assert_eq!(accepted(&|_| (String::new(), String::new())), RUNS_MAX);
        assert_eq!(accepted(&|n| (n.to_string(), String::new())), COLUMNS_MAX);
        assert_eq!(accepted(&|_| (String::new(), "x".repeat(BYTES_MAX / 4))), 4);
        assert_eq!(accepted(&|_| (String::new(), "\"".repeat(BYTES_MAX / 4))), 2);
    }
}
