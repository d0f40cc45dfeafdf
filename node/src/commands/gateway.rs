//! `quorate gateway`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use axum::http::uri::Authority;
use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use quorate_adapters::listener_tls::ListenerTlsFiles;
use quorate_cli::client::connection::base_url;
use quorate_worker::{GatewayAcceptArgs, GatewayArgs, GatewayInitArgs, GatewayLoginArgs};
use reqwest::Url;

use crate::config::LogFormat;
use crate::server::gateway::{DEFAULT_LISTEN, GatewayServer, Port, WITHOUT_RMCP, guard_of};
use crate::server::{log, signal};

const DURATION_MAX: Duration = Duration::from_hours(24);

/// The `gateway` command, which serves unless it has a subcommand. clap's derive macro cannot make nested, required options depend on that.
pub(super) enum GatewayCommand {
    Serve(Box<Serve>),
    Prepare(Box<Prepare>),
}

#[derive(Subcommand)]
pub(super) enum Prepare {
    Init(GatewayInitArgs),
    Accept(GatewayAcceptArgs),
    Login(GatewayLoginArgs),
}

/// Put approvals and the rules of processes between any agent and its tools
///
/// Serves the tools of --mcp-config over MCP. It has their credentials, and the agent does not.
/// Reads pass. Any other call waits for a person, or follows the rules of a step.
///
/// To try it out:
///   quorate gateway init --mcp-config mcp.json --agents assistant
///   quorate dev --gateway mcp.quorate.json --hold agent-calls --data ~/.quorate-dev
///
/// With your server:
///   quorate agent-keys create gateway > ~/gateway.key
///   quorate process apply agent-calls
///   quorate gateway --mcp-config mcp.json --hold agent-calls --token-file ~/gateway.key --server URL
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Serve {
    /// Address for agents. Port 0: any free port
    #[arg(long, value_name = "ADDRESS", default_value = DEFAULT_LISTEN)]
    listen: SocketAddr,
    /// URL at which agents reach the gateway. Needed unless --listen is a loopback address
    #[arg(long, value_name = "URL", value_parser = parse_public_url)]
    public_url: Option<Url>,
    /// Host name that agents may use besides that of --public-url; repeat it for several
    #[arg(long = "allowed-host", value_name = "HOST", value_parser = parse_host)]
    allowed_hosts: Vec<String>,
    /// Serve HTTPS with the certificate chain in this PEM file. A renewed file needs no restart
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the key of --tls-cert
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Serve /metrics, /livez and /readyz at this address, such as 127.0.0.1:9090
    #[arg(long, value_name = "ADDRESS")]
    metrics_listen: Option<SocketAddr>,
    /// How long it still takes requests after SIGTERM, while /readyz tells load balancers to send no more
    #[arg(long, value_name = "SPAN", default_value = "0s", value_parser = parse_duration)]
    stop_delay: Duration,
    /// How long running calls may continue after it has stopped taking requests
    #[arg(long, value_name = "SPAN", default_value = "25s", value_parser = parse_duration)]
    drain: Duration,
    #[command(flatten)]
    gateway: GatewayArgs,
}

impl Args for GatewayCommand {
    fn augment_args(command: Command) -> Command {
        Serve::augment_args(Prepare::augment_subcommands(command))
            .args_conflicts_with_subcommands(true)
            .subcommand_negates_reqs(true)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for GatewayCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        match matches.subcommand() {
            Some(_) => Box::from_arg_matches(matches).map(Self::Prepare),
            None => Box::from_arg_matches(matches).map(Self::Serve),
        }
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl GatewayCommand {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Serve(serve) => serve.run().await,
            Self::Prepare(prepare) => match *prepare {
                Prepare::Init(init) => init.run().await,
                Prepare::Accept(accept) => accept.run().await,
                Prepare::Login(login) => login.run().await,
            },
        }
    }
}

impl Serve {
    async fn run(self) -> anyhow::Result<()> {
        ensure!(
            self.public_url.is_some() || self.listen.ip().is_loopback(),
            "--listen {} is no loopback address; set --public-url to the URL that agents use, such as https://tools.example.com",
            self.listen
        );
        drop(log::init(LogFormat::Text, &format!("info,{WITHOUT_RMCP}"), None)?);
        let mut stop = signal::StopSignal::listen()?;
        let mut port = Port::bind(self.listen, "--listen")?;
        if let Some((certificate, key)) = self.tls_cert.zip(self.tls_key) {
            port.use_tls(ListenerTlsFiles { certificate, key })?;
        }
        let status_port = self.metrics_listen.map(|address| Port::bind(address, "--metrics-listen")).transpose()?;
        let own_url = port.url();
        let status_url = status_port.as_ref().map(Port::url);
        let public_url = self.public_url.clone().map_or_else(|| own_url.parse(), Ok)?;
        let mut guard = guard_of(&public_url);
        guard.hosts.extend(self.allowed_hosts);
        let public_url = public_url.as_str().trim_end_matches('/');

        let server = tokio::select! {
            server = GatewayServer::start(self.gateway, public_url, guard, port, status_port) => server?,
            () = stop.wait() => return Ok(()),
        };
        println!("MCP  {own_url}/mcp");
        if self.public_url.is_some() {
            println!("Public  {public_url}/mcp");
        }
        if let Some(url) = status_url {
            println!("Metrics  {url}/metrics");
        }
        stop.wait().await;
        server.stop(self.stop_delay, self.drain, &mut stop).await;
        tracing::info!("stopped");
        Ok(())
    }
}

fn parse_public_url(text: &str) -> Result<Url, &'static str> {
    let url = base_url(text).ok().and_then(|base| Url::parse(&base).ok());
    let is_plain = |url: &Url| !url.authority().contains('@') && url.query().is_none() && url.fragment().is_none();
    url.filter(is_plain).ok_or("must be a URL without a user, query or fragment, such as https://tools.example.com")
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    let is_host = text == "*" || (text.parse::<Authority>().is_ok() && !text.contains(['@', '*']));
    is_host.then(|| text.to_owned()).ok_or("must be HOST or HOST:PORT, such as tools.example.com, or * for any")
}

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let duration = humantime::parse_duration(text).ok().filter(|duration| *duration <= DURATION_MAX);
    duration.ok_or("must be a duration of at most 24h, such as 25s or 5m")
}
