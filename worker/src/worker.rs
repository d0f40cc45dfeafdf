//! Checks the options at start, and holds what all steps share.

use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::agentd::Agentd;
use crate::args::Args;
use crate::folder::WorkDir;
use crate::health::Health;
use crate::log::log;
use crate::metrics::Metrics;
use crate::model::Model;
use crate::rate::Rate;
use crate::script::Script;
use crate::server::{CALL_TIMEOUT, CallError, Server};
use crate::transport;

/// Short, so that a wrong token or address is reported soon.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(9);
pub const DEFAULT_UPLOAD_BYTES: u64 = 10 << 20;
/// The profile of a server that takes claims back, and reports of their usage (CLAIM-GIVE-BACK).
const CLAIMS_PROFILE: &str = "quorate-claims-1";
/// A cluster gains the profile when its upgrade ends.
const PROFILE_CHECK_INTERVAL: Duration = Duration::from_mins(1);

pub struct Worker {
    pub args: Args,
    pub server: Server,
    pub description: Description,
    pub metrics: Metrics,
    pub work_dir: WorkDir,
    pub script: Option<Script>,
    pub model: Option<Model>,
    pub agentd: Option<Agentd>,
    pub health: Arc<Health>,
    pub rate: Rate,
    /// When the server last lacked [`CLAIMS_PROFILE`]. `None` if it has the profile.
    lacked_profile: Mutex<Option<Instant>>,
}

/// The result of `describe`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Description {
    lease_seconds: u32,
    max_upload_bytes: Option<u64>,
    tools: Vec<String>,
    #[serde(default)]
    profiles: Vec<String>,
    #[serde(default)]
    limits: Value,
}

impl Description {
    pub fn lease(&self) -> Duration {
        Duration::from_secs(self.lease_seconds.into())
    }

    pub fn max_upload_bytes(&self) -> u64 {
        self.max_upload_bytes.unwrap_or(DEFAULT_UPLOAD_BYTES)
    }

    pub fn max_run_data_bytes(&self) -> u64 {
        self.limits["runDataBytes"].as_u64().unwrap_or(u64::MAX)
    }

    fn lacks_claims_profile(&self) -> Option<Instant> {
        (!self.profiles.iter().any(|profile| profile == CLAIMS_PROFILE)).then(Instant::now)
    }

    pub fn offers(&self, tool: &str) -> bool {
        self.tools.iter().any(|offered| offered == tool)
    }
}

impl Worker {
    /// A mistake in the options fails here, and not as an escalation of every step.
    pub async fn start(args: Args) -> anyhow::Result<Self> {
        let metrics = Metrics::new();
        metrics.slots.set(args.limits.concurrency.into());
        let health = Arc::new(Health::new(args.limits.concurrency.into(), metrics.broken.clone()));
        if let Some(address) = args.metrics_listen {
            metrics.serve(address, health.clone()).await?;
        }
        let http = transport::http(args.connection.ca_file.as_deref())?;
        let work_dir = WorkDir::open(args.work_dir.as_deref())?;
        let script = Script::new(&args.command, args.limits.max_output)?;
        let agentd = Agentd::new(&args.agentd, &work_dir).await?;
        let model = Model::new(&args.model, &http, metrics.model_tokens.clone()).await?;
        let server = Server::new(&args.connection, http, metrics.failed_calls.clone()).await?;
        let description = describe(&server, args.once).await?;
        for name in unpublished(&server, &args.process).await? {
            // No error: a service can start first, and a retired process can still have runs.
            log!("--process {name}: no such process is published");
        }
        if args.mode.is_none() {
            log!("warning: this worker does the steps of test runs, too; choose with --mode live, test or all");
        }
        let (rate, lacked_profile) = (Rate::new(args.limits.rate), description.lacks_claims_profile().into());
        Ok(Self { args, server, description, metrics, work_dir, script, model, agentd, health, rate, lacked_profile })
    }

    /// Whether the server has the tools `quorate_give_back` and `quorate_report`.
    pub async fn takes_claims_back(&self) -> bool {
        let mut lacked = self.lacked_profile.lock().await;
        if lacked.is_some_and(|at| at.elapsed() > PROFILE_CHECK_INTERVAL) {
            let description = self.server.call::<Description>("describe", &json!({}), FIRST_CALL_TIMEOUT).await;
            *lacked = description.map_or_else(|_| Some(Instant::now()), |new| new.lacks_claims_profile());
        }
        lacked.is_none()
    }
}

/// A service waits for its server.
async fn describe(server: &Server, once: bool) -> anyhow::Result<Description> {
    loop {
        match server.call("describe", &json!({}), FIRST_CALL_TIMEOUT).await {
            Ok(description) => return Ok(description),
            Err(CallError::Unavailable(reason)) if !once => log!("waiting for the server: {reason}"),
            Err(error) => bail!("cannot use the server (check --server and the token): {error}"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn unpublished(server: &Server, names: &[String]) -> Result<Vec<String>, CallError> {
    let (mut missing, mut arguments) = (names.to_vec(), json!({}));
    while !missing.is_empty() {
        let page: Value = server.call("list_processes", &arguments, CALL_TIMEOUT).await?;
        missing.retain(|name| !page["items"].as_array().into_iter().flatten().any(|item| item["name"] == *name));
        let Some(cursor) = page["nextCursor"].as_str() else { break };
        arguments["cursor"] = cursor.into();
    }
    Ok(missing)
}
