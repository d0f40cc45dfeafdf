//! What the owner of a rule says about the view of its calls.

use agentprocess::json::{Object, Value};
use serde::{Deserialize, Serialize};

use crate::named_values::named_values;

named_values! {
    /// Overrides the view that the tool's schema and the value suggest.
    ValueKind {
        Text = "text",
        Code = "code",
        Patch = "patch",
        /// The text before an edit. With a `NewText` in the same object, it is shown as a diff.
        OldText = "old_text",
        NewText = "new_text",
        Html = "html",
        List = "list",
        /// Seconds since 1970, or a text of RFC 3339.
        Time = "time",
        TimeMs = "time_ms",
        Secret = "secret",
    }
}

/// The name of an id is the field `text` of an object whose field `id` equals the argument.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NameSource {
    /// `SERVER/TOOL` for the recorded answers of that tool, `inputs`, or `steps.ID`.
    pub from: String,
    pub id: String,
    pub text: String,
}

impl NameSource {
    pub fn to_json(&self) -> Object {
        let mut fields = Object::new();
        fields.set("from", self.from.as_str()).set("id", self.id.as_str()).set("text", self.text.as_str());
        fields
    }

    pub fn from_json(fields: &Object) -> Option<Self> {
        let text = |name| fields.get(name).and_then(Value::as_str).map(str::to_owned);
        Some(Self { from: text("from")?, id: text("id")?, text: text("text")? })
    }
}

/// A part of a headline's template, such as `Refund {/amount}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    Text(&'a str),
    Pointer(&'a str),
}

/// Splits a template into texts and pointers. `None` unless each brace belongs to a pair around a JSON pointer.
pub fn parts(template: &str) -> Option<Vec<Part<'_>>> {
    let mut pieces = template.split('{');
    let mut parts = vec![Part::Text(pieces.next()?)];
    for piece in pieces {
        let (pointer, text) = piece.split_once('}').filter(|(pointer, _)| pointer.starts_with('/'))?;
        parts.extend([Part::Pointer(pointer), Part::Text(text)]);
    }
    parts.retain(|part| *part != Part::Text(""));
    let has_stray_brace = parts.iter().any(|part| matches!(part, Part::Text(text) if text.contains('}')));
    (!has_stray_brace).then_some(parts)
}
