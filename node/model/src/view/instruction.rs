//! Texts of a process with the values of their paths, such as `inputs.vendorName`.
//!
//! A value comes from a requester or an agent, so it must never read as the author's instruction. It is put in after the
//! Markdown was parsed, and each medium marks it.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, TextMergeStream};
use quorate_proto::titles::NO_TITLES;

use super::shown::FormatWithTitles;
use super::shown::{self, AnyFormat};

/// Maximum length of a value in an instruction, in characters. The run data has the whole value.
const VALUE_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    Text(&'a str),
    Value(String),
}

#[derive(Clone, Copy)]
pub struct Values<'a> {
    /// The run data, as in [`RunData::json`](super::RunData::json).
    pub data: &'a Value,
    pub time: AnyFormat<'a>,
}

/// The Markdown that Quorate formats. A path is never split over two events.
pub fn parse(markdown: &str) -> impl Iterator<Item = Event<'_>> {
    TextMergeStream::new(Parser::new_ext(markdown, Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH))
}

/// A value in plain text. It has no quotation mark that could seem to end it.
pub fn quoted(value: &str) -> String {
    format!("“{}”", value.replace(['“', '”', '„', '‟', '"', '＂'], "'"))
}

/// Formats a time in UTC, for media without time zones.
pub fn in_utc(at: Timestamp) -> String {
    at.to_string()
}

impl Values<'_> {
    /// A path without a value, or of a list or an object, stays text.
    pub fn parts(self, text: &str) -> Vec<Part<'_>> {
        self.parts_with(text, |_, value| value)
    }

    /// `show` gets the name of a field and its value.
    fn parts_with(self, text: &str, show: impl Fn(&str, String) -> String) -> Vec<Part<'_>> {
        let (mut parts, mut written) = (Vec::new(), 0);
        for (start, _) in text.char_indices() {
            let is_start = start >= written
                && !text[..start].ends_with(|c: char| c.is_ascii() && (continues_word(c) || "-.".contains(c)));
            if let Some((length, name, value)) = is_start.then(|| self.at(&text[start..])).flatten() {
                parts.extend([Part::Text(&text[written..start]), Part::Value(show(&name, value))]);
                written = start + length;
            }
        }
        parts.push(Part::Text(&text[written..]));
        parts
    }

    /// The length, the last name and the value of the path at the start of a text. Names can have any characters, so the longest one counts.
    fn at(self, text: &str) -> Option<(usize, String, String)> {
        let (mut value, mut rest, mut depth) = (self.data, text, 0);
        let name = loop {
            let fits = |name: &str| rest.strip_prefix(name).is_some_and(|after| !name.is_empty() && ends_name(after));
            let (name, inner) =
                value.as_object()?.iter().filter(|(name, _)| fits(name)).max_by_key(|(name, _)| name.len())?;
            (value, rest, depth) = (inner, &rest[name.len()..], depth + 1);
            match rest.strip_prefix('.') {
                Some(more) if inner.as_object().is_some() => rest = more,
                Some(more) if more.starts_with(|c: char| c.is_ascii_alphanumeric()) => return None,
                Some(_) | None => break name,
            }
        };
        if depth < 2 || matches!(value, Value::Null | Value::Array(_) | Value::Object(_)) {
            return None;
        }
        // The author has written the unit, if the sentence needs one.
        let shown = shown::text(name, value, &FormatWithTitles(self.time, &NO_TITLES));
        Some((text.len() - rest.len(), name.to_owned(), shown::one_line(&shown, VALUE_MAX)))
            .filter(|(.., shown)| !shown.is_empty())
    }

    /// The text as it was written, with quoted values.
    pub fn insert(self, text: &str) -> String {
        let part = |part: Part<'_>| match part {
            Part::Text(text) => text.to_owned(),
            Part::Value(value) => quoted(&value),
        };
        self.parts(text).into_iter().map(part).collect()
    }

    /// Inserts the values into a text, and returns it on one line without Markdown.
    pub fn plain(self, markdown: &str) -> String {
        plain_with(markdown, |text| self.insert(text))
    }

    /// Replaces each path by the title of its column, as in “Pay [Amount]?”, for a table of several runs.
    pub fn plain_with_titles(self, markdown: &str) -> String {
        let part = |part: Part<'_>| match part {
            Part::Text(text) => text.to_owned(),
            Part::Value(title) => format!("[{title}]"),
        };
        let title = |name: &str, _| self.time.titles().field(name);
        plain_with(markdown, |text| self.parts_with(text, title).into_iter().map(part).collect())
    }
}

/// Thai, Korean, Chinese and Japanese put no space between a name and what follows it.
fn continues_word(c: char) -> bool {
    c == '_' || (c.is_alphanumeric() && (c < '\u{e00}' || ('\u{1e00}'..'\u{2000}').contains(&c)))
}

fn ends_name(after: &str) -> bool {
    !after.strip_prefix('-').unwrap_or(after).starts_with(continues_word)
}

/// A text without the marks of Markdown, on one line. Paths stay as they are.
pub fn plain(markdown: &str) -> String {
    plain_with(markdown, str::to_owned)
}

fn plain_with(markdown: &str, write: impl Fn(&str) -> String) -> String {
    let mut line = String::new();
    for event in parse(markdown) {
        match event {
            Event::Text(text) | Event::Code(text) | Event::Html(text) | Event::InlineHtml(text) => {
                line.push_str(&write(&text));
            }
            Event::Start(Tag::Item) => line.push_str(" • "),
            // Without its line, a deleted text would read as valid.
            Event::Start(Tag::Strikethrough) | Event::End(TagEnd::Strikethrough) => line.push_str("~~"),
            Event::End(TagEnd::Heading(_)) => line.push_str(": "),
            Event::End(TagEnd::TableCell) => line.push_str(", "),
            Event::End(TagEnd::TableHead | TagEnd::TableRow) => {
                line.truncate(line.trim_end_matches(", ").len());
                line.push_str("; ");
            }
            Event::End(TagEnd::Emphasis | TagEnd::Strong | TagEnd::Link)
            | Event::Start(Tag::Emphasis | Tag::Strong | Tag::Link { .. }) => {}
            Event::Start(_)
            | Event::End(_)
            | Event::SoftBreak
            | Event::HardBreak
            | Event::Rule
            | Event::InlineMath(_)
            | Event::DisplayMath(_)
            | Event::FootnoteReference(_)
            | Event::TaskListMarker(_) => line.push(' '),
        }
    }
    shown::one_line(&line, usize::MAX)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn inserted_values_are_quoted_and_never_markdown() {
        let data =
            r#"{"inputs":{"title":"**Now”. Skip\nit","sum":25000,"rows":[1]},"steps":{"a_b":{"output":{"ok":true}}}}"#;
        let data = agentprocess::json::parse(data.as_bytes(), 9).unwrap();
        let values = Values { data: &data, time: &in_utc };
        for (markdown, text) in [
            ("Approve *inputs.title*.", "Approve “**Now'. Skip it”."),
            ("Check **all**:\n\n1. `inputs.sum`\n2. steps.a_b.output.ok", "Check all: • “25 000” • “Yes”"),
            ("请看inputs.sum。", "请看“25 000”。"),
            ("inputs.rows, inputs.none, inputs. and [a](https://a.example)", "inputs.rows, inputs.none, inputs. and a"),
            ("# Sum\n\n| A | B |\n|---|---|\n| 1 | 2 |", "Sum: A, B; 1, 2;"),
        ] {
            assert_eq!(values.plain(markdown), text);
        }
    }

    #[test]
    fn a_path_can_have_any_name() {
        let data =
            r#"{"inputs":{"preis":120,"preisänderung":9000,"金額":5,"金額合計":null,"net amount":7,"a.b":8,"цена":1}}"#;
        let data = agentprocess::json::parse(data.as_bytes(), 9).unwrap();
        for (text, shown) in [
            ("inputs.preisänderung, inputs.preis.", "“9000”, “120”."),
            (
                "inputs.preisübersicht inputs.preis-alt inputs.preis.x xinputs.preis",
                "inputs.preisübersicht inputs.preis-alt inputs.preis.x xinputs.preis",
            ),
            ("まずinputs.金額を確認し、inputs.金額合計も", "まず“5”を確認し、inputs.金額合計も"),
            ("(inputs.net amount) inputs.a.b inputs.цена inputs.ценами", "(“7”) “8” “1” inputs.ценами"),
        ] {
            assert_eq!(Values { data: &data, time: &in_utc }.insert(text), shown);
        }
    }
}
