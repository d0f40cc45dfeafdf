//! The open connections of a listener, by client address.
//!
//! An address can have as many connections as are still free. So one address can use half of them, two can use a third
//! each, and there is always room for another client. A proxy that forwards all clients from one address can use half.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus_client::metrics::counter::Counter;
use quorate_env::limit_metrics::LimitGauge;
use tokio::sync::Notify;

pub struct Connections {
    max: usize,
    evictions: Counter,
    start: Instant,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    open: usize,
    last_number: u64,
    by_client: HashMap<IpAddr, Queue>,
}

/// The connections of a client by [`Activity::key`]. Requests do not update the order, so they need no lock. [`longest_idle`] does.
type Queue = BTreeMap<(u64, u64), Arc<Activity>>;

/// What a connection does. It is idle if no request is being processed, and the client takes no data of a response.
pub struct Activity {
    start: Instant,
    running: AtomicUsize,
    /// Time of the last activity, in milliseconds since `start`.
    last_ms: AtomicU64,
    /// The value of `last_ms` when the connection got its place in the [`Queue`].
    queued_ms: AtomicU64,
    number: u64,
    evicted: Notify,
}

/// Removes the connection from the table when it is dropped.
pub struct Connection {
    pub activity: Arc<Activity>,
    connections: Arc<Connections>,
    client: IpAddr,
}

impl Connections {
    /// `evictions` counts the connections that are closed or refused because their client has too many.
    pub fn new(max: usize, evictions: Counter) -> Arc<Self> {
        Arc::new(Self { max, evictions, start: Instant::now(), table: Mutex::default() })
    }

    /// Adds a connection. If the client has too many, the one that has been idle longest is closed. Returns `None` if none
    /// is idle.
    pub fn open(self: &Arc<Self>, address: IpAddr) -> Option<Connection> {
        let client = client(address);
        let mut table = self.table();
        let own = table.by_client.get(&client).map_or(0, Queue::len);
        if own >= self.max.saturating_sub(table.open) {
            // A new client can only get here if all connections are in use. Then any of them may be closed.
            self.evictions.inc();
            table.evict((own > 0).then_some(client))?;
        }
        table.last_number += 1;
        let activity = Arc::new(Activity {
            start: self.start,
            running: AtomicUsize::new(0),
            last_ms: AtomicU64::new(0),
            queued_ms: AtomicU64::new(0),
            number: table.last_number,
            evicted: Notify::new(),
        });
        activity.touch();
        table.open += 1;
        enqueue(table.by_client.entry(client).or_default(), Arc::clone(&activity));
        drop(table);
        Some(Connection { activity, connections: Arc::clone(self), client })
    }

    /// Returns a reader of the metric for open connections.
    pub fn usage(self: &Arc<Self>, limit: &'static str) -> impl Fn() -> Vec<LimitGauge> + Send + Sync + use<> {
        let connections = Arc::clone(self);
        move || vec![LimitGauge { limit, used: connections.table().open as u64, max: connections.max as u64 }]
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// Closes the connection that has been idle longest, of one client or of all.
    fn evict(&mut self, client: Option<IpAddr>) -> Option<()> {
        let (client, activity) = if let Some(client) = client {
            (client, longest_idle(self.by_client.get_mut(&client)?)?)
        } else {
            let idle = self.by_client.iter_mut().filter_map(|(client, queue)| Some((*client, longest_idle(queue)?)));
            idle.min_by_key(|(_, activity)| activity.key())?
        };
        activity.evicted.notify_one();
        self.remove(client, &activity);
        Some(())
    }

    /// Removes a connection from the table. Has no effect if the connection was evicted.
    fn remove(&mut self, client: IpAddr, activity: &Activity) {
        let Some(all) = self.by_client.get_mut(&client) else { return };
        if all.remove(&activity.key()).is_some() {
            self.open -= 1;
        }
        if all.is_empty() {
            self.by_client.remove(&client);
        }
    }
}

fn enqueue(queue: &mut Queue, activity: Arc<Activity>) {
    activity.queued_ms.store(activity.last_ms.load(Ordering::Relaxed), Ordering::Relaxed);
    queue.insert(activity.key(), activity);
}

/// Searches from the front, and moves connections back that were active after they got their place.
fn longest_idle(queue: &mut Queue) -> Option<Arc<Activity>> {
    let mut from = (0, 0);
    loop {
        let (key, activity) =
            queue.range(from..).find(|(_, activity)| activity.running.load(Ordering::Relaxed) == 0)?;
        if activity.last_ms.load(Ordering::Relaxed) <= activity.queued_ms.load(Ordering::Relaxed) {
            return Some(Arc::clone(activity));
        }
        from = *key;
        let active = queue.remove(&from)?;
        enqueue(queue, active);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.connections.table().remove(self.client, &self.activity);
    }
}

impl Activity {
    fn key(&self) -> (u64, u64) {
        (self.queued_ms.load(Ordering::Relaxed), self.number)
    }

    pub fn touch(&self) {
        let elapsed = u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last_ms.store(elapsed, Ordering::Relaxed);
    }

    /// The connection is not idle until the returned value is dropped.
    pub fn request(self: &Arc<Self>) -> RunningRequest {
        self.running.fetch_add(1, Ordering::Relaxed);
        RunningRequest(Arc::clone(self))
    }

    /// Waits until the connection was closed in favour of another one.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
    }

    /// Waits until the connection has been idle for this time.
    pub async fn idle(&self, timeout: Duration) {
        loop {
            let last = Duration::from_millis(self.last_ms.load(Ordering::Relaxed));
            let idle = self.start.elapsed().saturating_sub(last);
            let is_running = self.running.load(Ordering::Relaxed) > 0;
            if !is_running && idle >= timeout {
                return;
            }
            tokio::time::sleep(if is_running { timeout } else { timeout.saturating_sub(idle) }).await;
        }
    }
}

pub struct RunningRequest(Arc<Activity>);

impl Drop for RunningRequest {
    fn drop(&mut self) {
        self.0.touch();
        self.0.running.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A client with IPv6 usually has a network of 64 bits, and can use any address of it.
fn client(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures_util::FutureExt as _;

    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn is_evicted(connection: &Connection) -> bool {
        connection.activity.evicted().now_or_never().is_some()
    }

    #[test]
    fn an_address_can_have_as_many_connections_as_are_free() {
        let connections = Connections::new(9, Counter::default());
        let open = |client: &str| connections.open(address(client)).unwrap();
        let first: Vec<_> = (0..8).map(|_| open("10.0.0.1")).collect();
        let second: Vec<_> = (0..8).map(|_| open("10.0.0.2")).collect();
        let third = open("10.0.0.3");
        let count = |all: &[Connection]| all.iter().filter(|connection| !is_evicted(connection)).count();
        assert_eq!((count(&first), count(&second), is_evicted(&third)), (5, 2, false));
        drop((first, second, third));
        let table = connections.table();
        assert_eq!((table.open, table.by_client.len()), (0, 0));
    }

    #[test]
    fn connections_are_closed_in_the_order_of_their_last_activity() {
        let connections = Connections::new(8, Counter::default());
        let open_active_at = |minute: u64| {
            let connection = connections.open(address("10.0.0.1")).unwrap();
            connection.activity.last_ms.store(minute * 60_000, Ordering::Relaxed);
            connection
        };
        let old = [30, 10, 40, 20].map(open_active_at);
        let new = [1, 3, 0, 2].map(|expected| {
            let connection = open_active_at(50);
            assert_eq!(old.iter().position(is_evicted), Some(expected));
            connection
        });
        drop((old, new));
        assert_eq!(connections.table().open, 0);
    }

    #[test]
    fn the_connection_that_was_idle_longest_is_closed_and_running_requests_are_not() {
        let connections = Connections::new(4, Counter::default());
        let open = || connections.open(address("10.0.0.1"));
        let (busy, idle) = (open().unwrap(), open().unwrap());
        let request = busy.activity.request();
        let newer = open().unwrap();
        assert!(is_evicted(&idle) && !is_evicted(&busy));
        let other_request = newer.activity.request();
        assert!(open().is_none(), "none is idle");
        drop(request);
        assert!(open().is_some() && is_evicted(&busy));
        drop(other_request);
    }

    #[test]
    fn if_all_are_in_use_a_new_client_replaces_an_idle_connection() {
        let connections = Connections::new(2, Counter::default());
        let first = connections.open(address("10.0.0.1")).unwrap();
        let second = connections.open(address("10.0.0.2")).unwrap();
        let third = connections.open(address("10.0.0.3"));
        assert!(third.is_some() && is_evicted(&first) != is_evicted(&second));
    }

    #[test]
    fn an_ipv6_network_is_one_client() {
        assert_eq!(client(address("2001:db8::1")), client(address("2001:db8::ffff:0:0:1")));
        assert_ne!(client(address("2001:db8::1")), client(address("2001:db8:0:1::1")));
        assert_eq!(client(address("::ffff:10.0.0.1")), address("10.0.0.1"));
    }
}
