//! Exact JSON in JSON-RPC messages (NUM-EXACT, JSON-DUP, JSON-LIMITS).
//!
//! The MCP SDK reads messages with `serde_json`, which turns numbers into doubles and lets the last of two equal keys win.
//! So the arguments of a tool call are cut out of the body as text and go to the tool as they were sent, and its answer is
//! written into the response as text.

use axum::body::Bytes;
use rmcp::model::{ErrorData, JsonRpcError, RequestId};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

const NO_ARGUMENTS: &[u8] = b"{}";

#[derive(Debug, PartialEq)]
pub struct SplitMessage {
    /// The message. In a tool call, `{}` stands for the arguments.
    pub message: Bytes,
    /// The arguments of a tool call as they were sent, a slice of the body. `None` for any other message.
    pub arguments: Option<Bytes>,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow, default)]
    id: Option<&'a RawValue>,
    #[serde(default)]
    method: Option<String>,
    #[serde(borrow, default)]
    params: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Params<'a> {
    #[serde(borrow, default, deserialize_with = "present")]
    arguments: Option<&'a RawValue>,
    #[serde(rename = "name")]
    _name: String,
}

/// Keeps `null` as a value. Clients in Go send it for no arguments, and the SDK refuses it.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

/// Cuts the arguments of a tool call out of a body.
pub fn split(body: &Bytes) -> Result<SplitMessage, Box<JsonRpcError>> {
    // Serde would read a list as a struct.
    if super::batch::is_batch(body) {
        let error = ErrorData::invalid_request("a message must be an object", None);
        return Err(JsonRpcError::new(None, error).into());
    }
    let message: Message = serde_json::from_slice(body).map_err(|e| {
        let text = format!("not a JSON-RPC message: {e}");
        let is_json = e.is_data();
        let error = if is_json { ErrorData::invalid_request(text, None) } else { ErrorData::parse_error(text, None) };
        JsonRpcError::new(None, error)
    })?;
    if message.method.as_deref() != Some("tools/call") {
        return Ok(SplitMessage { message: body.clone(), arguments: None });
    }
    let invalid_params = |text: String| {
        let id: Option<RequestId> = message.id.and_then(|id| serde_json::from_str(id.get()).ok());
        JsonRpcError::new(id, ErrorData::invalid_params(text, None))
    };
    // Serde would read a list as a struct, and the SDK would take a call without a name for another method.
    let Some(params) = message.params.filter(|params| params.get().starts_with('{')) else {
        return Err(invalid_params("tools/call takes an object of params".to_owned()).into());
    };
    let params: Params = serde_json::from_str(params.get()).map_err(|e| invalid_params(format!("params: {e}")))?;
    let Some(arguments) = params.arguments else {
        return Ok(SplitMessage { message: body.clone(), arguments: Some(Bytes::from_static(NO_ARGUMENTS)) });
    };
    // The raw value is a part of the body, so the difference of their addresses is its offset.
    let text = arguments.get();
    let start = text.as_ptr().addr() - body.as_ptr().addr();
    let end = start + text.len();
    let message = [&body[..start], NO_ARGUMENTS, &body[end..]].concat().into();
    let arguments = if text == "null" { Bytes::from_static(NO_ARGUMENTS) } else { body.slice(start..end) };
    Ok(SplitMessage { message, arguments: Some(arguments) })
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

    fn call(arguments: &str) -> SplitMessage {
        let body = format!(
            r#"{{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{{"name":"t","arguments":{arguments}}}}}"#
        );
        split(&body.into()).unwrap()
    }

    fn sent(split: SplitMessage) -> String {
        String::from_utf8(split.arguments.unwrap().to_vec()).unwrap()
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
            let split = call(arguments);
            assert_eq!(
                split.message,
                br#"{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{"name":"t","arguments":{}}}"#[..]
            );
            assert_eq!(sent(split), arguments);
        }
        for none in ["null", "{}"] {
            assert_eq!(call(none), call("{}"));
            assert_eq!(sent(call(none)), "{}");
        }
    }

    #[test]
    fn a_message_may_have_arguments_that_a_tool_refuses() {
        let deep = format!("{}{}", r#"{"a":"#.repeat(10_000) + "1", "}".repeat(10_000));
        for arguments in
            [r#"{"a":1,"a":2}"#, r#"{"a":{"b":1,"\u0062":2}}"#, r#"{"a":"\ud800"}"#, r#"{"a":1e99999}"#, &deep]
        {
            assert_eq!(sent(call(arguments)), arguments);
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
            let refused = split(&Bytes::from_static(body)).unwrap_err();
            assert_eq!((refused.error.code.0, refused.id), (code, id), "{}", String::from_utf8_lossy(body));
        }
    }

    #[test]
    fn other_messages_pass_unchanged() {
        for body in [
            r#"{"jsonrpc":"2.0","id":1,"method":"tools/list","params":{"arguments":{"a":1}}}"#,
            r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#,
            r#"{"jsonrpc":"2.0","id":1,"result":{}}"#,
        ] {
            assert_eq!(split(&body.into()).unwrap(), SplitMessage { message: body.into(), arguments: None });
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
        fn any_bytes_are_split_or_refused(body: Vec<u8>) {
            drop(split(&body.into()));
        }

        #[test]
        fn any_text_comes_through_a_call(text: String, key: String) {
            let mut arguments = Object::new();
            arguments.set(key, text);
            let arguments = Value::Object(arguments).to_string();
            proptest::prop_assert_eq!(sent(call(&arguments)), arguments.clone());
            let response = tool_result(&RequestId::Number(1), false, &arguments);
            let response: serde_json::Value = serde_json::from_slice(&response).unwrap();
            proptest::prop_assert_eq!(response["result"]["content"][0]["text"].as_str(), Some(arguments.as_str()));
            proptest::prop_assert_eq!(&response["result"]["structuredContent"], &serde_json::from_str::<serde_json::Value>(&arguments).unwrap());
        }
    }
}
