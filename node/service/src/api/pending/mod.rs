//! The tools of the extension `quorate-pending-1` (GATEWAY, `docs/reference/profiles/pending.md`). All of them only read.
//!
//! A pending call is an ordinary run, with the call in its inputs. `run` says what became of one call, and `history` lists the calls of
//! one agent. From these, `repeat` answers whether a request is the same call again, and `turn` whether an approved call may be executed.

mod history;
mod repeat;
mod run;
mod turn;

use quorate_proto::{Caller, Refusal};
use quorate_views::View as _;
use quorate_views::pending_call::{PendingCall, PendingCallAnswer};

use crate::api::Api;
use crate::api::calls::arguments::Arguments;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::ToolResult;
use crate::api::resources::RUN;

impl Api {
    pub(crate) async fn pending_call(&self, call: &ApiCall) -> ToolResult {
        Ok(PendingCallAnswer { call: self.changed_call(&call.caller, &call.arguments).await? }.into_json())
    }

    /// Waits until the call has changed, or cannot be read. `false` if the caller should go to another node.
    pub(crate) async fn wait_for_pending_call(&self, caller: &Caller, arguments: &Arguments) -> bool {
        let uri = format!("{RUN}{}", arguments.str("runId").unwrap_or_default());
        let watch = self.watch(caller, [uri].into()).await;
        while matches!(self.changed_call(caller, arguments).await, Ok(None)) {
            if !watch.may_have_changed().await {
                return false;
            }
        }
        true
    }

    /// The call in `runId`, unless it still has the `etag` of the arguments.
    async fn changed_call(&self, reader: &Caller, arguments: &Arguments) -> Result<Option<PendingCall>, Refusal> {
        let call = self.call_run(reader, &arguments.required_string("runId")?).await?.view(&self.settings.public_url);
        Ok(Some(call).filter(|call| arguments.str("etag") != Some(&call.etag)))
    }
}
