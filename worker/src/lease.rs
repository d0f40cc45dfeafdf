//! Keeps a claim alive, notices when it is lost, and ends it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_views::call_reply::CallReply;
use quorate_views::claim::TakeAnswer;
use quorate_views::run::{RunAnswer, Step};
use quorate_views::texts::MarkedNote;
use quorate_views::work_item::Handoff;
use serde::Deserialize;
use serde::de::Error as _;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::claim_token::{ClaimToken, Grant};
use crate::log::{log, shorten};
use crate::server::{CALL_TIMEOUT, CallError, request_id};
use crate::task::{Claim, Progress, ReadyStep, Task, records};
use crate::tools::Holder;
use crate::views::RawFields;
use crate::worker::Worker;

/// A shorter step needs no subscription to its run. Also the least time between two reads of the run.
const WATCH_DELAY: Duration = Duration::from_secs(1);
/// Time limit for uploads, and for submissions, which can wait for a check by a model.
pub const SLOW_CALL_TIMEOUT: Duration = Duration::from_mins(3);
/// How long the worker tries to deliver a result to a server that does not answer.
const DELIVERY_TIMEOUT: Duration = Duration::from_hours(1);
/// How often the worker claims a step again to deliver one result.
const RECLAIMS: u32 = 3;
const GIVE_BACK_NOTE_CHARS: usize = 1500;

pub struct Lease<'a> {
    worker: &'a Worker,
    ready: ReadyStep,
    token: ClaimToken<'a>,
    /// Names the last return of the step in the marker of a progress note.
    since: Option<String>,
    /// The number of leases that expired before this one.
    pub expiries: u32,
    pub progress: Arc<Progress>,
    /// What the work was based on: [`Task::round`], and when each earlier step was completed.
    round: String,
    completed: BTreeMap<String, String>,
    /// Proposals end with their claim, so another claim cannot deliver the result that goes with them.
    has_proposed: AtomicBool,
}

fn completed(task: &Task) -> BTreeMap<String, String> {
    records(&task.claim.data).into_iter().filter_map(|(step, record)| Some((step, record.at?))).collect()
}

/// The states in a [`RunAnswer`]. The data of the run can be large, so they are not parsed.
#[derive(Deserialize)]
#[serde(try_from = "RawFields")]
pub struct RunStates {
    steps: Vec<Step>,
    /// The step that a submission has taken.
    claim: Option<Box<RawValue>>,
}

impl TryFrom<RawFields> for RunStates {
    type Error = serde_json::Error;

    fn try_from(answer: RawFields) -> serde_json::Result<Self> {
        let steps = answer.view(RunAnswer::STEPS).ok_or_else(|| Self::Error::missing_field(RunAnswer::STEPS))?;
        Ok(Self { steps, claim: answer.or_default(TakeAnswer::CLAIM)? })
    }
}

impl RunStates {
    pub fn state_of(&self, id: &str) -> Option<&str> {
        self.steps.iter().find(|step| step.id == id)?.state.as_deref()
    }

    pub fn taken(&self) -> Option<(ReadyStep, Claim)> {
        let text = self.claim.as_ref()?.get();
        Some((serde_json::from_str(text).ok()?, serde_json::from_str(text).ok()?))
    }

    /// Returns the agent step that a submission has made ready, from the answer of `submit`.
    ///
    /// `None` while parallel branches are open. A ready step may then be an older one that `get_work` leaves out for a pause.
    pub fn next_step(&self) -> Option<&str> {
        let mut open = self.steps.iter().filter(|step| step.state.as_ref().is_some_and(|state| state != "done"));
        let step = open.next().filter(|step| step.kind == "agent" && step.state.as_deref() == Some("ready"))?;
        open.next().is_none().then_some(&step.id)
    }
}

impl<'a> Lease<'a> {
    /// The protocol does not count expired leases. So each progress note starts with `[claim N]`, which the next worker
    /// finds in its handoff. This removes that marker from the task. The count restarts when a person returns the step.
    pub fn new(worker: &'a Worker, task: &mut Task, requested_at: Instant) -> Self {
        let since = task.returned_at().map(str::to_owned);
        let note = task.claim.handoff[Handoff::PROGRESS].as_str().unwrap_or_default().to_owned();
        let (expiries, earlier) = match MarkedNote::read(&note) {
            Some(marked) => {
                task.claim.handoff[Handoff::PROGRESS] = marked.text.into();
                (marked.count.filter(|_| marked.since == since.as_deref()).unwrap_or(0), marked.text)
            }
            None => (0, note.as_str()),
        };
        let lease = worker.description.offers("renew").then(|| worker.description.lease());
        let grant = Grant::new(std::mem::take(&mut task.claim.token), requested_at);
        Self {
            worker,
            ready: task.ready.clone(),
            token: ClaimToken::new(&worker.server, &task.ready.run_id, lease, grant),
            since,
            expiries,
            progress: Progress::new(task.ready.to_string(), earlier),
            round: task.round(),
            completed: completed(task),
            has_proposed: false.into(),
        }
    }

    /// One call with the claim's token.
    pub async fn write(&self, tool: &str, mut arguments: Value, limit: Duration) -> Result<Value, CallError> {
        let current = self.token.lock().await?;
        arguments["token"] = current.token.as_str().into();
        self.worker.server.write(&self.ready.run_id, tool, arguments, limit).await
    }

    /// `submit` or `escalate`. The work must not run again, so this outlasts an outage of the server, and the lease too.
    pub async fn finish(&self, tool: &str, mut arguments: Value) -> Result<RunStates, CallError> {
        let (start, mut reclaims) = (Instant::now(), 0);
        // An unanswered claim may have taken effect, so its repetition needs the same id.
        let mut claim_id = request_id(&self.ready.run_id);
        loop {
            let mut result = self.send(tool, &mut arguments).await;
            let may_reclaim = reclaims < RECLAIMS && (tool == "escalate" || !self.has_proposed.load(Ordering::Relaxed));
            if result.as_ref().is_err_and(|error| error.is("stale")) && may_reclaim {
                match self.reclaim(&claim_id).await {
                    Ok(true) => {
                        reclaims += 1;
                        claim_id = request_id(&self.ready.run_id);
                        continue;
                    }
                    Ok(false) | Err(CallError::Refused(_)) => (),
                    Err(error) => result = Err(error),
                }
            }
            match result {
                Err(error) if self.waits_for_server(&error, start) => {
                    log!("{}: {error}; keeping the result", self.ready);
                }
                result => return result,
            }
            sleep(WATCH_DELAY).await;
        }
    }

    /// Whether to repeat a call for a delivery that began at `start`.
    pub fn waits_for_server(&self, error: &CallError, start: Instant) -> bool {
        !matches!(error, CallError::Refused(_)) && !self.worker.args.once && start.elapsed() < DELIVERY_TIMEOUT
    }

    /// Keeps the request id while the token is the same. A new token shows that the earlier request had no effect.
    async fn send(&self, tool: &str, arguments: &mut Value) -> Result<RunStates, CallError> {
        let current = self.token.lock().await?;
        if arguments["token"] != current.token {
            arguments["token"] = current.token.as_str().into();
            arguments["requestId"] = request_id(&self.ready.run_id).into();
        }
        self.worker.server.call(tool, arguments, SLOW_CALL_TIMEOUT).await
    }

    /// Claims the step again. Returns whether the finished work still fits it.
    async fn reclaim(&self, request_id: &str) -> Result<bool, CallError> {
        let (mut current, requested_at) = (self.token.current.lock().await, Instant::now());
        let task = Task::new(self.ready.clone(), claim(self.worker, &self.ready, request_id).await?);
        *current = Grant::new(task.claim.token.clone(), requested_at);
        drop(current);
        let now = completed(&task);
        let fits = task.round() == self.round && self.completed.iter().all(|(step, at)| now.get(step) == Some(at));
        if fits {
            log!("{}: the lease had ended; claimed again to deliver the result", self.ready);
        } else {
            self.give_back(task.claim.handoff[Handoff::PROGRESS].as_str().unwrap_or_default(), Duration::ZERO).await?;
        }
        Ok(fits)
    }

    /// Ends the claim so that it does not count as expired. Returns whether the server took it back: otherwise its lease runs out.
    pub async fn give_back(&self, note: &str, pause: Duration) -> Result<bool, CallError> {
        let note = shorten(note, GIVE_BACK_NOTE_CHARS).replace(char::is_control, " ");
        let note = if self.expiries == 0 { note } else { self.marked(self.expiries, &note) };
        if self.worker.takes_claims_back() {
            let seconds = pause.as_secs() + u64::from(pause.subsec_nanos() > 0);
            self.write("quorate_give_back", json!({ "note": note, "pauseSeconds": seconds }), CALL_TIMEOUT).await?;
            return Ok(true);
        }
        self.token.renew(&note).await?;
        Ok(false)
    }

    /// Records this claim before the work starts, so that work that kills its worker at once is counted too.
    pub async fn start(&self) -> Result<(), CallError> {
        self.token.renew(&self.running_note()).await
    }

    /// Runs `work` while the claim lasts. The error says how it was lost.
    pub async fn during<T>(&self, work: impl Future<Output = T>) -> Result<T, CallError> {
        let reason = tokio::select! {
            biased;
            result = work => return Ok(result),
            error = Box::pin(self.token.keep_renewing(|| Some(self.running_note()))) => format!("cannot renew the lease: {error}"),
            reason = Box::pin(self.watch_run(&self.ready)) => reason,
        };
        Err(CallError::Unavailable(reason))
    }

    /// Runs `work` to its end, and renews the lease as far as possible.
    pub async fn renewing<T>(&self, work: impl Future<Output = T>) -> T {
        self.token.renewing(work, || Some(self.running_note())).await
    }

    fn running_note(&self) -> String {
        self.marked(self.expiries.saturating_add(1), &self.progress.latest())
    }

    fn marked(&self, expiries: u32, note: &str) -> String {
        MarkedNote::write(expiries, self.since.as_deref(), note)
    }

    /// Notices a cancellation sooner than the next renewal does.
    async fn watch_run(&self, ready: &ReadyStep) -> String {
        sleep(WATCH_DELAY).await;
        let (server, changed) = (&self.worker.server, Notify::new());
        let (uris, arguments) = ([vec![format!("run://{}", ready.run_id)]], json!({ "runId": ready.run_id }));
        let lost = async {
            loop {
                changed.notified().await;
                if let Ok(view) = server.call::<RunStates>("get_run", &arguments, CALL_TIMEOUT).await
                    && view.state_of(&ready.step_id) != Some("claimed")
                {
                    return format!("the step is {}", view.state_of(&ready.step_id).unwrap_or("rewound"));
                }
                sleep(WATCH_DELAY).await;
            }
        };
        tokio::select! {
            reason = lost => reason,
            never = server.watch(&uris, self.worker.args.connection.poll, &changed) => match never {},
        }
    }
}

impl fmt::Display for Lease<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.ready.fmt(f)
    }
}

impl Holder for Lease<'_> {
    fn record(
        &self,
        tool: &'static str,
        mut arguments: Value,
        limit: Option<Duration>,
    ) -> BoxFuture<'_, Result<Value, CallError>> {
        Box::pin(async move {
            let (current, start) = (self.token.lock().await?, Instant::now());
            arguments["token"] = current.token.as_str().into();
            arguments["requestId"] = request_id(&self.ready.run_id).into();
            loop {
                match self.worker.server.call_exactly(None, tool, &arguments, limit.unwrap_or(CALL_TIMEOUT)).await {
                    Err(CallError::Unavailable(_))
                        if limit.is_none() && start.elapsed() < self.worker.description.lease() =>
                    {
                        sleep(WATCH_DELAY).await;
                    }
                    // The worker was frozen with its permit. A person may have said since that the call did not happen.
                    Ok(answer)
                        if answer[CallReply::KEY].is_string()
                            && current.requested_at.elapsed() > self.worker.description.lease() =>
                    {
                        return Err(CallError::Unavailable("the lease ended before the call was made".to_owned()));
                    }
                    Ok(answer) => {
                        self.has_proposed.fetch_or(answer[CallReply::PROPOSED].is_object(), Ordering::Relaxed);
                        return Ok(answer);
                    }
                    Err(error) => return Err(error),
                }
            }
        })
    }

    fn read(&self, tool: &'static str) -> BoxFuture<'_, Result<Value, CallError>> {
        Box::pin(async move {
            let current = self.token.lock().await?;
            self.worker.server.call_exactly(None, tool, &json!({ "token": current.token }), CALL_TIMEOUT).await
        })
    }
}

pub async fn claim(worker: &Worker, ready: &ReadyStep, request_id: &str) -> Result<Claim, CallError> {
    let arguments = json!({ "runId": ready.run_id, "stepId": ready.step_id, "requestId": request_id });
    worker.server.call("claim", &arguments, CALL_TIMEOUT).await
}
