//! What has become of a call that may write. The limits, the lists, the pages and the story of a run all follow from it.

use quorate_views::View;
use serde::{Deserialize, Serialize};

use crate::tools::CallOutcome;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallState {
    /// The call has begun, and nobody knows more. It may still be running.
    Unknown,
    Done,
    /// The tool has answered with an error. It may have had an effect before.
    Failed,
    /// The call has not reached the tool.
    NotExecuted,
    /// A person has said that it happened.
    Happened,
    /// A person has said that it did not happen.
    Denied,
    /// The call is done, and people have allowed a second effect.
    WrittenOff,
    /// A person has made an action outside of Quorate.
    ExecutedByHand,
}

/// What somebody learns or decides about a call after its beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallNews {
    /// The call's agent has reported this outcome.
    Ended(CallOutcome),
    Happened,
    /// A person lets it no longer count: it did not happen, or she wants a second effect.
    Freed,
}

/// What people are told about the effect of a call. Keys of rows contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, View)]
pub enum KnownOutcome {
    Running = 0,
    /// In the list of calls, this includes the last three. Elsewhere, the call's result meets the rule of success.
    Done = 1,
    Failed = 2,
    Unknown = 3,
    #[view(rename = "not_made")]
    NotExecuted = 4,
    Refused = 5,
    /// The tool has answered, and has no rule of success.
    Answered = 6,
    /// A person has said that it happened.
    Happened = 7,
    #[view(rename = "made_by_hand")]
    ExecutedByHand = 8,
}

impl KnownOutcome {
    /// The outcomes that the list of calls tells apart.
    pub const LISTED: [Self; 6] =
        [Self::Running, Self::Done, Self::Failed, Self::Unknown, Self::NotExecuted, Self::Refused];
}

impl CallState {
    /// Returns the state after this news. For example, a call that a person has denied is done once its agent reports that.
    #[must_use]
    pub fn after(self, news: CallNews) -> Self {
        match news {
            CallNews::Freed if self.is_done() => Self::WrittenOff,
            CallNews::Freed => Self::Denied,
            CallNews::Happened => Self::Happened,
            CallNews::Ended(_) if self.is_done() => self,
            CallNews::Ended(CallOutcome::Done) => Self::Done,
            CallNews::Ended(_) if self == Self::Denied => self,
            CallNews::Ended(CallOutcome::Failed) => Self::Failed,
            CallNews::Ended(CallOutcome::NotExecuted) => Self::NotExecuted,
            CallNews::Ended(CallOutcome::Unknown) => Self::Unknown,
        }
    }

    /// Whether it is known to have had its effect.
    pub fn is_done(self) -> bool {
        match self {
            Self::Done | Self::Happened | Self::WrittenOff | Self::ExecutedByHand => true,
            Self::Unknown | Self::Failed | Self::NotExecuted | Self::Denied => false,
        }
    }

    /// Whether it may have had an effect that nobody has written off.
    pub fn counts(self) -> bool {
        match self {
            Self::Unknown | Self::Done | Self::Failed | Self::Happened | Self::ExecutedByHand => true,
            Self::NotExecuted | Self::Denied | Self::WrittenOff => false,
        }
    }

    /// Whether a person has let it no longer count.
    pub fn is_freed(self) -> bool {
        matches!(self, Self::Denied | Self::WrittenOff)
    }
}
