//! The conditions of gates, webhook filters and rules of success, from a file or a form.
//!
//! A comparison that never holds would switch its gate off. So a form repairs or refuses a value that its author cannot have meant. A file
//! gets a warning for the same value, since stored bindings must stay valid.

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, ValueSchema};
use jiff::tz::TimeZone;
use quorate_proto::condition::{Comparison, Condition, Relation, split_path};

use super::is_stray;
use super::reader::{Node, Reader};
use crate::input::{self, FieldSpec, is_invisible};
use crate::sentence::list;
use crate::view::locale::without_unit;
use crate::view::shown::{self, AnyFormat};

pub(super) const PATHS_MAX: usize = 10;
pub(super) const NO_VALUE_FITS: &str = "no value meets all of these comparisons; they mean “and”, not “or”";
const VALUES_MAX: usize = 100;
/// The characters that people write between several values.
const SEPARATORS: [char; 6] = [',', ';', '|', '\t', '，', '、'];

impl<'a> Reader<'a> {
    /// `check_path` reports a wrong path, and returns the schema of its field if that is known.
    pub(super) fn condition(
        &mut self,
        node: &Node<'_>,
        check_path: impl Fn(&mut Self, &Node<'_>, &str) -> Option<&'a ValueSchema>,
    ) -> Condition {
        let written = node.value.and_then(Value::as_object);
        let condition = written.and_then(Condition::from_json).unwrap_or_default();
        for (path, entry) in self.entries(node, PATHS_MAX) {
            self.has_comparisons(&entry, None);
            let schema = check_path(self, &entry, path);
            let parts = || condition.0.iter().filter(|part| part.path == path);
            for part in parts() {
                let place = entry.get(part.relation.name());
                let values = self.accept(&place, checked_values(part, schema)).unwrap_or_default();
                let is_choice = schema.is_some_and(|schema| schema.one_of.is_some()) && !part.relation.needs_numbers();
                if let Some(doubt) = values.iter().find_map(|value| doubt(value, part.relation)).filter(|_| !is_choice)
                {
                    self.warn(&place, doubt);
                }
            }
            if parts().any(|one| parts().any(|other| excludes(one, other))) {
                self.warn(&entry, NO_VALUE_FITS.to_owned());
            }
        }
        condition
    }

    /// Reports a number with a comma in this mapping. YAML reads `{ above: 1,000 }` as the fields `above` and `000`.
    pub(super) fn has_split_number(&mut self, node: &Node<'_>) -> bool {
        let mut fields = node.value.and_then(Value::as_object).into_iter().flat_map(Object::iter);
        let is_split = fields.any(|(name, _)| name.starts_with(|c: char| c.is_ascii_digit()));
        if is_split {
            self.issue(node, "a comma ends a number here; write it like 1000.5");
        }
        is_split
    }

    /// Checks the form of the comparisons of one path. `option` can stand beside them.
    pub(super) fn has_comparisons(&mut self, entry: &Node<'_>, option: Option<&str>) {
        if let Some(value) = entry.value.filter(|value| value.as_object().is_none() && !value.is_null()) {
            let relation = if value.as_array().is_some() { "one_of" } else { "equals" };
            self.issue(entry, format!("needs a comparison; write {{ {relation}: … }}"));
        }
        let fields = entry.value.and_then(Value::as_object);
        let names = || fields.into_iter().flat_map(Object::iter).map(|(name, _)| name);
        if !self.has_split_number(entry) {
            let known: Vec<&str> = Relation::ALL.map(Relation::name).into_iter().chain(option).collect();
            self.has_only(entry, &known);
        }
        if fields.is_some() && names().all(|name| Some(name) == option) {
            self.issue(entry, "is empty; add a comparison, such as { above: 100 }");
        }
    }
}

pub(super) fn checked_values<'c>(
    comparison: &'c Comparison,
    mut schema: Option<&ValueSchema>,
) -> Result<&'c [Value], String> {
    let Comparison { relation, value, .. } = comparison;
    let mut values = std::slice::from_ref(value);
    match relation {
        Relation::OneOf => {
            let listed = value.as_array().filter(|values| (1..=VALUES_MAX).contains(&values.len()));
            values = listed.ok_or_else(|| format!("must be a list of 1 to {VALUES_MAX} values, such as [a, b]"))?;
        }
        Relation::Exists if schema.is_some_and(|schema| !schema.optional) => {
            return Err("the field is required, so it always exists; make it optional, or remove this".to_owned());
        }
        Relation::Exists => return value.as_bool().map(|_| values).ok_or_else(|| "must be true or false".to_owned()),
        Relation::Contains => match schema {
            Some(list) if list.kind == FieldType::List => schema = list.items.as_deref(),
            Some(other) if other.kind != FieldType::String || other.one_of.is_some() => {
                return Err("the field is no list or free text; use equals or one_of".to_owned());
            }
            Some(_) | None => {}
        },
        Relation::Above
        | Relation::AtLeast
        | Relation::Below
        | Relation::AtMost
        | Relation::Equals
        | Relation::NotEquals => {}
    }
    for value in values {
        let kind = match value {
            Value::Number(_) => FieldType::Number,
            Value::Bool(_) if !relation.needs_numbers() => FieldType::Boolean,
            Value::String(_) if !relation.needs_numbers() => FieldType::String,
            Value::Bool(_) | Value::String(_) => {
                return Err("must be a number without quotes or separators, such as 1000.5".to_owned());
            }
            Value::Null | Value::Array(_) | Value::Object(_) => {
                return Err("must be a number, a text, true or false".to_owned());
            }
        };
        let Some(schema) = schema else { continue };
        if schema.kind != kind {
            return Err("the field has another type; a gate compares fields of the types number, string and boolean with such a value".to_owned());
        }
        if !relation.needs_numbers() && schema.one_of.as_ref().is_some_and(|allowed| !allowed.contains(value)) {
            return Err(format!("the field is never {value}; use a value of its one_of"));
        }
    }
    Ok(values)
}

/// Whether it is plain that no value meets both, as with `above: 100` and `below: -100`.
pub(super) fn excludes(one: &Comparison, other: &Comparison) -> bool {
    let fails = |part: &Comparison, value| part.holds(Some(value)) == Some(false);
    let is_range = matches!(
        (one.relation, other.relation),
        (Relation::Above | Relation::AtLeast, Relation::Below | Relation::AtMost)
    );
    if is_range {
        fails(one, &other.value) || fails(other, &one.value)
    } else {
        one.relation == Relation::Equals && fails(other, &one.value)
    }
}

/// Why a value may not be what its author meant.
pub(super) fn doubt(value: &Value, relation: Relation) -> Option<String> {
    if let Some(number) = value.as_number() {
        let unclear = input::read(&FieldSpec::of(FieldType::Number), number.as_str(), &TimeZone::UTC).err()?;
        return Some(format!("this counts as {}, but {unclear}", number.canonical()));
    }
    let text = value.as_str()?;
    if repaired(text) != text {
        return Some(format!(
            "spaces, curly quotes and invisible characters count; did you mean {}?",
            Value::from(repaired(text))
        ));
    }
    if text.is_empty() && relation == Relation::Contains {
        return Some("each text contains the empty one; name a part".to_owned());
    }
    // `one_of` would mean something else than these two.
    let repair = if matches!(relation, Relation::Contains | Relation::NotEquals) {
        "this comparison takes no list"
    } else {
        "for several, write one_of: [a, b]"
    };
    text.contains(SEPARATORS).then(|| format!("{value} counts as one text; {repair}"))
}

/// Removes the stray and invisible characters that come with copied text. Keeps the two joiners, which some scripts need in words.
fn repaired(text: &str) -> String {
    let kept =
        text.trim_matches(is_stray).chars().filter(|c| !is_invisible(*c) || matches!(c, '\u{200c}' | '\u{200d}'));
    kept.map(|c| if matches!(c, '\u{a0}' | '\u{202f}') { ' ' } else { c }).collect()
}

/// Reads the value of a comparison from a form. It takes what the sentence of a gate prints.
pub fn typed_value(typed: &str, relation: Relation, kind: FieldType, unit: Option<&str>) -> Result<Value, String> {
    let text = repaired(typed);
    if relation == Relation::OneOf {
        // A comma without a space can be part of a number.
        let is_separator = |c| SEPARATORS.contains(&c) && (c != ',' || kind != FieldType::Number);
        let parts = text.split(", ").flat_map(|part| part.split(is_separator)).filter(|part| !part.trim().is_empty());
        let values: Result<Vec<_>, _> = parts.map(|part| typed_value(part, Relation::Equals, kind, unit)).collect();
        return values.map(Value::from);
    }
    if kind != FieldType::String {
        let read = input::read(&FieldSpec::of(kind), &without_unit(&text, unit), &TimeZone::UTC);
        return read.map_err(|unclear| format!("“{text}” is not clear: {unclear}."));
    }
    let quoted = |mark| text.strip_prefix(mark)?.strip_suffix(mark).filter(|inner| !inner.contains(mark));
    let repair = if relation == Relation::Equals {
        "For several values, choose “one of”, and write a, b."
    } else {
        "This comparison takes one value."
    };
    match quoted('"').or_else(|| quoted('\'')) {
        Some(exact) => Ok(exact.into()),
        None if text.is_empty() || text.contains(SEPARATORS) || text.starts_with(['"', '[']) => {
            Err(format!("“{text}” is not clear. {repair} For exactly this text, put it in straight quotes."))
        }
        None => Ok(text.as_str().into()),
    }
}

pub(super) fn field(path: &str) -> &str {
    split_path(path).map_or(path, |(_, field)| field)
}

/// Describes a condition, such as “ if Amount is above €100.00”. Empty for a condition that always holds.
pub(super) fn clause(condition: &Condition, format: AnyFormat<'_>) -> String {
    let comparison = |part: &Comparison| {
        let name = field(&part.path);
        let title = if name == part.path { name.to_owned() } else { format.titles().field(name) };
        format!("{title} {}", part.predicate_with(&shown::text(name, &part.value, format).replace('\n', ", ")))
    };
    let parts: Vec<_> = condition.0.iter().map(comparison).collect();
    if parts.is_empty() { String::new() } else { format!(" if {}", list(&parts)) }
}

/// The words after “is” in a form.
pub fn relation_text(relation: Relation) -> &'static str {
    match relation {
        Relation::Above => "above",
        Relation::AtLeast => "at least",
        Relation::Below => "below",
        Relation::AtMost => "at most",
        Relation::Equals => "equal to",
        Relation::NotEquals => "not",
        Relation::OneOf => "one of",
        Relation::Exists => "given (yes or no)",
        Relation::Contains => "a text that contains",
    }
}
