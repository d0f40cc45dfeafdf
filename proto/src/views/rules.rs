//! The rules that a journal records for auditors.

use agentprocess::json::Value;
use quorate_views::tool_rule::ToolRuleView;
use quorate_views::{OrderedMap, Raw, View};

/// The rule with which a call began, and how the call has met it.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct RecordedRule {
    #[view(flatten)]
    pub bound: ToolRuleView,
    /// The number of the action that the call makes.
    pub action: Raw<u64>,
    /// The first approval that has shown and approved the action.
    pub approved_in: Raw<String>,
    pub also_approved_in: Raw<Vec<String>>,
    /// The tiers that the action needs, if its rule has tiers.
    pub needed_approvals: Raw<Vec<String>>,
    /// The feature level by which the shard has read the arguments.
    pub level: Raw<u64>,
    /// The last person who has let the call pass a limit or an intent record.
    pub allowed_by: Option<String>,
    pub also_allowed_by: Vec<String>,
    /// The limits that had stopped a call which a person has then executed by hand.
    pub stopped_by: Raw<Vec<String>>,
    /// When another cluster has written the intent record of the call.
    #[view(rename = "announcedAt")]
    pub foreign_intent_at: Raw<String>,
}

impl RecordedRule {
    /// The ids of the approvals that have approved the action, the first one last.
    pub fn approvals_given(&self) -> Vec<String> {
        self.also_approved_in.get().into_iter().flatten().chain(self.approved_in.get()).collect()
    }

    /// The people who have allowed the call although the server had stopped it, in that order.
    pub fn overriders(&self) -> impl Iterator<Item = &str> {
        self.also_allowed_by.iter().chain(&self.allowed_by).map(String::as_str)
    }
}

/// The gate that a run passes next, or the rules for the decision that follows.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient)]
pub struct HeldRule {
    /// Each item is a [`Need`](crate::controls::Need).
    pub gate: Option<Vec<Value>>,
    /// The number of the bindings.
    pub bindings: Option<u64>,
    pub protected: Option<bool>,
    pub second_person: bool,
    /// An empty object if the decision has no such rule.
    pub four_eyes: Raw<FourEyesRule>,
    /// The address of the person, if the rule needs it.
    pub address: Raw<Option<String>>,
}

/// The rules for who may answer a question about calls.
#[derive(Clone, Debug, Default, View)]
#[view(lenient)]
pub struct AnswerRules {
    /// The address of the person, if a rule needs it.
    #[view(optional)]
    pub address: Raw<Option<String>>,
    pub protected: bool,
    pub second_person: bool,
    /// The rule of each approval that the answer stands for.
    pub four_eyes: OrderedMap<FourEyesRule>,
}

/// The people whom a step excludes, as in the bindings.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, snake_case)]
pub struct FourEyesRule {
    pub requester: Raw<bool>,
    pub approvers_of: Vec<String>,
    pub workers_of: Vec<String>,
    /// The paths in run data that name excluded people.
    pub people_in: Vec<String>,
}

impl FourEyesRule {
    pub fn is_empty(&self) -> bool {
        let lists = [&self.approvers_of, &self.workers_of, &self.people_in];
        !self.requester.is_present() && lists.into_iter().all(Vec::is_empty)
    }
}
