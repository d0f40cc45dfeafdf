//! The answer to `tools/list`, in a form that agent frameworks can pass on to their models.
//!
//! Frameworks rewrite the schemas, and each has its limits. `make check NAME=frameworks` tries the real ones. The server validates
//! calls with the original schemas, so it still refuses unknown arguments.

use std::sync::Arc;

use quorate_service::api;
use quorate_service::api::envelope::ENVELOPE_SCHEMA;
use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use serde_json::{Value, json};

/// What `/mcp?tools=steps` lists. A model reads the list in each turn, so a short one saves tokens.
const FOR_STEPS: [&str; 6] = ["get_work", "claim", "renew", "upload", "submit", "escalate"];

pub struct ToolList(Vec<Tool>);

impl ToolList {
    pub fn new(tools: &[api::Tool]) -> Self {
        Self(tools.iter().map(listed).collect())
    }

    /// The tools for the query of a request's URL.
    pub fn select(&self, query: &str) -> Result<Vec<Tool>, &'static str> {
        match query.split('&').find_map(|pair| pair.strip_prefix("tools=")) {
            None | Some("" | "all") => Ok(self.0.clone()),
            Some("steps") => Ok(self.0.iter().filter(|tool| FOR_STEPS.contains(&&*tool.name)).cloned().collect()),
            Some(_) => Err("the parameter tools of the URL must be steps or all"),
        }
    }
}

fn listed(info: &api::Tool) -> Tool {
    let mut arguments = schema(info.input_schema);
    // They repeat the tool's name and description.
    arguments.remove("title");
    arguments.remove("description");
    make_portable(&mut arguments);
    let mut tool = Tool::new(info.name, info.description, arguments);
    tool.output_schema = Some(Arc::new(schema(ENVELOPE_SCHEMA)));
    // Every write is idempotent by its request id (§6), and no tool reaches beyond this server.
    let hints = ToolAnnotations::new().read_only(!info.writes).idempotent(true).open_world(false);
    tool.annotations = Some(if info.writes { hints.destructive(info.name == "cancel") } else { hints });
    tool
}

/// Removes `$id`, since clients that compile all schemas in one registry refuse a second schema with the same id, and
/// `$schema`, since 2020-12 is the protocol's default.
fn schema(text: &str) -> JsonObject {
    #[expect(clippy::expect_used, reason = "embedded text; `tools/list` is tested")]
    let mut schema: JsonObject = serde_json::from_str(text).expect("our own schemas are JSON objects");
    schema.remove("$id");
    schema.remove("$schema");
    schema
}

/// google-genai fails on a boolean in `additionalProperties`. Pydantic AI closes an object that lacks the keyword. So a free-form
/// object gets a schema that allows everything. It is not `{}`, which Python code can take for `false`.
fn make_portable(schema: &mut JsonObject) {
    schema.remove("additionalProperties");
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.values_mut().filter_map(Value::as_object_mut).for_each(make_portable);
    } else if let Some(items) = schema.get_mut("items").and_then(Value::as_object_mut) {
        make_portable(items);
    } else if schema.get("type").is_some_and(|kind| kind == "object") {
        schema.insert("additionalProperties".to_owned(), json!({ "description": "Any value." }));
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    /// What a model reads.
    fn text(query: &str) -> String {
        let tools = ToolList::new(api::tools()).select(query).unwrap();
        tools.iter().map(|tool| json!([tool.name, tool.description, *tool.input_schema]).to_string()).collect()
    }

    #[test]
    fn only_the_five_free_form_objects_have_additional_properties() {
        let text = text("");
        assert_eq!(text.matches("additionalProperties").count(), 5);
        assert_eq!(text.matches(r#""additionalProperties":{"description""#).count(), 5);
    }

    #[test]
    fn the_lists_are_short() {
        let for_steps = ToolList::new(api::tools()).select("a=b&tools=steps").unwrap();
        assert_eq!(for_steps.iter().map(|tool| &*tool.name).collect::<Vec<_>>(), FOR_STEPS);
        let lengths = (text("").len(), text("tools=steps").len());
        assert!(lengths.0 < 9000 && lengths.1 < 4000, "{lengths:?}");
    }
}
