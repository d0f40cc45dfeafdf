//! Texts on the map: widths, line breaks, and names as people write them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::Titles;
use crate::model::{Assignee, DataPath, Process};
use crate::names::phrase;
pub(super) use crate::names::title as readable;
use crate::time::Span;

/// The widths of the characters from space to `~` in the semi-bold font of the pages, in 1/60 em.
#[rustfmt::skip]
const WIDTHS: [u8; 95] = [
    18, 18, 22, 44, 36, 57, 44, 12, 19, 19, 29, 36, 15, 22, 15, 25, 39, 26, 34, 36, 37, 36, 37, 32, 37, 35, 15, 15, 34, 37, 34, 32,
    47, 40, 38, 39, 41, 35, 34, 43, 42, 25, 33, 39, 33, 51, 43, 44, 37, 45, 38, 36, 36, 41, 38, 53, 40, 38, 37, 20, 25, 21, 34, 23,
    16, 33, 35, 30, 35, 33, 21, 35, 34, 17, 15, 32, 18, 52, 34, 34, 35, 35, 22, 30, 22, 34, 31, 43, 31, 30, 30, 22, 15, 22, 33,
];

fn char_width(c: char) -> usize {
    match c {
        ' '..='~' => usize::from(WIDTHS[c as usize - ' ' as usize]),
        // East Asian characters and emoji are as wide as high.
        '\u{2e80}'.. => 60,
        _ => 45,
    }
}

/// The width of a text in pixels, rounded up.
pub(super) fn width(text: &str, size: usize) -> usize {
    (text.chars().map(char_width).sum::<usize>() * size).div_ceil(60)
}

/// Breaks a text into at most `most` lines of at most `room` pixels. If this is too little, the last line ends with an ellipsis.
/// Paths into run data become names: “the vendor name” for `the inputs.vendorName`.
pub(super) fn wrap(text: &str, size: usize, room: usize, most: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace().map(without_path) {
        for part in parts(&word, size, room) {
            let count = lines.len();
            let Some(last) = lines.last_mut() else { return lines };
            if last.is_empty() {
                last.push_str(part);
            } else if width(last, size) + width(" ", size) + width(part, size) <= room {
                last.push(' ');
                last.push_str(part);
            } else if count < most {
                lines.push(part.to_owned());
            } else {
                shorten(last, size, room);
                return lines;
            }
        }
    }
    lines
}

/// Cuts a text to one line, as [`wrap`] does.
pub(super) fn fit(text: &str, size: usize, room: usize) -> String {
    wrap(text, size, room, 1).concat()
}

/// Cuts a word into parts that have room on one line.
fn parts(mut word: &str, size: usize, room: usize) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let mut used = 0;
        let end = word.char_indices().find(|&(start, c)| {
            used += char_width(c);
            start > 0 && used * size > room * 60
        });
        let (part, rest) = word.split_at(end.map_or(word.len(), |(start, _)| start));
        word = rest;
        (!part.is_empty()).then_some(part)
    })
}

fn shorten(line: &mut String, size: usize, room: usize) {
    while !line.is_empty() && width(line, size) + width("…", size) > room {
        line.pop();
    }
    line.truncate(line.trim_end_matches(|c: char| c.is_whitespace() || ".,;:…(".contains(c)).len());
    line.push('…');
}

/// Replaces each path into run data by the name of its field. In a script without spaces, a word can have several.
fn without_path(word: &str) -> Cow<'_, str> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    let field_at = |start: usize| {
        let path = (!word[..start].ends_with(is_name)).then_some(&word[start..])?;
        if let Some(field) = path.strip_prefix("inputs.") {
            return Some(field);
        }
        let (_, rest) = path.strip_prefix("steps.")?.split_once('.').filter(|(id, _)| id.chars().all(is_name))?;
        Some(rest.strip_prefix("output.").unwrap_or(rest))
    };
    let found = word.char_indices().find_map(|(start, _)| Some((start, field_at(start)?)));
    let Some((start, rest)) = found.filter(|(_, rest)| rest.starts_with(char::is_alphanumeric)) else {
        return word.into();
    };
    let end = rest.find(|c: char| !is_name(c)).unwrap_or(rest.len());
    let path = rest[..end].trim_end_matches(['.', '-']);
    let field = path.rsplit('.').next().unwrap_or(path);
    format!("{}{}{}", &word[..start], phrase(field), later_paths(&rest[path.len()..])).into()
}

/// Only the start of a long word is shown, so this limits the depth of the recursion.
fn later_paths(rest: &str) -> Cow<'_, str> {
    if rest.len() > 400 { rest.into() } else { without_path(rest) }
}

/// A duration in the largest unit that divides it, such as “2 days”.
pub(super) fn duration(span: Span) -> String {
    let minutes = span.0 / 60_000;
    let (number, unit) = match minutes {
        0 => (0, "minute"),
        _ if minutes.is_multiple_of(1440) => (minutes / 1440, "day"),
        _ if minutes.is_multiple_of(60) => (minutes / 60, "hour"),
        _ => (minutes, "minute"),
    };
    format!("{number} {unit}{}", if number == 1 { "" } else { "s" })
}

/// The last part of a path, as people write it.
pub(super) fn field(path: &DataPath, titles: &Titles) -> String {
    match path {
        DataPath::Input(field) | DataPath::Output { field, .. } => {
            titles.fields.get(field).cloned().unwrap_or_else(|| phrase(field))
        }
    }
}

pub(super) fn titled(titles: &BTreeMap<String, String>, name: &str) -> String {
    titles.get(name).cloned().unwrap_or_else(|| readable(name))
}

/// Who completes a step, as the title of a lane.
pub(super) fn performer(process: &Process, titles: &Titles, person: &Assignee) -> String {
    match person {
        Assignee::Role(role) => titled(&titles.roles, role),
        Assignee::Initiator => "Who started the run".to_owned(),
        Assignee::Path(DataPath::Input(field)) => titled(&titles.fields, field),
        Assignee::Path(DataPath::Output { step, field }) => {
            let step = process.steps.get(*step).map_or_else(String::new, |step| titled(&titles.steps, &step.id));
            format!("{}, named in {step}", titled(&titles.fields, field))
        }
    }
}

/// Escapes a text for XML, and replaces characters that XML does not allow.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}' => escaped.push(' '),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_takes_no_other_words_with_it() {
        for (word, shown) in [
            ("(steps.check.output.netAmount).", "(net amount)."),
            ("inputs.preisänderung,", "preisänderung,"),
            ("まずinputs.金額を確認し、steps.a.output.合計と比べる.以上", "まず金額を確認し、合計と比べる.以上"),
            ("inputs.", "inputs."),
        ] {
            assert_eq!(without_path(word), shown);
        }
    }
}
