//! Counts the calls that may have happened, but have no reservation.
//!
//! For example, Kim says that a payment did not happen, and cancels its run. Its counter deletes the reservation. A day later, she finds
//! the payment and corrects her answer. The run's shard then stores a *late use*, which its leader sends to the counter.

use agentprocess::StepIndex;
use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::RunId;
use quorate_proto::call_state::CallNews;
use quorate_proto::codec::{self, Named};
use quorate_proto::limits::{LateUse, UseId};
use quorate_proto::tools::{ToolCall, ToolRule};
use quorate_proto::views::RecordedRule;
use quorate_views::Lenient;

use crate::replay;
use crate::shard::actions::skip;
use crate::shard::effects::calls::CallRow;
use crate::shard::effects::demand::{BoundLimit, short_hash};
use crate::shard::effects::effect::{Effect, EffectState};
use crate::shard::effects::plan::Plan;
use crate::shard::effects::{results, tiers};
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::storage::keys::{Key, Tag};
use crate::store::{Fatal, Read, Store};

/// Maximum number of pending late uses in one answer.
pub const PENDING_MAX: usize = 256;

struct LateCall<'a> {
    call: &'a ToolCall,
    /// Tells its use from the others in a counter.
    identity: String,
    at: Timestamp,
    is_approved: bool,
}

/// Gives a call the news that the next event has. If it counts again because of that, so do its limits.
pub(crate) fn learn(change: &mut Change, step: StepIndex, row: &mut CallRow, news: CallNews) -> Result<(), Fatal> {
    let has_counted = row.counts_for_limits();
    row.learn(news, change.head.revision + 1);
    let Some(action) = row.details.action.filter(|_| !has_counted && row.counts()) else { return Ok(()) };
    if row.state().is_done() {
        skip::unmark(change, action)?;
    }
    if replay::COUNTED_SUMS.applies(change.store)? {
        Plan::forget_judgements(change)?;
    }
    let ToolEvent::Begun { call, rule, .. } = results::event_at(&change.journal, row.begun)? else { return Ok(()) };
    let is_approved = rule.as_ref().is_some_and(is_approved);
    count(change, step, &LateCall { call: &call, identity: row.key(), at: row.details.at, is_approved })
}

/// Counts a step's open actions against the limits before a person completes it herself. She may have made each of them.
pub(crate) fn count_open_actions(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    for number in Plan::of(Facts::of(change))?.queue(Facts::of(change), step) {
        if !change.head.test && matches!(EffectState::of_number(Facts::of(change), number)?, EffectState::Open) {
            count_by_hand(change, step, number)?;
        }
    }
    Ok(())
}

/// Counts an action that was executed by hand. Its use differs from that of an agent's call, or a rework could call without asking the limit.
pub(crate) fn count_by_hand(change: &mut Change, step: StepIndex, number: u32) -> Result<(), Fatal> {
    let facts = Facts::of(change);
    let call = Effect::of(facts, number)?.call;
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    let rule = rules.rule(&facts.process.steps[step].id, &call.tool).and_then(ToolRule::action);
    let Some(rule) = rule.filter(|rule| !rule.limits.is_empty()) else { return Ok(()) };
    let is_approved = !tiers::given(facts, &Plan::of(facts)?, rule, number)?.is_empty();
    let identity = identity_by_hand(change.head.run, number);
    count(change, step, &LateCall { call: &call, identity, at: change.at, is_approved })
}

pub(super) fn identity_by_hand(run: RunId, action: u32) -> String {
    format!("by hand {run} {action}")
}

/// Whether `unless_approved` exempts the call with this recorded rule.
pub(super) fn is_approved(rule: &Object) -> bool {
    let rule = RecordedRule::read_lenient(rule);
    rule.approved_in.is_present() || rule.allowed_by.is_some()
}

fn count(change: &mut Change, step: StepIndex, counted: &LateCall<'_>) -> Result<(), Fatal> {
    if !replay::LATE_USES.applies(change.store)? {
        return Ok(());
    }
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    let rule = rules.rule(&change.process().steps[step].id, &counted.call.tool).and_then(ToolRule::action);
    let arguments = Value::from(counted.call.arguments.clone());
    let limits = rule.into_iter().flat_map(BoundLimit::all);
    for bound in limits.filter(|bound| !(bound.limit.unless_approved && counted.is_approved)) {
        for demand in bound.demands(Facts::of(change), &arguments, counted.at)?.all {
            let id = UseId { counter: demand.counter, call: short_hash(&counted.identity) };
            let key = Key::LateUse { id: id.clone() };
            let late =
                LateUse { id, run: change.head.run, amount: demand.amount, at: counted.at, per: bound.limit.per };
            change.rows.put(&key, codec::encode(&Named(late)));
        }
    }
    Ok(())
}

/// The first late uses that their counters do not have yet.
pub fn pending(store: &dyn Read) -> Result<Vec<Named<LateUse>>, Fatal> {
    let rows = store.scan(Tag::LateUse.all(), false, PENDING_MAX)?;
    rows.into_iter().map(|(_, row)| Ok(codec::decode(&row)?)).collect()
}

/// Deletes late uses once their counters have them.
pub(super) fn forget(store: &mut dyn Store, ids: &[UseId]) {
    for id in ids {
        store.delete(Key::LateUse { id: id.clone() }.encode());
    }
}
