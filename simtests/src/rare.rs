//! The rare states of actions, limits, money, pauses and restores. A bug in one of them stays hidden unless seeds reach it, so the report
//! says how many do.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_statemachine::shard::event::{Event, JournalRow, Record, ToolEvent};

use crate::invariants::timers::is_parking;
use crate::invariants::tool_calls::action_of;
use crate::notes::Question;
use crate::record::{Run, server_note};
use crate::report;

pub const TOPIC: &str = "rare state";
/// At least one of this many seeds must reach each state.
pub const SEEDS_PER_REACH_MAX: u64 = 10;

macro_rules! states {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        #[derive(Clone, Copy, Debug)]
        pub enum RareState {
            $($(#[$doc])* $name,)*
        }

        pub const NAMES: &[&str] = &[$(stringify!($name)),*];
    };
}

states![
    /// A rejection sends a run back after one of its actions has begun.
    ReworkAfterCall,
    ChangedTool,
    /// See [`Question::PassedOver`].
    PassedOverAction,
    ExpiredApproval,
    FailedAction,
    SkippedAction,
    BlockedAfterCall,
    /// A person completes a step that a limit has stopped.
    CompletedByHand,
    /// A person records that she has made a stopped action herself.
    ExecutedByHand,
    /// A call "did not happen", its run has ended, and then it turns out to be done.
    CorrectedAfterEnd,
    FullLimit,
    AllowedAboveLimit,
    WaitForRoom,
    /// An action fits only because earlier ones have left the period.
    EndOfPeriod,
    SilentCounter,
    /// A pause has ended the claim of a step.
    ParkedStep,
    /// A parked step begins a call.
    CallAfterResume,
    ConfirmedRun,
    /// See [`Question::RestoredCall`].
    RestoredCall,
    IntentElsewhere,
    /// A limit may lack calls.
    LimitAfterRestore,
    TwoTiers,
    /// A person has allowed an amount that a limit cannot judge.
    UnjudgedAmount,
    /// A payment passes a limit without a question, since its approver has seen that.
    AllowedByApproval,
    /// A payment fits only because a period of the calendar has ended.
    NewCalendarPeriod,
    FullHardLimit,
    RepeatedInvoice,
    /// A limit that stops an action has calls that are older than its counters.
    StoppedByEarlierCalls,
    WaitForRecount,
    LeftOutAction,
    CorrectedAction,
    /// An amendment takes along an action that refers to the chosen one.
    AmendedDependant,
    VoidedApproval,
];

pub fn reach(state: RareState) {
    report::count(TOPIC, &format!("{state:?}"));
}

/// Counts the states that one event shows. This also works after a restore, when a run has several journals.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events are not rare")]
pub fn observe_row(row: &JournalRow) {
    for event in &row.events {
        let state = match event {
            Event::Escalated { .. } | Event::Asked { .. } => server_note(event).and_then(|(_, note)| of_note(&note)),
            Event::GivenBack { note: Some(note), .. } if note.contains("has no room") => Some(RareState::WaitForRoom),
            Event::GivenBack { note: Some(note), .. } if note.contains("that counts the limit") => {
                Some(RareState::SilentCounter)
            }
            Event::Paused { until, .. } if is_parking(row.at, *until) => Some(RareState::ParkedStep),
            Event::ApprovalsVoided { .. } => Some(RareState::VoidedApproval),
            Event::Confirmed { .. } => Some(RareState::ConfirmedRun),
            Event::Tool { event, .. } => match &**event {
                ToolEvent::Begun { rule: Some(rule), .. } => {
                    rule.get("announcedAt").map(|_| RareState::IntentElsewhere)
                }
                ToolEvent::Amended(amendment) if amendment.old_actions().count() > 1 => {
                    Some(RareState::AmendedDependant)
                }
                ToolEvent::Amended(amendment) if amendment.correction.is_some() => Some(RareState::CorrectedAction),
                ToolEvent::Amended(_) => Some(RareState::LeftOutAction),
                ToolEvent::Skipped { .. } => Some(RareState::SkippedAction),
                ToolEvent::ExecutedByHand { .. } => Some(RareState::ExecutedByHand),
                _ => None,
            },
            _ => None,
        };
        state.into_iter().for_each(reach);
    }
}

fn of_note(note: &str) -> Option<RareState> {
    // A note about a limit can say this, too.
    if note.contains("Another cluster") {
        reach(RareState::IntentElsewhere);
    }
    match Question::of_note(note)? {
        Question::Limit if note.contains("may lack calls") => Some(RareState::LimitAfterRestore),
        Question::Limit => note.contains(" allows ").then_some(RareState::FullLimit),
        Question::ChangedTool => Some(RareState::ChangedTool),
        Question::PassedOver => Some(RareState::PassedOverAction),
        Question::Expired => Some(RareState::ExpiredApproval),
        Question::FailedCall => Some(RareState::FailedAction),
        Question::BlockedAfterCall => Some(RareState::BlockedAfterCall),
        Question::RestoredCall => Some(RareState::RestoredCall),
        Question::IntentRecord | Question::UnknownCall | Question::RestoredRun => None,
    }
}

fn is_about_limit(event: &Event) -> bool {
    server_note(event).is_some_and(|(_, note)| Question::of_note(&note) == Some(Question::Limit))
}

/// What a run has been through.
#[derive(Default)]
struct Past {
    /// The calls of actions, by step and number. True after "It did not happen".
    is_denied: BTreeMap<(u32, u32), bool>,
    /// The steps whose last escalation was about a limit.
    limited: BTreeSet<u32>,
    parked: BTreeSet<u32>,
    has_ended: bool,
}

/// Counts the states that depend on earlier events.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events lead to no rare state")]
pub fn observe_run(run: &Run) {
    let mut past = Past::default();
    for (row, event) in run.events() {
        match event {
            Event::Rewound { .. } if !past.is_denied.is_empty() => reach(RareState::ReworkAfterCall),
            Event::Escalated { step, .. } | Event::Asked { step, .. } if is_about_limit(event) => {
                past.limited.insert(*step);
            }
            Event::Escalated { step, .. } | Event::Asked { step, .. } | Event::Reached { step, .. } => {
                _ = past.limited.remove(step);
            }
            Event::Completed { step, by, record: Record::Work(_), .. }
                if past.limited.contains(step) && !by.starts_with("agent") =>
            {
                reach(RareState::CompletedByHand);
            }
            Event::Paused { step, until } if is_parking(row.at, *until) => _ = past.parked.insert(*step),
            Event::Ended { .. } => past.has_ended = true,
            Event::Tool { step, event } => past.add_call(*step, event),
            _ => {}
        }
    }
}

impl Past {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events lead to no rare state")]
    fn add_call(&mut self, step: u32, event: &ToolEvent) {
        match event {
            ToolEvent::Begun { number, rule, .. } => {
                if self.parked.contains(&step) {
                    reach(RareState::CallAfterResume);
                }
                if action_of(rule.as_ref()).is_some() {
                    self.is_denied.insert((step, *number), false);
                }
                if self.limited.remove(&step) && rule.as_ref().is_some_and(|rule| rule.get("allowedBy").is_some()) {
                    reach(RareState::AllowedAboveLimit);
                }
            }
            ToolEvent::Skipped { .. } | ToolEvent::ExecutedByHand { .. } => _ = self.limited.remove(&step),
            ToolEvent::Reconciled { number, reconciliation, .. }
                if reconciliation.answer == CallAnswer::NotHappened =>
            {
                self.is_denied.entry((step, *number)).and_modify(|is_denied| *is_denied = true);
            }
            ToolEvent::Reconciled { number, reconciliation, .. } if reconciliation.answer == CallAnswer::Happened => {
                self.learn_is_done(step, *number);
            }
            ToolEvent::Ended { number, result, .. } if result.outcome == CallOutcome::Done => {
                self.learn_is_done(step, *number);
            }
            _ => {}
        }
    }

    fn learn_is_done(&self, step: u32, number: u32) {
        if self.has_ended && self.is_denied.get(&(step, number)) == Some(&true) {
            reach(RareState::CorrectedAfterEnd);
        }
    }
}
