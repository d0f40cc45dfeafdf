//! The calls of outside tools in a run's journal (TOOL-JOURNAL).

use std::collections::BTreeMap;
use std::fmt;

use agentprocess::json::{Object, Value};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::actions::{Action, Actions, Objection};
use super::shown::AnyFormat;
use super::{allowed, exact_object};
use crate::admin::{ListedCall, RecordedCall};

/// The fields of all events about a call. Each event has some of them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ToolCall {
    /// Its number in the step, if it may write.
    pub call: u32,
    /// The number of the action that it proposes or makes.
    pub action: Option<u32>,
    pub tool: String,
    #[serde(deserialize_with = "exact_object")]
    pub arguments: Object,
    pub hashed: BTreeMap<String, String>,
    pub key: String,
    /// Empty if the bindings had none.
    #[serde(deserialize_with = "exact_object")]
    pub rule: Object,
    pub outcome: Option<String>,
    pub result: String,
    pub result_cut: bool,
    pub reason: String,
    /// Of the person who has settled it.
    pub answer: String,
    pub note: String,
    pub needs_second_person: bool,
    /// The pointers of the masked arguments.
    pub secrets: Vec<String>,
    /// Only `show`, `amount` and `headline`, from the present rule.
    pub display: Action,
}

const RESULT_CHARS_MAX: usize = 200;

impl ToolCall {
    /// The owner's sentence about it, if the rule has one.
    pub fn headline(&self, format: AnyFormat<'_>) -> Option<String> {
        self.display.headline.as_ref()?;
        Some(allowed::headline_of(&self.tool, &self.arguments, &self.as_actions(), format).to_string())
    }

    pub fn value_text(&self, pointer: &str, value: &Value, format: AnyFormat<'_>) -> String {
        allowed::value_text(&self.tool, &self.arguments, pointer, value, &self.as_actions(), format)
    }

    pub fn refusal_text(&self, objection: &Objection, format: AnyFormat<'_>) -> String {
        allowed::refusal_text(&self.tool, &self.arguments, Some(objection), &self.as_actions(), format)
    }

    fn as_actions(&self) -> Actions {
        let Self { tool, arguments, secrets, display, .. } = self.clone();
        Actions { actions: vec![Action { tool, arguments, secrets, ..display }], ..Actions::default() }
    }

    /// Such as "done: R-17". Without a rule of success, nobody knows whether an answer is a refusal.
    pub fn outcome_text(&self, has_success_rule: bool) -> String {
        let outcome = match self.outcome.as_deref().unwrap_or("unknown") {
            "done" if !has_success_rule => "answered",
            "not_made" => "not made",
            other => other,
        };
        let words = self.result.split_whitespace().collect::<Vec<_>>().join(" ");
        let start: String = words.chars().take(RESULT_CHARS_MAX).collect();
        let rest = if self.result_cut || start.len() < words.len() { " …" } else { "" };
        if start.is_empty() { outcome.to_owned() } else { format!("{outcome}: {start}{rest}") }
    }
}

fn argument_name(name: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    if is_plain { name.to_owned() } else { Value::from(name).to_string() }
}

/// Such as `shop/refund with amount 48, order "A-17"`. Names and values are JSON where they could pose as other arguments.
impl fmt::Display for ToolCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.arguments.iter().map(|(argument, value)| format!("{} {value}", argument_name(argument)));
        let hidden = self.hashed.keys().map(|argument| format!("{} (only a hash is kept)", argument_name(argument)));
        let arguments: Vec<_> = shown.chain(hidden).collect();
        f.write_str(&self.tool)?;
        if arguments.is_empty() {
            Ok(())
        } else {
            write!(f, " with {}", super::visible::visible(&arguments.join(", ")))
        }
    }
}

/// The name and the JSON of each argument. Invisible characters are escaped, so that no value can look like another.
fn argument_texts(json_text: &RawValue, hashed: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let visible = |text: String| -> String {
        text.chars()
            .map(|c| if c.is_ascii() || c.is_alphabetic() { c.to_string() } else { c.escape_debug().to_string() })
            .collect()
    };
    let mut json = serde_json::Deserializer::from_str(json_text.get());
    let arguments = exact_object(&mut json).unwrap_or_else(|_| {
        let mut whole = Object::new();
        whole.set("arguments", Value::from(json_text.get()));
        whole
    });
    let shown = arguments.iter().map(|(name, value)| (argument_name(name), value.to_string()));
    let hidden = hashed.keys().map(|name| (argument_name(name), "(only a hash is kept)".to_owned()));
    shown.chain(hidden).map(|(name, value)| (visible(name), visible(value))).collect()
}

impl ListedCall {
    /// Why it was refused, for people. A call from before feature level 6 has only the message for its agent.
    pub fn refusal_text(&self, format: AnyFormat<'_>) -> Option<String> {
        let objection = self.objection.as_ref().and_then(|json| serde_json::from_str(json.get()).ok());
        let Some(objection) = objection else { return self.reason.clone() };
        let display = self.display.as_ref().and_then(|json| serde_json::from_str(json.get()).ok()).unwrap_or_default();
        let call =
            ToolCall { tool: self.tool.clone(), arguments: self.argument_values(), display, ..ToolCall::default() };
        Some(call.refusal_text(&objection, format))
    }

    /// With all digits of their numbers.
    pub fn argument_values(&self) -> Object {
        exact_object(&mut serde_json::Deserializer::from_str(self.arguments.get())).unwrap_or_default()
    }

    /// The name and the JSON of each argument, with invisible characters escaped.
    pub fn argument_texts(&self) -> Vec<(String, String)> {
        argument_texts(&self.arguments, &self.hashed)
    }
}

impl RecordedCall {
    /// The name and the JSON of each argument, with invisible characters escaped.
    pub fn argument_texts(&self) -> Vec<(String, String)> {
        argument_texts(&self.arguments, &self.hashed)
    }

    /// What is known, in sentences.
    pub fn outcome_text(&self) -> &'static str {
        match self.outcome.as_str() {
            "done" | "answered" | "happened" if self.freed => "It was made, and a person has allowed a second effect.",
            _ if self.freed => "A person has said that it did not happen.",
            "running" => "It is under way.",
            "not_made" => "It did not reach the tool.",
            "failed" => "It failed. It may still have had an effect.",
            "done" => "It is done.",
            "answered" => "The tool has answered.",
            "happened" => "A person has said that it happened.",
            "made_by_hand" => "A person has made it by hand.",
            _ if self.announced_at.is_some() => {
                "Another cluster, such as this one before a restore, may have made it. Look for its arguments, too: a run that the \
                 restore has lost had another key."
            }
            _ => "Nobody knows whether it took effect.",
        }
    }

    /// Whether a return or a rejection at this step lets agents ask for the call again.
    pub fn can_come_again(&self, step: &str) -> bool {
        self.outcome != "not_made" && (self.step == step || self.reworked_by.iter().any(|approval| approval == step))
    }

    /// What becomes of the same call after a return or a rework, in sentences.
    pub fn repeat_text(&self) -> &'static str {
        match self.on_repeat.as_str() {
            "recorded" => "It is not made again. The agent gets its recorded result.",
            "skipped" => "It is skipped, and is not made again.",
            "refused" => "It is refused until an owner says whether it happened.",
            _ => "It is made again.",
        }
    }
}
