//! One network namespace for each node, joined by a bridge. Needs Linux, root and `ip`.
//!
//! To block one direction between two nodes, the sender gets a wrong hardware address for the receiver. Its packets are
//! lost silently, as on a broken cable, while packets in the other direction still arrive.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rand::RngExt;

use crate::delay::{Delay, Plug};
use crate::{Error, command};

/// No network interface has this address.
const UNUSED_MAC: &str = "02:00:00:00:00:00";
const CLOSED_PORT: u16 = 9;
const SMALL_PACKET_BYTES: u32 = 1000;

/// The network is removed on drop.
pub struct TestNetwork {
    bridge: String,
    /// The first three numbers of all addresses.
    subnet: String,
    nodes: usize,
    delays: Mutex<BTreeMap<usize, Delay>>,
}

impl TestNetwork {
    pub fn new(nodes: usize) -> Result<Self, Error> {
        // 198.18.0.0/15 is reserved for benchmarks.
        let subnet = format!("198.18.{}", rand::rng().random_range(1..255));
        let network = Self { bridge: format!("qf{}", std::process::id()), subnet, nodes, delays: Mutex::default() };
        network.create().map_err(|e| format!("cannot create network namespaces: {e}"))?;
        Ok(network)
    }

    fn create(&self) -> Result<(), Error> {
        ip(&["link", "add", &self.bridge, "type", "bridge"])?;
        ip(&["addr", "add", &format!("{}.254/24", self.subnet), "dev", &self.bridge])?;
        ip(&["link", "set", &self.bridge, "up"])?;
        for node in 0..self.nodes {
            let (namespace, port) = (self.namespace(node), self.bridge_port(node));
            ip(&["netns", "add", &namespace])?;
            ip(&["link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace])?;
            ip(&["link", "set", &port, "master", &self.bridge, "up"])?;
            ip(&["-n", &namespace, "link", "set", "eth0", "address", &mac(node)])?;
            ip(&["-n", &namespace, "addr", "add", &format!("{}/24", self.address(node)), "dev", "eth0"])?;
            ip(&["-n", &namespace, "link", "set", "lo", "up"])?;
            ip(&["-n", &namespace, "link", "set", "eth0", "up"])?;
        }
        for from in 0..self.nodes {
            for to in (0..self.nodes).filter(|to| *to != from) {
                self.unblock(from, to)?;
            }
        }
        Ok(())
    }

    pub fn address(&self, node: usize) -> String {
        format!("{}.{}", self.subnet, node + 1)
    }

    /// A wrapper command that starts a process in a node's namespace.
    pub fn exec_wrapper(&self, node: usize) -> [String; 4] {
        ["ip".to_owned(), "netns".to_owned(), "exec".to_owned(), self.namespace(node)]
    }

    /// Drops all packets from one node to another.
    pub fn block(&self, from: usize, to: usize) -> Result<(), Error> {
        self.set_neighbour(from, to, UNUSED_MAC)
    }

    pub fn unblock(&self, from: usize, to: usize) -> Result<(), Error> {
        self.set_neighbour(from, to, &mac(to))
    }

    fn set_neighbour(&self, from: usize, to: usize, mac: &str) -> Result<(), Error> {
        let (namespace, to) = (self.namespace(from), self.address(to));
        ip(&["-n", &namespace, "neigh", "replace", &to, "lladdr", mac, "nud", "permanent", "dev", "eth0"])
    }

    /// Cuts a node off from its peers and from clients.
    pub fn disconnect(&self, node: usize) -> Result<(), Error> {
        ip(&["link", "set", &self.bridge_port(node), "nomaster"])
    }

    pub fn reconnect(&self, node: usize) -> Result<(), Error> {
        let bridge = self.delays().get(&node).map_or_else(|| self.bridge.clone(), Delay::bridge);
        ip(&["link", "set", &self.bridge_port(node), "master", &bridge])
    }

    /// Delays all packets from and to a node. So a round trip between two nodes takes twice the sum of their delays.
    pub fn delay(&self, node: usize, ms: u32, jitter_ms: u32) -> Result<(), Error> {
        let plug = Plug { namespace: self.namespace(node), port: self.bridge_port(node), bridge: self.bridge.clone() };
        let delay = Delay::start(plug, ms, jitter_ms)?;
        self.delays().insert(node, delay);
        let (measured, expected) = (self.round_trip(node), Duration::from_millis(2 * u64::from(ms - jitter_ms)));
        if measured < expected * 3 / 4 {
            return Err(format!(
                "a round trip to node {node} takes {measured:?}, although it should take {expected:?}"
            )
            .into());
        }
        Ok(())
    }

    /// The fastest of a few round trips from a client to the node.
    pub fn round_trip(&self, node: usize) -> Duration {
        let refusal = |_| {
            let start = Instant::now();
            drop(TcpStream::connect((self.address(node), CLOSED_PORT)));
            start.elapsed()
        };
        (0..3).map(refusal).min().unwrap_or_default()
    }

    /// Drops this share of the packets that a node gets from other nodes.
    pub fn lose_packets(&self, node: usize, percent: u32) -> Result<(), Error> {
        self.drop_received(node, &format!("ip saddr != {}.254 iif eth0 numgen random mod 100 < {percent}", self.subnet))
    }

    /// Lets a node's new connections use CUBIC, the usual default of Linux. Loss slows it down much more than BBR.
    pub fn use_cubic(&self, node: usize) -> Result<(), Error> {
        let (namespace, subnet) = (self.namespace(node), format!("{}.0/24", self.subnet));
        ip(&["-n", &namespace, "route", "replace", &subnet, "dev", "eth0", "congctl", "cubic"])
    }

    /// Like a link with a wrong MTU.
    pub fn drop_large_packets(&self, from: usize, to: usize) -> Result<(), Error> {
        self.drop_received(to, &format!("ip saddr {} meta length > {SMALL_PACKET_BYTES}", self.address(from)))
    }

    fn drop_received(&self, node: usize, condition: &str) -> Result<(), Error> {
        let chain = "add table ip faults; add chain ip faults input { type filter hook input priority 0; }";
        self.nft(node, &format!("{chain}; add rule ip faults input {condition} drop"))
    }

    /// Ends the delay and all loss of a node.
    pub fn repair(&self, node: usize) -> Result<(), Error> {
        self.delays().remove(&node);
        self.nft(node, "flush ruleset")
    }

    fn nft(&self, node: usize, commands: &str) -> Result<(), Error> {
        ip(&["netns", "exec", &self.namespace(node), "nft", commands])
    }

    /// Tries the programs for delay and loss. Call it before the nodes start.
    pub fn check_delay_and_loss(&self) -> Result<(), Error> {
        self.delay(0, 5, 0)?;
        self.lose_packets(0, 1)?;
        self.repair(0)
    }

    fn delays(&self) -> MutexGuard<'_, BTreeMap<usize, Delay>> {
        self.delays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn namespace(&self, node: usize) -> String {
        format!("{}n{node}", self.bridge)
    }

    fn bridge_port(&self, node: usize) -> String {
        format!("{}p{node}", self.bridge)
    }
}

impl Drop for TestNetwork {
    fn drop(&mut self) {
        self.delays().clear();
        // Parts are missing if `create` failed.
        for node in 0..self.nodes {
            let _ = ip(&["link", "del", &self.bridge_port(node)]);
            let _ = ip(&["netns", "del", &self.namespace(node)]);
        }
        let _ = ip(&["link", "del", &self.bridge]);
    }
}

fn mac(node: usize) -> String {
    format!("02:00:00:00:01:{:02x}", node + 1)
}

fn ip(arguments: &[&str]) -> Result<(), Error> {
    command::run("ip", arguments).map(drop)
}
