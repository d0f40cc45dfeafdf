//! `get_run`.

use quorate_statemachine::shard::read;
use quorate_statemachine::shard::refuse::run_not_found;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{ToolResult, storage_error};
use crate::api::runs::secrets::hide_secrets;

impl Api {
    pub(crate) async fn get_run(&self, call: &ApiCall) -> ToolResult {
        let run = self.run_of(call).await?;
        let state = self.state_after_timers(group_of(run), Some(run)).await?;
        let view = read::get_run_for(&state, &self.definitions, &call.caller, run, state.at);
        let mut view = view.map_err(|e| storage_error(&e))?.ok_or_else(run_not_found)?;
        hide_secrets(&call.caller, &state, run, u64::MAX, &mut view)?;
        self.guard_verdicts(&call.caller, &state, run, &mut view).await?;
        self.signer(call, &self.signing_key().await?, state.at).add_to_view(&mut view);
        Ok(view)
    }
}
