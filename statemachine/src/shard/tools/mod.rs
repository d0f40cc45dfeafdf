//! The journal of tool calls (TOOL-JOURNAL, `docs/contributors/adr/tool-calls.md`).
//!
//! An agent records a call that may write before it makes the call, and the outcome afterwards. Both are events of the run. Each step
//! with such calls also has one row that lists them, so that a count reads no journal.
//!
//! For example, a worker records a refund, pays, and is killed. Its lease ends while the call has no outcome, so a person gets the
//! step. The person returns it. The next worker asks to record the refund again, and is refused: the first call still counts.

pub(crate) mod check;
pub mod conceal;
pub mod view;

use std::collections::BTreeMap;

use agentprocess::StepIndex;
use quorate_proto::bindings::RunRules;
use quorate_proto::tools::{CallOutcome, ToolRules};
use quorate_proto::{FeatureLevels, RunId, codec};
use serde::{Deserialize, Serialize};

use super::read;
use super::refuse::{self, CommandError};
use super::run::advance::position;
use super::run::change::{Change, SERVER};
use super::run::event::Event;
use super::run::head::{Pointer, StepHead, StepState};
use super::storage::keys::{Key, Tag};
use crate::key_bytes::range;
use crate::store::{Fatal, Read, Store};

/// A call that may write. Its events are the first ones in the journal rows with these revisions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallRow {
    pub(crate) tool: String,
    /// The same for two calls that have the same effect.
    pub(crate) identity: String,
    /// Tells the idempotency keys of such calls apart.
    pub(crate) effect: u32,
    /// Identity id of the agent.
    pub(crate) by: String,
    pub(crate) begun: u64,
    pub(crate) ended: Option<(CallOutcome, u64)>,
    pub(crate) freed: Option<u64>,
    pub(crate) round: Round,
    /// False once its claim has ended and the round goes on.
    pub(crate) is_of_claim: bool,
    pub(crate) is_repeatable: bool,
    pub(crate) is_secret: bool,
}

/// The same for all claims of a step until it completes, or until a person returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Round {
    completions: u64,
    returned: Option<Pointer>,
}

impl Round {
    pub(crate) fn of(step: &StepHead) -> Self {
        Self { completions: step.history.iter().chain(&step.current).count() as u64, returned: step.handoff.returned }
    }
}

impl CallRow {
    /// The idempotency key.
    pub(crate) fn key(&self) -> String {
        format!("{}-{}", self.identity, self.effect)
    }

    pub(crate) fn outcome(&self) -> CallOutcome {
        self.ended.map_or(CallOutcome::Unknown, |(outcome, _)| outcome)
    }

    pub(crate) fn is_of_present_claim(&self, step: &StepHead) -> bool {
        self.is_of_claim && self.round == Round::of(step)
    }

    /// Whether the claim must not go on, or be followed by another, before a person has seen this call.
    pub(crate) fn needs_person(&self, step: &StepHead) -> bool {
        self.is_of_present_claim(step) && self.outcome() == CallOutcome::Unknown && !self.is_repeatable
    }
}

/// The writing calls of one step, in all its attempts.
pub(crate) struct Calls {
    key: Key,
    pub(crate) rows: Vec<CallRow>,
}

impl Calls {
    pub(crate) fn of_step(store: &dyn Read, run: RunId, position: u32) -> Result<Self, Fatal> {
        let key = Key::ToolCalls { run, position };
        Ok(Self { rows: read::row(store, &key)?.unwrap_or_default(), key })
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut CallRow> {
        self.rows.get_mut((number as usize).checked_sub(1)?)
    }

    pub(crate) fn store(&self, change: &mut Change) {
        if cfg!(debug_assertions) {
            self.assert_consistent(change.head.revision);
        }
        change.rows.put(&self.key, codec::encode(&self.rows));
    }

    fn assert_consistent(&self, revision: u64) {
        assert!(self.rows.is_sorted_by(|one, next| one.begun < next.begun), "calls are out of order");
        let mut previous = BTreeMap::new();
        for row in &self.rows {
            assert!(row.begun <= revision, "a call has no event: {row:?}");
            for later in row.ended.map(|(_, ended)| ended).into_iter().chain(row.freed) {
                assert!(row.begun < later && later <= revision, "the events of a call are out of order: {row:?}");
            }
            let effects = match previous.insert(&row.identity, row) {
                None => 1..=1,
                Some(old) => old.effect..=old.effect + u32::from(old.outcome() != CallOutcome::Unknown),
            };
            assert!(effects.contains(&row.effect), "a call has a wrong idempotency key: {row:?}");
        }
    }

    /// A repeat gets the key of the first call, also if a restore has lost that call. The key changes only if a second effect is
    /// intended: the same claim has seen the first call succeed, or a person has freed a call that has ended.
    pub(crate) fn next_effect(&self, identity: &str, step: &StepHead) -> u32 {
        let is_settled = |old: &CallRow| match old.outcome() {
            CallOutcome::Done => old.freed.is_some() || old.is_of_present_claim(step),
            CallOutcome::Failed => old.freed.is_some(),
            CallOutcome::Unknown => false,
        };
        let last = self.rows.iter().rfind(|old| old.identity == identity);
        last.map_or(1, |last| last.effect + u32::from(is_settled(last)))
    }

    fn first_unknown(&self, step: &StepHead) -> Option<(u32, String)> {
        (1..).zip(&self.rows).find(|(_, row)| row.needs_person(step)).map(|(number, row)| (number, row.tool.clone()))
    }
}

/// For a step that is ready again because its claim has ended. Returns whether it goes to people instead.
pub(crate) fn after_claim(change: &mut Change, step: StepIndex) -> Result<bool, Fatal> {
    debug_assert_eq!(change.head.steps[step].state, Some(StepState::Ready), "the claim has not ended");
    let mut calls = Calls::of_step(change.store, change.head.run, position(step)?)?;
    if calls.rows.iter().all(|row| !row.is_of_claim) {
        return Ok(false);
    }
    let unknown = calls.first_unknown(&change.head.steps[step]);
    for row in &mut calls.rows {
        row.is_of_claim = false;
    }
    calls.store(change);
    let Some((number, tool)) = unknown else { return Ok(false) };
    escalate(change, step, number, &tool).map(|()| true)
}

/// For a step whose gate has opened again. The block has dropped its escalation and its [`Round`], so agents would repeat the calls that
/// it has made since its last completion. If there are any, a person gets the step.
pub(crate) fn after_block(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    if read::feature_level(change.store)? < FeatureLevels::REOPENED_CALLS {
        return Ok(());
    }
    let calls = Calls::of_step(change.store, change.head.run, position(step)?)?;
    let completions = Round::of(&change.head.steps[step]).completions;
    if calls.rows.iter().all(|row| row.round.completions != completions) {
        return Ok(());
    }
    let note = "This step had called tools before a gate blocked it.\nCheck in those systems whether its calls took effect. If they \
                did, complete this step. If not, give it back to the agents.";
    give_to_people(change, step, note.to_owned())
}

pub(crate) fn escalate(change: &mut Change, step: StepIndex, number: u32, tool: &str) -> Result<(), Fatal> {
    let note = format!(
        "The outcome of a call of {tool} is unknown.\nCheck in that system whether call {number} took effect. If it did, complete \
         this step. If not, give it back to the agents. Where the bindings limit the calls, an owner must free this one first: \
         `quorate runs free-call {} {} {number} --reason TEXT`",
        change.head.run,
        change.process().steps[step].id
    );
    give_to_people(change, step, note)
}

fn give_to_people(change: &mut Change, step: StepIndex, note: String) -> Result<(), Fatal> {
    let group = change.version()?.escalations;
    change.emit(Event::Escalated { step: position(step)?, by: SERVER.to_owned(), note, group })
}

/// Refuses submitted work while a call has no outcome.
pub(crate) fn check_outcomes_are_known(change: &Change, step: StepIndex) -> Result<(), CommandError> {
    let calls = Calls::of_step(change.store, change.head.run, position(step)?)?;
    let Some((number, tool)) = calls.first_unknown(&change.head.steps[step]) else { return Ok(()) };
    let message = format!("Call {number}, of {tool}, has no outcome. Record it with quorate_end_call, or escalate.");
    Err(refuse::conflict("call_running", &message).into())
}

/// They have a row of their own, so that a claim reads no other rules.
pub(crate) fn rules(store: &dyn Read, org: &str, process: &str) -> Result<ToolRules, Fatal> {
    Ok(read::row(store, &Key::ToolRules { org: org.to_owned(), process: process.to_owned() })?.unwrap_or_default())
}

/// The process and the id of each step whose tools may write.
pub(crate) fn writing_steps(store: &dyn Read, org: &str) -> Result<Vec<(String, String)>, Fatal> {
    let mut found = Vec::new();
    for (key, row) in store.scan(range(Tag::ToolRules.prefix().text(org), None), false, usize::MAX)? {
        let Some(Key::ToolRules { process, .. }) = Key::decode(&key) else { continue };
        let rules: ToolRules = codec::decode(&row)?;
        let steps = rules.steps.keys().chain(rules.receipts.keys()).filter(|step| rules.may_write(step));
        found.extend(steps.map(|step| (process.clone(), step.clone())));
    }
    Ok(found)
}

/// Follows the same function of the readers, which also keeps the row `Limited`.
pub(super) fn rules_changed(store: &mut dyn Store, org: &str, process: &str, old: &RunRules, new: &RunRules) {
    if old.controls.tools.is_empty() && new.controls.tools.is_empty() {
        return;
    }
    let mut set = |key: Key, value: Option<Vec<u8>>| match value {
        Some(value) => store.put(key.encode(), value),
        None => store.delete(key.encode()),
    };
    let (tools, access) = (&new.controls.tools, &new.access);
    let is_limited = !tools.steps.is_empty() || access.readers.is_some() || !access.agents.is_empty();
    let [org, process] = [org, process].map(str::to_owned);
    set(
        Key::ToolRules { org: org.clone(), process: process.clone() },
        (!tools.is_empty()).then(|| codec::encode(tools)),
    );
    set(Key::Limited { org, process }, is_limited.then(|| codec::encode(access)));
}

/// For a run that is deleted.
pub(crate) fn forget_run(store: &mut dyn Store, run: RunId) -> Result<(), Fatal> {
    for (key, _) in store.scan(range(Tag::ToolCalls.prefix().run(run), None), false, usize::MAX)? {
        store.delete(key);
    }
    Ok(())
}
