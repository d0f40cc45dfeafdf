//! `quorate webhooks try`.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use agentprocess::json::Object;
use agentprocess::{IssueList, Process};
use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_model::inbound::{self, Content, Delivery, Headers, Inputs, Intent, Request};
use quorate_proto::bindings::{InboundAction, InboundWebhook};
use quorate_proto::inbound::InboundMode;
use quorate_service::api::webhooks::{BODY_BYTES_MAX, check_signature};
use quorate_statemachine::shard::run_keys::{key_of, look_alike};
use quorate_views::{Raw, View};
use quorate_worker::read_text;

use super::bindings::{FILE_NAME, read_bindings, read_offline};
use super::file::ProcessFile;
use crate::output::terminal::line;

/// Show what an inbound webhook would do with a saved delivery, without a server
///
/// Exits with status 1 if it would be refused. It cannot know which runs are open.
///
///   quorate webhooks try processes/triage issues opened.json -H 'X-GitHub-Event: issues' -H 'X-GitHub-Delivery: 1'
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Try {
    /// The folder with the PROCESS.md and the bindings.yaml
    folder: PathBuf,
    /// Name of the webhook
    webhook: String,
    /// The body, or header lines with an empty line and the body after them
    #[arg(value_name = "FILE")]
    delivery: PathBuf,
    /// A header of the request
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE")]
    headers: Vec<String>,
    /// Use this file in place of the folder's bindings
    #[arg(long, value_name = "FILE")]
    bindings: Option<PathBuf>,
    /// Also check the signature with the secret in this file. The timestamp may be old
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
}

impl Try {
    pub(super) fn run(&self, json: bool) -> anyhow::Result<()> {
        let process = ProcessFile::read(&self.folder)?.document(json)?.process;
        let file = read_bindings(&self.bindings.clone().unwrap_or_else(|| self.folder.join(FILE_NAME)))?;
        let (file, warnings) = read_offline(file.as_bytes(), &process)?;
        let bindings = file.bindings;
        let webhook = bindings.inbound.get(&self.webhook).with_context(|| {
            let names: Vec<_> = bindings.inbound.keys().map(String::as_str).collect();
            format!("the bindings have no inbound webhook {}; they have: {}", self.webhook, names.join(", "))
        })?;
        for warning in warnings.iter().filter(|warning| warning.contains("inbound.")) {
            eprintln!("warning: {warning}");
        }
        let (mut headers, body) = read_delivery(&self.delivery)?;
        for text in &self.headers {
            headers.extend([header(text).with_context(|| format!("--header {text}: write NAME: VALUE"))?]);
        }
        let judge = |delivery| judge(delivery, webhook, &process, bindings.rules.key.as_deref());
        let inputs = Inputs { fields: Some(&process.inputs), key: bindings.rules.key.as_deref() };
        let request =
            self.signature(webhook, &headers, &body)?.map(|()| inbound::read(webhook, inputs, &headers, &body));
        let results = match request {
            Err(why) => vec![outcome(Outcome::Unverified, None, why)],
            Ok(Request::Challenge(text)) => vec![outcome(Outcome::Challenge, None, format!("Echoes {text}"))],
            Ok(Request::One(delivery)) => vec![judge(delivery)],
            Ok(Request::Several(deliveries)) => deliveries.into_iter().map(judge).collect(),
        };
        let is_refused = results.iter().any(|tried| matches!(tried.result, Outcome::Refused | Outcome::Unverified));
        if json {
            let mut all = Object::new();
            all.set("signatureChecked", self.secret_file.is_some());
            all.set("results", results.into_json());
            println!("{all}");
        } else {
            for TriedDelivery { result, id, reason, fields, note } in results {
                let id = id.as_deref().map(line).filter(|id| !id.is_empty()).map_or_default(|id| format!(" {id}"));
                println!("{}{id}: {}", result.as_str(), line(&reason));
                for (name, value) in fields.iter().flat_map(Object::iter) {
                    println!("  {}", line(&format!("{name}: {value}")));
                }
                if let Some(note) = note.as_str() {
                    println!("  {}", line(note));
                }
            }
            if self.secret_file.is_none() {
                eprintln!("note: the signature is not checked; to check it, add --secret-file");
            }
        }
        ensure!(!is_refused, "the webhook would refuse this request");
        Ok(())
    }

    fn signature(
        &self,
        webhook: &InboundWebhook,
        headers: &Headers,
        body: &[u8],
    ) -> anyhow::Result<Result<(), String>> {
        let Some(path) = &self.secret_file else { return Ok(Ok(())) };
        let secret = read_text(path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(check_signature(webhook, headers, body, &[secret.trim().to_owned()], None))
    }
}

#[derive(Clone, Copy, View)]
enum Outcome {
    Accepted,
    Ignored,
    Refused,
    Unverified,
    Challenge,
}

#[derive(View)]
struct TriedDelivery {
    result: Outcome,
    id: Option<String>,
    reason: String,
    /// Only an accepted delivery has this field and the next one.
    #[view(optional)]
    fields: Option<Object>,
    #[view(optional)]
    note: Raw<Option<String>>,
}

fn outcome(result: Outcome, id: Option<String>, reason: String) -> TriedDelivery {
    TriedDelivery { result, id, reason, fields: None, note: Raw::default() }
}

fn judge(
    Delivery { id, wish }: Delivery,
    webhook: &InboundWebhook,
    process: &Process,
    key: Option<&str>,
) -> TriedDelivery {
    let (note, Content { fields, absent, target, is_test_only }) = match wish {
        Intent::Act(content) => (content.note(), content),
        Intent::Ignored(reason) => return outcome(Outcome::Ignored, id, reason),
        Intent::Invalid(refusal) => return outcome(Outcome::Refused, id, refusal.message),
    };
    let action = match &webhook.action {
        InboundAction::EventByRun { name, .. } if is_test_only && webhook.modes.fixed != Some(InboundMode::Live) => {
            format!("Sends {name} to the run {target}, if that is a test run.")
        }
        _ if is_test_only && webhook.modes.fixed != Some(InboundMode::Test) => {
            return outcome(Outcome::Ignored, id, inbound::TEST_IGNORED.to_owned());
        }
        InboundAction::EventByKey { name, .. } => format!("Sends {name} to the open run with the key {target}."),
        InboundAction::EventByRun { name, .. } => format!("Sends {name} to the run {target}."),
        InboundAction::Start => {
            let mut issues = IssueList::default();
            process.inputs.validate("inputs", &fields, &mut issues);
            let mut issues = issues.into_vec();
            issues.extend(key.and_then(|key| look_alike(key, &fields)));
            let key = key.and_then(|key| key_of(key, &fields).map_err(|issue| issues.push(issue)).ok()?);
            if !issues.is_empty() {
                return outcome(Outcome::Refused, id, [issues, absent].concat().join("; "));
            }
            key.map_or_else(
                || "Starts a run.".to_owned(),
                |key| format!("Starts a run, unless an open one has the key {key}."),
            )
        }
    };
    TriedDelivery { result: Outcome::Accepted, id, reason: action, fields: Some(fields), note: Raw::new(note) }
}

fn header(text: &str) -> Option<(String, String)> {
    let (name, value) = text.split_once(':')?;
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_. ".contains(&byte));
    is_name.then(|| (name.trim().to_ascii_lowercase(), value.trim().to_owned()))
}

fn read_delivery(path: &Path) -> anyhow::Result<(Headers, Vec<u8>)> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(2 * BODY_BYTES_MAX as u64).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {}", path.display()))?;
    let mut headers = Headers::new();
    let mut start = 0;
    for raw in bytes.split_inclusive(|byte| *byte == b'\n') {
        let text = String::from_utf8_lossy(raw);
        let is_end = text.trim().is_empty();
        match header(&text) {
            _ if is_end || (start == 0 && text.starts_with("POST ")) => {}
            Some((name, value)) => _ = headers.insert(name, value),
            None => break,
        }
        start += raw.len();
        if is_end {
            break;
        }
    }
    let body = if headers.is_empty() { bytes } else { bytes.split_off(start) };
    ensure!(
        body.len() <= BODY_BYTES_MAX,
        "the body has more than {BODY_BYTES_MAX} bytes, so the server would refuse it"
    );
    Ok((headers, body))
}
