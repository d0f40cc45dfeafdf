//! Gives a step to people with a question, and finds that question again.

use agentprocess::StepIndex;
use quorate_proto::Assigned;
use quorate_proto::codec::Named;
use quorate_proto::limits::AllowedBy;
use quorate_proto::question::{Question, StopCause};

use crate::replay;
use crate::replay::questions::subjects;
use crate::shard::run::advance::assignee;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

pub(crate) fn ask(change: &mut Change, step: StepIndex, question: Question) -> Result<(), Fatal> {
    if !replay::QUESTIONS.applies(change.store)? {
        return subjects::ask(change, step, &question);
    }
    // The second of two people is asked in the group of the first.
    let present = change.head.steps[step].item.as_ref().map(|item| item.assigned.clone());
    let to = match present {
        Some(group @ Assigned::Group(_)) => group,
        Some(Assigned::Person(_) | Assigned::Identity(_)) | None => addressee(change, &question)?,
    };
    change.emit(Event::Asked { step: position(step)?, to, question: Box::new(Named(question)) })
}

/// The approvers renew their approval, and a limit can name its group. All other questions go to the escalation group.
fn addressee(change: &Change, question: &Question) -> Result<Assigned, Fatal> {
    let mut named = None;
    if let Question::ExpiredApproval { approval, .. } = question {
        let step = change.process().step_index(approval).map(|step| &change.process().steps[step]);
        named = step.and_then(|step| step.person()).map(|person| assignee(change, person)).transpose()?.flatten();
    } else if let Question::StoppedCall(stopped) = question {
        named = stopped.causes.iter().find_map(|cause| {
            let StopCause::Limit { allowed_by: Some(AllowedBy::Group(group)), .. } = cause else { return None };
            Some(Assigned::Group(group.clone()))
        });
    }
    named.map_or_else(|| Ok(Assigned::Group(change.version()?.escalations)), Ok)
}

/// The question of the step's open work item. `None` if the server has not asked it.
pub(crate) fn open(facts: Facts<'_>, step: StepIndex) -> Result<Option<Question>, Fatal> {
    let Some(place) = facts.head.steps[step].item.as_ref().and_then(|item| item.escalation) else { return Ok(None) };
    let event = facts.journal.find(place, |event, _| Some(event.clone()))?;
    if let Event::Escalated { by, note, .. } = &event
        && by == SERVER
    {
        return subjects::question(facts, step, note).map(Some);
    }
    Ok(if let Event::Asked { question, .. } = event { Some(question.0) } else { None })
}
