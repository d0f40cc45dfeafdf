//! The clients of this node that wait for changes (ADR 0037).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_proto::{Caller, Code, Refusal, WorkKey};
use quorate_statemachine::shard::topics::Topic;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::waves::WorkListWakeups;
use crate::api::work::work_list::WorkList;

/// How many subscriptions a caller can have on a node.
const SUBSCRIPTIONS_MAX: usize = 100;
/// How many resources a subscription can have: one bit of [`PendingUpdate::resources`] for each.
pub const RESOURCES_MAX: usize = 64;

/// How many subscribers of a run, or of people's work, are notified at once. The others are notified later, one after another:
/// thousands of reads at the same moment would delay other calls. Agents are notified in waves instead ([`WorkListWakeups`]).
const AT_ONCE: usize = 4;
/// Time between two of these later notifications.
const INTERVAL: Duration = Duration::from_millis(5);

#[derive(Default)]
pub struct Subscriptions {
    table: Mutex<Table>,
    /// Notified when a subscription is added.
    added: Notify,
    /// Notified when a wave starts.
    wave_started: Notify,
    /// Whether this node was removed from the cluster.
    closed: AtomicBool,
}

#[derive(Default)]
struct Table {
    last_number: u64,
    /// Position of the subscriber that is notified first. It advances each time, so that all get their turn.
    next_start: usize,
    /// The subscriptions, by topic and subscription number.
    by_topic: BTreeMap<(Topic, u64), Entry>,
    /// The wave of wake-ups for each topic that is a work list of agents.
    waves: BTreeMap<Topic, WorkListWakeups>,
    /// How many subscriptions each caller has.
    callers: BTreeMap<CallerKey, usize>,
}

impl Table {
    /// Tells the next `count` agents of a wave. Ends the wave if all know of the last change.
    fn tell_agents(&mut self, topic: Topic, count: usize) {
        let Some(wave) = self.waves.get_mut(&topic) else { return };
        let (last, now, mut told) = (wave.last_told, Instant::now(), 0);
        for numbers in [(topic, last + 1)..=(topic, u64::MAX), (topic, 0)..=(topic, last)] {
            for ((_, number), entry) in self.by_topic.range_mut(numbers) {
                if entry.known_change == wave.change {
                    continue;
                }
                if told == count {
                    return;
                }
                entry.subscriber.wake(entry.resources, now);
                (entry.known_change, wave.last_told) = (wave.change, *number);
                told += 1;
            }
        }
        wave.end();
    }
}

/// A caller's organization and identity id.
type CallerKey = (String, String);

struct Entry {
    subscriber: Arc<Subscriber>,
    /// The bits of the resources with this topic.
    resources: u64,
    /// The last [`WorkListWakeups::change`] that the client knows.
    known_change: u64,
}

#[derive(Default)]
struct Subscriber {
    /// Changes that come faster than the client reads are one update.
    pending: Mutex<PendingUpdate>,
    woken: Notify,
}

#[derive(Default)]
struct PendingUpdate {
    /// One bit for each resource that may have changed since the client was told.
    resources: u64,
    /// When to tell it. `None`: nothing has changed.
    due: Option<Instant>,
    has_ended: bool,
}

impl Subscriber {
    fn wake(&self, resources: u64, due: Instant) {
        let mut pending = self.pending();
        pending.resources |= resources;
        if pending.due.is_none_or(|earlier| due < earlier) {
            pending.due = Some(due);
            self.woken.notify_one();
        }
    }

    fn pending(&self) -> MutexGuard<'_, PendingUpdate> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriptions {
    /// Each resource has a URI and its topics. Fails if the caller has too many subscriptions.
    pub fn add(
        self: &Arc<Self>,
        caller: &Caller,
        resources: Vec<(String, BTreeSet<Topic>)>,
    ) -> Result<Subscription, Refusal> {
        self.add_with_lists(caller, resources, BTreeMap::new())
    }

    /// Adds a subscription in which some topics are work lists of agents.
    pub(crate) fn add_with_lists(
        self: &Arc<Self>,
        caller: &Caller,
        resources: Vec<(String, BTreeSet<Topic>)>,
        mut lists: BTreeMap<Topic, WorkList>,
    ) -> Result<Subscription, Refusal> {
        let caller = (caller.org.clone(), caller.id.clone());
        let (subscriber, mut topics) = (Arc::new(Subscriber::default()), BTreeMap::<Topic, u64>::new());
        for (bit, (_, own)) in resources.iter().enumerate().take(RESOURCES_MAX) {
            for topic in own {
                *topics.entry(*topic).or_default() |= 1 << bit;
            }
        }
        let mut table = self.table();
        let count = table.callers.entry(caller.clone()).or_default();
        if *count >= SUBSCRIPTIONS_MAX {
            let message = format!(
                "you have reached the limit of {SUBSCRIPTIONS_MAX} subscriptions on this node, which includes waiting calls \
                 and open pages; end one of them, or name up to {RESOURCES_MAX} resources in one subscription"
            );
            return Err(Refusal::new(Code::Retry, message));
        }
        *count += 1;
        table.last_number += 1;
        let number = table.last_number;
        for (topic, resources) in &topics {
            if let Some(list) = lists.remove(topic) {
                table.waves.entry(*topic).or_insert_with(|| WorkListWakeups::new(list));
            }
            let known_change = table.waves.get(topic).map_or(0, |wave| wave.change);
            let entry = Entry { subscriber: Arc::clone(&subscriber), resources: *resources, known_change };
            table.by_topic.insert((*topic, number), entry);
        }
        drop(table);
        self.added.notify_waiters();
        let uris = resources.into_iter().map(|(uri, _)| uri).take(RESOURCES_MAX).collect();
        Ok(Subscription {
            subscriptions: Arc::clone(self),
            subscriber,
            number,
            caller,
            topics: topics.into_keys().collect(),
            uris,
        })
    }

    /// Wakes the subscribers of these topics. `None` means that anything may have changed.
    pub fn notify(&self, topics: Option<&BTreeSet<Topic>>) {
        let (mut table, now) = (self.table(), Instant::now());
        let Some(topics) = topics else {
            return table.by_topic.values().for_each(|entry| entry.subscriber.wake(entry.resources, now));
        };
        for topic in topics {
            if let Some(wave) = table.waves.get_mut(topic) {
                (wave.change, wave.width) = (wave.change + 1, wave.width.max(1));
                table.tell_agents(*topic, 1);
                self.wave_started.notify_one();
                continue;
            }
            let entries = || table.by_topic.range((*topic, 0)..=(*topic, u64::MAX)).map(|(_, entry)| entry);
            let count = entries().count();
            for (position, entry) in entries().enumerate() {
                let turn = (position + table.next_start) % count;
                let wait = INTERVAL * u32::try_from(turn.saturating_sub(AT_ONCE - 1)).unwrap_or(u32::MAX);
                entry.subscriber.wake(entry.resources, now + wait);
            }
            table.next_start = table.next_start.wrapping_add(AT_ONCE);
        }
    }

    /// The waves that have not ended, each with its topic and last change.
    pub(crate) fn waves(&self) -> Vec<(Topic, u64, WorkList)> {
        let table = self.table();
        let running = table.waves.iter().filter(|(_, wave)| wave.width > 0);
        running.map(|(topic, wave)| (*topic, wave.change, wave.list.clone())).collect()
    }

    /// Waits until there is such a wave.
    pub(crate) async fn any_wave(&self) {
        while self.waves().is_empty() {
            self.wave_started.notified().await;
        }
    }

    /// Continues a wave. `ready`: the oldest steps of its list, as read after `change`.
    pub(crate) fn next_round(&self, topic: Topic, change: u64, ready: Option<&[WorkKey]>) {
        let mut table = self.table();
        let Some(wave) = table.waves.get_mut(&topic).filter(|wave| wave.width > 0) else { return };
        if ready.is_none_or(|steps| !steps.is_empty()) {
            wave.widen(ready);
            let width = wave.width;
            table.tell_agents(topic, width);
        } else if wave.change == change {
            wave.end();
        }
    }

    /// Ends the present subscriptions, so that their clients connect again.
    pub fn end_all(&self) {
        for Entry { subscriber, .. } in self.table().by_topic.values() {
            subscriber.pending().has_ended = true;
            subscriber.woken.notify_one();
        }
    }

    /// Ends all subscriptions, present and future ones.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.notify(None);
    }

    pub fn is_empty(&self) -> bool {
        self.table().callers.is_empty()
    }

    /// Waits until there are subscriptions.
    pub async fn any(&self) {
        loop {
            let mut added = std::pin::pin!(self.added.notified());
            // From now on, it is woken.
            added.as_mut().enable();
            if !self.is_empty() {
                return;
            }
            added.await;
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A client that waits for changes of some resources. Ends when it is dropped.
pub struct Subscription {
    subscriptions: Arc<Subscriptions>,
    subscriber: Arc<Subscriber>,
    number: u64,
    caller: CallerKey,
    topics: Vec<Topic>,
    uris: Vec<String>,
}

impl Subscription {
    pub fn uris(&self) -> &[String] {
        &self.uris
    }

    /// Waits until some resources may have changed, and returns their URIs. Changes before this call count, too. Returns
    /// `None` if this node learns about no more changes.
    pub async fn changed(&self) -> Option<Vec<&str>> {
        loop {
            if self.subscriptions.closed.load(Ordering::Acquire) {
                return None;
            }
            let due = {
                let mut pending = self.subscriber.pending();
                if pending.has_ended {
                    return None;
                }
                if pending.due.is_some_and(|due| due <= Instant::now()) {
                    let PendingUpdate { resources, .. } = std::mem::take(&mut *pending);
                    let uris = self.uris.iter().enumerate().filter(|(bit, _)| resources & (1 << bit) != 0);
                    return Some(uris.map(|(_, uri)| uri.as_str()).collect());
                }
                pending.due
            };
            let woken = self.subscriber.woken.notified();
            match due {
                Some(due) => drop(tokio::time::timeout(due - Instant::now(), woken).await),
                None => woken.await,
            }
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut table = self.subscriptions.table();
        for topic in &self.topics {
            table.by_topic.remove(&(*topic, self.number));
            if table.by_topic.range((*topic, 0)..=(*topic, u64::MAX)).next().is_none() {
                table.waves.remove(topic);
            }
        }
        if let Some(count) = table.callers.get_mut(&self.caller) {
            *count -= 1;
            if *count == 0 {
                table.callers.remove(&self.caller);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures_util::FutureExt as _;

    use super::*;
    use crate::api::tests::server::caller;

    fn resources(all: &[(&str, &[u64])]) -> Vec<(String, BTreeSet<Topic>)> {
        all.iter().map(|(uri, topics)| ((*uri).to_owned(), topics.iter().copied().map(Topic).collect())).collect()
    }

    #[test]
    fn changes_are_one_notice_to_each_listener_they_concern() {
        let listeners = Arc::new(Subscriptions::default());
        let first = listeners.add(&caller("fin"), resources(&[("work", &[1, 2]), ("run", &[3])])).unwrap();
        let second = listeners.add(&caller("fin"), resources(&[("work", &[1])])).unwrap();
        assert!(first.changed().now_or_never().is_none());
        for topics in [[1, 9], [2, 3]] {
            listeners.notify(Some(&topics.map(Topic).into()));
        }
        assert_eq!(first.changed().now_or_never(), Some(Some(vec!["work", "run"])));
        assert!(first.changed().now_or_never().is_none());
        assert_eq!(second.changed().now_or_never(), Some(Some(vec!["work"])));
        listeners.notify(None);
        assert_eq!(first.changed().now_or_never(), Some(Some(vec!["work", "run"])));
        listeners.close();
        assert_eq!(first.changed().now_or_never(), Some(None));
        drop((first, second));
        let table = listeners.table();
        assert!(table.by_topic.is_empty() && table.callers.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn many_listeners_get_a_notice_one_after_another() {
        let listeners = Arc::new(Subscriptions::default());
        let add = |n| listeners.add(&caller(&format!("agent-{n}")), resources(&[("work", &[1])])).unwrap();
        let all: Vec<_> = (0..50).map(add).collect();
        let told = || all.iter().filter(|one| one.changed().now_or_never().is_some()).count();
        listeners.notify(Some(&[Topic(1)].into()));
        assert_eq!(told(), AT_ONCE);
        tokio::time::advance(INTERVAL * 10).await;
        assert_eq!(told(), 10);
        // Those who still wait get one notice for both changes.
        listeners.notify(Some(&[Topic(1)].into()));
        tokio::time::advance(INTERVAL * 50).await;
        assert_eq!(told(), 50);
        assert_eq!(told(), 0);
    }

    #[test]
    fn a_caller_has_a_limited_number_of_subscriptions() {
        let listeners = Arc::new(Subscriptions::default());
        let add = |name| listeners.add(&caller(name), resources(&[("work", &[1])]));
        let mut own: Vec<_> = (0..SUBSCRIPTIONS_MAX).map(|_| add("fin").unwrap()).collect();
        assert!(add("fin").is_err() && add("olga").is_ok());
        own.pop();
        assert!(add("fin").is_ok());
    }
}
