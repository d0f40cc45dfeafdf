//! For tests of runs: one store that all clusters may use. `backup::ownership` has the tests of owners and histories.

use std::sync::Arc;

use quorate_env::object_storage::OpenStore;
use quorate_raft::blocker::BlockReason;
use quorate_raft::groups::async_trait;

use super::{CallStores, IntentStore, IntentStores, IntentWriter};

struct OneStore {
    open_store: OpenStore,
    url: String,
}

impl IntentWriter {
    pub(crate) fn new(open_store: OpenStore, url: String, cluster: String) -> Self {
        Self::with_stores(Arc::new(OneStore { open_store, url }), cluster)
    }
}

#[async_trait]
impl CallStores for OneStore {
    fn exist(&self) -> bool {
        true
    }

    async fn places(&self) -> Result<IntentStores, BlockReason> {
        let store = (self.open_store)(self.url.clone()).await.map_err(|_| BlockReason::StoreFails)?;
        let place = || IntentStore { url: self.url.clone(), store: Arc::clone(&store), is_waived: false };
        Ok(IntentStores { own: Some(place()), searched: vec![place()] })
    }

    async fn confirm(&self) -> Result<(), BlockReason> {
        Ok(())
    }

    fn report(&self, _: Option<&str>, _: anyhow::Error) -> BlockReason {
        BlockReason::StoreFails
    }

    fn note_effect(&self) {}
}
