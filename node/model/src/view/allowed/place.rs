//! The place of a value in the arguments: its names, and what the rule and the tool's schema say about it.

use std::fmt::Write as _;

use agentprocess::json::{Object, Value};
use quorate_proto::money::AmountRule;
use quorate_proto::showing::ValueKind;

use super::Argument;
use super::row::ArgumentOrigin;
use crate::sentence::title;
use crate::view::actions::{Action, amount_at, kind_of, shown_pointers};
use crate::view::shown::one_line;
use crate::view::visible::visible;

/// Maximum length of a title that a tool gives to itself or to an argument.
pub(super) const TITLE_CHARS_MAX: usize = 60;

#[derive(Clone, Copy)]
pub(super) enum PathPart<'a> {
    Key(&'a str),
    Index(usize),
}

pub(super) struct Rule<'a> {
    pub(super) pointer: &'a str,
    pub(super) parts: Vec<String>,
    pub(super) title: Option<&'a str>,
    pub(super) amount: Option<AmountRule>,
    kind: Option<ValueKind>,
}

#[derive(Default)]
pub(super) struct ArgumentInfo<'a> {
    pub(super) label: String,
    /// The last key of the path.
    pub(super) key: &'a str,
    pub(super) declared: ArgumentOrigin,
    pub(super) schema: Option<&'a Object>,
    /// The kind of value that the rule's `show` declares.
    pub(super) kind: Option<ValueKind>,
}

pub(super) fn rules(action: &Action) -> Vec<Rule<'_>> {
    let rules = shown_pointers(action).into_iter().map(|pointer| Rule {
        pointer,
        parts: pointer.split('/').skip(1).map(|part| part.replace("~1", "/").replace("~0", "~")).collect(),
        title: action.title(pointer),
        amount: amount_at(action, pointer),
        kind: action.show.get(pointer).and_then(kind_of),
    });
    rules.collect()
}

impl Rule<'_> {
    /// Whether the pointer and the path agree as far as both go.
    pub(super) fn agrees(&self, path: &[PathPart<'_>]) -> bool {
        self.parts.iter().zip(path).all(|(own, part)| match part {
            PathPart::Key(key) => own == key && own != "*",
            PathPart::Index(index) => own == "*" || own.parse::<usize>() == Ok(*index),
        })
    }

    pub(super) fn label(&self) -> String {
        visible(self.title.unwrap_or(self.pointer.trim_start_matches('/')))
    }
}

impl<'a> ArgumentInfo<'a> {
    pub(super) fn of(path: &[PathPart<'a>], rules: &[Rule<'_>], root: Option<&'a Object>) -> Self {
        let mut place = Self { schema: root, ..Self::default() };
        for (depth, part) in path.iter().enumerate() {
            let own = || rules.iter().filter(|rule| rule.parts.len() == depth + 1 && rule.agrees(path));
            place.enter(*part, own().find_map(|rule| rule.title), root);
            place.kind = own().find_map(|rule| rule.kind).or(place.kind.filter(|kind| *kind != ValueKind::List));
            if own().next().is_some() {
                place.declared = ArgumentOrigin::InRule;
            }
        }
        place
    }

    fn enter(&mut self, part: PathPart<'a>, own_title: Option<&str>, root: Option<&'a Object>) {
        let inner = match part {
            PathPart::Index(index) => {
                _ = write!(self.label, " {}", index + 1);
                self.schema.and_then(|schema| schema.get("items")?.as_object())
            }
            PathPart::Key(key) => {
                let properties = self.schema.and_then(|schema| schema.get("properties")?.as_object());
                let position = properties.and_then(|all| all.iter().position(|(name, _)| name == key));
                let inner = properties.and_then(|all| all.get(key)?.as_object());
                let of_tool = || Some(one_line(inner?.get("title")?.as_str()?, TITLE_CHARS_MAX));
                let given = own_title.map(str::to_owned).or_else(of_tool).filter(|title| !title.is_empty());
                let separator = if self.label.is_empty() { "" } else { ", " };
                _ = write!(self.label, "{separator}{}", given.map_or_else(|| label(key), |title| visible(&title)));
                self.key = key;
                self.declared = position.map_or(ArgumentOrigin::Nowhere, ArgumentOrigin::InSchema);
                inner
            }
        };
        self.schema = inner.map(|inner| root.and_then(|root| resolved(inner, root)).unwrap_or(inner));
    }
}

/// The schema behind an optional value or a reference, as Pydantic and Zod write them.
fn resolved<'a>(schema: &'a Object, root: &'a Object) -> Option<&'a Object> {
    let first = ["anyOf", "oneOf", "allOf"].into_iter().find_map(|name| schema.get(name)?.as_array()?.first());
    let schema = first.and_then(Value::as_object).unwrap_or(schema);
    let Some(target) = schema.get("$ref") else { return Some(schema) };
    target.as_str()?.strip_prefix("#/")?.split('/').try_fold(root, |schema, name| schema.get(name)?.as_object())
}

/// An agent can add an argument `refund` beside the one with the title “Refund”.
pub(super) fn make_labels_unique(rows: &mut [Argument]) {
    let mut sorted: Vec<_> = rows.iter_mut().map(|row| (row.label.to_ascii_lowercase(), row)).collect();
    sorted.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    for (_, row) in sorted.chunk_by_mut(|(one, _), (other, _)| one == other).filter(|same| same.len() > 1).flatten() {
        _ = write!(row.label, " ({})", row.name);
    }
}

fn label(key: &str) -> String {
    let name = quoted_unless_plain(key, "_-");
    if name.starts_with(char::is_alphabetic) { title(key) } else { name }
}

pub(super) fn pointer(path: &[PathPart<'_>]) -> String {
    let part = |part: &PathPart<'_>| match part {
        PathPart::Key(key) => format!("/{}", key.replace('~', "~0").replace('/', "~1")),
        PathPart::Index(index) => format!("/{index}"),
    };
    path.iter().map(part).collect()
}

pub(super) fn name(path: &[PathPart<'_>]) -> String {
    let mut name = String::new();
    for part in path {
        let dot = if name.is_empty() { "" } else { "." };
        _ = match part {
            PathPart::Key(key) => write!(name, "{dot}{}", quoted_unless_plain(key, "_-")),
            PathPart::Index(index) => write!(name, "[{index}]"),
        };
    }
    name
}

/// Quotes a name with special characters, so that no name can pose as another, or as a name with its value.
pub(super) fn quoted_unless_plain(name: &str, marks: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || marks.contains(c));
    if is_plain { name.to_owned() } else { visible(&Value::from(name).to_string()) }
}
