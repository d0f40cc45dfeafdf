//! Applies corrections and left-out actions to the fixed lists of a record.
//!
//! It computes each replacing action and each void approval itself, and does not rely on the events that the server adds for them.

use std::collections::BTreeSet;

use quorate_proto::actions::ActionRule;
use quorate_proto::views::Amendment;
use quorate_views::tool_rule::ToolRuleView;

use super::{Actions, RecordedAction};
use crate::record::corrections;

impl Actions {
    pub(super) fn amend(&mut self, approval: &str, amendment: &Amendment) -> Result<(), String> {
        let correction = amendment.correction.clone().unwrap_or_default();
        let replacements = corrections::replacements(amendment);
        let left_out: BTreeSet<_> = amendment.left_out.iter().copied().collect();
        for (old, new) in &replacements {
            let mut action =
                self.all.get(old).ok_or_else(|| format!("the record lacks the proposal of action {old}"))?.proposal();
            if *old == correction.action {
                let correctable = self.correctable(approval, *old, &action)?;
                action.arguments = corrections::apply(&correction, &correctable, &action.arguments)?;
            }
            corrections::renumber(&mut action.arguments, &replacements);
            // The proposal that follows must equal it.
            self.add_action(*new, action, &[])?;
        }
        for (_, list) in &mut self.fixed {
            list.retain(|action| !left_out.contains(action));
            for action in list {
                *action = replacements.get(action).copied().unwrap_or(*action);
            }
        }
        let is_amended = |action: &u64| left_out.contains(action) || replacements.contains_key(action);
        self.shown.retain(|_, shown| !shown.iter().any(is_amended));
        self.forget_queues();
        Ok(())
    }

    /// The pointers of `correctable` in the rule that the approval has shown with this action.
    fn correctable(&self, approval: &str, number: u64, action: &RecordedAction) -> Result<Vec<String>, String> {
        let has_shown = self.shown.get(approval).is_some_and(|shown| shown.contains(&number));
        let rule = self.shown_rules.get(approval).map(|rules| {
            rules.get(&action.executed_in).and_then(|tools| tools.get(&action.tool)).cloned().unwrap_or_default()
        });
        let is_tier =
            |rule: &ToolRuleView| ActionRule::from_record(rule).is_some_and(|rule| rule.tier(approval).is_some());
        rule.filter(|rule| has_shown && is_tier(rule))
            .map(|rule| rule.correctable)
            .ok_or_else(|| format!("action {number} is corrected at {approval}, which is not its approval"))
    }
}

impl RecordedAction {
    /// Returns a copy of this action in the state before its call was made.
    fn proposal(&self) -> Self {
        Self { possible_calls: BTreeSet::new(), is_skipped: false, results: Vec::new(), ..self.clone() }
    }
}
