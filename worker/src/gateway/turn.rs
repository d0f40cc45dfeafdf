//! Decides when and where an approved call is made: after the agent's earlier calls, and in its own session.
//!
//! For example, an agent asks for an `INSERT` into an archive, and then for a `DELETE`. The `DELETE` is approved first. Its step keeps its
//! claim until the `INSERT` is done. If that is rejected, corrected or fails, the step goes to people, since the agent has counted on it.

use std::sync::Arc;
use std::time::Duration;

use quorate_views::claim::ClaimAnswer;
use quorate_views::held_call::HeldCallInputs;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::Gateway;
use super::claim::Claim;
use super::held_call::{DONE, HeldCall, State};
use super::history::{History, Listed};
use super::sessions::Session;
use super::withdrawal::EXPIRED;
use crate::answer::Failure;
use crate::log::shorten;
use crate::server::CallError;
use crate::tools::{Caller, OpenAction};
use crate::{replies, verdict};

/// Maximum length of a note, within the limit of the protocol.
pub const NOTE_CHARS: usize = 1500;
/// Maximum number of pages searched for the agent's last call that is done. That is about 1,000 calls.
const PAGES_MAX: usize = 11;
const FIRST_POLL: Duration = Duration::from_millis(25);
const LONGEST_POLL: Duration = Duration::from_secs(2);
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
    pub inputs: &'a HeldCallInputs,
}

/// What the earlier calls mean for this one.
enum EarlierCallsState {
    Settled,
    Undecided(HeldCall),
    /// An earlier call has not succeeded as asked, and neither the agent nor a person knew that when they decided on this call.
    Unsuccessful(HeldCall),
}

pub fn waiting_note(reason: &str) -> String {
    format!("Waiting: {}", shorten(reason, NOTE_CHARS).replace(char::is_control, " "))
}

fn try_later(error: &CallError) -> Failure {
    Failure::temporary(replies::sentence(error))
}

impl CallSequencer<'_> {
    pub async fn make(&self, action: &OpenAction, caller: &Caller<'_>) -> Result<(), Failure> {
        let start = Instant::now();
        if caller.rules.follow_settlement() {
            Box::pin(self.check_later_calls()).await?;
        }
        loop {
            let has_session = self.session().await?.is_some();
            let made = async {
                self.wait_for_earlier_calls().await?;
                Box::pin(self.claim.make(action, self.session().await?.as_deref(), caller)).await
            };
            match made.await {
                // No other replica can make it, so the step is not given back.
                Err(Failure::Temporary { note, pause }) if has_session => {
                    self.session().await?;
                    self.announce(&note).await;
                    self.pause(&note, verdict::pause(start.elapsed(), pause)).await?;
                }
                made => return made,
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

    /// The agent goes on after an error. “It did not happen” says nothing about whether the call still fits what came after it.
    async fn check_later_calls(&self) -> Result<(), Failure> {
        let own = self.read(&self.claim.place.run).await.map_err(|error| try_later(&error))?;
        let is_later = |call: &Listed| call.order() > own.order() && call.run.outcome.as_deref() == Some(DONE);
        let history = History {
            gateway: self.gateway,
            reader: None,
            inputs: json!({ HeldCallInputs::AGENT: self.inputs.agent }),
        };
        let calls = history.latest(PAGES_MAX, |call| is_later(call) || call.run.id == own.id()).await;
        match calls.map_err(|error| try_later(&error))?.into_iter().find(is_later) {
            Some(later) => Err(Failure::Escalate(format!(
                "This call could undo later calls of its agent.\nThe latest one that is done is in the run {}.\n{CHOICES}",
                later.run.id
            ))),
            None => Ok(()),
        }
    }

    async fn wait_for_earlier_calls(&self) -> Result<(), Failure> {
        let own = self.read(&self.claim.place.run).await.map_err(|error| try_later(&error))?;
        loop {
            if self.gateway.has_expired(own.order().started_at) {
                self.end_run(EXPIRED).await?;
            }
            match Box::pin(self.earlier(&own)).await.map_err(|error| try_later(&error))? {
                EarlierCallsState::Settled => return Ok(()),
                EarlierCallsState::Undecided(call) => self.wait_for(call).await?,
                EarlierCallsState::Unsuccessful(call) => {
                    return Err(Failure::Escalate(format!(
                        "This call may depend on one that has not succeeded as asked.\n{}\n{CHOICES}",
                        call.as_predecessor()
                    )));
                }
            }
        }
    }

    async fn wait_for(&self, mut call: HeldCall) -> Result<(), Failure> {
        let note = call.as_predecessor();
        self.announce(&note).await;
        let mut pause = FIRST_POLL;
        while self.is_undecided(&call) {
            self.pause(&note, pause).await?;
            pause = (pause * 3 / 2).min(LONGEST_POLL);
            call = self.read(call.id()).await.map_err(|error| try_later(&error))?;
        }
        Ok(())
    }

    async fn announce(&self, note: &str) {
        // The next pause notices a claim that has ended.
        drop(self.claim.token.renew(&waiting_note(note)).await);
    }

    /// Waits within the claim. Fails if the step must be given back instead.
    async fn pause(&self, note: &str, pause: Duration) -> Result<(), Failure> {
        let give_back = || Failure::temporary(note.to_owned());
        let _permit = self.gateway.waiting_steps.try_acquire().map_err(|_| give_back())?;
        self.gateway.stopping.run_until_cancelled(sleep(pause)).await.ok_or_else(give_back)?;
        if self.claim.is_current().await { Ok(()) } else { Err(give_back()) }
    }

    async fn read(&self, id: &str) -> Result<HeldCall, CallError> {
        self.gateway.held_call(&self.gateway.own_agent().await?, id).await
    }

    fn has_same_server(&self, tool: &str) -> bool {
        let accepted = &self.gateway.accepted;
        accepted.server_of(tool) == accepted.server_of(&self.inputs.tool)
    }

    fn is_undecided(&self, call: &HeldCall) -> bool {
        let has_same_server = self.has_same_server(&call.inputs().tool);
        let is_stranded = has_same_server && call.is_stranded(self.inputs.session.as_deref());
        call.state().is_open() && !is_stranded
    }

    async fn earlier(&self, own: &HeldCall) -> Result<EarlierCallsState, CallError> {
        // 0.4.0 has promised that no server delays another. Its process has no positions.
        let spans_servers = own.order().position > 0;
        let is_earlier =
            |call: &Listed| call.order() < own.order() && (spans_servers || self.has_same_server(&call.inputs.tool));
        let is_done = |call: &Listed| call.run.outcome.as_deref() == Some(DONE);
        let history = History {
            gateway: self.gateway,
            reader: None,
            inputs: json!({ HeldCallInputs::AGENT: self.inputs.agent }),
        };
        let mut calls = history.latest(PAGES_MAX, |call| is_earlier(call) && is_done(call)).await?;
        calls.retain(is_earlier);

        let returned = self.taken.handoff.as_ref().and_then(|handoff| handoff.returned.as_ref());
        let decided_at = returned.map_or(own.order().started_at, |returned| &returned.at);
        let reader = self.gateway.own_agent().await?;
        let mut unsuccessful = None;
        // A call that is done has passed this check, so the failures before it are accepted.
        let mut is_accepted = false;
        for listed in &calls {
            let is_known = is_accepted || listed.run.updated_at.as_str() < decided_at;
            is_accepted |= is_known && is_done(listed);
            if is_known && (!listed.is_open() || self.gateway.has_failed(&reader, listed).await?) {
                continue;
            }
            let call = self.read(&listed.run.id).await?;
            if self.is_undecided(&call) {
                return Ok(EarlierCallsState::Undecided(call));
            }
            let is_made = call.state() == State::Done;
            let is_as_asked = is_made && !call.decisions.is_corrected();
            if !is_accepted && !is_as_asked && call.updated_at() >= decided_at {
                unsuccessful.get_or_insert(call);
            }
            is_accepted |= is_made;
        }
        Ok(unsuccessful.map_or(EarlierCallsState::Settled, EarlierCallsState::Unsuccessful))
    }
}
