//! The command line.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, ValueEnum, value_parser};
use reqwest::Url;

/// Do agent steps with a script, a model or agentd
///
/// Claims ready steps, renews their leases, uploads files and submits the results. Waits while a service is down, and
/// escalates a step that it cannot finish. It executes approved actions itself, with the tools of --mcp-config.
/// Next to a running quorate dev, it needs no connection options.
///
///   quorate worker --process supplier-onboarding -- examples/screen
///   quorate worker --model qwen3 --base-url http://127.0.0.1:11434/v1 --mcp-config mcp.json
///   quorate worker --step pay --mcp-config mcp.json
///   quorate worker --process supplier-screening --agentd
///   quorate worker --agentd --mcp-config mcp.json
///   quorate worker --sample claim.json -- ./script
#[derive(clap::Args)]
#[command(verbatim_doc_comment)]
#[command(
    override_usage = "quorate worker [OPTIONS] <--model <NAME> | --agentd | --mcp-config <FILE> | -- <PROGRAM>...>"
)]
#[command(group(ArgGroup::new("executor").required(true).multiple(true).args(["command", "model", "agentd", "mcp_config"])))]
#[expect(clippy::doc_markdown, reason = "the help shows this text as it is")]
pub struct Args {
    /// Program and its arguments. It reads the claim as JSON on standard input, and prints the result as JSON
    #[arg(last = true, value_name = "PROGRAM", conflicts_with = "model")]
    pub(crate) command: Vec<OsString>,
    /// Only steps of this process; repeat it for several
    #[arg(long, value_name = "NAME")]
    pub(crate) process: Vec<String>,
    /// Only steps with this id; repeat it for several
    #[arg(long, value_name = "ID")]
    pub(crate) step: Vec<String>,
    /// Only steps of live runs, or of test runs
    #[arg(long, value_name = "MODE", env = "QUORATE_WORKER_MODE", default_value = "live")]
    pub(crate) mode: Mode,
    /// Exit when no step is ready, with status 1 if the worker is broken. Never waits for the end of a pause
    #[arg(long)]
    pub(crate) once: bool,
    /// Run the program once on the claim in this JSON file, without a server, and check its result
    #[arg(long, value_name = "FILE", requires = "command", conflicts_with_all = ["model", "agentd"])]
    pub(crate) sample: Option<PathBuf>,
    /// Folder for the private folders of steps (default: in the temporary folder)
    #[arg(long, value_name = "DIR")]
    pub(crate) work_dir: Option<PathBuf>,
    /// Serve /metrics, /livez and /readyz at this address, such as 127.0.0.1:9090
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    /// Supervise the program for the worker with this process id
    #[arg(long, hide = true)]
    pub(crate) supervise: Option<i32>,
    /// Confine the supervised program to its current folder and these readable paths
    #[arg(long, hide = true, requires = "supervise")]
    pub(crate) sandbox: Option<Vec<PathBuf>>,
    #[command(flatten)]
    pub(crate) limits: Limits,
    #[command(flatten)]
    pub(crate) connection: Connection,
    #[command(flatten)]
    pub(crate) model: ModelArgs,
    #[command(flatten)]
    pub(crate) agentd: AgentdArgs,
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Mode {
    Live,
    Test,
    All,
}

impl Mode {
    pub fn includes(self, mode: &str) -> bool {
        match self {
            Self::Live => mode == "live",
            Self::Test => mode == "test",
            Self::All => true,
        }
    }
}

#[derive(clap::Args)]
#[command(next_help_heading = "Limits")]
pub(crate) struct Limits {
    /// Number of steps at the same time
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = value_parser!(u16).range(1..=1000))]
    pub concurrency: u16,
    /// Start at most this many attempts in this time, such as 10/30s or 5/s
    #[arg(long, value_name = "N/SPAN", value_parser = rate)]
    pub rate: Option<(u32, Duration)>,
    /// Escalate a step that has waited this long for a service, or for a broken worker
    #[arg(long, value_name = "SPAN", default_value = "24h", value_parser = duration)]
    pub escalate_after: Duration,
    /// Time limit for all attempts at a step
    #[arg(long, value_name = "SPAN", default_value = "30m", value_parser = duration)]
    pub timeout: Duration,
    /// Escalate a step after this many failed attempts or refused results
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u32).range(1..=100))]
    pub tries: u32,
    /// Escalate a step after this many of its leases have expired
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    pub max_expiries: u32,
    /// Limit for the standard output of one attempt, and for its standard error
    #[arg(long, value_name = "BYTES", default_value_t = 16 << 20, value_parser = value_parser!(u64).range(1..=1 << 30))]
    pub max_output: u64,
    /// How long running steps may continue after SIGTERM or Ctrl-C, before the worker releases their claims
    #[arg(long, value_name = "SPAN", default_value = "25s", value_parser = duration)]
    pub drain: Duration,
}

/// How a client sends its secret (RFC 6749, section 2.3.1). Providers register each client for one of them.
#[derive(Clone, Copy, Default, PartialEq, serde::Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuth {
    #[default]
    Basic,
    Post,
}

#[derive(clap::Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct Connection {
    /// MCP URL of the server, or several separated by commas; a URL without a path gets /mcp (default: `quorate dev`)
    #[arg(long, value_name = "URL", env = "QUORATE_SERVER", value_delimiter = ',', value_parser = url)]
    pub server: Vec<Url>,
    /// File with an agent's access token, read again for each call (default: the variable `QUORATE_TOKEN`)
    #[arg(long, value_name = "FILE", conflicts_with = "token_url")]
    pub token_file: Option<PathBuf>,
    /// Get tokens by client credentials from this endpoint of your identity provider
    #[arg(long, value_name = "URL", requires = "client_id", value_parser = url)]
    pub token_url: Option<Url>,
    /// Client id for --token-url
    #[arg(long, value_name = "ID", requires = "token_url")]
    pub client_id: Option<String>,
    /// File with the client secret (default: the variable `QUORATE_CLIENT_SECRET`)
    #[arg(long, value_name = "FILE", requires = "token_url")]
    pub client_secret_file: Option<PathBuf>,
    /// How the provider takes the client secret: by HTTP Basic, or as a form field
    #[arg(long, value_name = "METHOD", requires = "token_url", value_enum, default_value_t)]
    pub client_auth: ClientAuth,
    /// Parameter of the token request, such as scope, audience or resource; repeat it for several
    #[arg(long, value_name = "NAME=VALUE", requires = "token_url", value_parser = pair)]
    pub token_param: Vec<(String, String)>,
    /// PEM file with CAs to trust for HTTPS, besides those of the system
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Also work for a copy of a cluster. It duplicates the calls of its original, so use only the tools of test systems
    #[arg(long)]
    pub allow_copy: bool,
    /// Data folder of `quorate dev`
    #[arg(long, value_name = "DIR", default_value = "./.quorate-dev")]
    pub data: PathBuf,
    /// Time between two checks for work if the server has no subscriptions
    #[arg(long, value_name = "SPAN", default_value = "2s", value_parser = duration)]
    pub poll: Duration,
}

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Model")]
pub(crate) struct ModelArgs {
    /// Do steps with this model. The variable `OPENAI_API_KEY` holds the key, if one is needed
    #[arg(id = "model", long = "model", value_name = "NAME", requires = "base_url")]
    pub name: Option<String>,
    /// URL of the model's chat API, without /chat/completions
    #[arg(long, value_name = "URL", requires = "model", value_parser = url)]
    pub base_url: Option<Url>,
    /// JSON file whose `mcpServers` provide the tools of the model, of a script's `quorate call`, of workflows, and of actions
    #[arg(long, value_name = "FILE")]
    pub mcp_config: Option<PathBuf>,
    /// Use only this MCP tool in live runs, also if it writes and the process has no rules; `*` matches any text; repeat it for several
    #[arg(long, value_name = "SERVER/TOOL", requires = "mcp_config")]
    pub tool: Vec<String>,
    /// Tool that the model, the script or a workflow may also call in test runs; repeat it for several
    #[arg(long, value_name = "SERVER/TOOL")]
    pub test_tool: Vec<String>,
    /// Field of each request to the model, such as temperature=0; repeat it for several
    #[arg(long, value_name = "NAME=VALUE", requires = "model", value_parser = pair)]
    pub model_param: Vec<(String, String)>,
    /// Budget of requests to the model for all attempts at a step
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    pub max_turns: u32,
    /// Budget of input and output tokens for all attempts at a step
    #[arg(long, value_name = "N", default_value_t = 200_000, value_parser = value_parser!(u64).range(1..))]
    pub max_tokens: u64,
    /// Budget of the model's tool calls and proposals for all attempts at a step
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = value_parser!(u64).range(1..))]
    pub max_calls: u64,
    /// Limit for the earlier files that the model gets in one step; 0 sends none
    #[arg(long, value_name = "BYTES", default_value_t = 10 << 20, value_parser = value_parser!(u64).range(..=1 << 30))]
    pub max_file_bytes: u64,
}

#[derive(clap::Args)]
#[command(next_help_heading = "agentd")]
pub(crate) struct AgentdArgs {
    /// Run the workflows of steps with agentd, from PATH by default. A program or model, if given, does the other steps
    #[arg(id = "agentd", long = "agentd", value_name = "FILE", num_args = 0..=1, default_missing_value = "agentd")]
    pub program: Option<OsString>,
    /// Configuration of agentd with the models, MCP servers and endpoints for live runs, as YAML or JSON. If bindings
    /// limit the tools, a workflow gets only these models, and the tools of --mcp-config
    #[arg(long = "agentd-config", value_name = "FILE", requires = "agentd")]
    pub config: Option<PathBuf>,
    /// The same for test runs, which otherwise get none of them
    #[arg(long = "agentd-test-config", value_name = "FILE", requires = "agentd")]
    pub test_config: Option<PathBuf>,
    /// Variable to pass on to agentd, for a secret of its configuration; repeat it for several
    #[arg(long = "agentd-env", value_name = "NAME", requires = "agentd")]
    pub variables: Vec<String>,
    /// File or folder that agentd may read; repeat it for several
    #[arg(long = "agentd-read", value_name = "PATH", requires = "agentd")]
    pub readable: Vec<PathBuf>,
    /// Let workflows use declared HTTP endpoints that have a private or local address
    #[arg(long = "agentd-allow-private", requires = "agentd")]
    pub allow_private: bool,
    /// Let agentd open all files of this user, for a kernel without Landlock
    #[arg(long = "agentd-unconfined", requires = "agentd")]
    pub unconfined: bool,
}

pub(crate) fn duration(text: &str) -> Result<Duration, &'static str> {
    let allowed = Duration::from_millis(1)..=Duration::from_hours(30 * 24);
    let parsed = humantime::parse_duration(text).ok().filter(|duration| allowed.contains(duration));
    parsed.ok_or("must be a duration between 1ms and 30d, such as 90s, 10m or 2h")
}

fn rate(text: &str) -> Result<(u32, Duration), &'static str> {
    let parsed = text.split_once('/').and_then(|(count, span)| {
        let count = count.parse().ok().filter(|count| (1..=1_000_000).contains(count))?;
        let span = if span.starts_with(char::is_alphabetic) { duration(&format!("1{span}")) } else { duration(span) };
        Some((count, span.ok()?))
    });
    parsed.ok_or("must be a number from 1 to 1000000 and a duration, such as 10/30s or 5/s")
}

pub(crate) fn url(text: &str) -> Result<Url, &'static str> {
    let parsed = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    parsed.ok_or("must be a URL that starts with https:// or http://")
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("must be NAME=VALUE")
}
