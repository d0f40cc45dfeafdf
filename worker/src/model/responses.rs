//! Translates between chat completions, in which the worker keeps a conversation, and the Responses API of `OpenAI`.
//!
//! Some models take tools only there. The provider stores nothing, so each request repeats the items of the earlier responses,
//! with their encrypted reasoning. The message of the assistant keeps them in a field of its own.

use serde_json::{Map, Value, json};

const ITEMS: &str = "response_items";

pub fn from_chat(chat: Map<String, Value>) -> Map<String, Value> {
    let mut request = json!({ "store": false, "include": ["reasoning.encrypted_content"] });
    for (name, value) in chat {
        match name.as_str() {
            "messages" => request["input"] = list(&value).flat_map(input_items).collect(),
            "tools" => request["tools"] = list(&value).map(|tool| flattened(tool, "function")).collect(),
            "response_format" => set_within(&mut request["text"], "format", flattened(&value, "json_schema")),
            "verbosity" => set_within(&mut request["text"], "verbosity", value),
            "reasoning_effort" => set_within(&mut request["reasoning"], "effort", value),
            "max_tokens" | "max_completion_tokens" => request["max_output_tokens"] = value,
            _ => request[name] = value,
        }
    }
    rmcp::model::object(request)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// `--model-param` can have given the parent any value.
fn set_within(parent: &mut Value, name: &str, value: Value) {
    if parent.is_null() || parent.is_object() {
        parent[name] = value;
    }
}

/// A tool or a format with the fields of its inner object. Unlike chat completions, this API can make a schema strict by itself.
fn flattened(outer: &Value, inner: &str) -> Value {
    let Some(mut fields) = outer[inner].as_object().cloned() else { return outer.clone() };
    fields.insert("type".to_owned(), inner.into());
    fields.entry("strict").or_insert(false.into());
    fields.into()
}

fn input_items(message: &Value) -> Vec<Value> {
    let content = &message["content"];
    if let Some(items) = message[ITEMS].as_array() {
        items.clone()
    } else if message["role"] == "tool" {
        vec![json!({ "type": "function_call_output", "call_id": message["tool_call_id"], "output": content })]
    } else {
        let content = if content.is_array() { list(content).map(input_part).collect() } else { content.clone() };
        vec![json!({ "role": message["role"], "content": content })]
    }
}

fn input_part(part: &Value) -> Value {
    match part["type"].as_str() {
        Some("text") => json!({ "type": "input_text", "text": part["text"] }),
        Some("image_url") => json!({ "type": "input_image", "image_url": part["image_url"]["url"], "detail": "auto" }),
        Some("file") => {
            json!({ "type": "input_file", "filename": part["file"]["filename"], "file_data": part["file"]["file_data"] })
        }
        _ => part.clone(),
    }
}

/// An error, or anything else without output, stays as it is.
pub fn to_completion(response: Value) -> Value {
    let items = &response["output"];
    if !items.is_array() || response["error"].is_object() {
        return response;
    }
    let of_type = |kind: &'static str| list(items).filter(move |item| item["type"] == kind);
    // Earlier messages only comment on the work.
    let parts = of_type("message").last().map_or(&Value::Null, |message| &message["content"]);
    let joined = |field: &str| list(parts).filter_map(|part| part[field].as_str()).collect::<String>();
    let call = |item: &Value| json!({ "id": item["call_id"], "function": { "name": item["name"], "arguments": item["arguments"] } });
    let calls: Vec<_> = of_type("function_call").map(call).collect();
    let message = json!({ "content": joined("text"), "refusal": joined("refusal"), "tool_calls": calls, ITEMS: items });
    let ending = match response["incomplete_details"]["reason"].as_str() {
        Some("max_output_tokens") => "length",
        reason => reason.unwrap_or("stop"),
    };
    let usage = &response["usage"];
    json!({
        "model": response["model"],
        "choices": [{ "message": message, "finish_reason": ending }],
        "usage": { "prompt_tokens": usage["input_tokens"], "total_tokens": usage["total_tokens"] },
    })
}
