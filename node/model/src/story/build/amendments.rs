//! Tells of the actions that an approver has corrected or left out.

use agentprocess::json::Value;
use quorate_proto::views::{Amendment, CallEvent, Correction};

use super::Builder;
use crate::story::{Act, LineKind, actions};
use crate::view::shown::AnyFormat;
use crate::view::visible::visible;
use crate::view::{Change, Event, EventKind, tool_calls};

/// Whether the proposals of this change are a person's, and no agent's.
pub(super) fn is_amendment(change: &Change) -> bool {
    change.events.iter().any(|event| matches!(event.kind, EventKind::ActionsAmended(_)))
}

impl Builder<'_> {
    pub(super) fn amend(&mut self, change: &Change, event: &Event, amendment: &Amendment) {
        let replaced = &amendment.replaced;
        let new_number = |old: u64| replaced.iter().find(|pair| pair.action == old).map_or(old, |pair| pair.by);
        for list in self.actions.fixed.values_mut().chain(self.actions.undecided.values_mut()) {
            *list =
                list.iter().copied().filter(|action| !amendment.left_out.contains(action)).map(new_number).collect();
        }
        let format = self.wording.time;
        let act = if amendment.correction.is_some() { Act::ActionCorrected } else { Act::ActionsLeftOut };
        let entry = self.push(change, event, act, &change.by);
        entry.line("Left out", actions::numbers(&amendment.left_out));
        if let Some(correction) = &amendment.correction
            && let Some(call) = proposal(change, new_number(correction.action))
        {
            entry.line("Corrected", correction_text(correction, call, format));
            let old: Vec<_> = replaced.iter().map(|pair| pair.action).collect();
            let new: Vec<_> = replaced.iter().map(|pair| pair.by).collect();
            entry.line("Replaced", format!("{} by {}", actions::numbers(&old), actions::numbers(&new)));
        }
        // An approval of the other actions has the same note.
        if change.events.iter().all(|other| !matches!(other.kind, EventKind::Completed(_))) {
            entry.said("Note", Some(&amendment.note));
        }
    }

    pub(super) fn void_approvals(&mut self, steps: &[String]) {
        let titles: Vec<_> = steps.iter().map(|step| self.wording.time.titles().step(step)).collect();
        self.add_consequence(LineKind::Main, "Needed again", titles.join(", "));
    }
}

fn proposal(change: &Change, action: u64) -> Option<&CallEvent> {
    change.events.iter().find_map(|event| {
        let EventKind::ActionProposed { call, .. } = &event.kind else { return None };
        (call.action == Some(action)).then_some(&**call)
    })
}

/// Describes a correction, such as "Amount from €48.00 to €40.00".
fn correction_text(correction: &Correction, call: &CallEvent, format: AnyFormat<'_>) -> String {
    let Correction { pointer, from, to, .. } = correction;
    let label = visible(tool_calls::as_action(call).title(pointer).unwrap_or(pointer.trim_start_matches('/')));
    let [from, to] =
        [from, to].map(|value| tool_calls::value_text(call, pointer, value.json().unwrap_or(&Value::Null), format));
    format!("{label} from {from} to {to}")
}
