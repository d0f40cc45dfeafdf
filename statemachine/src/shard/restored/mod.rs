//! Keeps a restored run from writing on its old authority alone (`docs/contributors/adr/backup-and-recovery.md`).
//!
//! For example, a refund is approved at 12:00 and cancelled at 12:01, and the backup ends between the two. The restore ([`compare`])
//! notes a *doubt* for each step of the run that may still write. Such a step goes to people instead of an agent. An owner finds the
//! run in the [`table`], and cancels it again or confirms it. A confirmation ends the doubts.
//!
//! If the backup knows that a step has acted, its doubt *needs a check*. No confirmation ends it: a person answers that step's work item.
//! The calls that [`intent_records`] finds are asked about first. If they happened, and the step has no other action, it goes on.

pub mod compare;
mod doubt;
mod history;
pub mod intent_records;
pub(crate) mod lost;
pub(crate) mod table;

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use quorate_proto::call_state::CallState;
use quorate_proto::question::{Answer, QuestionKind};
use quorate_proto::{Refusal, RunId, codec};
use serde::{Deserialize, Serialize};

pub use self::doubt::Doubt;
pub use self::table::count_waiting;
use super::effects::calls::Calls;
use super::effects::effect::EffectState;
use super::effects::foreign_intent;
use super::effects::plan::{ActionRow, Plan};
use super::questions::ask::ask;
use super::run::change::Change;
use super::run::event::Event;
use super::run::facts::Facts;
use super::run::head::{StepHead, StepState, position};
use super::storage::keys::Key;
use super::storage::read;
use super::{refuse, tools};
use crate::replay;
use crate::replay::questions::subjects;
use crate::store::{Fatal, Read, Store};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubts {
    /// The doubt about each step, by step id.
    pub steps: BTreeMap<String, Doubt>,
    /// The outbound webhooks that do not report the end of the run.
    pub skipped_webhooks: BTreeSet<String>,
}

impl Doubts {
    /// Returns whether the doubt says something new.
    fn add(&mut self, step: &str, doubt: &Doubt) -> bool {
        let known = self.steps.get(step);
        let both = known.map_or_else(|| doubt.clone(), |known| known.and(doubt));
        let is_new = known != Some(&both);
        self.steps.insert(step.to_owned(), both);
        is_new
    }

    fn add_all(&mut self, other: &Self) {
        for (step, doubt) in &other.steps {
            self.add(step, doubt);
        }
    }

    /// What the backup knows of the run, each fact once.
    fn facts(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        self.steps.values().flat_map(Doubt::facts).filter(|fact| seen.insert(*fact)).map(str::to_owned).collect()
    }
}

pub(super) fn doubts(store: &dyn Read, run: RunId) -> Result<Doubts, Fatal> {
    Ok(read::row(store, &Key::Doubts { run })?.unwrap_or_default())
}

fn is_with_agents(step: &StepHead) -> bool {
    matches!(step.state, Some(StepState::Ready | StepState::Claimed))
}

/// The steps that a confirmation lets write. A run without any has its first step here, so that the caller's rights are still checked.
pub(super) fn confirmed_steps(change: &Change, doubts: &Doubts) -> Vec<StepIndex> {
    let confirmable = doubts.steps.iter().filter(|(_, doubt)| !doubt.needs_check());
    let steps: Vec<_> = confirmable.filter_map(|(id, _)| change.process().step_index(id)).collect();
    if steps.is_empty() { vec![0] } else { steps }
}

/// Whether a return of this step would let it write, which only an owner may allow.
pub(super) fn waits_for_owner(change: &Change, step: StepIndex) -> Result<bool, Fatal> {
    let doubts = doubts(change.store, change.head.run)?;
    let is_shown = doubts.steps.get(&change.process().steps[step].id).is_some_and(|doubt| doubt.is_shown);
    Ok(is_shown && replay::CONFIRMATIONS.applies(change.store)?)
}

/// `needs_check` has that property of each doubt of a run.
pub fn check_confirmable(needs_check: impl IntoIterator<Item = bool>) -> Result<(), Refusal> {
    match needs_check.into_iter().min() {
        Some(false) => Ok(()),
        Some(true) => Err(refuse::conflict(
            "needs_check",
            "The backup knows of a call, a receipt or an end of this run, so a confirmation is not enough. A person gets the step \
             when the run reaches it, and completes it or gives it back.",
        )),
        None => Err(refuse::conflict("not_waiting", "This run does not wait for a confirmation.")),
    }
}

/// Ends each change of a run: gives the steps in doubt to people before an agent can claim them.
pub(super) fn escalate_doubts(change: &mut Change, is_new: bool) -> Result<(), Fatal> {
    let key = Key::Doubts { run: change.head.run };
    let found = if is_new { lost::take(change)? } else { read::row::<Doubts>(change.store, &key)? };
    let Some(mut doubts) = found else { return Ok(()) };
    let mut has_answer = false;
    for (id, mut doubt) in std::mem::take(&mut doubts.steps) {
        let Some(index) = change.process().step_index(&id) else { continue };
        let step = position(index)?;
        if is_answered(change, step, &doubt)? {
            has_answer = true;
            continue;
        }
        if is_with_agents(&change.head.steps[index]) {
            if replay::QUESTIONS.applies(change.store)? {
                ask_about(change, index, &doubt)?;
            } else {
                subjects::escalate(change, index, doubt.note.clone())?;
            }
            doubt.is_shown = true;
        }
        doubts.steps.insert(id, doubt);
    }
    if has_answer && doubts.steps.is_empty() {
        lost::forget(change)?;
    }
    if change.head.ended.is_none() && doubts != Doubts::default() {
        change.rows.put(&key, codec::encode(&doubts));
    } else if !is_new {
        change.rows.delete(&key);
    }
    Ok(())
}

fn ask_about(change: &mut Change, step: StepIndex, doubt: &Doubt) -> Result<(), Fatal> {
    match foreign_intent::open_question(&Calls::in_change(change, step)?) {
        Some(question) => ask(change, step, question),
        None if is_reconciled(change, step)? => Ok(()),
        None => ask(change, step, doubt.question()),
    }
}

/// Whether a person has said that a call of the step happened, and the step has nothing left to write. Its doubt stays, since a rework
/// can give it new actions.
fn is_reconciled(change: &Change, step: StepIndex) -> Result<bool, Fatal> {
    let calls = Calls::in_change(change, step)?;
    if calls.rows.iter().all(|row| row.state() != CallState::Happened) || !replay::QUESTIONS.applies(change.store)? {
        return Ok(false);
    }
    let facts = Facts::of(change);
    let queue = Plan::of(facts)?.queue(facts, step);
    for number in &queue {
        // The state of an action lacks the answer of the present change.
        let is_done = calls.of_action(Some(*number)).any(|(_, row)| row.state().is_done());
        if !is_done
            && !ActionRow::of(facts, *number)?.is_skipped
            && !EffectState::of_number(facts, *number)?.is_finished()
        {
            return Ok(false);
        }
    }
    let rules = tools::rules(change.store, &change.head.org, &change.head.process)?;
    Ok(!queue.is_empty() && !rules.receipts.contains_key(&facts.process.steps[step].id))
}

fn is_answered(change: &Change, step: u32, doubt: &Doubt) -> Result<bool, Fatal> {
    let events = || change.journal.pending.iter().flat_map(|(_, row)| &row.events);
    let has_answer = |wanted: Answer| {
        events().any(|event| {
            let Event::Answered { step: of, answer, .. } = event else { return false };
            let is_about_restore =
                matches!(answer.0.question[..], [QuestionKind::RestoredRun | QuestionKind::RestoredStep]);
            *of == step && is_about_restore && answer.0.answer == wanted
        })
    };
    let (is_returned, is_completed) = if replay::QUESTIONS.applies(change.store)? {
        (has_answer(Answer::Return), has_answer(Answer::Complete))
    } else {
        (
            events().any(|event| matches!(event, Event::Returned { step: of, .. } if *of == step)),
            events().any(|event| matches!(event, Event::Completed { step: of, .. } if *of == step)),
        )
    };
    if doubt.needs_check() || !replay::CONFIRMATIONS.applies(change.store)? {
        return Ok(doubt.is_shown && (is_returned || is_completed));
    }
    // Others than owners complete steps, and a rework can lead there again.
    Ok((doubt.is_shown && is_returned) || events().any(|event| matches!(event, Event::Confirmed { .. })))
}

/// Does nothing if the run has ended.
pub(super) fn skip_end(store: &mut dyn Store, run: RunId, webhook: &str) -> Result<(), Fatal> {
    if read::any_head(store, run)?.is_some_and(|head| head.ended.is_none()) {
        let mut doubts = doubts(store, run)?;
        doubts.skipped_webhooks.insert(webhook.to_owned());
        store.put(Key::Doubts { run }.encode(), codec::encode(&doubts));
    }
    Ok(())
}
