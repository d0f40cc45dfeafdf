//! `quorate gateway login`.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use axum::Router;
use axum::http::Uri;
use axum::routing::get;
use reqwest::Url;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::child::Children;
use crate::credentials::Secret;
use crate::tools::login::{ClientOptions, DEFAULT_CONFIG, Flow};
use crate::tools::{ToolServer, Toolbox};

const CALLBACK: &str = "/callback";
const SIGN_IN_TIMEOUT: Duration = Duration::from_mins(10);

/// Sign in to a tool server that wants OAuth, with the account that all agents share
///
/// Prints an address for your browser. Running gateways use the new tokens at once, and refresh them.
/// The tokens are in ~/.config/quorate/tool-logins, or in the folder that `QUORATE_TOOL_LOGINS` names.
#[derive(clap::Args)]
pub struct GatewayLoginArgs {
    /// Its name in --mcp-config
    #[arg(value_name = "SERVER")]
    name: String,
    /// JSON file whose `mcpServers` have your tools
    #[arg(long, value_name = "FILE", default_value = DEFAULT_CONFIG)]
    mcp_config: PathBuf,
    /// A client that you have registered at the provider (default: registers one, if the provider allows that)
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// File with the secret of that client
    #[arg(long, value_name = "FILE", requires = "client_id")]
    client_secret_file: Option<PathBuf>,
    /// Scope to ask for; repeat it for several (default: those that the server names, and `offline_access`)
    #[arg(long, value_name = "SCOPE")]
    scope: Vec<String>,
    /// Port of the redirect URI on 127.0.0.1, whose path is /callback. 0: any free port
    #[arg(long, value_name = "PORT", default_value_t = 8091)]
    port: u16,
    /// PEM file with CAs to trust for HTTPS, besides those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

impl GatewayLoginArgs {
    pub async fn run(self) -> anyhow::Result<()> {
        let name = &self.name;
        let config = self.mcp_config.display();
        let toolbox = Toolbox::of_file(&self.mcp_config, self.ca_file.as_deref(), Vec::new())?;
        if let Some(mistake) = toolbox.left_out().get(name) {
            bail!("cannot use --mcp-config {config}: {name}: {mistake}");
        }
        let Some(server) = toolbox.server(name)? else {
            bail!("{config} has no server {name}; choose from {}", toolbox.server_names()?.join(", "));
        };
        // The text can come from the provider.
        let explain = |error| anyhow!(server.explain(&error).replace(char::is_control, " "));
        Box::pin(self.sign_in(&server)).await.map_err(explain).with_context(|| format!("cannot sign in to {name}"))?;

        let connected = server.connect(&Children::for_check("--mcp-config")).await.map_err(explain);
        let (_, tools) = connected.with_context(|| format!("{name} does not work with them; check --scope"))?;
        println!("Signed in to {name}. Its tools: {}.", tools.len());
        println!("If they are new, go on with quorate gateway init or quorate gateway accept.");
        Ok(())
    }

    async fn sign_in(&self, server: &ToolServer) -> anyhow::Result<()> {
        let login =
            server.login().context("its entry needs a url, without clientCredentials or the header Authorization")?;
        server.check_settings()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, self.port)).await;
        let listener = listener.with_context(|| format!("cannot use port {}; choose another --port", self.port))?;
        let options = ClientOptions {
            id: self.client_id.clone(),
            secret: self.client_secret_file.clone().map(|file| Secret::File(file).read()).transpose()?,
            scopes: self.scope.clone(),
            redirect_uri: format!("http://{}{CALLBACK}", listener.local_addr()?),
        };
        let mut flow = Flow::start(login, options).await?;
        let mut addresses = receive_addresses(listener);
        println!("Open this address, and sign in with the account that all agents will share:\n  {}", flow.url);
        println!(
            "A browser on another machine ends at a page that does not load. Paste the address of that page here."
        );
        let mut signed_in = flow.finish(&wait_for_redirect(&mut addresses, &flow).await?).await?;
        println!("Saved the tokens in {}.", signed_in.file.display());
        if !signed_in.can_refresh && flow.wants_offline_access() {
            flow.ask_for_consent().await?;
            println!("The provider wants your consent for a refresh token. Open this address:\n  {}", flow.url);
            signed_in = flow.finish(&wait_for_redirect(&mut addresses, &flow).await?).await?;
        }
        if !signed_in.can_refresh {
            println!("Warning: the provider has sent no refresh token. Sign in again when the access token expires.");
        }
        Ok(())
    }
}

/// Receives redirect URLs from the browser and from standard input.
fn receive_addresses(listener: TcpListener) -> mpsc::Receiver<String> {
    let (from_browser, addresses) = mpsc::channel(1);
    let from_terminal = from_browser.clone();
    // The runtime would wait for a read of tokio's `stdin` before it exits.
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| from_terminal.blocking_send(line))
    });
    let callback = move |uri: Uri| async move {
        drop(from_browser.send(format!("http://127.0.0.1{uri}")).await);
        "You can close this page. Your terminal shows the result."
    };
    tokio::spawn(axum::serve(listener, Router::new().route(CALLBACK, get(callback))).into_future());
    addresses
}

async fn wait_for_redirect(addresses: &mut mpsc::Receiver<String>, flow: &Flow<'_>) -> anyhow::Result<Url> {
    let deadline = Instant::now() + SIGN_IN_TIMEOUT;
    while let Ok(Some(address)) = timeout_at(deadline, addresses.recv()).await {
        match Url::parse(&address) {
            Ok(redirect) if flow.expects(&redirect) => return Ok(redirect),
            Ok(_) | Err(_) => eprintln!("That address does not belong to this sign-in. Still waiting."),
        }
    }
    bail!("nobody has signed in within ten minutes")
}
