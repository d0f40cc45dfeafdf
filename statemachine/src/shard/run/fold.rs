//! Applies events to the head of a run. Nothing else changes a head.

use std::borrow::Borrow;

use agentprocess::time::Timestamp;
use quorate_proto::RunId;

use super::data;
use super::event::{CheckEscalation, Delivery, Event, JournalRow, Record, Started};
use super::head::{
    Assigned, CheckHead, ClaimHead, Completion, Ended, EscalatedCheck, Handoff, Head, ItemHead, Pointer, RunningCheck,
    StepHead, StepState,
};
use crate::store::Fatal;

/// Applies one event to a run's head. `pointer` is the event's place in the journal, and `at` the time of its row.
///
/// Fails if the event does not fit the head.
#[expect(clippy::too_many_lines, reason = "it names each event")]
pub fn fold(head: &mut Head, pointer: Pointer, at: Timestamp, event: &Event) -> Result<(), Fatal> {
    head.revision = pointer.revision;
    // When the change becomes visible in the run view; `None` if the view does not show it (VIEW-UPDATED).
    let visible_at = match event {
        Event::Started(_) => return Err(Fatal(format!("run {} started twice", head.run))),
        Event::Reached { step, claimable, due, fires } => {
            reach(head, *step, at, *claimable, (*due, *fires)).map(|()| Some(at))?
        }
        Event::ItemOpened { step, assigned } => {
            open_item(head, *step, at, (assigned.clone(), None, None))?;
            Some(at)
        }
        Event::Claimed { step, holder, expires } => {
            claim(head, *step, holder, *expires)?;
            Some(at)
        }
        Event::Renewed { step, expires, progress } => {
            renew(head, *step, *expires, progress.as_ref().map(|_| pointer))?;
            None
        }
        Event::LeaseEnded { step } => Some(end_claim(head, *step, StepState::Ready)?),
        Event::Refused { step, .. } => {
            refuse_work(step_mut(head, *step)?, pointer, None);
            None
        }
        Event::EvaluationStarted { step, call, until } => {
            step_mut(head, *step)?.check.running = Some(RunningCheck { call: *call, until: *until });
            None
        }
        Event::EvaluationEnded { step, failed } => {
            let check = &mut step_mut(head, *step)?.check;
            check.running = None;
            check.unanswered += u32::from(*failed);
            None
        }
        Event::CheckFailed { step, .. } => {
            refuse_work(step_mut(head, *step)?, pointer, Some(pointer));
            None
        }
        Event::CheckEscalated(escalation) => {
            escalate_checked(head, pointer, at, escalation)?;
            Some(at)
        }
        Event::Escalated { step, group, .. } => {
            escalate(head, *step, (pointer, at), Assigned::Group(group.clone()))?;
            Some(at)
        }
        Event::Asked { step, to, .. } => escalate(head, *step, (pointer, at), to.clone()).map(|()| Some(at))?,
        Event::Returned { step, .. } => {
            return_step(head, *step, pointer, at)?;
            Some(at)
        }
        Event::Completed { step, record, bytes, .. } => {
            complete(head, *step, pointer, record, *bytes)?;
            Some(at)
        }
        Event::Passed { step } => {
            step_mut(head, *step)?.state = Some(StepState::Done);
            Some(at)
        }
        Event::Joined { parallel, entry } => {
            step_mut(head, *parallel)?.joined.push(*entry);
            Some(at)
        }
        Event::Rewound { steps } => rewind(head, steps).map(|()| Some(at))?,
        Event::ApprovalsVoided { steps, branches } => void(head, steps, branches).map(|()| Some(at))?,
        Event::EventHeld { bytes, .. } => {
            head.held_bytes = head.held_bytes.saturating_add(*bytes);
            None
        }
        Event::Overdue { step } => {
            step_mut(head, *step)?.overdue_notified = true;
            None
        }
        Event::Ended { outcome, by, note } => {
            end(head, Ended { outcome: outcome.clone(), by: by.clone(), at, note: note.clone() });
            Some(at)
        }
        Event::HoldSet { .. } | Event::HoldReleased { .. } => {
            head.legal_hold = matches!(event, Event::HoldSet { .. });
            None
        }
        Event::Reassigned { step, to, .. } => reassign(head, *step, to).map(|()| Some(at))?,
        Event::StopRequested { .. }
        | Event::StopDeclined { .. }
        | Event::Reported { .. }
        | Event::RuleHeld { .. }
        | Event::Tool { .. }
        | Event::Commented(_)
        | Event::OneOfSeveral { .. }
        | Event::VerdictHidden { .. }
        | Event::SampleEnded { .. }
        | Event::Restored { .. }
        | Event::Confirmed { .. }
        | Event::Answered { .. }
        | Event::ReaderRemoved { .. } => None,
        Event::Blocked { step, .. } => block(head, *step, at).map(|()| Some(at))?,
        Event::GivenBack { step, note } => give_back(head, *step, note.as_ref().map(|_| pointer)).map(|()| Some(at))?,
        Event::ClaimEnded { step, .. } => give_back(head, *step, None).map(|()| Some(at))?,
        Event::Paused { step, until } => set_pause(head, *step, Some(*until)).map(|()| None)?,
        Event::PauseEnded { step } => set_pause(head, *step, None).map(|()| None)?,
    };
    if let Some(at) = visible_at {
        head.updated_at = head.updated_at.max(at);
    }
    Ok(())
}

pub fn begin(run: RunId, at: Timestamp, started: &Started) -> Head {
    Head {
        run,
        revision: 1,
        org: started.org.clone(),
        process: started.process.clone(),
        version: started.version,
        test: started.test,
        started_by: started.by.clone(),
        initiator: started.initiator.clone(),
        started_at: at,
        updated_at: at,
        ended: None,
        input_bytes: started.bytes,
        input_digests: started.inputs.iter().map(|(name, value)| data::input_digest(name, value)).collect(),
        steps: vec![StepHead::default(); started.steps as usize],
        claims: 0,
        items: 0,
        completions: 0,
        held_bytes: 0,
        legal_hold: false,
    }
}

/// Computes a run's head from its journal, starting at revision 1. Takes one row at a time, to use little memory.
pub fn fold_rows<R: Borrow<JournalRow>>(
    run: RunId,
    rows: impl IntoIterator<Item = Result<R, Fatal>>,
) -> Result<Head, Fatal> {
    let mut head: Option<Head> = None;
    for (revision, row) in (1..).zip(rows) {
        let row = row?;
        let row = row.borrow();
        for (index, event) in (0..).zip(&row.events) {
            if let Some(head) = &mut head {
                fold(head, Pointer { revision, index }, row.at, event)?;
            } else if let Event::Started(started) = event {
                head = Some(begin(run, row.at, started));
            } else {
                return Err(Fatal(format!("the journal of run {run} does not start with `Started`")));
            }
        }
    }
    head.ok_or_else(|| Fatal(format!("run {run} has no journal")))
}

/// Starts a new attempt of a step. Only the records of earlier attempts stay.
fn reach(
    head: &mut Head,
    step: u32,
    at: Timestamp,
    claimable: bool,
    (due, fires): (Option<Timestamp>, Option<Timestamp>),
) -> Result<(), Fatal> {
    let forked_after = head.completions;
    let step = step_mut(head, step)?;
    let mut history = std::mem::take(&mut step.history);
    // The earlier record is no longer current (REWORK-TARGET), except for a kept rejection (REWORK-KEPT).
    history.extend(step.current.take_if(|c| !c.kept));
    *step = StepHead {
        state: Some(if claimable { StepState::Ready } else { StepState::Waiting }),
        ready_since: at,
        due,
        fires,
        forked_after,
        current: step.current,
        history,
        ..StepHead::default()
    };
    Ok(())
}

/// Ends the attempt of a step, if it has one. Another one starts when the gate opens.
fn block(head: &mut Head, step: u32, at: Timestamp) -> Result<(), Fatal> {
    reach(head, step, at, false, (None, None))?;
    step_mut(head, step)?.state = Some(StepState::Blocked);
    Ok(())
}

fn claim(head: &mut Head, step: u32, holder: &str, expires: Timestamp) -> Result<(), Fatal> {
    let (number, holder) = (next_claim(head), holder.to_owned());
    let step = step_mut(head, step)?;
    step.state = Some(StepState::Claimed);
    step.fires = None;
    step.claim = Some(ClaimHead { number, holder, expires, progress: None, issues: None, check: None });
    Ok(())
}

fn renew(head: &mut Head, step: u32, expires: Timestamp, progress: Option<Pointer>) -> Result<(), Fatal> {
    let number = next_claim(head);
    let claim = claim_mut(head, step)?;
    claim.number = number;
    claim.expires = expires;
    claim.progress = progress.or(claim.progress);
    Ok(())
}

/// Ends a claim before its lease ends.
fn give_back(head: &mut Head, step: u32, progress: Option<Pointer>) -> Result<(), Fatal> {
    let claim = claim_mut(head, step)?;
    claim.progress = progress.or(claim.progress);
    end_claim(head, step, StepState::Ready).map(drop)
}

fn set_pause(head: &mut Head, step: u32, until: Option<Timestamp>) -> Result<(), Fatal> {
    let run = head.run;
    let ready = step_mut(head, step)?;
    if ready.state != Some(StepState::Ready) {
        return Err(Fatal(format!("run {run}: step {step} has a pause, but is not ready")));
    }
    ready.fires = until;
    Ok(())
}

fn rewind(head: &mut Head, steps: &[u32]) -> Result<(), Fatal> {
    for step in steps {
        let step = step_mut(head, *step)?;
        step.state = None;
        step.history.extend(step.current.take());
    }
    Ok(())
}

fn void(head: &mut Head, closed: &[u32], branches: &[(u32, u32)]) -> Result<(), Fatal> {
    for step in closed {
        let step = step_mut(head, *step)?;
        *step = StepHead { current: step.current, history: std::mem::take(&mut step.history), ..StepHead::default() };
    }
    for (parallel, entry) in branches {
        let parallel = step_mut(head, *parallel)?;
        parallel.state = Some(StepState::Waiting);
        parallel.joined.retain(|joined| joined != entry);
    }
    Ok(())
}

/// Keeps the place of the issues, and of the verdict if the work failed its check.
fn refuse_work(step: &mut StepHead, issues: Pointer, check: Option<Pointer>) {
    step.check.running = None;
    let places = match &mut step.claim {
        Some(claim) => (&mut claim.issues, &mut claim.check),
        None => (&mut step.handoff.issues, &mut step.handoff.check),
    };
    *places.0 = Some(issues);
    *places.1 = check.or(*places.1);
}

/// Gives a step to people. An operator can escalate a step that nobody has claimed, and the server can ask a second person.
fn escalate(head: &mut Head, step: u32, (pointer, at): (Pointer, Timestamp), to: Assigned) -> Result<(), Fatal> {
    let escalated = step_mut(head, step)?;
    if escalated.state == Some(StepState::Ready) {
        escalated.state = Some(StepState::Waiting);
        escalated.fires = None;
    } else if escalated.item.is_none() {
        end_claim(head, step, StepState::Waiting)?;
    }
    open_item(head, step, at, (to, Some(pointer), None))
}

/// Gives a step to the people who decide about unsure work.
fn escalate_checked(head: &mut Head, pointer: Pointer, at: Timestamp, check: &CheckEscalation) -> Result<(), Fatal> {
    let step = step_mut(head, check.step)?;
    let assignee = step.item.take().map(|item| item.assigned);
    if step.claim.is_some() {
        end_claim(head, check.step, StepState::Waiting)?;
    }
    open_item(head, check.step, at, (Assigned::Group(check.group.clone()), Some(pointer), assignee))?;
    let escalated = Some(EscalatedCheck { at: pointer, bytes: check.bytes });
    step_mut(head, check.step)?.check = CheckHead { escalated, ..CheckHead::default() };
    Ok(())
}

/// Returns an escalated step to the agents, or a task to its assignee.
fn return_step(head: &mut Head, step: u32, pointer: Pointer, at: Timestamp) -> Result<(), Fatal> {
    let returned = step_mut(head, step)?;
    returned.handoff.returned = Some(pointer);
    if let Some(check) = returned.check.escalated.take() {
        (returned.handoff.issues, returned.handoff.check) = (Some(check.at), Some(check.at));
    }
    match returned.item.take().and_then(|item| item.assignee) {
        Some(assignee) => open_item(head, step, at, (assignee, None, None))?,
        None => returned.state = Some(StepState::Ready),
    }
    Ok(())
}

fn complete(head: &mut Head, step: u32, pointer: Pointer, record: &Record, bytes: u64) -> Result<(), Fatal> {
    head.completions += 1;
    let order = head.completions;
    let (state, kept) = match record {
        Record::Failed { .. } => (Some(StepState::Failed), false),
        Record::Rejected { kept: true, .. } => (None, true),
        Record::Rejected { kept: false, .. } | Record::Work(_) | Record::Approved { .. } | Record::Waited => {
            (Some(StepState::Done), false)
        }
        Record::Delivered(delivery) => {
            if let Delivery::Held(held) = delivery {
                let rest = head.held_bytes.checked_sub(held.bytes);
                let not_held = || Fatal(format!("run {} consumed an event it does not hold", head.run));
                head.held_bytes = rest.ok_or_else(not_held)?;
            }
            (Some(StepState::Done), false)
        }
    };
    let step = step_mut(head, step)?;
    step.history.extend(step.current.take());
    step.state = state;
    step.claim = None;
    step.item = None;
    step.fires = None;
    // The handoff ends with the attempt (HANDOFF-LIFE).
    step.handoff = Handoff::default();
    step.check = CheckHead::default();
    step.current = Some(Completion { at: pointer, order, bytes, kept });
    Ok(())
}

/// Ends a claim, and adds its progress note and issues to the handoff. Returns the end of its lease.
fn end_claim(head: &mut Head, step: u32, state: StepState) -> Result<Timestamp, Fatal> {
    let run = head.run;
    let step = step_mut(head, step)?;
    let end = step.claim_end();
    let (claim, end) = step.claim.take().zip(end).ok_or_else(|| Fatal(format!("run {run}: no claim to end")))?;
    step.state = Some(state);
    step.check.running = None;
    step.handoff.progress = claim.progress.or(step.handoff.progress);
    step.handoff.issues = claim.issues.or(step.handoff.issues);
    step.handoff.check = claim.check.or(step.handoff.check);
    Ok(end)
}

/// Ends the run (§3.5): cancels open steps, and removes work items, claims, waits and held events.
fn end(head: &mut Head, ended: Ended) {
    for step in &mut head.steps {
        if step.is_open() {
            step.state = Some(StepState::Cancelled);
        }
        step.item = None;
        step.claim = None;
        step.fires = None;
        step.check.running = None;
    }
    head.held_bytes = 0;
    head.ended = Some(ended);
}

fn step_mut(head: &mut Head, step: u32) -> Result<&mut StepHead, Fatal> {
    let run = head.run;
    head.steps.get_mut(step as usize).ok_or_else(|| Fatal(format!("run {run} has no step {step}")))
}

fn claim_mut(head: &mut Head, step: u32) -> Result<&mut ClaimHead, Fatal> {
    let run = head.run;
    step_mut(head, step)?.claim.as_mut().ok_or_else(|| Fatal(format!("run {run}: step {step} is not claimed")))
}

/// Opens a work item. `escalation` and `assignee` are those of [`ItemHead`].
fn open_item(
    head: &mut Head,
    step: u32,
    opened: Timestamp,
    (group_or_person, escalation, assignee): (Assigned, Option<Pointer>, Option<Assigned>),
) -> Result<(), Fatal> {
    head.items += 1;
    let number = head.items;
    step_mut(head, step)?.item = Some(ItemHead { number, opened, assigned: group_or_person, escalation, assignee });
    Ok(())
}

fn reassign(head: &mut Head, step: u32, to: &Assigned) -> Result<(), Fatal> {
    let run = head.run;
    let item = step_mut(head, step)?.item.as_mut();
    let item = item.ok_or_else(|| Fatal(format!("run {run}: step {step} has no work item to reassign")))?;
    item.assigned = to.clone();
    Ok(())
}

fn next_claim(head: &mut Head) -> u64 {
    head.claims += 1;
    head.claims
}
