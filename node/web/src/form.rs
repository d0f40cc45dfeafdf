//! Forms for declared fields: the output of a step, or the inputs of a run.
//!
//! What a form cannot read is sent so that the tool refuses it, together with all other issues. The form then says why, or
//! asks what was meant. A page needs [`fields`] to show a form, [`read`] to turn what was posted into arguments, and the
//! macros of `fields.html`.

mod answer;
mod budget;
mod files;
mod people;
mod pickers;
mod posted;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, truncate_for_issue};
use quorate_model::input::{self, FieldSpec, object};
use quorate_model::sentence::title;
use quorate_proto::Caller;
use quorate_proto::bindings::Access;
use quorate_proto::released_texts::ArgumentIssue;

use super::time::Clock;

use answer::{Question, TypedField, answer};
use budget::{Budget, declaration};
pub(super) use files::ask_for_files;
pub(super) use people::warn_of_strangers;
pub(super) use pickers::{address_list, group_list, people_list};
pub(super) use posted::FormData;

/// A declared field with its control.
#[derive(Clone, Debug)]
pub(super) struct Field {
    /// The HTML id of the control, or of the group of controls.
    pub(super) id: String,
    /// The field's name in `PROCESS.md`.
    pub(super) name: String,
    pub(super) label: String,
    pub(super) help: String,
    pub(super) is_optional: bool,
    /// What is wrong with the posted value.
    pub(super) issues: Vec<String>,
    pub(super) questions: Vec<Question>,
    /// The name of a hidden control, and the address of which the person was warned.
    pub(super) warned: Option<(String, String)>,
    /// For a list with columns: the name and the text of the control for rows from a spreadsheet.
    pub(super) paste: Option<(String, String)>,
    pub(super) control: Control,
}

#[derive(Clone, Debug)]
pub(super) enum Control {
    One(Input),
    /// Yes and No. None is chosen at first: "not answered" is not "no".
    YesNo(Input),
    /// `stored` has the id and the label of a file that was uploaded with an earlier try of the form.
    File {
        name: String,
        stored: Option<(String, String)>,
    },
    /// A list with one row for each element. `blank` is a further row.
    Rows {
        rows: Vec<Vec<Input>>,
        blank: Vec<Input>,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Input {
    pub(super) id: String,
    pub(super) name: String,
    /// Names it in a row.
    pub(super) label: String,
    pub(super) kind: FieldType,
    pub(super) value: String,
    /// Values and their texts, if there are only some.
    pub(super) choices: Vec<(String, String)>,
}

fn control_name(field: &str) -> String {
    format!("field.{field}")
}

fn column_name(field: &str, column: usize) -> String {
    format!("column.{column}.{field}")
}

fn paste_name(field: &str) -> String {
    format!("paste.{field}")
}

fn warned_name(field: &str) -> String {
    format!("warned.{field}")
}

/// The controls for `declared`, the JSON of `inputs` or `output`, filled with what was posted. `issues` are those of the
/// refusal. Those of these fields start with `prefix`, such as `output`.
pub(super) fn fields(
    declared: &Object,
    posted: &FormData,
    (prefix, issues): (&str, &[String]),
    clock: &Clock,
) -> Vec<Field> {
    let mut budget = Budget::default();
    let field = |(index, (name, source)): (usize, (&str, &Value))| {
        let (declared, id) = (declaration(name, source), format!("f{index}"));
        let answer = answer(name, &declared, posted, clock, &mut budget);
        let control = if declared.kind == FieldType::List {
            rows((name, clock), &declared, &id, &answer, posted.one("add") == Some(name))
        } else {
            let value = posted.one(&control_name(name)).unwrap_or_default().to_owned();
            let input = Input::new(&id, &control_name(name), &clock.titles.field(name), &declared, value);
            let is_yes_no = declared.kind == FieldType::Boolean && declared.choices.is_empty();
            if is_yes_no { Control::YesNo(input) } else { Control::One(input) }
        };
        let refused = issues_of(&format!("{prefix}.{}", truncate_for_issue(name)), issues);
        // The form knows more about a text than the tool does.
        let has_own_issues = answer.is_too_long || (!refused.is_empty() && !answer.issues.is_empty());
        Field {
            issues: if has_own_issues { answer.issues } else { refused },
            label: label(name, clock),
            help: help(&declared, answer.has_columns, clock),
            name: name.to_owned(),
            is_optional: declared.is_optional,
            questions: answer.questions,
            warned: posted.one(&warned_name(name)).map(|address| (warned_name(name), address.to_owned())),
            paste: answer.has_columns.then_some((paste_name(name), answer.unread)),
            id,
            control,
        }
    };
    declared.iter().enumerate().map(field).collect()
}

/// Returns a field's label with its currency or unit, since people type only the number.
fn label(name: &str, clock: &Clock) -> String {
    let title = clock.titles.field(name);
    clock.titles.units.get(name).map_or_else(|| title.clone(), |unit| format!("{title} ({unit})"))
}

/// The author's description, and what the control expects.
fn help(declared: &FieldSpec, has_columns: bool, clock: &Clock) -> String {
    let is_list = declared.kind == FieldType::List;
    let kind = if is_list { declared.item().kind } else { declared.kind };
    let has_times = kind == FieldType::Datetime || declared.columns.iter().any(|it| it.kind == FieldType::Datetime);
    let has_lines = kind == FieldType::Object && !has_columns;
    let zone = format!("Time zone: {}", clock.zone_name());
    let parts = [
        (!declared.help.is_empty(), declared.help.trim().trim_end_matches('.')),
        (has_times, zone.as_str()),
        (has_lines, "One line for each part, such as “town: Leipzig”"),
        (has_lines && is_list, "Or paste a table from a spreadsheet, with the names of its columns in the first row"),
        (is_list && !declared.is_optional, "Leave it empty if there are none"),
    ];
    parts.into_iter().filter_map(|(is_shown, text)| is_shown.then_some(text)).collect::<Vec<_>>().join(". ")
}

/// The arguments that were posted. An empty control counts as not answered.
pub(super) fn read(declared: &Object, posted: &FormData, clock: &Clock) -> Object {
    let mut budget = Budget::default();
    let value = |(name, source): (&str, &Value)| {
        Some((name.to_owned(), answer(name, &declaration(name, source), posted, clock, &mut budget).value?))
    };
    object(declared.iter().filter_map(value)).unwrap_or_default()
}

/// What the form sends if it shows these values and nobody changes them.
pub(super) fn posted(declared: &Object, values: &Object, clock: &Clock) -> FormData {
    let (zone, mut posted) = (clock.zone(), FormData::default());
    for (name, source) in declared.iter() {
        let (declared, Some(value)) = (declaration(name, source), values.get(name)) else { continue };
        let items = if declared.kind == FieldType::List { value.as_array() } else { None };
        let Some(items) = items else {
            posted.add(control_name(name), input::text(&declared, value, zone));
            continue;
        };
        let has_columns = !declared.columns.is_empty() && items.iter().all(|item| declared.fits_columns(item));
        let element = declared.item();
        for item in items {
            if !has_columns {
                posted.add(control_name(name), input::text(&element, item, zone));
                continue;
            }
            for (index, column) in declared.columns.iter().enumerate() {
                let value = item.as_object().and_then(|item| item.get(&column.name));
                let text = value.map_or_default(|value| input::text(&column.declared(), value, zone));
                posted.add(column_name(name, index), text);
            }
        }
    }
    posted
}

/// Removes the answers to the fields of `old` that `new` does not ask for in the same way. Returns their labels and texts.
pub(super) fn take_outdated(old: &Object, new: &Object, posted: &mut FormData) -> Vec<(String, String)> {
    let mut taken = Vec::new();
    for (name, source) in old.iter() {
        let before = declaration(name, source);
        let now = new.get(name).map(|source| declaration(name, source));
        if now.is_some_and(|now| now.kind == before.kind && now.columns == before.columns) {
            continue;
        }
        let columns = (0..before.columns.len()).map(|index| column_name(name, index));
        let controls = [control_name(name), paste_name(name)].into_iter().chain(columns);
        let mut lines: Vec<_> = controls.map(|control| posted.take(&control).join("; ")).collect();
        lines.retain(|line| !line.trim_matches([';', ' ']).is_empty());
        taken.extend((!lines.is_empty()).then(|| (title(name), lines.join("\n"))));
    }
    taken
}

fn rows((name, clock): (&str, &Clock), declared: &FieldSpec, id: &str, answer: &TypedField, adds_row: bool) -> Control {
    let has_columns = answer.has_columns;
    let item = declared.item();
    let input = |row: &str, column: usize, value: String| {
        if !has_columns {
            let label = format!("{} {row}", label(name, clock));
            return Input::new(&format!("{id}-{row}"), &control_name(name), &label, &item, value);
        }
        let (id, label) = (format!("{id}-{row}-{column}"), self::label(&declared.columns[column].name, clock));
        Input::new(&id, &column_name(name, column), &label, &declared.columns[column].declared(), value)
    };
    let blank = |row: &str| -> Vec<Input> {
        let columns = if has_columns { declared.columns.len() } else { 1 };
        (0..columns).map(|column| input(row, column, String::new())).collect()
    };
    let row = |(index, row): (usize, Vec<String>)| -> Vec<Input> {
        let number = (index + 1).to_string();
        row.into_iter().enumerate().map(|(column, text)| input(&number, column, text)).collect()
    };
    let mut rows: Vec<_> = answer.rows.iter().cloned().enumerate().map(row).collect();
    if rows.is_empty() || adds_row {
        rows.push(blank(&(rows.len() + 1).to_string()));
    }
    // The script of the page replaces `#` by a number.
    Control::Rows { rows, blank: blank("#") }
}

impl Input {
    fn new(id: &str, name: &str, label: &str, declared: &FieldSpec, value: String) -> Self {
        let mut choices: Vec<(String, String)> = if declared.kind == FieldType::Boolean && declared.choices.is_empty() {
            vec![("true".to_owned(), "Yes".to_owned()), ("false".to_owned(), "No".to_owned())]
        } else {
            declared.choices.iter().map(|choice| (choice.clone(), choice.clone())).collect()
        };
        // A pasted value may be spelled differently, or be none of the choices. It is shown, so that it is not lost.
        if !choices.is_empty() && !value.is_empty() && !choices.iter().any(|(choice, _)| *choice == value) {
            choices.push((value.clone(), value.clone()));
        }
        let (id, name, label) = (id.to_owned(), name.to_owned(), label.to_owned());
        Self { id, name, label, kind: declared.kind, value, choices }
    }

    /// Whether the control is a text area, which can have several lines and grows with them.
    pub(super) fn is_text(&self) -> bool {
        matches!(self.kind, FieldType::String | FieldType::Object | FieldType::List)
    }

    pub(super) fn is_person(&self) -> bool {
        self.kind == FieldType::Person
    }

    /// Returns the `type` that the script gives an `<input>`. Without the script it is text, because browsers send
    /// nothing for a picker that is half filled.
    pub(super) fn picker(&self) -> Option<&'static str> {
        let pickers = [(FieldType::Date, "date"), (FieldType::Datetime, "datetime-local")];
        pickers.into_iter().find_map(|(kind, picker)| (kind == self.kind).then_some(picker))
    }

    /// Returns the `inputmode`, which selects the keyboard of a phone.
    pub(super) fn input_mode(&self) -> Option<&'static str> {
        match self.kind {
            FieldType::Number => Some("decimal"),
            FieldType::Person => Some("email"),
            FieldType::Date
            | FieldType::Datetime
            | FieldType::String
            | FieldType::Boolean
            | FieldType::List
            | FieldType::Object => None,
        }
    }
}

/// The issues below a path, in words for the person who fills in the form.
fn issues_of(path: &str, issues: &[String]) -> Vec<String> {
    let own = issues.iter().filter_map(|issue| issue.strip_prefix(path));
    own.filter_map(|rest| {
        let (element, message) = rest.split_once(": ")?;
        let index = element.strip_prefix('[').and_then(|rest| rest.split(']').next()?.parse::<usize>().ok());
        let place = index.map_or_default(|index| format!("Row {}: ", index.saturating_add(1)));
        (element.is_empty() || index.is_some()).then(|| format!("{place}{}", explain(message)))
    })
    .collect()
}

fn explain(message: &str) -> String {
    let advice = match ArgumentIssue::read(message) {
        ArgumentIssue::Missing => "an answer is needed",
        ArgumentIssue::WrongType(FieldType::Number) => "a number is needed, such as 4250.00",
        ArgumentIssue::WrongType(FieldType::Boolean) => "choose yes or no",
        ArgumentIssue::WrongType(FieldType::Date) => "a date is needed, such as 2027-03-18",
        ArgumentIssue::WrongType(FieldType::Datetime) => "a date and a time are needed",
        ArgumentIssue::WrongType(FieldType::Person) => "an e-mail address is needed",
        ArgumentIssue::WrongType(FieldType::Object) => "lines such as “town: Leipzig” are needed, each name once",
        ArgumentIssue::NotOneOf(values) => return format!("choose one of {values}"),
        ArgumentIssue::WrongType(FieldType::String | FieldType::List)
        | ArgumentIssue::NotDeclared
        | ArgumentIssue::TooLong(_)
        | ArgumentIssue::FileRequired
        | ArgumentIssue::Required
        | ArgumentIssue::Other => message,
    };
    advice.to_owned()
}

#[cfg(test)]
mod tests;

/// Whose answers the browser keeps. Empty for a restricted process: a draft outlasts the session on a shared computer.
pub(crate) fn keeper(caller: &Caller, access: &Access) -> String {
    if access.readers.is_some() { String::new() } else { caller.id.clone() }
}
