//! Exact JSON in JSON-RPC messages (NUM-EXACT, JSON-DUP, JSON-LIMITS).
//!
//! The MCP SDK reads messages with `serde_json`, which turns numbers into doubles and lets the last of two equal keys win.
//! So the arguments of a tool call are cut out of the body as text and go to the tool as they were sent, and its answer is
//! written into the response as text.

use std::borrow::Cow;

use axum::body::Bytes;
use rmcp::model::{ErrorData, JsonRpcError, RequestId, RequestMetaObject};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

const NO_ARGUMENTS: &[u8] = b"{}";

/// A message with the method `tools/call`. Its parts are slices of the body.
#[derive(Debug)]
pub struct ToolCall<'a> {
    body: &'a Bytes,
    message: Message<'a>,
    params: Params<'a>,
}

#[derive(Debug, Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    jsonrpc: Option<&'a RawValue>,
    #[serde(borrow)]
    id: Option<&'a RawValue>,
    #[serde(borrow)]
    method: Option<Text<'a>>,
    #[serde(borrow)]
    params: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "present")]
    result: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "present")]
    error: Option<&'a RawValue>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Params<'a> {
    #[serde(borrow)]
    name: Text<'a>,
    #[serde(borrow, default, deserialize_with = "present")]
    arguments: Option<&'a RawValue>,
    #[serde(borrow, rename = "_meta")]
    meta: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "present")]
    input_responses: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "present")]
    request_state: Option<&'a RawValue>,
}

/// A string, which is copied only if it has escapes.
#[derive(Debug, Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Keeps `null` as a value. Clients in Go send it for no arguments, and the SDK refuses it.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

fn parse<'a, T: Deserialize<'a>>(value: &'a RawValue) -> Option<T> {
    serde_json::from_str(value.get()).ok()
}

impl<'a> ToolCall<'a> {
    /// Returns `None` for any other message.
    pub fn read(body: &'a Bytes) -> Result<Option<Self>, Box<JsonRpcError>> {
        // Serde would read a list as a struct.
        if super::batch::is_batch(body) {
            let error = ErrorData::invalid_request("a message must be an object", None);
            return Err(JsonRpcError::new(None, error).into());
        }
        let message: Message = serde_json::from_slice(body).map_err(|e| {
            let text = format!("not a JSON-RPC message: {e}");
            let is_json = e.is_data();
            let error =
                if is_json { ErrorData::invalid_request(text, None) } else { ErrorData::parse_error(text, None) };
            JsonRpcError::new(None, error)
        })?;
        if message.method.as_ref().is_none_or(|method| method.0 != "tools/call") {
            return Ok(None);
        }
        let invalid_params =
            |text: String| JsonRpcError::new(message.id.and_then(parse), ErrorData::invalid_params(text, None));
        // Serde would read a list as a struct, and the SDK would take a call without a name for another method.
        let Some(params) = message.params.filter(|params| params.get().starts_with('{')) else {
            return Err(invalid_params("tools/call takes an object of params".to_owned()).into());
        };
        let params = serde_json::from_str(params.get()).map_err(|e| invalid_params(format!("params: {e}")))?;
        Ok(Some(Self { body, message, params }))
    }

    pub fn name(&self) -> &str {
        &self.params.name.0
    }

    /// The id and the metadata, or `None` if the SDK would not read the message as a request.
    pub fn id_and_meta(&self) -> Option<(RequestId, RequestMetaObject)> {
        let (message, params) = (&self.message, &self.params);
        let is_request = parse::<Text>(message.jsonrpc?)?.0 == "2.0"
            && message.result.or(message.error).is_none()
            && params.input_responses.is_none_or(|responses| responses.get().starts_with('{'))
            && params.request_state.is_none_or(|state| state.get().starts_with('"'));
        let meta = if let Some(meta) = params.meta { parse(meta)? } else { RequestMetaObject::default() };
        is_request.then_some((parse(message.id?)?, meta))
    }

    /// The arguments as they were sent.
    pub fn arguments(&self) -> Bytes {
        let sent = self.params.arguments.map(RawValue::get).filter(|text| *text != "null");
        sent.map_or(Bytes::from_static(NO_ARGUMENTS), |text| self.body.slice_ref(text.as_bytes()))
    }

    /// The message with `{}` as its arguments, for the SDK.
    pub fn without_arguments(&self) -> Bytes {
        let Some(text) = self.params.arguments.map(RawValue::get) else { return self.body.clone() };
        // The raw value is a part of the body, so the difference of their addresses is its offset.
        let start = text.as_ptr().addr() - self.body.as_ptr().addr();
        [&self.body[..start], NO_ARGUMENTS, &self.body[start + text.len()..]].concat().into()
    }
}

/// The response to a tool call. It holds the envelope twice, as structured content and as one text block (ERR-ENVELOPE).
pub fn tool_result(id: &RequestId, has_result_type: bool, envelope: &str) -> Vec<u8> {
    // The text block has a backslash before each quote.
    let mut response = Vec::with_capacity(envelope.len() * 5 / 2 + 256);
    response.extend_from_slice(br#"{"jsonrpc":"2.0","id":"#);
    // Writing to memory cannot fail.
    let _ = serde_json::to_writer(&mut response, id);
    response.extend_from_slice(br#","result":{"#);
    if has_result_type {
        response.extend_from_slice(br#""resultType":"complete","#);
    }
    response.extend_from_slice(br#""content":[{"type":"text","text":"#);
    let _ = serde_json::to_writer(&mut response, envelope);
    for part in [r#"}],"structuredContent":"#, envelope, "}}"] {
        response.extend_from_slice(part.as_bytes());
    }
    response
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use agentprocess::json::{Object, Value};

    use super::*;

    fn call(arguments: &str) -> Bytes {
        format!(r#"{{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{{"name":"t","arguments":{arguments}}}}}"#)
            .into()
    }

    fn read(body: &Bytes) -> ToolCall<'_> {
        ToolCall::read(body).unwrap().unwrap()
    }

    /// The arguments that the tool gets.
    fn sent(arguments: &str) -> String {
        String::from_utf8(read(&call(arguments)).arguments().to_vec()).unwrap()
    }

    #[test]
    fn arguments_are_cut_out_as_they_were_sent() {
        for arguments in [
            r#"{"n":12345678901234567890.5,"e":1e3,"z":-0,"one":1.0}"#,
            r#"{"$serde_json::private::Number":"1e999"}"#,
            r#"{"b":1,"a":[{"y":null,"x":"é\n"}]}"#,
            "[1]",
            "3",
        ] {
            assert_eq!(read(&call(arguments)).without_arguments(), call("{}"));
            assert_eq!(sent(arguments), arguments);
        }
        for none in ["null", "{}"] {
            assert_eq!(read(&call(none)).without_arguments(), call("{}"));
            assert_eq!(sent(none), "{}");
        }
    }

    #[test]
    fn a_message_may_have_arguments_that_a_tool_refuses() {
        let deep = format!("{}{}", r#"{"a":"#.repeat(10_000) + "1", "}".repeat(10_000));
        for arguments in
            [r#"{"a":1,"a":2}"#, r#"{"a":{"b":1,"\u0062":2}}"#, r#"{"a":"\ud800"}"#, r#"{"a":1e99999}"#, &deep]
        {
            assert_eq!(sent(arguments), arguments);
        }
        for (body, code, id) in [
            (&b"not json"[..], -32700, None),
            (b"", -32700, None),
            (b"{\"id\":1,", -32700, None),
            (b"{\"id\":1,\"method\":\"\xff\"}", -32700, None),
            (b"[]", -32600, None),
            (b"7", -32600, None),
            (br#"{"method":"tools/call","method":"x"}"#, -32600, None),
            (
                br#"{"id":"x","method":"tools/call","params":{"arguments":{},"arguments":{}}}"#,
                -32602,
                Some(RequestId::String("x".into())),
            ),
            (br#"{"id":3,"method":"tools/call","params":[]}"#, -32602, Some(RequestId::Number(3))),
            (br#"{"id":3,"method":"tools/call"}"#, -32602, Some(RequestId::Number(3))),
        ] {
            let refused = ToolCall::read(&Bytes::from_static(body)).unwrap_err();
            assert_eq!((refused.error.code.0, refused.id), (code, id), "{}", String::from_utf8_lossy(body));
        }
    }

    #[test]
    fn other_messages_are_no_calls() {
        for body in [
            r#"{"jsonrpc":"2.0","id":1,"method":"tools/list","params":{"arguments":{"a":1}}}"#,
            r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#,
            r#"{"jsonrpc":"2.0","id":1,"result":{}}"#,
        ] {
            assert!(ToolCall::read(&body.into()).unwrap().is_none(), "{body}");
        }
    }

    #[test]
    fn the_envelope_is_written_as_it_is() {
        let envelope = r#"{"ok":true,"data":{"n":12345678901234567890.5,"e":1e3,"z":-0}}"#;
        assert_eq!(
            String::from_utf8(tool_result(&RequestId::Number(7), true, envelope)).unwrap(),
            r#"{"jsonrpc":"2.0","id":7,"result":{"resultType":"complete","content":[{"type":"text","text":"{\"ok\":true,\"data\":{\"n\":12345678901234567890.5,\"e\":1e3,\"z\":-0}}"}],"structuredContent":{"ok":true,"data":{"n":12345678901234567890.5,"e":1e3,"z":-0}}}}"#
        );
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(body: Vec<u8>) {
            drop(ToolCall::read(&body.into()));
        }

        #[test]
        fn any_text_comes_through_a_call(text: String, key: String) {
            let mut arguments = Object::new();
            arguments.set(key, text);
            let arguments = Value::Object(arguments).to_string();
            proptest::prop_assert_eq!(sent(&arguments), arguments.clone());
            let response = tool_result(&RequestId::Number(1), false, &arguments);
            let response: serde_json::Value = serde_json::from_slice(&response).unwrap();
            proptest::prop_assert_eq!(response["result"]["content"][0]["text"].as_str(), Some(arguments.as_str()));
            proptest::prop_assert_eq!(&response["result"]["structuredContent"], &serde_json::from_str::<serde_json::Value>(&arguments).unwrap());
        }
    }
}
