//! Ends the wait of a take when its MCP client cancels the call, so that it claims no step that nobody does.
//!
//! Many clients keep the connection open after `notifications/cancelled`. Without sessions, two clients with one identity can use
//! the same id. Then both takes answer without a step, which any take may do.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_proto::Caller;
use rmcp::model::RequestId;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

/// The hash of the organization, the caller and the id of the call, and a number that tells equal ones apart.
type Key = (u64, u64);

/// The takes that run on this node.
#[derive(Default)]
pub(super) struct RunningTakes {
    running: Mutex<BTreeMap<Key, CancellationToken>>,
    count: AtomicU64,
    hasher: RandomState,
}

/// The take can be cancelled until this is dropped.
pub(super) struct TakeGuard<'a>(&'a RunningTakes, Key);

#[derive(Deserialize)]
struct Notification {
    method: String,
    params: Cancelled,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cancelled {
    request_id: RequestId,
}

impl RunningTakes {
    pub(super) fn add(&self, caller: &Caller, id: &RequestId, token: CancellationToken) -> TakeGuard<'_> {
        let key = (self.hash(caller, id), self.count.fetch_add(1, Ordering::Relaxed));
        self.lock().insert(key, token);
        TakeGuard(self, key)
    }

    /// Does nothing for a message that cancels no call.
    pub(super) fn cancel(&self, caller: &Caller, message: &[u8]) {
        if let Ok(Notification { method, params }) = serde_json::from_slice(message)
            && method == "notifications/cancelled"
        {
            let hash = self.hash(caller, &params.request_id);
            for (_, token) in self.lock().range((hash, 0)..=(hash, u64::MAX)) {
                token.cancel();
            }
        }
    }

    fn hash(&self, caller: &Caller, id: &RequestId) -> u64 {
        self.hasher.hash_one((&caller.org, &caller.id, id))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, CancellationToken>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for TakeGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}
