//! One network namespace for each node, joined by a bridge. Needs Linux, root and `ip`.
//!
//! To block one direction between two nodes, the sender gets a wrong hardware address for the receiver. Its packets are
//! lost silently, as on a broken cable, while packets in the other direction still arrive.

use rand::RngExt;

use crate::{Error, command};

/// No network interface has this address.
const UNUSED_MAC: &str = "02:00:00:00:00:00";

/// The network is removed on drop.
pub struct TestNetwork {
    bridge: String,
    /// The first three numbers of all addresses.
    subnet: String,
    nodes: usize,
}

impl TestNetwork {
    pub fn new(nodes: usize) -> Result<Self, Error> {
        // 198.18.0.0/15 is reserved for benchmarks.
        let subnet = format!("198.18.{}", rand::rng().random_range(1..255));
        let network = Self { bridge: format!("qf{}", std::process::id()), subnet, nodes };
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
        ip(&["link", "set", &self.bridge_port(node), "master", &self.bridge])
    }

    /// Whether this kernel can delay and drop packets.
    pub fn has_netem(&self) -> bool {
        self.add_netem(0).is_ok() && self.restore_speed(0).is_ok()
    }

    fn add_netem(&self, node: usize) -> Result<(), Error> {
        self.add_qdisc(node, &["netem", "delay", "50ms", "30ms", "loss", "3%"])
    }

    /// Delays and drops packets that a node sends. Without `netem` in the kernel, limits the bandwidth instead, which
    /// also delays packets and drops some. Returns a description of the method.
    pub fn slow_down(&self, node: usize) -> Result<&'static str, Error> {
        if self.add_netem(node).is_ok() {
            return Ok("50 ms delay and 3 % loss");
        }
        self.add_qdisc(node, &["tbf", "rate", "2mbit", "burst", "8kb", "latency", "200ms"])?;
        Ok("bandwidth limited to 2 Mbit/s")
    }

    pub fn restore_speed(&self, node: usize) -> Result<(), Error> {
        command::run("tc", &["-n", &self.namespace(node), "qdisc", "del", "dev", "eth0", "root"]).map(drop)
    }

    fn add_qdisc(&self, node: usize, qdisc: &[&str]) -> Result<(), Error> {
        let namespace = self.namespace(node);
        let command = ["-n", &namespace, "qdisc", "add", "dev", "eth0", "root"];
        command::run("tc", &[&command, qdisc].concat()).map(drop)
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
