//! Executes the commands of the scenario files. `tests/scenarios/README.md` describes them.

mod call;
mod commands;
mod remember;

use std::collections::BTreeMap;
use std::error::Error;

use agentprocess::json::{Object, Value};
use goldenscript::{Command, Context};

use crate::args::Args;
use crate::json::{at, object, text};
use crate::names::{Names, span};
use crate::server::TestServer;
use crate::show;

type CommandOutput = Result<String, Box<dyn Error>>;

/// A call with its answer, for `replay` and `unchanged`.
#[derive(Clone)]
struct RecordedCall {
    actor: String,
    tool: String,
    arguments: Object,
    envelope: Value,
}

/// Runs a scenario file against a server.
pub struct Script<'w> {
    server: &'w dyn TestServer,
    names: Names,
    /// Number of the current scenario in the file. Process names and request ids end with it, so that scenarios do not
    /// interfere.
    scenario: u32,
    requests: u32,
    /// The last started run. Commands use it unless they name another.
    current_run: String,
    /// The runs of this scenario, each with an operator who can cancel it.
    started_runs: Vec<(&'static str, String)>,
    /// Last token by run and step.
    tokens: BTreeMap<(String, String), String>,
    /// Last work item by run and step.
    items: BTreeMap<(String, String), String>,
    /// Last snapshot by run.
    snapshots: BTreeMap<String, String>,
    /// Last URL by file.
    urls: BTreeMap<String, String>,
    recorded_calls: BTreeMap<String, RecordedCall>,
}

impl<'w> Script<'w> {
    pub fn new(server: &'w dyn TestServer) -> Self {
        let mut names = Names::default();
        for (actor, ..) in crate::server::ACTORS {
            names.identities.insert(server.identity(actor), (*actor).to_owned());
        }
        let described = server.call("a1", "describe", &Value::Object(Object::new())).unwrap_or(Value::Null);
        names.cap = at(&described, "data.limits.runDataBytes").and_then(Value::as_u64).unwrap_or(0);
        let mut script = Self {
            server,
            names,
            scenario: 0,
            requests: 0,
            current_run: String::new(),
            started_runs: Vec::new(),
            tokens: BTreeMap::new(),
            items: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            urls: BTreeMap::new(),
            recorded_calls: BTreeMap::new(),
        };
        script.start_scenario();
        script
    }

    /// Cancels the runs of the previous scenario, and forgets its names.
    fn start_scenario(&mut self) {
        for (operator, run) in std::mem::take(&mut self.started_runs) {
            let mut arguments = Object::new();
            arguments.set("runId", run).set("reason", "The scenario is over.").set("requestId", self.new_request_id());
            // Fails if the run has ended.
            let _ = self.server.call(operator, "cancel", &Value::Object(arguments));
        }
        self.server.evaluator().set_script(&[]);
        self.scenario += 1;
        self.names.reset(self.server.now(), format!("-s{}", self.scenario));
        self.current_run.clear();
        self.tokens.clear();
        self.items.clear();
        self.snapshots.clear();
        self.recorded_calls.clear();
    }

    fn new_request_id(&mut self) -> String {
        self.requests += 1;
        format!("q{}", self.requests)
    }

    fn dispatch(&mut self, command: &Command, prefix: Option<&str>) -> CommandOutput {
        let args = Args::of(command);
        let actor = prefix.unwrap_or("sam");
        let mut arguments = Object::new();
        match command.name.as_str() {
            "new" => {
                self.start_scenario();
                Ok(String::new())
            }
            "publish" => self.publish(actor, &args),
            "draft" => self.draft(actor, &args),
            "start" => {
                arguments.set("process", format!("{}{}", args.word(0)?, self.names.suffix));
                arguments.set("inputs", Object::new());
                for (key, value) in self.call_arguments(&args, &["mode"], &["inputs", "version"])?.iter() {
                    arguments.set(key, value.clone());
                }
                self.call(actor, "start_run", arguments, &args)
            }
            "get" => {
                arguments.set("runId", self.run_id(&args));
                self.call(actor, "get_run", arguments, &args)
            }
            "claim" => {
                arguments.set("runId", self.run_id(&args)).set("stepId", args.word(0)?);
                self.call(actor, "claim", arguments, &args)
            }
            tool @ ("renew" | "submit" | "escalate") => self.call_with_token(actor, tool, &args),
            "decide" => self.decide(actor, &args),
            "cancel" => {
                arguments.set("runId", self.run_id(&args));
                arguments.set("reason", args.get("reason").unwrap_or("No longer needed."));
                self.call(actor, "cancel", arguments, &args)
            }
            "event" => {
                arguments.set("runId", self.run_id(&args)).set("name", args.word(0)?);
                for (key, value) in self.call_arguments(&args, &[], &["data"])?.iter() {
                    arguments.set(key, value.clone());
                }
                self.call(actor, "send_event", arguments, &args)
            }
            "upload" => self.upload(actor, &args),
            "work" | "runs" | "processes" => {
                arguments = self.call_arguments(&args, &["state"], &["limit", "inputs"])?;
                if let Some(process) = args.get("process") {
                    arguments.set("process", format!("{process}{}", self.names.suffix));
                }
                if let Some(cursor) = args.get("cursor") {
                    arguments.set("cursor", self.names.value(cursor));
                }
                let tool = match command.name.as_str() {
                    "work" => "get_work",
                    "runs" => "list_runs",
                    _ => "list_processes",
                };
                self.call(actor, tool, arguments, &args)
            }
            "describe" => self.call(actor, "describe", arguments, &args),
            "call" => {
                let arguments = object(&self.names.fill(args.words().get(1).map_or("{}", String::as_str)))?;
                let tool = args.word(0)?.to_owned();
                let envelope = self.call_tool(actor, &tool, &arguments)?;
                self.print(&tool, &envelope, &args)
            }
            "replay" => self.replay(prefix, &args),
            "unchanged" => self.unchanged(&args),
            "fetch" => self.fetch(&args),
            "advance" => {
                self.server.advance(span(args.word(0)?).ok_or("advance takes a duration")?);
                Ok(String::new())
            }
            "pass" => {
                self.server.advance_without_timers(span(args.word(0)?).ok_or("pass takes a duration")?);
                Ok(String::new())
            }
            "evaluator" => {
                self.server.evaluator().set_script(args.words());
                Ok(String::new())
            }
            "evaluated" => {
                let requests = self.server.evaluator().requests();
                let last = requests.last().map_or(Value::Null, |request| self.names.with_names(request));
                let shown = show::paths(&last, args.get("show").unwrap_or(""));
                Ok(format!("{} requests\n{shown}", requests.len()))
            }
            "notifications" => {
                let mut sent = self.server.notifications();
                sent.retain(|n| self.started_runs.iter().any(|(_, run)| run == text(n, "runId")));
                let lines: String = sent.iter().map(|n| show::notification(&self.names.with_names(n))).collect();
                Ok(if lines.is_empty() { "none\n".to_owned() } else { lines })
            }
            other => Err(format!("there is no command {other}").into()),
        }
    }
}

impl goldenscript::Runner for Script<'_> {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> CommandOutput {
        let args = Args::of(command);
        let Some(times) = args.get("times") else { return self.dispatch(command, context.prefix.as_deref()) };
        for n in 1..=times.parse::<u32>()? {
            self.names.set("n", &n.to_string());
            self.dispatch(command, context.prefix.as_deref())?;
        }
        Ok(format!("{times} times\n"))
    }
}
