//! An owner confirms a run after a restore (`docs/contributors/adr/backup-and-recovery.md`).

use agentprocess::StepIndex;
use quorate_proto::RunId;
use quorate_proto::question::{Answer, Question};

use super::return_step::{self, Calling};
use super::{CommandResult, WriteCall};
use crate::shard::questions::ask;
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::restored::{self, Doubt};
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

const CONFIRMED: &str = "An owner has confirmed this run after a restore.";

/// The event ends the doubts that need no check. Their steps go back to the agents.
pub(super) fn execute(call: &WriteCall, run: RunId, note: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let doubts = restored::doubts(call.store, run)?;
    let rules = call.rules(&change.head.process)?;
    let steps = restored::confirmed_steps(&change, &doubts);
    let pending: Vec<_> = steps.into_iter().map(PendingQuestion::of_restored_step).collect();
    let respondents = pending.iter().map(|pending| Respondent::new(&change, rules, pending, call.caller()));
    let respondents = respondents.collect::<Result<Vec<_>, _>>()?;
    let permits = respondents.iter().map(|respondent| respondent.permit(Answer::Confirm));
    let permits = permits.collect::<Result<Vec<_>, _>>()?;
    restored::check_confirmable(doubts.steps.values().map(Doubt::needs_check))?;

    change.emit(Event::Confirmed { note: note.to_owned() })?;
    for permit in &permits {
        permit.record(&mut change, note)?;
    }
    let permit = *permits.first().ok_or_else(|| Fatal("a confirmation without a step".to_owned()))?;
    for step in 0..change.head.steps.len() {
        if matches!(ask::open(Facts::of(&change), step)?, Some(Question::Restored { needs_check: false, .. })) {
            let note = earlier_note(&change, step)?.unwrap_or_else(|| CONFIRMED.to_owned());
            return_step::execute(&mut change, permit, step, &call.caller().id, note, Calling::Continued)?;
        }
    }
    call.catch_up_and_finish(change)
}

/// The agent keeps the note of an earlier return.
fn earlier_note(change: &Change, step: StepIndex) -> Result<Option<String>, Fatal> {
    let note = |event: &Event, _| if let Event::Returned { note, .. } = event { Some(note.clone()) } else { None };
    change.head.steps[step].handoff.returned.map(|place| change.journal.find(place, note)).transpose()
}
