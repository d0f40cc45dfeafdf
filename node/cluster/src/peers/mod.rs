//! Connections between the nodes of a cluster: implements [`Transport`] over a [`quorate_env::network::Network`] (ADR 0013).
//!
//! A node keeps four streams to each peer in its address book (`link`, `exchange`), so that large messages do not delay urgent ones
//! (`lanes`). All Raft groups share them: requests are sent in batches, and the responses come back in any order (`session`). When a
//! stream breaks, the pending requests of all four fail at once. Only the caller knows whether it is safe to repeat one.
//!
//! In the other direction, the node accepts connections of its peers (`listener`) and processes their requests (`serve`). If two
//! nodes cannot connect to each other, a third one passes their streams on (`relay`).

mod client;
mod exchange;
mod hello;
mod lanes;
mod link;
mod listener;
mod node_info;
mod node_key;
mod relay;
mod secret;
mod send_queue;
mod serve;
mod session;
mod skew;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;
use quorate_env::network::{REFUSED, TlsSession};
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::peers::Hello;
use quorate_proto::released_texts::{PeerFailure, REMOVED};
use quorate_proto::{GroupId, Release};
use quorate_raft::raft::{Lane, PeerCallError, RaftGroups, ReplicaStats, Transport};
use tokio::sync::watch;

pub use client::Connector;
use exchange::Route;
pub use hello::{Build, LocalNode};
use link::Link;
pub use listener::{JoinHandler, PeerListener};
pub use node_info::{BootstrapStage, ClusterProposal, Identity, InstanceId, JoinError, NodeInfo};
pub use node_key::{NodeKey, PublicKey};
pub use secret::{ClusterSecret, ProofOf};
pub use serve::RequestHandler;
pub use skew::Skew;

pub struct Peers {
    local: Arc<LocalNode>,
    address_book: Arc<AddressBook>,
    /// Nodes that were removed from the cluster. Their connections are closed and refused.
    removed: watch::Sender<BTreeSet<u64>>,
}

/// The link to each peer, by its number.
type AddressBook = Mutex<BTreeMap<u64, RunningLink>>;

struct RunningLink {
    link: Arc<Link>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStats {
    pub peer: u64,
    pub address: String,
    /// Why the peer is not connected.
    pub disconnected: Option<String>,
    /// The broken direct link, set while the peer is connected through a relay.
    pub broken_link: Option<BrokenLink>,
    /// How often this node connected to the peer.
    pub connects: u64,
    /// Requests without a response yet.
    pub pending_requests: usize,
    /// Size of the requests that wait to be sent.
    pub queued_bytes: usize,
    /// Size of the requests that were sent.
    pub sent_bytes: u64,
    /// Number of batches in which they were sent.
    pub sent_messages: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenLink {
    /// The node to which this one sends its messages for the peer.
    pub relay: u64,
    /// Why the direct connection has failed.
    pub why: String,
}

impl Peers {
    pub fn new(local: LocalNode) -> Arc<Self> {
        Arc::new(Self { local: Arc::new(local), address_book: Arc::default(), removed: watch::Sender::default() })
    }

    pub fn cluster(&self) -> &str {
        &self.local.cluster
    }

    /// Checks the first message of a peer that has connected to this node. Connects to the peer's present address without further
    /// delay. Returns the peer's hello, or why it is refused. `session`: that of the connection, or `None` if the hello was relayed.
    fn on_hello(&self, hello: Option<Hello>, session: Option<&TlsSession>) -> Result<Hello, String> {
        // First, because a node that was away for long may expect other numbers at the present addresses.
        if let Some(hello) = &hello
            && hello.cluster == self.local.cluster
            && self.removed.borrow().contains(&hello.node)
        {
            return Err(format!("node {} {REMOVED}", hello.node));
        }
        let hello = match session {
            Some(session) => self.local.check_hello(hello, None, session)?,
            None => self.local.check_relayed_hello(hello, None)?,
        };
        if let Some(running) = lock(&self.address_book).get(&hello.node) {
            running.link.on_hello(&hello.address)?;
        }
        Ok(hello)
    }

    fn route(&self, peer: u64) -> Result<Arc<Route>, String> {
        lock(&self.address_book).get(&peer).ok_or("it is not in the address book")?.link.route()
    }

    /// How far this node's system clock is ahead of the majority's, in milliseconds. `groups`: this node's replicas, the
    /// catalog first. `None` if it was compared with too few voters of each group.
    pub fn clock_ahead_ms(&self, groups: &[ReplicaStats]) -> Option<i64> {
        let clocks = self.skews().into_iter().map(|(peer, skew)| (peer, skew.minimum_ahead_ms())).collect();
        skew::ahead_of_voters(self.local.number, &clocks, groups.iter().map(|group| &group.voters))
    }

    /// Whether the clocks of a majority of some group's voters are certainly within `skew_ms_max` of this node's. `None` if there are
    /// no other voters.
    pub fn clock_is_confirmed(&self, groups: &[ReplicaStats], skew_ms_max: u64) -> Option<bool> {
        skew::is_confirmed(self.local.number, &self.skews(), groups.iter().map(|group| &group.voters), skew_ms_max)
    }

    /// Whether the node is this one or in the address book.
    pub fn knows(&self, node: u64) -> bool {
        node == self.local.number || lock(&self.address_book).contains_key(&node)
    }

    /// Adds a node to the address book, or changes its address.
    pub fn put(&self, node: u64, address: &str) {
        if node == self.local.number {
            return;
        }
        let mut address_book = lock(&self.address_book);
        if let Some(running) = address_book.get(&node) {
            return running.link.set_address(address);
        }
        let link =
            Arc::new(Link::new(Arc::clone(&self.local), node, address.to_owned(), Arc::downgrade(&self.address_book)));
        let task = tokio::spawn(Arc::clone(&link).keep_connected());
        address_book.insert(node, RunningLink { link, _task: AbortOnDropHandle::new(task) });
    }

    /// Removes a node from the address book, and refuses it from now on.
    pub fn remove(&self, node: u64) {
        self.removed.send_if_modified(|removed| removed.insert(node));
        self.forget(node);
    }

    /// Removes a node from the address book. It can still connect to this one.
    pub fn forget(&self, node: u64) {
        lock(&self.address_book).remove(&node);
    }

    /// Accepts a node again after [`Self::remove`].
    pub fn accept(&self, node: u64) {
        self.removed.send_if_modified(|removed| removed.remove(&node));
    }

    /// The peers that this node reaches neither directly nor through a relay.
    pub fn disconnected(&self) -> Vec<u64> {
        let address_book = lock(&self.address_book);
        address_book.iter().filter(|(_, running)| running.link.route().is_err()).map(|(peer, _)| *peer).collect()
    }

    /// The peers whose processes have ended: nothing listens at their addresses.
    pub fn exited(&self) -> BTreeSet<u64> {
        let is_refused = |peer: &PeerStats| peer.disconnected.as_ref().is_some_and(|reason| reason.contains(REFUSED));
        self.stats().into_iter().filter(is_refused).map(|peer| peer.peer).collect()
    }

    /// Whether a peer refuses this node because it was removed from the cluster.
    pub fn is_refused(&self) -> bool {
        self.stats().into_iter().filter_map(|peer| peer.disconnected).any(|reason| PeerFailure::Removed.is_in(&reason))
    }

    /// The difference between the system clocks of each peer and this node, if known.
    pub fn skews(&self) -> BTreeMap<u64, Skew> {
        let clock = &self.local.clock;
        let ahead_of_uptime_ms = clock.system_now().0.saturating_sub(clock.uptime_ms());
        let compare = |skew: Skew| Skew { ahead_ms: skew.ahead_ms.saturating_sub(ahead_of_uptime_ms), ..skew };
        let address_book = lock(&self.address_book);
        address_book.iter().filter_map(|(peer, running)| Some((*peer, compare(running.link.skew()?)))).collect()
    }

    /// When other nodes stop accepting the certificate of this node, in seconds since 1970. `None` without TLS.
    pub fn certificate_expiry(&self) -> Option<u64> {
        self.local.connector.network.certificate_expiry()
    }

    /// Why other nodes would refuse a new connection with this node's certificate files.
    pub fn certificate_problem(&self) -> Option<String> {
        self.local.connector.network.certificate_problem()
    }

    /// The settings that must be equal on all nodes and are not, each with the connected peers that have another value.
    pub fn unequal_settings(&self) -> BTreeMap<String, Vec<u64>> {
        let mut unequal = BTreeMap::<_, Vec<_>>::new();
        for (peer, running) in lock(&self.address_book).iter() {
            for name in running.link.other_settings() {
                unequal.entry(name).or_default().push(*peer);
            }
        }
        unequal
    }

    /// The releases of this node and all connected peers.
    pub fn releases(&self) -> BTreeMap<u64, Release> {
        let address_book = lock(&self.address_book);
        let peers = address_book.iter().filter_map(|(peer, running)| Some((*peer, running.link.release()?)));
        peers.chain([(self.local.number, self.local.release)]).collect()
    }

    /// The builds of the connected peers that report one.
    pub fn builds(&self) -> BTreeMap<u64, Build> {
        lock(&self.address_book).iter().filter_map(|(peer, running)| Some((*peer, running.link.build()?))).collect()
    }

    /// Refuses nodes from now on that cannot prove their numbers with these keys.
    pub fn set_keys(&self, keys: &BTreeMap<u64, PublicKey>) {
        lock(&self.local.known_keys).clone_from(keys);
    }

    pub fn key(&self) -> PublicKey {
        self.local.key.public()
    }

    /// Refuses nodes from now on that do not support this feature level.
    pub fn set_feature_level(&self, level: u32) {
        self.local.feature_level.store(level, Ordering::Relaxed);
    }

    pub fn stats(&self) -> Vec<PeerStats> {
        lock(&self.address_book).values().map(|running| running.link.stats()).collect()
    }
}

/// Processes the requests of peers with this node's Raft groups.
pub fn raft_handler(groups: Arc<RaftGroups>) -> RequestHandler {
    Arc::new(move |group, request| Box::pin(groups.serve(group, &request)))
}

impl Transport for Peers {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        self.call_in(Lane::Calls, peer, group, request)
    }

    fn call_in(
        &self,
        lane: Lane,
        peer: u64,
        group: GroupId,
        request: Vec<u8>,
    ) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        match self.route(peer).and_then(|route| Arc::clone(&route.lanes).call(lane, group, request)) {
            Ok(response) => response,
            Err(why) => Box::pin(std::future::ready(Err(PeerCallError { peer, may_have_run: false, why }))),
        }
    }

    fn pending_log_bytes(&self, peer: u64) -> usize {
        self.route(peer).map_or(0, |route| route.lanes.log.pending_bytes())
    }
}

/// Ignores that another thread may have panicked. These values are consistent after each statement.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
