//! What one run adds to the counters.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Number, Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Process, Question, QuestionKind, Step};
use quorate_proto::figures::{CheckVerdict, Counter, StepCounter, THRESHOLDS, Tally, add_counts, bucket};
use quorate_views::record::{CheckAnswer, Verdict};

use crate::replay;
use crate::shard::people::refused_calls;
use crate::shard::run::event::{Event, Record, ToolEvent};
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::submission::blind::judges;
use crate::store::{Fatal, Read};

const USAGE: [StepCounter; 4] =
    [StepCounter::InputTokens, StepCounter::OutputTokens, StepCounter::Cost, StepCounter::UnpricedTokens];

/// No other event may change a counter: only these mark a run, besides the first refused call.
pub(crate) fn changes_counters(event: &Event) -> bool {
    if let Event::Tool { event, .. } = event {
        return matches!(**event, ToolEvent::TokensUsed { .. });
    }
    matches!(
        event,
        Event::Started(_)
            | Event::Reached { .. }
            | Event::Blocked { .. }
            | Event::Escalated { .. }
            | Event::Asked { .. }
            | Event::CheckEscalated(_)
            | Event::Completed { .. }
            | Event::SampleEnded { .. }
            | Event::Ended { .. }
    )
}

/// What the journal rows after the revision `counted` add. Nothing for a test run.
pub(super) fn tally(store: &dyn Read, definitions: &Definitions, head: &Head, counted: u64) -> Result<Tally, Fatal> {
    if head.test {
        return Ok(Tally::new());
    }
    let (definition, journal) = (definitions.of(store, head)?, Journal::new(store, head.run));
    let mut walk = JournalWalker {
        process: &definition.process,
        started: head.started_at,
        attempts: BTreeMap::new(),
        reached: BTreeSet::new(),
        verdicts: BTreeMap::new(),
        has_details: replay::FIGURE_DETAILS.applies(store)?,
        is_counting: false,
        tally: Tally::new(),
    };
    for revision in 1..=head.revision {
        let row = journal.row(revision)?;
        walk.is_counting = revision > counted;
        for event in &row.events {
            walk.event(event, row.at);
        }
    }
    if refused_calls::flagged_in(store, head)?.is_some_and(|revision| revision > counted) {
        walk.tally.insert(Counter::RefusedCall, 1);
    }
    Ok(walk.tally)
}

/// Follows a journal from its start.
struct JournalWalker<'a> {
    process: &'a Process,
    started: Timestamp,
    /// The open attempt of each step.
    attempts: BTreeMap<u32, OpenAttempt>,
    reached: BTreeSet<u32>,
    /// The advisory verdicts of work that counts now, and that no approval has rejected.
    verdicts: BTreeMap<u32, OpenVerdict>,
    /// Whether all replicas know the counters that say who has decided about a verdict.
    has_details: bool,
    /// False for rows that were counted before.
    is_counting: bool,
    tally: Tally,
}

#[derive(Clone, Copy)]
struct OpenVerdict {
    verdict: CheckVerdict,
    /// The highest one at which the work passes.
    threshold: u8,
    is_blind: bool,
    is_approved: bool,
}

#[derive(Default)]
struct OpenAttempt {
    since: Timestamp,
    is_for_agents: bool,
    is_escalated: bool,
    /// A gate has closed after the step was reached. So the next attempt is no rework.
    is_interrupted: bool,
    /// The start of the present claim.
    claimed: Option<Timestamp>,
    /// The end of its lease.
    expires: Timestamp,
    worked_ms: u64,
    /// The last totals of the present claim, in the order of [`USAGE`].
    used: [u64; 4],
}

impl OpenAttempt {
    fn end_claim(&mut self, at: Timestamp) {
        self.used = [0; 4];
        self.worked_ms += self.claimed.take().map_or(0, |since| elapsed_ms(since, at));
    }
}

/// 0 if the clock was set back in between.
pub(super) fn elapsed_ms(from: Timestamp, to: Timestamp) -> u64 {
    u64::try_from(to.0.saturating_sub(from.0)).unwrap_or(0)
}

impl JournalWalker<'_> {
    fn add(&mut self, counter: Counter, count: i64) {
        if self.is_counting {
            add_counts(&mut self.tally, [(counter, count)]);
        }
    }

    fn count(&mut self, step: u32, counter: StepCounter) {
        self.add(Counter::Step(step, counter), 1);
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most events say nothing about times and decisions")]
    fn event(&mut self, event: &Event, at: Timestamp) {
        match event {
            Event::Started(_) => {
                self.add(Counter::Started, 1);
                self.add(Counter::Open, 1);
            }
            Event::Reached { step, claimable, .. } => self.reach(*step, *claimable, at),
            Event::Blocked { step, .. } => self.block(*step, at),
            Event::Claimed { step, expires, .. } | Event::Renewed { step, expires, .. } => {
                if let Some(attempt) = self.attempts.get_mut(step) {
                    attempt.claimed = attempt.claimed.or(Some(at));
                    attempt.expires = *expires;
                }
            }
            Event::LeaseEnded { step } | Event::GivenBack { step, .. } | Event::ClaimEnded { step, .. } => {
                // The timer can fire much later, such as after a shutdown.
                if let Some(attempt) = self.attempts.get_mut(step) {
                    attempt.end_claim(at.min(attempt.expires));
                }
            }
            Event::Tool { step, event } => {
                if let ToolEvent::TokensUsed { input, output, cost } = **event {
                    let unpriced = if cost.is_some() { 0 } else { input.saturating_add(output) };
                    self.add_usage(*step, [input, output, cost.unwrap_or(0), unpriced]);
                }
            }
            Event::Escalated { step, .. } | Event::Asked { step, .. } => self.escalate(*step, at),
            Event::CheckEscalated(escalation) => self.escalate(escalation.step, at),
            Event::Completed { step, record, .. } => self.complete(*step, record, at),
            Event::VerdictHidden { step } | Event::SampleEnded { step } => {
                let is_blind = matches!(event, Event::VerdictHidden { .. });
                self.verdicts.entry(*step).and_modify(|open| open.is_blind = is_blind);
                self.add(Counter::Step(*step, StepCounter::SampleEnded), (!is_blind).into());
            }
            Event::Rewound { steps } => self.verdicts.retain(|step, _| !steps.contains(step)),
            Event::ApprovalsVoided { steps, .. } => {
                for step in steps {
                    if self.attempts.remove(step).is_some() {
                        self.add(Counter::Step(*step, StepCounter::Open), -1);
                    }
                }
            }
            Event::Ended { outcome, .. } => self.end(outcome.clone(), at),
            _ => {}
        }
    }

    fn reach(&mut self, step: u32, is_for_agents: bool, since: Timestamp) {
        // Its time is that of its branches.
        if self.process.steps.get(step as usize).is_none_or(Step::is_parallel) {
            return;
        }
        self.verdicts.remove(&step);
        if !self.attempts.get(&step).is_some_and(|attempt| attempt.is_interrupted) {
            self.count(step, StepCounter::Reached);
            if !self.reached.insert(step) {
                self.count(step, StepCounter::Repeated);
            }
        }
        if self.attempts.insert(step, OpenAttempt { since, is_for_agents, ..OpenAttempt::default() }).is_none() {
            self.count(step, StepCounter::Open);
        }
    }

    fn add_usage(&mut self, step: u32, totals: [u64; 4]) {
        let Some(attempt) = self.attempts.get_mut(&step) else { return };
        let before = std::mem::replace(&mut attempt.used, totals);
        for (counter, (total, before)) in USAGE.into_iter().zip(totals.into_iter().zip(before)) {
            self.add(Counter::Step(step, counter), total.checked_signed_diff(before).unwrap_or(0));
        }
    }

    /// Counts a blocked step as open.
    fn block(&mut self, step: u32, since: Timestamp) {
        if let Some(attempt) = self.attempts.get_mut(&step) {
            attempt.is_interrupted = true;
        } else if !self.process.steps.get(step as usize).is_none_or(Step::is_parallel) {
            self.attempts.insert(step, OpenAttempt { since, ..OpenAttempt::default() });
            self.count(step, StepCounter::Open);
        }
    }

    fn escalate(&mut self, step: u32, at: Timestamp) {
        let Some(attempt) = self.attempts.get_mut(&step) else { return };
        attempt.end_claim(at);
        if !std::mem::replace(&mut attempt.is_escalated, true) {
            self.count(step, StepCounter::Escalated);
        }
    }

    fn complete(&mut self, step: u32, record: &Record, at: Timestamp) {
        let Some(mut attempt) = self.attempts.remove(&step) else { return };
        attempt.end_claim(at);
        let total_ms = elapsed_ms(attempt.since, at);
        self.add(Counter::Step(step, StepCounter::Open), -1);
        self.add(Counter::Step(step, StepCounter::TotalMs), i64::try_from(total_ms).unwrap_or(i64::MAX));
        self.count(step, StepCounter::Completed);
        self.count(step, StepCounter::Waiting(bucket(total_ms.saturating_sub(attempt.worked_ms))));
        if attempt.is_for_agents {
            self.count(step, StepCounter::Working(bucket(attempt.worked_ms)));
        }
        match record {
            Record::Work(work) => {
                let check = self.process.steps.get(step as usize).and_then(|step| step.work()?.check.as_ref());
                if let Some((check, record)) = check.filter(|check| check.advisory).zip(work.check.as_ref()) {
                    let (verdict, threshold) = read_verdict(&check.questions, record);
                    self.verdicts.insert(step, OpenVerdict { verdict, threshold, is_blind: false, is_approved: false });
                }
            }
            Record::Approved { .. } => self.decide(step, false),
            Record::Rejected { .. } => {
                self.count(step, StepCounter::Rejected);
                self.decide(step, true);
            }
            Record::Failed { .. } | Record::Waited | Record::Delivered(_) => {}
        }
    }

    /// A verdict counts once: as approved from the first approval on, and as rejected instead if a later one rejects.
    fn decide(&mut self, approval: u32, is_rejected: bool) {
        for (step, open) in std::mem::take(&mut self.verdicts) {
            if !judges(self.process, approval as usize, step as usize) {
                self.verdicts.insert(step, open);
                continue;
            }
            let OpenVerdict { verdict, threshold, is_blind, is_approved } = open;
            for (is_rejected, count) in [(false, -i64::from(is_approved)), (is_rejected, 1)] {
                self.add(Counter::Step(step, StepCounter::Check { is_rejected, verdict, threshold }), count);
                self.add(Counter::Step(step, StepCounter::Blind { is_rejected, verdict }), count * i64::from(is_blind));
            }
            if self.has_details {
                self.count(step, StepCounter::Compared { approval, is_first: !is_approved, is_rejected });
            }
            if !is_rejected {
                self.verdicts.insert(step, OpenVerdict { is_approved: true, ..open });
            }
        }
    }

    fn end(&mut self, outcome: Option<String>, at: Timestamp) {
        for step in std::mem::take(&mut self.attempts).into_keys() {
            self.add(Counter::Step(step, StepCounter::Open), -1);
        }
        if outcome.is_some() {
            self.add(Counter::Duration(bucket(elapsed_ms(self.started, at))), 1);
        }
        self.add(Counter::Open, -1);
        self.add(Counter::Ended(outcome), 1);
    }
}

/// The verdict in a check's record, and the highest threshold at which all its answers pass.
fn read_verdict(questions: &[Question], record: &Object) -> (CheckVerdict, u8) {
    let verdict = record.get(Verdict::VERDICT).and_then(Value::as_str).and_then(CheckVerdict::parse);
    let answers = record.get(Verdict::QUESTIONS).and_then(Value::as_array).unwrap_or_default();
    let thresholds = questions.iter().zip(answers).map(|(question, answer)| {
        let Some(score) = answer.as_object().and_then(|answer| score(&question.kind, answer)) else { return 0 };
        let passes = |percent: &u8| Number::parse(&format!("{percent}e-2")).is_some_and(|needed| *score >= needed);
        THRESHOLDS.into_iter().rev().find(passes).unwrap_or(0)
    });
    (verdict.unwrap_or(CheckVerdict::Error), thresholds.min().unwrap_or(0))
}

/// The number that a threshold is compared with. `None` if the answer passes at no threshold.
fn score<'a>(question: &QuestionKind, record: &'a Object) -> Option<&'a Number> {
    let answer = record.get(CheckAnswer::ANSWER)?;
    let may_pass = match question {
        QuestionKind::YesNo { .. } => return answer.as_number(),
        QuestionKind::Choice { pass, .. } => pass.iter().any(|name| Some(name.as_str()) == answer.as_str()),
        QuestionKind::Rubric { pass, .. } => answer.as_u64().is_some_and(|level| level >= *pass as u64),
    };
    record.get(CheckAnswer::CONFIDENCE).filter(|_| may_pass)?.as_number()
}
