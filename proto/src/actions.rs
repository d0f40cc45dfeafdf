//! Calls that an agent proposes, a person approves, and a later step makes (ACTIONS).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::time::Span;
use quorate_views::tool_rule::ToolRuleView;
use quorate_views::{Raw, View as _};
use serde::{Deserialize, Serialize};

use crate::checks::{Check, Checks};
use crate::currency;
use crate::id::RunId;
use crate::limits::{Limit, period_text};
use crate::money::AmountRule;
use crate::reading::{Reading, ReadingRules};
use crate::showing::{NameSource, ValueKind};
use crate::tiers::Tier;

/// An argument that is an object with only this field refers to the result of an earlier action.
pub const REFERENCE: &str = "$result";

/// Makes a [`ToolRule`](crate::tools::ToolRule) a rule of the section `actions`. It is stored under the step that makes the calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct ActionRule {
    /// The ids of the agent steps that propose the action.
    pub proposed_in: BTreeSet<String>,
    /// The first of [all tiers](Self::tiers).
    pub first_tier: Tier,
    /// The checks that each call must pass.
    pub require: Checks,
    /// The checks for read-only calls. If there are any, a call that passes all of them only reads, and is no action.
    pub reads_if: Checks,
    /// How to show each argument, by JSON pointer.
    pub show: BTreeMap<String, Show>,
    /// Whether the tool gets a receipt for each call.
    pub receipt: bool,
    /// The limits across runs, by name.
    pub limits: BTreeMap<String, Limit>,
    /// A call must begin within this time after its approval. It is stored with its
    /// [`ToolRule`](crate::tools::ToolRule), like the fields below.
    #[serde(skip)]
    pub valid_for: Option<Span>,
    #[serde(skip)]
    pub amount: Option<AmountRule>,
    #[serde(skip)]
    pub further_tiers: Vec<Tier>,
    /// Whether one person may give several tiers.
    #[serde(skip)]
    pub same_approver: bool,
    /// Pointers to texts that conditions compare without their case.
    #[serde(skip)]
    pub ignore_case: BTreeSet<String>,
    /// Whether a failed call ends its run, so that no person is asked.
    #[serde(skip)]
    pub final_errors: bool,
    /// Whether another tool is approved on another route to the executing step. Only runs with this tool then need its approvals.
    /// No file has this field: it follows from the process.
    #[serde(skip)]
    pub has_own_route: bool,
    /// The [template](crate::showing::parts) of the sentence that says what a call does.
    #[serde(skip)]
    pub headline: Option<String>,
    /// Pointers to the arguments that the approver of a tier may correct.
    #[serde(skip)]
    pub correctable: BTreeSet<String>,
}

impl ActionRule {
    /// A call needs each approval whose conditions it meets.
    pub fn tiers(&self) -> impl Iterator<Item = &Tier> {
        [&self.first_tier].into_iter().chain(&self.further_tiers)
    }

    pub fn tiers_mut(&mut self) -> impl Iterator<Item = &mut Tier> {
        [&mut self.first_tier].into_iter().chain(&mut self.further_tiers)
    }

    pub fn tier(&self, approval: &str) -> Option<&Tier> {
        self.tiers().find(|tier| tier.approval == approval)
    }

    /// Whether some calls need no approval at all.
    pub fn has_threshold(&self) -> bool {
        self.tiers().all(Tier::has_threshold)
    }

    /// Whether it is written with `approvals`, and not with `approval` and `approval_if`.
    pub fn is_tiered(&self) -> bool {
        !self.further_tiers.is_empty() || self.first_tier.needed_if.0.iter().any(Check::compares_money)
    }

    pub fn checks(&self) -> impl Iterator<Item = &Check> {
        self.tiers().flat_map(|tier| &tier.needed_if.0).chain(&self.require.0).chain(&self.reads_if.0)
    }

    /// The declared amount, and then those of `show`.
    pub fn amounts(&self) -> impl Iterator<Item = AmountRule> {
        self.amount.iter().cloned().chain(self.show.iter().filter_map(|(pointer, show)| show.amount(pointer)))
    }

    pub fn amount_at(&self, pointer: &str) -> Option<AmountRule> {
        self.amounts().find(|amount| amount.at == pointer)
    }

    /// The code of a currency never has a case.
    pub fn ignores_case(&self, pointer: &str) -> bool {
        self.ignore_case.contains(pointer)
            || pointer.rsplit('/').next().is_some_and(currency::is_argument_name)
            || self.amounts().any(|amount| amount.currency == pointer)
    }

    /// How the rule reads the values at a pointer.
    pub fn reading(&self, pointer: &str, rules: ReadingRules) -> Reading {
        if rules == ReadingRules::Literal {
            return Reading::default();
        }
        Reading { amount: self.amount_at(pointer), ignores_case: self.ignores_case(pointer), doubts_texts: true }
    }

    /// Reads what judges a single run from the rule in a record: tiers, `require`, amounts and case. `None` if it has a part that this release
    /// does not know.
    pub fn from_record(rule: &ToolRuleView) -> Option<Self> {
        let checks = |checks: &Raw<Object>| {
            checks.json().map_or(Some(Checks::default()), |it| Checks::from_json(it.as_object()?))
        };
        let amount = if rule.amount.is_present() { Some(AmountRule::from_json(&rule.amount.get()?)?) } else { None };
        let approvals = rule.approvals.get().unwrap_or_default();
        let tiers = approvals.iter().map(|(id, tier)| Tier::from_json(id, tier.as_object()?, amount.as_ref()));
        let mut tiers = tiers.collect::<Option<Vec<_>>>()?;
        if tiers.is_empty() {
            let approval = rule.approval.as_str().unwrap_or_default().to_owned();
            tiers.push(Tier { approval, needed_if: checks(&rule.approval_if)? });
        }
        let show = rule.show.get().unwrap_or_default();
        let show = show.iter().map(|(pointer, show)| Some((pointer.to_owned(), Show::from_json(show.as_object()?))));
        Some(Self {
            first_tier: tiers.remove(0),
            further_tiers: tiers,
            require: checks(&rule.require)?,
            show: show.collect::<Option<_>>()?,
            amount,
            same_approver: rule.same_approver,
            ignore_case: rule.ignore_case.iter().cloned().collect(),
            correctable: rule.correctable.iter().cloned().collect(),
            ..Self::default()
        })
    }

    /// The fields as the bindings have them, without `made_in`.
    pub fn view(&self) -> ToolRuleView {
        let mut view = ToolRuleView {
            proposed_in: Raw::new(one_or_many(&self.proposed_in)),
            amount: self.amount.as_ref().map(AmountRule::to_json).into(),
            require: filled(self.require.to_json()),
            reads_if: filled(self.reads_if.to_json()),
            show: filled(self.show_json()),
            limits: filled(object_of(self.limits.iter().map(|(name, limit)| (name, limit.to_json())))),
            same_approver: self.same_approver,
            ignore_case: self.ignore_case.iter().cloned().collect(),
            correctable: self.correctable.iter().cloned().collect(),
            headline: self.headline.clone(),
            final_errors: self.final_errors,
            receipt: self.receipt.then_some(true).into(),
            valid_for: self.valid_for.map(period_text),
            ..ToolRuleView::default()
        };
        if self.is_tiered() {
            view.approvals = Raw::new(object_of(self.tiers().map(|tier| (&tier.approval, tier.to_json()))));
        } else {
            view.approval = Raw::new(self.first_tier.approval.as_str().into());
            view.approval_if = filled(self.first_tier.needed_if.to_json());
        }
        view
    }

    /// Whether a call with these arguments is no action, by `reads_if`. `value_at` finds a value of the run.
    pub fn only_reads<E>(
        &self,
        arguments: &Value,
        rules: ReadingRules,
        value_at: impl Fn(&str) -> Result<Option<Value>, E>,
    ) -> Result<bool, E> {
        for check in &self.reads_if.0 {
            let operand = check.path().map_or_else(|| Ok(Some(check.operand.clone())), &value_at)?;
            let findings = self.reading(&check.pointer, rules).judge_each(check, operand.as_ref(), &[arguments]);
            if findings.iter().any(|finding| finding.holds != Some(true)) {
                return Ok(false);
            }
        }
        Ok(!self.reads_if.0.is_empty())
    }

    pub fn show_json(&self) -> Object {
        let mut all = Object::new();
        for (pointer, show) in &self.show {
            all.set(pointer.as_str(), show.view().into_json());
        }
        all
    }
}

pub(crate) fn one_or_many(texts: &BTreeSet<String>) -> Value {
    match texts.first() {
        Some(only) if texts.len() == 1 => only.as_str().into(),
        Some(_) | None => texts.iter().cloned().map(Value::from).collect::<Vec<_>>().into(),
    }
}

/// A rule leaves out its empty sections.
pub(crate) fn filled(section: Object) -> Raw<Object> {
    Some(section).filter(|section| !section.is_empty()).into()
}

pub fn object_of<K: Into<String>, V: Into<Value>>(entries: impl IntoIterator<Item = (K, V)>) -> Object {
    let mut object = Object::new();
    for (name, value) in entries {
        object.set(name, value);
    }
    object
}

/// How people see an argument.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Show {
    pub title: Option<String>,
    /// A code such as `EUR`, or a pointer to the argument that has it.
    pub currency: Option<String>,
    /// Whether the amount is in cents, or the like.
    pub minor_units: bool,
    /// The kind of the value. It is stored with its [`ToolRule`](crate::tools::ToolRule), like the next field.
    #[serde(skip)]
    pub kind: Option<ValueKind>,
    #[serde(skip)]
    pub name: Option<NameSource>,
}

impl Show {
    pub fn view(&self) -> quorate_views::actions::Show {
        quorate_views::actions::Show {
            title: self.title.clone(),
            currency: self.currency.clone(),
            minor_units: self.minor_units.then_some(true),
            kind: self.kind.map(|kind| kind.as_str().to_owned()),
            name: self.name.as_ref().map(NameSource::to_json),
        }
    }

    /// The older way to declare an amount.
    pub fn amount(&self, pointer: &str) -> Option<AmountRule> {
        Some(AmountRule {
            at: pointer.to_owned(),
            currency: self.currency.clone()?,
            minor_units: self.minor_units,
            decimals: BTreeMap::new(),
            from_text: true,
        })
    }

    pub fn from_json(fields: &Object) -> Self {
        let text = |name| fields.get(name).and_then(Value::as_str).map(str::to_owned);
        let minor_units = fields.get("minor_units") == Some(&Value::Bool(true));
        let kind = text("kind").as_deref().and_then(ValueKind::parse);
        let name = fields.get("name").and_then(Value::as_object).and_then(NameSource::from_json);
        Self { title: text("title"), currency: text("currency"), minor_units, kind, name }
    }
}

/// `{"$result": {"action": 1, "pointer": "/id"}}` stands for that field of the result of action 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference<'a> {
    pub action: u32,
    pub pointer: &'a str,
}

impl<'a> Reference<'a> {
    pub fn of(value: &'a Value) -> Option<Self> {
        let outer = value.as_object().filter(|fields| fields.len() == 1)?;
        let fields = outer.get(REFERENCE)?.as_object().filter(|fields| fields.len() == 2)?;
        let pointer = fields.get("pointer")?.as_str().filter(|text| text.is_empty() || text.starts_with('/'))?;
        Some(Self { action: u32::try_from(fields.get("action")?.as_u64()?).ok()?, pointer })
    }
}

/// Asks for the actions of a run, or for what one of its work items allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ActionsOf {
    pub run: RunId,
    /// The number of a work item, which may be decided.
    pub item: Option<u32>,
}
