use std::path::Path;

use crate::Error;
use crate::disks::Disks;
use crate::faketime::Faketime;
use crate::test_network::TestNetwork;

/// The networks, disks and clocks of the nodes, which faults can disturb. An error says why this machine lacks one.
pub struct Testbed {
    pub network: Result<TestNetwork, String>,
    /// Whether the network can delay and drop packets.
    pub delay_and_loss: Result<(), String>,
    pub disks: Result<Disks, String>,
    pub clocks: Result<Faketime, String>,
}

impl Testbed {
    /// Sets up everything that this machine permits.
    pub fn new(server: &Path, data: &Path, nodes: usize) -> Self {
        let network = TestNetwork::new(nodes).map_err(|e| e.to_string());
        let check = |network: &TestNetwork| network.check_delay_and_loss().map_err(|e| e.to_string());
        Self {
            delay_and_loss: network.as_ref().map_err(String::clone).and_then(check),
            network,
            disks: Disks::new(data, nodes).map_err(|e| e.to_string()),
            clocks: Faketime::find(server).map_err(|e| e.to_string()),
        }
    }

    /// Nodes have their own networks, and share the machine's disk and clock.
    pub fn with_network(nodes: usize) -> Result<Self, Error> {
        let network = TestNetwork::new(nodes)?;
        network.check_delay_and_loss()?;
        Ok(Self { network: Ok(network), delay_and_loss: Ok(()), ..Self::shared() })
    }

    /// Nodes share the machine's loopback network, disk and clock.
    pub fn shared() -> Self {
        let error = || "the nodes share this machine's".to_owned();
        Self { network: Err(error()), delay_and_loss: Err(error()), disks: Err(error()), clocks: Err(error()) }
    }
}
