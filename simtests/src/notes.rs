//! The questions of the server whose answer can release a call. A simulated person recognizes them as a real one does: by their note.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// A limit is full, cannot judge the action, or may lack calls after a restore.
    Limit,
    IntentRecord,
    ChangedTool,
    /// The action could repeat an earlier effect.
    PassedOver,
    /// Its approval is no longer valid.
    Expired,
    UnknownCall,
    FailedCall,
    BlockedAfterCall,
    /// An owner can confirm the run.
    RestoredRun,
    /// The backup knows that the step has acted.
    RestoredCall,
}

/// Each question with a part of the first line of its note. A note about a limit and an intent record counts as one about the limit.
const WORDS: [(Question, &str); 12] = [
    (Question::Limit, "the limit "),
    (Question::IntentRecord, "another cluster"),
    (Question::ChangedTool, "has changed since"),
    (Question::ChangedTool, "another destination"),
    (Question::PassedOver, "could repeat an earlier call"),
    (Question::PassedOver, "completed before without"),
    (Question::Expired, "has waited too long"),
    (Question::UnknownCall, "is unknown"),
    (Question::FailedCall, "A call has failed"),
    (Question::BlockedAfterCall, "before a gate blocked it"),
    (Question::RestoredRun, "waits for an owner after a restore"),
    (Question::RestoredCall, "needs a check after a restore"),
];

impl Question {
    /// For a note of the server. `None` if it asks nothing about a call.
    pub fn of_note(note: &str) -> Option<Self> {
        let line = note.lines().next()?;
        WORDS.into_iter().find(|(_, words)| line.contains(words)).map(|(question, _)| question)
    }
}
