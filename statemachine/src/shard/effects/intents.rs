//! Names the intent records of a call, and reads those of other clusters.
//!
//! A call has an object of its own, which only one cluster can create. An action is also listed under its run. For example, a cluster
//! pays an invoice, and is lost before its backup has the proposal. After the restore, the agent words the purpose differently, so the
//! call's own object does not exist. But no action of the run explains the listed call, so it is an [earlier effect](super::earlier).
//! A direct call with bound values is listed, too.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Value, canonical};
use agentprocess::time::Timestamp;
use agentprocess::{StepIndex, hex};
use quorate_proto::actions::ActionRule;
use quorate_proto::limits::{Clearance, CounterId, IntentRecord, Obstacle};
use quorate_proto::question::EarlierEffect;

use super::calls::Calls;
use super::demand::{BoundLimit, anchor, short_hash};
use super::effect::Effect;
use super::ledger::Ledger;
use super::new_call::NewCall;
use super::plan::ActionRow;
use super::waivers::Waivers;
use super::{earlier, lineage};
use crate::replay;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// Ends the listed name of a call that an approver has corrected. It is no digit of a name.
const CORRECTED: &str = "x";

pub(super) struct Intents {
    /// The name of the call's own object.
    pub(super) own: String,
    pub(super) listings: Vec<IntentRecord>,
    /// The calls that other clusters have listed, and that equal no action of the run.
    pub(super) unexplained: Vec<EarlierEffect>,
}

/// The objects that the next try of a call would create.
#[derive(Clone, Debug)]
pub struct CallObjects {
    pub own: IntentRecord,
    /// The intent records for the call's values of `once_for`.
    pub values: Vec<IntentRecord>,
}

impl Intents {
    /// A direct call has no `effect`. `is_bound` says whether its rule binds values.
    pub(super) fn of(
        ledger: &Ledger<'_>,
        new: &NewCall,
        effect: Option<&Effect>,
        is_bound: bool,
        clearance: &Clearance,
    ) -> Result<Self, Fatal> {
        let facts = ledger.facts;
        let mut intents = Self { own: own_name(facts, new, effect)?, listings: Vec::new(), unexplained: Vec::new() };
        if effect.is_none() && !(is_bound && replay::EFFECTS_OF_RUN.applies(facts.store())?) {
            return Ok(intents);
        }
        let start = start_request(facts)?.filter(|request| !request.is_empty());
        let start = start.unwrap_or_else(|| facts.head.run.to_string());
        let folder = |parts: &[&str]| {
            let all = [&*facts.head.process, &*start].into_iter().chain(parts.iter().copied());
            object_name(&facts.head.org, &canonical(&all.map(Value::from).collect::<Vec<_>>().into()))
        };
        // A cluster of feature level 7 has listed its calls only there.
        if let Some(effect) = effect
            && replay::STEP_INTENTS.applies(facts.store())?
        {
            let of_step = folder(&[&facts.process.steps[effect.step()].id, &new.call.tool]);
            intents.listings.push(IntentRecord::in_step(&of_step, &intents.own));
        }
        if replay::EFFECTS_OF_RUN.applies(facts.store())? {
            let is_corrected = effect.map_or(Ok(false), |effect| lineage::is_corrected(facts, effect.action.number))?;
            let mark = if is_corrected { CORRECTED } else { "" };
            intents.listings.push(IntentRecord::in_step(&folder(&[]), &format!("{}{mark}", intents.own)));
        }
        let mut foreign = listed_calls(clearance);
        foreign.remove(intents.own.as_str());
        if !foreign.is_empty() {
            let known = known_calls(ledger, new.calls.position as StepIndex)?;
            foreign.retain(|name, (_, is_corrected)| match known.get(*name) {
                Some(KnownAs::Proposal) => *is_corrected,
                Some(KnownAs::Effect) => false,
                None => true,
            });
        }
        let as_effect = |(at, is_corrected)| EarlierEffect::OtherCluster { at, is_corrected };
        intents.unexplained = foreign.into_values().map(as_effect).collect();
        Ok(intents)
    }
}

impl CallObjects {
    /// Ignores `announce` and `unless_approved`, since another cluster can have had other rules and approvals.
    pub(crate) fn of(ledger: &Ledger<'_>, rule: &ActionRule, effect: &Effect, new: &NewCall) -> Result<Self, Fatal> {
        let (waivers, arguments) = (ledger.waivers(effect.step())?, Value::from(new.call.arguments.clone()));
        let mut values = Vec::new();
        for bound in BoundLimit::all(rule).filter(|bound| bound.limit.per.is_none()) {
            for demand in bound.demands(ledger.facts, &arguments, new.row.details.at)?.all {
                values.push(next_object(name_of_value(&demand.counter), &waivers));
            }
        }
        Ok(Self { own: next_object(own_name(ledger.facts, new, Some(effect))?, &waivers), values })
    }
}

pub(super) fn next_object(name: String, waivers: &Waivers) -> IntentRecord {
    IntentRecord { number: waivers.last_intent_record(&name).map_or(0, |(accepted, _)| accepted + 1), name }
}

/// The name of the object for a value of `once_for`.
pub(super) fn name_of_value(counter: &CounterId) -> String {
    object_name(&counter.org, &anchor(counter))
}

fn object_name(org: &str, identity: &str) -> String {
    hex(&short_hash(&format!("{org} {identity}")))
}

/// A direct call can have arguments that are hashed with the run's id, so it is known only by its key.
fn own_name(facts: Facts<'_>, new: &NewCall, effect: Option<&Effect>) -> Result<String, Fatal> {
    match start_request(facts)?.zip(effect) {
        Some((start, effect)) => name_of_action(facts, &start, effect),
        None => Ok(object_name(&facts.head.org, &new.row.key())),
    }
}

/// A lost run that starts again has a new id, and so new idempotency keys. It keeps the request id of its start.
fn start_request(facts: Facts<'_>) -> Result<Option<String>, Fatal> {
    facts.journal.with_row(1, |row| row.write.as_ref().map(|write| write.request.clone()))
}

/// What an action has in common with itself in another cluster.
fn name_of_action(facts: Facts<'_>, start: &str, effect: &Effect) -> Result<String, Fatal> {
    let (mut arguments, mut copy) = (Value::from(effect.call.arguments.clone()), effect.copy);
    if !replay::EFFECTS_OF_RUN.applies(facts.store())? {
        copy = replay::level_7::undo_corrections(facts, effect.action.number, &mut arguments)?.unwrap_or(copy);
    }
    let step = &facts.process.steps[effect.step()].id;
    let names = [&*facts.head.process, start, step, &effect.call.tool, &copy.to_string()].map(Value::from);
    Ok(object_name(&facts.head.org, &canonical(&names.into_iter().chain([arguments]).collect::<Vec<_>>().into())))
}

/// The time of each call that other clusters have listed, and whether it was corrected. The key is the name of its own object.
fn listed_calls(clearance: &Clearance) -> BTreeMap<&str, (Option<Timestamp>, bool)> {
    let mut calls = BTreeMap::<_, (Option<Timestamp>, bool)>::new();
    for obstacle in &clearance.obstacles {
        if let Obstacle::ForeignIntent(found, at) = obstacle
            && let Some((_, name)) = found.step_and_call()
        {
            let (known_at, is_corrected) = calls.entry(name.trim_end_matches(CORRECTED)).or_default();
            *known_at = known_at.or(*at);
            *is_corrected |= name.ends_with(CORRECTED);
        }
    }
    calls
}

enum KnownAs {
    /// It does not explain a corrected call. The agent can mean that call with another proposal, in its own words.
    Proposal,
    /// The run has the call itself, or the correction.
    Effect,
}

/// The names of the calls that the run has begun, and of the actions that will look for their own object before their call.
fn known_calls(ledger: &Ledger<'_>, step: StepIndex) -> Result<BTreeMap<String, KnownAs>, Fatal> {
    let facts = ledger.facts;
    let mut names = BTreeMap::new();
    let Some(start) = start_request(facts)? else { return Ok(names) };
    let mut listed = BTreeSet::from_iter(ledger.queue(step));
    if replay::EFFECTS_OF_RUN.applies(facts.store())? {
        listed = earlier::explained_actions(ledger);
        for other in 0..facts.process.steps.len() {
            let calls = Calls::with_written(facts, position(other)?)?;
            names.extend(
                calls.of_action(None).map(|(_, row)| (object_name(&facts.head.org, &row.key()), KnownAs::Effect)),
            );
        }
    }
    for number in 1..=ledger.plan.last {
        let has_call = ActionRow::of(facts, number)?.call.is_some();
        if listed.contains(&number) || has_call {
            let effect = Effect::of(facts, number)?;
            if effect.missing_result.is_none() {
                let known = names.entry(name_of_action(facts, &start, &effect)?).or_insert(KnownAs::Proposal);
                if has_call || lineage::is_corrected(facts, number)? {
                    *known = KnownAs::Effect;
                }
            }
        }
    }
    Ok(names)
}
