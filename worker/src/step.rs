//! Takes one step from its claim to its submission, its escalation, or back to the server.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use humantime::format_duration;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::agentd::Agentd;
use crate::answer::{Failure, StepResult};
use crate::child::Children;
use crate::delivery::{Delivery, NextStep};
use crate::earlier;
use crate::executor::Executor;
use crate::folder::StepFolder;
use crate::lease::{self, Lease};
use crate::log::{log, shorten};
use crate::rate::StartPermit;
use crate::server::{CallError, request_id};
use crate::task::{Claim, ReadyStep, Task};
use crate::tools::Caller;
use crate::verdict::{self, FailureAction};
use crate::worker::Worker;

const NOTE_CHARS: usize = 4000;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// When the worker stops: the time for a call that is under way, and then the time to give the claim back.
const LAST_CALL_TIMEOUT: Duration = Duration::from_secs(4);
/// The shortest time for which the worker claims no step when a busy model or tool asks it to wait.
const SHORTEST_REST: Duration = Duration::from_secs(1);
const LONGEST_REST: Duration = Duration::from_mins(1);
const STOPPED_IN_DELIVERY: &str = "The work is done, but the worker was stopped before it could submit the result.\n\
    Returning the step does the work again.";
const NO_WORKFLOW: &str = "This step has no workflow, and the worker that claimed it runs only workflows.";
const ONLY_ACTIONS: &str = "The worker that claimed this step only makes actions.";

/// What the dispatcher needs to know.
pub enum Report {
    Ended,
    /// The step is done, and its submission has led to another one.
    Next(NextStep),
    /// The step waits for a later try.
    Postponed,
    /// The step was no longer ready.
    Taken,
    /// This worker cannot do the step in any run.
    Unsupported,
}

enum Outcome {
    Accepted(&'static str),
    Escalated(String),
    GivenBack(String),
    /// The claim is lost.
    Stopped(String),
}

/// Returns only when all processes of the step have ended.
pub async fn run(
    worker: Arc<Worker>,
    (ready, taken): (ReadyStep, Option<Box<Claim>>),
    turn: StartPermit,
    shutdown: CancellationToken,
) -> Result<Report, CallError> {
    if let Some(model) = worker.model.as_ref().filter(|_| taken.is_none() && worker.health.is_paused(&ready)) {
        let Some(checked) = shutdown.run_until_cancelled(Box::pin(model.check())).await else {
            return Ok(Report::Ended);
        };
        if let Err(reason) = checked {
            worker.health.still_broken(&reason);
            return Ok(Report::Ended);
        }
    }
    let (start, is_calling) = (Instant::now(), AtomicBool::new(true));
    let claim_id = request_id(&ready.run_id);
    let claim = Box::pin(async {
        match taken {
            Some(claim) => Ok(*claim),
            None => lease::claim(&worker, &ready, &claim_id).await,
        }
    });
    let mut task = match until_shutdown(&shutdown, &is_calling, claim).await {
        None => return Ok(Report::Ended),
        Some(Err(error)) if error.is("conflict") => return Ok(Report::Taken),
        Some(claim) => Task::new(ready.clone(), claim?),
    };
    log!("{ready}: claimed{}", if task.is_test() { " (test run)" } else { "" });
    worker.metrics.running.inc();
    let executor = Executor::choose(&worker, &mut task);
    let mut report = if executor.is_some() { Report::Ended } else { Report::Unsupported };
    let lease = Lease::new(&worker, &mut task, start);
    let journal = worker.journal(&lease);
    let mut caller = Caller::new(journal, &task, &worker.toolbox);
    caller.is_draining = Some(&worker.is_draining);
    let mut step = Step {
        worker: &worker,
        lease: &lease,
        shutdown: &shutdown,
        is_calling: &is_calling,
        children: Children::new(lease.progress.clone(), worker.args.limits.max_output),
        // A returned step must not find the state of the workflow that escalated it.
        folder: worker.work_dir.step(&task.round()),
        delivery: Delivery::new(&worker, &lease, &caller.journal),
        caller: &caller,
        executor,
        task,
        start,
        worked: Duration::ZERO,
        has_waited: false,
        is_delivering: false,
        result: String::new(),
    };
    let settled = until_shutdown(&shutdown, &is_calling, Box::pin(step.settle(turn))).await;
    let outcome = match settled.and_then(Result::transpose) {
        Some(outcome) => outcome,
        None => Box::pin(step.hand_over()).await,
    };
    let outcome = outcome.unwrap_or_else(|error| Outcome::Stopped(error.to_string()));
    step.stop_work().await;
    if let Ok(folder) = step.folder {
        folder.remove().await;
    }
    let (name, detail) = match &outcome {
        Outcome::Accepted(detail) => ("accepted", *detail),
        Outcome::Escalated(note) => ("escalated", note.as_str()),
        Outcome::GivenBack(note) => ("given_back", note.as_str()),
        Outcome::Stopped(reason) => ("stopped", reason.as_str()),
    };
    if matches!(outcome, Outcome::GivenBack(_)) && !matches!(report, Report::Unsupported) {
        report = Report::Postponed;
    } else {
        worker.health.end_wait(&step.task.round());
    }
    worker.metrics.running.dec();
    worker.metrics.steps.get_or_create(&[("outcome", name)]).inc();
    worker.metrics.step_seconds.observe(start.elapsed().as_secs_f64());
    log!("{ready}: {} after {:.1?}: {detail}", name.replace('_', " "), start.elapsed());
    Ok(step.delivery.next.take().map_or(report, Report::Next))
}

/// A call that may have taken effect gets some more time.
async fn until_shutdown<T>(
    shutdown: &CancellationToken,
    is_calling: &AtomicBool,
    work: impl Future<Output = T>,
) -> Option<T> {
    let stop = async {
        shutdown.cancelled().await;
        if is_calling.load(Ordering::Relaxed) {
            sleep(LAST_CALL_TIMEOUT).await;
        }
    };
    tokio::select! {
        biased;
        result = work => Some(result),
        () = stop => None,
    }
}

struct Step<'a> {
    worker: &'a Worker,
    lease: &'a Lease<'a>,
    shutdown: &'a CancellationToken,
    /// Whether the step is past its work, and talks to the server.
    is_calling: &'a AtomicBool,
    children: Children,
    folder: std::io::Result<StepFolder>,
    delivery: Delivery<'a>,
    caller: &'a Caller<'a>,
    executor: Option<Executor<'a>>,
    task: Task,
    start: Instant,
    /// The time of all tries, without the waits between them.
    worked: Duration,
    has_waited: bool,
    /// Whether the work has succeeded, and its result is on the way to the server.
    is_delivering: bool,
    /// The text of the latest try's result.
    result: String,
}

impl Step<'_> {
    /// Works on the step until it has an outcome. `None` if the worker stops first.
    async fn settle(&mut self, mut turn: StartPermit) -> Result<Option<Outcome>, CallError> {
        if self.executor.is_none() {
            let progress = self.lease.progress.latest();
            let why = if self.worker.agentd.is_some() { NO_WORKFLOW } else { ONLY_ACTIONS };
            let note = if progress.is_empty() { why } else { &progress };
            return self.give_back(note, Duration::ZERO).await.map(Some);
        }
        let expiries = self.lease.expiries;
        if expiries >= self.worker.args.limits.max_expiries {
            let cause = "its workers were killed or lost their connection. The work may be partly done.";
            let note =
                format!("The lease of this step expired {expiries} times: {cause}{}", self.lease.progress.for_note());
            return self.escalate(&note).await.map(Some);
        }
        self.lease.start().await?;
        while !self.shutdown.is_cancelled() {
            let began = Instant::now();
            let failure = match Box::pin(self.try_once(turn)).await {
                Ok(detail) => {
                    self.worker.health.succeeded(&self.task.ready, began);
                    return Ok(Some(Outcome::Accepted(detail)));
                }
                Err(failure) => failure,
            };
            let pause = match verdict::judge(self.worker, &self.task, failure, &self.result, began)? {
                FailureAction::Escalate(note) => return self.escalate(&note).await.map(Some),
                FailureAction::Wait { note, pause } => match Box::pin(self.wait(&note, pause)).await? {
                    ControlFlow::Break(outcome) => return Ok(Some(outcome)),
                    ControlFlow::Continue(pause) => pause,
                },
                FailureAction::Retry(issues) => {
                    let number = self.task.try_number;
                    log!("{}: attempt {number} failed: {}", self.task.ready, issues.join("; "));
                    self.task.try_number += 1;
                    self.task.issues = issues;
                    RETRY_PAUSE * number
                }
            };
            self.is_calling.store(false, Ordering::Relaxed);
            let rate = &self.worker.rate;
            let next_turn = async {
                sleep(pause).await;
                rate.turn().await
            };
            let Some(next) = self.shutdown.run_until_cancelled(self.lease.during(next_turn)).await else { break };
            turn = next?;
        }
        Ok(None)
    }

    async fn try_once(&mut self, turn: StartPermit) -> Result<&'static str, Failure> {
        let lease = self.lease;
        self.is_calling.store(false, Ordering::Relaxed);
        let answer = lease.during(Box::pin(self.work(turn))).await.map_err(Failure::Lost)?;
        self.is_calling.store(true, Ordering::Relaxed);
        self.delivery.usage = self.executor.as_ref().and_then(Executor::usage);
        if self.delivery.usage.is_none() {
            self.delivery.script_usage.add_reported(&self.result);
        }
        self.is_delivering = answer.is_ok();
        let submitted = async { lease.renewing(Box::pin(self.delivery.submit(answer?, &self.task))).await }.await;
        self.is_delivering = false;
        match submitted {
            // A model corrects its answer without repeating its work.
            Err(Failure::Undeliverable(issue)) if self.delivery.usage.is_some() => Err(Failure::retry(issue)),
            Err(Failure::Temporary { note, pause }) if self.delivery.usage.is_some() && !self.worker.args.once => {
                self.worker.health.rest(pause.unwrap_or_default().clamp(SHORTEST_REST, LONGEST_REST));
                Err(Failure::Temporary { note, pause })
            }
            submitted => submitted,
        }
    }

    async fn work(&mut self, turn: StartPermit) -> Result<StepResult, Failure> {
        self.result.clear();
        let no_folder =
            |error: &std::io::Error| Failure::Broken(format!("The worker cannot use its --work-dir: {error}"));
        let folder = self.folder.as_ref().map_err(no_folder)?;
        let Some(executor) = &mut self.executor else { return Err(Failure::Escalate(NO_WORKFLOW.into())) };
        let is_workflow = matches!(executor, Executor::Agentd(..));
        // After a wait, the state is that of a workflow that has ended.
        let resume = is_workflow && !self.has_waited && Agentd::may_resume(self.caller);
        self.task.folder = folder.for_try(self.task.try_number, resume).await.map_err(|error| no_folder(&error))?;
        if !is_workflow && self.task.files.is_empty() && earlier::has_files(&self.task) {
            let downloads = folder.for_downloads().await.map_err(|error| no_folder(&error))?;
            self.task.files =
                earlier::download(&self.worker.server, &self.task, &downloads, &self.lease.progress).await?;
        }
        let (limit, most_of_lease) = (self.worker.args.limits.timeout, self.worker.description.lease() * 4 / 5);
        let (left, lease_left) =
            (limit.saturating_sub(self.worked), most_of_lease.saturating_sub(self.start.elapsed()));
        let lease_ends_first = !self.worker.description.offers("renew") && lease_left < left;
        let began = Instant::now();
        let work = turn.spend(executor.execute(&mut self.task, &self.children, self.caller, &mut self.result));
        let answer = timeout(if lease_ends_first { lease_left } else { left }, Box::pin(work)).await;
        if !matches!(answer, Ok(Err(Failure::Temporary { .. } | Failure::ToolsDown(_)))) {
            self.worked += began.elapsed();
        }
        answer.unwrap_or_else(|_| {
            if lease_ends_first && self.has_waited {
                return Err(Failure::temporary("the lease ends, and this server does not renew leases"));
            }
            let (limit, name) = if lease_ends_first {
                (most_of_lease, "this server does not renew leases")
            } else {
                (limit, "--timeout")
            };
            let (limit, progress) = (format_duration(limit), self.lease.progress.for_note());
            Err(Failure::crashed(format!("The work did not finish within {limit} ({name}) and was stopped.{progress}")))
        })
    }

    /// Gives the claim back, or returns the pause for which the worker keeps it.
    async fn wait(&mut self, note: &str, asked: Option<Duration>) -> Result<ControlFlow<Outcome, Duration>, CallError> {
        let limits = &self.worker.args.limits;
        let given_back = self.task.claim.known_extensions.given_back.clone().unwrap_or_default();
        let is_under_way = self.executor.as_ref().is_some_and(|executor| executor.is_under_way(self.caller));
        let keeps_claim = is_under_way || !self.worker.takes_claims_back();
        let held = if keeps_claim { self.worker.health.waited(self.task.round()) } else { Duration::ZERO };
        let pause = verdict::pause(Duration::from_secs(given_back.seconds).max(held), asked);
        let too_long = format!("The step has waited for more than {}: {note}", format_duration(limits.escalate_after));
        // Pauses do not add up while no worker runs.
        if Duration::from_secs(given_back.paused_seconds).max(held) >= limits.escalate_after {
            return self.escalate(&too_long).await.map(ControlFlow::Break);
        }
        let fits_lease = self.start.elapsed() + pause < self.worker.description.lease() * 4 / 5;
        let renews = is_under_way && self.worker.description.offers("renew");
        if keeps_claim && (fits_lease || renews) && self.worked < limits.timeout && !self.worker.args.once {
            self.has_waited = true;
            self.lease.progress.report(&format!("Waiting for {}: {note}", format_duration(pause)));
            return Ok(ControlFlow::Continue(pause));
        }
        match self.give_back(&format!("Waiting: {note}"), pause).await {
            Err(error) if error.has_issue("given_back_too_often") => {
                self.escalate(&format!("The step was given back too often: {note}")).await
            }
            outcome => outcome,
        }
        .map(ControlFlow::Break)
    }

    /// The worker stops. The next one gets the step at once, with its progress. Finished work goes to a person instead.
    async fn hand_over(&mut self) -> Result<Outcome, CallError> {
        self.stop_work().await;
        if self.is_delivering {
            let note = verdict::with_result(STOPPED_IN_DELIVERY.to_owned(), &self.result);
            let outcome = timeout(LAST_CALL_TIMEOUT, self.escalate(&note)).await;
            let late = format!("the server does not answer, so nobody may get this note: {note}");
            return outcome.unwrap_or_else(|_| Ok(Outcome::Stopped(shorten(&late, NOTE_CHARS))));
        }
        let progress = Some(self.lease.progress.latest()).filter(|line| !line.is_empty());
        let note = progress.unwrap_or_else(|| "The worker was stopped.".to_owned());
        let outcome = timeout(LAST_CALL_TIMEOUT, self.give_back(&note, Duration::ZERO)).await;
        let late = "the worker exits, and the server does not answer; the step is ready again when its lease ends";
        outcome.unwrap_or_else(|_| Ok(Outcome::Stopped(late.into())))
    }

    async fn give_back(&mut self, note: &str, pause: Duration) -> Result<Outcome, CallError> {
        self.stop_work().await;
        self.delivery.report(&[]).await;
        let tools: Vec<_> = self.delivery.usage.iter().flat_map(|usage| usage.tools.keys().cloned()).collect();
        let note =
            if tools.is_empty() { note.to_owned() } else { format!("Already called: {}. {note}", tools.join(", ")) };
        let when = match self.lease.give_back(&note, pause).await? {
            false => "when its lease ends".to_owned(),
            true if pause.is_zero() => "now".to_owned(),
            true => format!("in {}", format_duration(pause)),
        };
        Ok(Outcome::GivenBack(format!("ready again {when}. {note}")))
    }

    async fn escalate(&mut self, note: &str) -> Result<Outcome, CallError> {
        self.stop_work().await;
        self.delivery.report(&[]).await;
        let note = shorten(note, NOTE_CHARS).replace(|c: char| c.is_control() && c != '\n', " ");
        Box::pin(self.lease.finish("escalate", json!({ "note": note }))).await?;
        Ok(Outcome::Escalated(note))
    }

    /// Nobody else must get the step while its processes still run.
    async fn stop_work(&mut self) {
        if let Some(executor) = self.executor.take() {
            self.delivery.usage = executor.usage();
        }
        self.children.wait().await;
        self.caller.journal.send_last_outcome().await;
    }
}
