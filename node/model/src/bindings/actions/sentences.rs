//! The rules for actions in sentences, and the thresholds that owners change with a form. Both have amounts as `show` says.

use agentprocess::FieldType;
use agentprocess::json::{Number, Value};
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::checks::Check;
use quorate_proto::condition::{Comparison, Relation, split_path};
use quorate_proto::tools::{BoundAction, ToolRules};

use crate::bindings::condition::typed_value;
use crate::bindings::tools::option_sentences;
use crate::sentence::{exactly, list};
use crate::view::money;
use crate::view::shown::{self, AnyFormat};

/// A number in `approval_if` or `require`.
pub struct Threshold {
    /// Names it in a form.
    pub key: String,
    /// Such as “shop/refund needs Finance if the sum of Refund is above €100.00”.
    pub text: String,
}

/// How people read the values of an argument.
#[derive(Default)]
struct Unit {
    /// `None` if each call has its own.
    currency: Option<String>,
    is_minor: bool,
}

impl Unit {
    fn of(rule: &ActionRule, pointer: &str) -> Self {
        let Some(show) = rule.show.get(pointer) else { return Self::default() };
        let required = |pointer: &str| {
            let is_fixed = |check: &&Check| check.pointer == pointer && check.relation == Relation::Equals;
            let code = rule.require.0.iter().find(is_fixed)?.operand.as_str()?;
            (code.len() == 3).then(|| code.to_ascii_uppercase())
        };
        let currency = show.currency.as_ref();
        let currency =
            currency.and_then(|given| if given.starts_with('/') { required(given) } else { Some(given.clone()) });
        Self { currency, is_minor: show.minor_units }
    }

    /// By how many digits a stored amount differs from a shown one.
    fn digits(&self) -> u32 {
        self.currency.as_deref().filter(|_| self.is_minor).map_or(0, money::minor_digits)
    }

    fn text(&self, value: &Value, format: AnyFormat<'_>) -> String {
        if let Some(items) = value.as_array() {
            return items.iter().map(|item| self.text(item, format)).collect::<Vec<_>>().join(", ");
        }
        let amount = value.as_number().and_then(|number| Amount::of(number)?.shifted(self.digits()));
        match amount.zip(self.currency.as_ref()) {
            Some((amount, currency)) => money::format(amount, currency, format.locale()),
            None if self.is_minor => format!("{} {MINOR_UNITS}", shown::text("", value, format)),
            None => shown::text("", value, format),
        }
    }

    /// Takes what [`Self::text`] prints.
    fn read(&self, typed: &str) -> Result<Value, String> {
        let unit = self.currency.as_deref().or(self.is_minor.then_some(MINOR_UNITS));
        let value = typed_value(typed, Relation::Above, FieldType::Number, unit)?;
        let stored = |number: &Number| {
            let shifted = format!("{}e{}", Amount::of(number)?.to_number().as_str(), self.digits());
            Amount::of(&Number::parse(&shifted)?)
        };
        let amount = value.as_number().and_then(stored).ok_or_else(|| format!("“{typed}” has too many digits."))?;
        let number = amount.to_number();
        if self.is_minor && number.as_str().contains('.') {
            return Err(format!(
                "“{typed}” has too many decimals. The tool counts whole {MINOR_UNITS}, such as cents."
            ));
        }
        Ok(Value::Number(number))
    }
}

/// An amount of the argument at `pointer`. With an empty `currency`, it has that of `show`.
pub(super) fn amount_text(
    rule: &ActionRule,
    pointer: &str,
    currency: &str,
    amount: Amount,
    format: AnyFormat<'_>,
) -> String {
    let mut unit = Unit::of(rule, pointer);
    if !currency.is_empty() {
        unit.currency = Some(currency.to_owned());
    }
    unit.text(&Value::Number(amount.to_number()), format)
}

const MINOR_UNITS: &str = "minor units";

/// Such as “the sum of Refund is above €100.00”. `summed` has the relations that judge a sum.
fn comparison(rule: &ActionRule, check: &Check, summed: &[Relation], format: AnyFormat<'_>) -> String {
    let Check { pointer, relation, operand, from_text: _ } = check;
    let title = rule.show.get(pointer).and_then(|show| show.title.as_deref());
    let name = title.unwrap_or_else(|| pointer.trim_start_matches('/'));
    let titles = format.titles();
    let value = match check.path().and_then(split_path) {
        Some((None, field)) => format!("the run's {}", titles.field(field)),
        Some((Some(step), field)) => format!("the {} from {}", titles.field(field), titles.step(step)),
        None => Unit::of(rule, pointer).text(operand, format),
    };
    let predicate =
        Comparison { path: pointer.clone(), relation: *relation, value: operand.clone() }.predicate_with(&value);
    format!("{}{name} {predicate}", if summed.contains(relation) { "the sum of " } else { "" })
}

/// A reason for the approval that is short enough for the map.
pub fn short_reason(rule: &ActionRule, check: &Check, format: AnyFormat<'_>) -> String {
    comparison(rule, check, &[], format)
}

fn reason(rule: &ActionRule, check: &Check, format: AnyFormat<'_>) -> String {
    comparison(rule, check, &[Relation::Above, Relation::AtLeast], format)
}

fn requirement(rule: &ActionRule, check: &Check, format: AnyFormat<'_>) -> String {
    comparison(rule, check, &[Relation::AtMost, Relation::Below], format)
}

/// One paragraph for each rule.
pub fn sentences(rules: &ToolRules, format: AnyFormat<'_>) -> Vec<String> {
    rules.actions().map(|bound| paragraph(bound, format)).collect()
}

fn paragraph(BoundAction { made_in, tool, rule, action }: BoundAction<'_>, format: AnyFormat<'_>) -> String {
    let ActionRule { proposed_in, approval, approval_if, require, reads_if, show: _, receipt, limits, valid_for } =
        action;
    let titles = format.titles();
    let proposers: Vec<_> = proposed_in.iter().map(|step| titles.step(step)).collect();
    let verb = if proposers.len() == 1 { "proposes" } else { "propose" };
    let reasons: Vec<_> = approval_if.0.iter().map(|check| reason(action, check, format)).collect();
    let demands: Vec<_> = require.0.iter().map(|check| requirement(action, check, format)).collect();
    let reads: Vec<_> = reads_if.0.iter().map(|check| comparison(action, check, &[], format)).collect();
    let parts = [
        Some(format!("{} {verb} calls of {tool}, and {} makes them.", list(&proposers), titles.step(made_in))),
        Some(if reasons.is_empty() {
            format!("They always need {}.", titles.step(approval))
        } else {
            format!("They need {} if {}.", titles.step(approval), reasons.join(", or if "))
        }),
        (!demands.is_empty()).then(|| format!("A call is refused unless {}.", list(&demands))),
        (!reads.is_empty()).then(|| format!("A call only reads if {}.", list(&reads))),
        (!rule.effect.required).then(|| "A run can go on without a call.".to_owned()),
        valid_for
            .map(|span| format!("If a call has not begun after {}, the approvers are asked again.", exactly(span))),
        receipt.then(|| "The tool gets a receipt.".to_owned()),
    ];
    let limits = limits.values().map(|limit| super::limits::sentence(action, limit, format));
    parts.into_iter().flatten().chain(limits).chain(option_sentences(rule, format)).collect::<Vec<_>>().join(" ")
}

fn is_threshold(check: &Check) -> bool {
    check.relation.needs_numbers() && check.path().is_none()
}

fn key(made_in: &str, tool: &str, section: &str, check: &Check) -> String {
    format!("{made_in} {section} {} {tool} {}", check.relation.name(), check.pointer)
}

pub fn thresholds(rules: &ToolRules, format: AnyFormat<'_>) -> Vec<Threshold> {
    let mut all = Vec::new();
    for BoundAction { made_in, tool, action, .. } in rules.actions() {
        let (step, approval) = (format.titles().step(made_in), format.titles().step(&action.approval));
        for check in action.approval_if.0.iter().filter(|check| is_threshold(check)) {
            let text = format!("{tool} in {step} needs {approval} if {}", reason(action, check, format));
            all.push(Threshold { key: key(made_in, tool, "approval_if", check), text });
        }
        for check in action.require.0.iter().filter(|check| is_threshold(check)) {
            let text = format!("{tool} in {step} is refused unless {}", requirement(action, check, format));
            all.push(Threshold { key: key(made_in, tool, "require", check), text });
        }
    }
    all
}

/// `chosen` is the key of a [`Threshold`]. An error says what to correct.
pub fn set_threshold(rules: &mut ToolRules, chosen: &str, typed: &str) -> Result<(), String> {
    for (made_in, tools) in &mut rules.steps {
        for (tool, action) in tools.iter_mut().filter_map(|(tool, rule)| Some((tool, rule.effect.action.as_mut()?))) {
            let before = (**action).clone();
            for (section, checks) in [("approval_if", &mut action.approval_if), ("require", &mut action.require)] {
                let is_chosen =
                    |check: &&mut Check| is_threshold(check) && key(made_in, tool, section, check) == chosen;
                if let Some(check) = checks.0.iter_mut().find(is_chosen) {
                    check.operand = Unit::of(&before, &check.pointer).read(typed)?;
                    return Ok(());
                }
            }
        }
    }
    Err("This threshold does not exist any more.".to_owned())
}
