//! Reads from the entries of an audit log who has asked for a call, who has allowed it, and under which rule.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};

use super::calls::Details;
use super::export::{is_set, text, texts};
use crate::record::changes_calls;

pub(crate) struct Consent {
    pub(crate) requester: String,
    pub(crate) approvers: Vec<String>,
    pub(crate) is_self_approved: bool,
    /// As it was recorded with the call. Empty if there was none.
    pub(crate) rule: Object,
    /// Only if the rule can have a threshold.
    pub(crate) arguments: Option<Value>,
    /// The pointers of the arguments that are masked.
    pub(crate) secrets: Vec<String>,
}

#[derive(Default)]
pub(crate) struct ConsentReader {
    /// The runs and steps whose requester has given an answer that lets calls be made. A confirmation has no step. Since 0.6.0, the
    /// entry of a call says that itself.
    answered_by_requester: BTreeSet<[String; 2]>,
    /// Most calls share it with the call before them.
    last_rule: Object,
}

impl Details for Consent {}

impl Consent {
    /// Whether the server found that a threshold lets it pass without any approval.
    pub(crate) fn needed_no_approval(&self) -> bool {
        self.approvers.is_empty()
            && !self.is_announced()
            && can_have_threshold(&self.rule)
            && self.rule.get("approvedIn").is_none()
            && texts(&self.rule, "neededApprovals").next().is_none()
    }

    /// Whether another cluster has begun it. A restore can have lost its approvals.
    pub(crate) fn is_announced(&self) -> bool {
        self.rule.get("announcedAt").is_some()
    }

    /// Who has allowed it despite a limit, or despite a possible call of another cluster.
    pub(crate) fn allowed_by(&self) -> Option<&str> {
        self.rule.get("allowedBy")?.as_str()
    }
}

fn can_have_threshold(rule: &Object) -> bool {
    rule.get("approval_if").is_some() || rule.get("approvals").is_some()
}

impl ConsentReader {
    /// For each line of a file.
    pub(crate) fn note_answer(&mut self, entry: &Object) {
        let answered = entry.get("answered").and_then(Value::as_object);
        if answered.is_some_and(|answer| is_set(answer, "byRequester") && changes_calls(answer)) {
            self.answered_by_requester.insert(["run", "step"].map(|name| text(entry, name).to_owned()));
        }
    }

    /// For an entry that begins a call.
    pub(crate) fn read(&mut self, entry: &Object) -> Consent {
        let rule = entry.get("rule").and_then(Value::as_object).cloned().unwrap_or_default();
        if rule != self.last_rule {
            self.last_rule = rule;
        }
        let requester = text(entry, "requester").to_owned();
        let mut approvers: Vec<_> = texts(entry, "approvedBy").map(str::to_owned).collect();
        // In an anonymous entry, all people have the same placeholder.
        let has_approved = approvers.contains(&requester) && !is_set(entry, "anonymous");
        let has_answered_at =
            |step: &str| self.answered_by_requester.contains(&[text(entry, "run").to_owned(), step.to_owned()]);
        // Her answers in this cluster have not caused the call of another one.
        let has_answered =
            entry.get("announcedAt").is_none() && (has_answered_at(text(entry, "step")) || has_answered_at(""));
        let is_named = entry.get("consents").is_some() && is_set(entry, "samePerson");
        if has_answered && !is_named && !approvers.contains(&requester) {
            approvers.push(requester.clone());
        }
        Consent {
            requester,
            approvers,
            is_self_approved: is_set(entry, "samePerson") || has_approved || has_answered,
            secrets: texts(entry, "secrets").map(str::to_owned).collect(),
            rule: self.last_rule.clone(),
            arguments: entry.get("arguments").filter(|_| can_have_threshold(&self.last_rule)).cloned(),
        }
    }
}
