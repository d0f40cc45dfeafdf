//! Reads from the entries of an audit log who has asked for a call, who has allowed it, and under which rule.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use quorate_proto::views::{AuditEntry, RecordedRule};
use quorate_views::Raw;

use super::calls::Details;
use crate::record::changes_calls;

pub(crate) struct CallApprovals {
    pub(crate) requester: String,
    pub(crate) approvers: Vec<String>,
    pub(crate) is_self_approved: bool,
    /// The rule stays JSON, which many calls can share.
    rule: Raw<RecordedRule>,
    /// The call's arguments, kept only if the rule can have a threshold.
    pub(crate) arguments: Option<Value>,
    /// The pointers of the arguments that are masked.
    pub(crate) secrets: Vec<String>,
}

#[derive(Default)]
pub(crate) struct ConsentReader {
    /// The runs and steps whose requester has given an answer that lets calls be made. A confirmation has no step. Since 0.6.0, the
    /// entry of a call says that itself.
    answered_by_requester: BTreeSet<[String; 2]>,
    /// The rule of the previous call, which most calls share.
    last_rule: Raw<RecordedRule>,
    can_have_threshold: bool,
}

impl Details for CallApprovals {}

impl CallApprovals {
    /// The rule that was recorded with the call, or an empty one.
    pub(crate) fn rule(&self) -> RecordedRule {
        self.rule.get().unwrap_or_default()
    }

    /// Whether the server found that a threshold lets it pass without any approval. `rule` is that of the call.
    pub(crate) fn needed_no_approval(&self, rule: &RecordedRule) -> bool {
        self.approvers.is_empty()
            && !rule.foreign_intent_at.is_present()
            && can_have_threshold(rule)
            && !rule.approved_in.is_present()
            && rule.needed_approvals.texts().next().is_none()
    }
}

fn can_have_threshold(rule: &RecordedRule) -> bool {
    rule.bound.approval_if.is_present() || rule.bound.approvals.is_present()
}

impl ConsentReader {
    /// Records whether this log entry is an answer by which the requester changes calls.
    pub(crate) fn note_answer(&mut self, entry: &AuditEntry) {
        if entry.answered.as_ref().is_some_and(|answer| answer.by_requester && changes_calls(answer)) {
            self.answered_by_requester.insert([entry.run.clone(), entry.step.clone()]);
        }
    }

    /// Reads the approvals from an entry that begins a call.
    pub(crate) fn read(&mut self, entry: &AuditEntry) -> CallApprovals {
        if entry.rule.json() != self.last_rule.json() {
            self.last_rule = entry.rule.clone();
            self.can_have_threshold = entry.rule.get().is_some_and(|rule| can_have_threshold(&rule));
        }
        let requester = entry.requester.clone().unwrap_or_default();
        let mut approvers: Vec<_> = entry.approved_by.texts().map(str::to_owned).collect();
        // In an anonymous entry, all people have the same placeholder.
        let has_approved = approvers.contains(&requester) && !entry.anonymous;
        let has_answered_at = |step: &str| self.answered_by_requester.contains(&[entry.run.clone(), step.to_owned()]);
        // The entry of a confirmation names no step. The consents of a call say whether the confirmation has allowed that call.
        let has_confirmed = !entry.consents.is_present() && has_answered_at("");
        // Her answers in this cluster have not caused the call of another one.
        let has_answered = !entry.foreign_intent_at.is_present() && (has_answered_at(&entry.step) || has_confirmed);
        let is_named = entry.consents.is_present() && entry.same_person == Some(true);
        if has_answered && !is_named && !approvers.contains(&requester) {
            approvers.push(requester.clone());
        }
        CallApprovals {
            requester,
            approvers,
            is_self_approved: entry.same_person == Some(true) || has_approved || has_answered,
            secrets: entry.secrets.texts().map(str::to_owned).collect(),
            rule: self.last_rule.clone(),
            arguments: entry.arguments.json().filter(|_| self.can_have_threshold).cloned(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_views::Lenient as _;

    use super::*;

    fn entry(fields: &str) -> AuditEntry {
        let text = format!(r#"{{"run":"r_1","requester":"mira",{fields}}}"#);
        AuditEntry::read_lenient(agentprocess::json::parse(text.as_bytes(), 9).unwrap().as_object().unwrap())
    }

    #[test]
    fn a_confirmation_counts_for_a_call_unless_its_consents_lack_it() {
        let mut reader = ConsentReader::default();
        reader.note_answer(&entry(
            r#""what":"confirmed","answered":{"question":["restored_run"],"answer":"confirmed","byRequester":true}"#,
        ));
        for (fields, is_self_approved) in [
            (r#""approvedBy":["fin"],"samePerson":false"#, true),
            (r#""approvedBy":["fin"],"samePerson":false,"consents":[]"#, false),
            (r#""approvedBy":["fin","mira"],"samePerson":true,"consents":[]"#, true),
        ] {
            let call = entry(&format!(r#""what":"call_begun","step":"pay",{fields}"#));
            assert_eq!(reader.read(&call).is_self_approved, is_self_approved, "{fields}");
        }
    }
}
