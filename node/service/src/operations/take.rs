//! A member takes a work item of a group, or releases it.

use quorate_model::admin::FoundRun;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Code, Refusal, WorkItemId};

use super::{Human, OperationError, Operations};

impl Operations {
    /// Makes the caller the only assignee of an item, or gives the item back to its group. The shard checks who may.
    pub async fn set_taken(
        &self,
        caller: &Human,
        id: ChangeId,
        item: &str,
        is_taken: bool,
    ) -> Result<FoundRun, OperationError> {
        let item = item_id(item)?;
        let action = if is_taken { WriteAction::TakeItem { item } } else { WriteAction::ReleaseItem { item } };
        self.api.repair_run(caller, id, item.run, action).await?;
        Ok(self.api.find_run(caller, item.run).await?)
    }
}

pub(super) fn item_id(text: &str) -> Result<WorkItemId, Refusal> {
    text.parse().map_err(|_| Refusal::new(Code::NotFound, "This is not the id of a work item, which starts with w_."))
}
