//! Warnings about YAML that is valid, but probably means something else than its author thinks.

use saphyr_parser::{Event, Parser, ScalarStyle};

use super::TEXT_KEYS;
use super::lines::LineFinder;
use crate::issue_list::truncate_for_issue;
use crate::issues::Issues;
use crate::model::FieldType;

const DOUBLE_QUOTES: [char; 5] = ['“', '”', '„', '«', '»'];
const SINGLE_QUOTES: [char; 3] = ['‘', '’', '‚'];

pub(crate) fn warn_of_surprises(text: &str, warnings: &mut Issues) {
    // The parser counts columns in characters.
    let lines: Vec<Vec<char>> = text.lines().map(|line| line.chars().collect()).collect();
    let (mut finder, mut parser) = (LineFinder::default(), Parser::new_from_str(text));
    let mut last_column = 0;
    while let Some(Ok((event, span))) = parser.next_event() {
        finder.handle(&event, 0);
        let Event::Scalar(value, style, _, tag) = &event else { continue };
        // The scalar before a value is its key.
        let key_column = std::mem::replace(&mut last_column, span.start.col());
        if *style != ScalarStyle::Plain || tag.is_some() {
            continue;
        }
        let line = lines.get(span.end.line().saturating_sub(1));
        let rest = line.and_then(|line| line.get(span.end.col()..)).unwrap_or_default();
        let next_line = lines.get(span.end.line()).filter(|_| rest.iter().all(|c| c.is_whitespace()));
        let path = finder.path();
        let lost = match next_line {
            Some(next_line) => lost_line(path, value, next_line, key_column),
            None => lost_text(path, value, rest),
        };
        for message in [lost.map(lost_warning), curly_quotes(value), odd_number(value)].into_iter().flatten() {
            if !warnings.is_full() {
                warnings.add(path, message);
            }
        }
    }
}

/// ` #` starts a comment. An intended one has a space after it, and does not interrupt a sentence. Returns one that is not intended.
fn lost_text<'a>(path: &str, value: &str, rest: &'a [char]) -> Option<&'a [char]> {
    let (spaces, comment) = comment_in(rest).filter(|_| !value.is_empty())?;
    let is_sentence = is_sentence(path, value);
    let is_interrupted = is_sentence && spaces == 1 && !has_full_stop(value);
    let is_text = is_sentence || value.contains(' ') || path.contains(".one_of[");
    let is_in_text = comment.get(1).is_some_and(|next| next.is_numeric() || (is_text && next.is_alphabetic()));
    (is_interrupted || is_in_text).then_some(comment)
}

/// Finds a comment on the line after a sentence. If it is indented further than the key, it looks like the sentence's last line.
fn lost_line<'a>(path: &str, value: &str, line: &'a [char], key_column: usize) -> Option<&'a [char]> {
    let (indent, comment) = comment_in(line).filter(|_| !value.is_empty() && is_sentence(path, value))?;
    let is_in_text = comment.get(1).is_some_and(|next| next.is_alphanumeric());
    (indent > key_column && (is_in_text || !has_full_stop(value))).then_some(comment)
}

/// The number of spaces, and the comment that follows them.
fn comment_in(text: &[char]) -> Option<(usize, &[char])> {
    let spaces = text.iter().take_while(|c| matches!(**c, ' ' | '\t')).count();
    text.get(spaces..).filter(|comment| comment.first() == Some(&'#')).map(|comment| (spaces, comment))
}

fn is_sentence(path: &str, value: &str) -> bool {
    // A field can have the name of such a key.
    let is_type = FieldType::from_name(value).is_some();
    !is_type && path.rsplit('.').next().is_some_and(|key| TEXT_KEYS.contains(&key))
}

fn has_full_stop(sentence: &str) -> bool {
    sentence.ends_with(['.', '?', '!'])
}

fn lost_warning(comment: &[char]) -> String {
    let lost: String = comment.iter().collect();
    format!(
        "# starts a comment, so this is lost: {}; put the whole text in quotes",
        truncate_for_issue(lost.trim_end())
    )
}

/// Word processors replace straight quotes. YAML then takes them as a part of the value, and splits a list at commas in it.
fn curly_quotes(value: &str) -> Option<String> {
    let count = |quotes: &[char]| value.chars().filter(|c| quotes.contains(c)).count();
    let is_enclosed = |quotes: &[char]| value.starts_with(quotes) && value.ends_with(quotes) && count(quotes) == 2;
    let is_half = count(&DOUBLE_QUOTES) == 1 && (value.starts_with(DOUBLE_QUOTES) || value.ends_with(DOUBLE_QUOTES));
    (is_enclosed(&DOUBLE_QUOTES) || is_enclosed(&SINGLE_QUOTES) || is_half).then(|| {
        format!("the curly quotes are a part of the value {}; use straight ones (\")", truncate_for_issue(value))
    })
}

/// `[1,000]` is a list of 1 and 0, and `48.000` is 48.
fn odd_number(value: &str) -> Option<String> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if value.len() > 1 && value.starts_with('0') && is_digits(value) {
        let value = truncate_for_issue(value);
        return Some(format!(
            "{value} is a number, and loses its leading zeros; quote it, or remove a comma before it"
        ));
    }
    let (whole, fraction) = value.split_once('.')?;
    let is_grouped = whole.len() <= 3 && !whole.starts_with('0') && is_digits(whole) && is_digits(fraction);
    (is_grouped && fraction.len() == 3 && fraction.ends_with('0'))
        .then(|| format!("{value} has a decimal point; write {whole}{fraction}, or remove the zeros at its end"))
}
