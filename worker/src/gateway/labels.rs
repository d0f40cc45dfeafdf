//! The texts about a pending call that lists, notices and logs show: the name of its run, and its agent's reason. They have no secret.

use std::cmp::Reverse;

use quorate_views::call_reply::CheckedCall;
use serde_json::{Map, Value, json};

use super::Gateway;
use super::cluster::Agent;
use crate::log::shorten;
use crate::server::SHORT_TIMEOUT;
use crate::tools::{Tool, definition};
use crate::{exact, replies};

const NAME_VALUES: usize = 2;
const NAME_VALUE_CHARS: usize = 30;
const REASON_CHARS: usize = 500;
const MASK: &str = "[secret]";

pub struct Labels<'a> {
    tool: &'a Tool,
    arguments: &'a Value,
    /// The values of the secret arguments, the longest first.
    secrets: Vec<String>,
    /// The pointers of the arguments that an approver may correct.
    correctable: Vec<String>,
}

/// A text as it is, or a number with all its digits.
fn plain_text(value: &Value) -> Option<String> {
    let json = (value.is_string() || value.is_number()).then(|| exact::to_string(value))?;
    Some(serde_json::from_str::<String>(&json).unwrap_or(json)).filter(|text| !text.is_empty())
}

fn texts_in(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => plain_text(value).into_iter().collect(),
    }
}

impl Gateway {
    /// `checked` is the answer of `quorate_check_call` without a definition. Fails with a sentence for the agent.
    pub(super) async fn labels<'a>(
        &self,
        agent: &Agent,
        checked: &CheckedCall,
        tool: &'a Tool,
        arguments: &'a Value,
    ) -> Result<Labels<'a>, String> {
        let places = if definition::marks_secrets(tool) {
            let mut question = json!({ "process": self.args.hold, "tool": tool.path(), "arguments": arguments });
            question["definition"] = definition::of(tool)?;
            let answer = self.check_call(Some(agent), question, SHORT_TIMEOUT).await;
            answer.map_err(|error| replies::sentence(&error))?.secrets.unwrap_or_default()
        } else {
            checked.secrets.clone().unwrap_or_default()
        };
        let mut secrets: Vec<_> =
            places.iter().filter_map(|place| arguments.pointer(place)).flat_map(texts_in).collect();
        secrets.sort_by_key(|secret| Reverse(secret.len()));
        Ok(Labels { tool, arguments, secrets, correctable: checked.correctable.clone().unwrap_or_default() })
    }
}

impl Labels<'_> {
    /// Names the run, such as `write_file notes.txt`. It has only unchanged values, and no correctable one, since a name never changes.
    pub fn run_name(&self) -> String {
        let schema = &self.tool.definition.input_schema;
        let required = schema.get("required").and_then(Value::as_array);
        let mut names: Vec<_> = required.into_iter().flatten().filter_map(Value::as_str).collect();
        if names.is_empty() {
            let declared = schema.get("properties").and_then(Value::as_object).filter(|fields| !fields.is_empty());
            names.extend(declared.or(self.arguments.as_object()).into_iter().flat_map(Map::keys).map(String::as_str));
        }
        names.retain(|name| !self.correctable.contains(&format!("/{}", name.replace('~', "~0").replace('/', "~1"))));
        let texts = names.into_iter().filter_map(|name| plain_text(&self.arguments[name]));
        let values: Vec<_> = texts.filter(|text| self.fits_name(text)).take(NAME_VALUES).collect();
        format!("{} {}", self.tool.definition.name, values.join(", ")).trim_end().to_owned()
    }

    fn fits_name(&self, text: &str) -> bool {
        text.chars().count() <= NAME_VALUE_CHARS
            && text.chars().all(|c| c.is_alphanumeric() || " ._-/@:".contains(c))
            // A page would not show repeated blanks, or those at the ends.
            && !text.split(' ').any(str::is_empty)
            && !self.secrets.iter().any(|secret| text.contains(secret))
    }

    pub fn reason(&self, mut reason: &str) -> String {
        let mut masked = String::new();
        for _ in 0..=REASON_CHARS {
            if let Some(rest) = self.secrets.iter().find_map(|secret| reason.strip_prefix(secret.as_str())) {
                masked.push_str(MASK);
                reason = rest;
            } else {
                let mut chars = reason.chars();
                masked.extend(chars.next());
                reason = chars.as_str();
            }
        }
        shorten(&masked, REASON_CHARS).replace(char::is_control, " ")
    }
}
