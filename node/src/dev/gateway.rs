//! The gateway of `quorate dev`. It is a client of the nodes like any other gateway, with a real agent key.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::{Args, Parser};
use quorate_cli::client::Client;
use quorate_cli::client::connection::{Token, http, read_token};
use quorate_cli::client::dev_file::OPERATOR;
use quorate_cli::process::bindings::Apply;
use quorate_http::auth::dev::{DevIdentity, DevIssuer, write_private};
use quorate_model::admin::{CreateKeyRequest, CreatedKey, KeyRights};
use quorate_model::routes;
use quorate_worker::GatewayArgs;
use reqwest::StatusCode;

use super::{ORGANIZATION, devfile};
use crate::server::Server;
use crate::server::gateway::{DEFAULT_LISTEN, GatewayServer, Port, WITHOUT_RMCP, guard_of};
use crate::server::signal::StopSignal;

/// Bindings name this gateway as `key:gateway`.
const KEY_NAME: &str = "gateway";
const KEY_FILE: &str = "gateway.key";
const KEY_TTL: &str = "730d";
const DRAIN: Duration = Duration::from_secs(25);

#[derive(Args, Clone)]
pub(super) struct DevGatewayArgs {
    /// Also start a gateway in front of the tool servers in this mcp.json. Its agent key is in DIR/gateway.key
    #[arg(id = "gateway", long = "gateway", value_name = "FILE")]
    mcp_config: Option<PathBuf>,
    /// Apply the process in this folder, and let the gateway use it for pending calls. `quorate gateway init` writes such a folder
    #[arg(long, value_name = "FOLDER", requires = "gateway")]
    hold: Option<PathBuf>,
    /// Let the gateway give tools to the steps of this process; repeat it for several
    #[arg(long, value_name = "NAME", requires = "gateway")]
    process: Vec<String>,
    /// Address of the gateway [default: 127.0.0.1:8090, or any free port if --listen has port 0]
    #[arg(long, value_name = "ADDRESS", requires = "gateway")]
    gateway_listen: Option<SocketAddr>,
}

pub(super) struct DevGateway {
    pub(super) mcp_url: String,
    server: GatewayServer,
}

impl DevGatewayArgs {
    /// The filter of `--log`, as a process with a gateway needs it.
    pub(super) fn log_filter(&self, filter: &str) -> String {
        if self.mcp_config.is_none() || filter.contains("rmcp") {
            return filter.to_owned();
        }
        format!("{filter},{WITHOUT_RMCP}")
    }

    /// Returns `None` without `--gateway`. `listen` is that of the nodes.
    pub(super) async fn start(
        &self,
        data: &Path,
        listen: SocketAddr,
        issuer: &DevIssuer,
        nodes: &[Server],
    ) -> anyhow::Result<Option<DevGateway>> {
        let Some(mcp_config) = &self.mcp_config else { return Ok(None) };
        if is_in_current_folder(data) {
            eprintln!(
                "Warning: {} has the tokens of the approvers. If a tool server can read the current folder, agents can \
                 approve their own calls. Use --data ~/.quorate-dev",
                data.display()
            );
        }
        let address = self.address(listen)?;
        let port = Port::bind(address, "--gateway-listen")?;
        let first = nodes.first().context("no node was started")?;
        let operator = operator_client(first, issuer)?;
        let key_file = data.join(KEY_FILE);
        if !has_accepted_key(&key_file, first, &operator.http).await {
            create_key(&key_file, &operator).await?;
        }

        let mut options = vec![option("--mcp-config", mcp_config), option("--token-file", &key_file)];
        options.extend(nodes.iter().map(|node| option("--server", &node.mcp_url)));
        options.extend(self.process.iter().map(|process| option("--process", process)));
        if let Some(folder) = &self.hold {
            let applied = Box::pin(Apply::one_folder(&operator, folder)).await;
            let hint = || format!("cannot use --hold {} (quorate gateway init writes such a folder)", folder.display());
            options.push(option("--hold", applied.with_context(hint)?));
        }
        let url = port.url();
        let mut guard = guard_of(&url.parse()?);
        // With another address than loopback, clients may use any name of this machine.
        if !address.ip().is_loopback() {
            guard = guard.for_any_host();
        }
        let server = GatewayServer::start(parse(options)?, &url, guard, port, None).await;
        Ok(Some(DevGateway { mcp_url: format!("{url}/mcp"), server: server.context("cannot start the gateway")? }))
    }

    fn address(&self, listen: SocketAddr) -> anyhow::Result<SocketAddr> {
        let mut default: SocketAddr = DEFAULT_LISTEN.parse()?;
        if listen.port() == 0 {
            default.set_port(0);
        }
        Ok(self.gateway_listen.unwrap_or(default))
    }
}

impl DevGateway {
    /// Call it while the nodes still run, so that they record the last calls.
    pub(super) async fn stop(self, signal: &mut StopSignal) {
        self.server.stop(Duration::ZERO, DRAIN, signal).await;
    }
}

fn is_in_current_folder(path: &Path) -> bool {
    std::env::current_dir().is_ok_and(|current| path.canonicalize().is_ok_and(|path| path.starts_with(current)))
}

fn operator_client(node: &Server, issuer: &DevIssuer) -> anyhow::Result<Client> {
    let token = devfile::token(issuer, DevIdentity::Human(OPERATOR.to_owned()), ORGANIZATION, &[], true)?;
    let base_url = format!("{}/admin/v1", node.admin_url);
    Ok(Client { base_url, token: Token::Fixed(token), json: false, http: http(None)? })
}

/// The key of an earlier start may have expired, or somebody may have revoked it.
async fn has_accepted_key(file: &Path, node: &Server, http: &reqwest::Client) -> bool {
    let Ok(key) = read_token(file) else { return false };
    // The node checks the key before it reads the request.
    let response = http.post(&node.mcp_url).bearer_auth(key).send().await;
    response.is_ok_and(|response| ![StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status()))
}

async fn create_key(file: &Path, operator: &Client) -> anyhow::Result<()> {
    let body =
        CreateKeyRequest { name: KEY_NAME.to_owned(), ttl: Some(KEY_TTL.to_owned()), rights: KeyRights::default() };
    let created = operator.send(routes::CreateAgentKey { body }).await;
    let CreatedKey { token, .. } = created.context("cannot create the agent key of the gateway")?;
    let written = write_private(file, &format!("{token}\n"));
    written.and_then(|temporary| std::fs::rename(temporary, file)).with_context(|| file.display().to_string())
}

/// `NAME=VALUE`, so that the value may start with a hyphen.
fn option(name: &str, value: impl Into<OsString>) -> OsString {
    [format!("{name}=").into(), value.into()].into_iter().collect()
}

/// All other options get the defaults of `quorate gateway`.
fn parse(options: Vec<OsString>) -> Result<GatewayArgs, clap::Error> {
    #[derive(Parser)]
    #[command(no_binary_name = true)]
    struct Options {
        #[command(flatten)]
        gateway: GatewayArgs,
    }
    Options::try_parse_from(options).map(|options| options.gateway)
}
