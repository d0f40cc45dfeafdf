//! Validates input and output values against declared fields (§2.3, §6.3).

use std::collections::{BTreeMap, BTreeSet};

use crate::issue_list::{IssueList, truncate_for_issue};
use crate::issue_words::{EXPECTED, EXPECTED_ONE_OF, MISSING, NOT_DECLARED, PERSON};
use crate::json::{Object, Value};
use crate::model::{FieldType, Fields, ValueSchema};
use crate::person::is_valid_person;
use crate::time::{Timestamp, is_date};

impl Fields {
    /// Adds an issue for every invalid, missing or undeclared value in `given`.
    ///
    /// Issues of declared fields come first, in file order and depth first. Issues of undeclared fields follow in the
    /// order of `given` (ISSUE-ORDER). An issue starts with `prefix` and the path of the value, such as
    /// `output.rows[2][0]: expected number` (ISSUE-PATH).
    pub fn validate(&self, prefix: &str, given: &Object, issues: &mut IssueList) {
        // `Object::get` is a linear search, which is too slow if there are many fields.
        let values: BTreeMap<&str, &Value> = given.iter().collect();
        for field in &self.declared {
            let path = format!("{prefix}.{}", truncate_for_issue(&field.name));
            match values.get(field.name.as_str()) {
                Some(value) => field.schema.validate(&path, value, issues),
                None if field.schema.optional => {}
                None => issues.add(format!("{path}: {MISSING}")),
            }
        }
        let declared: BTreeSet<&str> = self.declared.iter().map(|f| f.name.as_str()).collect();
        for (name, _) in given.iter().filter(|(name, _)| !declared.contains(name)) {
            if issues.is_full() {
                return;
            }
            issues.add(format!("{prefix}.{}: {NOT_DECLARED}", truncate_for_issue(name)));
        }
    }
}

impl ValueSchema {
    /// Whether `value` and all its list elements have the declared types and allowed values.
    pub fn accepts(&self, value: &Value) -> bool {
        let mut issues = IssueList::default();
        self.validate("", value, &mut issues);
        issues.is_empty()
    }

    fn validate(&self, path: &str, value: &Value, issues: &mut IssueList) {
        if !self.kind.matches(value) {
            return issues.add(format!("{path}: {EXPECTED}{}", self.kind.expected()));
        }
        if let Some(allowed) = self.one_of.as_ref().filter(|allowed| !allowed.contains(value)) {
            let names: Vec<String> = allowed.iter().map(display).collect();
            return issues.add(format!("{path}: {EXPECTED_ONE_OF}{}", names.join(", ")));
        }
        let Some(items) = &self.items else { return };
        for (i, element) in value.as_array().unwrap_or_default().iter().enumerate() {
            if issues.is_full() {
                return;
            }
            items.validate(&format!("{path}[{i}]"), element, issues);
        }
    }
}

/// Formats strings without quotes and other values as JSON.
fn display(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl FieldType {
    /// Every type with its name in `PROCESS.md` (§2.3).
    pub const ALL: [(&'static str, Self); 8] = [
        ("string", Self::String),
        ("number", Self::Number),
        ("boolean", Self::Boolean),
        ("date", Self::Date),
        ("datetime", Self::Datetime),
        ("list", Self::List),
        ("object", Self::Object),
        ("person", Self::Person),
    ];

    /// The type with this name, or `None` if the name is unknown.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|(word, _)| *word == name).map(|(_, kind)| kind)
    }

    /// The name of this type in `PROCESS.md`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Number => "number",
            Self::Boolean => "boolean",
            Self::Date => "date",
            Self::Datetime => "datetime",
            Self::List => "list",
            Self::Object => "object",
            Self::Person => "person",
        }
    }

    /// The name of this type in an issue. For a person it includes the required form (PERSON-VALUE).
    pub(crate) fn expected(self) -> &'static str {
        if self == Self::Person { PERSON } else { self.as_str() }
    }

    /// Whether `value` has this type. Does not check list elements. `null` has no type (NULL-EMPTY).
    pub fn matches(self, value: &Value) -> bool {
        match self {
            Self::String => value.as_str().is_some(),
            Self::Number => value.as_number().is_some(),
            Self::Boolean => value.as_bool().is_some(),
            Self::Date => value.as_str().is_some_and(is_date),
            Self::Datetime => value.as_str().is_some_and(|text| Timestamp::parse(text).is_some()),
            Self::List => value.as_array().is_some(),
            Self::Object => value.as_object().is_some(),
            Self::Person => value.as_str().is_some_and(is_valid_person),
        }
    }
}

#[cfg(test)]
mod tests;
