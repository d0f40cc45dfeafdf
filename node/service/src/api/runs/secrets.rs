//! Masks the secrets of calls in the run view.

use agentprocess::json::Value;
use quorate_proto::{Caller, CallerKind, Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::tools::masking::Secrets;
use quorate_views::run::{Run, RunAnswer};

use crate::api::envelope::storage_error;

/// An agent that has started the run gets it as it is: behind a gateway, it reads the tool's answer there.
pub(crate) fn hide_secrets(
    caller: &Caller,
    state: &GroupState,
    run: RunId,
    revision: u64,
    view: &mut Value,
) -> Result<(), Refusal> {
    let starter = view.as_object().and_then(|view| view.get(RunAnswer::RUN)?.as_object()?.get(Run::STARTED_BY));
    let has_started = starter.and_then(Value::as_str) == Some(caller.id.as_str());
    if caller.kind == CallerKind::Human || !has_started {
        Secrets::of_run(state, run).map_err(|e| storage_error(&e))?.hide_in(revision, view);
    }
    Ok(())
}
