//! What people have said that an approver must read first. It is no run data, so the snapshot of a decision does not cover it.

use quorate_model::view::{Change, EventKind};
use quorate_service::api::Names;
use sha2::{Digest, Sha256};

use super::take::DecisionEligibility;

pub(crate) struct Objection {
    /// The objection's heading, such as “Mira has asked to stop this run.”
    pub(crate) heading: String,
    pub(crate) text: String,
    /// A form sends it back, to find out whether another one has arrived since.
    pub(crate) mark: String,
}

impl Objection {
    fn new(heading: String, at: &str, text: &str) -> Self {
        let digest = Sha256::digest([at, text].join("\n"));
        let mark = u64::from_be_bytes(std::array::from_fn(|index| digest[index])).to_string();
        Self { heading, text: text.to_owned(), mark }
    }
}

/// The request to stop, and then the comments and answers of others than `reader`, oldest first. Comments count unless a person has
/// decided something between them and the opening of the step's work item. `changes` are the latest ones of the run.
pub(crate) fn objections(
    standing: &DecisionEligibility,
    changes: &[Change],
    step: &str,
    reader: &str,
    names: &Names,
) -> Vec<Objection> {
    let mut found = Vec::new();
    let (mut is_before_item, mut has_all, mut comments) = (false, false, 0);
    for change in changes.iter().rev() {
        comments += u32::from(change.comment().is_some());
        if let Some(comment) = change.comment().filter(|comment| comment.to.is_none() && change.by != reader) {
            found.push(Objection::new(
                format!("{} has written a comment.", names.of(&change.by)),
                &change.at,
                &comment.text,
            ));
        }
        let mut of_step = change.events.iter().filter(|event| event.step.as_deref() == Some(step));
        is_before_item |= of_step.any(|event| matches!(event.kind, EventKind::WorkItemOpened { .. }));
        let is_decision =
            |kind: &EventKind| matches!(kind, EventKind::Completed(it) if it.record.decision.is_present());
        if is_before_item && change.events.iter().any(|event| is_decision(&event.kind)) {
            has_all = true;
            break;
        }
    }
    if !has_all && comments < standing.comments {
        found.push(Objection::new("This run has comments that are too far back to show here.".to_owned(), "", ""));
    }
    if let Some(request) = &standing.stop_request {
        found.push(Objection::new(
            "The requester has asked to stop this run.".to_owned(),
            &request.at,
            &request.reason,
        ));
    }
    found.reverse();
    found
}
