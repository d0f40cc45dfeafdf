//! Records a call for which another cluster has written an intent record, as a call of unknown outcome.
//!
//! For example, cluster A writes the intent record of a refund, pays it, and is lost. Its successor records that call in the name of the server. It then
//! stops its action like any unknown call. If it happened, it is done. If not, the next try creates the next object in the store.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::call_state::CallState;
use quorate_proto::limits::IntentRecord;
use quorate_proto::question::Question;
use quorate_proto::views::RecordedRule;
use quorate_views::Raw;

use super::calls::{CallRow, Calls};
use super::new_call::NewCall;
use super::waivers::{self, Waiver};
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// The last object with one name that another cluster has created.
#[derive(Clone, Debug)]
pub struct ForeignObject {
    pub intent_record: IntentRecord,
    /// When the object was created, or `None` if its content is not readable.
    pub at: Option<Timestamp>,
}

/// What the stores say about one call.
#[derive(Debug)]
pub(crate) struct ForeignCall {
    pub(crate) at: Option<Timestamp>,
    pub(crate) objects: Vec<IntentRecord>,
}

impl ForeignCall {
    /// `values` stand for its values of `once_for`. One of another time belongs to another call, so it still needs its own answer.
    pub(crate) fn new(own: ForeignObject, values: impl IntoIterator<Item = ForeignObject>) -> Self {
        let at = own.at;
        let values = values.into_iter().filter(|value| at.is_some() && value.at == at);
        Self { at, objects: values.chain([own]).map(|object| object.intent_record).collect() }
    }

    /// The run has a call that stands for these objects, and that only a person can free. So they need no question of their own.
    pub(crate) fn accept(self, change: &mut Change) -> Result<(), Fatal> {
        let waiver = |IntentRecord { name, number }| Waiver::IntentRecord { name, number };
        waivers::store(change, self.objects.into_iter().map(waiver).collect(), &[])
    }

    /// Records the other cluster's call, and returns the question about it. This must be the first event of the change.
    pub(crate) fn record(self, change: &mut Change, mut new: NewCall) -> Result<Question, Fatal> {
        let at = self.at.map_or(change.at, |at| at.min(change.at));
        let rule = new.rule.get_or_insert_default();
        remove_later_approvals(Facts::of(change), rule, at)?;
        rule.foreign_intent_at = Raw::new(at.to_string());
        SERVER.clone_into(&mut new.row.by);
        new.row.is_of_claim = false;
        // The other cluster may have used another idempotency key.
        new.row.is_repeatable = false;
        new.row.details.seen_in = None;
        new.row.details.at = at;
        let tool = new.row.tool.clone();
        let call = new.record(change, None)?;
        self.accept(change)?;
        Ok(Question::UnknownCall { call, tool })
    }
}

/// An approval that was given again after a restore has not allowed the earlier call.
fn remove_later_approvals(facts: Facts<'_>, rule: &mut RecordedRule, at: Timestamp) -> Result<(), Fatal> {
    let mut has_later = false;
    for approval in rule.approvals_given().iter().filter_map(|id| facts.process.step_index(id)) {
        has_later |= is_given_after(facts, approval, at)?;
    }
    if has_later {
        rule.approved_in = Raw::default();
        rule.also_approved_in = Raw::default();
    }
    Ok(())
}

pub(crate) fn is_given_after(facts: Facts<'_>, approval: StepIndex, at: Timestamp) -> Result<bool, Fatal> {
    let given = facts.head.steps[approval].current;
    given.map_or(Ok(false), |given| facts.journal.with_row(given.at.revision, |row| row.at > at))
}

/// When another cluster has written the intent record of the call with this recorded rule.
pub(crate) fn time(rule: &RecordedRule) -> Option<Timestamp> {
    Timestamp::parse(rule.foreign_intent_at.as_str()?)
}

/// The question about the first such call that no person has reconciled.
pub(crate) fn open_question(calls: &Calls) -> Option<Question> {
    let (call, row) = calls.numbered().find(|(_, row)| row.is_foreign_intent() && row.state() == CallState::Unknown)?;
    Some(Question::UnknownCall { call, tool: row.tool.clone() })
}

impl CallRow {
    pub(crate) fn is_foreign_intent(&self) -> bool {
        self.by == SERVER
    }

    /// A cluster also writes an intent record for a call that a limit then stops. If that took room, its next try would pass the limit as a repeat.
    pub(crate) fn counts_for_limits(&self) -> bool {
        self.counts() && (!self.is_foreign_intent() || self.state().is_done())
    }
}
