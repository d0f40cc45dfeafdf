//! Takes the result of a claim to the server: its files, what the model has used, and the submission.

use std::collections::HashMap;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_views::server::Upload;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};

use crate::answer::{Failure, File, StepResult};
use crate::exact;
use crate::lease::{Lease, SLOW_CALL_TIMEOUT};
use crate::log::log;
use crate::rate::StartPermit;
use crate::server::{CallError, request_id};
use crate::task::{Claim, ReadyStep, Task, Usage};
use crate::tools::Journal;
use crate::worker::Worker;

const REPORT_TIMEOUT: Duration = Duration::from_secs(9);
/// The server's limit for a report.
const REPORTED_FILES: usize = 1000;

/// The step that a submission has taken, or else the one that it has made ready.
pub struct NextStep {
    pub ready: ReadyStep,
    pub taken: Option<(Box<Claim>, StartPermit)>,
    /// When the submission was first sent. A repeated call gets the original answer, which can be that old.
    pub submitted_at: Instant,
}

pub struct Delivery<'a> {
    worker: &'a Worker,
    lease: &'a Lease<'a>,
    pub journal: &'a Journal<'a>,
    /// The ids by name, type and hash. A later try cites the same upload.
    uploads: HashMap<(String, String, Vec<u8>), String>,
    /// The model's usage, or `None` if no model does the step.
    pub usage: Option<Usage>,
    pub script_usage: Usage,
    pub next: Option<NextStep>,
}

impl<'a> Delivery<'a> {
    pub fn new(worker: &'a Worker, lease: &'a Lease<'a>, journal: &'a Journal<'a>) -> Self {
        Self {
            worker,
            lease,
            journal,
            uploads: HashMap::new(),
            usage: None,
            script_usage: Usage::default(),
            next: None,
        }
    }

    /// Returns what has become of the step.
    pub async fn submit(&mut self, mut answer: StepResult, task: &Task) -> Result<&'static str, Failure> {
        answer.drop_empty_files(&task.folder, &task.step()).await?;
        let limit = self.worker.description.max_run_data_bytes();
        if exact::to_string(&answer.output).len() as u64 > limit {
            return Err(Failure::Undeliverable(format!(
                "output: the data of a run may have {limit} bytes; use a file"
            )));
        }
        let mut ids = Vec::new();
        for file in &answer.files {
            ids.push(self.upload(file, task).await?);
        }
        self.report(&ids).await;
        let (submitted_at, mut submission) = (Instant::now(), answer.submission(&ids));
        let (take, turn) = self.worker.next_take().unzip();
        let tool = if take.is_some() { "quorate_submit" } else { "submit" };
        if let Some(take) = take {
            (submission["take"], submission["answer"]) = (take, "short".into());
        }
        match self.lease.finish(tool, submission).await {
            Ok(view) => {
                self.next = if let Some(turn) = turn {
                    view.taken().map(|(ready, claim)| NextStep {
                        ready,
                        taken: Some((claim.into(), turn)),
                        submitted_at,
                    })
                } else {
                    let ready = view.next_step().map(|id| ReadyStep { step_id: id.to_owned(), ..task.ready.clone() });
                    ready.map(|ready| NextStep { ready, taken: None, submitted_at })
                };
                let is_unsure = view.state_of(&task.ready.step_id) == Some("waiting");
                Ok(if is_unsure { "the check is unsure, so a person decides" } else { "the step is done" })
            }
            Err(CallError::Refused(refusal)) if matches!(refusal.code.as_str(), "not_accepted" | "invalid") => {
                Err(Failure::Retry(if refusal.issues.is_empty() { vec![refusal.message] } else { refusal.issues }))
            }
            Err(error) if error.is("stale") || error.is("not_found") || error.has_issue("run_ended") => {
                Err(Failure::Lost(error))
            }
            Err(error) => Err(Failure::Undeliverable(error.to_string())),
        }
    }

    async fn upload(&mut self, file: &File, task: &Task) -> Result<String, Failure> {
        if !self.worker.description.offers("upload") {
            return Err(Failure::Undeliverable("files: this server takes no uploads".into()));
        }
        let bytes = file.read(&task.folder, self.worker.description.max_upload_bytes()).await?;
        let key = (file.name().to_owned(), file.content_type().to_owned(), Sha256::digest(&bytes).to_vec());
        if let Some(id) = self.uploads.get(&key) {
            return Ok(id.clone());
        }
        let arguments = json!({
            "fileName": file.name(), "contentType": file.content_type(), "contentBase64": STANDARD.encode(bytes),
            "requestId": request_id(&task.ready.run_id),
        });
        let start = Instant::now();
        loop {
            match self.worker.server.call_for_field("upload", &arguments, SLOW_CALL_TIMEOUT, Upload::ID).await {
                Ok(id) => return Ok(self.uploads.entry(key).or_insert(id).clone()),
                Err(error) if self.lease.waits_for_server(&error, start) => sleep(Duration::from_secs(1)).await,
                Err(error) => {
                    return Err(Failure::Undeliverable(format!("files: cannot upload {}: {error}", file.name())));
                }
            }
        }
    }

    /// Tells the server what the work has used, and which uploads besides the `cited` ones must be erased with the run.
    pub async fn report(&self, cited: &[String]) {
        let files: Vec<_> = self.uploads.values().filter(|id| !cited.contains(id)).take(REPORTED_FILES).collect();
        self.journal.send_reads().await;
        let usage = Some(self.usage.as_ref().unwrap_or(&self.script_usage)).filter(|usage| usage.turns > 0);
        if (usage.is_none() && files.is_empty()) || !self.worker.takes_claims_back() {
            return;
        }
        let mut report = usage.map_or_else(|| json!({}), Usage::report);
        if !files.is_empty() {
            report["files"] = json!(files);
        }
        if let Err(error) = self.lease.write("quorate_report", report, REPORT_TIMEOUT).await {
            log!("cannot report the usage of a claim: {error}");
        }
    }
}
