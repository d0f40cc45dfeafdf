//! Finds the run of a call that is a repeat, or starts a new one.
//!
//! The runs of one call have the same input `digest`, and form a chain: the request id of each start names the run before it. So two
//! replicas that get the same call at the same moment start one run, and neither has to remember it. For example, a client times out and
//! repeats a refund. Both replicas find no earlier run, and both start `held-DIGEST-first`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::try_join_all;
use quorate_views::Lenient;
use quorate_views::call_reply::CheckedCall;
use quorate_views::envelope::RefusalView;
use quorate_views::held_call::HeldCallInputs;
use quorate_views::run::ListedRun;
use quorate_views::server::ListAnswer;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Gateway;
use super::cluster::Agent;
use super::held::digest;
use super::held_call::{DONE, HeldCall, Repeat, SECOND_TIME, State};
use super::history::{History, Listed};
use super::session_log::SessionLog;
use super::sessions::Session;
use crate::server::{CallError, SHORT_TIMEOUT};
use crate::tools::Tool;
use crate::views;

/// How often a start is tried after another replica has added to the chain.
const ROUNDS_MAX: usize = 3;
/// A rule that has refused a call may be changed at any moment, so a repeat gets the refusal only for this long.
const REFUSAL_WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of pages searched for the agent's last other write, while the agent waits.
const PAGES_MAX: usize = 2;
/// The number of the agent's latest calls that are searched for one that a person has corrected to the same arguments.
const CORRECTED_MAX: usize = 10;

/// One request to hold a call.
pub struct HoldAttempt<'a> {
    pub gateway: &'a Gateway,
    pub agent: &'a Agent,
    pub process: &'a str,
    pub tool: &'a Tool,
    /// The inputs of its run that do not depend on other calls.
    pub inputs: HeldCallInputs,
    /// The id of the call after which the agent wants a second effect.
    pub again: Option<&'a str>,
    pub session: Option<Arc<Session>>,
    pub checked: &'a CheckedCall,
    pub asked_at: Instant,
}

/// What a request means, given the last call with the same tool and arguments.
#[derive(Clone, Copy, PartialEq)]
enum RequestKind {
    Repeat(Repeat),
    New,
    /// The call may double an effect, so it needs the approval whatever the rules say.
    SecondCall,
}

pub fn refusal(code: &str, message: String) -> CallError {
    CallError::Refused(RefusalView::new(code, message))
}

/// Whether two equal values have their keys in another order. That can matter, as for the fields of an index.
fn is_reordered(one: &Value, other: &Value) -> bool {
    if let (Value::Object(one), Value::Object(other)) = (one, other) {
        return one
            .iter()
            .zip(other)
            .any(|((name, one), (other_name, other))| name != other_name || is_reordered(one, other));
    }
    let [one, other] = [one, other].map(|value| value.as_array().into_iter().flatten());
    one.zip(other).any(|(one, other)| is_reordered(one, other))
}

impl HoldAttempt<'_> {
    pub async fn find_or_start(&self) -> Result<(HeldCall, Repeat), CallError> {
        let agent = &self.inputs.agent;
        let history = History {
            gateway: self.gateway,
            reader: Some(self.agent),
            inputs: json!({ HeldCallInputs::AGENT: agent }),
        };
        let limit = self.gateway.args.max_held;
        let mut rounds_left = ROUNDS_MAX;
        loop {
            // In this order, `last` is never older than a run of the same call in `latest`.
            let latest = history.latest(PAGES_MAX, |call| self.is_other_write(call)).await?;
            let last = self.last().await?;
            let meaning = last.as_ref().map_or(RequestKind::New, |last| self.meaning(last, &latest));
            if let (Some(last), RequestKind::Repeat(repeat)) = (&last, meaning) {
                return Ok((last.clone(), repeat));
            }
            rounds_left -= 1;
            let start = Box::pin(self.start(last.as_ref(), meaning, &latest));
            let count_open = || {
                Box::pin(async {
                    self.gateway.count_held(self.agent, history.open().await?.into_values().collect()).await
                })
            };
            match self.gateway.admission.admit(agent, limit.into(), count_open, start).await {
                Ok(Some(call)) => return Ok((call, Repeat::No)),
                Ok(None) => {
                    // The same call may have been started since the first look.
                    let same = self.last().await?.filter(|now| Some(now.id()) != last.as_ref().map(HeldCall::id));
                    let message = format!("You have {limit} calls that are not done yet. Wait for one of them.");
                    return same.map(|call| (call, Repeat::Retry)).ok_or_else(|| refusal("limit", message));
                }
                Err(error) if error.is("conflict") && rounds_left > 0 => (),
                Err(error) => return Err(error),
            }
        }
    }

    fn is_other_write(&self, call: &Listed) -> bool {
        self.inputs.digest != call.inputs.digest && call.may_have_effect()
    }

    fn meaning(&self, last: &HeldCall, latest: &[Listed]) -> RequestKind {
        if !self.is_recent(last) {
            return if self.again.is_some() { RequestKind::SecondCall } else { RequestKind::New };
        }
        let destinations = last.inputs().destination.as_ref().zip(self.inputs.destination.as_ref());
        let has_moved = destinations.is_some_and(|(earlier, own)| earlier != own);
        if has_moved
            || self.again == Some(last.id())
            || last.is_stranded(self.session.as_ref().map(|own| own.id.as_str()))
        {
            return RequestKind::SecondCall;
        }
        let is_open = last.state().is_open();
        if is_open
            && self.again.is_none()
            && is_reordered(&last.arguments(), &views::to_value(self.inputs.arguments.clone()))
        {
            return RequestKind::Repeat(Repeat::Reordered);
        }
        // A write to any server counts: after a new file, `git add .` has a new effect.
        let has_come_between = |call: &Listed| call.order() > last.order() && self.is_other_write(call);
        // With an older id in `quorate_again`, it is the retry of a second call.
        if self.again.is_some() || !latest.iter().any(has_come_between) {
            RequestKind::Repeat(Repeat::Retry)
        } else if is_open && !self.tool.says_it_is_idempotent() {
            RequestKind::Repeat(Repeat::Ambiguous)
        } else {
            RequestKind::SecondCall
        }
    }

    fn is_recent(&self, last: &HeldCall) -> bool {
        let age = last.ended_at().map(|at| SystemTime::now().duration_since(at).unwrap_or_default());
        let mut window = self.gateway.args.repeat_window;
        // A refused second call stands for the first one, too.
        if last.state() == State::Refused && !last.inputs().again {
            window = window.min(REFUSAL_WINDOW);
        }
        age.is_none_or(|age| age < window)
    }

    async fn call<T: Lenient>(&self, tool: &str, arguments: Value) -> Result<T, CallError> {
        self.gateway.read_cluster(Some(self.agent), tool, arguments, SHORT_TIMEOUT).await
    }

    async fn last(&self) -> Result<Option<HeldCall>, CallError> {
        let filter =
            json!({ "process": self.process, "inputs": { HeldCallInputs::DIGEST: self.inputs.digest }, "limit": 1 });
        let page: ListAnswer<ListedRun> = self.call("list_runs", filter).await?;
        match page.items.first() {
            Some(run) => self.gateway.held_call(self.agent, &run.id).await.map(Some),
            // A shard has not answered, and may have the run.
            None if page.next_cursor.is_some() => Err(CallError::Unavailable("a shard does not answer".to_owned())),
            None => Ok(None),
        }
    }

    /// An agent that is told "40, and not 48" may then ask for 40. That has another digest, but would be a second effect.
    async fn corrected_to_same(&self, latest: &[Listed]) -> Result<Option<HeldCall>, CallError> {
        if self.checked.correctable.as_ref().is_none_or(Vec::is_empty) {
            return Ok(None);
        }
        let HeldCallInputs { agent, tool, .. } = &self.inputs;
        let others =
            latest.iter().take(CORRECTED_MAX).filter(|call| call.inputs.tool == *tool && self.is_other_write(call));
        let reads: Vec<_> = others.map(|call| self.gateway.held_call(self.agent, &call.run.id)).collect();
        let is_same = |call: &HeldCall| {
            let arguments = call.decisions.corrected(&call.arguments());
            self.is_recent(call) && digest(agent, tool, &arguments).as_ref() == Some(&self.inputs.digest)
        };
        Ok(try_join_all(reads).await?.into_iter().find(is_same))
    }

    async fn bind_to_session(&self, inputs: &mut HeldCallInputs) -> Result<(), CallError> {
        let Some(session) = &self.session else { return Ok(()) };
        let agent_id = &self.inputs.agent;
        let log = SessionLog { gateway: self.gateway, agent: self.agent, agent_id, server: &self.tool.server };
        Box::pin(log.enter(session)).await?;
        session.check_write(&self.tool.server, self.asked_at).map_err(|reason| refusal("new_session", reason))?;
        session.keep_for_held_call();
        inputs.session = Some(session.id.clone());
        inputs.replica = Some(self.gateway.replica.clone());
        Ok(())
    }

    async fn start(
        &self,
        last: Option<&HeldCall>,
        meaning: RequestKind,
        latest: &[Listed],
    ) -> Result<HeldCall, CallError> {
        let mut inputs = self.inputs.clone();
        self.bind_to_session(&mut inputs).await?;
        let corrected = Box::pin(self.corrected_to_same(latest)).await?;
        let about_corrected = corrected.as_ref().map(|call| {
            (
                SECOND_TIME,
                format!("A person has corrected an earlier call to the same arguments, in the run {}.", call.id()),
            )
        });
        let about_same: Vec<_> = about_corrected.into_iter().chain(last.map(HeldCall::for_approver)).collect();
        if let Some((warning, _)) = about_same.first() {
            inputs.call.insert_str(0, warning);
        }
        let mut earlier: Vec<_> = about_same.into_iter().map(|(_, sentence)| sentence).collect();
        if let Some(previous) = latest.first()
            && previous.run.outcome.as_deref() != Some(DONE)
            && self.inputs.digest != previous.inputs.digest
        {
            earlier.push(self.gateway.held_call(self.agent, &previous.run.id).await?.as_predecessor());
        }
        inputs.earlier = earlier.join("\n");
        inputs.again = meaning == RequestKind::SecondCall || corrected.is_some();
        if self.checked.has_input(HeldCallInputs::POSITION) {
            inputs.position = Listed::position_after(latest.first());
        }
        let digest = &self.inputs.digest;
        let request = format!("held-{digest}-{}", last.map_or("first", HeldCall::id));
        self.call(
            "start_run",
            json!({ "process": self.process, "inputs": views::to_value(inputs), "requestId": request }),
        )
        .await
        .map(HeldCall::new)
    }
}
