//! `limits` in the rule of an action: reading them, their order, and their sentences.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use agentprocess::time::Span;
use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::amount::Amount;
use quorate_proto::condition::Relation;
use quorate_proto::limits::{AllowedBy, Limit, LimitUse};
use quorate_proto::tools::ToolRules;

use super::checks::check_pointer;
use super::sentences::amount_text;
use crate::admin::ActionLimit;
use crate::bindings::condition::doubt;
use crate::bindings::reader::{Node, Reader};
use crate::sentence::{exactly, list, quantity};
use crate::view::shown::AnyFormat;

pub type Limits = BTreeMap<String, Limit>;

const LIMITS_MAX: usize = 8;
const VALUES_MAX: usize = 4;
const CURRENCIES_MAX: usize = 50;
const NAME_BYTES_MAX: usize = 64;
/// Shorter pointers, such as `/id` and `/in`, often differ in one letter.
const TYPO_BYTES_MIN: usize = 5;
const PERIOD_MAX: Span = Span(366 * 86_400_000);
const ALLOWED_BY: &str = "nobody, or group:NAME without a space after the colon";
const FIELDS: [&str; 10] = [
    "once_for",
    "sum",
    "from_text",
    "currency",
    "at_most",
    "per",
    "for_each",
    "unless_approved",
    "when_full",
    "allowed_by",
];

fn is_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed)
}

fn is_code(code: &str) -> bool {
    code.len() == 3 && code.bytes().all(|letter| letter.is_ascii_uppercase())
}

/// Whether two different pointers differ in only one letter. More would take `/account` for `/amount`.
fn is_typo(one: &str, other: &str) -> bool {
    let start = one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    let end = one.bytes().rev().zip(other.bytes().rev()).take_while(|(a, b)| a == b).count();
    let longest = one.len().max(other.len());
    longest >= TYPO_BYTES_MIN && one.len().abs_diff(other.len()) <= 1 && start + end + 1 >= longest
}

impl Reader<'_> {
    pub(super) fn limits(&mut self, node: &Node<'_>, show: &BTreeMap<String, Show>) -> Limits {
        let mut all = Limits::new();
        for (name, entry) in self.entries(node, LIMITS_MAX) {
            if !is_name(name) {
                self.issue(&entry, format!("a limit's name has 1 to {NAME_BYTES_MAX} letters, digits, _ or -"));
            } else if FIELDS.contains(&name) {
                self.issue(&entry, "each limit needs a name; write limits: { daily: { at_most: 20, per: 1d } }");
            } else if !self.has_split_number(&entry) && self.has_only(&entry, &FIELDS) {
                let limit = if entry.has("once_for") { self.once(&entry) } else { self.limit_in_period(&entry, show) };
                all.insert(name.to_owned(), Limit { allowed_by: self.allowed_by(&entry.get("allowed_by")), ..limit });
            }
        }
        all
    }

    fn once(&mut self, node: &Node<'_>) -> Limit {
        for field in FIELDS.into_iter().filter(|field| !matches!(*field, "once_for" | "allowed_by") && node.has(field))
        {
            self.issue(
                &node.get(field),
                "once_for takes no other field than allowed_by; remove this, or use for_each with at_most and per",
            );
        }
        Limit::once_for(self.counted_values(&node.get("once_for")))
    }

    fn limit_in_period(&mut self, node: &Node<'_>, show: &BTreeMap<String, Show>) -> Limit {
        let place = self.required(node, "per", "a period, such as 1d, or write once_for");
        let per = self.period(&place);
        let place_of_sum = node.get("sum");
        let sum =
            self.text(&place_of_sum).filter(|pointer| self.accept(&place_of_sum, check_pointer(pointer)).is_some());
        for field in ["from_text", "currency"].into_iter().filter(|field| node.has(field) && !node.has("sum")) {
            self.issue(&node.get(field), "this is about an amount; add sum, such as /amount");
        }
        let shown_in = sum.as_ref().and_then(|pointer| show.get(pointer)?.currency.as_ref());
        if let Some(pointer) = shown_in.filter(|given| given.starts_with('/')) {
            let repair = format!(
                "currency: {pointer}, since currencies are never added together, and write at_most like {{ EUR: 2000 }}"
            );
            self.required(node, "currency", &repair);
        }
        Limit {
            from_text: self.flag(&node.get("from_text")).unwrap_or_default(),
            currency: self.single_pointer(&node.get("currency")),
            at_most: self.highest_amounts(node),
            per,
            for_each: self.counted_values(&node.get("for_each")),
            unless_approved: self.flag(&node.get("unless_approved")).unwrap_or_default(),
            waits: self.choice(&node.get("when_full"), &[("ask", false), ("wait", true)]).unwrap_or_default(),
            sum,
            allowed_by: None,
        }
    }

    pub(super) fn period(&mut self, node: &Node<'_>) -> Option<Span> {
        if node.value.and_then(Value::as_str).is_some_and(|text| ["1m", "3m", "6m", "12m"].contains(&text)) {
            self.warn(node, "m stands for minutes; a month is 30d".to_owned());
        }
        let period = |value: &Value| Span::parse(value.as_str()?).filter(|per| per.0 > 0 && per.0 <= PERIOD_MAX.0);
        self.typed(node, "a period from 1m to 366d, in minutes, hours or days; a month is 30d", period)
    }

    fn allowed_by(&mut self, node: &Node<'_>) -> Option<AllowedBy> {
        self.typed(node, ALLOWED_BY, Value::as_str)?;
        let text = self.name(node)?;
        if text == "nobody" {
            return Some(AllowedBy::Nobody);
        }
        let group = text.strip_prefix("group:").filter(|group| !group.is_empty() && group.trim() == *group);
        let group = self.accept(node, group.ok_or_else(|| format!("must be {ALLOWED_BY}")))?;
        self.accept(node, (self.context.check_group)(group))?;
        Some(AllowedBy::Group(group.to_owned()))
    }

    fn highest_amounts(&mut self, limit: &Node<'_>) -> BTreeMap<String, Amount> {
        let node = self.required(limit, "at_most", "the highest count or sum, such as 2000");
        let amount = |value: &Value| Amount::of(value.as_number()?).filter(|amount| !amount.is_negative());
        let count = |value: &Value| value.as_u64().and(Amount::of(value.as_number()?));
        let is_mapping = node.value.and_then(Value::as_object).is_some_and(|mapping| !mapping.is_empty());
        if is_mapping != limit.has("currency") {
            let repair =
                "write one amount for each currency, such as { EUR: 2000 }, together with a pointer in currency";
            self.issue(&node, format!("does not fit currency; {repair}"));
            return BTreeMap::new();
        }
        if !is_mapping {
            let only = if limit.has("sum") {
                self.highest_amount(&node, "a number of 0 or more, without quotes, separators or a currency", amount)
            } else {
                self.highest_amount(&node, "a whole number of actions; for an amount, add sum", count)
            };
            return only.map(|only| (String::new(), only)).into_iter().collect();
        }
        let mut all = BTreeMap::new();
        if self.has_split_number(&node) {
            return all;
        }
        for (code, entry) in self.entries(&node, CURRENCIES_MAX) {
            if !is_code(code) {
                self.issue(&entry, "must be a code in capitals, such as EUR");
            }
            all.extend(
                self.highest_amount(&entry, "a number of 0 or more", amount).map(|amount| (code.to_owned(), amount)),
            );
        }
        all
    }

    fn highest_amount(&mut self, node: &Node<'_>, what: &str, read: fn(&Value) -> Option<Amount>) -> Option<Amount> {
        let amount = self.typed(node, what, read)?;
        if let Some(doubt) = doubt(node.value?, Relation::AtMost) {
            self.warn(node, doubt);
        }
        Some(amount)
    }

    /// The arguments of a tool are unknown here. So this compares with the other pointers of the rule, and with the inputs.
    pub(super) fn warn_of_misspelt_values(&mut self, limits: &Node<'_>, rule: &ActionRule) {
        let checks = [&rule.approval_if, &rule.require, &rule.reads_if].into_iter().flat_map(|checks| &checks.0);
        let mut known: Vec<_> = checks.map(|check| &check.pointer).chain(rule.show.keys()).cloned().collect();
        known.extend(self.context.process.inputs.declared.iter().map(|field| format!("/{}", field.name)));
        for (name, limit) in &rule.limits {
            for value in limit.for_each.iter().filter(|value| !known.contains(value)) {
                if let Some(similar) = known.iter().find(|other| is_typo(value, other)) {
                    let message = format!("did you mean {similar}? If {value} is correct, give it a title in show");
                    self.warn(&limits.get(name), message);
                }
            }
        }
    }

    fn counted_values(&mut self, node: &Node<'_>) -> Vec<String> {
        let value = |reader: &mut Self, node: &Node<'_>| {
            let text = reader.text(node)?;
            if text.starts_with("inputs.") || text.starts_with("steps.") {
                return reader.field(node, &text).map(|_| text);
            }
            reader.single_pointer(node)
        };
        let mut values = self.one_or_several(node, VALUES_MAX, value).unwrap_or_default();
        // Another order would be another counter.
        values.sort();
        values
    }

    fn single_pointer(&mut self, node: &Node<'_>) -> Option<String> {
        let pointer = self.text(node)?;
        if pointer.contains('*') {
            self.issue(node, "must be one value, without *; let the agent propose one action for each item");
        }
        self.accept(node, check_pointer(&pointer)).map(|()| pointer)
    }
}

/// Limits with one name share their counters, so they must count the same.
pub(super) fn conflict(rules: &ToolRules, new: &ActionRule) -> Option<String> {
    let differs = |one: &Limit, other: &Limit| {
        one.sum.is_some() != other.sum.is_some()
            || one.for_each.len() != other.for_each.len()
            || one.at_most != other.at_most
            || one.per != other.per
            || one.allowed_by != other.allowed_by
    };
    let (name, ..) =
        rules.limits().find(|(name, old, _)| new.limits.get(*name).is_some_and(|new| differs(new, old)))?;
    Some(format!("another rule has the limit {name} with other values; make them equal to share it, or rename one"))
}

/// What both allow. `None` if no limits say that.
pub(super) fn common(own: &Limits, other: &Limits) -> Option<Limits> {
    let mut all = own.clone();
    for (name, limit) in other {
        let both = all.entry(name.clone()).or_insert_with(|| limit.clone());
        both.at_most.retain(|code, _| limit.at_most.contains_key(code));
        for (code, amount) in &mut both.at_most {
            *amount = (*amount).min(limit.at_most[code]);
        }
        // Other values or amounts would go to other counters, which start at zero.
        let counts_the_same = both.sum == limit.sum
            && both.from_text == limit.from_text
            && both.currency == limit.currency
            && both.for_each == limit.for_each
            && both.per.is_some() == limit.per.is_some();
        if !counts_the_same || both.at_most.is_empty() {
            return None;
        }
        both.per = both.per.max(limit.per);
        both.unless_approved &= limit.unless_approved;
        if both.allowed_by != limit.allowed_by {
            both.allowed_by = Some(AllowedBy::Nobody);
        }
    }
    Some(all).filter(|all| all.len() <= LIMITS_MAX)
}

fn amount(rule: &ActionRule, limit: &Limit, currency: &str, amount: Amount, format: AnyFormat<'_>) -> String {
    match &limit.sum {
        Some(pointer) => amount_text(rule, pointer, currency, amount, format),
        None => format!("{} {}", amount.to_number().as_str(), if amount == Amount::ONE { "call" } else { "calls" }),
    }
}

/// Such as “All runs together have at most €2,000.00 in 1 day without approval. Above that, a person decides.”
pub(super) fn sentence(rule: &ActionRule, limit: &Limit, format: AnyFormat<'_>) -> String {
    let title = |place: &String| {
        let shown = rule.show.get(place).and_then(|show| show.title.clone());
        shown.unwrap_or_else(|| place.rsplit(['/', '.']).next().unwrap_or_default().to_owned())
    };
    let values = list(&limit.for_each.iter().map(title).collect::<Vec<_>>());
    let (person, exception) = match &limit.allowed_by {
        None => ("a person".to_owned(), ""),
        Some(AllowedBy::Group(group)) => (format!("a member of {group}"), ""),
        Some(AllowedBy::Nobody) => ("a person".to_owned(), " Nobody may allow that call."),
    };
    let Some(per) = limit.per else {
        return format!("A second call with the same {values} goes to {person}, in whichever run.{exception}");
    };
    let amounts: Vec<_> = limit.at_most.iter().map(|(code, max)| amount(rule, limit, code, *max, format)).collect();
    format!(
        "All runs together have at most {} in {}{}{}. Above that, {}.{exception}",
        list(&amounts),
        exactly(per),
        if limit.for_each.is_empty() { String::new() } else { format!(" for each {values}") },
        if limit.unless_approved { " without approval" } else { "" },
        if limit.waits { "a call waits".to_owned() } else { format!("{person} decides") },
    )
}

/// `counted` has what each shard has counted.
pub fn usage(rules: &ToolRules, counted: &[LimitUse], format: AnyFormat<'_>) -> Vec<ActionLimit> {
    let by_name: BTreeMap<_, _> = rules.limits().map(|(name, limit, rule)| (name, (limit, rule))).collect();
    let mut items = Vec::new();
    for (name, (limit, rule)) in by_name {
        for (currency, at_most) in &limit.at_most {
            let own = || counted.iter().filter(|part| part.limit == *name && part.currency == *currency);
            let used = own().map(|part| part.highest).max().unwrap_or_default();
            let (counters, has_more) = (own().map(|part| part.counters).sum(), own().any(|part| part.has_more));
            let [shown, highest] = [used, *at_most].map(|value| amount(rule, limit, currency, value, format));
            let values = format!("{}{}", if has_more { "More than " } else { "" }, quantity(counters, "value"));
            let text = match (limit.per, limit.for_each.is_empty()) {
                (None, _) => format!("{values} used"),
                (Some(_), true) => format!("{shown} of {highest} used"),
                (Some(_), false) => format!("{values}; the highest has used {shown} of {highest}"),
            };
            items.push(ActionLimit {
                name: name.clone(),
                currency: Some(currency.clone()).filter(|code| !code.is_empty()),
                rule: sentence(rule, limit, format),
                at_most: at_most.to_number().as_str().to_owned(),
                used: used.to_number().as_str().to_owned(),
                counters,
                has_more,
                text,
            });
        }
    }
    items
}
