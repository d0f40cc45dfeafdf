//! `limits` in the rule of an action.

use std::collections::BTreeMap;
use std::ops::Range;

use agentprocess::json::Value;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::calendar::{Calendar, CalendarUnit};
use quorate_proto::limits::{AllowedBy, Limit};
use quorate_proto::money::{AmountRule, ByCurrency};
use quorate_proto::tools::ToolRules;

use super::checks::check_pointer;
use crate::bindings::reader::{Node, Reader};
use crate::figures::offsets;
use crate::schedule::{check_zone, mistakes};

pub type Limits = BTreeMap<String, Limit>;

pub(super) const LIMITS_MAX: usize = 8;
const VALUES_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 64;
/// Minimum length of a pointer that is checked for typos. Shorter ones, such as `/id` and `/in`, often differ in one letter.
const TYPO_BYTES_MIN: usize = 5;
const PERIOD_MAX: Span = Span(366 * 86_400_000);
/// A calendar has the changes of the clock from 2020 to 2100.
const CALENDAR_YEARS: Range<Timestamp> = Timestamp(1_577_836_800_000)..Timestamp(4_133_980_800_000);
const ALLOWED_BY: &str = "nobody, or group:NAME without a space after the colon";
const FIELDS: [&str; 11] = [
    "once_for",
    "sum",
    "from_text",
    "currency",
    "at_most",
    "per",
    "zone",
    "for_each",
    "unless_approved",
    "when_full",
    "allowed_by",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum WhenFull {
    Ask,
    Wait,
    Refuse,
}

fn is_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed)
}

/// Whether two different pointers differ in only one letter. More would take `/account` for `/amount`.
fn is_typo(one: &str, other: &str) -> bool {
    let start = one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    let end = one.bytes().rev().zip(other.bytes().rev()).take_while(|(a, b)| a == b).count();
    let longest = one.len().max(other.len());
    longest >= TYPO_BYTES_MIN && one.len().abs_diff(other.len()) <= 1 && start + end + 1 >= longest
}

impl Reader<'_> {
    pub(super) fn limits(
        &mut self,
        node: &Node<'_>,
        show: &BTreeMap<String, Show>,
        amount: Option<&AmountRule>,
    ) -> Limits {
        let mut all = Limits::new();
        for (name, entry) in self.entries(node, LIMITS_MAX) {
            if !is_name(name) {
                self.issue(&entry, format!("a limit's name has 1 to {NAME_BYTES_MAX} letters, digits, _ or -"));
            } else if FIELDS.contains(&name) && name != "zone" {
                // Stored bindings can have a limit with the name `zone`.
                self.issue(&entry, "each limit needs a name; write limits: { daily: { at_most: 20, per: 1d } }");
            } else if !self.has_split_number(&entry) && self.has_only(&entry, &FIELDS) {
                let limit =
                    if entry.has("once_for") { self.once(&entry) } else { self.limit_in_period(&entry, show, amount) };
                all.insert(name.to_owned(), self.with_consequence(&entry, limit));
            }
        }
        all
    }

    /// Adds what becomes of a call that does not fit.
    fn with_consequence(&mut self, node: &Node<'_>, limit: Limit) -> Limit {
        let place = node.get("when_full");
        let choices = [("ask", WhenFull::Ask), ("wait", WhenFull::Wait), ("refuse", WhenFull::Refuse)];
        let when_full = self.choice(&place, &choices).unwrap_or(WhenFull::Ask);
        let mut allowed_by = self.allowed_by(&node.get("allowed_by"));
        match when_full {
            WhenFull::Wait if node.has("once_for") => {
                self.issue(&place, "once_for never has room again; write ask or refuse");
            }
            WhenFull::Refuse if matches!(allowed_by, Some(AllowedBy::Group(_))) => {
                self.issue(&place, "with refuse, nobody may allow the call; remove this, or allowed_by");
            }
            WhenFull::Refuse => allowed_by = Some(AllowedBy::Nobody),
            WhenFull::Ask | WhenFull::Wait => {}
        }
        Limit { waits: when_full == WhenFull::Wait, allowed_by, ..limit }
    }

    fn once(&mut self, node: &Node<'_>) -> Limit {
        for field in FIELDS
            .into_iter()
            .filter(|field| !matches!(*field, "once_for" | "allowed_by" | "when_full") && node.has(field))
        {
            self.issue(
                &node.get(field),
                "once_for takes no other field than allowed_by and when_full; remove this, or use for_each",
            );
        }
        Limit::once_for(self.counted_values(&node.get("once_for")))
    }

    fn limit_in_period(
        &mut self,
        node: &Node<'_>,
        show: &BTreeMap<String, Show>,
        amount: Option<&AmountRule>,
    ) -> Limit {
        let place = self.required(node, "per", "a period, such as 1d or month, or write once_for");
        let unit = place
            .value
            .and_then(Value::as_str)
            .and_then(|text| CalendarUnit::ALL.into_iter().find(|unit| unit.name() == text));
        let per = unit.map(CalendarUnit::longest).or_else(|| self.rolling_period(node));
        let place_of_sum = node.get("sum");
        let sum =
            self.text(&place_of_sum).filter(|pointer| self.accept(&place_of_sum, check_pointer(pointer)).is_some());
        if let Some(amount) = amount.filter(|amount| sum.as_ref() == Some(&amount.at)) {
            let code = amount.fixed_currency().unwrap_or("EUR");
            let repair = format!("remove sum, and write ordinary money, such as at_most: {{ {code}: 2000 }}");
            self.issue(&place_of_sum, format!("the rule declares this amount; {repair}"));
            return Limit::default();
        }
        for field in ["from_text", "currency"].into_iter().filter(|field| node.has(field) && !node.has("sum")) {
            self.issue(&node.get(field), "this is about an amount; say it in the amount of the rule");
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
            at_most: self.highest_amounts(node, amount),
            calendar: unit.and_then(|unit| self.calendar(node, unit)),
            per,
            for_each: self.counted_values(&node.get("for_each")),
            unless_approved: self.flag(&node.get("unless_approved")).unwrap_or_default(),
            sum,
            ..Limit::default()
        }
    }

    fn calendar(&mut self, limit: &Node<'_>, unit: CalendarUnit) -> Option<Calendar> {
        let node = self.required(
            limit,
            "zone",
            &format!("the time zone in which a {} begins, such as Europe/Berlin", unit.name()),
        );
        let name = self.text(&node)?;
        let zone = self.accept(&node, check_zone(&name))?;
        if let Some(mistake) = mistakes::of_zone(&name) {
            self.warn(&node, mistake);
        }
        let days = offsets(&zone, Timestamp(0), CALENDAR_YEARS);
        // The name is part of each counter, so it must have one spelling.
        Some(Calendar { unit, zone: zone.iana_name().unwrap_or(&name).to_owned(), days })
    }

    fn rolling_period(&mut self, limit: &Node<'_>) -> Option<Span> {
        let period = self.span(&limit.get("per"), "for the calendar, write day, week, month, quarter or year")?;
        if limit.has("zone") {
            self.issue(&limit.get("zone"), "this period moves with the clock; remove this, or write per: day or month");
        }
        Some(period)
    }

    pub(super) fn period(&mut self, node: &Node<'_>) -> Option<Span> {
        self.span(node, "a month is 30d")
    }

    /// `advice` is for an author who means a month.
    fn span(&mut self, node: &Node<'_>, advice: &str) -> Option<Span> {
        if node.value.and_then(Value::as_str).is_some_and(|text| ["1m", "3m", "6m", "12m"].contains(&text)) {
            self.warn(node, format!("m stands for minutes; {advice}"));
        }
        let period = |value: &Value| Span::parse(value.as_str()?).filter(|per| per.0 > 0 && per.0 <= PERIOD_MAX.0);
        self.typed(node, &format!("a period from 1m to 366d, in minutes, hours or days; {advice}"), period)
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

    fn highest_amounts(&mut self, limit: &Node<'_>, amount: Option<&AmountRule>) -> ByCurrency {
        let node = self.required(limit, "at_most", "the highest count, such as 20, or sum, such as { EUR: 2000 }");
        let is_mapping = node.value.and_then(Value::as_object).is_some_and(|mapping| !mapping.is_empty());
        if is_mapping && !limit.has("sum") {
            return self.money(&node, amount);
        }
        if is_mapping != limit.has("currency") {
            let repair =
                "write one amount for each currency, such as { EUR: 2000 }, together with a pointer in currency";
            self.issue(&node, format!("does not fit currency; {repair}"));
            return ByCurrency::new();
        }
        if is_mapping {
            return self.by_currency(&node);
        }
        if !limit.has("sum") {
            self.typed(&node, "a whole number of actions, or money such as { EUR: 2000 }", Value::as_u64);
        }
        self.bound(&node).map(|only| (String::new(), only)).into_iter().collect()
    }

    /// The arguments of a tool are unknown here. So this compares with the other pointers of the rule, and with the inputs.
    pub(super) fn warn_of_misspelt_values(&mut self, limits: &Node<'_>, rule: &ActionRule) {
        let mut known: Vec<_> = rule.checks().map(|check| &check.pointer).chain(rule.show.keys()).cloned().collect();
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
            || !have_same_bounds(one, other)
            || one.per != other.per
            || !have_same_calendar(one, other)
            || one.allowed_by != other.allowed_by
    };
    let (name, ..) =
        rules.limits().find(|(name, old, _)| new.limits.get(*name).is_some_and(|new| differs(new, old)))?;
    Some(format!("another rule has the limit {name} with other values; make them equal to share it, or rename one"))
}

/// A tool that pays only euros can share a limit with one that also pays yen.
fn have_same_bounds(one: &Limit, other: &Limit) -> bool {
    if !one.sums_money() || !other.sums_money() {
        return one.at_most == other.at_most;
    }
    one.at_most.iter().all(|(code, own)| other.at_most.get(code).is_none_or(|bound| bound == own))
}

/// Nodes can have different offsets for one zone, so those do not count.
pub(super) fn have_same_calendar(one: &Limit, other: &Limit) -> bool {
    let [one, other] = [one, other].map(|limit| limit.calendar.as_ref().map(|it| (it.unit, &it.zone)));
    one == other
}
