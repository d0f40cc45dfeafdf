//! Keeps a claim alive, and notices when it is lost.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, sleep_until};

use crate::server::{CALL_TIMEOUT, CallError};
use crate::task::{Progress, ReadyStep, Task};
use crate::worker::Worker;

const LONGEST_RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
/// A shorter step needs no subscription to its run. Also the least time between two reads of the run.
const WATCH_DELAY: Duration = Duration::from_secs(1);
/// For uploads, and for submissions, which can wait for a check by a model.
pub const SLOW_CALL_TIMEOUT: Duration = Duration::from_mins(3);

pub struct Lease<'a> {
    worker: &'a Worker,
    run_id: String,
    /// Locked during each call that uses the token, since a renewal invalidates it.
    current: Mutex<Grant>,
    /// The start of each progress note.
    marker: String,
    /// The number of leases that expired before this one.
    pub expiries: u32,
    pub progress: Arc<Progress>,
}

struct Grant {
    token: String,
    /// The lease started after this instant. Unlike `expiresAt`, it needs no synchronized clocks.
    requested_at: Instant,
}

/// The states in a run view.
#[derive(Deserialize)]
pub struct RunView {
    steps: Vec<Value>,
}

impl RunView {
    pub fn state_of(&self, step: &str) -> Option<&str> {
        self.steps.iter().find(|state| state["id"] == step)?["state"].as_str()
    }
}

impl<'a> Lease<'a> {
    /// The protocol does not count expired leases. So each progress note starts with `[claim N]`, which the next worker
    /// finds in its handoff. This removes that marker from the task. The count restarts when a person returns the step.
    pub fn new(worker: &'a Worker, task: &mut Task, requested_at: Instant) -> Self {
        let since = task.returned_at().map(|at| format!(" since {at}")).unwrap_or_default();
        let note = task.claim.handoff["progress"].as_str().unwrap_or_default().to_owned();
        let (expiries, earlier) = match note.strip_prefix("[claim ").and_then(|rest| rest.split_once(']')) {
            Some((count, earlier)) => {
                task.claim.handoff["progress"] = earlier.trim_start().into();
                (count.strip_suffix(&since).and_then(|count| count.parse().ok()).unwrap_or(0), earlier.trim_start())
            }
            None => (0, note.as_str()),
        };
        Self {
            worker,
            run_id: task.ready.run_id.clone(),
            current: Mutex::new(Grant { token: std::mem::take(&mut task.claim.token), requested_at }),
            marker: format!("[claim {}{since}]", u64::from(expiries) + 1),
            expiries,
            progress: Progress::new(task.ready.to_string(), earlier),
        }
    }

    /// `submit` or `escalate`.
    pub async fn write(&self, tool: &str, mut arguments: Value) -> Result<RunView, CallError> {
        let current = self.current.lock().await;
        arguments["token"] = current.token.as_str().into();
        self.worker.server.write(&self.run_id, tool, arguments, SLOW_CALL_TIMEOUT).await
    }

    /// Records this claim before the work starts, so that work that kills its worker at once is counted too.
    pub async fn start(&self) -> Result<(), CallError> {
        if !self.worker.description.offers("renew") {
            return Ok(());
        }
        self.renew(&mut *self.current.lock().await, CALL_TIMEOUT).await
    }

    /// Runs until the claim is lost, and returns the reason.
    pub async fn keep(&self, ready: &ReadyStep) -> String {
        tokio::select! {
            error = self.keep_renewing(), if self.worker.description.offers("renew") => format!("cannot renew the lease: {error}"),
            reason = self.watch_run(ready) => reason,
        }
    }

    async fn keep_renewing(&self) -> CallError {
        let lease = self.worker.description.lease();
        loop {
            let requested_at = self.current.lock().await.requested_at;
            sleep_until(requested_at + (lease / 3).min(LONGEST_RENEWAL_INTERVAL)).await;
            let mut current = self.current.lock().await;
            // After a stall, the server decides whether the lease is still valid.
            let remaining = lease.saturating_sub(requested_at.elapsed()).max(Duration::from_secs(1));
            if let Err(error) = self.renew(&mut current, remaining).await {
                return error;
            }
        }
    }

    async fn renew(&self, current: &mut Grant, limit: Duration) -> Result<(), CallError> {
        #[derive(Deserialize)]
        struct Renewal {
            token: String,
        }
        let requested_at = Instant::now();
        let progress = format!("{} {}", self.marker, self.progress.latest());
        let arguments = json!({ "token": current.token, "progress": progress.trim_end() });
        let Renewal { token } = self.worker.server.write(&self.run_id, "renew", arguments, limit).await?;
        *current = Grant { token, requested_at };
        Ok(())
    }

    /// Notices a cancellation sooner than the next renewal does.
    async fn watch_run(&self, ready: &ReadyStep) -> String {
        sleep(WATCH_DELAY).await;
        let (server, changed) = (&self.worker.server, Notify::new());
        let (uris, arguments) = ([vec![format!("run://{}", ready.run_id)]], json!({ "runId": ready.run_id }));
        let lost = async {
            loop {
                changed.notified().await;
                if let Ok(view) = server.call::<RunView>("get_run", &arguments, CALL_TIMEOUT).await
                    && view.state_of(&ready.step_id) != Some("claimed")
                {
                    // If our own submission has changed the state, its answer comes first.
                    drop(self.current.lock().await);
                    return format!("the step is {}", view.state_of(&ready.step_id).unwrap_or("rewound"));
                }
                sleep(WATCH_DELAY).await;
            }
        };
        tokio::select! {
            reason = lost => reason,
            never = server.watch(&uris, &changed) => match never {},
        }
    }
}
