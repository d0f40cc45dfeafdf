//! The [`CallState`] of a call. Its row keeps the revisions of the events behind that state, and only this file interprets them.

use quorate_proto::call_state::{CallNews, CallState};
use quorate_proto::tools::CallOutcome;

use super::calls::CallRow;

impl CallRow {
    pub(crate) fn state(&self) -> CallState {
        let is_freed = self.freed.is_some() && !self.details.counts_again;
        match (self.outcome(), self.details.confirmed) {
            (CallOutcome::Done, _) if is_freed => CallState::WrittenOff,
            _ if is_freed => CallState::Denied,
            (_, Some(confirmed)) if confirmed == self.begun => CallState::ExecutedByHand,
            (_, Some(_)) => CallState::Happened,
            (CallOutcome::Done, None) => CallState::Done,
            (CallOutcome::Failed, None) => CallState::Failed,
            (CallOutcome::Unknown, None) => CallState::Unknown,
            (CallOutcome::NotExecuted, None) => CallState::NotExecuted,
        }
    }

    /// Updates the call with this news, whose event is in `revision`.
    pub(crate) fn learn(&mut self, news: CallNews, revision: u64) {
        let before = self.state();
        match news {
            CallNews::Ended(outcome) => {
                // The person who said that it did not happen has not asked for a second effect.
                self.details.counts_again |= before == CallState::Denied && outcome == CallOutcome::Done;
                if self.ended.is_some() {
                    // Its program was told that the outcome is unknown. If it calls again, that is a retry.
                    self.details.seen_in = None;
                }
                self.ended = Some((outcome, revision));
            }
            CallNews::Happened => {
                if !before.is_done() {
                    // Its program has not learned this. If it calls again, that is a retry.
                    self.details.seen_in = None;
                }
                self.details.confirmed = Some(revision);
                self.details.counts_again = self.freed.is_some();
            }
            CallNews::Freed => {
                self.freed.get_or_insert(revision);
                self.details.counts_again = false;
            }
        }
        debug_assert_eq!(self.state(), before.after(news), "the row of a call differs from its state");
    }

    /// Marks a new row as executed by hand. Its one event both begins the call and has its result.
    pub(crate) fn mark_executed_by_hand(&mut self) {
        self.details.confirmed = Some(self.begun);
        self.details.seen_in = None;
        self.is_of_claim = false;
    }

    /// What its agent has reported, unless a person has said that it happened.
    pub(crate) fn outcome(&self) -> CallOutcome {
        match self.details.confirmed {
            Some(_) => CallOutcome::Done,
            None => self.ended.map_or(CallOutcome::Unknown, |(outcome, _)| outcome),
        }
    }

    /// The revision that has its result. What the tool has answered is worth more than a person's reference.
    pub(crate) fn recorded(&self) -> Option<u64> {
        match self.ended {
            Some((CallOutcome::Done, revision)) => Some(revision),
            other => self.details.confirmed.or(other.map(|(_, revision)| revision)),
        }
    }

    /// The revision in which a person has decided its outcome.
    pub(crate) fn reconciled_in(&self) -> Option<u64> {
        if self.state() == CallState::Denied { self.freed } else { self.details.confirmed }
    }

    /// Whether a person had freed it, and it has then turned out to be done.
    pub(crate) fn was_freed_in_error(&self) -> bool {
        self.details.counts_again
    }

    pub(crate) fn is_freed(&self) -> bool {
        self.state().is_freed()
    }

    pub(crate) fn counts(&self) -> bool {
        self.state().counts()
    }
}
