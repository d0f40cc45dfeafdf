//! Measures how long writes stop when the busiest leader is lost, as clients of the other nodes see it.

use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::task::JoinHandle;

use crate::Error;
use crate::client::{Client, Outcome};
use crate::cluster::Cluster;
use crate::history::longest_gap_ms;
use crate::server_process::Signal;
use crate::stats::median;
use crate::test_process::NAME;

/// Of the request ids of [`RunStarter`]. The history of a workload beside it lacks those.
pub(crate) const PROBE_PREFIX: &str = "failover-";
/// The load before the first kill.
const BASELINE: Duration = Duration::from_secs(5);
/// How long a killed node stays down. An etcd node keeps calls for its lost leader for 7 s.
pub const DOWN: Duration = Duration::from_secs(8);
/// How long the load goes on once all nodes are ready again.
const RECOVERY: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Why a write was not acknowledged.
#[derive(Clone, Debug)]
pub enum WriteError {
    /// The node accepts no writes. The client then tries the next node.
    NotAccepted(String),
    /// No answer: the write may have taken effect. The client then tries the next node.
    Connection(String),
    /// The node answered with an error. The client tries it again.
    Response(String),
}

pub trait Writer: Send + Sync + 'static {
    /// Writes once. A retry has the same `client` and `number`.
    fn write(&self, node: usize, client: usize, number: usize) -> impl Future<Output = Result<(), WriteError>> + Send;
}

/// Starts runs, with one MCP client for each client of the load.
pub struct RunStarter(pub Vec<Client>);

impl Writer for RunStarter {
    async fn write(&self, node: usize, client: usize, number: usize) -> Result<(), WriteError> {
        let request = format!("{PROBE_PREFIX}{}-{client}-{number}", std::process::id());
        // As many bytes as a put to etcd.
        let inputs = json!({"tag": format!("{request:-<256}")});
        let arguments = json!({"process": NAME, "inputs": inputs, "requestId": request});
        match self.0[client].pinned_to(node).call("start_run", &arguments).await {
            Outcome::Done(_) => Ok(()),
            Outcome::Refused(_, error) => Err(WriteError::Response(error.to_string())),
            Outcome::NotAccepted(why) => Err(WriteError::NotAccepted(why)),
            Outcome::Unknown(why) => Err(WriteError::Connection(why)),
        }
    }
}

/// How a node was lost.
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    /// With SIGKILL: running calls get no answer.
    Killed(usize),
    /// With SIGSTOP, and SIGKILL later. As with a lost machine, connections stay open and nothing answers.
    Frozen(usize),
    /// With SIGTERM: it finishes the calls that it has accepted.
    Stopped(usize),
}

impl Loss {
    pub fn node(self) -> usize {
        let (Self::Killed(node) | Self::Frozen(node) | Self::Stopped(node)) = self;
        node
    }
}

struct Attempt {
    node: usize,
    ended_at: Instant,
    took: Duration,
    /// `None` if the write was acknowledged.
    error: Option<WriteError>,
}

impl Attempt {
    /// Why the call failed. `None` if that is expected at a lost node: clients then go on to the next.
    fn failure(&self, loss: Option<Loss>) -> Option<String> {
        let loss = loss.filter(|loss| loss.node() == self.node);
        match (self.error.as_ref()?, loss) {
            (WriteError::NotAccepted(_), Some(_))
            | (WriteError::Connection(_), Some(Loss::Killed(_) | Loss::Frozen(_))) => None,
            (WriteError::NotAccepted(why) | WriteError::Connection(why) | WriteError::Response(why), _) => {
                Some(format!("node {}: {why}", self.node))
            }
        }
    }
}

#[derive(Default)]
struct Attempts(Mutex<Vec<Attempt>>);

impl Attempts {
    fn lock(&self) -> MutexGuard<'_, Vec<Attempt>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The loss and return of one node, as clients of the other nodes saw it.
#[derive(Debug)]
pub struct Outage {
    /// `None` if no node was lost in this time.
    pub loss: Option<Loss>,
    /// The longest time without an acknowledged write while the node was down.
    pub gap_ms: u32,
    /// The same from its restart until the cluster had recovered.
    pub return_gap_ms: u32,
    pub longest_call_ms: u128,
    pub errors: Vec<String>,
}

#[derive(Debug)]
pub struct FailoverReport {
    /// Acknowledged writes a second before the first kill.
    pub writes_per_s: u64,
    /// The longest time without an acknowledged write before the first kill.
    pub baseline_gap_ms: u32,
    /// SIGKILL of the busiest leader.
    pub kills: Vec<Outage>,
    pub freezes: Vec<Outage>,
    /// SIGTERM of each node in turn. Empty if not requested.
    pub rolling_restart: Vec<Outage>,
}

impl FailoverReport {
    pub fn outages(&self) -> impl Iterator<Item = &Outage> {
        self.kills.iter().chain(&self.freezes).chain(&self.rolling_restart)
    }
}

#[derive(Default)]
struct Switches {
    stop: AtomicBool,
    /// A client has the read lock during each call.
    pause: RwLock<()>,
}

/// Clients that write one value after another.
pub struct Load {
    attempts: Arc<Attempts>,
    switches: Arc<Switches>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    pub fn start(writer: impl Writer, clients: usize, nodes: usize) -> Self {
        let (writer, attempts, switches) = (Arc::new(writer), Arc::<Attempts>::default(), Arc::<Switches>::default());
        let client =
            |n| tokio::spawn(write(Arc::clone(&writer), n, nodes, Arc::clone(&attempts), Arc::clone(&switches)));
        Self { clients: (0..clients).map(client).collect(), attempts, switches }
    }

    /// Lets the calls in progress end, and makes no others until the result is dropped.
    pub async fn pause(&self) -> RwLockWriteGuard<'_, ()> {
        self.switches.pause.write().await
    }

    pub async fn stop(self) -> Result<(), Error> {
        self.switches.stop.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.await?;
        }
        Ok(())
    }

    /// Acknowledged writes so far.
    pub fn writes(&self) -> usize {
        self.attempts.lock().iter().filter(|a| a.error.is_none()).count()
    }

    /// The longest time since `from` in which a node has acknowledged no write, for each node.
    pub fn gaps_by_node_ms(&self, nodes: usize, from: Instant) -> Vec<u32> {
        let (now, attempts) = (Instant::now(), self.attempts.lock());
        let gap_ms = |node| {
            let acknowledged = attempts.iter().filter(|a| a.node == node && a.error.is_none() && a.ended_at >= from);
            longest_gap_ms(acknowledged.map(|a| a.ended_at).chain([from, now]))
        };
        (0..nodes).map(gap_ms).collect()
    }

    /// Starts a lost node again, waits for the recovery, and evaluates the writes since `lost_at`.
    pub async fn restart(&self, cluster: &mut impl Cluster, loss: Loss, lost_at: Instant) -> Result<Outage, Error> {
        let started_at = Instant::now();
        cluster.process(loss.node()).start()?;
        cluster.wait_until_ready().await?;
        tokio::time::sleep(RECOVERY).await;
        Ok(self.evaluate(Some(loss), lost_at, started_at))
    }

    /// Evaluates the writes since `lost_at`.
    pub fn evaluate(&self, loss: Option<Loss>, lost_at: Instant, started_at: Instant) -> Outage {
        let (recovered_at, attempts) = (Instant::now(), self.attempts.lock());
        let is_lost = |node| loss.is_some_and(|loss| loss.node() == node);
        let at_other_nodes = || attempts.iter().filter(|a| !is_lost(a.node) && a.ended_at >= lost_at);
        let gap_ms = |from: Instant, to: Instant| {
            let acknowledged = at_other_nodes().filter(|a| a.error.is_none() && (from..to).contains(&a.ended_at));
            longest_gap_ms(acknowledged.map(|a| a.ended_at).chain([from, to]))
        };
        Outage {
            loss,
            gap_ms: gap_ms(lost_at, started_at),
            return_gap_ms: gap_ms(started_at, recovered_at),
            longest_call_ms: at_other_nodes().map(|a| a.took.as_millis()).max().unwrap_or(0),
            errors: attempts.iter().filter(|a| a.ended_at >= lost_at).filter_map(|a| a.failure(loss)).collect(),
        }
    }
}

pub async fn measure(
    cluster: &mut impl Cluster,
    writer: impl Writer,
    clients: usize,
    kills: usize,
    rolling_restart: bool,
) -> Result<FailoverReport, Error> {
    let (nodes, start) = (cluster.size(), Instant::now());
    let load = Load::start(writer, clients, nodes);
    tokio::time::sleep(BASELINE).await;
    let mut report = FailoverReport {
        writes_per_s: load.writes() as u64 / BASELINE.as_secs(),
        baseline_gap_ms: load.evaluate(None, start, start).return_gap_ms,
        kills: Vec::new(),
        freezes: Vec::new(),
        rolling_restart: Vec::new(),
    };
    for _ in 0..kills {
        let node = cluster.busiest_leader().await?;
        let lost_at = Instant::now();
        cluster.process(node).kill().await?;
        tokio::time::sleep(DOWN).await;
        report.kills.push(load.restart(cluster, Loss::Killed(node), lost_at).await?);
    }
    for _ in 0..kills {
        let node = cluster.busiest_leader().await?;
        let lost_at = Instant::now();
        cluster.process(node).signal(Signal::STOP)?;
        tokio::time::sleep(DOWN).await;
        cluster.process(node).kill().await?;
        report.freezes.push(load.restart(cluster, Loss::Frozen(node), lost_at).await?);
    }
    for node in (0..nodes).filter(|_| rolling_restart) {
        let lost_at = Instant::now();
        cluster.process(node).terminate().await?;
        report.rolling_restart.push(load.restart(cluster, Loss::Stopped(node), lost_at).await?);
    }
    load.stop().await?;
    Ok(report)
}

/// One client: writes one value after another, and stays at its node as long as that node answers.
async fn write(
    writer: Arc<impl Writer>,
    client: usize,
    nodes: usize,
    attempts: Arc<Attempts>,
    switches: Arc<Switches>,
) {
    for number in 0.. {
        let mut node = client % nodes;
        loop {
            if switches.stop.load(Ordering::Relaxed) {
                return;
            }
            let calling = switches.pause.read().await;
            let sent_at = Instant::now();
            let (error, next_node) = match writer.write(node, client, number).await {
                Ok(()) => (None, node),
                Err(error @ (WriteError::NotAccepted(_) | WriteError::Connection(_))) => {
                    (Some(error), (node + 1) % nodes)
                }
                Err(error @ WriteError::Response(_)) => (Some(error), node),
            };
            let acknowledged = error.is_none();
            attempts.lock().push(Attempt { node, ended_at: Instant::now(), took: sent_at.elapsed(), error });
            drop(calling);
            if acknowledged {
                break;
            }
            node = next_node;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

pub fn summary(outages: &[Outage]) -> Value {
    let gaps: Vec<_> = outages.iter().map(|o| o.gap_ms).collect();
    json!({
        "rounds": outages.len(),
        "median_ms": median(gaps.iter().copied().map(f64::from)),
        "worst_ms": gaps.iter().max(),
        "gaps_ms": gaps,
        "worst_return_ms": outages.iter().map(|o| o.return_gap_ms).max(),
        "longest_call_ms": outages.iter().map(|o| o.longest_call_ms).max(),
        "errors": outages.iter().map(|o| o.errors.len()).sum::<usize>(),
    })
}
