//! Keeps the calls that one agent sends at the same moment within `--max-held`.
//!
//! The cluster counts only the calls whose runs have started. So a call also counts those that are ahead of it in this replica. For example,
//! 48 of 50 are open, and five arrive. The first two fit, and start together. The others wait for them, and count again one at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::RwLock;

use crate::server::CallError;

/// Each call that is being admitted has a reference to the lock of its agent.
#[derive(Default)]
pub struct Admission(Mutex<HashMap<String, Weak<RwLock<()>>>>);

impl Admission {
    /// Runs `start`, or returns `None` if the agent has `limit` open calls.
    pub async fn admit<T, Count: Future<Output = Result<usize, CallError>>>(
        &self,
        agent: &str,
        limit: usize,
        open_calls: impl Fn() -> Count,
        start: impl Future<Output = Result<T, CallError>>,
    ) -> Result<Option<T>, CallError> {
        let lock = self.lock_of(agent);
        let ahead = Arc::strong_count(&lock) - 1;
        let together = lock.read().await;
        let open = open_calls().await?;
        if open >= limit {
            return Ok(None);
        }
        if open + ahead < limit {
            return start.await.map(Some);
        }
        drop(together);
        let _alone = lock.write().await;
        if open_calls().await? >= limit {
            return Ok(None);
        }
        start.await.map(Some)
    }

    fn lock_of(&self, agent: &str) -> Arc<RwLock<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(agent).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(agent.to_owned(), Arc::downgrade(&lock));
        lock
    }
}
