//! Follows which tool calls of a step count for the limit of their rule.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_proto::views::{CallEvent, EventKind};

/// The tool calls of one step.
#[derive(Default)]
pub(super) struct StepCalls {
    by_number: BTreeMap<u64, JournalCall>,
    /// The numbers of the calls of each action.
    by_action: BTreeMap<u64, Vec<u64>>,
    /// The numbers of the calls that count, by tool and effect.
    counted: BTreeMap<String, BTreeMap<Effect, BTreeSet<u64>>>,
}

/// Calls that are safe to repeat have one effect for each key. Each other call has its own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    OfKey(String),
    OfCall(u64),
}

struct JournalCall {
    action: Option<u64>,
    tool: String,
    key: String,
    is_repeatable: bool,
    is_done: bool,
    standing: CallValidity,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CallValidity {
    Counts,
    /// A person has said that the call did not happen. It counts again if its agent reports that it is done.
    Denied,
    /// The call does not count. In a record of 0.3.0, a freed call stays void even if its agent reports that it is done.
    Void,
}

impl StepCalls {
    pub(super) fn begin(&mut self, begun: &CallEvent, is_repeatable: bool) {
        let (tool, key) = (begun.tool.clone(), begun.key.clone());
        let call = JournalCall {
            action: begun.action,
            tool,
            key,
            is_repeatable,
            is_done: false,
            standing: CallValidity::Counts,
        };
        let number = begun.number();
        // This call replaces an earlier one with its number.
        self.set_standing(number, CallValidity::Void);
        self.by_number.insert(number, call);
        self.set_standing(number, CallValidity::Counts);
        if let Some(action) = begun.action {
            self.by_action.entry(action).or_default().push(number);
        }
    }

    /// Applies a later event about a call. Returns whether that call has begun.
    pub(super) fn update(&mut self, kind: &EventKind, event: &CallEvent) -> bool {
        let number = event.number();
        let Some(call) = self.by_number.get_mut(&number) else { return false };
        match (kind, event.outcome.get(), event.answer.get()) {
            (EventKind::CallEnded(_), Some(CallOutcome::NotExecuted), _) if !call.is_done => {
                self.set_standing(number, CallValidity::Void);
            }
            (EventKind::CallEnded(_), Some(CallOutcome::Done), _) => {
                call.is_done = true;
                if call.standing == CallValidity::Denied {
                    self.set_standing(number, CallValidity::Counts);
                }
            }
            (EventKind::CallReconciled(_), _, Some(CallAnswer::Happened)) | (EventKind::CallExecutedByHand(_), ..) => {
                call.is_done = true;
                self.set_standing(number, CallValidity::Counts);
            }
            (EventKind::CallReconciled(_), ..) if event.needs_second_person() => {}
            (EventKind::CallReconciled(_), _, Some(CallAnswer::NotHappened | CallAnswer::Skip)) => {
                self.free(number, CallValidity::Denied);
            }
            (EventKind::CallReconciled(_), _, Some(CallAnswer::Again)) | (EventKind::CallFreed(_), ..) => {
                self.free(number, CallValidity::Void);
            }
            _ => {}
        }
        true
    }

    /// An answer also covers the earlier calls with the same key, unless one of them is known to be done.
    fn free(&mut self, number: u64, standing: CallValidity) {
        let Some(freed) = self.by_number.get(&number) else { return };
        let earlier = self.by_number.range(..number);
        let covered = earlier.filter(|(_, call)| call.key == freed.key && (freed.is_done || !call.is_done));
        for covered in covered.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.set_standing(covered, CallValidity::Void);
        }
        self.set_standing(number, standing);
    }

    fn set_standing(&mut self, number: u64, standing: CallValidity) {
        let Some(call) = self.by_number.get_mut(&number) else { return };
        call.standing = standing;
        let effect = if call.is_repeatable { Effect::OfKey(call.key.clone()) } else { Effect::OfCall(number) };
        let effects = self.counted.entry(call.tool.clone()).or_default();
        let numbers = effects.entry(effect.clone()).or_default();
        if standing == CallValidity::Counts {
            numbers.insert(number);
        } else {
            numbers.remove(&number);
        }
        if numbers.is_empty() {
            effects.remove(&effect);
        }
    }

    /// Whether an earlier call of this action counts, and a second one is not safe.
    pub(super) fn forbid_repeat(&self, action: u64, is_repeatable: bool) -> bool {
        let calls = self.by_action.get(&action).into_iter().flatten().map(|number| &self.by_number[number]);
        let mut counted = calls.filter(|call| call.action == Some(action) && call.standing == CallValidity::Counts);
        counted.any(|call| !(call.is_repeatable && is_repeatable))
    }

    /// The number of effects that the calls of this tool may have had.
    pub(super) fn count(&self, tool: &str) -> usize {
        self.counted.get(tool).map_or(0, BTreeMap::len)
    }
}
