//! Limits the rows of a form.
//!
//! Each row of a list repeats its names and all its choices. So a small request could ask for a huge page: 2,000 rows with 1,000
//! choices are 65 MiB. The size of a row is estimated before any row is read.

use agentprocess::FieldType;
use agentprocess::json::Value;
use quorate_model::input::FieldSpec;

/// Maximum size of all lists of a form together.
const FORM_BYTES_MAX: usize = 8 << 20;
/// The markup of a control and of a choice, without their texts.
const CONTROL_BYTES: usize = 300;
const CHOICE_BYTES: usize = 26;
/// A list with a longer name has no columns, since even its empty row repeats the name for each.
const TABLE_NAME_BYTES_MAX: usize = 500;

/// The bytes that further rows may take.
pub(super) struct Budget(usize);

impl Default for Budget {
    fn default() -> Self {
        Self(FORM_BYTES_MAX)
    }
}

impl Budget {
    pub(super) fn rows_left(&self, row_bytes: usize) -> usize {
        self.0 / row_bytes
    }

    /// Returns `false` if there is no room for the rows. What was read of them is spent all the same.
    pub(super) fn spend(&mut self, rows: &[Vec<String>], row_bytes: usize) -> bool {
        let texts: usize = rows.iter().flatten().map(String::len).sum();
        let left = self.0.checked_sub(rows.len().saturating_mul(row_bytes).saturating_add(texts));
        self.0 = left.unwrap_or(0);
        left.is_some()
    }
}

/// The declaration of a field, as forms show it.
pub(super) fn declaration(name: &str, source: &Value) -> FieldSpec {
    let mut declared = FieldSpec::parse(source);
    if name.len() > TABLE_NAME_BYTES_MAX {
        declared.columns.clear();
    }
    declared
}

pub(super) fn row_bytes(name: &str, list: &FieldSpec, has_columns: bool) -> usize {
    let control = |label: &str, kind: FieldType| {
        let yes_and_no = if kind == FieldType::Boolean { 3 * CHOICE_BYTES } else { 0 };
        CONTROL_BYTES + yes_and_no + escaped_bytes(name) + escaped_bytes(label)
    };
    let controls = if has_columns {
        list.columns.iter().map(|column| control(&column.name, column.kind)).sum()
    } else {
        let item = list.item();
        let choices: usize = item.choices.iter().map(|choice| CHOICE_BYTES + 2 * escaped_bytes(choice)).sum();
        control(name, item.kind) + choices
    };
    // The button that removes the row names the list twice.
    controls + 2 * escaped_bytes(name)
}

fn escaped_bytes(text: &str) -> usize {
    text.len() + "#34;".len() * text.matches(['"', '\'', '&', '<', '>']).count()
}

/// Tells the person why no row is shown.
pub(super) fn too_many_rows(rows_max: usize) -> String {
    let limit = FORM_BYTES_MAX >> 20;
    format!(
        "too many rows, so none was kept. The lists of a form can take {limit} MiB, which leaves room for at most {rows_max} \
         rows here; enter fewer, or use the quorate command"
    )
}
