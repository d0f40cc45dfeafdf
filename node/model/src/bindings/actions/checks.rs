//! The conditions of a rule, which point into the arguments of a call.

use std::collections::BTreeSet;

use agentprocess::FieldType;
use agentprocess::json::Value;
use quorate_proto::checks::{Check, Checks};
use quorate_proto::condition::{Comparison, Relation, split_path};
use quorate_proto::currency;
use quorate_proto::money::{AmountRule, by_currency_json};

use super::amount::needs_currency;
use super::steps::Graph;
use crate::bindings::condition::{NO_VALUE_FITS, PATHS_MAX, checked_values, doubt, excludes};
use crate::bindings::inbound::is_pointer;
use crate::bindings::reader::{Node, Reader};
use crate::bindings::tools::ENTRIES_MAX;

const POINTER_BYTES_MAX: usize = 256;
const MONEY_RELATIONS: &str = "compare money with above, at_least, below or at_most, such as at_most: { EUR: 100 }";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The checks decide whether a tier must approve. One comparison is enough.
    Approval,
    Requirement,
    Reading,
}

/// What the conditions of one rule can refer to.
pub(super) struct Scope<'a> {
    pub proposers: &'a BTreeSet<String>,
    pub graph: &'a Graph<'a>,
    pub amount: Option<&'a AmountRule>,
}

pub(super) fn check_pointer(pointer: &str) -> Result<(), String> {
    if !pointer.starts_with('/') || !is_pointer(pointer) || pointer.contains(char::is_control) {
        return Err("must be a JSON pointer into the arguments, such as /amount or /lines/*/amount".to_owned());
    }
    if pointer.len() > POINTER_BYTES_MAX || pointer.split('/').skip(1).any(str::is_empty) {
        return Err(format!("must have a name after each /, and at most {POINTER_BYTES_MAX} bytes"));
    }
    if pointer.split('/').nth(1) == Some("*") || pointer.split('/').any(|name| name != "*" && name.contains('*')) {
        return Err("* stands for each item of a list; write it like /lines/*/amount".to_owned());
    }
    Ok(())
}

/// Converts a check against a constant to a comparison. `None` if its operand is a path, or money.
pub(super) fn with_constant(check: &Check) -> Option<Comparison> {
    let Check { pointer, relation, operand, .. } = check;
    operand.as_object().is_none().then(|| Comparison {
        path: pointer.clone(),
        relation: *relation,
        value: operand.clone(),
    })
}

impl Reader<'_> {
    pub(super) fn checks(&mut self, node: &Node<'_>, purpose: Purpose, scope: &Scope<'_>) -> Checks {
        let mut checks = node.value.and_then(Value::as_object).and_then(Checks::from_json).unwrap_or_default();
        for (pointer, entry) in self.entries(node, PATHS_MAX) {
            self.pointer_to_argument(&entry, pointer);
            self.has_comparisons(&entry, Some(Checks::FROM_TEXT));
            self.flag(&entry.get(Checks::FROM_TEXT));
            for check in checks.0.iter_mut().filter(|check| check.pointer == pointer) {
                let place = entry.get(check.relation.name());
                if check.from_text && matches!(check.relation, Relation::Contains) {
                    self.issue(&place, "from_text reads a number, which contains nothing; remove one of the two");
                }
                match with_constant(check) {
                    Some(comparison) => {
                        self.accept(&place, check_plain_number(check, scope.amount));
                        self.constant(&place, &comparison, check.from_text);
                    }
                    None if names_currencies(&check.operand) => {
                        self.operand_money(&place, check, purpose, scope.amount);
                    }
                    None => self.operand_path(&place, check, scope),
                }
                if purpose == Purpose::Reading && check.relation == Relation::NotEquals {
                    let message =
                        "each other value counts as reading, and needs no approval; name the reading ones in one_of";
                    self.warn(&place, message.to_owned());
                }
            }
            let parts: Vec<_> =
                checks.0.iter().filter(|check| check.pointer == pointer).filter_map(with_constant).collect();
            let any_pair = |holds: fn(&Comparison, &Comparison) -> bool| {
                parts.iter().any(|one| parts.iter().any(|other| holds(one, other)))
            };
            if purpose != Purpose::Approval && any_pair(excludes) {
                self.warn(&entry, NO_VALUE_FITS.to_owned());
            } else if purpose == Purpose::Approval && any_pair(overlaps) {
                self.warn(&entry, "each value meets one of these comparisons; they mean “or”, not “and”".to_owned());
            }
        }
        checks
    }

    /// Validates a check whose operand is money, and brings it into its one stored form.
    fn operand_money(&mut self, node: &Node<'_>, check: &mut Check, purpose: Purpose, amount: Option<&AmountRule>) {
        if purpose == Purpose::Reading {
            self.issue(
                node,
                "an amount does not tell whether a call only reads; compare money in approvals or require",
            );
        } else if !check.relation.needs_numbers() {
            self.issue(node, MONEY_RELATIONS);
        } else if let Some(amount) = amount.filter(|amount| amount.at != check.pointer) {
            self.issue(
                node,
                format!("only {} is the amount of this rule; compare that, or write a plain number", amount.at),
            );
        } else if check.from_text && amount.is_some_and(|amount| !amount.from_text) {
            self.issue(node, "amount says how money is read; move from_text there");
        }
        check.operand = by_currency_json(&self.money(node, amount)).into();
        check.from_text = false;
    }

    pub(super) fn pointers(&mut self, node: &Node<'_>) -> BTreeSet<String> {
        self.set(node, ENTRIES_MAX, |reader, item| {
            let pointer = reader.text(item)?;
            reader.pointer_to_argument(item, &pointer);
            Some(pointer)
        })
    }

    pub(super) fn pointer_to_argument(&mut self, node: &Node<'_>, pointer: &str) {
        if self.accept(node, check_pointer(pointer)).is_some() && pointer.contains('.') {
            self.warn(node, format!("a point is part of a name; did you mean {}?", pointer.replace('.', "/")));
        }
    }

    fn constant(&mut self, node: &Node<'_>, comparison: &Comparison, from_text: bool) {
        if let Some(path) = comparison.value.as_str().filter(|text| split_path(text).is_some()) {
            return self
                .issue(node, format!("this counts as a text; for the value in the run, write {{ path: {path} }}"));
        }
        let values = self.accept(node, checked_values(comparison, None)).unwrap_or_default();
        if from_text && comparison.relation != Relation::Exists && values.iter().any(|it| it.as_number().is_none()) {
            self.issue(node, "from_text reads a number; compare it with a number without quotes, such as 48.5");
        } else if let Some(doubt) = values.iter().find_map(|value| doubt(value, comparison.relation)) {
            self.warn(node, doubt);
        }
    }

    fn operand_path(&mut self, operand: &Node<'_>, check: &Check, scope: &Scope<'_>) {
        if check.relation == Relation::Exists {
            return self.issue(operand, "must be true or false");
        }
        self.has_only(operand, &["path"]);
        let node = self.required(operand, "path", "a value of the run, such as inputs.amount");
        let Some(path) = self.text(&node) else { return };
        // The agent that proposes a call must not choose its limit.
        if let Some(source) = split_path(&path).and_then(|(source, _)| source)
            && let Some(step) = scope.proposers.iter().find(|step| !scope.graph.is_before(source, step))
        {
            return self
                .issue(&node, format!("{source} does not come before {step}; use an input, or an earlier step"));
        }
        let Some(schema) = self.compared_field(&node, &path) else { return };
        let is_number = schema.kind == FieldType::Number || (check.from_text && schema.kind == FieldType::String);
        if check.relation == Relation::OneOf {
            if schema.kind != FieldType::List {
                self.issue(&node, "the field is no list; use equals");
            }
        } else if (check.relation.needs_numbers() || check.from_text) && !is_number {
            self.issue(&node, "the field is no number; name another field");
        }
        if schema.optional {
            self.warn(&node, "this field is optional; in a run without it, no call passes this comparison".to_owned());
        }
    }
}

/// Whether each number meets one of the two, as with `above: 100` and `below: 500`.
fn overlaps(one: &Comparison, other: &Comparison) -> bool {
    matches!((one.relation, other.relation), (Relation::Above | Relation::AtLeast, Relation::Below | Relation::AtMost))
        && !excludes(one, other)
}

/// Whether its author means money, and not a `path`. It may still have mistakes.
fn names_currencies(operand: &Value) -> bool {
    let is_money = |(name, value): (&str, &Value)| value.as_number().is_some() || currency::is_iso(name);
    operand.as_object().is_some_and(|fields| fields.get("path").is_none() && fields.iter().any(is_money))
}

/// The declared amount never meets a constant without a currency.
fn check_plain_number(check: &Check, amount: Option<&AmountRule>) -> Result<(), String> {
    match amount.filter(|amount| amount.at == check.pointer && check.relation != Relation::Exists) {
        Some(amount) if check.relation.needs_numbers() => Err(needs_currency(amount, &check.operand)),
        Some(_) => Err(MONEY_RELATIONS.to_owned()),
        None => Ok(()),
    }
}
