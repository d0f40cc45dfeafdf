//! Texts of a process with the values of their paths, such as `inputs.vendorName`.
//!
//! A value comes from a requester or an agent, so it must never read as the author's instruction. It is put in after the
//! Markdown was parsed, and each medium marks it.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, TextMergeStream};

use super::shown::{self, TimeText};

/// In characters. The data of the run have the whole value.
const VALUE_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    Text(&'a str),
    Value(String),
}

/// The values of a run.
#[derive(Clone, Copy)]
pub struct Values<'a> {
    /// [`RunData::json`](super::RunData::json).
    pub data: &'a Value,
    pub time: TimeText<'a>,
}

/// The Markdown that Quorate formats. A path is never split over two events.
pub fn parse(markdown: &str) -> impl Iterator<Item = Event<'_>> {
    TextMergeStream::new(Parser::new_ext(markdown, Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH))
}

/// A value in plain text. It has no quotation mark that could seem to end it.
pub fn quoted(value: &str) -> String {
    format!("“{}”", value.replace(['“', '”', '„', '‟', '"', '＂'], "'"))
}

/// For media without time zones.
pub fn in_utc(at: Timestamp) -> String {
    at.to_string()
}

impl Values<'_> {
    /// A path without a value, or of a list or an object, stays text.
    pub fn parts(self, text: &str) -> Vec<Part<'_>> {
        let is_in_path = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let (mut parts, mut written, mut start) = (Vec::new(), 0, 0);
        for word in text.split_inclusive(|c: char| !is_in_path(c)) {
            let path = word.trim_end_matches(|c: char| !is_in_path(c) || matches!(c, '.' | '-'));
            if let Some(value) = self.at(path) {
                parts.extend([Part::Text(&text[written..start]), Part::Value(value)]);
                written = start + path.len();
            }
            start += word.len();
        }
        parts.push(Part::Text(&text[written..]));
        parts
    }

    fn at(self, path: &str) -> Option<String> {
        let (_, name) = path.rsplit_once('.')?;
        let value = path.split('.').try_fold(self.data, |value, name| value.as_object()?.get(name))?;
        if matches!(value, Value::Null | Value::Array(_) | Value::Object(_)) {
            return None;
        }
        Some(shown::one_line(&shown::text(name, value, self.time), VALUE_MAX)).filter(|text| !text.is_empty())
    }

    /// The text as it was written, with quoted values.
    pub fn insert(self, text: &str) -> String {
        let part = |part: Part<'_>| match part {
            Part::Text(text) => text.to_owned(),
            Part::Value(value) => quoted(&value),
        };
        self.parts(text).into_iter().map(part).collect()
    }

    /// The same without the marks of Markdown, on one line.
    pub fn plain(self, markdown: &str) -> String {
        plain_with(markdown, |text| self.insert(text))
    }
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
}
