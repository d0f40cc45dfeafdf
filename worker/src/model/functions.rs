//! Offers tools to a model as functions, and puts their results into words.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::exact;
use crate::log::shorten;
use crate::tools::{CallResult, Called, Outcome, Recorded, Replayed, Rules, Tool, matches_any};

const RESULT_CHARS: usize = 50_000;
/// Providers allow 64 characters. The rest is for a suffix that makes the name unique.
const NAME_CHARS: usize = 58;

#[derive(Default)]
pub struct Functions {
    /// By the name that the model uses. Only these can be called.
    pub tools: BTreeMap<String, Tool>,
    /// The `tools` of a chat request. They lack the tools that the rules withhold.
    pub definitions: Vec<Value>,
}

impl Functions {
    /// Leaves out the tools that match no pattern of `only`.
    pub fn new(offered: &[Tool], only: &[String], rules: &Rules) -> Self {
        let mut tools = BTreeMap::new();
        for tool in offered.iter().filter(|tool| matches_any(only, &tool.path())) {
            let mut name = function_name(tool);
            while tools.contains_key(&name) {
                name = format!("{name}_{}", tools.len());
            }
            tools.insert(name, tool.clone());
        }
        let shown = tools.iter().filter(|(_, tool)| !rules.withhold(tool));
        Self { definitions: shown.map(|(name, tool)| definition(name, tool, rules)).collect(), tools }
    }
}

fn function_name(tool: &Tool) -> String {
    let name = format!("{}__{}", tool.server, tool.definition.name);
    let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
    // Gemini takes no other start.
    if !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
        name.insert(0, '_');
    }
    name.truncate(NAME_CHARS);
    name
}

fn definition(name: &str, tool: &Tool, rules: &Rules) -> Value {
    let mut parameters = rules.schema(tool);
    parameters.entry("type").or_insert(json!("object"));
    parameters.entry("properties").or_insert(json!({}));
    // Gemini refuses it.
    parameters.remove("$schema");
    let description = tool.definition.description.as_deref().unwrap_or_default();
    json!({ "type": "function", "function": { "name": name, "description": description, "parameters": parameters } })
}

pub fn parse_arguments(arguments: &Value) -> anyhow::Result<Value> {
    // Some servers send an object instead of its text.
    let arguments = match arguments.as_str().map(str::trim) {
        Some("") => json!({}),
        Some(text) => exact::parse(text).context("the arguments are not JSON")?,
        None if arguments.is_null() => json!({}),
        None => arguments.clone(),
    };
    ensure!(arguments.is_object(), "the arguments must be a JSON object");
    Ok(arguments)
}

/// The model also gets errors as text, so that it can correct its call or escalate.
pub fn message(called: Called, may_write: bool) -> String {
    match called {
        Called::Made(result) => result_text(&result),
        Called::Recorded(recorded) => recorded_text(&recorded),
        Called::Refused(why) | Called::Replayed(Replayed::Failed(why) | Replayed::Refused(why)) => {
            format!("Error: {why}")
        }
        Called::Replayed(Replayed::Done(text)) => result_text(&CallResult::new(Outcome::Done, text)),
        Called::Replayed(Replayed::NoAnswer) if may_write => {
            "The call has succeeded. Its result is not available.".to_owned()
        }
        Called::Replayed(Replayed::NoAnswer) => "Error: the tool has no answer to these arguments".to_owned(),
    }
}

fn recorded_text(recorded: &Recorded) -> String {
    format!("[{}]\n{}", recorded.explanation(), result_text(&recorded.result))
}

fn result_text(result: &CallResult) -> String {
    let start = if result.outcome == Outcome::Done { "" } else { "Error: " };
    let text = shorten(&result.text, RESULT_CHARS);
    if result.is_cut || text != result.text {
        format!("{start}{text}\n[The result is cut off after {} characters.]", text.chars().count())
    } else if text.is_empty() {
        // Some providers refuse an empty message.
        format!("{start}[The result is empty.]")
    } else {
        format!("{start}{text}")
    }
}
