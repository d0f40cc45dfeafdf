//! What follows a failed try: another try, a wait, or an escalation.

use std::time::Duration;

use tokio::time::Instant;

use crate::answer::{Crash, Failure};
use crate::breaker::Fault;
use crate::server::CallError;
use crate::task::Task;
use crate::worker::Worker;

const SHORTEST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_GROWN_PAUSE: Duration = Duration::from_mins(5);
/// The server's limit for the length of a pause.
const LONGEST_PAUSE: Duration = Duration::from_hours(24);

pub enum FailureAction {
    Retry(Vec<String>),
    /// `pause` is the time that a service has asked for.
    Wait {
        note: String,
        pause: Option<Duration>,
    },
    /// The first line of the note names the cause, since operators see escalations grouped by it.
    Escalate(String),
}

/// `result` is the text of the try's result, if it had one.
pub fn judge(
    worker: &Worker,
    task: &Task,
    failure: Failure,
    result: &str,
    began: Instant,
) -> Result<FailureAction, CallError> {
    let (health, tries) = (&worker.health, task.try_number);
    let has_tries_left = tries < worker.args.limits.tries;
    let gave_up = |issues: &str| format!("The worker gave up after try {tries}:\n{issues}");
    let bad_result = |note: String| {
        health.failed(&task.ready, Fault::BadResult, &note);
        FailureAction::Escalate(with_result(note, result))
    };
    let blame = |fault, cause: String, details: Option<String>| {
        if health.failed(&task.ready, fault, &cause) {
            FailureAction::Escalate(details.map_or_else(|| cause.clone(), |details| format!("{cause}\n{details}")))
        } else {
            FailureAction::Wait { note: cause, pause: None }
        }
    };
    if !matches!(failure, Failure::Lost(_) | Failure::Escalate(_) | Failure::OverLimit(_)) {
        worker.metrics.failed_tries.inc();
    }
    Ok(match failure {
        Failure::Lost(error) => return Err(error),
        Failure::Escalate(note) => {
            health.succeeded(&task.ready, began);
            FailureAction::Escalate(note)
        }
        Failure::OverLimit(note) | Failure::CallFailed(note) => bad_result(note),
        Failure::Temporary { note, pause } => FailureAction::Wait { note, pause },
        Failure::Broken(reason) => blame(Fault::Broken, reason, None),
        Failure::ToolsDown(note) => {
            health.failed(&task.ready, Fault::Broken, &note);
            FailureAction::Wait { note, pause: None }
        }
        Failure::Crashed(Crash { issue: Some(issue), .. }) if has_tries_left && !health.is_paused(&task.ready) => {
            FailureAction::Retry(vec![issue])
        }
        Failure::Crashed(Crash { cause, issue }) => blame(Fault::Crash, cause, issue.as_deref().map(gave_up)),
        Failure::Retry(issues) if has_tries_left => FailureAction::Retry(issues),
        Failure::Retry(issues) => {
            bad_result(format!("The result was refused: {}\nThe worker gave up after try {tries}.", issues.join("\n")))
        }
        Failure::Undeliverable(issue) => bad_result(format!(
            "The work is done, but its result cannot be submitted: {issue}\nReturning the step does the work again."
        )),
    })
}

pub fn with_result(note: String, result: &str) -> String {
    if result.is_empty() { note } else { format!("{note}\nThe result was:\n{result}") }
}

/// A third of the time that the step has been failing, so that the delay after an outage stays in proportion to its length.
pub fn pause(failing_for: Duration, asked: Option<Duration>) -> Duration {
    let grown = Duration::from_secs(failing_for.as_secs() / 3).clamp(SHORTEST_PAUSE, LONGEST_GROWN_PAUSE);
    grown.max(asked.unwrap_or_default()).min(LONGEST_PAUSE)
}
