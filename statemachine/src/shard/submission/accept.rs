//! Accepts submitted work, or finds all of its faults at once, in the order of ISSUE-ORDER (§6.3).

use std::collections::BTreeSet;

use agentprocess::issue_words::REQUIRED;
use agentprocess::json::Object;
use agentprocess::{IssueList, Next, Process, Route, StepIndex, Target, Work, truncate_for_issue};
use quorate_proto::released_texts::EVIDENCE_ISSUE;
use quorate_proto::shard::{Evidence, FileCheck, Submission};

use crate::shard::actions;
use crate::shard::refuse::{CommandError, held_events_cause};
use crate::shard::run::advance::{completed, follow};
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, EvidenceRecord, Record, WorkRecord};
use crate::shard::run::gates;
use crate::shard::run::head::position;
use crate::shard::tools::required;
use crate::store::Fatal;

/// Work that a caller submitted for an agent or task step.
pub struct SubmittedWork<'a> {
    /// Identity id of the caller.
    pub by: &'a str,
    pub is_person: bool,
    pub submission: &'a Submission,
    /// The verdict to record with the work.
    pub check: Option<&'a Object>,
}

/// Completes a step with accepted work, and starts the next one.
pub fn complete(change: &mut Change, step: StepIndex, (completed, target): (Event, Target)) -> Result<(), Fatal> {
    change.emit(completed)?;
    required::record_omitted(change, step)?;
    actions::completion::record(change, step)?;
    super::blind::draw(change, step)?;
    follow(change, step, target)
}

/// Checks submitted work, and fails with all issues. Returns the event that completes the step, and the next step.
pub fn accept(
    change: &Change,
    step: StepIndex,
    work: &Work,
    SubmittedWork { by, is_person, submission, check }: &SubmittedWork,
    bytes_max: u64,
) -> Result<(Event, Target), CommandError> {
    let mut issues = IssueList::default();
    if !is_person && is_blank(submission.summary.as_deref()) {
        issues.add("summary: missing");
    }
    let nothing = Object::new();
    work.output.validate("output", submission.output.as_ref().unwrap_or(&nothing), &mut issues);
    check_evidence(work, submission.evidence.as_deref().unwrap_or_default(), &mut issues);
    let target = chosen_target(change.process(), work, submission, &mut issues);
    let mut is_by_gate = false;
    // Invalid output would count as missing, and so suggest another route.
    if let Some(target) = target.filter(|_| issues.is_empty())
        && let Some(issue) =
            gates::check_route(change, (step, work), submission.output.as_ref().unwrap_or(&nothing), target)?
    {
        issues.add(issue);
        is_by_gate = true;
    }
    if !is_person {
        for issue in required::issues(change, step)? {
            issues.add(issue);
        }
        for issue in actions::completion::issues(change, step, submission.output.as_ref().unwrap_or(&nothing), target)?
        {
            issues.add(issue);
        }
    }
    let completed = completed(change, step, by, Record::Work(work_record(work, submission, *check)))?;
    let bytes = change.bytes_after(&completed)?;
    if bytes > bytes_max {
        issues.add(too_much_data(bytes_max));
    }
    if !issues.is_empty() {
        let (run, step) = (change.head.run, position(step)?);
        let cause = held_events_cause(bytes, change.head.held_bytes, bytes_max);
        return Err(CommandError::NotAccepted { run, step, issues: issues.into_vec(), is_by_gate, cause });
    }
    let target = target.ok_or_else(|| Fatal("accepted work without a next step".to_owned()))?;
    Ok((completed, target))
}

/// The issue for run data over the cap (CAP-MEASURE).
pub fn too_much_data(bytes_max: u64) -> String {
    format!("run data: over {bytes_max} bytes")
}

fn is_blank(text: Option<&str>) -> bool {
    text.is_none_or(|t| t.trim().is_empty())
}

fn check_evidence(work: &Work, given: &[Evidence], issues: &mut IssueList) {
    let mut checked = BTreeSet::new();
    for kind in work.evidence.iter().flatten().filter(|kind| checked.insert(**kind)) {
        if !given.iter().any(|e| e.kind == *kind) {
            issues.add(format!("evidence: {kind} {REQUIRED}"));
        }
    }
    for item in given {
        let reference = truncate_for_issue(&item.reference);
        match item.file {
            FileCheck::NotAFile | FileCheck::Verified(_) => {}
            FileCheck::Missing | FileCheck::Unread => issues.add(format!("{EVIDENCE_ISSUE}{reference}: not found")),
            FileCheck::Mismatch => issues.add(format!("{EVIDENCE_ISSUE}{reference}: hash mismatch")),
        }
    }
}

/// The next step: the only one, or the one that the submission chooses. `None` if the choice is not valid.
fn chosen_target(process: &Process, work: &Work, given: &Submission, issues: &mut IssueList) -> Option<Target> {
    match &work.next {
        Next::One(target) => {
            for (name, value) in [("next", &given.next), ("reason", &given.reason)] {
                if value.is_some() {
                    issues.add(format!("{name}: not allowed, this step has one next"));
                }
            }
            Some(*target)
        }
        Next::Choice(routes) => {
            let target = given.next.as_deref().and_then(|name| process.find_route(&work.next, name));
            match (&given.next, target) {
                (None, _) => issues.add(format!("next: required, one of {}", choices(process, routes))),
                (Some(_), None) => issues.add(format!("next: expected one of {}", choices(process, routes))),
                (Some(_), Some(_)) => {}
            }
            if is_blank(given.reason.as_deref()) {
                issues.add("reason: required");
            }
            target
        }
    }
}

/// The names of the steps to choose from, each once.
fn choices(process: &Process, routes: &[Route]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for route in routes {
        let name = process.target_name(route.to);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names.join(", ")
}

/// The part of a submission that run data keeps (RECORD-EMPTY).
pub fn work_record(work: &Work, given: &Submission, check: Option<&Object>) -> WorkRecord {
    let choice = matches!(work.next, Next::Choice(_));
    let evidence = given.evidence.iter().flatten().map(|item| EvidenceRecord {
        kind: item.kind,
        reference: item.reference.clone(),
        sha256: match item.file {
            FileCheck::Verified(sha256) => Some(sha256),
            FileCheck::NotAFile | FileCheck::Missing | FileCheck::Mismatch | FileCheck::Unread => None,
        },
    });
    WorkRecord {
        output: given.output.clone().unwrap_or_default(),
        evidence: evidence.collect(),
        summary: given.summary.clone().filter(|s| !is_blank(Some(s))),
        next: given.next.clone().filter(|_| choice),
        reason: given.reason.clone().filter(|_| choice),
        check: check.cloned(),
    }
}
