//! What the limits know about actions that wait for an approval.

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::id::WorkItemId;
use crate::limits::CounterId;
use crate::question::LimitUnit;

/// An approval can allow this many actions past their limits. The others get a question of their own.
pub const SEEN_MAX: usize = 100;
/// Maximum length of one [`LimitFinding::seen`].
pub const SEEN_BYTES_MAX: usize = 80;

/// One waiting action under one limit, as the shard of its run knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    pub item: WorkItemId,
    pub action: u32,
    pub limit: String,
    /// Changes with the limit's rule.
    pub digest: String,
    pub demands: Vec<Demand>,
    /// Why the limit cannot judge the action, or one of its currencies.
    pub doubt: Option<String>,
    /// The limit's period, such as `1d` or `2027-01`. `None` for `once_for`.
    pub period: Option<String>,
    pub waits: bool,
    /// What the reader's approval does if the action neither fits nor waits.
    pub then: AfterApproval,
    pub is_restricted: bool,
    /// Whether the counters may lack calls, since they still take in earlier ones.
    pub is_recounting: bool,
}

/// What a call adds to one counter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Demand {
    pub counter: CounterId,
    pub amount: Amount,
    pub at_most: Amount,
    pub unit: LimitUnit,
}

/// An entry of `limits` in the view of what an open approval allows (`docs/reference/profiles/actions.md`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LimitFinding {
    pub action: u32,
    pub limit: String,
    pub state: LimitState,
    /// What happens after an approval. Set unless the action fits the limit, or the state is unknown.
    pub then: Option<AfterApproval>,
    /// Decimal numbers, in major units if there is a currency. `used` has the earlier actions of the same work item. It is missing if it is
    /// not known, and in a restricted process.
    pub used: Option<String>,
    pub added: Option<String>,
    pub at_most: Option<String>,
    pub currency: Option<String>,
    /// Whether those numbers count actions.
    pub is_count: bool,
    pub period: Option<String>,
    /// For a repeated value: when another action with that value began, and in which run.
    pub first_at: Option<String>,
    pub run: Option<String>,
    /// For a value repeated within the work item: the number of the earlier action.
    pub same_as: Option<u32>,
    /// Why the limit cannot judge the action.
    pub why: Option<String>,
    /// A client that has shown this finding sends this text with the approval, as a [`Grant::Saw`](crate::Grant::Saw).
    pub seen: Option<String>,
}

impl LimitFinding {
    pub fn first_time(&self) -> Option<Timestamp> {
        Timestamp::parse(self.first_at.as_deref()?)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LimitState {
    /// A limit with a period has one such finding for each currency: that of its fullest counter.
    Fits,
    Full,
    Repeated,
    CannotJudge,
    /// A shard did not answer, or the limit still takes in earlier calls.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What becomes of an action that does not fit, if the reader approves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AfterApproval {
    /// Her approval lets it go past the limit.
    Allowed,
    /// She is one of the two people who must allow it.
    SecondPerson,
    Waits,
    /// Nobody may let it go past the limit.
    Refused,
    /// The people who may allow the call get a question before it is made.
    #[serde(other)]
    Asked,
}
