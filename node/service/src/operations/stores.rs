//! The decisions of operators about the stores in the cluster's history.

use quorate_model::admin::{MoveRequest, MovedIntentRecords, ReclaimRequest, Reclaimed, StoreWaiver, WaiveRequest};
use quorate_proto::Code;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::codec::Named;
use quorate_proto::stores::{KnownStore, StoreChange, WAIVER_RISK, store_key};
use quorate_statemachine::catalog::stores;

use super::{OperationError, Operations, ServerOperator};
use crate::api::random_bytes;
use crate::backup::Stores;
use crate::standing::is_copy;

impl Operations {
    /// Lets the cluster go on without a store. The waiver of `backup.url` ends once that store works again.
    pub async fn waive_store(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        WaiveRequest { url, dry_run }: WaiveRequest,
    ) -> Result<StoreWaiver, OperationError> {
        let url = store_key(&url);
        let history = stores::history(&self.catalog().await?)?;
        let is_own = self.own_stores()?.own_url().as_ref() == Some(&url);
        if !is_own && !history.is_waived(&url) && !history.needed().any(|needed| *needed == url) {
            let message =
                format!("The cluster does not need the store {url}. Copy the URL from quorate cluster status.");
            return Err(OperationError::new(Code::NotFound, message));
        }
        if is_own && !history.is_waived(&url) {
            let blockers = (self.status)().await.blockers;
            if blockers.iter().all(|blocker| blocker.store.as_ref() != Some(&url)) {
                let message = format!("The store {url} works, so nothing waits for it.");
                return Err(OperationError::new(Code::Conflict, message));
            }
        }
        if !dry_run {
            self.change_stores(caller, id, StoreChange::Waive { url: url.clone() }).await?;
            tracing::warn!(url, by = caller.id, org = caller.org, "overrode a store");
        }
        Ok(StoreWaiver { url, risk: WAIVER_RISK.to_owned(), temporary: is_own, dry_run })
    }

    /// Copies some intent records of an earlier store to `backup.url`. After the last ones, the cluster no longer needs that store.
    pub async fn move_store(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        MoveRequest { from, after }: MoveRequest,
    ) -> Result<MovedIntentRecords, OperationError> {
        let url = store_key(&from);
        if stores::history(&self.catalog().await?)?.stores.get(&url) == Some(&KnownStore::Moved) {
            return Ok(MovedIntentRecords { copied: 0, next: None });
        }
        let part = self.own_stores()?.copy_intent_records(&url, after.as_deref().unwrap_or_default()).await?;
        if part.next.is_none() {
            self.change_stores(caller, id, StoreChange::Move { url }).await?;
        }
        Ok(part)
    }

    /// Undoes the takeover by a restored cluster that has not acted yet. That cluster then counts as replaced.
    pub async fn reclaim(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        ReclaimRequest { dry_run }: ReclaimRequest,
    ) -> Result<Reclaimed, OperationError> {
        let from = self.own_stores()?.reclaim(dry_run).await?;
        if !dry_run {
            self.change_stores(caller, id, StoreChange::UndoTakeover { cluster: from.clone() }).await?;
        }
        Ok(Reclaimed { from, dry_run })
    }

    fn own_stores(&self) -> Result<&Stores, OperationError> {
        let stores = self.stores.as_deref().filter(|_| !is_copy(&**self.api.groups()));
        stores.ok_or_else(|| OperationError::new(Code::NotFound, "This cluster owns no store, as is usual for a copy."))
    }

    /// Records the store changes that a release causes. A repeated release finds them in the history, so they need no id of the caller.
    pub(super) async fn record_takeover(
        &self,
        caller: &ServerOperator,
        changes: Vec<StoreChange>,
    ) -> Result<(), OperationError> {
        for change in changes {
            self.change_stores(caller, ChangeId { request: random_bytes()?, body: [0; 16] }, change).await?;
        }
        Ok(())
    }

    async fn change_stores(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        change: StoreChange,
    ) -> Result<(), OperationError> {
        let change = Box::new(Named(change));
        let command = CatalogCommand::ChangeStores { org: caller.org.clone(), by: caller.id.clone(), change };
        self.change_catalog(caller, id, command).await?;
        // Waits until this node's replica has the change.
        self.catalog().await?;
        self.own_stores()?.refresh();
        Ok(())
    }
}
