//! The commands that need more than one call, or no call.

use std::error::Error;

use agentprocess::json::{Object, Value};

use super::{CommandOutput, Script};
use crate::args::{Args, base64};
use crate::json::{differences, object, parse, without_urls};
use crate::server::{group_of, org_of};
use crate::sketch;

impl Script<'_> {
    pub(super) fn run_id(&self, args: &Args) -> String {
        args.get("run").map_or_else(|| self.current_run.clone(), |name| self.names.value(name))
    }

    /// Converts a command's arguments to those of a call: `texts` to strings, and `values` from JSON.
    pub(super) fn call_arguments(
        &self,
        args: &Args,
        texts: &[&str],
        values: &[&str],
    ) -> Result<Object, Box<dyn Error>> {
        let mut out = Object::new();
        for key in texts {
            if let Some(text) = args.get(key) {
                out.set(*key, self.names.fill(text));
            }
        }
        for key in values {
            if let Some(text) = args.get(key) {
                out.set(*key, parse(&self.names.fill(text))?);
            }
        }
        if let Some(evidence) = args.get("evidence") {
            out.set("evidence", self.evidence(&self.names.fill(evidence))?);
        }
        Ok(out)
    }

    /// Parses evidence: either JSON, or items such as `link/https://x.example/1 file/f1`.
    pub(super) fn evidence(&self, text: &str) -> Result<Value, Box<dyn Error>> {
        if text.starts_with('[') {
            return Ok(parse(text)?);
        }
        let mut items = Vec::new();
        for word in text.split_whitespace() {
            let (kind, reference) = word.split_once('/').ok_or("evidence is kind/ref")?;
            let mut item = Object::new();
            item.set("kind", kind).set("ref", self.names.value(reference));
            items.push(Value::Object(item));
        }
        Ok(Value::Array(items))
    }

    /// A call that needs a token. By default, this is the last token of the step.
    pub(super) fn call_with_token(&mut self, actor: &str, tool: &str, args: &Args) -> CommandOutput {
        let step = args.word(0)?;
        let token = match args.get("token") {
            Some(name) => self.names.value(&self.names.fill(name)),
            None => self.tokens.get(&(self.run_id(args), step.to_owned())).cloned().ok_or("the step has no token")?,
        };
        let mut arguments = Object::new();
        arguments.set("token", token);
        let more = match tool {
            "submit" => {
                let mut more = self.call_arguments(args, &["summary", "next", "reason"], &["output"])?;
                if more.get("output").is_none() {
                    more.set("output", Object::new());
                }
                if more.get("summary").is_none() {
                    more.set("summary", "Done.");
                }
                more
            }
            "escalate" => {
                let mut more = self.call_arguments(args, &["note"], &[])?;
                if more.get("note").is_none() {
                    more.set("note", "Blocked.");
                }
                more
            }
            _ => self.call_arguments(args, &["progress"], &[])?,
        };
        more.iter().for_each(|(key, value)| {
            arguments.set(key, value.clone());
        });
        self.call(actor, tool, arguments, args)
    }

    /// `decide STEP DECISION`. By default, uses the step's open work item and the current snapshot.
    pub(super) fn decide(&mut self, actor: &str, args: &Args) -> CommandOutput {
        let (step, decision) = (args.word(0)?, args.word(1)?);
        let run = self.run_id(args);
        if args.get("item").is_none() || args.get("snapshot").is_none() {
            let mut arguments = Object::new();
            arguments.set("runId", run.clone());
            self.call_tool(actor, "get_run", &arguments)?;
        }
        let item = match args.get("item") {
            Some(name) => self.names.value(name),
            None => self.items.get(&(run.clone(), step.to_owned())).cloned().unwrap_or_else(|| "w_none".to_owned()),
        };
        let snapshot = match args.get("snapshot") {
            Some(name) => self.names.value(name),
            None => self.snapshots.get(&run).cloned().unwrap_or_else(|| "none".to_owned()),
        };
        let mut arguments = Object::new();
        arguments.set("runId", run).set("workItemId", item).set("snapshot", snapshot).set("decision", decision);
        for (key, value) in self.call_arguments(args, &["summary", "next", "reason", "note"], &["output"])?.iter() {
            arguments.set(key, value.clone());
        }
        self.call(actor, "decide", arguments, args)
    }

    /// `publish NAME STEP…`, or `publish NAME file=x` for `tests/scenarios/processes/x.md`.
    pub(super) fn publish(&mut self, actor: &str, args: &Args) -> CommandOutput {
        let (name, source) = self.document(args)?;
        match self.server.publish(org_of(actor), &source, &group_of) {
            Ok(published) if args.get("show") == Some("version") => Ok(format!("{name} v{}\n", published.version)),
            Ok(_) => Ok(String::new()),
            Err(issues) => Err(issues.join("\n  ").into()),
        }
    }

    /// `draft NAME STEP…`: imports a process without publishing it.
    pub(super) fn draft(&mut self, actor: &str, args: &Args) -> CommandOutput {
        let (_, source) = self.document(args)?;
        match self.server.import(org_of(actor), &source) {
            Ok(_) => Ok(String::new()),
            Err(issues) => Err(issues.join("\n  ").into()),
        }
    }

    /// The name and text of a document. `ends=crlf` changes its line ends.
    fn document(&self, args: &Args) -> Result<(String, String), Box<dyn Error>> {
        let name = &self.names.fill(args.word(0)?);
        let full = format!("{name}{}", self.names.suffix);
        let source = match args.get("file") {
            Some(file) => {
                let path = format!("{}/../tests/scenarios/processes/{file}.md", env!("CARGO_MANIFEST_DIR"));
                std::fs::read_to_string(&path).map_err(|e| format!("{path}: {e}"))?.replacen(
                    &format!("name: {name}\n"),
                    &format!("name: {full}\n"),
                    1,
                )
            }
            None => {
                let extra: Vec<_> = ["inputs", "requires"]
                    .iter()
                    .filter_map(|key| args.get(key).map(|value| format!("{key}: {value}")))
                    .collect();
                let body = args.get("body").map_or_else(|| format!("\nAbout {name}.\n"), |b| self.names.fill(b));
                sketch::document(&full, args.get("description").unwrap_or("d"), &extra, &args.words()[1..], &body)
            }
        };
        let source = if args.get("ends") == Some("crlf") { source.replace('\n', "\r\n") } else { source };
        Ok((name.clone(), source))
    }

    /// `replay LABEL`: repeats a call, by another actor if the command has a prefix.
    pub(super) fn replay(&mut self, actor: Option<&str>, args: &Args) -> CommandOutput {
        let recorded = self.recorded_calls.get(args.word(0)?).cloned().ok_or("there is no call with this label")?;
        let actor = actor.unwrap_or(&recorded.actor);
        let mut arguments = recorded.arguments.clone();
        for (key, value) in object(&self.names.fill(args.get("set").unwrap_or("{}")))?.iter() {
            arguments.set(key, value.clone());
        }
        for key in args.get("unset").unwrap_or("").split_whitespace() {
            arguments.remove(key);
        }
        let envelope = self.call_tool(actor, &recorded.tool, &arguments)?;
        if without_urls(&envelope).to_string() == without_urls(&recorded.envelope).to_string() {
            return Ok("the original result\n".to_owned());
        }
        self.print(&recorded.tool, &envelope, args)
    }

    /// `unchanged LABEL`: repeats a read, and prints the paths that differ.
    pub(super) fn unchanged(&mut self, args: &Args) -> CommandOutput {
        let recorded = self.recorded_calls.get(args.word(0)?).cloned().ok_or("there is no call with this label")?;
        let envelope = self.call_tool(&recorded.actor, &recorded.tool, &recorded.arguments)?;
        let mut paths = Vec::new();
        differences("", &without_urls(&recorded.envelope), &without_urls(&envelope), &mut paths);
        if paths.is_empty() { Ok("unchanged\n".to_owned()) } else { Ok(format!("changed: {}\n", paths.join(", "))) }
    }

    pub(super) fn fetch(&mut self, args: &Args) -> CommandOutput {
        let url = match args.get("url") {
            Some(name) => self.names.value(name),
            None => self.urls.get(&self.names.value(args.word(0)?)).cloned().ok_or("the file has no url yet")?,
        };
        match self.server.open(&url) {
            Ok(bytes) => {
                Ok(format!("{} bytes: {}\n", bytes.len(), String::from_utf8_lossy(&bytes[..bytes.len().min(40)])))
            }
            Err(status) => Err(format!("status {status}").into()),
        }
    }

    pub(super) fn upload(&mut self, actor: &str, args: &Args) -> CommandOutput {
        let name = args.word(0)?;
        let mut arguments = Object::new();
        arguments.set("fileName", name).set("contentType", args.get("type").unwrap_or("text/plain"));
        let text = self.names.fill(args.get("text").unwrap_or("some bytes"));
        arguments.set("contentBase64", base64(text.as_bytes()));
        self.call(actor, "upload", arguments, args)
    }
}
