//! Keeps the calls that one agent sends at the same moment within `--max-held`.
//!
//! The cluster counts only the calls whose runs have started. So a call also counts those that are ahead of it in this replica. For example,
//! 48 of 50 are open, and five arrive. The first two fit, and start together. The others wait for them, and ask again one at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// Each call that is being admitted has one reference to the lock of its agent.
#[derive(Default)]
pub struct Admission(Mutex<HashMap<String, Weak<RwLock<()>>>>);

/// The place of a call among those of its agent that have not started yet.
pub enum Place {
    Together { guard: OwnedRwLockReadGuard<()>, ahead: u64 },
    Alone { _guard: OwnedRwLockWriteGuard<()> },
}

impl Admission {
    pub async fn enter(&self, agent: &str) -> Place {
        let lock = self.lock_of(agent);
        let ahead = Arc::strong_count(&lock) as u64 - 1;
        Place::Together { guard: lock.read_owned().await, ahead }
    }

    fn lock_of(&self, agent: &str) -> Arc<RwLock<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(agent).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(agent.to_owned(), Arc::downgrade(&lock));
        lock
    }
}

impl Place {
    /// Whether the call may start, if the cluster has room for so many more.
    pub fn fits(&self, room: u64) -> bool {
        match self {
            Self::Together { ahead, .. } => *ahead < room,
            Self::Alone { .. } => room > 0,
        }
    }

    pub async fn wait_until_alone(self) -> Self {
        let Self::Together { guard, .. } = self else { return self };
        let lock = Arc::clone(OwnedRwLockReadGuard::rwlock(&guard));
        drop(guard);
        Self::Alone { _guard: lock.write_owned().await }
    }
}
