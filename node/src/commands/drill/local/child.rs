//! The child processes of a local drill. They leave nothing behind, even if the drill gets SIGKILL.
//!
//! The kernel kills each node when the drill ends, also a frozen one. The drill and the nodes hold the writing end of a pipe. A fourth
//! process reads from it, so it gets the end of its input when all of them are gone. Then it deletes the data.

use std::io::Write as _;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::{Args, Parser};
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_env::clock::Clock;
use quorate_http::auth::dev::DevIssuer;
use rustix::process::{Signal, set_parent_process_death_signal};

use super::links::BreakableNetwork;
use crate::config::LogFormat;
use crate::dev::{Dev, cluster};
use crate::server::signal::StopSignal;
use crate::server::{AdminListen, Options, Server, log};

/// A process that `quorate cluster drill --local` starts
#[derive(Parser)]
pub(crate) enum DrillChild {
    /// Create a temporary folder, print its name, and delete it at the end of standard input
    Folder,
    /// Run one node
    Node(Box<Node>),
}

#[derive(Args)]
pub(crate) struct Node {
    #[command(flatten)]
    dev: Dev,
    /// Position of this node among the peers, from 0
    #[arg(long)]
    index: u16,
    /// Address for clients
    #[arg(long)]
    public: SocketAddr,
    /// Address for administration
    #[arg(long)]
    admin: SocketAddr,
    /// Peer address of each node
    #[arg(long = "peer")]
    peers: Vec<String>,
}

impl DrillChild {
    pub(crate) const NAME: &str = "drill-child";

    pub(crate) async fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Folder => keep_folder(),
            Self::Node(node) => Box::pin(node.run()).await,
        }
    }
}

fn keep_folder() -> anyhow::Result<()> {
    // A service manager sends SIGTERM to all processes at once.
    let _ignored = StopSignal::listen()?;
    let name = format!("quorate-drill-{}", uuid::Uuid::new_v4().simple());
    let folder = std::env::temp_dir().join(&name);
    let created = std::fs::DirBuilder::new().mode(0o700).create(&folder);
    created.with_context(|| format!("cannot create {}", folder.display()))?;
    println!("{name}");
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())?;
    std::fs::remove_dir_all(&folder).with_context(|| format!("cannot delete {}", folder.display()))
}

impl Node {
    async fn run(self) -> anyhow::Result<()> {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        // Standard input is a socket to the drill. This write fails if the drill has ended before the line above.
        std::fs::File::from(std::io::stdin().as_fd().try_clone_to_owned()?).write_all(b"\n")?;
        let _log = log::init(LogFormat::Text, "warn", None)?;

        let address = self.peers.get(usize::from(self.index)).context("--index: there is no such peer")?;
        let listener = quorate_adapters::tcp::listen(address.parse()?);
        let listener = listener.with_context(|| format!("cannot listen on {address}"))?;
        let count = u16::try_from(self.peers.len())?;
        let mut cluster = cluster::member(listener, &self.peers, count)?;
        let (folder, node, peers) = (self.dev.data.clone(), usize::from(self.index) + 1, self.peers.clone());
        cluster.wrap_network =
            Some(Box::new(move |network| Arc::new(BreakableNetwork::new(network, folder, node, peers))));
        let clock = Arc::new(Clock::steady(
            quorate_adapters::clock::machine_clocks(),
            HealthLimits::default().clock_skew_ms_max,
        ));
        let options = Options {
            listen: self.public,
            admin_listen: AdminListen::Address(self.admin),
            shards: None,
            ..self.dev.options(self.index, Some(cluster), &clock, &DevIssuer::open(&self.dev.data)?)?
        };
        let server = Box::pin(Server::start(options)).await?;
        bail!(server.failed().await)
    }
}
