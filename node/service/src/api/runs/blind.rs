//! Keeps the verdicts of blind samples from people, or ends the sample before a person gets one.

use agentprocess::json::{Object, Value};
use quorate_proto::shard::ShardCommand;
use quorate_proto::views::{Change, EventKind};
use quorate_proto::{Caller, CallerKind, Command, Grant, Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::submission::blind;
use quorate_views::Fields;

use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::{storage_error, unexpected};

impl Api {
    /// Protects blind samples in a view with run data. The protocol promises the verdict, so only a caller who has waived it gets none.
    pub(crate) async fn guard_verdicts(
        &self,
        caller: &Caller,
        state: &GroupState,
        run: RunId,
        view: &mut Value,
    ) -> Result<(), Refusal> {
        let tells_a_person =
            caller.kind == CallerKind::Human || caller.grants().any(|grant| matches!(grant, Grant::ActsFor(_)));
        if !tells_a_person {
            return Ok(());
        }
        if caller.has(Grant::Blind) {
            blind::hide_in_view(&blind::of_run(state, &self.definitions, run).map_err(|e| storage_error(&e))?, view);
        } else if !blind::samples(state, &self.definitions, run).map_err(|e| storage_error(&e))?.is_empty() {
            self.end_samples(run).await?;
        }
        Ok(())
    }

    /// Protects blind samples in changes that go into a signed record, which cannot leave anything out.
    pub(crate) async fn guard_record(&self, run: RunId, changes: &[Object]) -> Result<(), Refusal> {
        let changes = changes.iter().map(Change::read_fields).collect::<Result<Vec<_>, _>>().map_err(unexpected)?;
        let kinds = || changes.iter().flat_map(Change::kinds);
        let has_ended = kinds().any(|kind| matches!(kind, EventKind::Ended { .. } | EventKind::Cancelled { .. }));
        if !has_ended && kinds().any(|kind| matches!(kind, EventKind::VerdictHidden)) {
            self.end_samples(run).await?;
        }
        Ok(())
    }

    async fn end_samples(&self, run: RunId) -> Result<(), Refusal> {
        self.groups.propose(group_of(run), Command::Shard(ShardCommand::EndSamples { run })).await?.map(drop)
    }
}
