//! A bounded map for hints in memory.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum size of a map. A full map drops its oldest entry.
const ENTRIES_MAX: usize = 16 << 10;

/// Forgets a key some time after it was last inserted.
pub(super) struct ExpiringMap<K, V = ()> {
    life: Duration,
    entries: BTreeMap<K, (Instant, V)>,
    /// Each key once, in the order of first insertion.
    order: VecDeque<K>,
}

impl<K: Clone + Ord, V: Default> ExpiringMap<K, V> {
    pub(super) fn new(life: Duration) -> Self {
        Self { life, entries: BTreeMap::new(), order: VecDeque::new() }
    }

    /// The time since the key was last inserted.
    pub(super) fn age(&self, key: &K) -> Option<Duration> {
        self.entries.get(key).map(|(inserted, _)| inserted.elapsed()).filter(|age| *age < self.life)
    }

    pub(super) fn contains(&self, key: &K) -> bool {
        self.age(key).is_some()
    }

    /// A key that is still there keeps its value.
    pub(super) fn insert(&mut self, key: K) -> &mut V {
        while self.order.front().is_some_and(|oldest| self.order.len() >= ENTRIES_MAX || !self.contains(oldest))
            && let Some(oldest) = self.order.pop_front()
        {
            self.entries.remove(&oldest);
        }
        let now = Instant::now();
        let (inserted, value) = self.entries.entry(key).or_insert_with_key(|key| {
            self.order.push_back(key.clone());
            (now, V::default())
        });
        *inserted = now;
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn keys_expire_and_their_number_is_limited() {
        let life = Duration::from_secs(30);
        let mut map = ExpiringMap::<usize, usize>::new(life);
        (0..=ENTRIES_MAX).for_each(|key| *map.insert(key) = key);
        assert_eq!((map.contains(&0), map.contains(&1), map.entries.len()), (false, true, ENTRIES_MAX));
        assert_eq!(*map.insert(7), 7);
        tokio::time::advance(life).await;
        assert!(!map.contains(&7));
        map.insert(0);
        assert_eq!((map.entries.len(), map.order.len()), (1, 1));
    }
}
