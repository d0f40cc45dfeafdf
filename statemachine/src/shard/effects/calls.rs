//! The row that lists the writing calls of a step, so that a decision about a call reads no journal.
//!
//! No action depends on the calls of another one. So a step that makes actions keeps only the calls of its present action in that row,
//! and moves the earlier ones to rows of their own. Its thousandth call then costs as much as its first. Only
//! [calls of other clusters](super::foreign_intent) join those of other actions, since several of them can wait for a person at once.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::tools::{CallOutcome, ToolCall, ToolRules, Try};
use quorate_proto::{RunId, codec};
use quorate_views::Lenient;
use quorate_views::tool_rule::ToolRuleView;
use serde::{Deserialize, Serialize};

use super::identity::identity;
use crate::replay;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{Pointer, StepHead, position};
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read::for_each;
use crate::store::{Fatal, Read, Row};

/// Maximum number of calls in all attempts of a step, including those that no longer count.
pub(crate) const CALLS_MAX: usize = 1000;

/// An agent that names no tries has one for each claim, and gets what it got from 0.3.0 within it.
pub(crate) const WHOLE_CLAIM: Try = Try { number: 0, is_program: true };

/// A call that may write. Its events are the first ones in the journal rows with these revisions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallRow {
    pub(crate) tool: String,
    /// An id that is equal for two calls that differ at most in the free arguments beside bound ones.
    pub(crate) identity: String,
    /// Tells the idempotency keys of such calls apart.
    pub(crate) effect: u32,
    /// Identity id of the agent, or of the person who has executed it by hand. `server` for the call of another cluster.
    pub(crate) by: String,
    pub(crate) begun: u64,
    /// Read this and the next field through [`Self::state`].
    pub(crate) ended: Option<(CallOutcome, u64)>,
    /// When a person first let it no longer count.
    pub(crate) freed: Option<u64>,
    pub(crate) round: Round,
    /// False once its claim has ended and the round goes on.
    pub(crate) is_of_claim: bool,
    pub(crate) is_repeatable: bool,
    pub(crate) is_secret: bool,
    /// Stored behind all calls of the step.
    #[serde(skip)]
    pub(crate) details: CallDetails,
}

/// The details of a call, stored since feature level 5.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct CallDetails {
    /// A digest that is equal for two calls with the same arguments, whatever the bindings say.
    pub(crate) digest: String,
    pub(crate) at: Timestamp,
    pub(crate) kind: CallKind,
    /// Whether its agent names tries. The others cut a result without saying so.
    pub(crate) has_try: bool,
    /// The try of the present claim that has made the call, or has learned that it is done.
    pub(crate) seen_in: Option<u32>,
    /// The exit status of its program.
    pub(crate) status: Option<u8>,
    /// When a person said that it happened, or executed it by hand.
    pub(crate) confirmed: Option<u64>,
    /// A person has freed it, and then its agent has reported that it is done.
    pub(super) counts_again: bool,
    /// The names of the first of two people who want a second effect.
    pub(crate) asked_by: Vec<String>,
    /// Whether it has a row [`Key::UnreconciledCall`].
    pub(crate) is_unreconciled: bool,
    /// Whether a person has completed or returned its step below feature level 5. That was the answer to an unknown outcome then.
    pub(crate) was_decided: bool,
    /// The number of the action that it makes.
    pub(crate) action: Option<u32>,
    /// The gateway that makes it. Only that one knows the outcome, so its agent cannot report one past it.
    pub(crate) gateway: Option<String>,
}

/// What the bindings said about the tool when a call began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CallKind {
    #[default]
    WithoutRule,
    WithRule,
    /// `writes: false`. A script records such a call like any other.
    Read,
}

/// A round of work on a step. All its claims share it until the step completes, or until a person returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Round {
    pub(crate) completions: u64,
    returned: Option<Pointer>,
}

impl Round {
    pub(crate) fn of(step: &StepHead) -> Self {
        Self { completions: step.history.iter().chain(&step.current).count() as u64, returned: step.handoff.returned }
    }
}

/// The identity id of the agent that has claimed the step.
pub(crate) fn holder<'a>(change: &'a Change, step: StepIndex) -> Result<&'a str, Fatal> {
    let claim = change.head.steps[step].claim.as_ref();
    Ok(&claim.ok_or_else(|| Fatal("a tool call without a claim".to_owned()))?.holder)
}

impl CallRow {
    /// The row of a call with the key of a first effect.
    pub(crate) fn new(
        change: &Change,
        step: StepIndex,
        rules: &ToolRules,
        call: &ToolCall,
        in_try: Option<Try>,
        by: &str,
    ) -> Result<Self, Fatal> {
        let state = &change.head.steps[step];
        let rule = rules.rule(&change.process().steps[step].id, &call.tool);
        let place = (change.head.run, position(step)?);
        let kind = match rule {
            _ if rules.writes(&call.tool) == Some(false) => CallKind::Read,
            Some(_) => CallKind::WithRule,
            None => CallKind::WithoutRule,
        };
        Ok(Self {
            tool: call.tool.clone(),
            identity: identity(place, call, rule),
            effect: 1,
            by: by.to_owned(),
            begun: change.head.revision + 1,
            ended: None,
            freed: None,
            round: Round::of(state),
            is_of_claim: true,
            is_repeatable: rules.is_repeatable(rule, &call.tool),
            is_secret: rules.is_secret(&call.tool),
            details: CallDetails {
                digest: identity(place, call, None),
                at: change.at,
                kind,
                has_try: in_try.is_some(),
                seen_in: Some(in_try.unwrap_or(WHOLE_CLAIM).number),
                ..CallDetails::default()
            },
        })
    }

    /// The idempotency key.
    pub(crate) fn key(&self) -> String {
        format!("{}-{}", self.identity, self.effect)
    }

    /// Returns the parts of [`key`](Self::key), which compare as the key does.
    pub(crate) fn key_parts(&self) -> (&str, u32) {
        (&self.identity, self.effect)
    }

    pub(crate) fn is_of_present_claim(&self, step: &StepHead) -> bool {
        self.is_of_claim && self.round == Round::of(step)
    }

    pub(crate) fn is_running(&self, step: &StepHead) -> bool {
        self.ended.is_none() && self.is_of_present_claim(step) && step.claim.is_some()
    }

    /// Whether the claim must not go on, or be followed by another, before a person has seen this call.
    pub(crate) fn needs_person(&self, step: &StepHead) -> bool {
        self.is_of_present_claim(step) && self.outcome() == CallOutcome::Unknown && !self.is_repeatable
    }
}

/// The writing calls of one step in all its attempts, or those of one action.
pub(crate) struct Calls {
    pub(crate) run: RunId,
    pub(crate) position: u32,
    /// How many calls of the step come before these.
    pub(crate) offset: u32,
    /// Whether the step has gone on to another action. None of these calls is running or unreconciled then.
    pub(crate) is_past: bool,
    pub(crate) rows: Vec<CallRow>,
    /// False for a row that was stored below feature level 5.
    pub(crate) has_details: bool,
}

impl Calls {
    pub(crate) fn empty(run: RunId, position: u32, has_details: bool) -> Self {
        Self { run, position, offset: 0, is_past: false, rows: Vec::new(), has_details }
    }

    /// The latest calls of the step.
    pub(crate) fn of_step(store: &dyn Read, run: RunId, position: u32) -> Result<Self, Fatal> {
        Self::decode(run, position, store.get(Key::ToolCalls { run, position }.writer().as_bytes())?.as_deref())
    }

    /// The calls that include the one with this number, if it exists.
    pub(crate) fn of_call(store: &dyn Read, run: RunId, position: u32, number: u32) -> Result<Self, Fatal> {
        Self::of_step(store, run, position)?.or_past(store, number)
    }

    /// Like [`Self::of_call`], also for a call that the present change has recorded.
    pub(super) fn holding(facts: Facts<'_>, position: u32, number: u32) -> Result<Self, Fatal> {
        let calls = Self::of_call(facts.store(), facts.head.run, position, number)?;
        if calls.get(number).is_some() { Ok(calls) } else { Self::with_written(facts, position) }
    }

    /// The rows of calls in a batch, each in its last form.
    pub(crate) fn in_batch(writes: &WriteBatch) -> Result<Vec<Self>, Fatal> {
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        for (key, change) in writes.0.iter().rev() {
            if (Tag::ToolCalls.starts(key) || Tag::PastCalls.starts(key))
                && seen.insert(key)
                && let Some(Key::ToolCalls { run, position } | Key::PastCalls { run, position, .. }) = Key::decode(key)
            {
                found
                    .push(Self { is_past: Tag::PastCalls.starts(key), ..Self::decode(run, position, change.value())? });
            }
        }
        Ok(found)
    }

    /// Visits the run and the position of each step of the shard that has calls.
    pub(crate) fn for_each_step(
        store: &dyn Read,
        mut visit: impl FnMut(RunId, u32) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        for_each(store, Tag::ToolCalls.all(), |key, _| {
            let Some(Key::ToolCalls { run, position }) = Key::decode(key) else { return Ok(()) };
            visit(run, position)
        })
    }

    /// Returns these calls, or the past ones that include the one with this number.
    pub(crate) fn or_past(self, store: &dyn Read, number: u32) -> Result<Self, Fatal> {
        if number > self.offset {
            return Ok(self);
        }
        Ok(self.past(store, number, 1)?.pop().unwrap_or(self))
    }

    /// The calls of at most `limit` earlier actions that began with call `until` or before, the latest first.
    pub(crate) fn past(&self, store: &dyn Read, until: u32, limit: usize) -> Result<Vec<Self>, Fatal> {
        if self.offset == 0 {
            return Ok(Vec::new());
        }
        let key = |offset| Key::PastCalls { run: self.run, position: self.position, offset }.encode();
        let decode = |(_, row): Row| Ok(Self { is_past: true, ..Self::decode(self.run, self.position, Some(&row))? });
        store.scan(key(0)..key(until), true, limit)?.into_iter().map(decode).collect()
    }

    /// Stores these calls as past ones, and returns the empty list that follows them.
    pub(crate) fn close(mut self, change: &mut Change) -> Self {
        assert!(self.rows.iter().all(|row| !row.details.is_unreconciled), "an unsettled call would be forgotten");
        for row in &mut self.rows {
            row.is_of_claim = false;
        }
        self.is_past = true;
        self.store(change);
        Self { offset: self.last_number(), ..Self::empty(self.run, self.position, true) }
    }

    /// Returns a step's calls, including what the change has stored so far. They have their details exactly from feature level 5 on.
    pub(crate) fn in_change(change: &Change, step: StepIndex) -> Result<Self, Fatal> {
        let mut calls = Self::with_written(Facts::of(change), position(step)?)?;
        if !calls.has_details && replay::OUTCOMES.applies(change.store)? {
            calls.add_details(&change.journal, &change.head.steps[step])?;
        }
        Ok(calls)
    }

    pub(crate) fn with_written(facts: Facts<'_>, position: u32) -> Result<Self, Fatal> {
        let run = facts.head.run;
        match facts.written(&Key::ToolCalls { run, position }) {
            Some(bytes) => Self::decode(run, position, Some(bytes)),
            None => Self::of_step(facts.store(), run, position),
        }
    }

    pub(crate) fn decode(run: RunId, position: u32, bytes: Option<&[u8]>) -> Result<Self, Fatal> {
        let empty = Self::empty(run, position, false);
        let Some(bytes) = bytes else { return Ok(empty) };
        let Ok((mut rows, details, offset)) = codec::decode::<(Vec<CallRow>, Vec<CallDetails>, u32)>(bytes) else {
            return Ok(Self { rows: codec::decode(bytes)?, ..empty });
        };
        for (row, details) in rows.iter_mut().zip(details) {
            row.details = details;
        }
        Ok(Self { offset, rows, has_details: true, ..empty })
    }

    /// Finds the details of calls of 0.3.0 in the journal.
    pub(crate) fn add_details(&mut self, journal: &Journal, step: &StepHead) -> Result<(), Fatal> {
        for row in &mut self.rows {
            row.is_of_claim = row.is_of_present_claim(step);
            let is_completed = Round::of(step).completions > row.round.completions;
            let is_returned = step.handoff.returned.is_some_and(|returned| returned.revision > row.begun);
            row.details = journal.find(Pointer { revision: row.begun, index: 0 }, |event, at| {
                let Event::Tool { event, .. } = event else { return None };
                let ToolEvent::Begun { call, rule, .. } = &**event else { return None };
                let kind = match rule {
                    Some(rule) if ToolRuleView::read_lenient(rule).writes == Some(false) && row.is_repeatable => CallKind::Read,
                    Some(_) => CallKind::WithRule,
                    None if row.is_repeatable => CallKind::Read,
                    None => CallKind::WithoutRule,
                };
                Some(CallDetails {
                    digest: identity((self.run, self.position), call, None),
                    at,
                    kind,
                    was_decided: !row.is_repeatable && (is_completed || is_returned),
                    seen_in: row.is_of_claim.then_some(WHOLE_CLAIM.number),
                    counts_again: matches!((row.freed, row.ended), (Some(freed), Some((CallOutcome::Done, ended))) if freed < ended),
                    ..CallDetails::default()
                })
            })?;
        }
        self.has_details = true;
        Ok(())
    }

    pub(crate) fn get(&self, number: u32) -> Option<&CallRow> {
        self.rows.get(number.checked_sub(self.offset + 1)? as usize)
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut CallRow> {
        self.rows.get_mut(number.checked_sub(self.offset + 1)? as usize)
    }

    pub(crate) fn numbered(&self) -> impl Iterator<Item = (u32, &CallRow)> {
        (self.offset + 1..).zip(&self.rows)
    }

    pub(crate) fn last_number(&self) -> u32 {
        self.offset + u32::try_from(self.rows.len()).unwrap_or(0)
    }

    /// The action that the last of these calls makes.
    pub(crate) fn action(&self) -> Option<u32> {
        self.rows.last()?.details.action
    }

    pub(crate) fn of_action(&self, action: Option<u32>) -> impl Iterator<Item = (u32, &CallRow)> {
        self.numbered().filter(move |(_, row)| row.details.action == action)
    }

    pub(crate) fn key(&self) -> Key {
        let Self { run, position, offset, .. } = *self;
        if self.is_past { Key::PastCalls { run, position, offset } } else { Key::ToolCalls { run, position } }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        if !self.has_details {
            return codec::encode(&self.rows);
        }
        let details: Vec<_> = self.rows.iter().map(|row| &row.details).collect();
        codec::encode(&(&self.rows, details, self.offset))
    }

    pub(crate) fn store(&self, change: &mut Change) {
        if cfg!(debug_assertions) {
            self.assert_consistent(change.head.revision);
        }
        change.rows.put(&self.key(), self.encode());
    }

    fn assert_consistent(&self, revision: u64) {
        assert!(self.rows.is_sorted_by(|one, next| one.begun < next.begun), "calls are out of order");
        let is_shared = self.rows.iter().any(CallRow::is_foreign_intent);
        for row in &self.rows {
            assert!(row.begun <= revision, "a call has no event: {row:?}");
            let events =
                [row.ended.map(|(_, ended)| ended), row.freed, row.details.confirmed.filter(|at| *at != row.begun)];
            for later in events.into_iter().flatten() {
                assert!(row.begun < later && later <= revision, "the events of a call are out of order: {row:?}");
            }
            assert!(is_shared || row.details.action == self.action(), "the calls of two actions share a row");
            assert!(!self.has_details || !row.details.digest.is_empty(), "a call has no details: {row:?}");
        }
    }

    pub(crate) fn has_running(&self, step: &StepHead) -> bool {
        self.rows.iter().any(|row| row.is_running(step))
    }

    pub(crate) fn first_unknown(&self, step: &StepHead) -> Option<(u32, String)> {
        self.numbered().find(|(_, row)| row.needs_person(step)).map(|(number, row)| (number, row.tool.clone()))
    }
}
