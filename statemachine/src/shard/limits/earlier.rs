//! Reads the earlier calls of a process from the list of calls, newest first, and says what they add to some limits.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use agentprocess::json::Value;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::amount::Amount;
use quorate_proto::call_list::{CallFacet, CallKey};
use quorate_proto::call_state::CallState;
use quorate_proto::limits::{Hold, LateUse, UseId};
use quorate_proto::recount::{EarlierUse, RecountPage};
use quorate_proto::tools::{ToolRule, ToolRules};

use super::demand::{BoundLimit, short_hash};
use super::late;
use crate::shard::call_index::{self, page};
use crate::shard::run::event::ToolEvent;
use crate::shard::run::gates::Facts;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::tools::Calls;
use crate::store::{Fatal, Read};

/// A page ends after this many calls, or with the call that brings it to this many uses.
const PAGE_MAX: usize = 128;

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
            found.more = page::first(self.store, org, &index, found.more, None)?.filter(|call| self.reaches(call.at));
            let Some(place) = found.more else { break };
            self.add(place, &mut found)?;
            if found.uses.len() >= PAGE_MAX {
                break;
            }
        }
        Ok(found)
    }

    fn reaches(&self, at: Timestamp) -> bool {
        let mut wanted = self.rules.limits().filter(|(name, ..)| self.limits.contains(*name));
        wanted.any(|(name, limit, _)| self.is_within(name, limit.per, at))
    }

    fn is_within(&self, name: &str, per: Option<Span>, at: Timestamp) -> bool {
        let former = self.former_periods.get(name).copied().unwrap_or_default();
        per.is_none_or(|per| self.now < at.plus(per.max(former)))
    }

    fn add(&self, CallKey { at, run, revision }: CallKey, page: &mut RecountPage) -> Result<(), Fatal> {
        let Some(head) = read::any_head(self.store, run)?.filter(|head| !head.test) else { return Ok(()) };
        let (definition, journal) = (self.definitions.of(self.store, &head)?, Journal::new(self.store, run));
        let change = journal.row(revision)?;
        let Some((step, event)) = call_index::tool_event(&change) else { return Ok(()) };
        let (ToolEvent::Begun { number, call, rule: recorded, .. }
        | ToolEvent::MadeByHand { number, call, rule: recorded, .. }) = event
        else {
            return Ok(());
        };
        let calls = Calls::of_call(self.store, run, step, *number)?;
        let Some(row) = calls.get(*number).filter(|row| row.counts_for_limits()) else { return Ok(()) };
        // An older version can have called the tool in another step, or without a proposal.
        let of_step = self.rules.rule(&definition.process.steps[step as StepIndex].id, &call.tool);
        let of_tool = self.rules.actions().filter(|bound| bound.tool == call.tool).map(|bound| bound.action);
        let rules = of_step.and_then(ToolRule::action).map_or_else(|| of_tool.collect(), |rule| vec![rule]);

        let action = row.details.action;
        let by_hand = action.filter(|_| row.state() == CallState::MadeByHand);
        let identity = short_hash(&by_hand.map_or_else(|| row.key(), |action| late::identity_by_hand(run, action)));
        // No claim has the number 0, so any reservation replaces this one.
        let hold = action.filter(|_| !row.state().is_done()).map(|action| Hold { run, action, claim: 0 });
        let facts = Facts::stored(&definition.process, &head, &journal);
        let arguments = Value::from(call.arguments.clone());
        let mut left = self.limits.clone();
        for bound in rules.into_iter().flat_map(BoundLimit::all) {
            let BoundLimit { name, limit, .. } = bound;
            if !left.remove(name) || !self.is_within(name, limit.per, at) {
                continue;
            }
            let is_exempt = limit.unless_approved && recorded.as_ref().is_some_and(late::is_approved);
            let demands = bound.demands(facts, &arguments, at)?;
            if !is_exempt && limit.still_counts(at, self.now) {
                let tally = page.tallies.entry(name.to_owned()).or_default();
                tally.counted += u64::from(demands.doubt.is_none());
                tally.not_judged += u64::from(demands.doubt.is_some());
            }
            for demand in demands.all {
                let amount = if is_exempt { Amount::default() } else { demand.amount };
                let id = UseId { counter: demand.counter, call: identity };
                page.uses.push(EarlierUse { call: LateUse { id, run, amount, at, per: limit.per }, hold });
            }
        }
        Ok(())
    }
}
