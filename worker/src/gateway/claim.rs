//! A claim in which the gateway makes calls: that of an agent, or its own on a pending call.

use std::fmt;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_views::claim::{CurrentClaim, SentCall};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::cluster::Agent;
use super::pool::Slot;
use super::sessions::Session;
use super::{Gateway, stored_answer};
use crate::answer::Failure;
use crate::claim_token::{ClaimToken, Grant};
use crate::replies;
use crate::server::{CALL_TIMEOUT, CallError, SHORT_TIMEOUT, invalid_result, request_id};
use crate::tools::{CallOrigin, CallResult, Caller, Holder, Journal, OpenAction, Outcome, Request, Rules, Tool};

/// How long the gateway tries to record the beginning or the outcome of a call. Without the outcome, a person has to find it out.
const RECORD_TIMEOUT: Duration = Duration::from_mins(10);
/// A claim can end long before its lease, by an escalation or a cancellation. So a call is sent only if the claim was current this recently.
const CHECK_AGE_MAX: Duration = Duration::from_secs(5);

pub struct Claim<'a> {
    gateway: &'a Gateway,
    /// The agent that holds the claim, or `None` for the gateway's own claim.
    agent: Option<&'a Agent>,
    pub place: CallOrigin,
    pub process: String,
    /// The identity id of its agent.
    pub holder: String,
    rules: Rules,
    /// Only the gateway's own claims are renewed, since a renewal would end an agent's token.
    pub token: ClaimToken<'a>,
    check: Mutex<Check>,
    asked_at: Instant,
    /// The id of the session of its latest call. The next request ids end with it, so that each replica can tell its own calls.
    session: Mutex<Option<String>>,
}

/// What the latest look-up of the claim has found.
struct Check {
    /// The lease's end by this machine's clock. It is never later than by the cluster's.
    ends: Instant,
    /// The claim was current at this time, or later.
    checked_at: Instant,
}

async fn look_up(gateway: &Gateway, agent: Option<&Agent>, token: &str) -> Result<(CurrentClaim, Check), CallError> {
    let (asked_at, limit) = (Instant::now(), if agent.is_some() { SHORT_TIMEOUT } else { CALL_TIMEOUT });
    let found: CurrentClaim = gateway.read_cluster(agent, "quorate_claimed", json!({ "token": token }), limit).await?;
    let ends = asked_at + Duration::from_millis(found.lease_left_ms);
    Ok((found, Check { ends, checked_at: asked_at }))
}

impl<'a> Claim<'a> {
    /// Fails unless the claim is current, and is that of this agent.
    pub async fn open(gateway: &'a Gateway, agent: Option<&'a Agent>, token: &str) -> Result<Self, CallError> {
        let (found, check) = look_up(gateway, agent, token).await?;
        let lease = agent.is_none().then_some((check.ends - check.checked_at).max(Duration::from_secs(1)));
        let CurrentClaim { run_id: run, process, step_id: step, mode, agent: holder, tools, .. } = found;
        let token = ClaimToken::new(&gateway.cluster, &run, lease, Grant::new(token.to_owned(), check.checked_at));
        let place = CallOrigin { key: format!("{run}-{step}"), run, step, mode };
        Ok(Self {
            gateway,
            agent,
            place,
            process,
            holder,
            rules: Rules::new(tools),
            token,
            asked_at: check.checked_at,
            check: Mutex::new(check),
            session: Mutex::default(),
        })
    }

    pub fn caller(&self) -> Caller<'_> {
        let (rules, journal) = (self.rules.clone(), Journal::new(self));
        let mut caller = Caller::at(self.place.clone(), rules, journal, &self.gateway.toolbox);
        caller.is_draining = Some(&self.gateway.is_stopping);
        caller
    }

    /// Comes before each call. A write is refused once if the claim has used its server in another session: at another replica, or
    /// before a restart. As at a worker, a claim can count only on the state that it has set itself.
    pub async fn enter(&self, session: Option<&Session>, tool: &Tool, may_write: bool) -> Result<(), String> {
        let Some(session) = session.filter(|_| self.agent.is_some()) else { return Ok(()) };
        *self.session.lock().await = Some(session.id.clone());
        if !may_write {
            return Ok(());
        }
        let calls = Box::pin(self.sent_calls()).await.map_err(|error| replies::sentence(&error))?;
        let mut of_server = calls.iter().filter(|call| self.gateway.accepted.server_of(&call.tool) == tool.server);
        let other = of_server.find(|call| !call.request_id.ends_with(&session.id));
        other.map_or(Ok(()), |call| session.check_write_after(&call.request_id, &tool.server, self.asked_at))
    }

    /// Returns the calls that were sent in this claim, latest first.
    async fn sent_calls(&self) -> Result<Vec<SentCall>, CallError> {
        let question = json!({ "token": self.token.lock().await?.token, "calls": true });
        let found: CurrentClaim =
            self.gateway.read_cluster(self.agent, "quorate_claimed", question, SHORT_TIMEOUT).await?;
        found.calls.ok_or_else(|| invalid_result("quorate_claimed", &"it lists no calls"))
    }

    /// A gateway that was frozen after its permit may wake up when a person has long said that the call did not happen.
    pub async fn send(&self, slot: &Slot<'_>, tool: &Tool, request: Request, caller: &Caller<'_>) -> CallResult {
        if !self.is_current().await {
            return CallResult::new(Outcome::NotExecuted, "The claim may have ended, or has a newer token.");
        }
        let may_write = caller.rules.need_permission(tool);
        let mut result = slot.send(tool, &request.arguments, caller.meta(&request), may_write, self.agent).await;
        if self.agent.is_none() {
            stored_answer::keep_error(&mut result);
        }
        result
    }

    pub async fn is_current(&self) -> bool {
        let mut check = self.check.lock().await;
        let holds = |check: &Check| check.checked_at.elapsed() <= CHECK_AGE_MAX && Instant::now() < check.ends;
        if !holds(&check)
            && let Ok(grant) = self.token.lock().await
            && let Ok((_, new)) = look_up(self.gateway, self.agent, &grant.token).await
        {
            *check = new;
        }
        holds(&check)
    }

    /// Makes the first of the step's open actions.
    pub async fn execute(
        &self,
        open: &OpenAction,
        session: Option<&Session>,
        caller: &Caller<'_>,
    ) -> Result<(), Failure> {
        let missing = || Failure::Escalate(format!("The gateway has no accepted tool {}.", open.tool));
        let tool = self.gateway.accepted.by_path(&open.tool).ok_or_else(missing)?;
        let slot = self.gateway.pool.reserve(tool, session).await.map_err(Failure::temporary)?;
        let send = async |request| match self.enter(session, tool, true).await {
            Ok(()) => self.send(&slot, tool, request, caller).await,
            Err(reason) => CallResult::new(Outcome::NotExecuted, reason),
        };
        caller.execute(open, Some(&slot.locate(tool)), send).await
    }
}

impl fmt::Display for Claim<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.place.run, self.place.step)
    }
}

impl Holder for Claim<'_> {
    fn record(
        &self,
        tool: &'static str,
        mut arguments: Value,
        limit: Option<Duration>,
    ) -> BoxFuture<'_, Result<Value, CallError>> {
        Box::pin(async move {
            let grant = self.token.lock().await?;
            arguments["token"] = grant.token.as_str().into();
            let session = self.session.lock().await.as_ref().map_or_default(|id| format!(":{id}"));
            arguments["requestId"] = (request_id(&self.place.run) + &session).into();
            self.gateway.call_cluster(self.agent, tool, arguments, limit.unwrap_or(RECORD_TIMEOUT)).await
        })
    }

    fn read(&self, tool: &'static str) -> BoxFuture<'_, Result<Value, CallError>> {
        Box::pin(async move {
            let grant = self.token.lock().await?;
            self.gateway.call_cluster(self.agent, tool, json!({ "token": grant.token }), CALL_TIMEOUT).await
        })
    }
}
