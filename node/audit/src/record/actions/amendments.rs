//! Applies corrections and left-out actions to the fixed lists of a record.
//!
//! It computes each replacing action and each void approval itself, and does not rely on the events that the server adds for them.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use quorate_proto::actions::ActionRule;

use super::{Action, Actions};
use crate::record::corrections;
use crate::record::rules::{number, numbers, object};
use crate::record::verify::string;

impl Actions {
    pub(super) fn amend(&mut self, event: &Object) -> Result<(), String> {
        let approval = string(event, "step");
        let correction = object(event, "correction");
        let replacements = corrections::replacements(event);
        let left_out: BTreeSet<_> = numbers(event, "leftOut").collect();
        for (old, new) in &replacements {
            let mut action =
                self.all.get(old).ok_or_else(|| format!("the record lacks the proposal of action {old}"))?.proposal();
            if *old == number(&correction, "action") {
                let rule = self.rule_for_correction(approval, *old, &action)?;
                action.arguments = corrections::apply(&correction, &rule, &action.arguments)?;
            }
            corrections::renumber(&mut action.arguments, &replacements);
            // The proposal that follows must equal it.
            self.add_action(*new, action, &Object::new())?;
        }
        for (_, list) in &mut self.fixed {
            list.retain(|action| !left_out.contains(action));
            for action in list {
                *action = replacements.get(action).copied().unwrap_or(*action);
            }
        }
        let is_amended = |action: &u64| left_out.contains(action) || replacements.contains_key(action);
        self.shown.retain(|_, shown| !shown.iter().any(is_amended));
        Ok(())
    }

    /// The rule that the approval has shown with this action.
    fn rule_for_correction(&self, approval: &str, number: u64, action: &Action) -> Result<Object, String> {
        let has_shown = self.shown.get(approval).is_some_and(|shown| shown.contains(&number));
        let rule = self.shown_rules.get(approval).map(|rules| object(&object(rules, &action.made_in), &action.tool));
        let is_tier = |rule: &Object| ActionRule::from_record(rule).is_some_and(|rule| rule.tier(approval).is_some());
        rule.filter(|rule| has_shown && is_tier(rule))
            .ok_or_else(|| format!("action {number} is corrected at {approval}, which is not its approval"))
    }
}

impl Action {
    /// The same call, not made yet.
    fn proposal(&self) -> Self {
        Self { is_begun: false, is_skipped: false, results: Vec::new(), ..self.clone() }
    }
}
