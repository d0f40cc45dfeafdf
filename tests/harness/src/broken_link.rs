//! The ways in which the link between two nodes can break, while both still reach the others.

use std::fmt;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::Error;
use crate::test_network::TestNetwork;

/// A flapping link is down for this long, and then up for as long. Pings time out earlier.
const FLAP: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breakage {
    BothWays,
    OneWay,
    Flaps,
    DropsLargePackets,
}

#[derive(Clone, Copy, Debug)]
pub struct BrokenLink {
    from: usize,
    to: usize,
    pub breakage: Breakage,
}

impl fmt::Display for BrokenLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{} {:?}", self.from, self.to, self.breakage)
    }
}

impl BrokenLink {
    /// Each link is cut in each direction and in both. It also flaps, and drops large packets.
    pub fn all(nodes: usize) -> Vec<Self> {
        let pairs = (0..nodes).flat_map(|to| (0..to).map(move |from| (from, to)));
        let ways = |(from, to)| {
            let breakages = [Breakage::BothWays, Breakage::OneWay, Breakage::Flaps, Breakage::DropsLargePackets];
            let back = Self { from: to, to: from, breakage: Breakage::OneWay };
            breakages.map(|breakage| Self { from, to, breakage }).into_iter().chain([back])
        };
        pairs.flat_map(ways).collect()
    }

    /// Breaks the link for this time, and repairs it.
    pub async fn last_for(self, network: &TestNetwork, duration: Duration) -> Result<(), Error> {
        let (Self { from, to, breakage }, start) = (self, Instant::now());
        match breakage {
            Breakage::BothWays => network.block(from, to).and(network.block(to, from))?,
            Breakage::OneWay => network.block(from, to)?,
            Breakage::DropsLargePackets => network.drop_large_packets(from, to)?,
            Breakage::Flaps => {
                while start.elapsed() < duration {
                    network.block(from, to)?;
                    sleep(FLAP).await;
                    network.unblock(from, to)?;
                    sleep(FLAP).await;
                }
            }
        }
        sleep(duration.saturating_sub(start.elapsed())).await;
        network.unblock(from, to).and(network.unblock(to, from))?;
        network.repair(to)
    }
}
