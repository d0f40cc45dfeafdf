//! What the story tells of actions (ACTIONS). A run can have 1,000, so a try names its first ones and counts the rest.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::views::{CallDisplay, CallEvent};

use super::{Entry, LineKind};
use crate::sentence::quantity;
use crate::view::shown::AnyFormat;
use crate::view::tool_calls;

pub(super) const WITHDRAWN: &str = "Withdrawn";
const PROPOSED: &str = "Proposed";
/// Maximum number of proposals that are named for one try, and of its actions that are done.
const NAMED_MAX: usize = 10;
/// Maximum number of headlines that a story keeps for its decisions. Further actions are named by number.
const HEADLINES_MAX: usize = 100;
/// Maximum length of a call's text. A part of its arguments could mislead, so a longer call shows none.
const CALL_BYTES_MAX: usize = 2000;

#[derive(Default)]
pub(super) struct TryActions {
    proposed: usize,
    /// The numbers of the actions that are done.
    executed: Vec<u64>,
}

impl TryActions {
    pub(super) fn propose(&mut self, entry: &mut Entry, call: &CallEvent, format: AnyFormat<'_>) {
        self.proposed += 1;
        if self.proposed <= NAMED_MAX {
            let headline = tool_calls::headline(call, format);
            let suffix = headline.as_ref().map_or_default(|headline| format!(": {headline}"));
            let plain = headline.map(|headline| format!("{PROPOSED}: {headline}"));
            entry.line_of(LineKind::Proposal(plain), PROPOSED, format!("{}{suffix}", call_text(call)));
        }
    }

    pub(super) fn add_executed(&mut self, action: u64) {
        self.executed.push(action);
    }

    /// Whether a further action that is done gets a line.
    pub(super) fn has_room(&self) -> bool {
        self.executed.len() < NAMED_MAX
    }

    /// Adds the actions without a line of their own.
    pub(super) fn add_rest(&self, entry: &mut Entry) {
        if self.proposed > NAMED_MAX {
            let rest = quantity((self.proposed - NAMED_MAX) as u64, "further action");
            entry.line_of(LineKind::Proposal(None), PROPOSED, rest);
        }
        entry.line("Also executed", numbers(self.executed.get(NAMED_MAX..).unwrap_or_default()));
    }
}

/// The lists of actions that count now.
#[derive(Default)]
pub(super) struct RunActions {
    /// The numbers of the final actions, by the id of the step that proposed them.
    pub(super) fixed: BTreeMap<String, Vec<u64>>,
    /// The numbers of the actions that each open approval shows, by its id.
    pub(super) shown: BTreeMap<String, Vec<u64>>,
    /// How each action is shown, by its number. Only the event of its proposal has that.
    pub(super) displays: BTreeMap<u64, CallDisplay>,
    /// Like `shown`, but with the corrections and omissions that approvers have made since.
    pub(super) undecided: BTreeMap<String, Vec<u64>>,
    /// The numbers of the actions whose call has succeeded.
    pub(super) executed: BTreeSet<u64>,
    headlines: BTreeMap<u64, String>,
}

impl RunActions {
    pub(super) fn keep_headline(&mut self, call: &CallEvent, format: AnyFormat<'_>) {
        if self.headlines.len() < HEADLINES_MAX {
            self.headlines.extend(call.action.zip(tool_calls::headline(call, format)));
        }
    }

    /// Returns the headline of each action, or only their numbers if there are many or one has no headline.
    pub(super) fn names(&self, actions: &[u64]) -> Vec<String> {
        let headlines: Option<Vec<_>> = actions.iter().map(|action| self.headlines.get(action).cloned()).collect();
        headlines.filter(|all| all.len() <= NAMED_MAX).unwrap_or_else(|| vec![numbers(actions)])
    }

    /// `called` has the actions with a call that may have had an effect.
    pub(super) fn not_executed(&self, called: &BTreeSet<u64>) -> Vec<u64> {
        let fixed: BTreeSet<_> = self.fixed.values().flatten().copied().collect();
        fixed.difference(called).copied().collect()
    }
}

/// Describes a call, such as `shop/refund with amount 48 (action 1)`.
pub(super) fn call_text(call: &CallEvent) -> String {
    let text = tool_calls::text(call);
    let Some(action) = call.action else { return text };
    if text.len() > CALL_BYTES_MAX {
        return format!("{} with more arguments than fit here (action {action})", call.tool);
    }
    format!("{text} (action {action})")
}

/// Formats action numbers, such as `actions 1 to 3, 7`. Empty if there are none.
pub(super) fn numbers(actions: &[u64]) -> String {
    let ranges = actions.chunk_by(|a, b| a.checked_add(1) == Some(*b)).map(|range| match range {
        [first, _, .., last] => format!("{first} to {last}"),
        few => few.iter().map(u64::to_string).collect::<Vec<_>>().join(", "),
    });
    match actions {
        [] => String::new(),
        [only] => format!("action {only}"),
        [..] => format!("actions {}", ranges.collect::<Vec<_>>().join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_order_and_join_into_ranges() {
        assert_eq!(numbers(&[]), "");
        assert_eq!(numbers(&[4]), "action 4");
        assert_eq!(numbers(&[1, 2, 3, 7, 5, 6]), "actions 1 to 3, 7, 5, 6");
    }
}
