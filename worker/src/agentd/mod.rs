//! Does a step by running its workflow with agentd (profile `workflow-1`).
//!
//! The token of a claim changes with each renewal, so agentd does not have it. The worker is its gateway instead: `endpoint` stands in for
//! the servers of `--mcp-config`, and `calls` takes each call through the journal.

mod calls;
mod config;
mod endpoint;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use self::calls::Calls;
use self::endpoint::{Endpoint, SECRET_VARIABLE};
use crate::answer::{Failure, StepResult};
use crate::args::AgentdArgs;
use crate::child::{self, Children, Output};
use crate::exact;
use crate::folder::WorkDir;
use crate::log::shorten;
use crate::task::Task;
use crate::tools::{Caller, Toolbox};

const CONFIG_FILE: &str = "agentd.json";
const CHECK_TIMEOUT: Duration = Duration::from_mins(1);
const MAX_DEPTH: usize = 128;
/// The phrases with which agentd says that its configuration lacks a service. They only choose the note.
const UNDECLARED: [&str; 4] = ["is not declared under", "is not connected", "security.egress is", "http.endpoints"];
const LIMITED: &str = "The bindings limit the tools of this process, so its workflow can call only the MCP servers of --mcp-config.\n\
    The servers and HTTP endpoints in the configuration of agentd are left out, since their calls would bypass the journal.";

pub struct Agentd {
    program: PathBuf,
    live: Value,
    test: Value,
    variables: Vec<(String, OsString)>,
    allow_private: bool,
    /// The paths that agentd may read in its sandbox. `None` with `--agentd-unconfined`.
    readable: Option<Vec<PathBuf>>,
}

/// What one run of agentd needs.
struct Launch<'a> {
    config: Value,
    /// The endpoint's secret.
    secret: &'a str,
    folder: &'a Path,
}

impl Agentd {
    pub async fn new(args: &AgentdArgs, work_dir: &WorkDir, toolbox: &Toolbox) -> anyhow::Result<Option<Self>> {
        let Some(program) = &args.program else { return Ok(None) };
        let program = child::find_program(program).context("--agentd needs agentd 1.21, from the crate agentd-cli")?;
        let mut readable = vec![program.clone()];
        for path in &args.readable {
            readable.push(path.canonicalize().with_context(|| format!("--agentd-read {}", path.display()))?);
        }
        let mut variables = Vec::new();
        for name in &args.variables {
            let value =
                std::env::var_os(name).with_context(|| format!("--agentd-env {name}: the variable is not set"))?;
            variables.push((name.clone(), value));
        }
        let agentd = Self {
            program,
            live: config::read(args.config.as_deref()).context("cannot use --agentd-config")?,
            test: config::read(args.test_config.as_deref()).context("cannot use --agentd-test-config")?,
            variables,
            allow_private: args.allow_private,
            readable: (!args.unconfined).then_some(readable),
        };
        agentd.check(&agentd.live, work_dir, toolbox).await.context("cannot use agentd for live runs")?;
        if args.test_config.is_some() {
            agentd.check(&agentd.test, work_dir, toolbox).await.context("cannot use agentd for test runs")?;
        }
        Ok(Some(agentd))
    }

    async fn check(&self, config: &Value, work_dir: &WorkDir, toolbox: &Toolbox) -> anyhow::Result<()> {
        let endpoint = Endpoint::open(without_tools(toolbox)?).await.context("cannot open a port for its tools")?;
        let empty =
            json!({ "steps": { "start": { "kind": "manual" }, "end": { "kind": "finish", "depends_on": ["start"] } } });
        let mut config = config.clone();
        config::add_servers(&mut config, &endpoint.servers)?;
        config::add_workflow(&mut config, &empty, "{}");
        let (folder, children) = (work_dir.temporary()?, Children::for_check("--agentd"));
        let launch = Launch { config, secret: &endpoint.secret, folder: &folder.for_try(1, false).await? };
        let output = tokio::time::timeout(CHECK_TIMEOUT, self.run(launch, &["--validate-config"], &children)).await;
        folder.remove().await;
        let output = output??;
        ensure!(output.status.success(), "it {}", output.failure());
        Ok(())
    }

    /// Proposals end with their claim. A workflow that resumes in another claim would not make them again.
    pub fn may_resume(caller: &Caller<'_>) -> bool {
        !caller.toolbox.offered.iter().any(|tool| caller.rules.requires_proposal(&tool.path()))
    }

    /// A failure is not tried again: a workflow declares its own retries.
    pub async fn execute(
        &self,
        workflow: &Value,
        task: &Task,
        children: &Children,
        caller: &Caller<'_>,
        result: &mut String,
    ) -> Result<StepResult, Failure> {
        let unfinished = |error: anyhow::Error| format!("The workflow did not finish: {error:#}");
        check_profile(workflow).map_err(|error| Failure::Escalate(unfinished(error)))?;
        let mut calls = Calls::new(caller, children);
        let mut endpoint = Endpoint::open(calls.servers().await?)
            .await
            .map_err(|error| Failure::Broken(format!("The worker cannot open a port for a workflow: {error}")))?;
        let config = self.config(workflow, task, caller, &endpoint).await;
        let config = config.map_err(|error| Failure::Broken(format!("The worker cannot start agentd: {error:#}")))?;
        caller.start_workflow().await?;

        let ended = CancellationToken::new();
        let launch = Launch { config, secret: &endpoint.secret, folder: &task.folder };
        let run = async {
            let ending = self.run_workflow(launch, children).await;
            ended.cancel();
            Ok(ending)
        };
        let (ending, ()) = tokio::try_join!(run, calls.serve(&mut endpoint.calls, &ended))?;

        let failure = |note: String| match &calls.failed {
            Some(tool) => Failure::call_failed(tool, &note),
            None if caller.rules.exist() && UNDECLARED.iter().any(|words| note.contains(words)) => {
                Failure::Escalate(format!("{LIMITED}\n{note}"))
            }
            None => Failure::crashed(note),
        };
        let ending = ending.map_err(|error| failure(unfinished(error)))?;
        let reason = ending["error"].as_str().filter(|text| !text.trim().is_empty());
        let reason = reason.unwrap_or("The workflow gave no reason.");
        match (ending["status"].as_str(), &ending["output"]) {
            (Some("completed"), Value::Object(fields)) => {
                *result = exact::to_string(&ending["output"]);
                StepResult::from_json(fields.clone())
            }
            (Some("completed"), other) => Err(Failure::Escalate(format!(
                "The workflow must finish with an object that has output and summary, not with: {}",
                shorten(&other.to_string(), 300)
            ))),
            (Some("refused"), _) => Err(Failure::Escalate(reason.to_owned())),
            _ => Err(failure(format!("The workflow failed: {reason}"))),
        }
    }

    async fn config(
        &self,
        workflow: &Value,
        task: &Task,
        caller: &Caller<'_>,
        endpoint: &Endpoint,
    ) -> anyhow::Result<Value> {
        let granted = if task.is_test() { &self.test } else { &self.live };
        let mut config = if caller.rules.exist() { config::without_services(granted) } else { granted.clone() };
        config::add_servers(&mut config, &endpoint.servers)?;
        let mut workflow = workflow.clone();
        if self.allow_private {
            config::allow_private(&mut workflow);
        }
        config::add_workflow(&mut config, &workflow, &first_inputs(task).await?);
        Ok(config)
    }

    /// Returns `{status, output, error}`. The exit status of agentd is not reliable: it depends on words in error texts.
    async fn run_workflow(&self, launch: Launch<'_>, children: &Children) -> anyhow::Result<Value> {
        let output = self.run(launch, &[], children).await.context("agentd")?;
        let ending = exact::parse::<Value>(&String::from_utf8_lossy(&output.stdout))
            .ok()
            .filter(|ending| ending["status"].is_string());
        ending.with_context(|| format!("agentd {}", output.failure()))
    }

    async fn run(&self, launch: Launch<'_>, flags: &[&str], children: &Children) -> anyhow::Result<Output> {
        tokio::fs::write(launch.folder.join(CONFIG_FILE), launch.config.to_string()).await?;
        let mut command = child::command(&self.program, self.readable.as_deref());
        command.args(["-c", CONFIG_FILE]).args(flags).current_dir(launch.folder);
        command.env_clear().envs(self.variables.clone()).env(SECRET_VARIABLE, launch.secret);
        children.run(command, &[], progress_of).await
    }
}

/// Each server of `--mcp-config`, with an empty list.
fn without_tools(toolbox: &Toolbox) -> anyhow::Result<BTreeMap<String, Vec<rmcp::model::Tool>>> {
    let names = toolbox.server_names().context("cannot use --mcp-config")?;
    // agentd refuses to start with a server of this name.
    Ok(names.into_iter().filter(|name| name != "code").map(|name| (name, Vec::new())).collect())
}

/// Quorate checks this at import, but the worker does not rely on its server.
fn check_profile(workflow: &Value) -> anyhow::Result<()> {
    let parsed = agentprocess::json::parse(workflow.to_string().as_bytes(), MAX_DEPTH).ok();
    let document = parsed.as_ref().and_then(|parsed| parsed.as_object()).context("it is not an object")?;
    let issues: Vec<_> = agentprocess::workflow::profile_issues(document).iter().map(ToString::to_string).collect();
    ensure!(issues.is_empty(), "the profile workflow-1 does not allow it:\n{}", issues.join("\n"));
    Ok(())
}

/// The inputs are part of the workflow that calls the author's, which must stay the same for agentd to resume after a kill.
async fn first_inputs(task: &Task) -> anyhow::Result<String> {
    let earlier = tokio::fs::read(task.folder.join(CONFIG_FILE)).await.unwrap_or_default();
    match config::inputs(&serde_json::from_slice(&earlier).unwrap_or_default()) {
        Some(inputs) => Ok(inputs.to_owned()),
        None => Ok(config::escape_templates(&serde_json::to_string(task)?)),
    }
}

/// agentd logs events as JSON lines, and errors of its configuration as text.
fn progress_of(line: String) -> Option<String> {
    let Ok(event) = serde_json::from_str::<Value>(&line) else { return Some(line) };
    if event["event"] == "step.start" && event["run"].as_str()?.starts_with(config::WORK) {
        return Some(format!("workflow step {}", event["step"].as_str()?));
    }
    let message = event["msg"].as_str().or(event["error"].as_str()).filter(|_| event["level"] == "error");
    event["err"].as_str().or(message).map(str::to_owned)
}
