//! What `init` and `accept` show to the owner: the changes, and how far the hint of each tool can be trusted.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::accepted::{self, AcceptedTools};
use super::instructions;
use crate::log::shorten;
use crate::tools::hint::plain_name;
use crate::tools::{Tool, schema};

const CHANGE_CHARS: usize = 2000;

/// The ends of the names of arguments that `init` proposes to mask, in the same form.
const SECRET_NAMES: [&str; 9] =
    ["password", "passwd", "passphrase", "secret", "apikey", "privatekey", "accesstoken", "refreshtoken", "authtoken"];

fn pointer(name: &str) -> String {
    format!("/{}", name.replace('~', "~0").replace('/', "~1"))
}

/// The pointers to the arguments whose names suggest a secret.
pub fn likely_secrets(schema: &Map<String, Value>) -> Vec<String> {
    let fields = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let items = schema.get("items").map(|items| ("*", items));
    let mut found = Vec::new();
    for (name, part) in fields.map(|(name, part)| (name.as_str(), part)).chain(items) {
        if SECRET_NAMES.iter().any(|end| plain_name(name).ends_with(end)) && part["type"] != "boolean" {
            found.push(pointer(name));
        } else if let Some(part) = part.as_object() {
            found.extend(likely_secrets(part).into_iter().map(|inner| pointer(name) + &inner));
        }
    }
    found
}

fn kind_of(tool: &Tool) -> String {
    let outputs = tool.output_arguments();
    match tool.read_only_hint() {
        Some(true) if outputs.is_empty() => "reads".to_owned(),
        Some(true) => format!("REVIEW: says that it reads, but may write with {}", outputs.join(", ").escape_debug()),
        Some(false) => "may write".to_owned(),
        None => "no hint".to_owned(),
    }
}

/// The line of a tool that may write in `actions`, with these fields. JSON is valid YAML.
pub fn rule_of(tool: &Tool, fields: &str) -> String {
    let path = json!(tool.path());
    let kind = kind_of(tool);
    match tool.read_only_hint() {
        Some(false) => format!("{path}: {{ {fields} }}"),
        None => format!("{path}: {{ {fields} }} # {kind}"),
        Some(true) => {
            let absent: Map<_, _> =
                tool.output_arguments().into_iter().map(|name| (pointer(name), json!({ "exists": false }))).collect();
            format!("{path}: {{ {fields}, reads_if: {} }} # {kind}", json!(absent))
        }
    }
}

/// A tool server chooses these texts, so they must not drive the terminal.
pub fn print(line: &str) {
    println!("{}", shorten(line, CHANGE_CHARS).replace(char::is_control, " "));
}

/// One line for each prompt, resource and template.
fn content_lines(accepted: &AcceptedTools) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for (server, content) in &accepted.content {
        lines.extend(content.prompts.iter().map(|item| format!("prompt of {server}: {}", json!(item))));
        lines.extend(content.resources.iter().map(|item| format!("resource of {server}: {}", json!(item))));
        lines.extend(content.resource_templates.iter().map(|item| format!("resources of {server}: {}", json!(item))));
    }
    lines
}

fn print_content_changes(old: &AcceptedTools, new: &AcceptedTools) -> usize {
    let old = content_lines(old);
    let new = content_lines(new);
    let mut count = 0;
    for line in old.symmetric_difference(&new) {
        let change = if new.contains(line) { "new" } else { "removed" };
        print(&format!("{change:8} {line}"));
        count += 1;
    }
    count
}

/// Prints how the tools have changed, and returns the number of differences.
pub fn print_changes(old: &AcceptedTools, new: &AcceptedTools) -> usize {
    let mut count = 0;
    for (name, tool) in &new.tools {
        let kind = kind_of(tool);
        let Some(before) = old.tools.get(name) else {
            print(&format!("new      {} ({kind})", tool.path()));
            count += 1;
            continue;
        };
        let changes = accepted::changes(before, tool);
        if !changes.is_empty() {
            print(&format!("changed  {} ({kind})", tool.path()));
            count += 1;
        }
        for (part, was, is) in changes {
            print(&format!("  {part} was {was}"));
            print(&format!("  {part} is  {is}"));
        }
    }
    for (_, tool) in old.tools.iter().filter(|(name, _)| !new.tools.contains_key(*name)) {
        print(&format!("removed  {}", tool.path()));
        count += 1;
    }
    for server in old.instructions.keys().chain(new.instructions.keys()).collect::<BTreeSet<_>>() {
        let text = new.instructions.get(server);
        if text != old.instructions.get(server) {
            print(&format!("instructions of {server}: {}", text.map_or("(removed)", String::as_str)));
            count += 1;
        }
    }
    count += print_content_changes(old, new);
    // Such a change refuses no call, but agents and approvers follow the order of a schema.
    if count == 0 && old.to_json().ok() != new.to_json().ok() {
        print("changed  the order of keys or the digits of numbers in schemas");
        count += 1;
    }
    if let Some(warning) = instructions::warning(new) {
        print(&warning);
    }
    for warning in new.tools.values().filter_map(schema::warning) {
        print(&warning);
    }
    count
}
