//! Checks the calls of an audit log against the corrections and left-out actions before them.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use quorate_proto::actions::Reference;

use super::corrections::{self, is_same, masked_like};
use super::rules::{number, numbers, object, texts};
use super::verify::string;

/// By run id.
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
    pub(super) fn add(&mut self, entry: &Object) -> Result<(), String> {
        let id = string(entry, "run");
        let broken = |how| format!("run {id} breaks a rule of its actions: {how}");
        let amended = object(entry, "amended");
        if !amended.is_empty() {
            self.0.entry(id.to_owned()).or_default().amend(&amended).map_err(broken)?;
        }
        let Some(run) = self.0.get_mut(id) else { return Ok(()) };
        match string(entry, "what") {
            // After a rework, the agent can propose the same actions again. Only the record of the run shows that.
            "rejected" => drop(self.0.remove(id)),
            "call_begun" if entry.get("announcedAt").is_none() => run.check_call(entry).map_err(broken)?,
            "approved" => run.approve(string(entry, "step")),
            _ => {}
        }
        Ok(())
    }
}

impl Run {
    fn amend(&mut self, amended: &Object) -> Result<(), String> {
        let correction = object(amended, "correction");
        let replacements = corrections::replacements(amended);
        self.dropped.extend(numbers(amended, "leftOut").chain(replacements.keys().copied()));
        self.voided.extend(texts(amended, "voided").map(str::to_owned));
        for (old, new) in replacements {
            let mut arguments = self.corrected.remove(&old);
            if old == number(&correction, "action") {
                let before = arguments.unwrap_or_else(|| object(&correction, "arguments").into());
                arguments = Some(corrections::apply(&correction, &correction, &before)?);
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

    fn check_call(&self, entry: &Object) -> Result<(), String> {
        let Some(action) = entry.get("action").and_then(Value::as_u64) else { return Ok(()) };
        let rule = object(entry, "rule");
        // Another step can have proposed the same call again.
        let has_one_proposer = texts(&rule, "proposed_in").nth(1).is_none();
        if self.dropped.contains(&action) && has_one_proposer {
            return Err(format!("action {action} is made, although it was left out or replaced"));
        }
        // The log has only the start of each result, so a reference can stand for any value.
        let is_reference = |proposed: &Value, _: &Value| Reference::of(proposed).map(|_| true);
        if let Some((expected, given)) = self.corrected.get(&action).zip(entry.get("arguments"))
            && !is_same(&masked_like(entry, expected), given, &is_reference)
        {
            return Err(format!("action {action} is made with other arguments than its correction gives"));
        }
        for approval in texts(&rule, "alsoApprovedIn").chain(rule.get("approvedIn").and_then(Value::as_str)) {
            let is_older = self.approvals.get(&action).is_some_and(|given| !given.contains(approval));
            if is_older || self.voided.contains(approval) {
                return Err(format!("action {action} is made with the approval {approval}, which is void"));
            }
        }
        Ok(())
    }
}
