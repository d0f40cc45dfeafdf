//! Says what a check has found. Journals store these sentences, so other words need a new feature level.

use agentprocess::json::Value;
use agentprocess::truncate_for_issue;
use quorate_proto::checks::{Check, VALUES_MAX};
use quorate_proto::condition::{Comparison, for_people};
use quorate_proto::money::{Money, by_currency};
use quorate_proto::reading::Finding;
use quorate_proto::views::Reason;
use quorate_views::Raw;

use super::objection::Violation;

pub(super) struct EvaluatedCheck<'a> {
    pub(super) tool: &'a str,
    pub(super) check: &'a Check,
    /// The constant, or the value in run data.
    pub(super) operand: Option<Value>,
    pub(super) finding: &'a Finding,
}

impl EvaluatedCheck<'_> {
    /// Describes a failed check of `require`.
    pub(super) fn violation(&self) -> Violation {
        let text = format!("{}, but the rule requires that it {}.", self.fact(), self.predicate());
        let name = self.check.pointer.rsplit('/').find(|part| *part != "*").unwrap_or_default().replace('_', " ");
        let total = if self.finding.count > 1 { "total " } else { "" };
        let for_people = format!("The rule requires that the {total}{name} {}.", self.predicate());
        let details = Reason { text: for_people.clone(), ..self.details() };
        Violation { text, for_people, details }
    }

    /// Explains why a check of a tier demands the approval.
    pub(super) fn reason(&self) -> String {
        let (fact, rule) = (self.fact(), self.predicate());
        match self.finding.holds {
            Some(_) => format!("{fact}, which {rule}."),
            None => format!("{fact}, so nobody can tell whether it {rule}."),
        }
    }

    /// The parts of the reason, so that pages can show them in the reader's format.
    pub(super) fn details(&self) -> Reason {
        let Self { tool, check, operand, finding } = self;
        Reason {
            tool: Some((*tool).to_owned()),
            pointer: Some(check.pointer.clone()),
            relation: Some(check.relation.name().to_owned()),
            limit: Raw::new(operand.clone().filter(|_| !check.compares_money()).into()),
            value: Raw::new(finding.value.clone().into()),
            count: Some(finding.count as u64),
            is_known: Some(finding.holds.is_some()),
            money: finding.money.as_ref().map(Money::view),
            bound: finding.bound.as_ref().map(Money::view),
            ..Reason::default()
        }
    }

    /// States the value that was found, such as "The sum of /amount in shop/refund is €120.00".
    fn fact(&self) -> String {
        let (tool, pointer) = (self.tool, &self.check.pointer);
        let Finding { value, count, money, doubt, .. } = self.finding;
        if let Some(doubt) = doubt {
            return format!("{pointer} in {tool} {doubt}");
        }
        let shown = money.as_ref().map(Money::to_string).or_else(|| value.as_ref().map(short));
        match (shown, count) {
            (_, 0) => format!("{pointer} in {tool} has more than {VALUES_MAX} values"),
            (None, _) => format!("{pointer} in {tool} is missing"),
            (Some(shown), 1) => format!("{pointer} in {tool} is {shown}"),
            (Some(shown), _) => format!("The sum of {pointer} in {tool} is {shown}"),
        }
    }

    /// States the check's condition, such as "is at most €100.00".
    fn predicate(&self) -> String {
        let Self { check, operand, finding, .. } = self;
        let shown = match (&finding.bound, by_currency(&check.operand), operand) {
            (Some(bound), ..) => bound.to_string(),
            (None, Some(bounds), _) => {
                let texts = bounds.into_iter().map(|(currency, amount)| Money { currency, amount }.to_string());
                texts.collect::<Vec<_>>().join(" or ")
            }
            (None, None, Some(value)) => short(value),
            (None, None, None) => format!("{}, which the run lacks", check.path().unwrap_or_default()),
        };
        let value = operand.clone().unwrap_or(Value::Null);
        Comparison { path: check.pointer.clone(), relation: check.relation, value }.predicate_with(&shown)
    }
}

fn short(value: &Value) -> String {
    truncate_for_issue(&for_people(value)).into_owned()
}
