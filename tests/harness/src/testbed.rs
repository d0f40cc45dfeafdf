use std::path::Path;

use crate::disks::Disks;
use crate::faketime::Faketime;
use crate::test_network::TestNetwork;

/// The networks, disks and clocks of the nodes, which faults can disturb. An error says why this machine lacks one.
pub struct Testbed {
    pub network: Result<TestNetwork, String>,
    pub disks: Result<Disks, String>,
    pub clocks: Result<Faketime, String>,
}

impl Testbed {
    /// Sets up everything that this machine permits.
    pub fn new(server: &Path, data: &Path, nodes: usize) -> Self {
        Self {
            network: TestNetwork::new(nodes).map_err(|e| e.to_string()),
            disks: Disks::new(data, nodes).map_err(|e| e.to_string()),
            clocks: Faketime::find(server).map_err(|e| e.to_string()),
        }
    }

    /// Nodes share the machine's loopback network, disk and clock.
    pub fn shared() -> Self {
        let error = || "the nodes share this machine's".to_owned();
        Self { network: Err(error()), disks: Err(error()), clocks: Err(error()) }
    }
}
