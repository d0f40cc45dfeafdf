//! Tells an agent what the approvers of its deferred call have corrected, and what they have written.

use quorate_views::actions::Actions;
use quorate_views::record::{Record, StepDecision};
use rmcp::model::{CallToolResult, ContentBlock};
use serde_json::Value;

use crate::{exact, views};

/// The field of structured content that gets the notice, since some clients show only that content.
const NOTICE_FIELD: &str = "quorate_notice";

#[derive(Clone)]
struct Correction {
    pointer: String,
    /// The value that the agent proposed.
    from: Value,
    to: Value,
}

#[derive(Clone, Default)]
pub struct Decisions {
    corrections: Vec<Correction>,
    /// The notes of corrections and approvals.
    notes: Vec<String>,
}

impl Decisions {
    /// `actions` is the resource `actions://RUN`, and `records` are the completed steps of that run.
    pub fn new<'a>(actions: &'a Actions, records: impl Iterator<Item = &'a Record>) -> Self {
        let action = actions.actions.first();
        let arguments = views::to_value(action.map(|action| action.arguments.clone()));
        let corrections = action.into_iter().flat_map(|action| &action.corrected).filter_map(|corrected| {
            let to = arguments.pointer(&corrected.pointer)?.clone();
            Some(Correction { pointer: corrected.pointer.clone(), from: views::to_value(corrected.from.clone()), to })
        });
        let approvals = records.filter(|record| record.has_decision(StepDecision::Approved));
        let notes = actions.amendments.iter().map(|amended| amended.amendment.note.as_str());
        let notes = notes.chain(approvals.filter_map(|record| record.note.as_deref()));
        let mut notes: Vec<_> = notes.filter(|note| !note.trim().is_empty()).map(str::to_owned).collect();
        notes.dedup();
        Self { corrections: corrections.collect(), notes }
    }

    pub fn is_corrected(&self) -> bool {
        !self.corrections.is_empty()
    }

    /// The arguments that the agent has asked for, with the corrections.
    pub fn corrected(&self, asked: &Value) -> Value {
        let mut arguments = asked.clone();
        for Correction { pointer, to, .. } in &self.corrections {
            if let Some(value) = arguments.pointer_mut(pointer) {
                value.clone_from(to);
            }
        }
        arguments
    }

    fn notice(&self) -> Option<String> {
        let mut sentences = Vec::new();
        for Correction { pointer, from, to } in &self.corrections {
            let [from, to] = [from, to].map(exact::to_string);
            sentences
                .push(format!("A person has corrected this call: {pointer} is {to}, and not {from} as you asked."));
        }
        if self.is_corrected() {
            sentences.push(
                "This answer is about the corrected call. Say so, and send no call for the difference.".to_owned(),
            );
        }
        sentences.extend(self.notes.iter().map(|note| format!("An approver's note: {}", exact::to_string(note))));
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    pub fn add_to(&self, answer: &mut CallToolResult) {
        let Some(notice) = self.notice() else { return };
        // A mere note leaves the tool's answer first, where programs look for it.
        let place = if self.is_corrected() { 0 } else { answer.content.len() };
        answer.content.insert(place, ContentBlock::text(format!("[{notice}]")));
        match answer.structured_content.as_mut().and_then(Value::as_object_mut) {
            Some(fields) => drop(fields.insert(NOTICE_FIELD.to_owned(), notice.into())),
            None => answer.structured_content = None,
        }
    }
}
