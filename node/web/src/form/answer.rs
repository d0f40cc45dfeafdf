//! What was posted for one field: its value, and what is unclear about it.

use agentprocess::FieldType;
use agentprocess::json::{Object, Value};
use quorate_model::input::{self, Column, FieldSpec, InputError, Interpretation, object};
use quorate_model::sentence::title;

use super::budget::{Budget, row_bytes, too_many_rows};
use super::{FormData, column_name, control_name, paste_name};
use crate::time::Clock;

/// Maximum number of questions shown about one field. Beyond that, the person has to correct their texts.
const QUESTIONS_MAX: usize = 1000;

/// Asks which meaning a text has.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    /// The name of the radio buttons. It contains the text, so that an answer never counts for another one.
    pub(crate) name: String,
    pub(crate) typed: String,
    pub(crate) readings: Vec<Interpretation>,
    /// The text of the chosen reading, or nothing.
    pub(crate) chosen: String,
}

#[derive(Default)]
pub(super) struct TypedField {
    /// The field's value, or `None` if it was left empty. If there are issues, the tool refuses it.
    pub(super) value: Option<Value>,
    pub(super) issues: Vec<String>,
    pub(super) questions: Vec<Question>,
    /// The texts of a list, with a row for each pasted element.
    pub(super) rows: Vec<Vec<String>>,
    pub(super) has_columns: bool,
    /// Pasted rows that do not fit the columns.
    pub(super) unread: String,
    /// Whether the list has more rows than the form can show.
    pub(super) is_too_long: bool,
}

pub(super) fn answer(
    name: &str,
    declared: &FieldSpec,
    posted: &FormData,
    clock: &Clock,
    budget: &mut Budget,
) -> TypedField {
    let mut reader = Reader { name, posted, clock, answer: TypedField::default() };
    reader.answer.value = if declared.kind == FieldType::List {
        reader.list(declared, budget)
    } else {
        posted.one(&control_name(name)).and_then(|text| reader.value(declared, text, ""))
    };
    reader.answer
}

struct Reader<'a> {
    name: &'a str,
    posted: &'a FormData,
    clock: &'a Clock,
    answer: TypedField,
}

impl Reader<'_> {
    /// Parses a control's text, or returns `None` if it is empty. An issue starts with `place`.
    fn value(&mut self, declared: &FieldSpec, text: &str, place: &str) -> Option<Value> {
        // Browsers send line ends as CR LF.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let text = if declared.kind == FieldType::String { text.as_str() } else { text.trim() };
        if text.is_empty() {
            return None;
        }
        let read = input::read(declared, text, self.clock.zone()).or_else(|unclear| self.ask(declared, text, unclear));
        Some(read.unwrap_or_else(|unclear| {
            let repair = if unclear.readings.is_empty() { "" } else { "; choose what you mean" };
            self.answer.issues.push(format!("{place}{}{repair}", unclear.message));
            input::unreadable(declared.kind, text)
        }))
    }

    /// The value of the reading that the person has chosen.
    fn ask(&mut self, declared: &FieldSpec, text: &str, unclear: InputError) -> Result<Value, InputError> {
        if unclear.readings.is_empty() {
            return Err(unclear);
        }
        // Browsers change quotes and line ends in the names of controls.
        let name = format!("meant.{}.{}", self.name, agentprocess::hex(text.as_bytes()));
        let chosen = self.posted.one(&name).filter(|chosen| unclear.readings.iter().any(|it| it.text == *chosen));
        if self.answer.questions.len() < QUESTIONS_MAX && !self.answer.questions.iter().any(|it| it.name == name) {
            let (typed, readings) = (text.to_owned(), unclear.readings.clone());
            self.answer.questions.push(Question {
                name,
                typed,
                readings,
                chosen: chosen.unwrap_or_default().to_owned(),
            });
        }
        chosen.map_or(Err(unclear), |chosen| input::read(declared, chosen, self.clock.zone()))
    }

    fn list(&mut self, declared: &FieldSpec, budget: &mut Budget) -> Option<Value> {
        let has_columns = !declared.columns.is_empty() && self.posted.all(&control_name(self.name)).is_empty();
        self.answer.has_columns = has_columns;
        let row_bytes = row_bytes(self.name, declared, has_columns);
        let rows_max = budget.rows_left(row_bytes);
        let Some(rows) = self.rows(declared, budget, row_bytes) else {
            let issues = vec![too_many_rows(rows_max)];
            self.answer = TypedField { issues, has_columns, is_too_long: true, ..TypedField::default() };
            // The tool refuses a text for a list.
            return Some("too many rows".into());
        };
        let item = declared.item();
        let mut items = Vec::new();
        for (row, number) in rows.iter().zip(1_usize..) {
            let place = format!("Row {number}: ");
            items.extend(if self.answer.has_columns {
                self.row(&declared.columns, row, number)
            } else {
                self.value(&item, &row[0], &place)
            });
        }
        if !self.answer.unread.is_empty() {
            items.push(self.answer.unread.as_str().into());
        }
        self.answer.rows = rows;
        (!items.is_empty() || !declared.is_optional).then(|| items.into())
    }

    fn row(&mut self, columns: &[Column], row: &[String], number: usize) -> Option<Value> {
        let issues = self.answer.issues.len();
        let members = columns.iter().zip(row).filter_map(|(column, text)| {
            let place = format!("Row {number}, {}: ", title(&column.name));
            Some((column.name.clone(), self.value(&column.declared(), text, &place)?))
        });
        let members = object(members).filter(|members: &Object| !members.is_empty());
        // The tool does not know the columns, and would take any object.
        if self.answer.issues.len() > issues { Some(row.join("\t").into()) } else { members.map(Value::from) }
    }

    /// The rows that are not empty. `None` if they exceed the budget.
    fn rows(&mut self, declared: &FieldSpec, budget: &mut Budget, row_bytes: usize) -> Option<Vec<Vec<String>>> {
        let (name, posted) = (self.name, self.posted);
        // A form sends one empty row for a list without any.
        let given_max = budget.rows_left(row_bytes) + 1;
        let columns: Vec<&[String]> = if self.answer.has_columns {
            (0..declared.columns.len()).map(|index| posted.all(&column_name(name, index))).collect()
        } else {
            vec![posted.all(&control_name(name))]
        };
        let mut given = cells(&columns, given_max)?;
        if let Some((row, _)) = posted.removed_row().filter(|(row, field)| *field == name && *row < given.len()) {
            given.remove(row);
        }
        let (kind, mut rows) = (declared.item().kind, Vec::new());
        let mut add = |more: Vec<Vec<String>>| budget.spend(&more, row_bytes).then(|| rows.extend(more));
        for row in given {
            let filled: Vec<String> = row.iter().filter(|text| !text.is_empty()).cloned().collect();
            match filled.as_slice() {
                [] => {}
                [text] if !self.answer.has_columns => {
                    add(input::elements(kind, text).into_iter().map(|text| vec![text]).collect())?;
                }
                [text] if text.contains('\t') => add(self.paste(&declared.columns, text))?,
                _ => add(vec![row])?,
            }
        }
        if let Some(text) = posted.filled(&paste_name(name)).filter(|_| self.answer.has_columns) {
            add(self.paste(&declared.columns, text))?;
        }
        Some(rows)
    }

    fn paste(&mut self, columns: &[Column], text: &str) -> Vec<Vec<String>> {
        input::pasted_rows(columns, text).unwrap_or_else(|unclear| {
            self.answer.issues.push(unclear.message);
            self.answer.unread.extend([text.trim_end(), "\n"]);
            Vec::new()
        })
    }
}

/// The rows of these columns. A row that lacks a column gets an empty text. `None` if there are more than `rows_max`.
fn cells(columns: &[&[String]], rows_max: usize) -> Option<Vec<Vec<String>>> {
    let length = columns.iter().map(|column| column.len()).max().unwrap_or(0);
    let row = |row| columns.iter().map(|column| column.get(row).cloned().unwrap_or_default()).collect();
    (length <= rows_max).then(|| (0..length).map(row).collect())
}
