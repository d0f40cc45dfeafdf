//! A call that its run allows, and that is not recorded yet. Limits and announcements can still stop it.

use quorate_proto::tools::ToolCall;
use quorate_proto::views::RecordedRule;
use quorate_views::Fields;

use super::{CallRow, Calls, event};
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::store::Fatal;

pub(crate) struct NewCall {
    /// The latest calls of its step.
    pub(crate) calls: Calls,
    pub(crate) row: CallRow,
    pub(crate) call: ToolCall,
    /// The rule that allowed the call, recorded for auditors.
    pub(crate) rule: Option<RecordedRule>,
    /// Whether a person has approved its action.
    pub(crate) is_approved: bool,
}

impl NewCall {
    /// Records the call, and returns its number. With a `reference`, a person has made it already.
    pub(crate) fn record(self, change: &mut Change, reference: Option<String>) -> Result<u32, Fatal> {
        let Self { mut calls, mut row, call, rule, is_approved: _ } = self;
        let is_next_action = row.details.action.is_some() && calls.of_action(row.details.action).next().is_none();
        if is_next_action && !calls.rows.is_empty() && !row.is_announced() {
            calls = calls.close(change);
        }
        let (key, number) = (row.key(), calls.last_number() + 1);
        let rule = rule.map(Fields::into_object);
        let begun = match reference {
            Some(reference) => {
                row.mark_made_by_hand();
                ToolEvent::MadeByHand { number, call, key, rule, reference }
            }
            None => ToolEvent::Begun { number, call, key, rule },
        };
        calls.rows.push(row);
        change.emit(event(calls.position, begun))?;
        calls.store(change);
        Ok(number)
    }
}
