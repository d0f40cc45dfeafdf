//! The calls that agents make of outside tools, and the rules for them (TOOL-JOURNAL, RECEIPT).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::time::Span;
use quorate_views::tool_rule::ToolRuleView;
use quorate_views::{Fields, Raw, View};
use serde::{Deserialize, Serialize};

use crate::actions::{ActionRule, filled, object_of, one_or_many};
use crate::calendar::Calendar;
use crate::codec::Named;
use crate::condition::Condition;
use crate::limits::{AllowedBy, Clearance, Limit};
use crate::money::AmountRule;
use crate::showing::{NameSource, ValueKind};
use crate::tiers::Tier;

/// The sections `tools`, `actions` and `receipts` of the bindings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolRules {
    /// The rule of each tool, by step id and then by `SERVER/TOOL`.
    pub steps: BTreeMap<String, BTreeMap<String, ToolRule>>,
    /// What each step's receipt requires, by step id.
    pub receipts: BTreeMap<String, Approved>,
}

impl ToolRules {
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.receipts.is_empty()
    }

    pub fn rule(&self, step: &str, tool: &str) -> Option<&ToolRule> {
        self.steps.get(step)?.get(tool)
    }

    /// The rules of the section `actions`.
    pub fn actions(&self) -> impl Iterator<Item = BoundAction<'_>> {
        let rules =
            self.steps.iter().flat_map(|(step, tools)| tools.iter().map(move |(tool, rule)| (step, tool, rule)));
        rules.filter_map(|(executed_in, tool, rule)| {
            Some(BoundAction { executed_in, tool, rule, action: rule.action()? })
        })
    }

    pub fn limits(&self) -> impl Iterator<Item = (&String, &Limit, &ActionRule)> {
        self.actions()
            .flat_map(|bound| bound.action.limits.iter().map(move |(name, limit)| (name, limit, bound.action)))
    }

    /// The rule by which a step proposes calls of a tool.
    pub fn proposal(&self, step: &str, tool: &str) -> Option<BoundAction<'_>> {
        self.actions().find(|bound| bound.tool == tool && bound.action.proposed_in.contains(step))
    }

    /// The approvals that the approver of this one may not give, since they are tiers of one rule.
    pub fn other_tiers(&self, approval: &str) -> BTreeSet<&str> {
        let rules = self.actions().filter(|bound| !bound.action.same_approver && bound.action.tier(approval).is_some());
        let all = rules.flat_map(|bound| bound.action.tiers()).map(|tier| tier.approval.as_str());
        all.filter(|other| *other != approval).collect()
    }

    pub fn executes_actions(&self, step: &str) -> bool {
        self.actions().any(|bound| bound.executed_in == step)
    }

    /// What the bindings say about a tool, in whichever step. `None` leaves it to the tool's own hint.
    pub fn writes(&self, tool: &str) -> Option<bool> {
        let said = |rule: &ToolRule| if rule.has_limits() { Some(true) } else { rule.writes };
        self.steps.values().filter_map(|tools| said(tools.get(tool)?)).max()
    }

    /// Whether a step can act on other systems. In doubt it can: only the worker knows the hints of a tool.
    pub fn may_write(&self, step: &str) -> bool {
        let mut tools = self.steps.get(step).into_iter().flat_map(BTreeMap::keys);
        self.receipts.contains_key(step) || tools.any(|tool| self.writes(tool) != Some(false))
    }

    /// Whether a second call of a tool with this rule does no harm.
    pub fn is_repeatable(&self, rule: Option<&ToolRule>, tool: &str) -> bool {
        rule.is_some_and(|rule| rule.repeatable) || self.writes(tool) == Some(false)
    }

    /// Whether any step keeps only hashes for this tool. A refused call in another step has the same secrets.
    pub fn is_secret(&self, tool: &str) -> bool {
        self.steps.values().filter_map(|tools| tools.get(tool)).any(|rule| rule.hash_only)
    }

    /// The paths of all values that the rules rely on.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        let rules = self.steps.values().flat_map(BTreeMap::values).map(|rule| &rule.approved);
        let bound = rules.chain(self.receipts.values()).flat_map(|approved| approved.values.values());
        let checks = self.actions().flat_map(|bound| bound.action.checks());
        let counted = self.limits().flat_map(|(_, limit, _)| &limit.for_each).filter(|place| !place.starts_with('/'));
        bound.chain(counted).map(String::as_str).chain(checks.filter_map(|check| check.path()))
    }
}

/// One rule of the section `actions`, with its place.
#[derive(Clone, Copy)]
pub struct BoundAction<'a> {
    pub executed_in: &'a str,
    pub tool: &'a str,
    pub rule: &'a ToolRule,
    pub action: &'a ActionRule,
}

/// Values of a run, and the approvals that must have seen them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approved {
    pub approvals: BTreeSet<String>,
    /// A path into run data for each name.
    pub values: BTreeMap<String, String>,
}

#[derive(View)]
#[view(optional)]
struct ReceiptRule {
    approval: Raw<Value>,
    values: Raw<Object>,
}

impl Approved {
    /// The rule of a receipt, as in the bindings.
    pub fn to_json(&self) -> Object {
        ReceiptRule { approval: self.approval_json(), values: self.paths_json() }.into_object()
    }

    fn approval_json(&self) -> Raw<Value> {
        (!self.approvals.is_empty()).then(|| one_or_many(&self.approvals)).into()
    }

    fn paths_json(&self) -> Raw<Object> {
        filled(object_of(self.values.iter().map(|(name, path)| (name, path.as_str()))))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredToolRule", into = "StoredToolRule")]
pub struct ToolRule {
    /// The approvals that a call needs. Its values are the bound arguments.
    pub approved: Approved,
    /// The arguments that the agent chooses.
    pub free: BTreeSet<String>,
    /// How many calls of a run count at most. A rule with an approval always has a number.
    pub calls: Option<u32>,
    /// Overrides the tool's `readOnlyHint`.
    pub writes: Option<bool>,
    /// Whether a call of unknown outcome can be made again without a person.
    pub repeatable: bool,
    /// Whether the journal keeps only hashes of the arguments, and nothing of the result.
    pub hash_only: bool,
    pub effect: EffectRule,
}

/// What the bindings know and demand of a tool's effect. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectRule {
    /// Holds for the result of a call that is done. Its paths are JSON pointers, or [`RESULT_TEXT`].
    pub success: Condition,
    /// Whether an agent completes the step only after a call that is done.
    pub required: bool,
    /// A JSON pointer to the argument that takes the idempotency key.
    pub key_argument: Option<String>,
    /// The step makes only calls that were proposed. Then `required` asks for at least one of them, and `calls` counts actions.
    pub action: Option<Box<ActionRule>>,
    /// Whether an intent record is written to the backup's store before a call is executed.
    pub announce: bool,
}

/// The path of a result's whole text, in a rule of success.
pub const RESULT_TEXT: &str = "text";

/// The stored form of `ToolRule`. Without an [`EffectRule`], its bytes are those of feature level 4.
#[derive(Serialize, Deserialize)]
struct StoredToolRule {
    approved: Approved,
    free: BTreeSet<String>,
    calls: Option<u32>,
    writes: StoredWrites,
    repeatable: bool,
    hash_only: bool,
}

/// The first two variants have the bytes of an `Option`.
#[derive(Serialize, Deserialize)]
enum StoredWrites {
    None,
    Some(bool),
    WithEffect(Option<bool>, EffectRule),
    WithAdded(Option<bool>, EffectRule, Named<Box<AddedToAction>>),
}

/// The fields of an [`ActionRule`] from feature level 6 on. A new field goes here.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct AddedToAction {
    valid_for: Option<Span>,
    amount: Option<AmountRule>,
    further_tiers: Vec<Tier>,
    same_approver: bool,
    ignore_case: BTreeSet<String>,
    final_errors: bool,
    has_own_route: bool,
    /// Who may allow a call beyond each limit, by the limit's name, like the next field.
    allowed_by: BTreeMap<String, AllowedBy>,
    calendars: BTreeMap<String, Calendar>,
    headline: Option<String>,
    correctable: BTreeSet<String>,
    /// The kind of each value, by its pointer in `show`, like the next field.
    kinds: BTreeMap<String, ValueKind>,
    names: BTreeMap<String, NameSource>,
}

impl AddedToAction {
    /// Extracts the added fields from a rule, or returns `None` if it has none of them.
    fn of(action: &ActionRule) -> Option<Self> {
        let limits = || action.limits.iter();
        let added = Self {
            valid_for: action.valid_for,
            amount: action.amount.clone(),
            further_tiers: action.further_tiers.clone(),
            same_approver: action.same_approver,
            ignore_case: action.ignore_case.clone(),
            final_errors: action.final_errors,
            has_own_route: action.has_own_route,
            allowed_by: limits().filter_map(|(name, limit)| Some((name.clone(), limit.allowed_by.clone()?))).collect(),
            calendars: limits().filter_map(|(name, limit)| Some((name.clone(), limit.calendar.clone()?))).collect(),
            headline: action.headline.clone(),
            correctable: action.correctable.clone(),
            kinds: action.show.iter().filter_map(|(at, show)| Some((at.clone(), show.kind?))).collect(),
            names: action.show.iter().filter_map(|(at, show)| Some((at.clone(), show.name.clone()?))).collect(),
        };
        Some(added).filter(|added| *added != Self::default())
    }

    fn put_into(mut self, action: &mut ActionRule) {
        action.valid_for = self.valid_for;
        action.amount = self.amount;
        action.further_tiers = self.further_tiers;
        action.same_approver = self.same_approver;
        action.ignore_case = self.ignore_case;
        action.final_errors = self.final_errors;
        action.has_own_route = self.has_own_route;
        action.headline = self.headline;
        action.correctable = self.correctable;
        for (pointer, show) in &mut action.show {
            show.kind = self.kinds.remove(pointer);
            show.name = self.names.remove(pointer);
        }
        for (name, limit) in &mut action.limits {
            limit.allowed_by = self.allowed_by.remove(name);
            limit.calendar = self.calendars.remove(name);
        }
    }
}

impl From<ToolRule> for StoredToolRule {
    fn from(ToolRule { approved, free, calls, writes, repeatable, hash_only, effect }: ToolRule) -> Self {
        let writes = if effect == EffectRule::default() {
            writes.map_or(StoredWrites::None, StoredWrites::Some)
        } else if let Some(added) = effect.action.as_deref().and_then(AddedToAction::of) {
            StoredWrites::WithAdded(writes, effect, Named(Box::new(added)))
        } else {
            StoredWrites::WithEffect(writes, effect)
        };
        Self { approved, free, calls, writes, repeatable, hash_only }
    }
}

impl From<StoredToolRule> for ToolRule {
    fn from(StoredToolRule { approved, free, calls, writes, repeatable, hash_only }: StoredToolRule) -> Self {
        let (writes, effect) = match writes {
            StoredWrites::None => (None, EffectRule::default()),
            StoredWrites::Some(writes) => (Some(writes), EffectRule::default()),
            StoredWrites::WithEffect(writes, effect) => (writes, effect),
            StoredWrites::WithAdded(writes, mut effect, Named(added)) => {
                if let Some(action) = &mut effect.action {
                    added.put_into(action);
                }
                (writes, effect)
            }
        };
        Self { approved, free, calls, writes, repeatable, hash_only, effect }
    }
}

impl ToolRule {
    pub fn action(&self) -> Option<&ActionRule> {
        self.effect.action.as_deref()
    }

    /// Whether other arguments are refused.
    pub fn names_arguments(&self) -> bool {
        !self.approved.values.is_empty() || !self.free.is_empty()
    }

    /// Whether the rule restricts calls. Such a tool counts as writing, since the shard must check its calls before they are made.
    pub fn has_limits(&self) -> bool {
        self.names_arguments() || self.calls.is_some() || self.effect != EffectRule::default()
    }

    pub fn to_json(&self) -> Object {
        self.view().into_object()
    }

    pub fn view(&self) -> ToolRuleView {
        let EffectRule { success, required, key_argument, action, announce } = &self.effect;
        let of_tool = || ToolRuleView {
            approval: self.approved.approval_json(),
            arguments: self.approved.paths_json(),
            ..ToolRuleView::default()
        };
        ToolRuleView {
            free: (!self.free.is_empty()).then(|| self.free.iter().cloned().collect()).into(),
            calls: self.calls.map(u64::from).into(),
            writes: self.writes,
            repeatable: self.repeatable.then_some(true).into(),
            hash_only: self.hash_only,
            success: (!success.0.is_empty()).then(|| success.to_json()).into(),
            // An action is required by default, and another call is not.
            required: (*required != action.is_some()).then_some(*required),
            key_argument: key_argument.clone(),
            announce: (*announce != action.is_some()).then_some(*announce),
            ..action.as_deref().map_or_else(of_tool, ActionRule::view)
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolCall {
    /// The tool, as `SERVER/TOOL`.
    pub tool: String,
    pub arguments: Object,
    /// The hash of each other argument: those that are secret, or too large.
    pub hashed: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, View)]
pub enum CallOutcome {
    Done,
    /// The tool has answered with an error. It may have had an effect before.
    Failed,
    Unknown,
    /// The request has not reached the tool.
    #[view(rename = "not_made")]
    NotExecuted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallResult {
    pub outcome: CallOutcome,
    /// The start of the tool's answer.
    pub text: String,
    /// Whether the answer had more.
    pub is_cut: bool,
}

/// What the holder of a claim adds to the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallEntry {
    /// Begins a call that may write. The shard can refuse it.
    Begin(ToolCall),
    /// The calls of a step count from 1.
    End { number: u32, result: CallResult },
    /// Records finished calls that only read.
    Reads(Vec<(ToolCall, CallResult)>),
    /// `Begin` of an agent that takes a recorded result for an answer.
    BeginInTry(ToolCall, Try),
    /// `End` with the exit status, if a program has made the call.
    EndWithStatus { number: u32, result: CallResult, status: Option<u8> },
    /// Records that the holder gets a receipt that comes with no claim and no call.
    Receipt,
    /// `BeginInTry` with a hash of the tool's input schema, for a call that may become an action.
    BeginWithSchema(ToolCall, Try, String),
    /// Takes back a proposal of the claim, or all.
    Withdraw { action: Option<u32> },
    /// Begins the call of an action. `schema` is the hash of the tool's current input schema.
    BeginAction { action: u32, schema: Option<String> },
    /// An entry that may begin a call, with what its proposer has done for it.
    Cleared(Box<CallEntry>, Box<Clearance>),
    /// `BeginWithSchema` with the tool's title, description, hint and input schema.
    BeginWithDefinition(ToolCall, Try, String, Object),
}

/// One run of a script, or one conversation of a model, within a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Try {
    pub number: u32,
    /// A program that makes the same call twice in a try means two effects. A model does not.
    pub is_program: bool,
}

/// What a person says about a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reconciliation {
    pub answer: CallAnswer,
    /// The reference of a call that happened, or else a reason.
    pub note: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, View)]
pub enum CallAnswer {
    /// Repeats get the reference as their result.
    Happened,
    /// The call no longer counts, and is made again with the same key.
    NotHappened,
    /// The call is done, and a second effect is wanted, with a new key.
    Again,
    /// The call of an action did not happen, and is not wanted any more. The step goes on with the next action.
    Skip,
}

/// What a [`Reconciliation`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reconciled {
    /// The step stays where it is.
    Recorded,
    /// The step is back with the agents.
    Resumed,
    /// Nothing changes until another owner says the same.
    NeedsSecondPerson,
}
