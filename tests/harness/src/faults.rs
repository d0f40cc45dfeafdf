//! Faults of a cluster. Each affects one node at a time, so that a majority stays available.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand::RngExt;

use crate::Error;
use crate::broken_link::BrokenLink;
use crate::cluster::Cluster;
use crate::quorate_cluster::QuorateCluster;
use crate::server_process::Signal;
use crate::testbed::Testbed;

/// The largest clock offset. Clients' tokens are still valid with it.
const CLOCK_OFFSET_S_MAX: i32 = 20;
/// How long a node may take to recover by itself once its disk has free space again.
const DISK_RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL and restart.
    Kill,
    /// The same for the node that leads the most Raft groups.
    KillLeader,
    /// SIGSTOP and SIGCONT.
    Pause,
    /// SIGTERM and restart of each node in turn.
    Rolling,
    /// A node is cut off from its peers, but clients still reach it.
    Cut,
    /// The same in one direction only.
    OneWay,
    /// A node is cut off from its peers and from clients.
    Unplug,
    /// The link between two nodes breaks, while both reach the others.
    Link,
    /// The packets of a node are delayed or lost.
    Slow,
    FullDisk,
    /// A node runs with a wrong wall clock.
    Skew,
}

impl Fault {
    pub const ALL: [Self; 11] = [
        Self::Kill,
        Self::KillLeader,
        Self::Pause,
        Self::Rolling,
        Self::Cut,
        Self::OneWay,
        Self::Unplug,
        Self::Link,
        Self::Slow,
        Self::FullDisk,
        Self::Skew,
    ];

    /// The name in the JSON line and in `--only`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::KillLeader => "kill_leader",
            Self::Pause => "pause",
            Self::Rolling => "rolling",
            Self::Cut => "cut",
            Self::OneWay => "one_way",
            Self::Unplug => "unplug",
            Self::Link => "link",
            Self::Slow => "slow",
            Self::FullDisk => "full_disk",
            Self::Skew => "skew",
        }
    }

    /// Why the testbed does not support this fault.
    fn missing(self, testbed: &Testbed) -> Option<&String> {
        match self {
            Self::Kill | Self::KillLeader | Self::Pause | Self::Rolling => None,
            Self::Cut | Self::OneWay | Self::Unplug => testbed.network.as_ref().err(),
            Self::Link | Self::Slow => testbed.delay_and_loss.as_ref().err(),
            Self::FullDisk => testbed.disks.as_ref().err(),
            Self::Skew => testbed.clocks.as_ref().err(),
        }
    }

    /// Causes the fault and ends it again. Returns a description. The cluster may still need time to recover.
    pub async fn inject(self, cluster: &mut QuorateCluster) -> Result<String, Error> {
        let node = if self == Self::KillLeader { cluster.busiest_leader().await? } else { random(cluster.size()) };
        match self {
            Self::Kill | Self::KillLeader => {
                cluster.process(node).kill().await?;
                sleep_ms(0, 2000).await;
                cluster.process(node).start()?;
            }
            Self::Pause => {
                cluster.process(node).signal(Signal::STOP)?;
                sleep_ms(1000, 4000).await;
                cluster.process(node).signal(Signal::CONT)?;
            }
            Self::Rolling => {
                for node in 0..cluster.size() {
                    cluster.process(node).terminate().await.map_err(|e| format!("node {node}: {e}"))?;
                    cluster.process(node).start()?;
                    cluster.wait_until_ready().await?;
                }
                return Ok("all nodes".to_owned());
            }
            Self::Cut | Self::OneWay => return self.block_peers(cluster, node).await,
            Self::Unplug => {
                let network = available(&cluster.testbed.network)?;
                network.disconnect(node)?;
                sleep_ms(2000, 5000).await;
                network.reconnect(node)?;
            }
            Self::Link => {
                let links = BrokenLink::all(cluster.size());
                let link = links[random(links.len())];
                link.last_for(available(&cluster.testbed.network)?, Duration::from_secs(6)).await?;
                return Ok(link.to_string());
            }
            Self::Slow => {
                let network = available(&cluster.testbed.network)?;
                network.delay(node, 25, 15)?;
                network.lose_packets(node, 3)?;
                sleep_ms(2000, 5000).await;
                network.repair(node)?;
            }
            Self::FullDisk => return fill_disk(cluster, node).await,
            Self::Skew => return shift_clock(cluster, node).await,
        }
        Ok(format!("node {node}"))
    }

    async fn block_peers(self, cluster: &QuorateCluster, node: usize) -> Result<String, Error> {
        let network = available(&cluster.testbed.network)?;
        let peers = (0..cluster.size()).filter(|peer| *peer != node);
        let (outgoing, incoming): (Vec<_>, Vec<_>) = peers.map(|peer| ((node, peer), (peer, node))).unzip();
        let mut links = match (self, random(2)) {
            (Self::Cut, _) => [outgoing, incoming].concat(),
            (_, 0) => outgoing,
            (_, _) => incoming,
        };
        if self == Self::OneWay && random(3) == 0 {
            links.truncate(1);
        }
        for (from, to) in &links {
            network.block(*from, *to)?;
        }
        sleep_ms(2000, 5000).await;
        for (from, to) in &links {
            network.unblock(*from, *to)?;
        }
        let links: Vec<_> = links.iter().map(|(from, to)| format!("{from}->{to}")).collect();
        Ok(format!("node {node}, links {}", links.join(" ")))
    }
}

/// The faults that the testbed does not support, each with the reason.
pub fn unavailable(testbed: &Testbed) -> BTreeMap<&'static str, String> {
    let missing = |fault: Fault| Some((fault.name(), fault.missing(testbed)?.clone()));
    Fault::ALL.into_iter().filter_map(missing).collect()
}

async fn fill_disk(cluster: &mut QuorateCluster, node: usize) -> Result<String, Error> {
    available(&cluster.testbed.disks)?.fill(node)?;
    sleep_ms(1000, 3000).await;
    // A running node can still write to the space that its log has preallocated. A starting node needs more.
    if random(2) == 0 {
        cluster.process(node).kill().await?;
        cluster.process(node).start()?;
    }
    sleep_ms(1000, 3000).await;
    available(&cluster.testbed.disks)?.free(node)?;
    // The node may exit when its disk fails. Then a service manager would start it again.
    match cluster.wait_for_node(node, Instant::now() + DISK_RECOVERY_TIMEOUT).await {
        Ok(()) => Ok(format!("node {node}")),
        Err(why) => {
            cluster.process(node).kill().await?;
            cluster.process(node).start()?;
            Ok(format!("node {node}, restarted ({why})"))
        }
    }
}

async fn shift_clock(cluster: &mut QuorateCluster, node: usize) -> Result<String, Error> {
    let offset_s = rand::rng().random_range(1..=CLOCK_OFFSET_S_MAX) * if random(2) == 0 { 1 } else { -1 };
    let wrapper = available(&cluster.testbed.clocks)?.wrapper(offset_s);
    cluster.process(node).kill().await?;
    cluster.process(node).start_with(&wrapper)?;
    // The node may refuse to become ready with a wrong clock.
    sleep_ms(4000, 8000).await;
    let pid = cluster.process(node).pid();
    cluster.process(node).kill().await?;
    if let Some(pid) = pid {
        available(&cluster.testbed.clocks)?.remove_shared_memory(pid);
    }
    cluster.process(node).start()?;
    Ok(format!("node {node}, clock off by {offset_s} s"))
}

pub fn available<T>(part: &Result<T, String>) -> Result<&T, Error> {
    part.as_ref().map_err(|why| why.clone().into())
}

fn random(count: usize) -> usize {
    rand::rng().random_range(0..count)
}

async fn sleep_ms(min: u64, max: u64) {
    let ms = rand::rng().random_range(min..=max);
    tokio::time::sleep(Duration::from_millis(ms)).await;
}
