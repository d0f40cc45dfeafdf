//! Follows which tool calls of a step count for the limit of their rule.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_proto::views::{CallEvent, EventKind};

/// The tool calls of one step, by number.
#[derive(Default)]
pub(super) struct StepCalls(BTreeMap<u64, JournalCall>);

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
        self.0.insert(begun.number(), call);
    }

    /// Applies a later event about a call. Returns whether that call has begun.
    pub(super) fn update(&mut self, kind: &EventKind, event: &CallEvent) -> bool {
        let number = event.number();
        let Some(call) = self.0.get_mut(&number) else { return false };
        match (kind, event.outcome.get(), event.answer.get()) {
            (EventKind::CallEnded(_), Some(CallOutcome::NotExecuted), _) if !call.is_done => {
                call.standing = CallValidity::Void;
            }
            (EventKind::CallEnded(_), Some(CallOutcome::Done), _) => {
                call.is_done = true;
                if call.standing == CallValidity::Denied {
                    call.standing = CallValidity::Counts;
                }
            }
            (EventKind::CallReconciled(_), _, Some(CallAnswer::Happened)) | (EventKind::CallExecutedByHand(_), ..) => {
                call.is_done = true;
                call.standing = CallValidity::Counts;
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
        let mut calls = self.0.range_mut(..=number).map(|(_, call)| call);
        let Some(freed) = calls.next_back() else { return };
        freed.standing = standing;
        for call in calls.filter(|call| call.key == freed.key && (freed.is_done || !call.is_done)) {
            call.standing = CallValidity::Void;
        }
    }

    /// Whether an earlier call of this action counts, and a second one is not safe.
    pub(super) fn forbid_repeat(&self, action: u64, is_repeatable: bool) -> bool {
        let mut counted =
            self.0.values().filter(|call| call.action == Some(action) && call.standing == CallValidity::Counts);
        counted.any(|call| !(call.is_repeatable && is_repeatable))
    }

    /// Calls that are safe to repeat count once for each key.
    pub(super) fn count(&self, tool: &str) -> usize {
        let counted = || self.0.values().filter(|call| call.tool == tool && call.standing == CallValidity::Counts);
        let keys: BTreeSet<_> = counted().filter(|call| call.is_repeatable).map(|call| &call.key).collect();
        keys.len() + counted().filter(|call| !call.is_repeatable).count()
    }
}
