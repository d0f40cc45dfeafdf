//! Gives each value in the arguments of a call its own row, and adds up the amounts.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::actions::Reference;
use quorate_proto::amount::Amount;
use quorate_proto::checks::values_at;
use quorate_proto::condition::split_path;
use quorate_proto::currency::is_code;
use quorate_proto::money::{AmountRule, Doubt, Money};

use super::diff::Differ;
use super::kinds::KindHint;
use super::place::{self, ArgumentInfo, PathPart, Rule, name, pointer, quoted_unless_plain};
use super::row::{ArgumentOrigin, EMPTY, HIDDEN, THE_FIELD, THE_RESULT};
use super::{AllowedCall, Argument, Input, Name, Sums, View, is_long, joined, kinds};
use crate::sentence::is_label;
use crate::view::actions::Action;
use crate::view::money;
use crate::view::shown::AnyFormat;
use crate::view::visible::{visible, visible_lines};

/// The bytes for the names and the markup of all rows. Each row repeats the names above it, so 64 KiB of arguments could fill gigabytes.
/// A call that does not fit gets one row with its JSON.
pub(super) const ROOM: usize = 8 << 20;
const MARKUP_BYTES: usize = 100;
/// The bytes that are counted for each displayed element, such as a line of code.
const ELEMENT_BYTES: usize = 30;

/// What all calls of one view may cost, and the work that they share.
#[derive(Default)]
pub(super) struct Budget {
    /// The remaining part of [`ROOM`].
    pub(super) room: usize,
    pub(super) differ: Differ,
    /// Rows without their values, by the name of the argument. Consecutive actions with the same rule share them.
    pub(super) blank_rows: BTreeMap<String, (Argument, KindHint)>,
}

/// What gives values their titles and currencies.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// The `amount` and `show` of an action's rule, and the input schema of its tool.
    Action(&'a Action, Option<&'a Object>),
    /// The titles and units of run data. It has the path of each argument whose field has another name.
    Data(&'a BTreeMap<String, String>),
}

struct ArgumentWalker<'a> {
    call: &'a mut AllowedCall,
    root: &'a Value,
    source: Source<'a>,
    rules: Vec<Rule<'a>>,
    secrets: BTreeSet<&'a String>,
    correctable: BTreeSet<&'a String>,
    budget: &'a mut Budget,
    format: AnyFormat<'a>,
    /// The path from the root to the current value.
    path: Vec<PathPart<'a>>,
    /// The remaining room, or `None` once the rows do not fit.
    room: Option<usize>,
}

/// Sets the arguments and the sums of the call.
pub(super) fn fill(
    call: &mut AllowedCall,
    root: &Value,
    source: Source<'_>,
    format: AnyFormat<'_>,
    budget: &mut Budget,
) {
    call.sums = Sums::new(format.locale());
    let action = if let Source::Action(action, _) = source { Some(action) } else { None };
    let mut walk = ArgumentWalker {
        call: &mut *call,
        root,
        source,
        rules: action.map_or_default(place::rules),
        secrets: action.into_iter().flat_map(|action| &action.secrets).collect(),
        correctable: action.into_iter().flat_map(|action| &action.correctable).collect(),
        format,
        path: Vec::new(),
        room: Some(budget.room).filter(|room| *room > 0),
        budget: &mut *budget,
    };
    walk.visit(root);
    walk.note_missing();
    let left = walk.room;
    budget.room = left.unwrap_or(0);
    if left.is_none() {
        let name = "All arguments".to_owned();
        let value = call.exact.clone();
        let is_folded = is_long(&value);
        call.arguments = vec![Argument { label: name.clone(), name, value, is_folded, ..Argument::default() }];
    }
    call.arguments.sort_by_key(Argument::is_block);
    place::make_labels_unique(&mut call.arguments);
}

impl AllowedCall {
    fn count(&mut self, key: &str, label: String, found: &Result<Money, Doubt>) {
        if let Err(doubt) = found {
            let warning = format!("“{label}” {doubt}. It is shown as the tool gets it.");
            self.warnings.insert(warning);
        }
        self.sums.count(&self.tool, key, || label, found.clone().ok());
    }
}

impl<'a> ArgumentWalker<'a> {
    /// Returns whether the value has no parts.
    fn visit(&mut self, value: &'a Value) -> bool {
        let is_reference = matches!(self.source, Source::Action(..)) && Reference::of(value).is_some();
        let mut inner: Vec<(PathPart<'a>, &'a Value)> = match value {
            Value::Object(fields) if !is_reference => fields.iter().map(|(key, it)| (PathPart::Key(key), it)).collect(),
            Value::Array(items) => items.iter().enumerate().map(|(index, it)| (PathPart::Index(index), it)).collect(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => Vec::new(),
        };
        let money = self.add_to_sums(inner.is_empty());
        if inner.is_empty() && !self.path.is_empty() {
            self.add_row(value, money);
            return true;
        }
        if value.as_object().is_some() {
            inner.sort_by_cached_key(|(part, value)| self.rank(*part, value));
        }
        let first = self.call.arguments.len();
        let mut own_rows = Vec::new();
        for (part, value) in inner {
            self.path.push(part);
            let position = self.call.arguments.len();
            own_rows.extend(self.visit(value).then_some(position));
            self.path.pop();
        }
        if self.room.is_some() && !own_rows.is_empty() {
            self.join(value, first, &own_rows);
        }
        false
    }

    /// The rows from `first` on belong to this list or object. `own_rows` are those directly in it.
    fn join(&mut self, value: &Value, first: usize, own_rows: &[usize]) {
        let place = self.place();
        let Some(items) = value.as_array() else {
            let label = if place.label.is_empty() { "Changes".to_owned() } else { place.label };
            return joined::edit(&mut self.call.arguments, own_rows, label, &mut self.budget.differ);
        };
        if let Some(view) = joined::list(&self.call.arguments[first..]).filter(|_| own_rows.len() == items.len()) {
            let texts: Vec<_> = self.call.arguments.drain(first..).map(|row| row.value).collect();
            let row = Argument { value: format!("[{}]", texts.join(", ")), view, ..self.row(value) };
            self.call.arguments.push(Argument { is_folded: is_long(&texts.join("\n")), ..row });
        }
    }

    /// Arguments with `show` come first, and small values before large ones. The fields of a line stay together.
    fn rank(&mut self, part: PathPart<'a>, value: &Value) -> (bool, bool) {
        self.path.push(part);
        let is_shown = self.rules.iter().any(|rule| rule.parts.len() >= self.path.len() && rule.agrees(&self.path));
        self.path.pop();
        (!is_shown, value.as_array().is_some() || (value.as_object().is_some() && Reference::of(value).is_none()))
    }

    /// The name of the field of run data that has the present value.
    fn field(&self) -> Option<&'a str> {
        let Source::Data(paths) = self.source else { return None };
        let mut keys =
            self.path.iter().filter_map(|part| if let PathPart::Key(key) = part { Some(*key) } else { None });
        let argument = keys.next()?;
        let bound = paths.get(argument).and_then(|path| split_path(path)).map(|(_, field)| field);
        keys.next_back().or(bound).or(Some(argument))
    }

    fn unit(&self) -> Option<&'a str> {
        self.format.titles().units.get(self.field()?).map(String::as_str)
    }

    /// Adds the current value to the sums, and returns it as money. `None` unless it should be money.
    fn add_to_sums(&mut self, is_row: bool) -> Option<Result<Money, Doubt>> {
        let currency = self.unit().filter(|unit| is_row && is_code(unit) && *unit == unit.to_ascii_uppercase());
        if let Some((field, currency)) = self.field().zip(currency) {
            let Some(PathPart::Key(argument)) = self.path.first() else { return None };
            let amount = AmountRule {
                at: pointer(&self.path),
                currency: currency.to_owned(),
                from_text: true,
                ..AmountRule::default()
            };
            let found = amount.read(self.root, &amount.at);
            self.call.count(&format!("{argument}/{field}"), visible(&self.format.titles().field(field)), &found);
            return Some(found);
        }
        let mut first = None;
        for rule in self.rules.iter().filter(|rule| rule.parts.len() == self.path.len() && rule.agrees(&self.path)) {
            if let Some(amount) = &rule.amount {
                let found = amount.read(self.root, &pointer(&self.path));
                self.call.count(rule.pointer, rule.label(), &found);
                first = first.or(Some(found));
            }
        }
        first
    }

    /// Notes the amounts that a call lacks. Without an amount, some tools refund everything.
    fn note_missing(&mut self) {
        for rule in self.rules.iter().filter(|rule| rule.amount.is_some()) {
            let missing = values_at(self.root, rule.pointer).iter().filter(|value| value.is_none()).count();
            for _ in 0..missing {
                self.call.sums.count(&self.call.tool, rule.pointer, || rule.label(), None);
            }
            if missing > 0 {
                self.call.notes.push(format!("An amount is not given: {}.", visible(rule.pointer)));
            }
        }
    }

    fn title(&self) -> Option<String> {
        let titles = self.format.titles();
        if let Some(field) = self.field() {
            return (self.path.len() == 1 || titles.fields.contains_key(field)).then(|| titles.field(field));
        }
        let above = self.rules.iter().filter(|rule| rule.parts.len() <= self.path.len() && rule.agrees(&self.path));
        above.filter(|rule| rule.title.is_some()).max_by_key(|rule| rule.parts.len())?.title.map(str::to_owned)
    }

    fn place(&self) -> ArgumentInfo<'a> {
        ArgumentInfo::of(
            &self.path,
            &self.rules,
            if let Source::Action(_, schema) = self.source { schema } else { None },
        )
    }

    fn blank_row(&self) -> (Argument, KindHint) {
        let place = self.place();
        let hint = KindHint::of(&place);
        let name = name(&self.path);
        let title = self.title().filter(|title| !title.eq_ignore_ascii_case(&name)).as_deref().map(visible);
        let label = title.clone().filter(|_| self.path.len() == 1).unwrap_or(place.label);
        let pointer = visible(&pointer(&self.path));
        (Argument { pointer, name, title, label, declared: place.declared, ..Argument::default() }, hint)
    }

    /// Builds the row of the current argument, still without its text and its view.
    fn row(&mut self, value: &Value) -> Argument {
        let (mut row, hint) = match (self.source, &self.path[..]) {
            (Source::Action(..), &[PathPart::Key(key)]) => {
                self.budget.blank_rows.get(key).cloned().unwrap_or_else(|| {
                    let blank = self.blank_row();
                    self.budget.blank_rows.insert(key.to_owned(), blank.clone());
                    blank
                })
            }
            _ => self.blank_row(),
        };
        row.kind = hint.kind(value);
        row.is_kind_declared = matches!(hint, KindHint::Declared(_));
        row.raw = Some(value.clone());
        row
    }

    fn add_row(&mut self, value: &Value, money: Option<Result<Money, Doubt>>) {
        let Some(room) = self.room else { return };
        let mut row = self.row(value);
        // The row's own pointer has marks such as `[U+202E]` for hidden characters.
        let pointer = if row.pointer.contains('[') { pointer(&self.path) } else { row.pointer.clone() };
        row.input = self.correctable.contains(&pointer).then(|| Input::plain(pointer.clone(), value));
        if self.secrets.contains(&pointer) {
            row = Argument { value: HIDDEN.to_owned(), view: View::Secret, raw: None, input: None, ..row };
        } else if let Some(money) = money {
            self.show_money(&mut row, value, money.ok());
        } else if let Some(at) = kinds::time(row.kind, value) {
            row.view = View::Time;
            row.value = self.format.time(at);
            row.sent_as = Some(visible(&value.to_string()));
            if let Some(unit) =
                kinds::time_unit(row.kind).filter(|_| value.as_str().and_then(Timestamp::parse).is_none())
            {
                row.input = row.input.map(|input| Input::time(input.pointer, at, unit));
            } else if row.is_kind_declared {
                row.input = row.input.map(Input::time_as_text);
            }
        } else {
            row.value = self.text(value);
            row.view = value.as_str().map_or_default(|text| kinds::view_of_text(row.kind, row.is_kind_declared, text));
            if let Source::Action(action, _) = self.source {
                row.named = action.names.get(&pointer).map(|name| Name::of(name, self.format));
            }
        }
        row.is_folded = is_long(&row.value);
        let names = row.pointer.len() + row.name.len() + row.label.len();
        self.room = room.checked_sub(names + MARKUP_BYTES + row.view.elements() * ELEMENT_BYTES);
        self.call.arguments.push(row);
    }

    /// `money` is `None` if the value is in doubt.
    fn show_money(&self, row: &mut Argument, value: &Value, money: Option<Money>) {
        row.declared = ArgumentOrigin::AsMoney;
        if let Some(money) = money {
            let is_same = value.as_number().and_then(Amount::of) == Some(money.amount);
            row.sent_as = (!is_same).then(|| visible(&value.to_string()));
            row.is_amount = true;
            row.view = View::Money;
            row.value = money::text(&money, self.format.locale());
            let mut rules =
                self.rules.iter().filter(|rule| rule.parts.len() == self.path.len() && rule.agrees(&self.path));
            row.input = row.input.take().and_then(|input| {
                let decimals = rules.find_map(|rule| rule.amount.as_ref())?.decimals_of(&money.currency)?;
                Some(Input::money(input.pointer, &money, decimals, value.as_str().is_some()))
            });
        } else {
            row.value = value.as_number().map_or_else(|| self.text(value), |number| number.as_str().to_owned());
        }
    }

    fn text(&self, value: &Value) -> String {
        match value {
            Value::Null | Value::Bool(_) => value.to_string(),
            Value::Number(digits) => {
                let is_id =
                    matches!(self.path.last(), Some(PathPart::Key(key)) if is_label(key)) && self.unit().is_none();
                if is_id {
                    digits.as_str().to_owned()
                } else {
                    self.format.locale().number(digits.as_str(), self.unit())
                }
            }
            Value::String(text) if text.is_empty() => format!("{EMPTY}text"),
            Value::String(text) => format!("“{}”", visible_lines(text)),
            Value::Array(_) => format!("{EMPTY}list"),
            Value::Object(_) => match Reference::of(value) {
                None => format!("{EMPTY}object"),
                Some(Reference { action, pointer: "" }) => format!("{THE_RESULT}of action {action}"),
                Some(Reference { action, pointer }) => {
                    format!("{THE_FIELD}{} of the result of action {action}", quoted_unless_plain(pointer, "_-/"))
                }
            },
        }
    }
}
