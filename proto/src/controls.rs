//! The rules that keep runs from getting around an approval (GATES).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use serde::{Deserialize, Serialize};

use crate::actions::ActionRule;
use crate::condition::{Comparison, Condition, Relation};
use crate::principal::Principal;
use crate::tiers::Tier;
use crate::titles::Titles;
use crate::tools::ToolRules;

/// How many needs all gates of a process have at most. A search for a way tries their subsets.
pub const NEEDS_MAX: usize = 12;

/// What a run needs to reach a step or a finish, by its id.
pub type Gates = BTreeMap<String, Vec<Need>>;

/// The controls in a process's bindings, such as gates and tool rules. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Controls {
    pub gates: Gates,
    /// What the four-eyes rules exclude besides their `Exclusion`, by step id.
    pub excluded: BTreeMap<String, InvolvedPeople>,
    /// The only ones who may send an event, by its name.
    pub senders: BTreeMap<String, BTreeSet<Principal>>,
    /// Whether weaker rules need a second person.
    pub protected: bool,
    /// Earlier versions have other steps, routes or approvers than the latest, so the rules may not fit them. In a protected process,
    /// it is the latest. No file has this field.
    pub first_version: u32,
    pub tools: ToolRules,
    /// What outbound webhooks have besides their `OutboundWebhook`, by name.
    pub outbound: BTreeMap<String, OutboundSecrets>,
    /// The requester may cancel a run while all its open steps are among these (RUN-COMMENT).
    pub withdraw_at: BTreeSet<String>,
    /// The approvals that nobody may give as one of several.
    pub one_by_one: BTreeSet<String>,
    pub titles: Titles,
    /// By step id: the percentage of runs that hide the verdict of its advisory check until an approval has decided.
    pub blind: BTreeMap<String, u8>,
}

impl Controls {
    /// The section `gates`, and the needs that the section `actions` implies.
    pub fn all_gates(&self) -> Gates {
        let mut implied = BTreeMap::<_, Vec<&ActionRule>>::new();
        for bound in self.tools.actions() {
            for tier in bound.action.tiers() {
                implied.entry((bound.executed_in, tier.approval.as_str())).or_default().push(bound.action);
            }
        }
        let mut gates = self.gates.clone();
        for ((executed_in, approval), rules) in implied {
            let (gate, need) =
                (gates.entry(executed_in.to_owned()).or_default(), implied_need(executed_in, approval, &rules));
            if !gate.contains(&need) {
                gate.push(need);
            }
        }
        gates
    }

    /// Whether the process has opted in to refusals that earlier releases lacked.
    pub fn is_strict(&self) -> bool {
        self.protected || !self.gates.is_empty() || !self.senders.is_empty() || !self.tools.is_empty()
    }
}

/// The need that the actions of a step add to its gate. If only some runs have it, each of its comparisons names one proposing step.
fn implied_need(executed_in: &str, approval: &str, rules: &[&ActionRule]) -> Need {
    let is_conditional =
        rules.iter().any(|rule| rule.has_own_route || rule.tier(approval).is_some_and(Tier::has_threshold));
    let proposers: BTreeSet<_> = rules.iter().filter(|_| is_conditional).flat_map(|rule| &rule.proposed_in).collect();
    let comparison = |proposer| Comparison {
        path: format!("steps.{proposer}.actions.{executed_in}"),
        relation: Relation::Equals,
        value: Value::Bool(true),
    };
    let condition = Condition(proposers.into_iter().map(comparison).collect());
    Need { approval: approval.to_owned(), formerly: Vec::new(), condition }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// The id of an approval that must count.
    pub approval: String,
    /// The ids of the same approval in older versions.
    pub formerly: Vec<String>,
    /// The need applies unless a comparison is known to be false.
    pub condition: Condition,
}

impl Need {
    /// The ids of the approval, the present one first.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        [&self.approval].into_iter().chain(&self.formerly).map(String::as_str)
    }

    /// Converts the need to JSON, as in the bindings and in signed records.
    pub fn to_json(&self) -> Value {
        let mut fields = Object::new();
        fields.set("needs", self.approval.as_str());
        if !self.formerly.is_empty() {
            fields.set("formerly", self.formerly.iter().cloned().map(Value::from).collect::<Vec<_>>());
        }
        if !self.condition.0.is_empty() {
            fields.set("if", self.condition.to_json());
        }
        fields.into()
    }

    pub fn from_json(fields: &Object) -> Option<Self> {
        let condition =
            fields.get("if").map_or(Some(Condition::default()), |json| Condition::from_json(json.as_object()?));
        let formerly = fields.get("formerly").and_then(Value::as_array).unwrap_or_default();
        let formerly = formerly.iter().filter_map(Value::as_str).map(str::to_owned).collect();
        Some(Self { approval: fields.get("needs")?.as_str()?.to_owned(), formerly, condition: condition? })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvolvedPeople {
    /// The people at these paths of run data.
    pub people_in: BTreeSet<String>,
    /// The ids of the tasks and agent steps whose workers count as involved, in any attempt.
    pub workers_of: BTreeSet<String>,
}

/// Names of secrets in the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboundSecrets {
    /// A second secret that also signs, during a rotation.
    pub second: Option<String>,
    /// The value of each header, by its name.
    pub headers: BTreeMap<String, String>,
}
