//! The decision page.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use askama::Template;
use quorate_model::sentence::{after, title};
use quorate_model::view::{self, Reports, RunData, own_part};
use quorate_statemachine::shard::refuse::run_not_found;
use uuid::Uuid;

use super::ballot::{Ballot, Way, deciders, routes};
use super::changes::{StepChanges, seen, since, since_rejection};
use super::decided::Done;
use super::files::texts;
use super::record::{Datum, Reader, Record, read_check, size};
use super::run::{Item, Run};
use super::start_form::start_form;
use super::upload::Limit;
use crate::Web;
use crate::error::PageError;
use crate::form::{self, Field, Posted};
use crate::frame::{Frame, Section};
use crate::prose;
use crate::time::Moment;
use crate::visitor::Visitor;

/// What a form was sent with, to show it again.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) posted: Posted,
    pub(super) issues: Vec<String>,
    /// Why it is shown again, if there are no issues.
    pub(super) message: String,
    /// Whether the person should send exactly the same again: its outcome is not known.
    pub(super) is_repeat: bool,
}

/// A text that somebody left for the person who decides.
pub(super) struct Note {
    heading: &'static str,
    text: String,
    by: String,
    at: Option<Moment>,
    /// Whether an agent wrote it.
    is_report: bool,
    /// The model, tools and tokens that the agent has reported, in words.
    used: Option<String>,
}

impl Note {
    /// For templates: as safe HTML.
    fn report(&self) -> String {
        prose::report(&self.text)
    }
}

/// The title of the page. The name of the run is apart, since it is no text of the process's author.
struct Heading {
    before: String,
    name: String,
    is_data: bool,
    after: String,
}

#[derive(Template)]
#[template(path = "decide.html")]
pub(super) struct Page {
    frame: Frame,
    run: String,
    item: String,
    process: String,
    version: u32,
    done: Option<Done>,
    changes: Vec<StepChanges>,
    message: String,
    /// The id of the control that each issue is about, and its text.
    issues: Vec<(String, String)>,
    is_test: bool,
    title: Heading,
    /// What the visitor has done in this run.
    own_part: Vec<String>,
    /// Safe HTML.
    asked: String,
    /// Safe HTML.
    body: String,
    notes: Vec<Note>,
    rejection: Option<(Note, Vec<StepChanges>)>,
    /// Newest first. The first one may wait for this decision.
    records: Vec<Record>,
    is_unsure: bool,
    inputs: Vec<Datum>,
    started_by: String,
    started: Option<Moment>,
    work: Option<Work>,
    /// `None` if the visitor may not decide.
    ballot: Option<Ballot>,
    deciders: String,
    due: Option<Moment>,
    /// For paper.
    exact_due: Option<Moment>,
    is_overdue: bool,
    request: String,
    snapshot: String,
    seen: String,
    people: BTreeSet<String>,
    posted: Posted,
    /// Whose answers the browser keeps.
    keeper: String,
}

/// The form for the result of a step.
struct Work {
    /// The form shows only while this way is chosen.
    class: &'static str,
    fields: Vec<Field>,
    /// Ids, names and sizes of the files that were uploaded already.
    files: Vec<(String, String, String)>,
    needs_file: bool,
    limit: Limit,
    needs_link: bool,
    routes: Vec<Way>,
}

impl Page {
    pub(super) async fn new(
        web: &Web,
        visitor: &Visitor,
        (run, item): (&Run, &Item),
        draft: Draft,
        done: Option<Done>,
    ) -> Result<Self, PageError> {
        let (clock, step) = (&visitor.clock, run.step(item));
        let is_first = draft.posted.one("request").is_none();
        let posted = if is_first { start_form(run, item, clock, done.is_some()) } else { draft.posted };
        let mut cited: BTreeSet<String> = run.files().into_iter().map(|(file, _)| file).collect();
        cited.extend(posted.all("uploaded").iter().cloned());
        let (org, id) = (&visitor.caller.org, run.view.run.id.parse().map_err(|_| run_not_found())?);
        let (files, reports) = tokio::try_join!(web.api.file_infos(org, &cited), web.api.reports(org, id))?;
        let names = web.names(&visitor.caller.org).await;
        let reader = Reader { run, clock, files: &files, names: &names };

        let fields = form::fields(&item.view.output, &posted, ("output", &draft.issues), clock);
        let issues = issue_lines(&fields, &draft.issues);
        let limit = if step.work().is_some() { Some(Limit::read(web, visitor).await?) } else { None };
        let work = limit.map(|limit| Work {
            limit,
            class: if item.view.is_escalated() { "on-third" } else { "" },
            fields,
            files: posted
                .all("uploaded")
                .iter()
                .filter_map(|file| {
                    let info = files.get(file)?;
                    Some((file.clone(), info.name.clone(), size(info)))
                })
                .collect(),
            needs_file: item.view.needs("file"),
            needs_link: item.view.needs("link"),
            routes: if item.view.is_escalated() { routes(run, item, &posted) } else { Vec::new() },
        });
        let (records, is_unsure) = records(&reader, item, &reports);
        let heading = heading(run, item);
        let mut page = Self {
            frame: visitor.frame(&format!("{}{}{}", heading.before, heading.name, heading.after), Section::Inbox),
            run: run.view.run.id.clone(),
            item: item.view.id.clone(),
            process: title(&run.process.name),
            version: run.view.run.version,
            done,
            changes: posted.one("seen").map(|seen| since(&reader, seen)).unwrap_or_default(),
            message: draft.message,
            issues,
            is_test: run.view.run.mode == "test",
            title: heading,
            own_part: own_part(&run.view, &visitor.caller.id),
            asked: run.with_values(&item.view.text, clock),
            body: run.with_values(prose::without_title(&run.body), clock),
            notes: notes(&reader, item, &reports),
            rejection: rejection(&reader),
            records,
            is_unsure,
            inputs: reader.data(&run.process.inputs, &run.view.data.inputs),
            started_by: names.of(&run.view.run.started_by),
            started: reader.moment(&run.view.run.started_at),
            work,
            ballot: item.may_decide(&visitor.caller).then(|| Ballot::new(run, item, &posted)),
            deciders: named_deciders(&reader, item),
            due: item.view.due.as_deref().and_then(Timestamp::parse).map(|due| clock.moment(due)),
            exact_due: item.view.due.as_deref().and_then(|due| reader.moment(due)),
            is_overdue: run.is_overdue(item),
            request: Uuid::new_v4().to_string(),
            snapshot: item.view.snapshot.clone(),
            seen: seen(run),
            people: people(run, visitor),
            posted,
            keeper: visitor.caller.id.clone(),
        };
        if draft.is_repeat {
            let sent = |name| page.posted.one(name).unwrap_or_default().to_owned();
            (page.request, page.snapshot, page.seen) = (sent("request"), sent("snapshot"), sent("seen"));
        }
        if let Some(record) = page.records.first_mut() {
            let files: Vec<_> = record.evidence.iter().map(|item| item.reference.clone()).collect();
            for (file, text) in texts(web, run, &files, &files_of(&files, reader.files)).await {
                if let Some(shown) = record.evidence.iter_mut().find(|item| item.reference == file) {
                    shown.text = Some(text);
                }
            }
        }
        Ok(page)
    }

    /// For templates: what was typed, or nothing.
    fn typed(&self, name: &str) -> &str {
        self.posted.one(name).unwrap_or_default()
    }

    /// For templates: whether the instruction contains values of the run.
    fn has_values(&self) -> bool {
        self.asked.contains(prose::VALUE_START)
    }

    /// For templates.
    fn is_wrong(&self, id: &str) -> bool {
        self.issues.iter().any(|(control, _)| control == id)
    }
}

fn files_of(files: &[String], infos: &quorate_service::api::FileInfos) -> quorate_service::api::FileInfos {
    files.iter().filter_map(|file| Some((file.clone(), infos.get(file)?.clone()))).collect()
}

fn heading(run: &Run, item: &Item) -> Heading {
    let step = title(&run.step(item).id);
    let (before, after) = if item.view.candidate().is_some() {
        (format!("A check is unsure of {step} for "), String::new())
    } else if item.view.is_escalated() {
        (format!("{step} for "), " needs help".to_owned())
    } else if run.step(item).work().is_some() {
        (format!("{step} for "), String::new())
    } else {
        let then = after(&run.process, item.step, "approved").map(|then| format!(", and {then}"));
        ("Approve ".to_owned(), then.unwrap_or_default())
    };
    Heading { before, name: run.name(), is_data: run.has_own_name(), after }
}

fn named_deciders(reader: &Reader, item: &Item) -> String {
    let mut named = Item { view: item.view.clone(), step: item.step };
    named.view.assigned_to.person = item.view.assigned_to.person.as_deref().map(|person| reader.names.of(person));
    deciders(reader.run, &named)
}

fn notes(reader: &Reader, item: &Item, reports: &Reports) -> Vec<Note> {
    let handoff = item.view.handoff.as_ref();
    let note = |heading, text: &str, by: &str, at: &str| {
        (!text.trim().is_empty()).then(|| Note {
            heading,
            text: text.to_owned(),
            by: reader.names.of(by),
            at: reader.moment(at),
            is_report: false,
            used: None,
        })
    };
    let escalation = item.view.escalation.as_ref().filter(|escalation| escalation.candidate.is_none());
    let returned = handoff.and_then(|handoff| handoff.returned.as_ref());
    let plain = |heading, text: String| {
        (!text.is_empty()).then(|| Note { heading, text, by: String::new(), at: None, is_report: false, used: None })
    };
    let report = |note: Note| Note { is_report: true, ..note };
    let with_use = |note: Note| Note { used: reports.get(&item.view.step_id).map(ToString::to_string), ..report(note) };
    let issues = handoff.map(|handoff| handoff.issues.join("\n")).unwrap_or_default();
    let progress = handoff.and_then(|handoff| handoff.progress.clone()).unwrap_or_default();
    [
        escalation.and_then(|said| note("Why it is here", &said.note, &said.by, &said.at)).map(with_use),
        returned.and_then(|said| note("Given back to you", &said.note, &said.by, &said.at)),
        plain("Done so far", progress).map(report),
        plain("Not accepted before", issues).filter(|_| item.view.candidate().is_none()),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The step and the record of the last rejection.
fn last_rejection(data: &RunData) -> Option<(&str, &view::Record)> {
    let rejections = data.records().filter(|(_, record)| record.decision.as_deref() == Some("rejected"));
    rejections.max_by_key(|&(_, record)| &record.at)
}

/// The last rejection that led back here, and what changed since.
fn rejection(reader: &Reader) -> Option<(Note, Vec<StepChanges>)> {
    let (_, rejected) = last_rejection(&reader.run.view.data)?;
    let (text, at) = (rejected.note.clone().unwrap_or_default(), reader.moment(&rejected.at));
    let note = Note {
        heading: "Since it was sent back",
        text,
        by: reader.names.of(&rejected.by),
        at,
        is_report: false,
        used: None,
    };
    Some((note, since_rejection(reader, &rejected.at)))
}

/// Newest first. The work that a check was unsure about comes before all others.
fn records(reader: &Reader, item: &Item, reports: &Reports) -> (Vec<Record>, bool) {
    let run = reader.run;
    let read = |step: &agentprocess::Step, record: &view::Record| Record {
        used: reports.get(&step.id).map(ToString::to_string),
        ..reader.record(step, record)
    };
    // It has its own part of the page.
    let rejected = last_rejection(&run.view.data).map(|(id, _)| id);
    let completed = run.process.steps.iter().filter_map(|step| {
        let record = run.view.data.step(&step.id)?.record.as_ref()?;
        let is_shown = rejected != Some(step.id.as_str()) && (step.work().is_some() || step.person().is_some());
        is_shown.then(|| (record.at.clone(), read(step, record)))
    });
    let mut completed: Vec<_> = completed.collect();
    completed.sort_by(|(a, _), (b, _)| b.cmp(a));
    let candidate = item.view.candidate().map(|candidate| read(run.step(item), candidate));
    let is_unsure = candidate.is_some();
    let candidate = candidate.map(|record| {
        let check = item.view.escalation.as_ref().and_then(|escalation| escalation.check.as_ref());
        Record { check: record.check.or_else(|| check.map(read_check)), ..record }
    });
    (candidate.into_iter().chain(completed.into_iter().map(|(_, record)| record)).collect(), is_unsure)
}

/// Addresses to choose from: the visitor's, and those in the run.
fn people(run: &Run, visitor: &Visitor) -> BTreeSet<String> {
    let deciders = run.view.data.records().map(|(_, record)| record.by.clone());
    let inputs = run.view.data.inputs.iter().filter_map(|(_, value)| value.as_str().map(str::to_owned));
    let all = deciders.chain(inputs).chain([visitor.name().to_owned(), run.view.run.started_by.clone()]);
    all.filter(|text| agentprocess::is_valid_person(text)).collect()
}

/// All issues of a form, each with the id of its control.
fn issue_lines(fields: &[Field], issues: &[String]) -> Vec<(String, String)> {
    let of_fields = fields
        .iter()
        .flat_map(|field| field.issues.iter().map(|issue| (field.id.clone(), format!("{}: {issue}", field.label))));
    let others = issues.iter().filter(|issue| !issue.starts_with("output.")).map(|issue| {
        if let Some((name @ ("note" | "reason" | "summary"), limit)) = issue.split_once(": over ") {
            return (name.to_owned(), format!("{}: at most {limit} are possible; shorten the text", title(name)));
        }
        let (control, text) = match issue.split_once(':').map_or("", |(name, _)| name) {
            "note" => ("note", "Note: say why"),
            "reason" => ("reason", "Reason: say why you chose this way"),
            "next" | "decision" => ("ballot", "Choose what should happen"),
            "evidence" if issue.contains("file") => ("file", "A file is needed"),
            "evidence" => ("links", "A link or a document number is needed"),
            name if name.starts_with("evidence ") => ("file", issue.trim_start_matches("evidence ")),
            "summary" => ("summary", issue.as_str()),
            _ => ("main", issue.as_str()),
        };
        (control.to_owned(), text.to_owned())
    });
    of_fields.chain(others).collect()
}
