//! Keeps questions and their answers as 0.4.0 does: as text keys in the run's [`Plan`], such as `limit daily KEY` and `skip 3`.

use agentprocess::StepIndex;
use quorate_proto::question::{Breach, Question, StopCause};

use super::notes;
use crate::replay;
use crate::shard::effects::plan::Plan;
use crate::shard::effects::waivers::{self, Granted, Place, Waiver};
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{StepHead, position};
use crate::store::Fatal;

const SKIP: &str = "skip ";

pub(crate) fn ask(change: &mut Change, step: StepIndex, question: &Question) -> Result<(), Fatal> {
    let note = if let Question::UnknownCall { call, tool } = question
        && !replay::OUTCOMES.applies(change.store)?
    {
        notes::unknown_call_at_level_4(change.head.run, &change.process().steps[step].id, *call, tool)
    } else {
        notes::write(question)
    };
    escalate(change, step, note)?;
    let waivers = waivers::asked_for(question, Place::of(Facts::of(change), step)?);
    let skip = question.stopped_action().filter(|_| question.can_skip()).map(|action| format!("{SKIP}{action}"));
    let subjects: Vec<_> = waivers.iter().filter_map(subject).chain(skip).collect();
    if !subjects.is_empty() {
        let mut plan = Plan::of(Facts::of(change))?;
        plan.questions.extend(subjects.into_iter().map(|subject| (subject, change.head.revision)));
        plan.store(change);
    }
    Ok(())
}

pub(crate) fn escalate(change: &mut Change, step: StepIndex, note: String) -> Result<(), Fatal> {
    let group = change.version()?.escalations;
    change.emit(Event::Escalated { step: position(step)?, by: SERVER.to_owned(), note, group })
}

fn subject(waiver: &Waiver) -> Option<String> {
    match waiver {
        Waiver::Limit { name, key } => Some(format!("limit {name} {key}")),
        Waiver::IntentRecord { name, number } => Some(format!("announced {name} {number}")),
        Waiver::Schema { tool, schema, .. } => Some(format!("schema {tool} {schema}")),
        Waiver::PassedOver { step, attempt } => Some(format!("completed {step} {attempt}")),
        Waiver::Expiry { .. }
        | Waiver::Accepted(_)
        | Waiver::EarlierEffects { .. }
        | Waiver::Answer(_)
        | Waiver::Effects { .. } => None,
    }
}

/// The subject of a schema names no step, so it is about the one with this position and state.
fn waiver(subject: &str, position: u32, step: &StepHead) -> Option<Waiver> {
    let (kind, rest) = subject.split_once(' ')?;
    let (first, second) = rest.split_once(' ')?;
    let name = first.to_owned();
    match kind {
        "limit" => Some(Waiver::Limit { name, key: second.to_owned() }),
        "announced" => Some(Waiver::IntentRecord { name, number: second.parse().ok()? }),
        "schema" => {
            Some(Waiver::Schema { step: position, attempt: step.history.len(), tool: name, schema: second.to_owned() })
        }
        "completed" => Some(Waiver::PassedOver { step: first.parse().ok()?, attempt: second.parse().ok()? }),
        _ => None,
    }
}

/// The subjects of the present escalation of a step.
fn open(plan: &Plan, step: &StepHead) -> Vec<String> {
    let escalated = step.item.as_ref().and_then(|item| item.escalation).map(|place| place.revision);
    let open = plan.questions.iter().filter(|(_, asked)| Some(**asked) == escalated);
    open.map(|(subject, _)| subject.clone()).collect()
}

/// The open question of a step that the server has escalated with this note.
pub(crate) fn question(facts: Facts<'_>, step: StepIndex, note: &str) -> Result<Question, Fatal> {
    let (mut question, state) = (notes::read(note), &facts.head.steps[step]);
    for subject in open(&Plan::of(facts)?, state) {
        match (waiver(&subject, position(step)?, state), &mut question) {
            (Some(Waiver::Limit { name, key }), Question::StoppedCall(stopped)) => {
                stopped.causes.push(StopCause::Limit { name, breach: Breach::NotStored {}, allowed_by: None });
                stopped.key = key;
            }
            (Some(Waiver::IntentRecord { name, number }), Question::StoppedCall(stopped)) => {
                stopped.causes.push(StopCause::IntentRecord { name, number, at: None, once_for: None });
            }
            (Some(Waiver::Schema { schema: asked, .. }), Question::ChangedTool { schema, .. }) => *schema = asked,
            _ => {}
        }
    }
    Ok(question)
}

/// Records the waivers before a person returns the step. Only limits and intent records record her.
pub(crate) fn grant(change: &mut Change, waivers: &[Waiver], person: &str) -> Result<(), Fatal> {
    let is_recorded = |waiver: &&Waiver| matches!(waiver, Waiver::Limit { .. } | Waiver::IntentRecord { .. });
    let subjects: Vec<_> = waivers.iter().filter(is_recorded).filter_map(subject).collect();
    if !subjects.is_empty() {
        let mut plan = Plan::of(Facts::of(change))?;
        plan.allowed_by.extend(subjects.into_iter().map(|subject| (subject, person.to_owned())));
        plan.store(change);
    }
    Ok(())
}

/// Withdraws the open subjects before a skip. Otherwise its return would answer them with yes, also for the later actions.
pub(crate) fn withdraw(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    if !replay::QUESTIONS.applies(change.store)? {
        let mut plan = Plan::of(Facts::of(change))?;
        let subjects = open(&plan, &change.head.steps[step]);
        plan.questions.retain(|subject, _| !subjects.contains(subject));
        plan.store(change);
    }
    Ok(())
}

/// What people have allowed in the plan. Below feature level 6, any later return of the step also accepts a schema, or a missing action.
pub(crate) fn granted(facts: Facts<'_>, plan: &Plan, step: StepIndex) -> Result<Vec<Granted>, Fatal> {
    let (state, position) = (&facts.head.steps[step], position(step)?);
    let granted = |subject: &str, by: Vec<String>| {
        Some(Granted { waiver: waiver(subject, position, state)?, by, at: facts.head.started_at })
    };
    let mut all: Vec<_> =
        plan.allowed_by.iter().filter_map(|(subject, by)| granted(subject, vec![by.clone()])).collect();
    if !plan.questions.is_empty() && !replay::QUESTIONS.applies(facts.store())? {
        let returned = state.handoff.returned.map(|place| place.revision);
        let answered = plan.questions.iter().filter(|(_, asked)| Some(**asked) < returned);
        let answered = answered.filter_map(|(subject, _)| granted(subject, Vec::new()));
        all.extend(answered.filter(|it| matches!(it.waiver, Waiver::Schema { .. } | Waiver::PassedOver { .. })));
    }
    Ok(all)
}
