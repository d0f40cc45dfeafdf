//! Reads the earlier calls of a process from the list of calls, newest first, and says what they add to some limits.
//!
//! The open actions of a step that a person has completed are in no list. They follow, by the id of their run.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use agentprocess::json::Value;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::amount::Amount;
use quorate_proto::call_list::{CallFacet, CallKey};
use quorate_proto::call_state::CallState;
use quorate_proto::limits::{Hold, LateUse, UseId};
use quorate_proto::recount::{EarlierUse, RecountPage};
use quorate_proto::tools::{ToolCall, ToolRule, ToolRules};

use super::late;
use crate::replay;
use crate::shard::call_index::{self, page};
use crate::shard::effects::calls::Calls;
use crate::shard::effects::demand::{BoundLimit, short_hash};
use crate::shard::effects::effect::Effect;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::takeovers::Takeover;
use crate::shard::effects::{tiers, waivers};
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// A page ends after this many calls, or with the call that brings it to this many uses.
const PAGE_MAX: usize = 128;
/// A place with this time comes after all calls, and stands for the takeovers of its run.
const AFTER_CALLS: Timestamp = Timestamp(0);

/// A call, or an action that a person may have executed.
struct EarlierCall<'a> {
    step: StepIndex,
    call: &'a ToolCall,
    /// Tells its use from the others in a counter.
    identity: String,
    at: Timestamp,
    is_approved: bool,
    hold: Option<Hold>,
}

pub(super) struct EarlierCalls<'a> {
    pub(super) store: &'a dyn Read,
    pub(super) definitions: &'a Definitions,
    pub(super) now: Timestamp,
    pub(super) rules: &'a ToolRules,
    /// Names of limits in `rules`.
    pub(super) limits: &'a BTreeSet<String>,
    /// The age up to which each limit's counters can still have calls, by the limit's name.
    pub(super) former_periods: &'a BTreeMap<String, Span>,
}

impl EarlierCalls<'_> {
    pub(super) fn page(&self, org: &str, process: &str, after: Option<CallKey>) -> Result<RecountPage, Fatal> {
        let index = CallFacet::Process(process.to_owned());
        let mut found = RecountPage { more: after, ..RecountPage::default() };
        for _ in 0..PAGE_MAX {
            found.more = self.next(org, &index, found.more)?;
            let Some(place) = found.more else { break };
            let head = read::head(self.store, org, place.run)?;
            if let Some(head) = head.filter(|head| !head.test && head.process == process) {
                let (definition, journal) =
                    (self.definitions.of(self.store, &head)?, Journal::new(self.store, head.run));
                let facts = Facts::stored(&definition.process, &head, &journal);
                if place.at == AFTER_CALLS {
                    self.add_takeovers(facts, &mut found)?;
                } else {
                    self.add_call(facts, place, &mut found)?;
                }
            }
            if found.uses.len() >= PAGE_MAX {
                break;
            }
        }
        Ok(found)
    }

    fn next(&self, org: &str, index: &CallFacet, after: Option<CallKey>) -> Result<Option<CallKey>, Fatal> {
        let call = page::first(self.store, org, index, after, None)?.filter(|call| self.reaches(call.at));
        if call.is_some() || self.limits.is_empty() || !replay::RECOUNTED_TAKEOVERS.applies(self.store)? {
            return Ok(call);
        }
        let run = waivers::next_run(self.store, after.filter(|place| place.at == AFTER_CALLS).map(|place| place.run))?;
        Ok(run.map(|run| CallKey { at: AFTER_CALLS, run, revision: 0 }))
    }

    fn reaches(&self, at: Timestamp) -> bool {
        let mut wanted = self.rules.limits().filter(|(name, ..)| self.limits.contains(*name));
        wanted.any(|(name, limit, _)| self.is_within(name, limit.per, at))
    }

    fn is_within(&self, name: &str, per: Option<Span>, at: Timestamp) -> bool {
        let former = self.former_periods.get(name).copied().unwrap_or_default();
        per.is_none_or(|per| self.now < at.plus(per.max(former)))
    }

    fn add_call(
        &self,
        facts: Facts<'_>,
        CallKey { at, run, revision }: CallKey,
        page: &mut RecountPage,
    ) -> Result<(), Fatal> {
        let change = facts.journal.row(revision)?;
        let Some((step, event)) = call_index::tool_event(&change) else { return Ok(()) };
        let (ToolEvent::Begun { number, call, rule: recorded, .. }
        | ToolEvent::ExecutedByHand { number, call, rule: recorded, .. }) = event
        else {
            return Ok(());
        };
        let calls = Calls::of_call(self.store, run, step, *number)?;
        let Some(row) = calls.get(*number).filter(|row| row.counts_for_limits()) else { return Ok(()) };
        let action = row.details.action;
        let by_hand = action.filter(|_| row.state() == CallState::ExecutedByHand);
        let identity = by_hand.map_or_else(|| row.key(), |action| late::identity_by_hand(run, action));
        // No claim has the number 0, so any reservation replaces this one.
        let hold = action.filter(|_| !row.state().is_done()).map(|action| Hold { run, action, claim: 0 });
        let is_approved = recorded.as_ref().is_some_and(late::is_approved);
        self.add(facts, &EarlierCall { step: step as StepIndex, call, identity, at, is_approved, hold }, page)
    }

    fn add_takeovers(&self, facts: Facts<'_>, page: &mut RecountPage) -> Result<(), Fatal> {
        let ledger = Ledger::of(facts)?;
        for step in (0..facts.head.steps.len()).filter(|_| ledger.plan.last > 0) {
            // A later takeover of an action replaces its use.
            let mut last = BTreeMap::new();
            for takeover in Takeover::all(facts, step)? {
                last.extend(
                    takeover.open_actions(facts)?.into_iter().map(|action| (action, (takeover.at, takeover.revision))),
                );
            }
            for (action, (at, revision)) in last {
                let call = &Effect::of(facts, action)?.call;
                let rule = ledger.rule(self.rules, step, &call.tool);
                let is_approved =
                    rule.map_or(Ok(false), |rule| tiers::was_shown_before(&ledger, rule, action, revision))?;
                let identity = late::identity_by_hand(facts.head.run, action);
                self.add(facts, &EarlierCall { step, call, identity, at, is_approved, hold: None }, page)?;
            }
        }
        Ok(())
    }

    fn add(&self, facts: Facts<'_>, earlier: &EarlierCall<'_>, page: &mut RecountPage) -> Result<(), Fatal> {
        let EarlierCall { step, call, ref identity, at, is_approved, hold } = *earlier;
        // An older version can have called the tool in another step, or without a proposal.
        let of_step = self.rules.rule(&facts.process.steps[step].id, &call.tool);
        let of_tool = self.rules.actions().filter(|bound| bound.tool == call.tool).map(|bound| bound.action);
        let rules = of_step.and_then(ToolRule::action).map_or_else(|| of_tool.collect(), |rule| vec![rule]);
        let (run, arguments) = (facts.head.run, Value::from(call.arguments.clone()));
        let mut left = self.limits.clone();
        for bound in rules.into_iter().flat_map(BoundLimit::all) {
            let BoundLimit { name, limit, .. } = bound;
            if !left.remove(name) || !self.is_within(name, limit.per, at) {
                continue;
            }
            let is_exempt = limit.unless_approved && is_approved;
            let demands = bound.demands(facts, &arguments, at)?;
            if !is_exempt && limit.still_counts(at, self.now) {
                let tally = page.tallies.entry(name.to_owned()).or_default();
                tally.counted += u64::from(demands.doubt.is_none());
                tally.not_judged += u64::from(demands.doubt.is_some());
            }
            for demand in demands.all {
                let amount = if is_exempt { Amount::default() } else { demand.amount };
                let id = UseId { counter: demand.counter, call: short_hash(identity) };
                page.uses.push(EarlierUse { call: LateUse { id, run, amount, at, per: limit.per }, hold });
            }
        }
        Ok(())
    }
}
