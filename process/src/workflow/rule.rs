//! Rules for single values.

use super::formats;
use super::place::Place;
use crate::issues::{Issues, MISSING, child_path};
use crate::json::Value;
use crate::validate::expect::{expect_mapping, refuse_unknown_keys, report_expected};

type Keys = &'static [(&'static str, Rule)];

#[derive(Clone, Copy)]
pub(super) enum Rule {
    Any,
    /// What is expected, and the test for it.
    Is(&'static str, fn(&Value) -> bool),
    /// The same for text.
    Format(&'static str, fn(&str) -> bool),
    OneOf(&'static [&'static str]),
    Integer(u64, u64),
    List(&'static Rule),
    /// A mapping with any keys.
    Map(&'static Rule),
    /// A mapping with no other keys than these.
    Closed(Keys),
    /// Rules for some keys. agentd ignores other keys, and values that are no mappings.
    Open(Keys),
    /// For a key of `Closed` or `Open`.
    Required(&'static Rule),
    /// agentd ignores values that are no text.
    IfText(&'static Rule),
    Custom(fn(&Place, &mut Issues)),
}

const DURATION_FORM: &str = "a duration: an integer followed by ms, s, m, h, d or w, such as 30s";

pub(super) const TEXT: Rule = Rule::Format("text", |_| true);
pub(super) const NOT_BLANK: Rule = Rule::Format("text that is not blank", |text| !text.trim().is_empty());
pub(super) const BOOLEAN: Rule = Rule::Is("true or false", |value| value.as_bool().is_some());
pub(super) const MAPPING: Rule = Rule::Map(&Rule::Any);
pub(super) const COUNT: Rule = Rule::Integer(0, u64::MAX);
pub(super) const DURATION: Rule = Rule::Is(DURATION_FORM, |value| formats::millis(value).is_some());
pub(super) const DURATION_TEXT: Rule = Rule::Format(DURATION_FORM, |text| formats::text_millis(text).is_some());
pub(super) const ID: Rule = Rule::Format("a name that matches ^[a-zA-Z_][a-zA-Z0-9_-]{0,63}$", formats::is_id);
pub(super) const SCHEMA: Rule = Rule::Custom(super::schema::check);
pub(super) const WRITE_MODE: Rule = Rule::IfText(&Rule::OneOf(&["overwrite", "append", "merge", "union"]));

impl Rule {
    pub fn check(self, place: &Place, issues: &mut Issues) {
        let (value, path) = (place.value, &place.path);
        let mut expect = |holds: bool, expected: &str| {
            if !holds {
                report_expected::<()>(expected, value, path, issues);
            }
        };
        match self {
            Self::Any => {}
            Self::Is(expected, test) => expect(test(value), expected),
            Self::Format(expected, test) => expect(value.as_str().is_some_and(test), expected),
            Self::OneOf(names) => {
                expect(
                    value.as_str().is_some_and(|name| names.contains(&name)),
                    &format!("one of {}", names.join(", ")),
                );
            }
            Self::Integer(min, max) => {
                let end = if max == u64::MAX { "on".to_owned() } else { format!("to {max}") };
                let holds = formats::integer(value).is_some_and(|number| (min..=max).contains(&number));
                expect(holds, &format!("an integer from {min} {end}"));
            }
            Self::List(rule) => {
                expect(value.as_array().is_some(), "a list");
                place.items().iter().for_each(|item| rule.check(item, issues));
            }
            Self::Map(rule) => {
                expect(value.as_object().is_some(), "a mapping");
                place.members().iter().for_each(|(_, member)| rule.check(member, issues));
            }
            Self::Closed(keys) => {
                if let Some(mapping) = expect_mapping(value, path, issues) {
                    let known: Vec<&str> = keys.iter().map(|(key, _)| *key).collect();
                    refuse_unknown_keys(mapping, path, &known, issues);
                    Self::Open(keys).check(place, issues);
                }
            }
            Self::Open(keys) => keys.iter().for_each(|(key, rule)| rule.check_key(place, key, issues)),
            Self::IfText(_) if value.as_str().is_none() => {}
            Self::Required(rule) | Self::IfText(rule) => rule.check(place, issues),
            Self::Custom(check) => check(place, issues),
        }
    }

    pub fn check_key(self, mapping: &Place, key: &str, issues: &mut Issues) {
        match mapping.get(key) {
            Some(member) => self.check(&member, issues),
            None if matches!(self, Self::Required(_)) => issues.add(child_path(&mapping.path, key), MISSING),
            None => {}
        }
    }
}

pub(super) fn exactly_one(mapping: &Place, keys: &[&str], issues: &mut Issues) {
    if mapping.value.as_object().is_some() && keys.iter().filter(|key| mapping.has(key)).count() != 1 {
        issues.add(&mapping.path, format!("exactly one of {}", keys.join(", ")));
    }
}
