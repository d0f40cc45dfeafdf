//! Values that share one row: the items of a list, and the two texts of an edit.

use quorate_proto::showing::ValueKind;

use super::diff::Differ;
use super::{Argument, View};
use crate::line_ends;
use crate::view::visible::visible_lines;

/// The items, unless one of them has more to show than its value.
pub(super) fn list(rows: &[Argument]) -> Option<View> {
    let item = |row: &Argument| {
        let is_bare = row.view == View::Plain && row.named.is_none() && row.input.is_none();
        is_bare.then(|| if row.value.contains([',', ';']) { row.value.clone() } else { row.text().to_owned() })
    };
    rows.iter().map(item).collect::<Option<_>>().map(View::List)
}

/// Makes one diff of an old and a new text. `fields` are the positions of the rows of one object.
pub(super) fn edit(rows: &mut Vec<Argument>, fields: &[usize], label: String, differ: &mut Differ) {
    if fields.iter().all(|position| !rows[*position].is_block()) {
        return;
    }
    let of_kind = |kind| {
        let is_match = |position: &usize| rows[*position].kind == Some(kind) && rows[*position].raw_text().is_some();
        fields.iter().copied().filter(is_match).collect::<Vec<_>>()
    };
    let (&[old], &[new]) = (&of_kind(ValueKind::OldText)[..], &of_kind(ValueKind::NewText)[..]) else { return };
    if rows[old].input.is_some() {
        return;
    }
    let position = if old < new { new - 1 } else { new };
    let old = rows.remove(old);
    let row = &mut rows[position];
    compare_lines(row, &old, differ);
    row.name = format!("{} → {}", old.name, row.name);
    row.value = format!("{} → {}", old.value, row.value);
    row.is_folded |= old.is_folded;
    row.raw = Some(vec![old.raw.into(), row.raw.take().into()].into());
    if row.title.is_none() {
        row.label = label;
    }
}

pub(super) fn compare_lines(row: &mut Argument, old: &Argument, differ: &mut Differ) {
    let [old, new] = [old, &*row].map(|row| row.raw_text().unwrap_or_default());
    let lines = differ.lines(&visible_lines(old), &visible_lines(new));
    row.remarks = line_ends::changes(old, new);
    row.view = View::Diff(lines);
}
