//! Names everybody whose consent has caused a call, when it begins.
//!
//! For example, Fin approves a payment, Flo renews that approval a week later, and Olga says that its first call did not happen. The entry
//! of the second call names all three. So a list, or an export of any period, needs no other entry to judge it.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::controls::Need;
use quorate_proto::question::{Answer, QuestionKind};
use quorate_proto::share_name;
use quorate_proto::views::{AuditEntry, CallConsent, RecordedRule};
use quorate_views::Raw;

use crate::replay;
use crate::shard::effects::foreign_intent;
use crate::shard::effects::plan::Plan;
use crate::shard::effects::waivers::{StoredAnswer, Waivers};
use crate::shard::people::four_eyes;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

#[derive(Default)]
pub(crate) struct Consents {
    /// The people who have approved the call, renewed that, or let it pass a limit. The requester is here after any of her answers.
    approvers: BTreeSet<String>,
    /// The approvals and answers that allowed the call. `None` below feature level 7.
    all: Option<Vec<Consent>>,
    is_by_requester: bool,
}

struct Consent {
    by: String,
    at: Timestamp,
    to: Subject,
}

enum Subject {
    Approval(String),
    Renewal(String),
    Answer(StoredAnswer),
}

impl Consents {
    /// Collects the consents of a call that begins now with this recorded rule.
    pub(crate) fn of(change: &Change, step: u32, rule: Option<&RecordedRule>) -> Result<Self, Fatal> {
        let facts = Facts::of(change);
        let has_consents = replay::CONSENTS.applies(change.store)?;
        let mut all = approvals(change, step, rule)?;
        // The answers in this cluster have not caused the call of another one.
        if has_consents && rule.and_then(foreign_intent::time).is_none() {
            let waivers = Waivers::of(facts, &Plan::of(facts)?, step as StepIndex)?;
            all.extend(renewals(facts, &waivers, step, rule)?);
            all.extend(answers(facts, &waivers, step, rule));
        }
        all.sort_by_key(|consent| consent.at);
        let is_of_requester = |consent: &Consent| matches!(&consent.to, Subject::Answer(it) if it.is_by_requester);
        let approving =
            all.iter().filter(|consent| !matches!(consent.to, Subject::Answer(_)) || is_of_requester(consent));
        let mut approvers: BTreeSet<_> = approving.map(|consent| consent.by.clone()).collect();
        approvers.extend(rule.into_iter().flat_map(RecordedRule::overriders).map(str::to_owned));
        let mut found = Self::of_approvers(change, approvers)?;
        found.is_by_requester |= all.iter().any(is_of_requester);
        found.all = has_consents.then_some(all);
        Ok(found)
    }

    /// Builds the consents of a call of which only the approvers are known.
    pub(crate) fn of_approvers(change: &Change, approvers: BTreeSet<String>) -> Result<Self, Fatal> {
        let requester = four_eyes::requester(change.store, &change.head)?;
        let mut is_by_requester = false;
        for approver in &approvers {
            let names = four_eyes::names_of(change.store, &change.head, approver)?;
            is_by_requester |= share_name(&requester, names.iter().map(String::as_str));
        }
        Ok(Self { approvers, all: None, is_by_requester })
    }

    /// The identity ids by which the list of calls finds it.
    pub(crate) fn people(&self) -> BTreeSet<&String> {
        self.approvers.iter().chain(self.all.iter().flatten().map(|consent| &consent.by)).collect()
    }

    pub(crate) fn add_to(&self, entry: &mut AuditEntry) {
        entry.approved_by = Raw::new(self.approvers.iter().cloned().collect());
        entry.same_person = Some(self.is_by_requester);
        entry.consents = self.all.as_ref().map(|all| all.iter().map(Consent::view).collect()).into();
    }
}

impl Consent {
    fn view(&self) -> CallConsent {
        let (question, answer, approval) = match &self.to {
            Subject::Approval(id) => (vec![QuestionKind::Approval], Answer::Approve, Some(id)),
            Subject::Renewal(id) => (vec![QuestionKind::ExpiredApproval], Answer::Return, Some(id)),
            Subject::Answer(stored) => (stored.question.clone(), stored.answer, None),
        };
        CallConsent { by: self.by.clone(), at: self.at.to_string(), question, answer, approval: approval.cloned() }
    }
}

/// The answers that have let this call begin, and all those of the requester.
fn answers(facts: Facts<'_>, waivers: &Waivers, step: u32, rule: Option<&RecordedRule>) -> Vec<Consent> {
    let action = rule.and_then(|rule| rule.action.get());
    let attempt = facts.head.steps[step as StepIndex].history.len();
    let mut found = Vec::new();
    for (stored, granted) in waivers.answers().filter(|(stored, _)| stored.step == step) {
        let is_about_call = stored.action.map_or(stored.attempt == attempt, |own| Some(u64::from(own)) == action);
        let ends_action = matches!(stored.answer, Answer::Skip | Answer::ExecutedByHand | Answer::Complete);
        // Only the last renewal counts, and `renewals` has that.
        let is_renewal = stored.question == [QuestionKind::ExpiredApproval];
        if stored.is_by_requester || (is_about_call && !ends_action && !is_renewal) {
            let consent = |by: &String| Consent { by: by.clone(), at: granted.at, to: Subject::Answer(stored.clone()) };
            found.extend(granted.by.iter().map(consent));
        }
    }
    found
}

/// The ids of the approvals that the recorded rule of a call names. That of an action counts only if it has shown the action.
pub(crate) fn named_approvals(rule: &RecordedRule) -> BTreeSet<&str> {
    let mut ids: BTreeSet<_> = rule.also_approved_in.texts().collect();
    if rule.action.is_present() {
        ids.extend(rule.approved_in.texts());
    } else {
        ids.extend(rule.bound.approval.texts());
    }
    ids
}

fn approvals(change: &Change, step: u32, rule: Option<&RecordedRule>) -> Result<Vec<Consent>, Fatal> {
    let facts = Facts::of(change);
    let mut ids = rule.map_or_default(named_approvals);
    if rule.is_none_or(|rule| !rule.action.is_present()) {
        let gate = change.gates()?.get(&facts.process.steps[step as StepIndex].id);
        ids.extend(gate.into_iter().flatten().flat_map(Need::ids));
    }
    let foreign_intent_at = rule.and_then(foreign_intent::time);
    let mut found = Vec::new();
    for (id, approval) in ids.into_iter().filter_map(|id| Some((id, facts.process.step_index(id)?))) {
        if let Some(given) = facts.head.steps[approval].current
            && facts.counts(approval)?
            && !foreign_intent_at.map_or(Ok(false), |at| foreign_intent::is_given_after(facts, approval, at))?
            && let Some(by) = four_eyes::actor(facts.journal, given.at)?
        {
            let at = facts.journal.with_row(given.at.revision, |row| row.at)?;
            found.push(Consent { by, at, to: Subject::Approval(id.to_owned()) });
        }
    }
    Ok(found)
}

/// The last renewal of each tier of an action's rule.
fn renewals(
    facts: Facts<'_>,
    waivers: &Waivers,
    step: u32,
    rule: Option<&RecordedRule>,
) -> Result<Vec<Consent>, Fatal> {
    // An approval can expire by the rule that its page showed.
    let may_expire = replay::SHOWN_VALIDITY.applies(facts.store())?;
    let Some(rule) = rule.filter(|rule| may_expire || rule.bound.valid_for.is_some()) else { return Ok(Vec::new()) };
    let tiers = rule.bound.approvals.get().unwrap_or_default();
    let mut found = Vec::new();
    for id in tiers.iter().map(|(id, _)| id).chain(rule.bound.approval.texts()) {
        for (_, renewal) in waivers.renewals(facts, id)?.into_iter().filter(|(own, _)| *own == step) {
            let consent = |by: &String| Consent { by: by.clone(), at: renewal.at, to: Subject::Renewal(id.to_owned()) };
            found.extend(renewal.by.iter().map(consent));
        }
    }
    Ok(found)
}
