//! What a rework has changed in the actions of an approval.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::diff::Differ;
use super::row::NOT_GIVEN;
use super::{AllowedCall, Argument, View, joined};
use crate::line_ends;
use crate::view::actions::Action;
use crate::view::visible::visible_lines;

/// Maximum number of old actions that a new one is compared with, and of the arguments compared.
const COMPARED_MAX: usize = 20;
/// A text with fewer words is easier to compare as a whole.
const MARKED_WORDS_MIN: usize = 8;

/// The effect of such an action stays, so nothing replaces or removes it.
pub(super) fn was_begun(action: &Action) -> bool {
    action.call.is_some()
}

/// Takes the old action of the same tool that has the most arguments in common with the new one.
pub(super) fn take_replaced<'a>(new: &Action, replaced: &mut Vec<&'a Action>) -> Option<&'a Action> {
    let in_common = |old: &Action| {
        new.arguments.iter().take(COMPARED_MAX).filter(|(name, value)| old.arguments.get(name) == Some(*value)).count()
    };
    let candidates = replaced.iter().enumerate().filter(|(_, old)| old.tool == new.tool && !was_begun(old));
    let (position, _) = candidates.take(COMPARED_MAX).min_by_key(|(_, old)| Reverse(in_common(old)))?;
    Some(replaced.remove(position))
}

pub(super) fn compare(call: &mut AllowedCall, old: AllowedCall, differ: &mut Differ) {
    call.tag = Some(super::CHANGED_TAG);
    let before: BTreeMap<&str, &Argument> = old.arguments.iter().map(|row| (row.name.as_str(), row)).collect();
    for row in &mut call.arguments {
        let old = before.get(row.name.as_str());
        if old.is_some_and(|old| old.raw != row.raw && mark_changes(row, old, differ)) {
            continue;
        }
        row.before = match old {
            None => Some(NOT_GIVEN.to_owned()),
            Some(old) if old.value != row.value => Some(old.value.clone()),
            Some(old) if old.sent_as != row.sent_as => Some(old.sent_as.as_ref().unwrap_or(&old.value).clone()),
            Some(_) => None,
        };
    }
    call.arguments.sort_by_key(Argument::is_block);
    let present: BTreeSet<_> = call.arguments.iter().map(|row| row.name.as_str()).collect();
    call.dropped = old.arguments.into_iter().filter(|row| !present.contains(row.name.as_str())).collect();
}

/// Returns false if the view of the row cannot mark them.
fn mark_changes(row: &mut Argument, old: &Argument, differ: &mut Differ) -> bool {
    let Some((before, after)) = old.raw_text().zip(row.raw_text().map(str::to_owned)) else { return false };
    let is_sentence = row.is_block() || after.split_whitespace().count() >= MARKED_WORDS_MIN;
    match (&mut row.view, &old.view) {
        (View::Mail(mail), View::Mail(old)) => mail.mark_changes(old, differ),
        (View::Code(_), _) => joined::compare_lines(row, old, differ),
        (View::Prose(_) | View::Plain, View::Prose(_) | View::Plain) if is_sentence => {
            row.view = View::Prose(differ.words(&visible_lines(before), &visible_lines(&after)));
            row.remarks = line_ends::changes(before, &after);
        }
        _ => return false,
    }
    true
}
