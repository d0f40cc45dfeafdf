//! Checks the options at start, and holds what all steps share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::bail;
use quorate_views::server::{AgentSteps, DescribeAnswer, Limits, ListAnswer, ListedProcess};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::agentd::Agentd;
use crate::args::{Args, Mode};
use crate::folder::WorkDir;
use crate::health::Health;
use crate::log::log;
use crate::metrics::Metrics;
use crate::model::Model;
use crate::rate::{StartPermit, StartRateLimiter};
use crate::script::Script;
use crate::server::{CALL_TIMEOUT, COPY_PROFILE, COPY_REFUSAL, CallError, Role, Server, TOOLS_PROFILE, own_profiles};
use crate::tools::{Holder, Journal, Toolbox};
use crate::transport;
use crate::views::{self, RawFields};

/// Time limit of the first call. It is short, so that a wrong token or address is reported soon.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(9);
pub const DEFAULT_UPLOAD_BYTES: u64 = 10 << 20;
/// The profile of a server that takes claims back, and reports of their usage (CLAIM-GIVE-BACK).
const CLAIMS_PROFILE: &str = "quorate-claims-1";
/// The profile of a server whose submissions can take the next step (WORK-TAKE).
const TAKE_PROFILE: &str = "quorate-take-1";
/// The server's limit for the processes and for the steps of a take.
const FILTER_NAMES_MAX: usize = 64;

pub struct Worker {
    pub args: Args,
    pub server: Server,
    pub description: Description,
    pub metrics: Metrics,
    pub work_dir: WorkDir,
    pub script: Option<Script>,
    pub model: Option<Model>,
    pub agentd: Option<Agentd>,
    pub toolbox: Arc<Toolbox>,
    pub health: Arc<Health>,
    pub rate: StartRateLimiter,
    /// Whether the worker wants any step that its options allow. Otherwise it has to choose from a list.
    pub wants_all: AtomicBool,
    /// Whether the worker has been told to stop.
    pub is_draining: AtomicBool,
}

/// What the worker needs of the answer of `describe`. Another server may have other types in the other fields.
#[derive(Deserialize)]
#[serde(try_from = "RawFields")]
pub struct Description {
    lease: Duration,
    max_upload_bytes: Option<u64>,
    tools: Vec<String>,
    profiles: Vec<String>,
    limits: Limits,
}

impl TryFrom<RawFields> for Description {
    type Error = serde_json::Error;

    fn try_from(answer: RawFields) -> serde_json::Result<Self> {
        let lease_seconds: f64 = answer.required(DescribeAnswer::LEASE_SECONDS)?;
        Ok(Self {
            lease: Duration::try_from_secs_f64(lease_seconds.min(u32::MAX.into())).map_err(serde::de::Error::custom)?,
            max_upload_bytes: answer.or_default(DescribeAnswer::MAX_UPLOAD_BYTES)?,
            tools: answer.required(DescribeAnswer::TOOLS)?,
            profiles: answer.or_default(DescribeAnswer::PROFILES)?,
            limits: answer.view(DescribeAnswer::LIMITS).unwrap_or_default(),
        })
    }
}

impl Description {
    pub fn lease(&self) -> Duration {
        self.lease
    }

    pub fn max_upload_bytes(&self) -> u64 {
        self.max_upload_bytes.unwrap_or(DEFAULT_UPLOAD_BYTES)
    }

    pub fn max_run_data_bytes(&self) -> u64 {
        self.limits.run_data_bytes.unwrap_or(u64::MAX)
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
        let ca_file = args.connection.ca_file.as_deref();
        let http = transport::http(ca_file)?;
        let work_dir = WorkDir::open(args.work_dir.as_deref())?;
        let script = Script::new(&args.command, args.limits.max_output)?;
        let toolbox = Arc::new(Toolbox::new(&args.model, ca_file).await?);
        let agentd = Agentd::new(&args.agentd, &work_dir, &toolbox).await?;
        let model = Model::new(&args.model, &http, toolbox.clone(), metrics.model_tokens.clone()).await?;
        let records_calls = script.is_some() || model.is_some() || args.model.mcp_config.is_some();
        let profiles = records_calls.then(|| own_profiles(&args.connection));
        let server = Server::new(Role::Worker, &args.connection, profiles, http, metrics.failed_calls.clone())?;
        server.credentials.token().await?;
        let description = describe(&server, args.once).await?;
        if description.profiles.iter().any(|profile| profile == COPY_PROFILE) && !args.connection.allow_copy {
            bail!(COPY_REFUSAL);
        }
        for name in unpublished(&server, &args.process).await? {
            // No error: a service can start first, and a retired process can still have runs.
            log!("--process {name}: no such process is published");
        }
        let rate = StartRateLimiter::new(args.limits.rate);
        let wants_all = ((script.is_some() || model.is_some())
            && args.process.len().max(args.step.len()) <= FILTER_NAMES_MAX)
            .into();
        let worker = Self {
            args,
            server,
            description,
            metrics,
            work_dir,
            script,
            model,
            agentd,
            toolbox,
            health,
            rate,
            wants_all,
            is_draining: false.into(),
        };
        match worker.unknown_step().await {
            Some(problem) if worker.args.once => bail!(problem),
            // A service can start before its process is published.
            Some(problem) => log!("warning: {problem}"),
            None => (),
        }
        Ok(worker)
    }

    /// Whether the server has the tools `quorate_give_back` and `quorate_report`.
    pub fn takes_claims_back(&self) -> bool {
        self.has_profile(CLAIMS_PROFILE)
    }

    pub fn journal<'a>(&self, holder: &'a dyn Holder) -> Journal<'a> {
        if self.has_profile(TOOLS_PROFILE) { Journal::new(holder) } else { Journal::absent() }
    }

    /// The argument `take` of a submission, and the turn for that step, if the worker can start another one.
    pub fn next_take(&self) -> Option<(Value, StartPermit)> {
        let is_healthy = self.health.problem().is_none() && self.health.choices().is_some();
        if !(is_healthy && self.wants_all.load(Ordering::Relaxed) && self.has_profile(TAKE_PROFILE)) {
            return None;
        }
        let mut take = json!({ "processes": self.args.process, "steps": self.args.step });
        match self.args.mode {
            Mode::Live => take["mode"] = "live".into(),
            Mode::Test => take["mode"] = "test".into(),
            Mode::All => (),
        }
        Some((take, self.rate.try_turn()?))
    }

    fn has_profile(&self, name: &str) -> bool {
        self.description.profiles.iter().any(|profile| profile == name)
    }

    /// Says so if no `--step` is one of a published process. A single unknown one may belong to a process that comes later.
    async fn unknown_step(&self) -> Option<String> {
        let first = self.args.step.first()?;
        if !self.has_profile(TOOLS_PROFILE) {
            return None;
        }
        let filters = self.args.process.iter().map(|process| json!({ "process": process }));
        let mut known = Vec::new();
        for filter in filters.chain(self.args.process.is_empty().then(|| json!({}))) {
            let found: Value = self.server.call("quorate_steps", &filter, FIRST_CALL_TIMEOUT).await.ok()?;
            known.extend(views::strict::<AgentSteps>(&found).ok()?.steps);
        }
        let problem = |step: &str| {
            let similar = agentprocess::most_similar(step, known.iter().map(String::as_str));
            format!(
                "--step {step}: No such step{}",
                similar.map_or(".".to_owned(), |name| format!("; did you mean {name}?"))
            )
        };
        if self.args.step.iter().all(|step| !known.contains(step)) {
            return Some(problem(first));
        }
        for step in self.args.step.iter().filter(|step| !known.contains(step)) {
            log!("warning: {}", problem(step));
        }
        None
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
        let page: ListAnswer<ListedProcess> =
            views::lenient(&server.call("list_processes", &arguments, CALL_TIMEOUT).await?);
        missing.retain(|name| !page.items.iter().any(|item| item.name == *name));
        let Some(cursor) = page.next_cursor else { break };
        arguments["cursor"] = cursor.into();
    }
    Ok(missing)
}
