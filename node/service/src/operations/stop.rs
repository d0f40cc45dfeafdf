//! Requests to stop a run.

use quorate_model::admin::{FoundRun, StopReason};
use quorate_proto::RunId;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_statemachine::shard::refuse::run_not_found;

use super::runs::check_reason;
use super::{Human, OperationError, Operations, Owner};

impl Operations {
    /// Asks the operators to cancel a run. The shard checks that the caller has started it.
    pub async fn request_stop(
        &self,
        caller: &Human,
        id: ChangeId,
        run: &str,
        StopReason { reason }: StopReason,
    ) -> Result<FoundRun, OperationError> {
        check_reason(&reason)?;
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.repair_run(caller, id, run, WriteAction::RequestStop { run, reason }).await?;
        Ok(self.api.find_run(caller, run).await?)
    }

    pub async fn decline_stop(
        &self,
        caller: &Owner,
        id: ChangeId,
        run: &str,
        StopReason { reason }: StopReason,
    ) -> Result<FoundRun, OperationError> {
        check_reason(&reason)?;
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.repair_run(caller, id, run, WriteAction::DeclineStop { run, reason }).await?;
        Ok(self.api.find_run(caller, run).await?)
    }
}
