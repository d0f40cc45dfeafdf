//! The declaration of a field (§2.3), as far as a form or a question needs it. The server has validated it.

use std::collections::BTreeSet;

use agentprocess::FieldType;
use agentprocess::json::Value;

/// Maximum number of columns. A description with more names none.
const COLUMNS_MAX: usize = 100;

#[derive(Clone, Debug)]
pub struct FieldSpec {
    pub kind: FieldType,
    pub help: String,
    pub is_optional: bool,
    /// The texts of `one_of`.
    pub choices: Vec<String>,
    /// The declared type of a list's elements.
    items: Option<Box<Self>>,
    /// The members of each element, if the list says which.
    pub columns: Vec<Column>,
}

/// A member of all elements of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub kind: FieldType,
}

impl FieldSpec {
    /// Parses a type name, or an object with `type`.
    pub fn parse(source: &Value) -> Self {
        let text = |name| source.as_object().and_then(|source| source.get(name)).and_then(Value::as_str);
        let kind = source.as_str().or(text("type")).and_then(FieldType::from_name).unwrap_or(FieldType::String);
        let help = text("description").unwrap_or_default().to_owned();
        let get = |name| source.as_object().and_then(|source| source.get(name));
        let choices = get("one_of").and_then(Value::as_array).unwrap_or_default();
        let items = get("items").map(|items| Box::new(Self::parse(items)));
        let rows = items.as_ref().filter(|items| items.kind == FieldType::Object);
        Self {
            kind,
            is_optional: get("optional").and_then(Value::as_bool).unwrap_or(false),
            choices: choices.iter().map(|v| v.as_str().map_or_else(|| v.to_string(), str::to_owned)).collect(),
            columns: rows.and_then(|items| columns(&items.help)).unwrap_or_default(),
            help,
            items,
        }
    }

    /// A value without further limits.
    pub fn of(kind: FieldType) -> Self {
        Self { kind, help: String::new(), is_optional: true, choices: Vec::new(), items: None, columns: Vec::new() }
    }

    /// The declaration of each element. Without one, an element may be anything. It is then read like a list in a list: as
    /// JSON or else as text.
    #[must_use]
    pub fn item(&self) -> Self {
        self.items.as_deref().cloned().unwrap_or_else(|| Self::of(FieldType::List))
    }

    /// Whether the columns can show this element without a loss.
    pub fn fits_columns(&self, item: &Value) -> bool {
        let fits = |(name, value): (&str, &Value)| {
            let column = self.columns.iter().find(|column| column.name == name);
            // A cell with a tab counts as pasted rows.
            let is_cell = value.as_str().is_none_or(|text| !text.is_empty() && !text.contains('\t'));
            column.is_some_and(|column| column.kind.matches(value)) && is_cell
        };
        item.as_object().is_some_and(|item| !item.is_empty() && item.iter().all(fits))
    }
}

impl Column {
    pub fn declared(&self) -> FieldSpec {
        FieldSpec::of(self.kind)
    }
}

/// The columns in a description such as `name: string, seats: number`.
fn columns(description: &str) -> Option<Vec<Column>> {
    let column = |part: &str| {
        let (name, kind) = part.split_once(':')?;
        let kind = FieldType::from_name(kind.trim())?;
        let is_simple = !matches!(kind, FieldType::List | FieldType::Object) && !name.trim().is_empty();
        is_simple.then(|| Column { name: name.trim().to_owned(), kind })
    };
    let columns = description.split(',').take(COLUMNS_MAX + 1).map(column).collect::<Option<Vec<_>>>()?;
    let names: BTreeSet<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    (columns.len() <= COLUMNS_MAX && names.len() == columns.len()).then_some(columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_can_name_the_columns() {
        let column = |name: &str, kind| Column { name: name.to_owned(), kind };
        assert_eq!(
            columns("name: string, legalHold: boolean"),
            Some(vec![column("name", FieldType::String), column("legalHold", FieldType::Boolean)])
        );
        for other in ["", "Rooms, with seats", "Note: string theory", "a: string, a: number", "a: object", ": string"] {
            assert_eq!(columns(other), None, "{other}");
        }
        let many = |count| (0..count).map(|number| format!("c{number}: date")).collect::<Vec<_>>().join(", ");
        assert_eq!(columns(&many(COLUMNS_MAX)).map(|columns| columns.len()), Some(COLUMNS_MAX));
        assert_eq!(columns(&many(COLUMNS_MAX + 1)), None);
    }
}
