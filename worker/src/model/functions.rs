//! Offers tools to a model as functions, and puts their results into words.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::exact;
use crate::log::shorten;
use crate::tools::{CallReply, CallResult, Outcome, Proposed, REFERENCE, Recorded, Replayed, Rules, Tool, matches_any};

const RESULT_CHARS: usize = 50_000;
/// Maximum length of a function's name. Providers allow 64 characters, and the rest is for a suffix that makes it unique.
const NAME_CHARS: usize = 58;
/// The names of tools have two underscores in a row, or are longer.
pub const WITHDRAW: &str = "withdraw_action";
pub const ONLY_PROPOSES: &str = "In this step, a call of this tool that may change something is only proposed. A later step executes it, with \
    exactly these arguments.";

#[derive(Default)]
pub struct Functions {
    /// The tools, by the name that the model uses. Only these can be called.
    pub tools: BTreeMap<String, Tool>,
    /// The `tools` of a chat request. They lack the tools that the rules withhold.
    pub definitions: Vec<Value>,
}

impl Functions {
    /// Leaves out the tools that match no pattern of `only`.
    pub fn new(offered: &[Tool], only: &[String], rules: &Rules) -> Self {
        let mut tools = BTreeMap::new();
        for tool in offered.iter().filter(|tool| matches_any(only, &tool.path())) {
            let mut name = tool.function_name();
            name.truncate(NAME_CHARS);
            while tools.contains_key(&name) {
                name = format!("{name}_{}", tools.len());
            }
            tools.insert(name, tool.clone());
        }
        let shown = tools.iter().filter(|(_, tool)| !rules.withhold(tool));
        let mut definitions: Vec<_> = shown.map(|(name, tool)| definition(name, tool, rules)).collect();
        if tools.values().any(|tool| rules.requires_proposal(&tool.path())) {
            let action = json!({ "type": "integer", "description": "The number of the action" });
            let parameters = json!({ "type": "object", "properties": { "action": action }, "required": ["action"] });
            definitions.push(function(WITHDRAW, "Takes back an action that you have proposed.", &parameters));
        }
        Self { tools, definitions }
    }
}

fn definition(name: &str, tool: &Tool, rules: &Rules) -> Value {
    let mut parameters = rules.schema(tool);
    parameters.entry("type").or_insert(json!("object"));
    parameters.entry("properties").or_insert(json!({}));
    // Gemini refuses it.
    parameters.shift_remove("$schema");
    let description = tool.definition.description.as_deref().unwrap_or_default();
    let note = if rules.requires_proposal(&tool.path()) { ONLY_PROPOSES } else { "" };
    let parts: Vec<_> = [description, note].into_iter().filter(|part| !part.is_empty()).collect();
    function(name, &parts.join("\n\n"), &parameters.into())
}

fn function(name: &str, description: &str, parameters: &Value) -> Value {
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
pub fn message(called: CallReply, may_write: bool) -> String {
    match called {
        CallReply::Executed(result) => result_text(&result),
        CallReply::Recorded(recorded) => recorded_text(&recorded),
        CallReply::Refused(why) | CallReply::Replayed(Replayed::Failed(why) | Replayed::Refused(why)) => {
            format!("Error: {why}")
        }
        CallReply::Proposed(proposed) => proposal_text(proposed),
        CallReply::Replayed(Replayed::Proposed(action)) => proposal_text(Proposed { action, is_done: false }),
        CallReply::Replayed(Replayed::Done(text)) => result_text(&CallResult::new(Outcome::Done, text)),
        CallReply::Replayed(Replayed::NoAnswer) if may_write => {
            "The call has succeeded. Its result is not available.".to_owned()
        }
        CallReply::Replayed(Replayed::NoAnswer) => "Error: the tool has no answer to these arguments".to_owned(),
    }
}

fn proposal_text(Proposed { action, is_done }: Proposed) -> String {
    let state = if is_done {
        format!("This call is action {action}. The run has executed it already, and does not execute it again.")
    } else {
        format!(
            "This call is now proposed as action {action}. A later step executes it, so do not say that it is done."
        )
    };
    format!(
        "Nothing was sent. {state}\nTo use a field of its result in a later proposal, such as its id, write \
         {{\"{REFERENCE}\": {{\"action\": {action}, \"pointer\": \"/id\"}}}} in place of the value.\n\
         If it is wrong, call {WITHDRAW} with its number. Another call does not replace it."
    )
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
