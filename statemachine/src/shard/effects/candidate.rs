//! Collects all that [`admit`](super::admit::admit) needs to know about a call. It decides nothing.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::{Object, Value};
use quorate_proto::bindings::RunRules;
use quorate_proto::limits::Clearance;
use quorate_proto::tools::{ToolCall, ToolRule, ToolRules, Try};
use quorate_proto::views::RecordedRule;

use super::calls::{CallKind, CallRow, Calls, holder};
use super::comparison::ToolChange;
use super::demand::{BoundLimit, Demands};
use super::earlier::{self, Earlier};
use super::effect::{Effect, EffectState};
use super::expiry::Validity;
use super::intents::Intents;
use super::ledger::{Ledger, Turn};
use super::new_call::NewCall;
use super::plan::Plan;
use super::repeats::{self, RepeatDecision};
use super::seen::LimitAcceptances;
use super::waivers::{Place, Waivers};
use super::{judge, tiers};
use crate::replay;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// What the command knows about a call, beyond the ledger.
pub(crate) struct Request<'a> {
    pub(crate) step: StepIndex,
    /// The number of the claim.
    pub(crate) claim: u64,
    pub(crate) clearance: &'a Clearance,
    /// An approval that the gate of the step lacks. A claim runs on when its gate closes.
    pub(crate) lacking_approval: Option<String>,
    /// The names of the limits that still take in earlier calls.
    pub(crate) recounting: BTreeSet<String>,
}

/// A call that the holder of a step wants to begin.
pub(crate) struct Candidate<'a> {
    pub(crate) new: NewCall,
    pub(super) request: Request<'a>,
    pub(super) origin: Origin,
    pub(super) rules: &'a ToolRules,
    pub(super) step_id: String,
    pub(super) place: Place,
    pub(super) waivers: Waivers,
    /// See [`earlier::round`].
    pub(super) round: u64,
    pub(super) earlier: Earlier,
    pub(super) limits: Vec<CountedLimit<'a>>,
    /// `None` if the call needs no intent record.
    pub(super) intents: Option<Intents>,
    /// With the judgement of the step's queue.
    pub(crate) plan: Plan,
}

pub(super) enum Origin {
    Action(Box<ProposedCall>),
    Direct(DirectCall),
}

#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct ProposedCall {
    pub(super) number: u32,
    pub(super) state: EffectState,
    pub(super) turn: Turn,
    pub(super) missing_result: Option<String>,
    pub(super) tool_change: Option<ToolChange>,
    pub(super) validities: Vec<Validity>,
    /// See [`earlier::lost_run`].
    pub(super) lost_run: Option<Vec<String>>,
    /// Only below feature level 7.
    pub(super) was_passed_over: bool,
    pub(super) is_test: bool,
    pub(super) has_running_call: bool,
    pub(super) has_later_actions: bool,
    pub(super) can_skip: bool,
}

pub(super) struct DirectCall {
    pub(super) in_try: Option<Try>,
    pub(super) step_has_actions: bool,
    /// Whether the `reads_if` of an action holds.
    pub(super) only_reads: bool,
    /// The bound values, or why the call has none.
    pub(super) values: Result<Object, String>,
    pub(super) repeat: RepeatDecision,
    /// What has become of the call that it repeats.
    pub(super) earlier_outcome: String,
    pub(super) shown: Vec<ShownRule>,
}

/// What one approval has shown about the tool of a direct call.
pub(super) struct ShownRule {
    pub(super) approval: String,
    /// With its bound values, as [`DirectCall::values`].
    pub(super) rule: Option<(ToolRule, Result<Object, String>)>,
    pub(super) limits_tools: bool,
}

/// One limit of an action, and what the call would add to its counters.
pub(super) struct CountedLimit<'a> {
    pub(super) bound: BoundLimit<'a>,
    pub(super) demands: Demands,
    pub(super) accepted: LimitAcceptances,
    /// Whether the people who get the step may learn nothing of other runs.
    pub(super) is_restricted: bool,
}

impl<'a> Candidate<'a> {
    /// `None` if the step has no such action. `schema` is what the agent says about [the tool](super::comparison).
    pub(crate) fn of_action(
        change: &Change,
        run_rules: &'a RunRules,
        request: Request<'a>,
        number: u32,
        schema: Option<&str>,
    ) -> Result<Option<Self>, Fatal> {
        let (facts, rules, step) = (Facts::of(change), &run_rules.controls.tools, request.step);
        let mut ledger = Ledger::of(facts)?;
        let queue = ledger.queue(step);
        if !queue.contains(&number) {
            return Ok(None);
        }
        let turn = ledger.turn(rules, step, &queue)?;
        let (effect, waivers) = (Effect::of(facts, number)?, ledger.waivers(step)?);
        let new = NewCall::of_effect(change, &ledger, rules, &effect, holder(change, step)?)?;
        let place = Place::of(facts, step)?;
        let has_effects = place.level.has(replay::EARLIER_EFFECTS);
        let earlier = if place.level.has(replay::EFFECTS_OF_RUN) {
            Earlier::of(&ledger, rules, step, Some(number))?
        } else if has_effects {
            replay::level_7::earlier_effects(&ledger, &waivers, &effect.action)?
        } else {
            Earlier::default()
        };
        let limits = CountedLimit::all(&ledger, run_rules, &waivers, &new)?;
        let intents = intents(&ledger, rules, &request, &new, Some(&effect))?;
        let origin = Origin::Action(Box::new(ProposedCall {
            number,
            turn,
            tool_change: ToolChange::of(facts, &effect.action, schema)?,
            validities: Validity::all(&ledger, rules, &waivers, &effect.action)?,
            lost_run: earlier::lost_run(&ledger, &waivers, place.step)?.filter(|_| has_effects),
            was_passed_over: !has_effects && replay::level_6::was_passed_over(facts, &effect.action.row),
            is_test: facts.head.test,
            has_running_call: new.calls.has_running(&facts.head.steps[step]),
            has_later_actions: queue.last() != Some(&number),
            can_skip: ledger.can_skip(step, number)?,
            state: effect.state,
            missing_result: effect.missing_result,
        }));
        let (step_id, round) = (facts.process.steps[step].id.clone(), earlier::round(&ledger, step, None));
        let plan = ledger.plan;
        Ok(Some(Self { new, request, origin, rules, step_id, place, waivers, round, earlier, limits, intents, plan }))
    }

    /// `None` if the call is a proposal, which has no effect yet.
    pub(crate) fn of_call(
        change: &Change,
        rules: &'a ToolRules,
        request: Request<'a>,
        call: &ToolCall,
        in_try: Option<Try>,
    ) -> Result<Option<Self>, Fatal> {
        let (facts, step) = (Facts::of(change), request.step);
        let (ledger, calls) = (Ledger::of(facts)?, Calls::in_change(change, step)?);
        let step_id = facts.process.steps[step].id.clone();
        let step_has_actions =
            rules.executes_actions(&step_id) || calls.action().is_some() || !ledger.queue(step).is_empty();
        let only_reads = judge::only_reads(facts, rules, step, call)?;
        if rules.proposal(&step_id, &call.tool).is_some() && !step_has_actions && !only_reads {
            return Ok(None);
        }
        let rule = rules.rule(&step_id, &call.tool);
        let row = CallRow::new(change, step, rules, call, in_try, holder(change, step)?)?;
        let recorded = rule.map(|rule| RecordedRule { bound: rule.view(), ..RecordedRule::default() });
        let mut new = NewCall { calls, row, call: call.clone(), rule: recorded, is_approved: false, new_copy: None };
        let repeat = RepeatDecision::of(change, &new, in_try, rule.is_some_and(|rule| rule.calls == Some(1)))?;
        let mut earlier_outcome = String::new();
        match &repeat {
            _ if only_reads => {
                new.row.is_repeatable = true;
                new.row.details.kind = CallKind::Read;
                new.row.effect = new.calls.last_number() + 1;
            }
            RepeatDecision::Execute { identity, effect } => {
                (new.row.identity, new.row.effect) = (identity.clone(), *effect);
            }
            RepeatDecision::Repeat(number)
            | RepeatDecision::Unreconciled(number)
            | RepeatDecision::Ambiguous(number) => {
                earlier_outcome = repeats::what_became(change, &new.calls, *number)?;
            }
        }
        let origin = Origin::Direct(DirectCall {
            in_try,
            step_has_actions,
            only_reads,
            values: rule.map_or(Ok(Ok(Object::new())), |rule| tiers::approved_values(facts, &rule.approved))?,
            repeat,
            earlier_outcome,
            shown: rule.map_or(Ok(Vec::new()), |rule| ShownRule::all(change, &step_id, &call.tool, rule))?,
        });
        let place = Place::of(facts, step)?;
        let is_bound = rule.is_some_and(|rule| !rule.approved.values.is_empty());
        let earlier = if is_bound && place.level.has(replay::EFFECTS_OF_RUN) {
            Earlier::of(&ledger, rules, step, None)?
        } else {
            Earlier::default()
        };
        let (waivers, round) = (ledger.waivers(step)?, earlier::round(&ledger, step, rule));
        let (limits, intents) = (Vec::new(), intents(&ledger, rules, &request, &new, None)?);
        let plan = ledger.plan;
        Ok(Some(Self { new, request, origin, rules, step_id, place, waivers, round, earlier, limits, intents, plan }))
    }

    pub(crate) fn rule(&self) -> Option<&'a ToolRule> {
        self.rules.rule(&self.step_id, &self.new.call.tool)
    }
}

fn intents(
    ledger: &Ledger<'_>,
    rules: &ToolRules,
    request: &Request<'_>,
    new: &NewCall,
    effect: Option<&Effect>,
) -> Result<Option<Intents>, Fatal> {
    let rule = rules.rule(&ledger.facts.process.steps[request.step].id, &new.call.tool);
    let records_intents = request.clearance.records_intents && rule.is_some_and(|rule| rule.effect.announce);
    let is_bound = rule.is_some_and(|rule| !rule.approved.values.is_empty());
    records_intents.then(|| Intents::of(ledger, new, effect, is_bound, request.clearance)).transpose()
}

impl ShownRule {
    fn all(change: &Change, step: &str, tool: &str, present: &ToolRule) -> Result<Vec<Self>, Fatal> {
        let facts = Facts::of(change);
        let mut all = Vec::new();
        for (approval, shown) in tiers::of_approvals(facts, change.gates()?, step, &present.approved.approvals)? {
            let rule = match shown.rules.rule(step, tool).filter(|rule| rule.action().is_none()) {
                Some(rule) => Some((rule.clone(), tiers::approved_values(facts, &rule.approved)?)),
                None => None,
            };
            all.push(Self { approval, rule, limits_tools: shown.limits_tools });
        }
        Ok(all)
    }
}

impl<'a> CountedLimit<'a> {
    fn all(ledger: &Ledger<'_>, rules: &'a RunRules, waivers: &Waivers, new: &NewCall) -> Result<Vec<Self>, Fatal> {
        let NewCall { calls, row, call, .. } = new;
        let rule = ledger.rule(&rules.controls.tools, calls.position as StepIndex, &call.tool);
        let mut all = Vec::new();
        for bound in rule.into_iter().flat_map(BoundLimit::all) {
            let seen = waivers.acceptances(row.details.action.unwrap_or_default());
            let seen = seen.filter(|acceptance| acceptance.seen.digest == bound.digest());
            all.push(Self {
                bound,
                demands: bound.demands(ledger.facts, &Value::from(call.arguments.clone()), row.details.at)?,
                accepted: LimitAcceptances::of(ledger.facts, rules, &ledger.plan, seen)?,
                is_restricted: rules.access.readers.is_some(),
            });
        }
        Ok(all)
    }
}
