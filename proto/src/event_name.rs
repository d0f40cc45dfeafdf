//! The names of the events in a run's record.

macro_rules! event_names {
    ($($variant:ident = $name:literal,)*) => {
        /// The state machine writes these names, and the story of a run matches on all of them. So a new event does not compile
        /// until it has its place in the story.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EventName {
            $($variant,)*
        }

        impl EventName {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// `None` for an event of a newer release.
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|known| known.as_str() == name)
            }
        }
    };
}

event_names! {
    Started = "started",
    Reached = "reached",
    WorkItemOpened = "work_item_opened",
    Claimed = "claimed",
    Renewed = "renewed",
    LeaseEnded = "lease_ended",
    Refused = "refused",
    Escalated = "escalated",
    CheckStarted = "check_started",
    CheckEnded = "check_ended",
    CheckFailed = "check_failed",
    CheckEscalated = "check_escalated",
    Returned = "returned",
    Completed = "completed",
    Passed = "passed",
    Joined = "joined",
    Rewound = "rewound",
    EventHeld = "event_held",
    Overdue = "overdue",
    Ended = "ended",
    Cancelled = "cancelled",
    HoldSet = "hold_set",
    HoldReleased = "hold_released",
    Reassigned = "reassigned",
    StopRequested = "stop_requested",
    StopDeclined = "stop_declined",
    GivenBack = "given_back",
    ClaimEnded = "claim_ended",
    Paused = "paused",
    PauseEnded = "pause_ended",
    Reported = "reported",
    Blocked = "blocked",
    RuleHeld = "rule_held",
    ReaderRemoved = "reader_removed",
    CallBegun = "call_begun",
    CallEnded = "call_ended",
    CallRefused = "call_refused",
    CallFreed = "call_freed",
    CallRepeated = "call_repeated",
    CallSettled = "call_settled",
    CallOmitted = "call_omitted",
    ReceiptIssued = "receipt_issued",
    ActionProposed = "action_proposed",
    ActionsWithdrawn = "actions_withdrawn",
    ActionsFixed = "actions_fixed",
    CallsShown = "calls_shown",
    ActionSkipped = "action_skipped",
    ToolRead = "tool_read",
    TokensUsed = "tokens_used",
    Commented = "commented",
    OneOfSeveral = "one_of_several",
    VerdictHidden = "verdict_hidden",
    SampleEnded = "sample_ended",
    Restored = "restored",
    Confirmed = "confirmed",
    Answered = "answered",
    CallMadeByHand = "call_made_by_hand",
    ActionsAmended = "actions_amended",
    ApprovalsVoided = "approvals_voided",
    ToolDescribed = "tool_described",
    RefusalExplained = "refusal_explained",
}
