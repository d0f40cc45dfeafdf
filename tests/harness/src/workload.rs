//! Clients that work all the time: agents, approvers, and a reader for each node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use crate::Error;
use crate::actor::Actor;
use crate::agent::work;
use crate::approver::approve;
use crate::check::{check, check_restored};
use crate::cli::QuorateCli;
use crate::client::{Client, http};
use crate::endpoints::Endpoints;
use crate::history::History;
use crate::reader::{ReadReport, Reader};
use crate::report::Report;
use crate::stop_signal::StopSignal;
use crate::test_process::APPROVERS;

const AGENTS_PER_APPROVER: usize = 4;

pub struct Workload {
    pub history: Arc<History>,
    /// The nodes that agents and approvers call.
    pub endpoints: Endpoints,
    agents: usize,
    /// The pause of an agent after each step.
    pause: Duration,
    /// The clients of agents and approvers, by actor number.
    clients: Vec<Client>,
    /// One for each node, pinned to it.
    readers: Vec<Client>,
    stop: Arc<StopSignal>,
    running_actors: Vec<JoinHandle<()>>,
    running_readers: Vec<JoinHandle<ReadReport>>,
}

impl Workload {
    /// `urls`: the MCP endpoint of each node.
    pub fn new(agents: usize, pause: Duration, cli: &QuorateCli, urls: Vec<String>) -> Result<Self, Error> {
        let approvers = agents.div_ceil(AGENTS_PER_APPROVER);
        let (http, nodes, endpoints) = (http(agents + approvers + urls.len())?, urls.len(), Endpoints::from(urls));
        let client = |number, token| Client::new(http.clone(), endpoints.clone(), number, token);
        let mut clients = Vec::new();
        for number in 0..agents {
            clients.push(client(number, cli.agent_token(&format!("load-{number}"))?));
        }
        for number in 0..approvers {
            clients.push(client(number, cli.person_token(&format!("person-{number}@example.com"), APPROVERS)?));
        }
        let reader = client(0, cli.agent_token("reader")?);
        let readers = (0..nodes).map(|node| reader.pinned_to(node)).collect();
        Ok(Self {
            history: Arc::default(),
            endpoints,
            agents,
            pause,
            clients,
            readers,
            stop: Arc::default(),
            running_actors: Vec::new(),
            running_readers: Vec::new(),
        })
    }

    /// Starts all clients. They can be started again after [`Self::stop`].
    pub fn start(&mut self) {
        self.stop = Arc::default();
        for (number, client) in self.clients.iter().cloned().enumerate() {
            let actor = Actor { number, client, history: Arc::clone(&self.history), stop: Arc::clone(&self.stop) };
            self.running_actors.push(if number < self.agents {
                tokio::spawn(work(actor, self.pause))
            } else {
                tokio::spawn(approve(actor, self.pause))
            });
        }
        for (node, client) in self.readers.iter().cloned().enumerate() {
            let reader = Reader { node, client, history: Arc::clone(&self.history) };
            self.running_readers.push(tokio::spawn(reader.read(Arc::clone(&self.stop))));
        }
    }

    /// Stops all clients, which retry open calls for at most `grace`.
    pub async fn stop(&mut self, grace: Duration, report: &mut Report) -> Result<(), Error> {
        self.stop.stop(grace);
        for actor in self.running_actors.drain(..) {
            actor.await?;
        }
        for reader in self.running_readers.drain(..) {
            let reads = reader.await?;
            report.reads += reads.reads;
            report.unanswered_reads += reads.unanswered;
            report.violations.extend(reads.violations);
        }
        Ok(())
    }

    /// Checks all writes at all nodes.
    pub async fn check(&self, report: &mut Report) {
        let writes = self.history.writes();
        report.started_runs = writes.iter().filter(|w| w.tool == "start_run").count();
        report.writes = writes.len();
        report.longest_gap_ms = self.history.longest_gap_ms();
        println!("checking {} writes", writes.len());
        report.violations.extend(check(&writes, &self.clients, self.endpoints.count()).await);
    }

    /// After a restore: checks the writes that were answered before `through`.
    pub async fn check_restored(&self, through: Instant, report: &mut Report) {
        let (writes, later): (Vec<_>, Vec<_>) = self.history.writes().into_iter().partition(|w| w.settled_at < through);
        report.started_runs = writes.iter().filter(|w| w.tool == "start_run").count();
        report.writes = writes.len();
        report.longest_gap_ms = self.history.longest_gap_ms();
        println!("checking {} writes; {} later ones may be lost", writes.len(), later.len());
        report.violations.extend(check_restored(&writes, &later, &self.clients, self.endpoints.count()).await);
    }
}
