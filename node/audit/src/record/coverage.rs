//! Counts the rules that were checked in a record, and what no rule in it covers.

use std::collections::BTreeMap;

use serde::Serialize;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    checked: BTreeMap<Rule, u64>,
    /// Each gap has its place, such as a step and a tool.
    unchecked: BTreeMap<(Gap, String), u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    Gate,
    FourEyes,
    Answer,
    Approval,
    BoundArgument,
    HashedArgument,
    ArgumentNames,
    CallCount,
    Proposal,
    Require,
    Shown,
    Threshold,
    Amendment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Gap {
    NoRule,
    FreeArguments,
    NoFourEyes,
    Limits,
    Allowed,
    #[serde(rename = "made_by_hand")]
    ExecutedByHand,
    #[serde(rename = "announced")]
    ForeignIntent,
    Secret,
}

impl Coverage {
    pub(super) fn count(&mut self, rule: Rule) {
        *self.checked.entry(rule).or_default() += 1;
    }

    pub(super) fn add_gap(&mut self, gap: Gap, place: String) {
        *self.unchecked.entry((gap, place)).or_default() += 1;
    }

    /// How often the rule applied. It held each time.
    pub fn checked(&self, rule: Rule) -> u64 {
        self.checked.get(&rule).copied().unwrap_or(0)
    }

    /// Each gap with its place and its count.
    pub fn gaps(&self) -> impl Iterator<Item = (Gap, &str, u64)> {
        self.unchecked.iter().map(|((gap, place), count)| (*gap, place.as_str(), *count))
    }
}

impl Rule {
    pub const ALL: [Self; 13] = [
        Self::Gate,
        Self::FourEyes,
        Self::Answer,
        Self::Approval,
        Self::BoundArgument,
        Self::HashedArgument,
        Self::ArgumentNames,
        Self::CallCount,
        Self::Proposal,
        Self::Require,
        Self::Shown,
        Self::Threshold,
        Self::Amendment,
    ];

    pub fn text(self) -> &'static str {
        match self {
            Self::Gate => {
                "A gate had its approval, or did not apply. The gate of a threshold counts in the lines about actions."
            }
            Self::FourEyes => "A decision kept its four-eyes rule.",
            Self::Answer => "A question about calls was answered by the people whom the rules allow.",
            Self::Approval => "A call that is no action had the approvals of its rule in `tools`.",
            Self::BoundArgument => "An argument had the value that the run has.",
            Self::HashedArgument => "A hashed argument had the hash of the value that the run has.",
            Self::ArgumentNames => "A call had no argument besides those of its rule.",
            Self::CallCount => "A call kept the number of calls that its rule allows.",
            Self::Proposal => "An action equalled its proposal, and was executed in order and once.",
            Self::Require => "An action met a condition of `require`.",
            Self::Amendment => "A person left out actions, or corrected only an argument that the rule names.",
            Self::Shown => "An approval had shown the action.",
            Self::Threshold => "An action stayed within its thresholds, and so needed no approval.",
        }
    }
}

impl Gap {
    pub fn text(self) -> &'static str {
        match self {
            Self::NoRule => "A call had no rule, so the agent was free to execute it",
            Self::FreeArguments => "A call had arguments that the agent was free to choose",
            Self::NoFourEyes => "An approval had no four-eyes rule, so the requester could give it",
            Self::Secret => "A secret is masked, so only the server has checked it, and the results that repeat it",
            Self::Limits => "An action had limits across runs, which one record cannot show",
            Self::Allowed => "A person allowed a call that a limit or an intent record had stopped",
            Self::ForeignIntent => {
                "Another cluster wrote an intent record for a call, so only its lost record of the run could show that the rules held"
            }
            Self::ExecutedByHand => "A person executed an action by hand, so no rule has checked its arguments",
        }
    }
}
