//! The parts of views that describe steps: requirements, handoff, work items (§3.3, §3.4).

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Next, Process, StepKind, Work};
use quorate_proto::views::Assignee;
use quorate_views::work_item::{self as views, Decide, Escalation, Note, Route, SuggestedCall, WorkItem};
use quorate_views::{Raw, View};

use crate::shard::effects::plan;
use crate::shard::questions::note;
use crate::shard::run::change::SERVER;
use crate::shard::run::data;
use crate::shard::run::event::{Event, Record};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{Assigned, Handoff, Head, ItemHead, Pointer};
use crate::shard::run::journal::Journal;
use crate::store::Fatal;

/// Placeholder that the caller must replace (IDEM-SCOPE).
const NEW_REQUEST_ID: &str = "<new UUID>";

/// The decisions that a work item of this step offers (DECISIONS-FAILED).
pub fn decisions(kind: &StepKind, escalated: bool) -> &'static [&'static str] {
    match kind {
        StepKind::Agent(_) => &["returned", "completed", "failed"],
        StepKind::Task { .. } if escalated => &["returned", "completed", "failed"],
        StepKind::Task { .. } => &["completed", "failed"],
        StepKind::Approve { .. } => &["approved", "rejected", "failed"],
        StepKind::Wait { .. }
        | StepKind::WaitUntil { .. }
        | StepKind::WaitFor { .. }
        | StepKind::Finish { .. }
        | StepKind::Parallel { .. } => &[],
    }
}

/// The declared fields. This and the next two requirements are `null` if a step has none (REQ-NULL).
pub(crate) fn output_fields(work: &Work) -> Option<Object> {
    work.output.source.clone()
}

pub(crate) fn evidence_kinds(work: &Work) -> Option<Vec<String>> {
    Some(work.evidence.as_ref()?.iter().map(|kind| kind.as_str().to_owned()).collect())
}

pub(crate) fn routes(process: &Process, work: &Work) -> Option<Vec<Route>> {
    let Next::Choice(routes) = &work.next else { return None };
    let route =
        |route: &agentprocess::Route| Route { to: process.target_name(route.to).to_owned(), when: route.when.clone() };
    Some(routes.iter().map(route).collect())
}

/// `None` if it has no parts.
pub fn handoff(handoff: &Handoff, journal: &Journal) -> Result<Option<views::Handoff>, Fatal> {
    let mut view = views::Handoff::default();
    if let Some(place) = handoff.progress {
        let progress = |event: &Event, _| {
            let (Event::Renewed { progress: note, .. } | Event::GivenBack { note, .. }) = event else { return None };
            note.clone()
        };
        view.progress = Some(journal.find(place, progress)?);
    }
    if let Some(place) = handoff.returned {
        let returned = |event: &Event, at| {
            if let Event::Returned { note, by, .. } = event { Some(signed_note(note, by, at)) } else { None }
        };
        view.returned = Some(journal.find(place, returned)?);
    }
    if let Some(place) = handoff.issues {
        let issues = |event: &Event, _| {
            if let Event::Refused { issues, .. } | Event::CheckFailed { issues, .. } = event {
                return Some(issues.clone());
            }
            if let Event::CheckEscalated(escalation) = event { Some(escalation.issues.clone()) } else { None }
        };
        // There are none if the evaluator did not answer.
        view.issues = journal.find(place, issues)?;
    }
    if let Some(place) = handoff.check {
        let verdict = |event: &Event, _| {
            if let Event::CheckFailed { verdict, .. } = event {
                return Some(verdict.clone());
            }
            if let Event::CheckEscalated(escalation) = event { Some(escalation.verdict.clone()) } else { None }
        };
        view.check = Raw::stored(Some(&journal.find(place, verdict)?));
    }
    let has_parts =
        view.progress.is_some() || view.returned.is_some() || !view.issues.is_empty() || view.check.is_present();
    Ok(has_parts.then_some(view))
}

/// A work item, for `get_run` and `get_work`.
pub fn work_item(
    head: &Head,
    process: &Process,
    (position, item): (usize, &ItemHead),
    journal: &Journal,
    snapshot: &str,
) -> Result<WorkItem, Fatal> {
    let (step, state) = (&process.steps[position], &head.steps[position]);
    let id = quorate_proto::WorkItemId { run: head.run, number: item.number }.to_string();
    let allowed = plan::text_of_item(Facts::stored(process, head, journal), position, item.number)?;
    let warning = if matches!(step.kind, StepKind::Approve { .. }) { lost_run(journal)? } else { String::new() };
    let mut arguments = Object::new();
    arguments
        .set_static("runId", head.run.to_string())
        .set_static("workItemId", id.as_str())
        .set_static("snapshot", snapshot);
    arguments.set_static("requestId", NEW_REQUEST_ID);
    let decisions = decisions(&step.kind, item.escalation.is_some()).iter().map(|name| (*name).to_owned()).collect();
    let work = step.work();
    Ok(WorkItem {
        id,
        step_id: step.id.clone(),
        kind: step.kind_name().to_owned(),
        text: format!("{}{warning}{allowed}", step.text().unwrap_or_default()),
        output: work.and_then(output_fields),
        evidence: work.and_then(evidence_kinds),
        next: work.and_then(|work| routes(process, work)),
        handoff: handoff(&state.handoff, journal)?,
        assigned_to: Assignee::from(&item.assigned),
        snapshot: snapshot.to_owned(),
        due: state.due.map(|due| due.to_string()),
        escalation: item.escalation.map(|place| escalation(place, journal)).transpose()?,
        mode: head.test.then(|| "test".to_owned()),
        decide: Decide { call: SuggestedCall { tool: "decide".to_owned(), arguments }, decisions },
    })
}

/// Tells an approver what a lost run has done that this one may repeat. Empty for other runs.
fn lost_run(journal: &Journal) -> Result<String, Fatal> {
    let warning = |event: &Event| {
        let Event::Restored { summary, undone } = event else { return None };
        Some(undone.iter().fold(format!("\n\n{summary}\n"), |text, fact| text + "\n- " + fact))
    };
    journal.with_row(1, |row| row.events.iter().find_map(warning).unwrap_or_default())
}

/// The `claim` call that claims a step.
pub fn claim_call(head: &Head, step_id: &str) -> SuggestedCall {
    let mut arguments = Object::new();
    arguments
        .set_static("runId", head.run.to_string())
        .set_static("stepId", step_id)
        .set_static("requestId", NEW_REQUEST_ID);
    SuggestedCall { tool: "claim".to_owned(), arguments }
}

pub fn mode(head: &Head) -> &'static str {
    if head.test { "test" } else { "live" }
}

/// Whether a step with this `due` is overdue (DUE-EDGE).
pub fn overdue(due: Option<Timestamp>, at: Timestamp) -> bool {
    due.is_some_and(|due| at >= due)
}

pub(crate) fn assigned_to(assigned: &Assigned) -> Value {
    Assignee::from(assigned).into_json()
}

pub(crate) fn escalation(place: Pointer, journal: &Journal) -> Result<Escalation, Fatal> {
    let escalation = |event: &Event, at| {
        if let Event::Escalated { note, by, .. } = event {
            return Some((signed_note(note, by, at), None));
        }
        if let Event::Asked { question, .. } = event {
            return Some((signed_note(&note::of(&question.0), SERVER, at), None));
        }
        let Event::CheckEscalated(check) = event else { return None };
        Some((signed_note(&check_note(&check.issues), SERVER, at), Some((check.clone(), at))))
    };
    let (Note { note, by, at }, check) = journal.find(place, escalation)?;
    let mut view = Escalation { note, by, at, check: Raw::default(), candidate: None };
    if let Some((check, at)) = check {
        view.check = Raw::stored(Some(&check.verdict));
        view.candidate = Some(data::record(&Record::Work(check.candidate), &check.by, at, journal)?);
    }
    Ok(view)
}

/// Tells a person why a check escalated the step (CHK-UNSURE).
fn check_note(issues: &[String]) -> String {
    if issues.is_empty() {
        return "Check not answered".to_owned();
    }
    format!("Check unsure\n{}", issues.join("\n"))
}

fn signed_note(note: &str, by: &str, at: Timestamp) -> Note {
    Note { note: note.to_owned(), by: by.to_owned(), at: at.to_string() }
}
