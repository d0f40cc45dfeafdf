//! Repairs of open runs: reassignments, requests to stop a run, and cancellations by operators.

use agentprocess::json::Object;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{Write, WriteAction};
use quorate_proto::{Caller, Refusal, Reply, RunId};
use quorate_statemachine::rights;
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::run_not_found;
use sha2::{Digest, Sha256};

use crate::api::Api;
use crate::api::envelope::{ToolError, retry};

impl Api {
    /// Executes an action on a run. A repeated change takes effect once for each run, or for each work item that it reassigns.
    pub async fn repair_run(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: RunId,
        action: WriteAction,
    ) -> Result<(), Refusal> {
        self.repair_with_reply(caller, id, run, action).await.map(drop)
    }

    pub(crate) async fn repair_with_reply(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: RunId,
        action: WriteAction,
    ) -> Result<Reply, Refusal> {
        rights::change(caller)?;
        let subject =
            if let WriteAction::Reassign(reassign) = &action { reassign.item.to_string() } else { run.to_string() };
        self.write_change(caller, id, run, format!("{run}:repair {} {subject}", hex(&id.request)), action).await
    }

    /// Executes a change of the administration API as a write to a run. Clients choose the request ids of their calls, but do not choose
    /// `request` by accident.
    pub(super) async fn write_change(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: RunId,
        request: String,
        action: WriteAction,
    ) -> Result<Reply, Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let write = Write {
            caller: caller.clone(),
            request,
            fingerprint: Sha256::digest([id.request, id.body].concat()).into(),
            context: self.settings.write_context(),
            evaluation: None,
            action,
        };
        match self.coordinate(write, run.0.shard).await {
            Ok(reply) => Ok(reply),
            Err(ToolError::Refused(refusal)) => Err(refusal),
            Err(ToolError::RetryInShard(_)) => Err(retry("unexpected reply of the shard")),
        }
    }

    /// Calls the tool `cancel`.
    pub async fn cancel_run(&self, caller: &Caller, request: String, run: RunId, reason: &str) -> Result<(), Refusal> {
        let mut arguments = Object::new();
        arguments.set("runId", run.to_string()).set("reason", reason).set("requestId", request);
        match self.call(caller, "cancel", arguments.to_string()).await {
            Some(answer) => answer.refusal().map_or(Ok(()), Err),
            None => Err(retry("this server has no tool cancel")),
        }
    }
}
