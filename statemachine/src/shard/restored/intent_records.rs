//! Finds the actions of open runs that have an intent record of another cluster, and records them as [calls of unknown
//! outcome](crate::shard::effects::foreign_intent).
//!
//! A restore asks which objects are [`wanted`], looks them up in the stores, and lets the shard [`record`] those that exist.

use std::collections::BTreeMap;

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::call_state::CallState;
use quorate_proto::limits::IntentRecord;
use quorate_proto::question::Question;
use quorate_proto::{RunId, codec};

use super::is_with_agents;
use crate::shard::effects::effect::{CountedCall, Effect, EffectState};
use crate::shard::effects::foreign_intent::ForeignCall;
pub use crate::shard::effects::foreign_intent::ForeignObject;
pub use crate::shard::effects::intents::CallObjects;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::new_call::NewCall;
use crate::shard::effects::plan::Plan;
use crate::shard::finish::finish;
use crate::shard::questions::ask::{self, ask};
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::facts::Facts;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::shard::{Definitions, rules};
use crate::store::{Fatal, Read, Store};

/// What the stores have for the actions of one run, by the name of the object.
pub type FoundObjects = BTreeMap<String, ForeignObject>;

/// An action that is fixed and not finished. It may still lack its approval.
struct OpenAction {
    step: StepIndex,
    state: EffectState,
    new: NewCall,
    /// The objects of the call's intent record. `None` if its arguments need a result that the run lacks.
    objects: Option<CallObjects>,
}

impl OpenAction {
    fn of(change: &Change, number: u32) -> Result<Option<Self>, Fatal> {
        let facts = Facts::of(change);
        let (ledger, mut effect) = (Ledger::of(facts)?, Effect::of(facts, number)?);
        let (step, is_resolved) = (effect.step(), effect.missing_result.is_none());
        let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
        let rule = ledger.rule(&rules, step, &effect.call.tool);
        let Some(rule) = rule.filter(|_| !effect.state.is_finished()) else { return Ok(None) };
        if !is_resolved {
            effect.call.clone_from(&effect.action.call);
        }
        let new = NewCall::of_effect(change, &ledger, &rules, &effect, SERVER)?;
        let objects = is_resolved.then(|| CallObjects::of(&ledger, rule, &effect, &new)).transpose()?;
        Ok(Some(Self { step, state: effect.state, new, objects }))
    }
}

fn fixed_actions(change: &Change) -> Result<Vec<u32>, Fatal> {
    let facts = Facts::of(change);
    Ok(Plan::of(facts)?.fixed_for(facts, |_| true))
}

/// The objects of each action that an open run can still make.
pub fn wanted(store: &dyn Read) -> Result<Vec<(RunId, CallObjects)>, Fatal> {
    let definitions = Definitions::default();
    let mut wanted = Vec::new();
    Plan::for_each_run(store, |run| {
        let Some(head) = read::any_head(store, run)?.filter(|head| head.ended.is_none() && !head.test) else {
            return Ok(());
        };
        let change = Change::open(store, &definitions, head, read::clock(store)?)?;
        for number in fixed_actions(&change)? {
            wanted.extend(OpenAction::of(&change, number)?.and_then(|action| Some((run, action.objects?))));
        }
        Ok(())
    })?;
    Ok(wanted)
}

/// Records the calls whose intent records were found for the runs of one shard. `now` is the time of the restore.
pub fn record(store: &mut dyn Store, runs: &BTreeMap<RunId, FoundObjects>, now: Timestamp) -> Result<(), Fatal> {
    // The clock of an idle shard can be days behind. An export of the audit log for the lost time must have these calls.
    if let Some(last) = runs.values().flat_map(FoundObjects::values).filter_map(|object| object.at).max() {
        let clock = read::clock(store)?.max(last.min(now));
        store.put(Key::Clock.encode(), codec::encode(&clock));
    }
    let definitions = Definitions::default();
    runs.iter().try_for_each(|(run, found)| record_run(store, &definitions, *run, found))
}

fn open<'a>(store: &'a dyn Read, definitions: &Definitions, run: RunId) -> Result<Change<'a>, Fatal> {
    let head = read::any_head(store, run)?.ok_or_else(|| Fatal(format!("the shard has lost run {run}")))?;
    Change::open(store, definitions, head, read::clock(store)?)
}

/// Each call gets a journal row of its own.
fn record_run(store: &mut dyn Store, definitions: &Definitions, run: RunId, found: &FoundObjects) -> Result<(), Fatal> {
    let find = |wanted: &IntentRecord| found.get(&wanted.name).cloned();
    let numbers = fixed_actions(&open(store, definitions, run)?)?;
    let mut previous_time = None;
    for number in numbers {
        let mut change = open(store, definitions, run)?;
        let Some(OpenAction { step, state, new, objects }) = OpenAction::of(&change, number)? else { continue };
        let foreign = match objects {
            Some(CallObjects { own, values }) => {
                find(&own).map(|own| ForeignCall::new(own, values.iter().filter_map(find)))
            }
            // Its name depends on a lost result. It may have followed the action before it, and no later try could notice that.
            None => previous_time.map(|at| ForeignCall { at, objects: Vec::new() }),
        };
        let Some(foreign) = foreign else { continue };
        // People may have left out the actions between two calls.
        previous_time = Some(foreign.at);
        let question = match state.call() {
            Some(CountedCall { number, row }) if !row.is_repeatable => {
                foreign.accept(&mut change)?;
                if row.state() != CallState::Unknown || !is_with_agents(&change.head.steps[step]) {
                    let rows = std::mem::take(&mut change.rows);
                    drop(change);
                    rows.apply(store);
                    continue;
                }
                Question::UnknownCall { call: *number, tool: row.tool.clone() }
            }
            Some(_) | None => foreign.record(&mut change, new)?,
        };
        if needs_question(&change, step)? {
            ask(&mut change, step, question)?;
        }
        finish(change, SERVER)?.apply(store);
    }
    Ok(())
}

/// Whether to ask about the call. Another question of the server, such as that of a limit, comes again if the call did not happen.
fn needs_question(change: &Change, step: StepIndex) -> Result<bool, Fatal> {
    let is_about_call = |question| matches!(question, Question::UnknownCall { .. } | Question::FailedAction { .. });
    let has_other = ask::open(Facts::of(change), step)?.is_some_and(|question| !is_about_call(question));
    Ok(has_other || is_with_agents(&change.head.steps[step]))
}
