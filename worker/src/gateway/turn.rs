//! Executes an approved call in its own session, once the cluster says that it is its turn. Until then, its step keeps its claim.

use std::sync::Arc;
use std::time::Duration;

use quorate_views::claim::ClaimAnswer;
use quorate_views::pending_call::{Obstacle, PendingCallInputs, Turn};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::Gateway;
use super::claim::Claim;
use super::cluster::WAIT_TIMEOUT;
use super::sessions::Session;
use super::withdrawal::EXPIRED;
use crate::answer::Failure;
use crate::log::shorten;
use crate::server::{CALL_TIMEOUT, CallError};
use crate::tools::{Caller, OpenAction};
use crate::{replies, verdict};

/// Maximum length of a note, within the limit of the protocol.
pub const NOTE_CHARS: usize = 1500;
/// Other replicas leave a step to the one with its session this often, each time for this long. Then that replica counts as gone.
const HANDOVERS_MAX: u64 = 3;
const HANDOVER_PAUSE: Duration = Duration::from_secs(4);
const SESSION_ENDED: &str = "The session of this call has ended. In another session of the tool server, it could have another \
    effect. The agent can ask for the call again.";
const CHOICES: &str = "Returning the step makes this call anyway. To stop it, end the run as failed.";

pub struct CallSequencer<'a> {
    pub gateway: &'a Gateway,
    pub claim: &'a Claim<'a>,
    /// The claim of the step `make`, as the cluster has given it.
    pub taken: &'a ClaimAnswer,
    pub inputs: &'a PendingCallInputs,
}

pub fn waiting_note(reason: &str) -> String {
    format!("Waiting: {}", shorten(reason, NOTE_CHARS).replace(char::is_control, " "))
}

fn try_later(error: &CallError) -> Failure {
    Failure::temporary(replies::sentence(error))
}

impl CallSequencer<'_> {
    pub async fn execute(&self, action: &OpenAction, caller: &Caller<'_>) -> Result<(), Failure> {
        let start = Instant::now();
        loop {
            let has_session = self.session().await?.is_some();
            let executed = async {
                Box::pin(self.wait_for_turn(caller)).await?;
                Box::pin(self.claim.execute(action, self.session().await?.as_deref(), caller)).await
            };
            match executed.await {
                // No other replica can make it, so the step is not given back.
                Err(Failure::Temporary { note, pause }) if has_session => {
                    self.session().await?;
                    self.announce(&note).await;
                    self.wait_in_claim(&note, sleep(verdict::pause(start.elapsed(), pause))).await?;
                }
                executed => return executed,
            }
        }
    }

    /// Returns the session in which the call must be made, or `None` if any replica can make it.
    async fn session(&self) -> Result<Option<Arc<Session>>, Failure> {
        let Some(id) = self.inputs.session.as_deref() else { return Ok(None) };
        if let Some(session) = self.gateway.pool.sessions().into_iter().find(|session| session.id == id) {
            return Ok(Some(session));
        }
        let handovers = self.taken.given_back().count;
        if self.inputs.replica.as_ref() == Some(&self.gateway.replica) || handovers >= HANDOVERS_MAX {
            self.end_run(SESSION_ENDED).await?;
            return Err(Failure::Escalate(format!("{SESSION_ENDED}\nA person ends this run as failed.")));
        }
        let note = "Another gateway has the session of this call.".to_owned();
        Err(Failure::Temporary { note, pause: Some(HANDOVER_PAUSE) })
    }

    /// Stops the work with a failure, unless the cluster refuses to cancel the run.
    async fn end_run(&self, reason: &str) -> Result<(), Failure> {
        match Box::pin(self.gateway.cancel_run(None, &self.claim.place.run, reason)).await {
            Ok(()) => Err(Failure::Lost(CallError::Unavailable(reason.to_owned()))),
            Err(CallError::Refused(_)) => Ok(()),
            Err(error) => Err(try_later(&error)),
        }
    }

    async fn wait_for_turn(&self, caller: &Caller<'_>) -> Result<(), Failure> {
        let returned = self.taken.handoff.as_ref().and_then(|handoff| handoff.returned.as_ref());
        let question = json!({
            "runId": self.claim.place.run,
            "returnedAt": returned.map_or("", |returned| &returned.at),
            "followsSettlement": caller.rules.follow_reconciliation(),
        });
        let mut announced = String::new();
        loop {
            let turn = self.gateway.ask::<Turn>(None, "quorate_turn", question.clone(), CALL_TIMEOUT);
            let Turn { started_at, obstacle } = turn.await.map_err(|error| try_later(&error))?;
            if self.gateway.has_expired(&started_at) {
                self.end_run(EXPIRED).await?;
            }
            let (run_id, etag, note) = match obstacle {
                None => return Ok(()),
                Some(Obstacle::Escalate { note }) => return Err(Failure::Escalate(format!("{note}\n{CHOICES}"))),
                Some(Obstacle::Wait { run_id, etag, note }) => (run_id, etag, note),
            };
            if note != announced {
                self.announce(&note).await;
                announced.clone_from(&note);
            }
            self.wait_for_change(&run_id, &etag, &note).await?;
        }
    }

    /// If this replica does a step of the earlier call, the end of that step is the change. So a queue needs only one waiting request.
    async fn wait_for_change(&self, run: &str, etag: &str, note: &str) -> Result<(), Failure> {
        loop {
            let has_changed = if let Some(end) = self.gateway.current_steps.end_of(run) {
                // The time limit ends the step of a call that was withdrawn meanwhile.
                self.wait_in_claim(note, timeout(WAIT_TIMEOUT, end.cancelled())).await?.is_ok()
            } else {
                let call = self.wait_in_claim(note, self.gateway.next_change(None, run, etag)).await?;
                call.map_err(|error| try_later(&error))?.is_some()
            };
            if has_changed {
                return Ok(());
            }
        }
    }

    async fn announce(&self, note: &str) {
        // The next wait notices a claim that has ended.
        drop(self.claim.token.renew(&waiting_note(note)).await);
    }

    /// Fails if the step must be given back instead, or its claim has ended.
    async fn wait_in_claim<T>(&self, note: &str, wait: impl Future<Output = T>) -> Result<T, Failure> {
        let give_back = || Failure::temporary(note.to_owned());
        let _permit = self.gateway.waiting_steps.try_acquire().map_err(|_| give_back())?;
        let result = self.gateway.stopping.run_until_cancelled(Box::pin(wait)).await.ok_or_else(give_back)?;
        if self.claim.is_current().await { Ok(result) } else { Err(give_back()) }
    }
}
