//! Ends a claim whose holder hangs or is gone (CLAIM-GIVE-BACK).

use quorate_model::admin::{EndClaimRequest, EndedClaim};
use quorate_proto::RunId;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_statemachine::shard::refuse::{claimed_by_another_holder, not_claimed, run_not_found};

use super::runs::check_reason;
use super::{OperationError, Operations, Owner};

impl Operations {
    /// Makes a claimed step ready at once. The holder is not stopped, but can no longer submit.
    pub async fn end_claim(
        &self,
        caller: &Owner,
        id: ChangeId,
        run: &str,
        EndClaimRequest { step, holder, reason, dry_run }: EndClaimRequest,
    ) -> Result<EndedClaim, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        let ended = EndedClaim { run: run.to_string(), step: step.clone(), holder: None, dry_run };
        if dry_run {
            let found = self.api.find_run(caller, run).await?;
            caller.check(&found.process)?;
            let open = found.open.into_iter().find(|open| open.id == step);
            let present = open.and_then(|open| open.claimed_by).ok_or_else(not_claimed)?;
            if holder.is_some_and(|holder| holder != present) {
                return Err(claimed_by_another_holder().into());
            }
            return Ok(EndedClaim { holder: Some(present), ..ended });
        }
        check_reason(&reason)?;
        self.api.repair_run(caller, id, run, WriteAction::EndClaim { run, step, holder, reason }).await?;
        Ok(ended)
    }
}
