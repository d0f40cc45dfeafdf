//! Starts the runs of schedules, with the tool `start_run`.

use agentprocess::json::{Object, Value};
use quorate_proto::ask::{self, for_reader};
use quorate_proto::schedules::ScheduleId;
use quorate_proto::{Caller, Capacity, Grant, GroupId, Refusal, RunId, RunState, Usage};
use quorate_statemachine::shard::refuse::limit_reached;
use quorate_views::run::{ListedRun, Run, RunAnswer};

use crate::api::access::server_reader;
use crate::api::calls::route::group_of;
use crate::api::envelope::retry;
use crate::api::{Api, ToolId};

impl Api {
    /// Starts the latest version. Without a shard, the request id decides where. `by` counts as its requester (FOUR-EYES).
    pub(crate) async fn start_scheduled_run(
        &self,
        id: &ScheduleId,
        inputs: Object,
        request: String,
        shard: Option<u16>,
        by: Option<&Caller>,
    ) -> Result<RunId, Refusal> {
        let mut caller = Caller::trigger(&id.org, &id.process, &id.name);
        for name in by.into_iter().flat_map(Caller::own_names) {
            caller.grant(Grant::ActsFor(name));
        }
        let mut arguments = Object::new();
        arguments.set("process", id.process.as_str()).set("inputs", inputs);
        let view = self.call_as_trigger(&caller, ToolId::StartRun, arguments, &request, shard).await?;
        run_in(&view).ok_or_else(|| retry("the answer names no run"))
    }

    /// Refuses while the shard does not answer, or the organization is at a limit.
    pub(crate) async fn check_can_start(&self, org: &str, shard: u16) -> Result<(), Refusal> {
        if let Capacity::LimitReached(reached) = self.admit(org, Usage { open_runs: 1, stored_bytes: 1 }).await.capacity
        {
            return Err(limit_reached(org, reached));
        }
        self.query(GroupId::Shard(shard), ask::Clock {}).await?;
        Ok(())
    }

    /// A deleted run is not open.
    pub(crate) async fn is_run_open(&self, org: &str, run: RunId) -> Result<bool, Refusal> {
        let query = for_reader(&server_reader(org), ask::Run { org: org.to_owned(), run });
        let page = self.query(group_of(run), query).await?;
        let state = page.rows.first().and_then(|(_, row)| RunState::parse(row.item.get(ListedRun::STATE)?.as_str()?));
        Ok(matches!(state, Some(RunState::Active | RunState::Waiting)))
    }
}

fn run_in(view: &Value) -> Option<RunId> {
    view.as_object()?.get(RunAnswer::RUN)?.as_object()?.get(Run::ID)?.as_str()?.parse().ok()
}
