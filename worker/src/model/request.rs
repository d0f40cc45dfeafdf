//! Writes a chat request in the dialect of its server.

use agentprocess::json::Object;
use quorate_views::chat::{Dialect, Feature};
use serde_json::{Map, Value, json};

use super::endpoint::Api;
use super::files::Files;
use super::responses;
use super::schema::Schemas;
use crate::exact;

/// What a request says, in any dialect.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub messages: &'a [Value],
    /// The files, which are added to the user's first message.
    pub files: &'a Files,
    pub tools: &'a [Value],
    /// The server is to enforce the answer's schema, and call no tools.
    pub schemas: Option<&'a Schemas>,
}

impl Request<'_> {
    /// Returns the body, and the features that it uses. Those that are the smallest loss come first.
    pub fn write(self, parameters: &Map<String, Value>, api: Api, dialect: Dialect) -> (String, Vec<Feature>) {
        let mut fields = parameters.clone();
        let mut used = adapt(&mut fields, dialect);
        if !self.tools.is_empty() {
            fields.insert("tools".into(), self.tools.into());
            fields.insert("tool_choice".into(), if self.schemas.is_some() { "none" } else { "auto" }.into());
            match api {
                Api::Responses => (),
                Api::ChatCompletions if dialect.takes(Feature::ToolsWithReasoning) => {
                    used.push(Feature::ToolsWithReasoning);
                }
                Api::ChatCompletions => drop(fields.insert("reasoning_effort".into(), "none".into())),
            }
        }
        let schemas = self.schemas.filter(|_| !fields.contains_key("response_format"));
        let format = schemas.and_then(|schemas| response_format(schemas, dialect));
        used.extend(format.as_ref().map(|(feature, _)| *feature));
        let format = format.and_then(|(_, format)| exact::parse(&format.to_string()).ok());
        fields.extend(format.map(|format| ("response_format".to_owned(), format)));

        let mut messages = self.messages.to_vec();
        if let Some(message) = messages.iter_mut().find(|message| message["role"] == "user") {
            used.extend(self.files.attach(&mut message["content"], dialect));
        }
        fields.insert("messages".into(), messages.into());
        if api == Api::Responses {
            fields = responses::from_chat(fields);
        }
        (exact::to_string(&fields), used)
    }

    pub fn probe(
        tools: &[Value],
        parameters: &Map<String, Value>,
        api: Api,
        dialect: Dialect,
    ) -> (String, Vec<Feature>) {
        // With the user's response format `json_object`, OpenAI insists on the word JSON.
        let messages = [json!({ "role": "user", "content": "This is a test. Answer with an empty JSON object." })];
        Request { messages: &messages, files: &Files::default(), tools, schemas: None }.write(parameters, api, dialect)
    }
}

/// Changes the user's parameters that the server has refused. A limit of tokens is only renamed, never dropped.
fn adapt(fields: &mut Map<String, Value>, dialect: Dialect) -> Vec<Feature> {
    if !dialect.takes(Feature::Temperature) {
        fields.remove("temperature");
    }
    if !dialect.takes(Feature::MaxTokens)
        && let Some(limit) = fields.remove("max_tokens")
    {
        fields.entry("max_completion_tokens").or_insert(limit);
    }
    let features = [("temperature", Feature::Temperature), ("max_tokens", Feature::MaxTokens)];
    features.into_iter().filter(|(name, _)| fields.contains_key(*name)).map(|(_, feature)| feature).collect()
}

/// Returns the response format. Without one, the model still has the schema in its instructions, and the server checks the result.
fn response_format(schemas: &Schemas, dialect: Dialect) -> Option<(Feature, Object)> {
    let (mut format, mut named) = (Object::new(), Object::new());
    named.set("name", "answer");
    let feature = if dialect.takes(Feature::LooseSchema) {
        named.set("schema", schemas.loose.clone());
        Feature::LooseSchema
    } else if let Some(strict) = schemas.strict.as_ref().filter(|_| dialect.takes(Feature::StrictSchema)) {
        named.set("strict", true).set("schema", strict.clone());
        Feature::StrictSchema
    } else {
        format.set("type", "json_object");
        return Some((dialect.choose(&[Feature::JsonMode])?, format));
    };
    format.set("type", "json_schema").set("json_schema", named);
    Some((feature, format))
}
