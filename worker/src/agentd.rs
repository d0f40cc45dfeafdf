//! Does a step by running its workflow with agentd (profile `workflow-1`).

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde_json::{Map, Value, json};

use crate::answer::{Answer, Failure};
use crate::args::AgentdArgs;
use crate::child::{self, Children, Output};
use crate::exact;
use crate::folder::WorkDir;
use crate::log::shorten;
use crate::task::Task;

const CONFIG_FILE: &str = "agentd.json";
const CHECK_TIMEOUT: Duration = Duration::from_mins(1);
/// The worker writes these sections of the configuration, or relies on their defaults.
const OWN_SECTIONS: [&str; 4] = ["workflows", "store", "lifecycle", "a2a"];
const WORK: &str = "work";
const MAX_DEPTH: usize = 128;

pub struct Agentd {
    program: PathBuf,
    live: Value,
    test: Value,
    variables: Vec<(String, OsString)>,
    allow_private: bool,
    /// `None` with `--agentd-unconfined`.
    readable: Option<Vec<PathBuf>>,
}

impl Agentd {
    pub async fn new(args: &AgentdArgs, work_dir: &WorkDir) -> anyhow::Result<Option<Self>> {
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
            live: read_config(args.config.as_deref()).context("cannot use --agentd-config")?,
            test: read_config(args.test_config.as_deref()).context("cannot use --agentd-test-config")?,
            variables,
            allow_private: args.allow_private,
            readable: (!args.unconfined).then_some(readable),
        };
        agentd.check(&agentd.live, work_dir).await.context("cannot use agentd for live runs")?;
        if args.test_config.is_some() {
            agentd.check(&agentd.test, work_dir).await.context("cannot use agentd for test runs")?;
        }
        Ok(Some(agentd))
    }

    async fn check(&self, config: &Value, work_dir: &WorkDir) -> anyhow::Result<()> {
        let (folder, children) = (work_dir.temporary()?, Children::for_check("--agentd"));
        let empty =
            json!({ "steps": { "start": { "kind": "manual" }, "end": { "kind": "finish", "depends_on": ["start"] } } });
        let (config, path) = (with_workflow(config, &empty, "{}"), folder.for_try(1, false).await?);
        let output =
            tokio::time::timeout(CHECK_TIMEOUT, self.run(&config, &path, &["--validate-config"], &children)).await;
        folder.remove().await;
        let output = output??;
        ensure!(output.status.success(), "it {}", output.failure());
        Ok(())
    }

    /// A failure is not tried again: a workflow declares its own retries.
    pub async fn execute(
        &self,
        workflow: &Value,
        task: &Task,
        children: &Children,
        result: &mut String,
    ) -> Result<Answer, Failure> {
        let unfinished = |error: anyhow::Error| format!("The workflow did not finish: {error:#}");
        check_profile(workflow).map_err(|error| Failure::Escalate(unfinished(error)))?;
        let ending = self.run_workflow(workflow, task, children).await;
        let ending = ending.map_err(|error| Failure::crashed(unfinished(error)))?;
        let reason = ending["error"].as_str().filter(|text| !text.trim().is_empty());
        let reason = reason.unwrap_or("The workflow gave no reason.");
        match (ending["status"].as_str(), &ending["output"]) {
            (Some("completed"), Value::Object(fields)) => {
                *result = exact::to_string(&ending["output"]);
                Answer::from_json(fields.clone())
            }
            (Some("completed"), other) => Err(Failure::Escalate(format!(
                "The workflow must finish with an object that has output and summary, not with: {}",
                shorten(&other.to_string(), 300)
            ))),
            (Some("refused"), _) => Err(Failure::Escalate(reason.to_owned())),
            _ => Err(Failure::crashed(format!("The workflow failed: {reason}"))),
        }
    }

    /// Returns `{status, output, error}`. The exit status of agentd is not reliable: it depends on words in error texts.
    async fn run_workflow(&self, workflow: &Value, task: &Task, children: &Children) -> anyhow::Result<Value> {
        let config = if task.is_test() { &self.test } else { &self.live };
        let mut workflow = workflow.clone();
        if self.allow_private {
            allow_private(&mut workflow);
        }
        let config = with_workflow(config, &workflow, &first_inputs(task).await?);
        let output = self.run(&config, &task.folder, &[], children).await.context("agentd")?;
        let ending = exact::parse::<Value>(&String::from_utf8_lossy(&output.stdout))
            .ok()
            .filter(|ending| ending["status"].is_string());
        ending.with_context(|| format!("agentd {}", output.failure()))
    }

    async fn run(&self, config: &Value, folder: &Path, flags: &[&str], children: &Children) -> anyhow::Result<Output> {
        tokio::fs::write(folder.join(CONFIG_FILE), config.to_string()).await?;
        let mut command = child::command(&self.program, self.readable.as_deref());
        command.args(["-c", CONFIG_FILE]).args(flags).current_dir(folder).env_clear().envs(self.variables.clone());
        children.run(command, &[], progress_of).await
    }
}

fn read_config(file: Option<&Path>) -> anyhow::Result<Value> {
    let mut config = Map::new();
    if let Some(file) = file {
        let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
        config = serde_saphyr::from_str_with_options(&text, serde_saphyr::options! { strict_booleans: true })?;
    }
    if let Some(section) = OWN_SECTIONS.iter().find(|section| config.contains_key(**section)) {
        bail!("remove the section {section}: the worker controls it");
    }
    for (section, field, value) in [("agent", "name", "step"), ("security", "egress", "closed")] {
        let fields = config.entry(section).or_insert(json!({})).as_object_mut();
        fields.with_context(|| format!("{section} must be a map"))?.entry(field).or_insert(value.into());
    }
    ensure!(config["security"]["egress"] == "closed", "security.egress must be closed; declare each endpoint instead");
    // A workflow that is created at run time would evade the profile.
    config["security"]["workflows"] = json!({ "immutable": true });
    config.insert("store".to_owned(), json!({ "kind": "file", "file": { "path": "state" } }));
    Ok(config.into())
}

/// Quorate checks this at import, but the worker does not rely on its server.
fn check_profile(workflow: &Value) -> anyhow::Result<()> {
    let parsed = agentprocess::json::parse(workflow.to_string().as_bytes(), MAX_DEPTH).ok();
    let document = parsed.as_ref().and_then(|parsed| parsed.as_object()).context("it is not an object")?;
    let issues: Vec<_> = agentprocess::workflow::profile_issues(document).iter().map(ToString::to_string).collect();
    ensure!(issues.is_empty(), "the profile workflow-1 does not allow it:\n{}", issues.join("\n"));
    Ok(())
}

/// agentd takes this permission only on each step, where the profile forbids authors to set it.
fn allow_private(graph: &mut Value) {
    fn members<'a>(value: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
        value.get_mut(key).and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut)
    }
    for step in members(graph, "steps") {
        if step["kind"] == "http" {
            step["allow_private"] = true.into();
        } else {
            step.get_mut("body").into_iter().for_each(allow_private);
            members(step, "branches").for_each(allow_private);
        }
    }
}

/// The inputs are part of the configuration, which must stay the same for agentd to resume after a kill.
async fn first_inputs(task: &Task) -> anyhow::Result<String> {
    let earlier = tokio::fs::read(task.folder.join(CONFIG_FILE)).await.unwrap_or_default();
    let earlier: Value = serde_json::from_slice(&earlier).unwrap_or_default();
    match earlier["workflows"][1]["steps"]["start"]["inputs"]["json"].as_str() {
        Some(inputs) => Ok(inputs.to_owned()),
        None => Ok(escape_templates(&serde_json::to_string(task)?)),
    }
}

/// agentd expands `${…}` and `{{…}}` in its configuration. In valid JSON, both occur only inside of strings, where an
/// escape has the same meaning.
fn escape_templates(json: &str) -> String {
    json.replace('$', r"\u0024").replace("{{", r"\u007b\u007b")
}

/// Adds the author's workflow, and one that calls it once with the inputs.
fn with_workflow(config: &Value, workflow: &Value, inputs: &str) -> Value {
    let parsed = "{{steps.parse_inputs.output}}";
    let schema = workflow.pointer("/inputs/schema").cloned().unwrap_or(json!({}));
    let outer = json!({ "name": "outer", "steps": {
        "start": { "kind": "once", "inputs": { "json": inputs } },
        "parse_inputs": { "kind": "parse", "depends_on": ["start"], "format": "json", "text": "{{inputs.json}}" },
        // Without it, inputs that break the schema make the call hang.
        "check_inputs": { "kind": "validate", "depends_on": ["parse_inputs"], "value": parsed, "schema": schema },
        "call": { "kind": "workflow", "depends_on": ["check_inputs"], "name": WORK, "mode": "sync", "inputs": parsed },
        "end": { "kind": "finish", "depends_on": ["call"], "output": "{{steps.call.output}}" },
    } });
    let mut config = config.clone();
    config["workflows"] = json!([workflow, outer]);
    config["workflows"][0]["name"] = WORK.into();
    config
}

/// agentd logs events as JSON lines, and errors of its configuration as text.
fn progress_of(line: String) -> Option<String> {
    let Ok(event) = serde_json::from_str::<Value>(&line) else { return Some(line) };
    if event["event"] == "step.start" && event["run"].as_str()?.starts_with(WORK) {
        return Some(format!("workflow step {}", event["step"].as_str()?));
    }
    event["err"].as_str().or(event["msg"].as_str().filter(|_| event["level"] == "error")).map(str::to_owned)
}
