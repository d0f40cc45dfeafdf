//! Moves a person's work items to her new address.
//!
//! She does so herself, with the last use of her old address. So each rule of a reassignment applies, and the record names her.

use quorate_model::admin::WaitingItem;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Caller, Code, GroupId, Reassign, Refusal, WorkFilter, WorkItemId};
use quorate_statemachine::catalog::names::id_of;

use crate::api::{Api, random_bytes};

const REASON: &str = "The same person has a new address.";
const PAGE_ITEMS: usize = 200;

impl Api {
    /// Call it before the catalog learns the new address. Then the person's next token repeats it after a failure.
    pub(super) async fn keep_work(&self, caller: &Caller, old: &str, new: &str) -> Result<(), Refusal> {
        if agentprocess::same_person(old, new) {
            return Ok(());
        }
        // Somebody else may have the old address by now.
        let holder = self.read(GroupId::Catalog, |catalog| id_of(catalog, &caller.org, old)).await?;
        if holder.as_ref() != Some(&caller.id) {
            return Ok(());
        }
        let former = Caller { person: Some(old.to_owned()), ..caller.clone() };
        let filter = WorkFilter { assigned: vec![Assigned::Person(old.to_owned())], ..WorkFilter::default() };
        let mut cursor = None;
        loop {
            let page = self.waiting_items(&former, &filter, cursor.as_deref(), PAGE_ITEMS).await?;
            for step in page.items {
                let Some(item) = WaitingItem::of(step).and_then(|item| item.id.parse().ok()) else { continue };
                // An item that she must not pass on stays, for an owner to reassign.
                let refusal = self.move_item(&former, caller, item, new).await.err();
                refusal.filter(|refusal| refusal.code == Code::Retry).map_or(Ok(()), Err)?;
            }
            cursor = page.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    async fn move_item(&self, former: &Caller, present: &Caller, item: WorkItemId, new: &str) -> Result<(), Refusal> {
        // An item that she has taken from a group cannot be reassigned, so she takes it again.
        match self.change_item(former, item, WriteAction::ReleaseItem { item }).await {
            Ok(()) => self.change_item(present, item, WriteAction::TakeItem { item }).await,
            Err(refusal) if refusal.issues == ["not_taken"] => {
                let (to, reason) = (Assigned::Person(new.to_owned()), REASON.to_owned());
                let reassign = Box::new(Reassign { item, to, reason, announced: 0 });
                self.change_item(former, item, WriteAction::Reassign(reassign)).await
            }
            Err(refusal) => Err(refusal),
        }
    }

    async fn change_item(&self, caller: &Caller, item: WorkItemId, action: WriteAction) -> Result<(), Refusal> {
        let id = ChangeId { request: random_bytes()?, body: [0; 16] };
        self.repair_run(caller, id, item.run, action).await
    }
}
