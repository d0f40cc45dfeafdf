//! Page cursors: the signed position of the next page. A cursor is valid only for the same caller, tool and filters
//! (PAGE-CURSOR).

use agentprocess::json::{Object, Value, canonical};
use quorate_proto::Refusal;
use quorate_views::View;
use quorate_views::server::ListAnswer;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::{ToolResult, invalid};
use crate::api::signing::keys::KeyUse;
use crate::api::signing::signed_text;

/// The caller, tool and filters that a cursor is valid for. They are signed with the cursor, but not part of its text.
fn context(call: &ApiCall) -> Vec<u8> {
    let mut context = Object::new();
    let caller = &call.caller;
    context.set("org", caller.org.as_str()).set("caller", caller.id.as_str()).set("kind", caller.kind.as_str());
    context.set("tool", call.tool.name()).set("filters", call.arguments.filters());
    canonical(&Value::from(context)).into_bytes()
}

impl Api {
    /// Reads the position from the call's cursor. `None` for the first page.
    pub(crate) async fn cursor<T: DeserializeOwned>(&self, call: &ApiCall) -> Result<Option<T>, Refusal> {
        let Some(text) = call.arguments.str("cursor") else { return Ok(None) };
        let position = self.verify(text, KeyUse::CURSOR, &context(call)).await?;
        let issue = "cursor: not valid for this list and these filters; leave it out to start from the first page";
        position.map(Some).ok_or_else(|| invalid(vec![issue.to_owned()]))
    }

    /// The result of a list call. `next` is the position of the next page, if there is one.
    pub(crate) async fn page<T: Serialize>(&self, call: &ApiCall, items: Vec<Value>, next: Option<T>) -> ToolResult {
        let next = match next {
            None => None,
            Some(next) => Some(signed_text::sign(&self.signing_key().await?, KeyUse::CURSOR, &context(call), &next)),
        };
        Ok(ListAnswer { items, next_cursor: next }.into_json())
    }
}
