//! One run: who is to act, what was asked, decided and done, and its timeline and map.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentprocess::map::{self, MapOptions, RunMarks};
use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Path, Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use quorate_http::admin::json_lines;
use quorate_model::admin::{FoundRun, RecordedCall};
use quorate_model::story::{Act, Story, Wording};
use quorate_model::view::shown::Format as _;
use quorate_model::view::{Change, RunView};
use quorate_proto::{Refusal, RunId};
use quorate_raft::blocker::BlockReason;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::catalog::rows::VersionRow;
use quorate_statemachine::shard::actions::secrets::MASK;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::Deserialize;
use serde_json::json;

use super::super::backend::{Web, read_view};
use super::super::error::PageError;
use super::super::frame::{Frame, Section};
use super::super::time::Moment;
use super::super::tour::Guide;
use super::super::visitor::{Visitor, new_request};
use super::events::Events;
use super::live::LiveUpdates;
use super::marks::marks;
use super::moves::{PendingStep, StateBadge, moves};
use super::timeline::{Row, instructions, rows};
use crate::actions::{CallList, Executed};
use crate::lists::group_name;
use crate::story::{Entry, LabeledValue, Reader, cited_files};
use crate::visible::visible_html;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/runs/{run}", get(show))
        .route("/runs/{run}/cancel", post(cancel))
        .route("/runs/{run}/record", get(record))
}

#[derive(Deserialize)]
struct Choice {
    /// Shows the changes before this revision.
    before: Option<u64>,
    /// If set, the page shows all details.
    print: Option<String>,
}

#[derive(Template)]
#[template(path = "run.html")]
#[expect(clippy::struct_excessive_bools, reason = "each shows one part of the page")]
struct RunPage {
    frame: Frame,
    guide: Option<Guide>,
    live: Option<LiveUpdates>,
    run: FoundRun,
    name: String,
    process: String,
    tag: StateBadge,
    outcome: Option<String>,
    started: Moment,
    started_by: String,
    /// Why the run has ended, or empty.
    note: String,
    /// Who has ended the run with that note.
    ended_by: Option<String>,
    /// What the page of an approval warns of, such as a check that a result has not passed.
    warnings: Vec<String>,
    moves: Vec<PendingStep>,
    events: Events,
    /// SVG, which escapes its texts itself. None if the process is unknown.
    maps: Vec<String>,
    decisions: Vec<Entry>,
    timeline: Vec<Row>,
    /// Whether the timeline has all that happened.
    is_complete: bool,
    /// Steps without an entry in the timeline. The map links to all steps.
    other_steps: Vec<String>,
    earlier: Option<u64>,
    inputs: Vec<LabeledValue>,
    instructions: Vec<(String, String)>,
    snapshot: Option<String>,
    is_open: bool,
    is_requester: bool,
    can_withdraw: bool,
    /// Whether a question waits for the visitor.
    is_asked: bool,
    possibly_twice: Vec<String>,
    calls: Vec<RecordedCall>,
    pauses: Vec<String>,
    blocked: Option<BlockReason>,
    executed: Option<Executed>,
    actions: Option<CallList>,
    is_printed: bool,
    printed: Moment,
    request: String,
}

async fn show(
    State(web): State<Arc<Web>>,
    mut visitor: Visitor,
    Path(run): Path<String>,
    Query(choice): Query<Choice>,
) -> Result<Response, PageError> {
    let id: RunId = run.parse().map_err(|_| run_not_found())?;
    let caller = &Arc::clone(&visitor.caller);
    let revision = web.api.run_revision(caller, id).await?;
    // This one fires due timers, so it comes before the other content.
    let view = web.get_run(caller, &run).await?;
    let found = web.api.find_run(caller, id);
    let journal = async {
        if choice.print.is_some() {
            web.api.long_journal(caller, id, choice.before).await
        } else {
            web.api.last_changes(caller, id, choice.before).await
        }
    };
    let (calls, actions) = (web.api.run_calls(caller, id, None), CallList::of_run(&web, &visitor, id, None));
    let (found, journal, calls, actions) = tokio::try_join!(found, journal, calls, actions)?;
    let changes: Vec<Change> = journal.changes.iter().map(read_view).collect::<Result<_, _>>()?;
    let version = web.version_of_run(&caller.org, &found).await?;
    let process = version.as_ref().map(|version| &version.process);
    let controls = web.api.bindings(&caller.org, &found.process).await?.rules.controls;
    let titles = &controls.titles;
    visitor.clock.titles.clone_from(titles);
    let maps = process.map_or_else(Vec::new, |process| {
        let marks: RunMarks = marks(process, &view, &changes);
        let process = &crate::prose::without_markdown(process);
        let map = |narrow| {
            map::svg_with_all_titles(
                process,
                &MapOptions { narrow, standalone: false, run: Some(&marks) },
                &map::Notes::new(),
                &titles.for_map(),
            )
        };
        vec![map(false), map(true)]
    });
    let names = web.names(&caller.org).await;
    let clock = &visitor.clock;
    let group = |step: &str, group: &str| group_name(version.as_ref()?, titles, step, group);
    // The record on paper keeps the ids of groups.
    let who = |who: &str| group("", who).filter(|_| choice.print.is_none()).unwrap_or_else(|| names.of(who));
    let mut story = choice.story(&view, &changes, Wording { name: &who, time: clock });
    // The journal does not say whether a person or an agent started the run.
    if let Some(by) =
        story.entries.iter_mut().find(|entry| entry.act == Act::Started).and_then(|start| start.by.as_mut())
    {
        by.is_agent = found.started_by_agent;
    }
    let files = web.api.file_infos(&caller.org, &cited_files(&story)).await?;
    let reader = Reader { view: &view, process, clock, files: &files, names: &names, tables: 0.into() };
    let timeline = rows(&reader, &story);
    // A page of earlier changes lacks the later decisions, so it lists none.
    let decided = if choice.before.is_none() { story.entries.as_slice() } else { &[] };
    let mut moves = moves(&found, caller, visitor.owns(&found.process), &visitor.clock);
    for next in &mut moves {
        next.who.use_name(&names);
        next.who.name =
            group(&next.id, &next.who.name).filter(|_| next.who.class == "group").unwrap_or(next.who.name.clone());
    }
    let shown: BTreeSet<_> = timeline.iter().filter_map(|row| row.anchor.clone()).collect();
    let steps = process.iter().flat_map(|process| &process.steps).filter(|step| !shown.contains(&step.id));
    let ended = view.run.ended.as_ref();
    // The view was read first. If the run has ended since, the page shows a mix of both states, and must load once more.
    let is_live = ended.is_none() && choice.print.is_none() && choice.before.is_none();
    let name = found.name(titles);
    let moment = |text: &str| visitor.clock.exact(Timestamp::parse(text).unwrap_or(Timestamp(0)));
    Ok(visible_html(&RunPage {
        guide: Guide::for_run(&visitor, &view, &story).filter(|_| choice.print.is_none()),
        live: is_live.then(|| LiveUpdates::new(&web, &visitor, &found, revision)),
        frame: visitor.frame(&name, Section::Runs),
        name,
        process: titles.process(&found.process),
        tag: StateBadge::of_run(&found),
        outcome: found.outcome.as_deref().map(|outcome| titles.outcome(process, outcome).to_owned()),
        started: moment(&found.started_at),
        started_by: names.of(&found.started_by),
        note: ended.and_then(|ended| ended.note.clone().or(found.reason.clone())).unwrap_or_default(),
        ended_by: ended.filter(|ended| ended.note.is_some()).map(|ended| names.of(&ended.by)),
        possibly_twice: found.possibly_twice.iter().map(|step| titles.step(step)).collect(),
        calls: calls.calls,
        blocked: web.api.block_reason_of(&caller.org, &found.process).await?.filter(|_| is_live),
        pauses: crate::writes::notices(&web, &visitor, &found.process, Some(&view.run.started_by)).await?,
        executed: actions.as_ref().and_then(|actions| actions.executed(clock.locale())),
        actions,
        can_withdraw: super::requests::can_withdraw(&found, &controls),
        is_asked: found.questions.iter().any(|question| question.is_for(caller)),
        warnings: if choice.before.is_none() { story.briefing("").warnings() } else { Vec::new() },
        moves,
        events: Events::new(&found, process, &visitor, &names),
        maps,
        decisions: decided.iter().filter_map(|entry| reader.decision(entry)).collect(),
        timeline,
        other_steps: steps.map(|step| step.id.clone()).collect(),
        earlier: journal.next,
        is_complete: story.is_complete,
        inputs: reader.inputs(),
        instructions: instructions(&reader, version.as_ref().map_or("", |version| &version.body)),
        snapshot: data_hash(&view),
        is_open: ended.is_none(),
        is_requester: !found.started_by_agent && view.run.started_by == caller.id,
        is_printed: choice.print.is_some(),
        printed: visitor.clock.exact(web.now()),
        request: new_request(),
        run: found,
    }))
}

/// Returns the hash of the run data, or `None` if the view masks a secret, since the hash would then match no decision.
fn data_hash(view: &RunView) -> Option<String> {
    (!view.data.json.to_string().contains(MASK)).then(|| quorate_statemachine::shard::data::snapshot(&view.data.json))
}

impl Choice {
    fn story(&self, view: &RunView, changes: &[Change], wording: Wording<'_>) -> Story {
        let mut story =
            if self.before.is_some() { Story::of_part(changes, wording) } else { Story::new(view, changes, wording) };
        if self.print.is_none() {
            story.shorten();
        }
        story
    }
}

#[derive(Deserialize)]
struct Cancel {
    reason: String,
    request: String,
}

async fn cancel(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<Cancel>,
) -> Result<Redirect, PageError> {
    let arguments = json!({ "runId": run, "reason": form.reason, "requestId": format!("{run}:{}", form.request) });
    let _: serde::de::IgnoredAny = web.call(&visitor.caller, "cancel", &arguments).await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}

/// The signed record, which `quorate audit verify` checks.
async fn record(State(web): State<Arc<Web>>, visitor: Visitor, Path(run): Path<String>) -> Result<Response, PageError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    let lines = async { web.operations.run_record(&visitor.auditor()?, &run.to_string()).await };
    let Ok(lines) = lines.await else {
        let message =
            "The record of this run is not available. Only operators and auditors can export it, while the run exists.";
        return Err(PageError::not_found(message));
    };
    let disposition = format!("attachment; filename=\"{run}.jsonl\"");
    Ok(([(header::CONTENT_DISPOSITION, disposition)], json_lines(lines)).into_response())
}

impl Web {
    /// The version of a run. `None` if this node does not know it yet.
    async fn version_of_run(&self, org: &str, run: &FoundRun) -> Result<Option<VersionRow>, PageError> {
        let state = self.catalog().await.map_err(Refusal::from)?;
        let version = catalog::version(&state, org, &run.process, run.version);
        version.map_err(|error| PageError::internal(&error.to_string()))
    }
}
