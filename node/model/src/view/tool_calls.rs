//! The calls of outside tools in a run's journal (TOOL-JOURNAL).

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use quorate_proto::call_state::KnownOutcome;
use quorate_proto::tools::CallOutcome;
use quorate_proto::views::{CallEvent, OnRepeat};
use quorate_views::View;
use serde_json::value::RawValue;

use super::actions::{Action, Actions, Objection, Show};
use super::shown::AnyFormat;
use super::{allowed, exact_object};
use crate::admin::{ListedCall, RecordedCall};

const RESULT_CHARS_MAX: usize = 200;

/// The owner's sentence about a call, if the rule has one.
pub(crate) fn headline(call: &CallEvent, format: AnyFormat<'_>) -> Option<String> {
    call.display.as_ref()?.headline.as_ref()?;
    Some(allowed::headline_of(&call.tool, &call.arguments(), &as_actions(call), format).to_string())
}

pub(crate) fn value_text(call: &CallEvent, pointer: &str, value: &Value, format: AnyFormat<'_>) -> String {
    allowed::value_text(&call.tool, &call.arguments(), pointer, value, &as_actions(call), format)
}

pub(crate) fn refusal_text(call: &CallEvent, objection: &Objection, format: AnyFormat<'_>) -> String {
    allowed::refusal_text(&call.tool, &call.arguments(), Some(objection), &as_actions(call), format)
}

pub(crate) fn as_action(call: &CallEvent) -> Action {
    let display = call.display.clone().unwrap_or_default();
    let show = display
        .show
        .iter()
        .filter_map(|(pointer, show)| Some((pointer.to_owned(), Show::from_json_lenient(show).ok()?)));
    Action {
        tool: call.tool.clone(),
        arguments: call.arguments(),
        secrets: call.secrets.clone(),
        show: show.collect(),
        amount: display.amount,
        headline: display.headline,
        ..Action::default()
    }
}

fn as_actions(call: &CallEvent) -> Actions {
    Actions { actions: vec![as_action(call)], ..Actions::default() }
}

/// Describes a call's outcome, such as "done: R-17". Without a rule of success, nobody knows whether an answer is a refusal.
pub(crate) fn outcome_text(call: &CallEvent, has_success_rule: bool) -> String {
    let outcome = match call.outcome.get() {
        Some(CallOutcome::Done) if !has_success_rule => "answered",
        Some(CallOutcome::NotExecuted) => "not executed",
        Some(_) | None => call.outcome.as_str().unwrap_or("unknown"),
    };
    let words = call.result.as_deref().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
    let start: String = words.chars().take(RESULT_CHARS_MAX).collect();
    let rest = if call.result_cut == Some(true) || start.len() < words.len() { " …" } else { "" };
    if start.is_empty() { outcome.to_owned() } else { format!("{outcome}: {start}{rest}") }
}

fn argument_name(name: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    if is_plain { name.to_owned() } else { Value::from(name).to_string() }
}

/// Describes a call, such as `shop/refund with amount 48, order "A-17"`. Names and values that could pose as other arguments are JSON.
pub(crate) fn text(call: &CallEvent) -> String {
    let shown =
        call.arguments.iter().flat_map(Object::iter).map(|(name, value)| format!("{} {value}", argument_name(name)));
    let hidden = call.hashed.iter().map(|(name, _)| format!("{} (only a hash is kept)", argument_name(name)));
    let arguments: Vec<_> = shown.chain(hidden).collect();
    if arguments.is_empty() {
        return call.tool.clone();
    }
    format!("{} with {}", call.tool, super::visible::visible(&arguments.join(", ")))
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
        let Some(objection) = &self.objection else { return self.reason.clone() };
        let call = CallEvent {
            tool: self.tool.clone(),
            arguments: Some(self.argument_values()),
            display: self.display.clone(),
            ..CallEvent::default()
        };
        Some(refusal_text(&call, objection, format))
    }

    /// Parses the arguments, keeping all digits of their numbers.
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

    pub fn has_failed(&self) -> bool {
        KnownOutcome::parse(&self.outcome) == Some(KnownOutcome::Failed)
    }

    pub fn is_unknown(&self) -> bool {
        KnownOutcome::parse(&self.outcome) == Some(KnownOutcome::Unknown)
    }

    pub fn has_reached_tool(&self) -> bool {
        KnownOutcome::parse(&self.outcome) != Some(KnownOutcome::NotExecuted)
    }

    /// Whether the same call is made again after a return or a rework.
    pub fn is_executed_again(&self) -> bool {
        OnRepeat::parse(&self.on_repeat) == Some(OnRepeat::Executed)
    }

    /// What is known, in sentences.
    pub fn outcome_text(&self) -> &'static str {
        match KnownOutcome::parse(&self.outcome) {
            Some(KnownOutcome::Done | KnownOutcome::Answered | KnownOutcome::Happened) if self.freed => {
                "It was executed, and a person has allowed a second effect."
            }
            _ if self.freed => "A person has said that it did not happen.",
            Some(KnownOutcome::Running) => "It is under way.",
            Some(KnownOutcome::NotExecuted | KnownOutcome::Refused) => "It did not reach the tool.",
            Some(KnownOutcome::Failed) => "It failed. It may still have had an effect.",
            Some(KnownOutcome::Done) => "It is done.",
            Some(KnownOutcome::Answered) => "The tool has answered.",
            Some(KnownOutcome::Happened) => "A person has said that it happened.",
            Some(KnownOutcome::ExecutedByHand) => "A person has executed it by hand.",
            _ if self.foreign_intent_at.is_some() => {
                "Another cluster, such as this one before a restore, may have executed it. Look for its arguments, too: a run that the \
                 restore has lost had another key."
            }
            Some(KnownOutcome::Unknown) | None => "Nobody knows whether it took effect.",
        }
    }

    /// Whether a return or a rejection at this step lets agents ask for the call again.
    pub fn can_come_again(&self, step: &str) -> bool {
        self.has_reached_tool() && (self.step == step || self.reworked_by.iter().any(|approval| approval == step))
    }

    /// What becomes of the same call after a return or a rework, in sentences.
    pub fn repeat_text(&self) -> &'static str {
        match OnRepeat::parse(&self.on_repeat) {
            Some(OnRepeat::Recorded) => "It is not executed again. The agent gets its recorded result.",
            Some(OnRepeat::Skipped) => "It is skipped, and is not retried.",
            Some(OnRepeat::Refused) => "It is refused until an owner says whether it happened.",
            Some(OnRepeat::Executed) | None => "It is executed again.",
        }
    }
}
