//! The editor: the steps and rules of a process, with its issues, its map and its rehearsal. Everybody may use it.
//!
//! The page is one form with the text and the moves. Each answer to it has the text again, whatever went wrong.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use agentprocess::{Document, Issue, truncate_for_issue};
use askama::Template;
use axum::extract::{Form, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use quorate_http::admin::queue_rehearsal;
use quorate_model::admin::ErrorDetails;
use quorate_model::bindings::{BindingsFile, WritingTools};
use quorate_proto::Code;
use quorate_service::operations::{Operations, Viewer};
use quorate_service::rehearsal::{IsLate, published_rules};
use quorate_statemachine::store::Fatal;
use quorate_workflow::read_process;

use super::catalogue::dismiss_draft;
use super::editor_rules::Rules;
use super::examples::{self, Example};
use super::import::import_draft;
use super::origin::{OpenedDocument, Origin, SUGGESTION};
use super::reference::{self, Heading};
use super::rehearsal::{self, Panel};
use super::{Maps, bindings_file, refused, words, writing_tools};
use crate::Web;
use crate::error::PageError;
use crate::form::{FormData, people_list};
use crate::frame::{Frame, Section, html};
use crate::visitor::{Visitor, new_request};

/// Maximum size of the form: the largest process, its rules and all moves, with room for percent-encoding.
pub(super) const FORM_BYTES_MAX: usize = 5 << 20;
const TITLE: &str = "Write a process";

#[derive(Template)]
#[template(path = "examples.html")]
struct ExamplesPage {
    frame: Frame,
    examples: &'static [Example],
}

#[derive(Template)]
#[template(path = "editor.html")]
struct Editor {
    frame: Frame,
    /// Where the text came from, such as `example/order-check`. The script keeps changed text in the browser under this name.
    origin: String,
    /// Whether the text is still that of its origin.
    is_fresh: bool,
    is_handed_over: bool,
    text: String,
    rules: Rules,
    /// The bindings after the publication, if the form has valid rules.
    bindings: Option<BindingsFile>,
    rule_issues: Vec<String>,
    rule_warnings: Vec<String>,
    /// The moves as JSON, and how many of them fit the text.
    moves: String,
    played: usize,
    /// Why the request failed.
    problem: Option<String>,
    issues: Vec<Finding>,
    warnings: Vec<Finding>,
    /// The name of the process, if the text is valid.
    name: Option<String>,
    maps: Option<Maps>,
    /// The tools that write. Also `None` if the visitor may not read the rules.
    writes: Option<WritingTools>,
    panel: Option<Panel>,
    /// The list of people to pick from, as safe HTML. Only the first page has it, because browsers store the later ones.
    people: String,
}

/// An issue or a warning.
struct Finding {
    line: Option<usize>,
    text: String,
    /// The start of that line. Without JavaScript, the text field has no line numbers.
    quoted: String,
    section: Option<&'static Heading>,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Query(origin): Query<Origin>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let Some(OpenedDocument { name, text, rules }) = origin.open(&web, &visitor).await? else {
        return Ok(html(&ExamplesPage { frame: visitor.frame(TITLE, Section::Processes), examples: examples::all() }));
    };
    let posted = [("origin".to_owned(), name), ("text".to_owned(), text)].into_iter().collect();
    let people = people_list(&web, &visitor).await;
    let page = page(&web, visitor, posted, rules).await;
    Ok(respond(&Editor { is_fresh: true, people, ..page }))
}

pub(super) async fn send(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(pairs): Form<Vec<(String, String)>>,
) -> Response {
    let posted: FormData = pairs.into_iter().collect();
    let mut rules = Rules::of_form(&posted);
    let problem = match posted.one("do") {
        Some("download") => {
            let name = (header::CONTENT_DISPOSITION, "attachment; filename=\"PROCESS.md\"");
            return ([(header::CONTENT_TYPE, "text/markdown; charset=utf-8"), name], text(&posted)).into_response();
        }
        Some("download_bindings") => {
            // With the schedules and webhooks of the process, which applying the file would otherwise remove.
            let page = page(&web, visitor, posted, rules).await;
            return bindings_file::download(page.bindings.map_or(page.rules.text, |file| file.to_yaml()));
        }
        Some("publish") => match save_draft(&web, &visitor, &posted, &rules).await {
            Ok(process) => return Redirect::to(&format!("/drafts/{process}")).into_response(),
            Err(PageError::Refused(ErrorDetails { code, message, .. })) => {
                // The author now knows of the other change, and the next page lists what she would undo.
                rules.seen_number.take_if(|_| code == Code::Conflict.as_str());
                Some(message)
            }
            Err(_) => Some("The draft may not be saved. The server's log says why.".to_owned()),
        },
        Some("hand_over") => match hand_over(&web, &visitor, text(&posted), &rules).await {
            Ok(()) => None,
            Err(PageError::Refused(error)) => Some(error.message),
            Err(_) => Some("The draft may not be handed over. The server's log says why.".to_owned()),
        },
        Some(_) | None => None,
    };
    let is_handed_over = posted.one("do") == Some("hand_over") && problem.is_none();
    let mut page = Editor { is_handed_over, ..page(&web, visitor, posted, rules).await };
    page.problem = problem.or(page.problem);
    // With `no-store`, Back would ask to send the form again. The browser now stores the page, so it names no work.
    page.frame.urgent.clear();
    ([(header::CACHE_CONTROL, "private, no-cache")], respond(&page)).into_response()
}

/// Returns the name of the process.
async fn save_draft(web: &Web, visitor: &Visitor, posted: &FormData, rules: &Rules) -> Result<String, PageError> {
    let source = text(posted);
    let bindings = rules.to_import(web, visitor, &process_name(&source)?).await?;
    // After Back, the same form can be sent again, and must replace the draft again.
    let draft = import_draft(web, visitor, &new_request(), source, bindings).await?;
    if let Some((process, by)) =
        posted.one("origin").and_then(|origin| origin.strip_prefix(SUGGESTION)?.split_once('/'))
    {
        // If this fails, the list still has its button.
        dismiss_draft(web, visitor, &new_request(), process.to_owned(), by.to_owned()).await.ok();
    }
    Ok(draft.process)
}

async fn hand_over(web: &Web, visitor: &Visitor, source: String, rules: &Rules) -> Result<(), PageError> {
    let (human, request) = (visitor.human()?, new_request());
    let bindings = rules.to_hand_over(web, visitor, &process_name(&source)?).await?;
    let change = visitor.form_change(&request, serde_json::json!(["suggest_draft", source, bindings]));
    web.change(change, async move |operations, id| operations.suggest_draft(&human, id, source, bindings).await).await
}

fn process_name(source: &str) -> Result<String, PageError> {
    let document = Document::read(source.as_bytes()).map_err(|_| refused(Code::Invalid, "Fix all issues first."))?;
    Ok(document.process.name)
}

/// Browsers send the line ends of a text field as CR LF.
fn text(posted: &FormData) -> String {
    posted.one("text").unwrap_or_default().replace("\r\n", "\n")
}

fn respond(page: &Editor) -> Response {
    let status = if page.problem.is_some() { StatusCode::UNPROCESSABLE_ENTITY } else { StatusCode::OK };
    (status, html(page)).into_response()
}

/// What the check of a form needs, on its own thread.
struct Request {
    operations: Arc<Operations>,
    viewer: Option<Viewer>,
    visitor: Visitor,
    posted: FormData,
    now: Timestamp,
}

async fn page(web: &Web, visitor: Visitor, posted: FormData, rules: Rules) -> Editor {
    let org = visitor.caller.org.clone();
    let unchecked = Editor::new(&visitor, &posted, rules.clone());
    let viewer = if rules.is_blank() { None } else { visitor.viewer().await.ok() };
    let request = Request { operations: Arc::clone(&web.operations), viewer, visitor, posted, now: web.now() };
    let checked = queue_rehearsal(&org, move |is_late| Editor::checked(&request, rules, is_late)).await;
    checked.unwrap_or_else(|refusal| Editor { problem: Some(refusal.message), ..unchecked })
}

impl Editor {
    fn new(visitor: &Visitor, posted: &FormData, rules: Rules) -> Self {
        let field = |name: &str| posted.one(name).unwrap_or_default().to_owned();
        Self {
            frame: visitor.frame(TITLE, Section::Processes),
            origin: field("origin"),
            is_fresh: false,
            is_handed_over: false,
            text: text(posted),
            rules,
            bindings: None,
            rule_issues: Vec::new(),
            rule_warnings: Vec::new(),
            moves: field("moves"),
            played: field("played").parse().unwrap_or_default(),
            problem: None,
            issues: Vec::new(),
            warnings: Vec::new(),
            name: None,
            maps: None,
            writes: None,
            panel: None,
            people: String::new(),
        }
    }

    fn checked(request: &Request, rules: Rules, is_late: IsLate<'_>) -> Self {
        let mut page = Self::new(&request.visitor, &request.posted, rules);
        let document = match read_process(None, page.text.as_bytes()) {
            Ok((document, _)) => document,
            Err(issues) => return Self { issues: findings(&page.text, &issues), ..page },
        };
        page.warnings = findings(&page.text, &document.warnings);
        if !page.rules.is_blank() {
            match page.rules.check(&request.operations, request.viewer.as_ref(), &document) {
                Ok((file, warnings)) => {
                    page.bindings = Some(file);
                    page.rule_warnings = warnings;
                }
                Err(rule_issues) => return Self { rule_issues, ..page },
            }
        }
        page.name = Some(words::title(&document.process.name));
        if let Err(fatal) = page.rehearse(request, &document, is_late) {
            tracing::error!(%fatal, "cannot rehearse a process");
            page.problem = Some("The rehearsal failed. The server's log says why.".to_owned());
            (page.moves, page.played) = (String::new(), 0);
        }
        page
    }

    fn rehearse(&mut self, request: &Request, document: &Document, is_late: IsLate<'_>) -> Result<(), Fatal> {
        let Request { operations, visitor, posted, now, .. } = request;
        let process = &document.process;
        let rules_of = if self.rules.are_hidden { &self.rules.original } else { &process.name };
        let mut rules = match &self.bindings {
            Some(file) => file.bindings.rules.controls.clone(),
            None => published_rules(&**operations.api.groups(), &visitor.caller.org, rules_of)?,
        };
        // An author finds steps by their names.
        rules.titles.clone_from(&visitor.clock.titles);
        let played = rehearsal::play(document, &rules, (&self.moves, self.played), (visitor, posted), (*now, is_late))?;
        let may_read = self.bindings.is_some() || visitor.inspects(rules_of);
        self.writes = may_read.then(|| writing_tools(process, &rules, visitor));
        self.maps = Some(Maps::new(process, played.marks.as_ref(), &rules, &rules.titles, self.writes.as_ref()));
        (self.moves, self.played) = (played.moves, played.panel.history.len());
        self.panel = Some(played.panel);
        Ok(())
    }
}

fn findings(text: &str, issues: &[Issue]) -> Vec<Finding> {
    let lines: Vec<&str> = text.lines().collect();
    let finding = |issue: &Issue| {
        let line = issue.line.and_then(|number| lines.get(number.checked_sub(1)?));
        let quoted = line.map_or_default(|line| truncate_for_issue(line.trim()).into_owned());
        // The line says more than a path such as `steps[3].due`.
        let key = issue.path.rsplit('.').next().filter(|_| line.is_some()).unwrap_or(&issue.path);
        let text = if key == "frontmatter" { issue.message.clone() } else { format!("{key}: {}", issue.message) };
        Finding { line: issue.line, text, quoted, section: reference::section(&issue.path) }
    };
    let mut findings: Vec<Finding> = issues.iter().map(finding).collect();
    findings.sort_by_key(|finding| finding.line);
    findings
}
