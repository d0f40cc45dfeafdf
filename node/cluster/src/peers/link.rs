//! The connection to one peer. It reconnects after every failure, and uses a [relay](super::relay) in the meantime.
//!
//! For example, a cable breaks at 0 s. At 1.5 s the pings have timed out, and the pending requests fail. At 1.7 s this node asks all its
//! other peers to relay, and takes the first that can. The cable is repaired at 60 s, and the next direct attempt succeeds. Requests stay on
//! the relay for another ten seconds, in case the link flaps. At any time, only one route has requests, so they stay in order.

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_env::backoff::Backoff;
use quorate_env::network::limits::{BACKOFF_MAX, BACKOFF_MIN, RELAY_DELAY, STABLE_AFTER};
use quorate_proto::Release;
use quorate_proto::peers::Setting;
use quorate_proto::released_texts::PeerFailure;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::client::first_success;
use super::exchange::{Hop, PeerStreams, Route};
use super::hello::{Build, LocalNode, build, release};
use super::session::SentRequests;
use super::skew::{Skew, SkewEstimator};
use super::{AddressBook, BrokenLink, PeerStats, lock};

pub(super) struct Link {
    pub(super) local: Arc<LocalNode>,
    pub(super) peer: u64,
    /// The links to the possible relays.
    address_book: Weak<AddressBook>,
    address: Mutex<String>,
    address_changed: Notify,
    /// The peer has connected to this node.
    peer_is_up: Notify,
    routes: Mutex<Routes>,
    direct_changed: Notify,
    pub(super) skew_estimator: Mutex<SkewEstimator>,
    pub(super) sent: Arc<SentRequests>,
    connects: AtomicU64,
}

struct Routes {
    direct: Option<Arc<Route>>,
    /// The route through a relay. While it exists, requests use it.
    relayed: Option<Arc<Route>>,
    /// Why the last direct connection, or the last attempt, has failed.
    failure: String,
}

impl Routes {
    fn in_use(&self) -> Result<Arc<Route>, String> {
        self.relayed.as_ref().or(self.direct.as_ref()).cloned().ok_or_else(|| self.failure.clone())
    }
}

impl Link {
    pub(super) fn new(local: Arc<LocalNode>, peer: u64, address: String, address_book: Weak<AddressBook>) -> Self {
        Self {
            local,
            peer,
            address_book,
            address: Mutex::new(address),
            address_changed: Notify::new(),
            peer_is_up: Notify::new(),
            routes: Mutex::new(Routes { direct: None, relayed: None, failure: "not connected yet".to_owned() }),
            direct_changed: Notify::new(),
            skew_estimator: Mutex::default(),
            sent: Arc::default(),
            connects: AtomicU64::new(0),
        }
    }

    fn address(&self) -> String {
        lock(&self.address).clone()
    }

    /// Reconnects if the address is new.
    pub(super) fn set_address(&self, address: &str) {
        let mut current = lock(&self.address);
        if *current != address {
            address.clone_into(&mut current);
            self.address_changed.notify_one();
        }
    }

    /// The peer has connected to this node and sent its address. Connects to it without further delay. Refuses a second
    /// process with the number of the peer.
    pub(super) fn on_hello(&self, address: &str) -> Result<(), String> {
        if let Ok(route) = self.route()
            && route.hello.address != address
        {
            let (peer, live) = (self.peer, &route.hello.address);
            return Err(format!(
                "node {peer} runs at {live}, so {address} has a copy of its data folder; stop the copy"
            ));
        }
        if !address.is_empty() {
            self.set_address(address);
        }
        // Also counts if an attempt to connect is running: the peer may refuse it because it has only just started.
        self.peer_is_up.notify_one();
        Ok(())
    }

    /// The route that requests take, or why there is none.
    pub(super) fn route(&self) -> Result<Arc<Route>, String> {
        lock(&self.routes).in_use()
    }

    /// Runs until it is dropped, or the peer says that this node was removed from the cluster.
    pub(super) async fn keep_connected(self: Arc<Self>) {
        tokio::select! {
            biased;
            () = self.keep_direct() => {}
            never = self.keep_relayed() => match never {},
        }
        self.end_relayed("the peer refuses this node");
    }

    async fn keep_direct(&self) {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            let start = Instant::now();
            tokio::select! {
                biased;
                reason = self.run_direct() => {
                    if PeerFailure::Removed.is_in(&reason) {
                        return;
                    }
                }
                () = self.address_changed.notified() => {
                    if self.has_direct() {
                        self.end_direct("the connection was closed");
                    }
                    backoff.reset();
                    continue;
                }
            }
            if start.elapsed() > BACKOFF_MAX {
                backoff.reset();
            }
            tokio::select! {
                biased;
                () = sleep(with_jitter(backoff.next_delay())) => {}
                () = self.address_changed.notified() => backoff.reset(),
                () = self.peer_is_up.notified() => backoff.reset(),
            }
        }
    }

    /// Connects to the peer, and exchanges messages until the connection fails. Returns the reason.
    async fn run_direct(&self) -> String {
        let mut exchange = match self.open_direct().await {
            Ok(exchange) => exchange,
            Err(reason) => {
                self.end_direct(&reason);
                return reason;
            }
        };
        self.connects.fetch_add(1, Ordering::Relaxed);
        lock(&self.routes).direct = Some(Arc::clone(&exchange.route));
        self.direct_changed.notify_one();
        tracing::info!(peer = self.peer, address = %self.address(), "connected to a peer");
        let reason = exchange.receive(self).await;
        self.end_direct(&reason);
        reason
    }

    /// Tries all IP addresses of the peer's name at once.
    async fn open_direct(&self) -> Result<PeerStreams, String> {
        let endpoints = self.local.connector.resolve(&self.address()).await?;
        let open = |endpoint| PeerStreams::open(self, Hop { node: self.peer, endpoint });
        first_success(endpoints.into_iter().map(open)).await
    }

    /// Logs the reason only if it is new, since each failed attempt to connect calls this.
    fn end_direct(&self, reason: &str) {
        let mut routes = lock(&self.routes);
        let ended = routes.direct.take();
        let is_new = ended.is_some() || routes.failure != reason;
        reason.clone_into(&mut routes.failure);
        drop(routes);
        if let Some(route) = ended {
            route.lanes.close(reason);
            self.direct_changed.notify_one();
        }
        if is_new {
            tracing::warn!(peer = self.peer, address = %self.address(), %reason, "not connected to a peer");
        }
    }

    fn has_direct(&self) -> bool {
        lock(&self.routes).direct.is_some()
    }

    /// Waits until there is a direct connection, or until there is none.
    async fn wait_for_direct(&self, is_open: bool) {
        while self.has_direct() != is_open {
            self.direct_changed.notified().await;
        }
    }

    async fn keep_relayed(&self) -> Infallible {
        loop {
            self.wait_for_direct(false).await;
            tokio::select! {
                biased;
                () = self.wait_until_direct_is_stable() => {}
                never = self.run_relays() => match never {},
            }
            self.end_relayed("the direct connection works again");
        }
    }

    async fn wait_until_direct_is_stable(&self) {
        loop {
            self.wait_for_direct(true).await;
            if timeout(STABLE_AFTER, self.wait_for_direct(false)).await.is_err() {
                return;
            }
        }
    }

    /// Opens relayed streams whenever there is no route.
    async fn run_relays(&self) -> Infallible {
        loop {
            let mut exchange = self.open_relayed().await;
            // A direct connection that was faster may already have requests.
            if self.has_direct() {
                continue;
            }
            self.connects.fetch_add(1, Ordering::Relaxed);
            lock(&self.routes).relayed = Some(Arc::clone(&exchange.route));
            let relay = exchange.route.first_hop.node;
            tracing::warn!(peer = self.peer, relay, "connected to a peer through a relay");
            self.end_relayed(&exchange.receive(self).await);
        }
    }

    /// Asks all relays in rounds, with growing pauses. A round does not wait for the earlier ones: a silent relay takes seconds to
    /// fail, and one that has refused may have a route by then.
    async fn open_relayed(&self) -> PeerStreams {
        let mut backoff = Backoff::new(RELAY_DELAY, BACKOFF_MAX);
        let mut rounds = FuturesUnordered::new();
        let mut pause = Box::pin(sleep(backoff.next_delay()));
        loop {
            tokio::select! {
                biased;
                Some(result) = rounds.next() => match result {
                    Ok(exchange) => return exchange,
                    Err::<_, String>(reason) => tracing::debug!(peer = self.peer, reason, "no node can relay to a peer"),
                },
                () = &mut pause => {
                    if self.has_direct() {
                        backoff.reset();
                    } else {
                        let attempts: Vec<_> = self.relays().into_iter().map(|relay| PeerStreams::open(self, relay)).collect();
                        rounds.push(first_success(attempts));
                    }
                    pause.set(sleep(backoff.next_delay()));
                }
            }
        }
    }

    /// The other peers whose direct connection is in use. That leaves out a link that flaps.
    fn relays(&self) -> Vec<Hop> {
        let Some(address_book) = self.address_book.upgrade() else { return Vec::new() };
        let direct_hop = |link: &Self| Some(link.route().ok()?.first_hop.clone()).filter(|hop| hop.node == link.peer);
        lock(&address_book).values().filter_map(|running| direct_hop(&running.link)).collect()
    }

    fn end_relayed(&self, reason: &str) {
        let Some(route) = lock(&self.routes).relayed.take() else { return };
        route.lanes.close(reason);
        tracing::info!(peer = self.peer, relay = route.first_hop.node, reason, "stopped using a relay");
    }

    /// The peer's release while it is connected.
    pub(super) fn release(&self) -> Option<Release> {
        Some(release(&self.route().ok()?.hello))
    }

    /// The peer's build while it is connected.
    pub(super) fn build(&self) -> Option<Build> {
        build(&self.route().ok()?.hello)
    }

    /// The names of the settings in which the peer differs from this node, while it is connected.
    pub(super) fn other_settings(&self) -> Vec<String> {
        let Ok(route) = self.route() else { return Vec::new() };
        let differs = |own: &&Setting| route.hello.settings.iter().any(|other| other.name == own.name && other != *own);
        self.local.settings.iter().filter(differs).map(|own| own.name.clone()).collect()
    }

    pub(super) fn skew(&self) -> Option<Skew> {
        lock(&self.skew_estimator).estimate(Instant::now())
    }

    pub(super) fn stats(&self) -> PeerStats {
        let routes = lock(&self.routes);
        let route = routes.in_use();
        let broken_link = routes
            .relayed
            .as_ref()
            .map(|route| BrokenLink { relay: route.first_hop.node, why: routes.failure.clone() });
        drop(routes);
        let (pending_requests, queued_bytes) = route.as_ref().map_or((0, 0), |route| route.lanes.load());
        PeerStats {
            peer: self.peer,
            address: self.address(),
            disconnected: route.err(),
            broken_link,
            connects: self.connects.load(Ordering::Relaxed),
            pending_requests,
            queued_bytes,
            sent_bytes: self.sent.bytes.load(Ordering::Relaxed),
            sent_messages: self.sent.messages.load(Ordering::Relaxed),
        }
    }
}

/// Returns between half and all of the delay, so that nodes that lost the same peer do not reconnect at the same time.
fn with_jitter(delay: Duration) -> Duration {
    let mut random = [0];
    // If this fails, half of the delay is fine.
    let _ = quorate_env::random::fill(&mut random);
    delay / 2 + delay / 512 * u32::from(random[0])
}
