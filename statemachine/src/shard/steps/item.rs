//! The parts of views that describe steps: requirements, handoff, work items (§3.3, §3.4).

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{EvidenceKind, Next, Process, StepKind, Work};
use quorate_proto::views::Assignee;
use quorate_views::View;

use crate::shard::actions::plan;
use crate::shard::questions::note;
use crate::shard::run::change::SERVER;
use crate::shard::run::data;
use crate::shard::run::event::{Event, Record};
use crate::shard::run::gates::Facts;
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

/// Sets `output`, `evidence` and `next` of a claim or work item (REQ-NULL).
pub fn set_requirements(fields: &mut Object, process: &Process, work: Option<&Work>) {
    fields.set("output", work.and_then(|w| w.output.source.clone()));
    fields.set("evidence", work.and_then(|w| w.evidence.as_ref()).map(|kinds| evidence_kinds(kinds)));
    fields.set("next", work.and_then(|w| routes(process, &w.next)));
}

/// `handoff`, or `null` if it has no parts.
pub fn handoff(handoff: &Handoff, journal: &Journal) -> Result<Value, Fatal> {
    let mut fields = Object::new();
    if let Some(place) = handoff.progress {
        let progress = |event: &Event, _| {
            let (Event::Renewed { progress: note, .. } | Event::GivenBack { note, .. }) = event else { return None };
            note.clone()
        };
        fields.set("progress", journal.find(place, progress)?);
    }
    if let Some(place) = handoff.returned {
        let returned = |event: &Event, at| {
            if let Event::Returned { note, by, .. } = event { Some(signed_note(note, by, at)) } else { None }
        };
        fields.set("returned", journal.find(place, returned)?);
    }
    if let Some(place) = handoff.issues {
        let issues = |event: &Event, _| {
            if let Event::Refused { issues, .. } | Event::CheckFailed { issues, .. } = event {
                return Some(issues.clone());
            }
            if let Event::CheckEscalated(escalation) = event { Some(escalation.issues.clone()) } else { None }
        };
        let issues = journal.find(place, issues)?;
        // There are none if the evaluator did not answer.
        if !issues.is_empty() {
            fields.set("issues", issues.into_iter().map(Value::from).collect::<Vec<_>>());
        }
    }
    if let Some(place) = handoff.check {
        let verdict = |event: &Event, _| {
            if let Event::CheckFailed { verdict, .. } = event {
                return Some(verdict.clone());
            }
            if let Event::CheckEscalated(escalation) = event { Some(escalation.verdict.clone()) } else { None }
        };
        fields.set("check", journal.find(place, verdict)?);
    }
    Ok(if fields.is_empty() { Value::Null } else { fields.into() })
}

/// A work item, for `get_run` and `get_work`.
pub fn work_item(
    head: &Head,
    process: &Process,
    (position, item): (usize, &ItemHead),
    journal: &Journal,
    snapshot: &str,
) -> Result<Value, Fatal> {
    let (step, state) = (&process.steps[position], &head.steps[position]);
    let id = quorate_proto::WorkItemId { run: head.run, number: item.number }.to_string();
    let mut fields = Object::new();
    fields.set("id", id.as_str()).set("stepId", step.id.as_str()).set("kind", step.kind_name());
    let allowed = plan::text_of_item(Facts::stored(process, head, journal), position, item.number)?;
    let warning = if matches!(step.kind, StepKind::Approve { .. }) { lost_run(journal)? } else { String::new() };
    fields.set("text", step.text().map(|text| format!("{text}{warning}{allowed}")));
    set_requirements(&mut fields, process, step.work());
    fields.set("handoff", handoff(&state.handoff, journal)?);
    fields.set("assignedTo", assigned_to(&item.assigned)).set("snapshot", snapshot);
    fields.set("due", state.due.map(|due| due.to_string()));
    fields.set("escalation", item.escalation.map(|place| escalation(place, journal)).transpose()?);
    if head.test {
        fields.set("mode", "test");
    }
    let mut arguments = Object::new();
    arguments.set("runId", head.run.to_string()).set("workItemId", id).set("snapshot", snapshot);
    arguments.set("requestId", NEW_REQUEST_ID);
    let mut decide = Object::new();
    let offered = decisions(&step.kind, item.escalation.is_some());
    decide.set("tool", "decide").set("arguments", arguments);
    decide.set("decisions", offered.iter().map(|d| Value::from(*d)).collect::<Vec<_>>());
    fields.set("decide", decide);
    Ok(fields.into())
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
pub fn claim_call(head: &Head, step_id: &str) -> Object {
    let mut arguments = Object::new();
    arguments.set("runId", head.run.to_string()).set("stepId", step_id).set("requestId", NEW_REQUEST_ID);
    let mut call = Object::new();
    call.set("tool", "claim").set("arguments", arguments);
    call
}

pub fn mode(head: &Head) -> &'static str {
    if head.test { "test" } else { "live" }
}

/// Whether a step with this `due` is overdue (DUE-EDGE).
pub fn overdue(due: Option<Timestamp>, at: Timestamp) -> bool {
    due.is_some_and(|due| at >= due)
}

fn evidence_kinds(kinds: &[EvidenceKind]) -> Vec<Value> {
    kinds.iter().map(|kind| kind.as_str().into()).collect()
}

fn routes(process: &Process, next: &Next) -> Option<Vec<Value>> {
    match next {
        Next::One(_) => None,
        Next::Choice(routes) => {
            let route = |r: &agentprocess::Route| {
                let mut fields = Object::new();
                fields.set("to", process.target_name(r.to));
                if let Some(when) = &r.when {
                    fields.set("when", when.as_str());
                }
                Value::from(fields)
            };
            Some(routes.iter().map(route).collect())
        }
    }
}

pub(crate) fn assigned_to(assigned: &Assigned) -> Value {
    Assignee::from(assigned).into_json()
}

pub(crate) fn escalation(place: Pointer, journal: &Journal) -> Result<Value, Fatal> {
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
    let (mut fields, check) = journal.find(place, escalation)?;
    if let Some((check, at)) = check {
        let candidate = data::record(&Record::Work(check.candidate), &check.by, at, journal)?;
        fields.set("check", check.verdict).set("candidate", candidate.into_json());
    }
    Ok(fields.into())
}

/// Tells a person why a check escalated the step (CHK-UNSURE).
fn check_note(issues: &[String]) -> String {
    if issues.is_empty() {
        return "Check not answered".to_owned();
    }
    format!("Check unsure\n{}", issues.join("\n"))
}

fn signed_note(note: &str, by: &str, at: Timestamp) -> Object {
    let mut fields = Object::new();
    fields.set("note", note).set("by", by).set("at", at.to_string());
    fields
}
