//! Checks the calls of an audit log against the corrections and left-out actions before them.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Value;
use quorate_proto::actions::Reference;
use quorate_proto::views::{Amendment, AuditAct, AuditEntry};

use super::corrections::{self, is_same, masked_like};

/// The runs whose actions were amended, by run id.
#[derive(Default)]
pub(super) struct AmendedRuns(BTreeMap<String, Run>);

#[derive(Default)]
struct Run {
    /// The actions that were left out or replaced.
    dropped: BTreeSet<u64>,
    /// The arguments that each corrected action must have.
    corrected: BTreeMap<u64, Value>,
    /// For each replacing action, the approvals that were given since it exists.
    approvals: BTreeMap<u64, BTreeSet<String>>,
    /// The steps that were voided, and not approved again.
    voided: BTreeSet<String>,
}

impl AmendedRuns {
    pub(super) fn add(&mut self, entry: &AuditEntry) -> Result<(), String> {
        let id = entry.run.as_str();
        let broken = |how| format!("run {id} breaks a rule of its actions: {how}");
        if let Some(amended) = &entry.amended {
            self.0.entry(id.to_owned()).or_default().amend(amended).map_err(broken)?;
        }
        let Some(run) = self.0.get_mut(id) else { return Ok(()) };
        match entry.what.get() {
            // After a rework, the agent can propose the same actions again. Only the record of the run shows that.
            Some(AuditAct::Rejected) => drop(self.0.remove(id)),
            Some(AuditAct::CallBegun) if !entry.foreign_intent_at.is_present() => {
                run.check_call(entry).map_err(broken)?;
            }
            Some(AuditAct::Approved) => run.approve(&entry.step),
            Some(_) | None => {}
        }
        Ok(())
    }
}

impl Run {
    fn amend(&mut self, amended: &Amendment) -> Result<(), String> {
        let correction = amended.correction.clone().unwrap_or_default();
        let replacements = corrections::replacements(amended);
        self.dropped.extend(amended.left_out.iter().chain(replacements.keys()));
        self.voided.extend(amended.voided.iter().flatten().cloned());
        for (old, new) in replacements {
            let mut arguments = self.corrected.remove(&old);
            if old == correction.action {
                let before = arguments.unwrap_or_else(|| correction.arguments.clone().unwrap_or_default().into());
                arguments = Some(corrections::apply(
                    &correction,
                    correction.correctable.as_deref().unwrap_or_default(),
                    &before,
                )?);
            }
            self.corrected.extend(arguments.map(|arguments| (new, arguments)));
            self.dropped.remove(&new);
            self.approvals.insert(new, BTreeSet::new());
        }
        Ok(())
    }

    fn approve(&mut self, step: &str) {
        self.voided.remove(step);
        for given in self.approvals.values_mut() {
            given.insert(step.to_owned());
        }
    }

    fn check_call(&self, entry: &AuditEntry) -> Result<(), String> {
        let Some(action) = entry.action.get() else { return Ok(()) };
        let rule = entry.rule.get().unwrap_or_default();
        // Another step can have proposed the same call again.
        let has_one_proposer = rule.bound.proposed_in.texts().nth(1).is_none();
        if self.dropped.contains(&action) && has_one_proposer {
            return Err(format!("action {action} is executed, although it was left out or replaced"));
        }
        // The log has only the start of each result, so a reference can stand for any value.
        let is_reference = |proposed: &Value, _: &Value| Reference::of(proposed).map(|_| true);
        if let Some((expected, given)) = self.corrected.get(&action).zip(entry.arguments.json())
            && !is_same(&masked_like(&entry.secrets.get().unwrap_or_default(), expected), given, &is_reference)
        {
            return Err(format!("action {action} is executed with other arguments than its correction gives"));
        }
        for approval in &rule.approvals_given() {
            let is_older = self.approvals.get(&action).is_some_and(|given| !given.contains(approval));
            if is_older || self.voided.contains(approval) {
                return Err(format!("action {action} is executed with the approval {approval}, which is void"));
            }
        }
        Ok(())
    }
}
