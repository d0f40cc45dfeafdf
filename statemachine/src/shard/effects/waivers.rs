//! What people have allowed by their answers. The shard asks again unless it finds the waiver for exactly its question.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::RunId;
use quorate_proto::codec::{self, Named};
use quorate_proto::question::{Answer, EarlierEffects, Question, QuestionKind, StopCause};
use serde::{Deserialize, Serialize};

use super::comparison::with_destination;
use super::plan::Plan;
use super::seen::Acceptance;
use crate::digest::key_after;
use crate::replay::questions::subjects;
use crate::replay::{self, Level};
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{Completion, position};
use crate::shard::storage::keys::{Key, Tag};
use crate::store::{Fatal, Read};

/// `attempt` is how often the step had completed before, so a rework ends such a waiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Waiver {
    /// The call with this idempotency key may go past the limit.
    Limit { name: String, key: String },
    /// The call of this object did not happen in another cluster. Without people: the run has recorded it as one of its calls.
    #[serde(rename = "Announcement")]
    IntentRecord { name: String, number: u32 },
    /// The actions of the step still fit the tool with this schema, and at its destination if that has moved.
    Schema { step: u32, attempt: usize, tool: String, schema: String },
    /// Nobody has made the open actions of the step by hand. Only questions from below feature level 7 ask for it.
    PassedOver { step: u32, attempt: usize },
    /// The approval of the step's actions is valid again, from the time of the answer.
    Expiry { step: u32, approval: String },
    /// An approver has seen that an action does not fit a limit.
    Accepted(Acceptance),
    /// The actions of this tool in the list of this round repeat no earlier effect. Only feature level 7 asks for it.
    EarlierEffects { step: u32, tool: String, round: u64, of_other_cluster: bool },
    /// Allows nothing by itself. The entries of later calls name it as a consent.
    Answer(StoredAnswer),
    /// The open calls of the step repeat none of these effects.
    Effects { step: u32, shown: EarlierEffects },
}

impl Waiver {
    fn covers(&self, wanted: &Self) -> bool {
        match (self, wanted) {
            (Self::Effects { step, shown }, Self::Effects { step: asked_in, shown: asked }) => {
                step == asked_in && shown.include(asked)
            }
            _ => self == wanted,
        }
    }
}

/// Where a question is asked.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    /// The position of the step.
    pub(super) step: u32,
    /// How often the step had completed before.
    pub(super) attempt: usize,
    pub(super) level: Level,
}

impl Place {
    pub(crate) fn of(facts: Facts<'_>, step: StepIndex) -> Result<Self, Fatal> {
        Ok(Self {
            step: position(step)?,
            attempt: facts.head.steps[step].history.len(),
            level: Level::of(facts.store())?,
        })
    }
}

/// An answer that has changed which calls a step makes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredAnswer {
    pub(crate) revision: u64,
    pub(crate) step: u32,
    pub(crate) attempt: usize,
    /// The action that was answered. `None` means all calls of this attempt.
    pub(crate) action: Option<u32>,
    pub(crate) question: Vec<QuestionKind>,
    pub(crate) answer: Answer,
    pub(crate) is_by_requester: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Granted {
    pub(crate) waiver: Waiver,
    /// Identity ids, in the order of their answers.
    pub(crate) by: Vec<String>,
    pub(crate) at: Timestamp,
}

/// The waivers of a run that concern one step.
pub(crate) struct Waivers(pub(super) Vec<Granted>);

impl Waivers {
    pub(crate) fn of(facts: Facts<'_>, plan: &Plan, step: StepIndex) -> Result<Self, Fatal> {
        Ok(Self([subjects::granted(facts, plan, step)?, stored(facts)?].concat()))
    }

    pub(crate) fn get(&self, waiver: &Waiver) -> Option<&Granted> {
        self.0.iter().rfind(|granted| granted.waiver.covers(waiver))
    }

    /// Whether people have allowed all that a return would.
    pub(super) fn answer(&self, question: &Question, place: Place) -> bool {
        asked_for(question, place).iter().all(|waiver| self.get(waiver).is_some())
    }

    pub(crate) fn acceptances(&self, action: u32) -> impl Iterator<Item = &Acceptance> {
        self.0.iter().filter_map(move |granted| {
            let Waiver::Accepted(acceptance) = &granted.waiver else { return None };
            (acceptance.seen.action == action).then_some(acceptance)
        })
    }

    pub(crate) fn answers(&self) -> impl Iterator<Item = (&StoredAnswer, &Granted)> {
        self.0.iter().filter_map(|granted| {
            if let Waiver::Answer(answer) = &granted.waiver { Some((answer, granted)) } else { None }
        })
    }

    /// The last renewal of an approval for the actions of each step. One from before the approval was last given is left out.
    pub(crate) fn renewals(&self, facts: Facts<'_>, approval: &str) -> Result<Vec<(u32, &Granted)>, Fatal> {
        let given = facts.process.step_index(approval).and_then(|step| facts.head.steps[step].current);
        let mut found = Vec::new();
        for granted in &self.0 {
            let Waiver::Expiry { step, approval: own } = &granted.waiver else { continue };
            let is_later = |given: Completion| facts.journal.with_row(given.at.revision, |row| row.at < granted.at);
            if own == approval && given.map_or(Ok(true), is_later)? {
                found.push((*step, granted));
            }
        }
        Ok(found)
    }

    /// The highest number among the objects with this name that people have accepted.
    pub(crate) fn last_intent_record(&self, wanted: &str) -> Option<(u32, &Granted)> {
        let numbered = self.0.iter().filter_map(|granted| {
            let Waiver::IntentRecord { name, number } = &granted.waiver else { return None };
            (name == wanted).then_some((*number, granted))
        });
        numbered.max_by_key(|(number, _)| *number)
    }
}

fn stored(facts: Facts<'_>) -> Result<Vec<Granted>, Fatal> {
    let row: Option<Named<Vec<Granted>>> = facts.row(&Key::Waivers { run: facts.head.run })?;
    Ok(row.unwrap_or_default().0)
}

/// The first run of the shard after this one in which people have answered a question about calls.
pub(crate) fn next_run(store: &dyn Read, after: Option<RunId>) -> Result<Option<RunId>, Fatal> {
    let mut keys = Tag::Waivers.all();
    if let Some(run) = after {
        keys.start = key_after(&Key::Waivers { run }.encode());
    }
    let key = store.scan(keys, false, 1)?.pop().and_then(|(key, _)| Key::decode(&key));
    Ok(if let Some(Key::Waivers { run }) = key { Some(run) } else { None })
}

/// What a return of the step allows.
pub(crate) fn asked_for(question: &Question, Place { step, attempt, level }: Place) -> Vec<Waiver> {
    match question {
        Question::StoppedCall(stopped) => {
            let waiver = |cause: &StopCause| match cause {
                StopCause::Limit { name, .. } => Waiver::Limit { name: name.clone(), key: stopped.key.clone() },
                StopCause::IntentRecord { name, number, .. } => {
                    Waiver::IntentRecord { name: name.clone(), number: *number }
                }
            };
            stopped.causes.iter().map(waiver).collect()
        }
        Question::ChangedTool { tool, schema, moved, .. } => {
            let schema = moved.as_ref().map_or_else(|| schema.clone(), |moved| with_destination(schema, &moved.to));
            vec![Waiver::Schema { step, attempt, tool: tool.clone(), schema }]
        }
        Question::PassedOverAction { earlier: None, .. } => vec![Waiver::PassedOver { step, attempt }],
        Question::PassedOverAction { tool, earlier: Some(earlier), .. } if !level.has(replay::EFFECTS_OF_RUN) => {
            let of_other_cluster = earlier.are_of_other_cluster();
            vec![Waiver::EarlierEffects { step, tool: tool.clone(), round: earlier.round, of_other_cluster }]
        }
        Question::PassedOverAction { earlier: Some(earlier), .. } | Question::PassedOverCall { earlier, .. } => {
            vec![Waiver::Effects { step, shown: earlier.clone() }]
        }
        Question::ExpiredApproval { approval, .. } => vec![Waiver::Expiry { step, approval: approval.clone() }],
        Question::UnknownCall { .. }
        | Question::FailedAction { .. }
        | Question::CallsBeforeBlock {}
        | Question::MissingResult { .. }
        | Question::ImpossibleAction { .. }
        | Question::Restored { .. } => Vec::new(),
    }
}

/// Records waivers before `person` (an identity id) returns the step of this question. Of its limits, she waives only `limits`.
pub(crate) fn grant(
    change: &mut Change,
    step: StepIndex,
    question: &Question,
    person: &str,
    limits: &[String],
) -> Result<(), Fatal> {
    let mut waivers = asked_for(question, Place::of(Facts::of(change), step)?);
    waivers.retain(|waiver| !matches!(waiver, Waiver::Limit { name, .. } if !limits.contains(name)));
    if !replay::QUESTIONS.applies(change.store)? {
        return subjects::grant(change, &waivers, person);
    }
    let first = if let Question::StoppedCall(stopped) = question { stopped.first_person.first() } else { None };
    let by: Vec<_> = first
        .filter(|first| *first != person && !limits.is_empty())
        .cloned()
        .into_iter()
        .chain([person.to_owned()])
        .collect();
    store(change, waivers, &by)
}

pub(crate) fn store(change: &mut Change, waivers: Vec<Waiver>, by: &[String]) -> Result<(), Fatal> {
    if waivers.is_empty() {
        return Ok(());
    }
    let mut all = stored(Facts::of(change))?;
    all.retain(|granted| !waivers.contains(&granted.waiver));
    all.extend(waivers.into_iter().map(|waiver| Granted { waiver, by: by.to_vec(), at: change.at }));
    change.rows.put(&Key::Waivers { run: change.head.run }, codec::encode(&Named(all)));
    Ok(())
}
