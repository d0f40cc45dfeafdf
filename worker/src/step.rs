//! Takes one step from its claim to its submission or escalation.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::agentd::Agentd;
use crate::answer::{Answer, Failure};
use crate::child::Children;
use crate::folder::StepFolder;
use crate::lease::{Lease, SLOW_CALL_TIMEOUT};
use crate::log::{log, shorten};
use crate::model::Conversation;
use crate::script::Script;
use crate::server::{CALL_TIMEOUT, CallError};
use crate::task::{ReadyStep, Task};
use crate::worker::Worker;

const NOTE_CHARS: usize = 4000;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const NO_WORKFLOW: &str = "This step has no workflow, and the worker that claimed it runs only workflows. Return the \
    step to offer it to other agents. To prevent this, start that worker with --process or --step.";

/// What the dispatcher needs to know.
pub enum Report {
    Ended,
    /// The step was no longer ready.
    Taken,
    /// This worker cannot do the step in any run.
    Unsupported,
}

enum Outcome {
    Accepted(&'static str),
    Escalated(String),
    /// The claim is lost, or is left to expire.
    Stopped(String),
}

enum Executor<'a> {
    Script(&'a Script),
    Model(Conversation<'a>),
    Agentd(&'a Agentd, Value),
}

impl<'a> Executor<'a> {
    fn choose(worker: &'a Worker, task: &mut Task) -> Option<Self> {
        if let Some(agentd) = &worker.agentd
            && let Some(workflow) = task.claim.extensions.as_object_mut().and_then(|all| all.remove("workflow"))
        {
            return Some(Self::Agentd(agentd, workflow));
        }
        let model = worker.model.as_ref().map(|model| Self::Model(Conversation::new(model)));
        model.or(worker.script.as_ref().map(Self::Script))
    }

    async fn execute(&mut self, task: &Task, children: &Children) -> Result<Answer, Failure> {
        match self {
            Self::Script(script) => script.execute(task, children).await,
            Self::Model(conversation) => Box::pin(conversation.execute(task, children)).await,
            Self::Agentd(agentd, workflow) => agentd.execute(workflow, task, children).await,
        }
    }
}

/// Returns only when all processes of the step have ended.
pub async fn run(worker: Arc<Worker>, ready: ReadyStep, shutdown: CancellationToken) -> Result<Report, CallError> {
    let start = Instant::now();
    let arguments = json!({ "runId": ready.run_id, "stepId": ready.step_id });
    let claim = worker.server.write(&ready.run_id, "claim", arguments, CALL_TIMEOUT);
    let mut task = match shutdown.run_until_cancelled(claim).await {
        None => return Ok(Report::Ended),
        Some(Err(CallError::Refused(refusal))) if refusal.code == "conflict" => return Ok(Report::Taken),
        Some(claim) => Task::new(ready.clone(), claim?),
    };
    log!("{ready}: claimed{}", if task.is_test() { " (test run)" } else { "" });
    worker.metrics.running.inc();
    let executor = Executor::choose(&worker, &mut task);
    let report = if executor.is_some() { Report::Ended } else { Report::Unsupported };
    let lease = Lease::new(&worker, &mut task, start);
    let step = Step {
        worker: &worker,
        children: Children::new(lease.progress.clone(), worker.args.limits.max_output),
        lease,
        // A returned step must not find the state of the workflow that escalated it.
        folder: worker.work_dir.step(&format!("{}{}", task.key, task.returned_at().unwrap_or_default())),
    };
    let outcome = tokio::select! {
        biased;
        outcome = Box::pin(step.settle(executor, task)) => outcome.unwrap_or_else(|error| Outcome::Stopped(error.to_string())),
        reason = Box::pin(step.lease.keep(&ready)) => Outcome::Stopped(reason),
        () = shutdown.cancelled() => Outcome::Stopped("the worker exits; the step is ready again when its lease ends".into()),
    };
    step.children.wait().await;
    if let Ok(folder) = step.folder {
        folder.remove().await;
    }
    let (name, detail) = match &outcome {
        Outcome::Accepted(detail) => ("accepted", *detail),
        Outcome::Escalated(note) => ("escalated", note.as_str()),
        Outcome::Stopped(reason) => ("stopped", reason.as_str()),
    };
    worker.metrics.running.dec();
    worker.metrics.steps.get_or_create(&[("outcome", name)]).inc();
    worker.metrics.step_seconds.observe(start.elapsed().as_secs_f64());
    log!("{ready}: {name} after {:.1?}: {detail}", start.elapsed());
    Ok(report)
}

struct Step<'a> {
    worker: &'a Worker,
    lease: Lease<'a>,
    children: Children,
    folder: std::io::Result<StepFolder>,
}

impl Step<'_> {
    async fn settle(&self, executor: Option<Executor<'_>>, task: Task) -> Result<Outcome, CallError> {
        let Some(executor) = executor else { return self.escalate(NO_WORKFLOW).await };
        let expiries = self.lease.expiries;
        if expiries >= self.worker.args.limits.max_expiries {
            let cause = "its workers were killed or lost their connection. The work may be partly done.";
            let note =
                format!("The lease of this step expired {expiries} times: {cause}{}", self.lease.progress.for_note());
            return self.escalate(&note).await;
        }
        self.lease.start().await?;
        match self.work(executor, task).await {
            Ok(outcome) => Ok(outcome),
            Err(Failure::Lost(error)) => Err(error),
            Err(Failure::Escalate(note) | Failure::Broken(note) | Failure::Temporary { note, .. }) => self.escalate(&note).await,
            Err(Failure::Retry(issues)) => {
                let tries = self.worker.args.limits.tries;
                self.escalate(&format!("The worker gave up after try {tries}:\n{}", issues.join("\n"))).await
            }
        }
    }

    async fn work(&self, mut executor: Executor<'_>, mut task: Task) -> Result<Outcome, Failure> {
        let no_folder =
            |error: &std::io::Error| Failure::Escalate(format!("The worker cannot use its --work-dir: {error}"));
        let folder = self.folder.as_ref().map_err(no_folder)?;
        let (limit, limit_name) = self.time_limit();
        let deadline = Instant::now() + limit;
        loop {
            let resume = matches!(executor, Executor::Agentd(..));
            task.folder = folder.for_try(task.try_number, resume).await.map_err(|error| no_folder(&error))?;
            let answer = timeout_at(deadline, executor.execute(&task, &self.children)).await.map_err(|_| {
                let (limit, progress) = (humantime::format_duration(limit), self.lease.progress.for_note());
                Failure::Escalate(format!(
                    "The work did not finish within {limit} ({limit_name}) and was stopped.{progress}"
                ))
            })?;
            let result = async { self.submit(answer?, &task).await }.await;
            let Err(Failure::Retry(issues)) = result else { return result };
            self.worker.metrics.failed_tries.inc();
            if task.try_number >= self.worker.args.limits.tries {
                return Err(Failure::Retry(issues));
            }
            log!("{}: try {} failed: {}", task.ready, task.try_number, issues.join("; "));
            sleep(RETRY_PAUSE * task.try_number).await;
            task.try_number += 1;
            task.issues = issues;
        }
    }

    fn time_limit(&self) -> (Duration, &'static str) {
        let (timeout, most_of_lease) = (self.worker.args.limits.timeout, self.worker.description.lease() * 4 / 5);
        if self.worker.description.offers("renew") || timeout < most_of_lease {
            (timeout, "--timeout")
        } else {
            (most_of_lease, "this server does not renew leases")
        }
    }

    async fn submit(&self, answer: Answer, task: &Task) -> Result<Outcome, Failure> {
        if !answer.files.is_empty() && !self.worker.description.offers("upload") {
            return Err(Failure::retry("files: this server takes no uploads"));
        }
        let mut evidence = Vec::new();
        for file in &answer.files {
            let bytes = file.read(&task.folder, self.worker.description.max_upload_bytes()).await?;
            let upload = json!({ "fileName": file.name(), "contentType": file.content_type(), "contentBase64": STANDARD.encode(bytes) });
            // A failed upload leaves the claim intact.
            let stored =
                self.worker.server.write::<Value>(&task.ready.run_id, "upload", upload, SLOW_CALL_TIMEOUT).await;
            let stored =
                stored.map_err(|error| Failure::retry(format!("files: cannot upload {}: {error}", file.name())))?;
            evidence.push(json!({ "kind": "file", "ref": stored["id"] }));
        }
        evidence.extend(answer.links.iter().map(|link| json!({ "kind": "link", "ref": link })));
        let mut submission = json!({ "output": answer.output, "summary": answer.summary, "evidence": evidence });
        for (name, value) in [("next", answer.next), ("reason", answer.reason)] {
            if let Some(value) = value {
                submission[name] = value.into();
            }
        }
        match self.lease.write("submit", submission).await {
            Ok(view) if view.state_of(&task.ready.step_id) == Some("waiting") => {
                Ok(Outcome::Accepted("the check is unsure, so a person decides"))
            }
            Ok(_) => Ok(Outcome::Accepted("the step is done")),
            Err(CallError::Refused(refusal)) if matches!(refusal.code.as_str(), "not_accepted" | "invalid") => {
                Err(Failure::Retry(if refusal.issues.is_empty() { vec![refusal.message] } else { refusal.issues }))
            }
            Err(error) => Err(Failure::Lost(error)),
        }
    }

    /// The person must not get the step while its processes still run.
    async fn escalate(&self, note: &str) -> Result<Outcome, CallError> {
        self.children.wait().await;
        let note = shorten(note, NOTE_CHARS).replace(|c: char| c.is_control() && c != '\n', " ");
        self.lease.write("escalate", json!({ "note": note })).await?;
        Ok(Outcome::Escalated(note))
    }
}
