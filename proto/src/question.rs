//! What the server asks people, and what they answer (`docs/contributors/adr/questions.md`).
//!
//! These types are stored as [`Named`](crate::codec::Named) values, so each struct and variant can gain optional fields.

use std::collections::BTreeMap;

use agentprocess::time::{Span, Timestamp};
use quorate_views::View;
use serde::{Deserialize, Serialize};

use crate::actions::Show;
use crate::amount::Amount;
use crate::id::RunId;
use crate::limits::AllowedBy;
use crate::money::Money;
use crate::named_values::named_values;
use crate::tools::CallAnswer;

/// Why the server has given a step to people. `can_skip`: the step can go on without the action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    UnknownCall {
        call: u32,
        tool: String,
    },
    FailedAction {
        call: u32,
        tool: String,
    },
    /// A gate has blocked the step after it had called tools, and is open again.
    CallsBeforeBlock {},
    StoppedCall(StoppedCall),
    /// `schema` is the hash of the tool's present input schema.
    ChangedTool {
        action: u32,
        tool: String,
        schema: String,
        can_skip: bool,
        definition: Option<DefinitionDoubt>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        moved: Option<MovedDestination>,
    },
    /// The action could repeat an earlier effect of its run. Below feature level 7 there is only one cause, and no `earlier`: a person
    /// has completed the step without this action, and a rework has led there again.
    PassedOverAction {
        action: u32,
        tool: String,
        can_skip: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        earlier: Option<EarlierEffects>,
    },
    /// The action needs a value that no result of an earlier action has.
    MissingResult {
        action: u32,
        why: String,
        can_skip: bool,
    },
    /// The present rules or approvals do not allow the action.
    ImpossibleAction {
        action: u32,
        why: String,
    },
    ExpiredApproval {
        action: u32,
        tool: String,
        approval: String,
        given_at: Timestamp,
        valid_for: Span,
        can_skip: bool,
    },
    /// `facts` are what the backup knows. `needs_check`: it knows that the step has acted.
    Restored {
        needs_check: bool,
        facts: Vec<String>,
    },
    /// Like [`Self::PassedOverAction`], for a call with bound arguments.
    PassedOverCall {
        tool: String,
        earlier: EarlierEffects,
    },
}

/// The effects of a run that its present proposals do not explain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierEffects {
    /// Identifies the present list of actions. An answer holds only for that list.
    pub round: u64,
    /// At most [`Self::NAMED_MAX`] effects. Either all are of another cluster, or none is.
    pub effects: Vec<EarlierEffect>,
    /// The number of effects that are not named.
    pub omitted: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EarlierEffect {
    /// The action has a call that has or may have happened.
    Called {
        action: u32,
    },
    Skipped {
        action: u32,
    },
    /// A person has completed the step while the action was open. She may have executed it by hand.
    Completed {
        action: u32,
        by: String,
        at: Timestamp,
    },
    /// Another cluster has an intent record for a call that equals none of the run's actions.
    OtherCluster {
        at: Option<Timestamp>,
        /// Whether an approver had corrected it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_corrected: bool,
    },
    /// A person has completed a step that can write, and no action says what she has done. `step` is an id, as in the next variant.
    CompletedStep {
        step: String,
        by: String,
        at: Timestamp,
    },
    /// A call that has or may have happened, with bound values that the run no longer has.
    DirectCall {
        step: String,
        call: u32,
        tool: String,
    },
    /// An approver has corrected the action, and its call has or may have happened. The agent has proposed it without the correction.
    Corrected {
        action: u32,
    },
}

impl EarlierEffects {
    pub const NAMED_MAX: usize = 12;

    /// Keeps the first effects and counts the others. Returns `None` if there are none.
    pub fn new(round: u64, mut effects: Vec<EarlierEffect>) -> Option<Self> {
        let omitted = effects.len().saturating_sub(Self::NAMED_MAX);
        effects.truncate(Self::NAMED_MAX);
        (!effects.is_empty()).then_some(Self { round, effects, omitted })
    }

    pub fn are_of_other_cluster(&self) -> bool {
        matches!(self.effects.first(), Some(EarlierEffect::OtherCluster { .. }))
    }

    /// Whether a person who has seen these has seen the others. Of those that are not named, she knows only the number.
    pub fn include(&self, others: &Self) -> bool {
        let has_all = if self.omitted == 0 {
            others.omitted == 0 && others.effects.iter().all(|effect| self.effects.contains(effect))
        } else {
            others.omitted <= self.omitted
        };
        has_all && self.round == others.round && self.are_of_other_cluster() == others.are_of_other_cluster()
    }

    pub fn actions(&self) -> impl Iterator<Item = u32> {
        self.effects.iter().filter_map(|effect| match effect {
            EarlierEffect::Called { action }
            | EarlierEffect::Skipped { action }
            | EarlierEffect::Corrected { action }
            | EarlierEffect::Completed { action, .. } => Some(*action),
            EarlierEffect::OtherCluster { .. }
            | EarlierEffect::CompletedStep { .. }
            | EarlierEffect::DirectCall { .. } => None,
        })
    }
}

/// Where a call was to land when it was proposed, and where its maker would send it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedDestination {
    pub from: String,
    pub to: String,
}

/// Why the definition of a tool, which pages have from the proposer, may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DefinitionDoubt {
    /// The maker has another one.
    Differs {},
    NotCompared {},
}

/// A call that limits or intent records have stopped before it began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoppedCall {
    pub tool: String,
    pub action: Option<u32>,
    /// The idempotency key.
    pub key: String,
    pub causes: Vec<StopCause>,
    pub has_later_actions: bool,
    pub can_skip: bool,
    /// The names of the first of two people who must allow it. Empty until she has.
    pub first_person: Vec<String>,
    /// The limits that she has let it pass. `None` stands for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_limits: Option<Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopCause {
    /// `allowed_by` is the rule at the time of the question. An answer is judged by the present one.
    Limit { name: String, breach: Breach, allowed_by: Option<AllowedBy> },
    /// Another cluster has created this object. `once_for` names the limit whose value the object stands for.
    #[serde(rename = "Announcement")]
    IntentRecord { name: String, number: u32, at: Option<Timestamp>, once_for: Option<String> },
}

/// Why a limit stops a call. Those who get the step of a restricted run learn nothing of other runs, so `run` and `used` are `None` then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Breach {
    CannotJudge {
        why: String,
    },
    Repeated {
        values: Vec<String>,
        first_at: Option<Timestamp>,
        run: Option<RunId>,
    },
    Full {
        at_most: Amount,
        used: Option<Amount>,
        added: Amount,
        unit: LimitUnit,
        /// The limit's period, such as `1d` or `2027-01`.
        period: String,
        for_each: Vec<String>,
    },
    Restored {
        at: Timestamp,
        process: String,
    },
    /// Below feature level 6, only the note has the details.
    NotStored {},
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitUnit {
    Actions {},
    /// `currency` is that of the counter, and empty if it adds all currencies.
    Amount {
        currency: String,
        show: Option<Box<Show>>,
    },
    /// The counter's numbers differ from major units by this many digits.
    Money {
        currency: String,
        decimals: u32,
    },
}

impl LimitUnit {
    /// A number of the counter as money, if it is that.
    pub fn money(&self, amount: Amount) -> Option<Money> {
        let Self::Money { currency, decimals } = self else { return None };
        Some(Money { currency: currency.clone(), amount: amount.shifted(*decimals)? })
    }
}

impl Question {
    /// A call that both a limit and an intent record stop has two.
    pub fn kinds(&self) -> Vec<QuestionKind> {
        let kind = match self {
            Self::StoppedCall(stopped) => {
                let mut kinds: Vec<_> = stopped.causes.iter().map(StopCause::kind).collect();
                kinds.sort();
                kinds.dedup();
                return kinds;
            }
            Self::UnknownCall { .. } => QuestionKind::UnknownCall,
            Self::FailedAction { .. } => QuestionKind::FailedCall,
            Self::CallsBeforeBlock {} => QuestionKind::CallsBeforeBlock,
            Self::ChangedTool { .. } => QuestionKind::ChangedTool,
            Self::PassedOverAction { .. } | Self::PassedOverCall { .. } => QuestionKind::PassedOverAction,
            Self::MissingResult { .. } => QuestionKind::MissingResult,
            Self::ImpossibleAction { .. } => QuestionKind::ImpossibleAction,
            Self::ExpiredApproval { .. } => QuestionKind::ExpiredApproval,
            Self::Restored { needs_check: false, .. } => QuestionKind::RestoredRun,
            Self::Restored { needs_check: true, .. } => QuestionKind::RestoredStep,
        };
        vec![kind]
    }

    /// The action that the server has stopped before its call.
    pub fn stopped_action(&self) -> Option<u32> {
        match self {
            Self::StoppedCall(stopped) => stopped.action,
            Self::ChangedTool { action, .. }
            | Self::PassedOverAction { action, .. }
            | Self::MissingResult { action, .. }
            | Self::ImpossibleAction { action, .. }
            | Self::ExpiredApproval { action, .. } => Some(*action),
            Self::UnknownCall { .. }
            | Self::FailedAction { .. }
            | Self::CallsBeforeBlock {}
            | Self::PassedOverCall { .. }
            | Self::Restored { .. } => None,
        }
    }

    /// The earlier actions that the stopped one could repeat.
    pub fn earlier_actions(&self) -> Vec<u32> {
        let (Self::PassedOverAction { earlier: Some(earlier), .. } | Self::PassedOverCall { earlier, .. }) = self
        else {
            return Vec::new();
        };
        earlier.actions().collect()
    }

    /// The tool whose definition the proposer has given, and the maker has not confirmed.
    pub fn unconfirmed_tool(&self) -> Option<&str> {
        if let Self::ChangedTool { tool, definition: Some(_), .. } = self { Some(tool) } else { None }
    }

    pub fn can_skip(&self) -> bool {
        match self {
            Self::StoppedCall(StoppedCall { can_skip, .. })
            | Self::ChangedTool { can_skip, .. }
            | Self::PassedOverAction { can_skip, .. }
            | Self::MissingResult { can_skip, .. }
            | Self::ExpiredApproval { can_skip, .. } => *can_skip,
            Self::UnknownCall { .. }
            | Self::FailedAction { .. }
            | Self::CallsBeforeBlock {}
            | Self::PassedOverCall { .. }
            | Self::ImpossibleAction { .. }
            | Self::Restored { .. } => false,
        }
    }
}

impl StopCause {
    fn kind(&self) -> QuestionKind {
        match self {
            Self::Limit { .. } => QuestionKind::Limit,
            Self::IntentRecord { .. } => QuestionKind::IntentRecord,
        }
    }
}

named_values! {
    /// Everything that a person can be asked, also by a process or by an agent. Each kind has its rows in the table of answers.
    QuestionKind {
        Approval = "approval",
        Task = "task",
        UnsureCheck = "unsure_check",
        /// An escalation by an agent or an operator.
        Escalation = "escalation",
        /// An escalation at a step that still has actions to make.
        EscalatedActions = "escalated_actions",
        UnknownCall = "unknown_call",
        FailedCall = "failed_call",
        /// No work item asks this. An owner can want a second effect.
        DoneCall = "done_call",
        CallsBeforeBlock = "calls_before_block",
        Limit = "limit",
        IntentRecord = "announcement",
        ChangedTool = "changed_tool",
        PassedOverAction = "passed_over_action",
        MissingResult = "missing_result",
        ImpossibleAction = "impossible_action",
        ExpiredApproval = "expired_approval",
        RestoredRun = "restored_run",
        RestoredStep = "restored_step",
    }
}

named_values! {
    /// Each way to answer. Those with a work item have the names of its decisions.
    Answer {
        Approve = "approved",
        ApproveSeveral = "approved_with_others",
        Reject = "rejected",
        Return = "returned",
        /// An operator returns many steps at once, without seeing each.
        ReturnSeveral = "returned_with_others",
        Skip = "skipped",
        ExecutedByHand = "made_by_hand",
        Complete = "completed",
        Fail = "failed",
        Happened = "happened",
        NotHappened = "not_happened",
        Again = "again",
        Free = "freed",
        Confirm = "confirmed",
        Reassign = "reassigned",
        /// An approval without some of its actions.
        LeaveOut = "left_out",
        Correct = "corrected",
    }
}

impl From<CallAnswer> for Answer {
    fn from(answer: CallAnswer) -> Self {
        match answer {
            CallAnswer::Happened => Self::Happened,
            CallAnswer::NotHappened => Self::NotHappened,
            CallAnswer::Again => Self::Again,
            CallAnswer::Skip => Self::Skip,
        }
    }
}

/// An answer in the journal of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenAnswer {
    pub question: Vec<QuestionKind>,
    pub answer: Answer,
    /// The number of the work item. `None` for a call, and for a confirmation.
    pub item: Option<u32>,
    pub call: Option<u32>,
    pub note: String,
    /// Whether the answer changes nothing until another person gives the same one.
    pub needs_second_person: bool,
    /// Whether the run's requester gave the answer, under any of her names.
    pub is_by_requester: bool,
    /// She has returned a stopped call, but may not let it pass any of its limits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waives_no_limit: bool,
}

/// What one person can answer to an open work item. It has names instead of values, so that a client can read the view of a newer server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, View)]
#[serde(default, rename_all = "camelCase")]
pub struct Offer {
    pub question: Vec<String>,
    pub answers: Vec<String>,
    /// The entries of `answers` that a second person must also give.
    pub needs_second_person: Vec<String>,
    /// The other answers that the question takes, each with the reason why this person may not give it.
    pub refused: BTreeMap<String, String>,
    /// Whether a return can release calls. A client then shows them, as for an approval.
    pub shows_calls: bool,
    /// Whether her return allows nothing. The limits then judge the call again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[view(optional)]
    pub checks_again: bool,
}

impl Offer {
    pub fn asks(&self, kind: QuestionKind) -> bool {
        self.question.iter().any(|own| own == kind.as_str())
    }

    pub fn has(&self, answer: Answer) -> bool {
        self.answers.iter().any(|own| own == answer.as_str())
    }

    pub fn needs_second_person(&self, answer: Answer) -> bool {
        self.needs_second_person.iter().any(|own| own == answer.as_str())
    }

    pub fn refusal(&self, answer: Answer) -> Option<&str> {
        self.refused.get(answer.as_str()).map(String::as_str)
    }

    /// Whether the agents go on to make calls after a return, without deciding on them anew.
    pub fn return_executes_calls(&self) -> bool {
        let kinds = [QuestionKind::EscalatedActions, QuestionKind::MissingResult, QuestionKind::ImpossibleAction];
        !self.checks_again && (self.shows_calls || kinds.into_iter().any(|kind| self.asks(kind)))
    }

    /// Whether a return makes a call that the server has stopped.
    pub fn has_stopped_call(&self) -> bool {
        !self.checks_again && (self.asks(QuestionKind::Limit) || self.asks(QuestionKind::IntentRecord))
    }
}
