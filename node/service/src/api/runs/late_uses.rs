//! Sends [late uses](quorate_statemachine::shard::limits::late) from the shard of their runs to their counters.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::codec::Named;
use quorate_proto::counters::{CounterAnswer, CounterCommand, CounterQuery};
use quorate_proto::limits::{LateUse, UseId};
use quorate_proto::shard::{Decision, ShardCommand, WriteAction};
use quorate_proto::tools::CallEntry;
use quorate_proto::{Command, GroupId, Refusal};
use quorate_statemachine::shard::limits::late;
use tokio::time::timeout;

use crate::api::Api;
use crate::api::envelope::retry;

/// How long a write waits for its counters. After that, a job does the rest.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(2);

/// Whether a call can count afterwards that has no reservation.
pub(crate) fn can_count_late(action: &WriteAction) -> bool {
    if let WriteAction::Decide(decide) = action {
        return matches!(decide.decision, Decision::Completed(_) | Decision::ExecutedByHand { .. });
    }
    if let WriteAction::RecordCalls { entry, .. } = action {
        return matches!(**entry, CallEntry::End { .. } | CallEntry::EndWithStatus { .. });
    }
    matches!(action, WriteAction::ReconcileCall { .. })
}

impl Api {
    /// Counts a shard's late uses right after a write: a person who has corrected a payment expects the next run to be stopped.
    pub(crate) async fn count_own_late_uses(&self, shard: u16) {
        let count = async {
            let state = self.groups.state_with_own_writes(GroupId::Shard(shard)).await;
            let has_none = state.is_ok_and(|state| late::pending(&state).is_ok_and(|pending| pending.is_empty()));
            if has_none { Ok(()) } else { self.count_late_uses(shard).await }
        };
        if !matches!(timeout(WAIT_MAX, count).await, Ok(Ok(()))) {
            tracing::debug!(shard, "a counter has not answered, so the job of the limits sends the late uses");
        }
    }

    /// A counter that does not answer does not hold up the others.
    pub(crate) async fn count_late_uses(&self, shard: u16) -> Result<(), Refusal> {
        let CounterAnswer::Late(pending) = self.ask_counters(shard, CounterQuery::Late).await? else {
            return Err(retry("unexpected answer of the shard"));
        };
        let sent: Vec<_> = pending.into_iter().map(|late| self.count_late_use(late)).collect();
        let results = join_all(sent).await;
        let counted: Vec<_> = results.iter().flatten().cloned().collect();
        if !counted.is_empty() {
            self.change_counters(shard, CounterCommand::Counted(counted)).await?;
        }
        results.into_iter().try_for_each(|result| result.map(drop))
    }

    async fn count_late_use(&self, late: Named<LateUse>) -> Result<UseId, Refusal> {
        let id = late.0.id.clone();
        self.change_counters(self.locate_counter(&id.counter).await?, CounterCommand::Count(late)).await?;
        Ok(id)
    }

    pub(super) async fn change_counters(&self, shard: u16, command: CounterCommand) -> Result<(), Refusal> {
        let command = Command::Shard(ShardCommand::Counter(Box::new(command)));
        self.groups.propose(GroupId::Shard(shard), command).await?.map(drop)
    }
}
