//! The approvals of a rule: `approvals`, or a single one with `approval` and `approval_if`.

use quorate_proto::checks::{Check, Checks};
use quorate_proto::condition::Relation;
use quorate_proto::money::by_currency_json;
use quorate_proto::tiers::Tier;

use super::checks::{Purpose, Scope};
use crate::bindings::reader::{Node, Reader};

pub(super) const TIERS_MAX: usize = 5;
const RELATIONS: [Relation; 4] = [Relation::Above, Relation::AtLeast, Relation::Below, Relation::AtMost];

/// Where a rule says when this approval is needed.
pub(super) fn place_of_tier<'v>(rule: &Node<'v>, approval: &str) -> Node<'v> {
    if rule.has("approvals") { rule.get("approvals").get(approval) } else { rule.get("approval_if") }
}

impl Reader<'_> {
    /// Reads a rule's tiers in the order of `approvals`, which is empty if the steps of the rule have an issue.
    pub(super) fn tiers(&mut self, rule: &Node<'_>, approvals: &[String], scope: &Scope<'_>) -> Vec<Tier> {
        if !rule.has("approvals") {
            let needed_if = self.checks(&rule.get("approval_if"), Purpose::Approval, scope);
            return vec![Tier { approval: approvals.first().cloned().unwrap_or_default(), needed_if }];
        }
        for field in ["approval", "approval_if"].into_iter().filter(|field| rule.has(field)) {
            let message =
                "approvals names each approval with its conditions; remove this, and use above or or_if there";
            self.issue(&rule.get(field), message);
        }
        let mut tiers = Vec::new();
        for (approval, entry) in self.entries(&rule.get("approvals"), TIERS_MAX) {
            tiers.push(Tier { approval: approval.to_owned(), needed_if: self.needed_if(&entry, scope) });
        }
        tiers.sort_by_key(|tier| approvals.iter().position(|id| *id == tier.approval));
        tiers
    }

    fn needed_if(&mut self, tier: &Node<'_>, scope: &Scope<'_>) -> Checks {
        if tier.value.is_some_and(|value| value.as_object().is_none()) {
            self.issue(tier, "must be like { above: { EUR: 100 } }, or {} if each call needs this approval");
        }
        if !self.has_split_number(tier) {
            self.has_only(tier, &[&RELATIONS.map(Relation::name)[..], &[Tier::OR_IF]].concat());
        }
        let others = tier.get(Tier::OR_IF);
        let mut checks = self.checks(&others, Purpose::Approval, scope).0;
        if let Some(check) = checks.iter().find(|check| check.compares_money()) {
            let message = format!("or_if is for other conditions; write {} beside or_if", check.relation.name());
            self.issue(&others.get(&check.pointer), message);
        }
        for relation in RELATIONS.into_iter().filter(|relation| tier.has(relation.name())) {
            let operand = by_currency_json(&self.money(&tier.get(relation.name()), scope.amount)).into();
            let pointer = scope.amount.map_or_default(|amount| amount.at.clone());
            checks.push(Check { pointer, relation, operand, from_text: false });
        }
        if (tier.has("above") || tier.has("at_least")) && (tier.has("below") || tier.has("at_most")) {
            self.warn(tier, "one of these comparisons is enough; they mean “or”, not “and”".to_owned());
        }
        Checks::sorted(checks)
    }

    pub(super) fn same_approver(&mut self, node: &Node<'_>, tiers: &[Tier]) -> bool {
        let is_allowed = self.flag(node).unwrap_or_default();
        if is_allowed && tiers.len() == 1 {
            self.warn(node, "the rule has only one approval, so this has no effect; remove it".to_owned());
        }
        is_allowed && tiers.len() > 1
    }
}
