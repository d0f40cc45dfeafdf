//! The options of a gateway, without those of its listeners.

use std::path::PathBuf;
use std::time::Duration;

use clap::value_parser;

use crate::args::{Connection, duration};

#[derive(clap::Args)]
pub struct GatewayArgs {
    /// JSON file whose `mcpServers` have your tools. The accepted ones are in the file beside it that ends with .lock.json
    #[arg(long, value_name = "FILE", required = true)]
    pub(super) mcp_config: Option<PathBuf>,
    /// Take calls without a claim: reads pass, and each other call becomes a run of this process
    #[arg(long, value_name = "PROCESS")]
    pub(super) hold: Option<String>,
    /// Give tools to the steps of this process; repeat it for several
    #[arg(long, value_name = "NAME")]
    pub(super) process: Vec<String>,
    /// How long after the end of a pending call the same call gets its result
    #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = duration)]
    pub(super) repeat_window: Duration,
    /// How long a pending call may wait. If it has not begun by then, it is never executed
    #[arg(long, value_name = "SPAN", default_value = "7d", value_parser = lifetime)]
    pub(super) expire_after: Duration,
    /// Limit for the pending calls of one agent
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u16).range(1..=1000))]
    pub(super) max_held: u16,
    /// Limit for the running calls of one tool server
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = value_parser!(u16).range(1..=10_000))]
    pub(super) max_calls: u16,
    /// Tool that agents may also call in test runs; `*` matches any text; repeat it for several
    #[arg(long, value_name = "SERVER/TOOL")]
    pub(super) test_tool: Vec<String>,
    #[command(flatten)]
    pub(super) connection: Connection,
}

fn lifetime(text: &str) -> Result<Duration, &'static str> {
    let allowed = Duration::from_secs(1)..=Duration::from_hours(366 * 24);
    humantime::parse_duration(text)
        .ok()
        .filter(|span| allowed.contains(span))
        .ok_or("must be from 1s to 366d, such as 7d")
}
