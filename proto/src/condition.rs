//! Comparisons of run data with fixed values. Numbers are exact.

use std::fmt;

use agentprocess::json::{Object, Value};
use serde::{Deserialize, Serialize};

/// The verb of a comparison. An explanation puts the found value after it.
const IS: &str = "is ";

/// One check judges at most this many values, in all actions together.
pub const VALUES_MAX: usize = 10_000;

/// Comparisons that must all hold. In a file: `{ inputs.amount: { above: 100, at_most: 5000 } }`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition(pub Vec<Comparison>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// `inputs.FIELD` or `steps.ID.output.FIELD`. In the filter of a webhook, a place in the delivery.
    pub path: String,
    pub relation: Relation,
    pub value: Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relation {
    Above,
    AtLeast,
    Below,
    AtMost,
    Equals,
    NotEquals,
    OneOf,
    /// Whether the value exists, compared with `true` or `false`. Null counts as missing.
    Exists,
    /// A part of a text, or an element of a list.
    Contains,
}

impl Relation {
    pub const ALL: [Self; 9] = [
        Self::Above,
        Self::AtLeast,
        Self::Below,
        Self::AtMost,
        Self::Equals,
        Self::NotEquals,
        Self::OneOf,
        Self::Exists,
        Self::Contains,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Above => "above",
            Self::AtLeast => "at_least",
            Self::Below => "below",
            Self::AtMost => "at_most",
            Self::Equals => "equals",
            Self::NotEquals => "not_equals",
            Self::OneOf => "one_of",
            Self::Exists => "exists",
            Self::Contains => "contains",
        }
    }

    pub fn needs_numbers(self) -> bool {
        matches!(self, Self::Above | Self::AtLeast | Self::Below | Self::AtMost)
    }
}

/// The step and the field that a path names. An input has no step.
pub fn split_path(path: &str) -> Option<(Option<&str>, &str)> {
    if let Some(input) = path.strip_prefix("inputs.") {
        return Some((None, input));
    }
    let (step, rest) = path.strip_prefix("steps.")?.split_once('.')?;
    Some((Some(step), rest.strip_prefix("output.")?))
}

/// The proposing and the executing step, if this is the path of a comparison in the need that actions imply.
pub fn split_need_path(path: &str) -> Option<(&str, &str)> {
    let (proposer, rest) = path.strip_prefix("steps.")?.split_once('.')?;
    Some((proposer, rest.strip_prefix("actions.")?))
}

/// The value at a JSON pointer (RFC 6901). That of `serde_json` would round long numbers.
pub fn at<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    pointer.split('/').skip(1).try_fold(value, |value, part| match value.as_array() {
        Some(items) => items.get(part.parse::<usize>().ok()?),
        None => value.as_object()?.get(&part.replace("~1", "/").replace("~0", "~")),
    })
}

pub fn at_mut<'a>(value: &'a mut Value, pointer: &str) -> Option<&'a mut Value> {
    pointer.split('/').skip(1).try_fold(value, |value, part| match value {
        Value::Array(items) => items.get_mut(part.parse::<usize>().ok()?),
        Value::Object(fields) => fields.get_mut(&part.replace("~1", "/").replace("~0", "~")),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    })
}

impl Comparison {
    /// Whether the comparison holds. `None` if the value is missing, or has another type. Only `exists` can judge a missing value.
    pub fn holds(&self, found: Option<&Value>) -> Option<bool> {
        let order = || Some(found?.as_number()?.cmp(self.value.as_number()?));
        match self.relation {
            Relation::Above => order().map(std::cmp::Ordering::is_gt),
            Relation::AtLeast => order().map(std::cmp::Ordering::is_ge),
            Relation::Below => order().map(std::cmp::Ordering::is_lt),
            Relation::AtMost => order().map(std::cmp::Ordering::is_le),
            Relation::Equals => equals(&self.value, found?),
            Relation::NotEquals => equals(&self.value, found?).map(|is_equal| !is_equal),
            Relation::OneOf => one_of(self.value.as_array()?, found?),
            Relation::Exists => Some(found.is_some_and(|found| !found.is_null()) == self.value.as_bool()?),
            Relation::Contains => contains(found?, &self.value),
        }
    }

    /// The id of the step that produces the value. An input has none.
    pub fn source(&self) -> Option<&str> {
        split_need_path(&self.path).map(|(proposer, _)| proposer).or_else(|| split_path(&self.path)?.0)
    }

    /// The field as people read it: `inputs.netAmount` gives "Net amount".
    pub fn label(&self) -> String {
        if let Some((proposer, _)) = split_need_path(&self.path) {
            return format!("an action of {proposer}");
        }
        let field = split_path(&self.path).map_or(self.path.as_str(), |(_, field)| field);
        let mut label = String::new();
        for c in field.chars() {
            match label.chars().next_back() {
                None => label.extend(c.to_uppercase()),
                Some(_) if c == '_' || c == '-' => label.push(' '),
                Some(last) if last.is_lowercase() && c.is_uppercase() => {
                    label.extend([' '].into_iter().chain(c.to_lowercase()));
                }
                Some(_) => label.push(c),
            }
        }
        label
    }

    /// Describes the comparison, such as "is above 100".
    pub fn predicate(&self) -> String {
        self.predicate_with(&for_people(&self.value))
    }

    /// Describes the comparison, with its value already formatted.
    pub fn predicate_with(&self, value: &str) -> String {
        match self.relation {
            _ if split_need_path(&self.path).is_some() => "meets its approval_if".to_owned(),
            Relation::Equals => format!("{IS}{value}"),
            Relation::NotEquals => format!("{IS}not {value}"),
            Relation::Exists if self.value == Value::Bool(true) => "has a value".to_owned(),
            Relation::Exists => "has no value".to_owned(),
            Relation::Contains => format!("contains {value}"),
            other @ (Relation::Above | Relation::AtLeast | Relation::Below | Relation::AtMost | Relation::OneOf) => {
                format!("{IS}{} {value}", other.name().replace('_', " "))
            }
        }
    }

    /// Why it holds or cannot be decided, such as "Difference is 80,000, above 100."
    pub fn explain(&self, found: Option<&Value>) -> String {
        let label = self.label();
        if self.holds(found) != Some(true) {
            return format!("{label} is not known.");
        }
        let predicate = self.predicate();
        match found.zip(predicate.strip_prefix(IS)) {
            Some((value, _)) if self.relation == Relation::Equals => format!("{label} is {}.", for_people(value)),
            Some((value, limit)) => format!("{label} is {}, {limit}.", for_people(value)),
            None => format!("{label} {predicate}."),
        }
    }
}

/// Whether two values are equal. `None` if their types differ.
fn equals(one: &Value, other: &Value) -> Option<bool> {
    (std::mem::discriminant(one) == std::mem::discriminant(other)).then(|| one == other)
}

fn one_of(values: &[Value], found: &Value) -> Option<bool> {
    let Some(number) = found.as_number() else { return values.iter().filter_map(|own| equals(own, found)).max() };
    // It can have 1,000 digits, and `==` would parse them again for each value.
    let text = number.canonical();
    values.iter().filter_map(Value::as_number).map(|own| own.canonical() == text).max()
}

fn contains(whole: &Value, part: &Value) -> Option<bool> {
    match whole.as_array() {
        Some(items) if items.contains(part) => Some(true),
        Some(items) => items.iter().all(|item| equals(item, part).is_some()).then_some(false),
        None => Some(whole.as_str()?.contains(part.as_str()?)),
    }
}

/// A short text for a sentence, with separators of thousands.
pub fn for_people(value: &Value) -> String {
    const CHARS_MAX: usize = 80;
    match value {
        Value::Array(items) => items.iter().map(for_people).collect::<Vec<_>>().join(", "),
        Value::String(text) => {
            format!("“{}”", text.chars().filter(|c| !c.is_control()).take(CHARS_MAX).collect::<String>())
        }
        Value::Number(_) | Value::Bool(_) | Value::Null | Value::Object(_) => {
            let mut text = value.to_string();
            let start = usize::from(text.starts_with('-'));
            let mut end = start + text[start..].bytes().take_while(u8::is_ascii_digit).count();
            while end > start + 3 {
                end -= 3;
                text.insert(end, ',');
            }
            text
        }
    }
}

impl Condition {
    pub fn to_json(&self) -> Object {
        let mut all = Object::new();
        for Comparison { path, relation, value } in &self.0 {
            let mut of_path = all.get(path).and_then(Value::as_object).cloned().unwrap_or_default();
            of_path.set(relation.name(), value.clone());
            all.set(path.as_str(), of_path);
        }
        all
    }

    /// Parses a condition, or returns `None` if it has a part that this release does not know.
    pub fn from_json(json: &Object) -> Option<Self> {
        let mut comparisons = Vec::new();
        for (path, of_path) in json.iter() {
            for (name, value) in of_path.as_object()?.iter() {
                let relation = Relation::ALL.into_iter().find(|relation| relation.name() == name)?;
                comparisons.push(Comparison { path: path.to_owned(), relation, value: value.clone() });
            }
        }
        comparisons.sort_by(|a, b| (&a.path, a.relation as u8).cmp(&(&b.path, b.relation as u8)));
        Some(Self(comparisons))
    }
}

/// Describes the condition, such as "Amount is above 100 and Currency is “EUR”".
impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self.0.iter().map(|part| format!("{} {}", part.label(), part.predicate())).collect();
        f.write_str(&parts.join(" and "))
    }
}
