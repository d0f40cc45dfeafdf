//! Reads the actions of runs, and what their work items allow (ACTIONS).

use std::collections::BTreeMap;

use agentprocess::json::Object;
use futures_util::future::try_join_all;
use quorate_model::view::{self, Actions};
use quorate_proto::actions::ActionsOf;
use quorate_proto::ask::{self, for_reader};
use quorate_proto::{Caller, GroupId, Refusal, WorkItemId};
use quorate_statemachine::shard::refuse::run_not_found;

use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::{self, Envelope, unexpected};

/// Maximum size of an answer. All actions of a run fit into it, but large bound values may not.
const BYTES_MAX: u64 = 8 << 20;

impl Api {
    /// Returns the actions of a run or work item as JSON.
    pub async fn stored_actions(&self, reader: &Caller, of: ActionsOf) -> Result<Object, Refusal> {
        if !self.shard_exists(of.run.0.shard).await? {
            return Err(run_not_found());
        }
        let found = self.actions_in_shard(reader, group_of(of.run), vec![of], BYTES_MAX).await?;
        found.into_iter().next().map(|(_, actions)| actions).ok_or_else(run_not_found)
    }

    /// The resource for commands. `id` is that of a run or of a work item.
    pub(crate) async fn read_actions(&self, reader: &Caller, id: &str) -> Option<Envelope> {
        let of = match id.parse::<WorkItemId>() {
            Ok(item) => ActionsOf { run: item.run, item: Some(item.number) },
            Err(_) => ActionsOf { run: id.parse().ok()?, item: None },
        };
        Some(match self.stored_actions(reader, of).await {
            Ok(actions) => envelope::ok(&actions.into()),
            Err(refusal) => envelope::refused(&refusal),
        })
    }

    pub async fn actions(&self, reader: &Caller, of: ActionsOf) -> Result<Actions, Refusal> {
        read(&self.stored_actions(reader, of).await?)
    }

    /// Reads the actions of several runs with one query per shard, each of at most `bytes_max`. Omits those that the reader cannot see.
    pub async fn actions_of_several(
        &self,
        reader: &Caller,
        wanted: &[ActionsOf],
        bytes_max: u64,
    ) -> Result<BTreeMap<ActionsOf, Actions>, Refusal> {
        let mut by_shard = BTreeMap::<GroupId, Vec<ActionsOf>>::new();
        for of in wanted {
            by_shard.entry(group_of(of.run)).or_default().push(*of);
        }
        let queries = by_shard.into_iter().map(|(shard, of)| self.actions_in_shard(reader, shard, of, bytes_max));
        try_join_all(queries).await?.into_iter().flatten().map(|(of, actions)| Ok((of, read(&actions)?))).collect()
    }

    async fn actions_in_shard(
        &self,
        reader: &Caller,
        shard: GroupId,
        of: Vec<ActionsOf>,
        bytes_max: u64,
    ) -> Result<Vec<(ActionsOf, Object)>, Refusal> {
        let query = for_reader(reader, ask::Actions { org: reader.org.clone(), of, bytes_max });
        let mut found = self.query(shard, query).await?;
        Box::pin(self.add_limit_findings(reader, &mut found)).await?;
        Ok(found)
    }
}

fn read(answer: &Object) -> Result<Actions, Refusal> {
    view::actions::of(answer).map_err(unexpected)
}
