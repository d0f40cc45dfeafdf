//! The tool servers of a worker or gateway: how it starts one or connects to it.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use reqwest::header::HeaderValue;
use rmcp::ClientCacheConfig;
use rmcp::model::ProtocolVersion;
use rmcp::service::{ClientLifecycleMode, ClientServiceExt};
use serde_json::Value;
use tokio::time::timeout;

use super::authorization::Authorization;
use super::config::{self, ServerConfig};
use super::connection::Connection;
use super::destination;
use super::http::{self, ToolClient};
use super::login::Login;
use super::outcome;
use super::secrets::{Secrets, Tokens};
use super::stdio::Pipes;
use crate::child::{self, Child, Children, Exit};
use crate::exact::Headers;
use crate::log::log;
use crate::transport::Mcp;

/// The variables that a server's program gets besides those of its entry. Others can have the secrets of other servers. The official
/// SDKs pass on the same.
const INHERITED_VARIABLES: [&str; 6] = ["HOME", "LOGNAME", "PATH", "SHELL", "TERM", "USER"];
const CONNECT_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone)]
pub struct Tool {
    pub server: String,
    pub definition: rmcp::model::Tool,
    /// See [`destination`]. A list of accepted tools has none.
    pub destination: Option<String>,
}

impl Tool {
    /// Returns `SERVER/TOOL`, as bindings and `--tool` name the tool.
    pub fn path(&self) -> String {
        format!("{}/{}", self.server, self.definition.name)
    }

    /// Returns a name with only the characters that all models and clients accept. It can be too long, and equal for two tools.
    pub fn function_name(&self) -> String {
        let name = format!("{}__{}", self.server, self.definition.name);
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        // Gemini takes no other start.
        if name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') { name } else { format!("_{name}") }
    }

    pub fn read_only_hint(&self) -> Option<bool> {
        self.definition.annotations.as_ref()?.read_only_hint
    }

    pub fn says_it_is_idempotent(&self) -> bool {
        self.definition.annotations.as_ref().and_then(|hints| hints.idempotent_hint) == Some(true)
    }
}

type ByName = BTreeMap<String, Arc<ToolServer>>;

/// The default has no servers.
#[derive(Default)]
pub struct Servers {
    source: Option<Source>,
    known: Mutex<ByName>,
}

struct Source {
    file: PathBuf,
    http: reqwest::Client,
    tokens: Tokens,
    /// The entries that were invalid at the start, each with its mistake.
    left_out: BTreeMap<String, String>,
}

impl Source {
    /// An unchanged server keeps its token.
    fn servers(
        &self,
        entries: BTreeMap<String, anyhow::Result<ServerConfig>>,
        known: &ByName,
    ) -> anyhow::Result<ByName> {
        let mut configs = BTreeMap::new();
        for (name, entry) in entries.into_iter().filter(|(name, _)| !self.left_out.contains_key(name)) {
            configs.insert(name.clone(), entry.context(name)?);
        }
        let secrets = Arc::new(Secrets::of(configs.values(), &self.tokens));
        let servers = configs.into_iter().map(|(name, config)| {
            let same = known.get(&name).filter(|server| server.config == config).cloned();
            let server = same.unwrap_or_else(|| Arc::new(ToolServer::new(name.clone(), config, self, secrets.clone())));
            (name, server)
        });
        Ok(servers.collect())
    }
}

impl Servers {
    pub fn new(file: &Path, ca_file: Option<&Path>) -> anyhow::Result<Self> {
        let entries = config::read(file)?;
        let mistakes =
            entries.iter().filter_map(|(name, entry)| Some((name.clone(), format!("{:#}", entry.as_ref().err()?))));
        let source = Source {
            file: file.to_owned(),
            http: http::client(ca_file)?,
            tokens: Tokens::default(),
            left_out: mistakes.collect(),
        };
        let known = source.servers(entries, &ByName::new())?;
        // All servers have the same list.
        for warning in known.values().take(1).flat_map(|server| server.secrets.warnings()) {
            log!("{warning}");
        }
        Ok(Self { known: known.into(), source: Some(source) })
    }

    pub fn left_out(&self) -> BTreeMap<String, String> {
        self.source.as_ref().map_or_default(|source| source.left_out.clone())
    }

    pub fn refusal_of_placeholder(&self, arguments: &Value) -> Option<String> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.values().find_map(|server| server.secrets.refusal(arguments))
    }

    /// Reads the file again, since it can have a new token. A pipe or a deleted file keeps its last content.
    pub fn current(&self) -> anyhow::Result<ByName> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(source) = self.source.as_ref().filter(|source| source.file.is_file()) {
            *known = source.servers(config::read(&source.file)?, &known)?;
        }
        Ok(known.clone())
    }
}

pub struct ToolServer {
    pub name: String,
    pub destination: String,
    config: ServerConfig,
    client: ToolClient,
    secrets: Arc<Secrets>,
    /// Whether its program last started with `server/discover` of MCP 2026-07-28.
    discovers: AtomicBool,
    /// Whether it has listed a tool, or bindings name one.
    must_have_tools: AtomicBool,
}

enum Address<'a> {
    /// The command as the entry has it. The system looks it up with the folder and the `PATH` of the entry.
    Program(&'a Path),
    Url(&'a str, Headers),
}

impl ToolServer {
    fn new(name: String, config: ServerConfig, source: &Source, secrets: Arc<Secrets>) -> Self {
        for key in &config.ignored {
            log!("--mcp-config: {name}: the key {key} has no effect");
        }
        let client = ToolClient {
            http: source.http.clone(),
            authorization: Authorization::of(&name, &config, &source.file, &source.http, &source.tokens).into(),
            is_sessionless: Arc::default(),
            progress: Arc::default(),
        };
        let destination = destination::of(&config, &secrets);
        Self { name, destination, config, client, secrets, discovers: false.into(), must_have_tools: false.into() }
    }

    /// A program can, and so can an HTTP server that issues session ids or has not answered yet.
    pub fn may_keep_state(&self) -> bool {
        !self.config.is_stateless && !self.client.is_sessionless.load(Ordering::Relaxed)
    }

    /// Returns the server's login. `None` if the server is a program, or its entry has other credentials.
    pub fn login(&self) -> Option<&Login> {
        self.client.authorization.login()
    }

    pub fn expect_tools(&self) {
        self.must_have_tools.store(true, Ordering::Relaxed);
    }

    /// Finds the mistakes that no wait repairs, without starting or calling the server.
    pub fn check_settings(&self) -> anyhow::Result<()> {
        self.address().map(drop)
    }

    fn address(&self) -> anyhow::Result<Address<'_>> {
        match (&self.config.command, &self.config.url) {
            (Some(program), None) => {
                let folder = self.config.cwd.as_deref().unwrap_or(Path::new(""));
                ensure!(self.config.cwd.is_none() || folder.is_dir(), "cwd {}: no such folder", folder.display());
                let search_path = self.environment().remove("PATH").unwrap_or_default();
                let found = child::find_program_from(folder, &search_path, OsStr::new(program));
                let has_arguments = found.is_err() && program.contains(' ') && !folder.join(program).exists();
                ensure!(!has_arguments, "command must name only the program; put its arguments into the list args");
                found.map(|_| Address::Program(Path::new(program)))
            }
            (None, Some(url)) => {
                crate::args::url(url).map_err(|error| anyhow!("url: {error}"))?;
                let mut headers = Headers::new();
                for (name, value) in &self.config.headers {
                    let error = || format!("the header {name} is invalid");
                    let value = HeaderValue::from_bytes(value.as_bytes()).with_context(error)?;
                    headers.insert(name.parse().with_context(error)?, value);
                }
                Ok(Address::Url(url, headers))
            }
            (Some(_), Some(_)) | (None, None) => bail!("set either command or url"),
        }
    }

    fn environment(&self) -> BTreeMap<&str, OsString> {
        let inherited = INHERITED_VARIABLES.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        // An old Bash would run such a value as a function.
        let inherited = inherited.filter(|(_, value)| !value.as_encoded_bytes().starts_with(b"()"));
        inherited.chain(self.config.env.iter().map(|(name, value)| (name.as_str(), value.into()))).collect()
    }

    /// Connects to the tool server, and returns the tools that the file permits.
    pub async fn connect(&self, children: &Children) -> anyhow::Result<(Connection, Vec<Tool>)> {
        let connect = async {
            let connection = match self.address()? {
                Address::Program(program) => self.start(program, children).await?,
                Address::Url(url, headers) => self.connection(self.client.connect(url, headers).await?, None),
            };
            // rmcp would answer `tools/list` from its cache for as long as the server's `ttlMs` says, and so hide a change.
            connection.mcp.set_response_cache_config(ClientCacheConfig::disabled()).await;
            let tools = self.tools(&connection).await?;
            Ok((connection, tools))
        };
        timeout(CONNECT_TIMEOUT, Box::pin(connect)).await.context("no answer")?
    }

    /// The cause of a failed [`connect`](Self::connect) or [`tools`](Self::tools), without credentials.
    pub fn explain(&self, error: &anyhow::Error) -> String {
        self.secrets.hide(&outcome::explain(error))
    }

    /// The present tools that the file permits.
    pub async fn tools(&self, connection: &Connection) -> anyhow::Result<Vec<Tool>> {
        let listed = connection.mcp.list_all_tools().await?;
        let mut offered = self.secrets.hide_in(listed.clone());
        // A call needs the real name.
        for (tool, original) in offered.iter_mut().zip(listed) {
            tool.name = original.name;
        }
        // A proxy can answer with an empty list while the server behind it is down.
        let must_have_tools = self.must_have_tools.fetch_or(!offered.is_empty(), Ordering::Relaxed);
        ensure!(!(must_have_tools && offered.is_empty()), "it lists no tools");
        self.config.filter.check(&offered.iter().map(|tool| tool.name.to_string()).collect::<Vec<_>>())?;
        let permitted = offered.into_iter().filter(|tool| self.config.filter.permits(&tool.name));
        let tool =
            |definition| Tool { server: self.name.clone(), definition, destination: Some(self.destination.clone()) };
        Ok(permitted.map(tool).collect())
    }

    /// Starts the server's program. Some exit at a first request that they do not know, so each handshake gets its own process.
    async fn start(&self, program: &Path, children: &Children) -> anyhow::Result<Connection> {
        let discovers = self.discovers.load(Ordering::Relaxed);
        let first_error = match self.spawn(program, discovers, children).await {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        let connection = self.spawn(program, !discovers, children).await.map_err(|_| first_error)?;
        self.discovers.store(!discovers, Ordering::Relaxed);
        Ok(connection)
    }

    async fn spawn(&self, program: &Path, discovers: bool, children: &Children) -> anyhow::Result<Connection> {
        let mut command = child::command(program, None);
        command.args(&self.config.args).env_clear().envs(self.environment());
        if let Some(folder) = &self.config.cwd {
            command.current_dir(folder);
        }
        let Child { stdin, stdout, stderr, exit } = children.spawn(command)?;
        let secrets = self.secrets.clone();
        children.log(&self.name, stderr, move |line| secrets.hide(line));
        let lifecycle = if discovers {
            ClientLifecycleMode::Discover { preferred_versions: vec![ProtocolVersion::LATEST] }
        } else {
            ClientLifecycleMode::Initialize
        };
        let pipes = Pipes::new(stdin, stdout, self.client.progress.clone());
        let mcp = Box::pin(().serve_with_lifecycle(pipes, lifecycle)).await?;
        Ok(self.connection(mcp, Some(exit)))
    }

    fn connection(&self, mcp: Mcp, process: Option<Exit>) -> Connection {
        Connection {
            mcp,
            call_timeout: self.config.call_timeout,
            secrets: self.secrets.clone(),
            progress: self.client.progress.clone(),
            _process: process,
        }
    }
}
