//! Forwards tool calls between nodes.
//!
//! The node that leads a run's shard executes the calls about the run. A node that does not lead the shard returns the
//! leader instead. A call without an answer is sent again. This is safe, because every write has a request id. But
//! the earlier copy may run later, so a refusal is final only when all copies have ended.

use std::borrow::Cow;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use quorate_proto::{Caller, CallerKind, Code, Grant, GroupId, Refusal, WorkKey, codec};
use quorate_raft::blocker::BlockedWork;
use quorate_raft::groups::{Changes, LateAnswer, Leader, Unavailable, Witness};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::Instrument as _;

use super::arguments::Arguments;
use crate::api::envelope::{self, Envelope, ToolError, retry};
use crate::api::lists::query::{GroupsQuery, QueryResponse};
use crate::api::updates::changes::ChangesQuery;
use crate::api::work::free_steps::{FreeSteps, FreeStepsRequest};
use crate::api::work::offers::OfferRequest;
use crate::api::{Api, ToolId};

/// Delay before the next attempt to reach a shard's leader.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// How long a call waits until its shard has a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// After an answer was expected for this long, the call looks for the leader from the start: the previous one may have died
/// while an evaluator checked the work.
const LONG_ANSWER: Duration = Duration::from_secs(2);

/// How often a call follows the leader that a node names, before it waits.
const HOPS_MAX: usize = 2;

const NO_LEADER: &str = "no node leads the shard of this run";

/// A tool call with valid arguments.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ApiCall {
    pub(crate) caller: Caller,
    pub(crate) tool: ToolId,
    pub(crate) arguments: Arguments,
    /// Public address of the node that the client called, for file URLs.
    pub(crate) public_url: String,
    /// The shard that executes the call. `None` if any node can execute the call.
    pub(crate) shard: Option<u16>,
}

/// A request to the API of another node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    Call(Box<ApiCall>),
    /// No served release sends this or the other unused variant. They keep the positions of the later ones.
    Unused1,
    Changes(ChangesQuery),
    Offer(OfferRequest),
    Unused4,
    WitnessedQuery(Box<GroupsQuery>, Witness),
    WitnessedFreeSteps(Box<FreeStepsRequest>, Witness),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PeerResponse {
    Call(CallResponse),
    /// Keeps the positions of the later variants.
    Unused1,
    Changes(Changes),
    Offer(Option<WorkKey>),
    FreeSteps(Option<FreeSteps>),
    /// The witness has the responding node's votes for the asking one.
    WitnessedQuery(Box<QueryResponse>, Witness),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CallResponse {
    Done(Envelope),
    /// The node does not lead the shard, and did not execute the call. Contains the leader, if the node knows it.
    NotLeader(Option<u64>),
    /// Repeat the call in this shard: an earlier try of the same call chose it.
    RetryInShard(u16),
}

fn decode_response(node: u64, response: &[u8]) -> Result<PeerResponse, Unavailable> {
    codec::decode(response).map_err(|e| Unavailable(format!("node {node} sent an unreadable response: {e}")))
}

impl Api {
    /// Executes a call on the leader of its shard, or here if any node can execute it.
    pub(crate) fn route(&self, call: ApiCall) -> BoxFuture<'_, Envelope> {
        Box::pin(self.route_until_done(call))
    }

    async fn route_until_done(&self, mut call: ApiCall) -> Envelope {
        call.shard = call.shard.or_else(|| self.shard_of(&call));
        let mut copies = Vec::new();
        loop {
            let forwarded = match call.shard.map(GroupId::Shard) {
                Some(group) => {
                    tokio::time::timeout(call.tool.time_limit(), self.forward(group, &call, &mut copies)).await
                }
                None => Ok(None),
            };
            let response = match forwarded {
                Ok(Some(response)) => response,
                // In a box, since the future of all tools is large, and most calls are executed by another node.
                Ok(None) => Box::pin(self.execute(&call)).await,
                Err(_) => return envelope::refused(&retry(NO_LEADER)),
            };
            match response {
                // An earlier copy may take effect although this one was refused. When all have ended, the call is executed again.
                CallResponse::Done(Envelope { error_code: Some(code), .. })
                    if code != Code::Retry && !copies.is_empty() && call.arguments.str("requestId").is_some() =>
                {
                    let ended = tokio::time::timeout(LONG_ANSWER, join_all(std::mem::take(&mut copies))).await;
                    if !ended.is_ok_and(|ended| ended.iter().all(|ended| *ended)) {
                        return envelope::refused(&retry("an earlier leader may still execute this call"));
                    }
                }
                CallResponse::Done(envelope) => {
                    self.offers.note_answer(&call, &envelope);
                    return envelope;
                }
                CallResponse::RetryInShard(shard) => call.shard = Some(shard),
                // This node has just lost the leadership.
                CallResponse::NotLeader(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Sends the call to the leader of its shard until it answers. Returns `None` if this node is the leader. Adds the
    /// copies that may still run to `copies`.
    async fn forward(&self, group: GroupId, call: &ApiCall, copies: &mut Vec<LateAnswer>) -> Option<CallResponse> {
        let (mut request, mut named, mut hops, mut searching_since) = (None, None, 0, Instant::now());
        loop {
            match named.take().map_or_else(|| self.groups.leader(group), Leader::Node) {
                Leader::Here => return None,
                Leader::Node(node) => {
                    let request =
                        request.get_or_insert_with(|| codec::encode(&PeerRequest::Call(Box::new(call.clone()))));
                    let asked_at = Instant::now();
                    let span = tracing::trace_span!("forward", node, otel.kind = "client");
                    let response = match self.groups.send(node, group, request.clone()).instrument(span).await {
                        Ok(response) => decode_response(node, &response),
                        Err(no_answer) => {
                            copies.extend(no_answer.late);
                            Err(Unavailable(no_answer.why))
                        }
                    };
                    if asked_at.elapsed() >= LONG_ANSWER {
                        searching_since = Instant::now();
                    }
                    match response {
                        Ok(PeerResponse::Call(CallResponse::NotLeader(leader))) => {
                            self.groups.learn_leader(group, leader);
                            named = leader.filter(|leader| *leader != node && hops < HOPS_MAX);
                            if named.is_some() {
                                hops += 1;
                                continue;
                            }
                        }
                        Ok(PeerResponse::Call(response)) => return Some(response),
                        Ok(
                            PeerResponse::Unused1
                            | PeerResponse::Changes(_)
                            | PeerResponse::Offer(_)
                            | PeerResponse::FreeSteps(_)
                            | PeerResponse::WitnessedQuery(..),
                        ) => {}
                        Err(e) => tracing::debug!(
                            node,
                            tool = call.tool.name(),
                            reason = e.0,
                            "no answer to a forwarded call, sending it again"
                        ),
                    }
                }
                Leader::Unknown => {}
            }
            if searching_since.elapsed() >= LEADER_TIMEOUT {
                return Some(CallResponse::Done(envelope::refused(&retry(NO_LEADER))));
            }
            hops = 0;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    pub async fn serve(&self, request: &[u8]) -> Vec<u8> {
        let response = match codec::decode(request) {
            Ok(PeerRequest::Call(call)) => PeerResponse::Call(self.execute_forwarded(&call).await),
            Ok(PeerRequest::WitnessedQuery(query, witness)) => {
                let response = self.answer_query(*query, &witness).await;
                PeerResponse::WitnessedQuery(Box::new(response), self.groups.witness(witness.node))
            }
            Ok(PeerRequest::Changes(query)) => self.answer_changes(query).await,
            Ok(PeerRequest::Offer(request)) => PeerResponse::Offer(self.offers.offer(&request.steps)),
            Ok(PeerRequest::WitnessedFreeSteps(request, witness)) => {
                PeerResponse::FreeSteps(self.answer_free_steps(&request, &witness).await)
            }
            Ok(PeerRequest::Unused1 | PeerRequest::Unused4) | Err(_) => {
                PeerResponse::Call(CallResponse::Done(envelope::refused(&retry("unreadable request"))))
            }
        };
        codec::encode(&response)
    }

    async fn execute_forwarded(&self, call: &ApiCall) -> CallResponse {
        match call.shard.map(|shard| self.groups.leader(GroupId::Shard(shard))) {
            Some(Leader::Here) | None => Box::pin(self.execute(call)).await,
            Some(Leader::Node(node)) => CallResponse::NotLeader(Some(node)),
            Some(Leader::Unknown) => CallResponse::NotLeader(None),
        }
    }

    pub(crate) async fn ask_peer(
        &self,
        node: u64,
        group: GroupId,
        request: Vec<u8>,
    ) -> Result<PeerResponse, Unavailable> {
        decode_response(node, &self.groups.ask(node, group, request).await?)
    }

    /// Tells the shard that the cluster may not act, for the calls that depend on it. A replaced cluster would lose each write, so it records
    /// only the outcomes of running calls.
    fn with_hold<'a>(&self, call: &'a ApiCall) -> Result<Cow<'a, ApiCall>, Refusal> {
        if let Some(blocker) = self.groups.authority().stops(BlockedWork::Writes)
            && call.tool.tool().writes
            && call.tool != ToolId::EndCall
        {
            return Err(retry(&blocker.to_string()));
        }
        let mut call = Cow::Borrowed(call);
        if matches!(
            call.tool,
            ToolId::GetWork
                | ToolId::Claim
                | ToolId::BeginCall
                | ToolId::BeginAction
                | ToolId::Take
                | ToolId::SubmitAndTake
        ) && self.is_held_for(&call.caller)?
        {
            call.to_mut().caller.grant(Grant::Held);
        }
        Ok(call)
    }

    pub(crate) fn is_held_for(&self, caller: &Caller) -> Result<bool, Refusal> {
        Ok(caller.kind == CallerKind::Agent && self.standing()?.stops_effects().is_some())
    }

    /// The shard knows only that the cluster may not act. This adds the reason to its refusal.
    fn with_blocker(&self, call: &ApiCall, mut refusal: Refusal) -> Refusal {
        let is_blocked = refusal.code == Code::Retry || refusal.issues == ["cluster_held"];
        if is_blocked
            && call.caller.has(Grant::Held)
            && let Ok(standing) = self.standing()
        {
            let reason = standing.stops_effects().map(|blocker| blocker.reason.for_agents());
            if let Some(reason) = reason.or_else(|| standing.copy.map(|_| "It is a copy.".to_owned())) {
                refusal.message = format!("{} {reason}", refusal.message);
            }
        }
        refusal
    }

    async fn execute(&self, call: &ApiCall) -> CallResponse {
        let call = match self.with_hold(call) {
            Ok(call) => call,
            Err(refusal) => return CallResponse::Done(envelope::refused(&refusal)),
        };
        let call = &*call;
        let result = match call.tool {
            ToolId::Describe => Ok(self.describe()),
            ToolId::ListProcesses => self.list_processes(call).await,
            ToolId::StartRun => self.start_run(call).await,
            ToolId::GetRun => self.get_run(call).await,
            ToolId::GetWork => self.get_work(call).await,
            ToolId::Claim => self.claim(call).await,
            ToolId::Renew => self.renew(call).await,
            ToolId::Upload => self.upload(call).await,
            ToolId::Submit => self.submit(call).await,
            ToolId::Escalate => self.escalate(call).await,
            ToolId::Decide => self.decide(call).await,
            ToolId::Cancel => self.cancel(call).await,
            ToolId::SendEvent => self.send_event(call).await,
            ToolId::ListRuns => self.list_runs(call).await,
            ToolId::GiveBack => self.give_back(call).await,
            ToolId::Report => self.report(call).await,
            ToolId::Files => self.files_of_claim(call).await,
            ToolId::BeginCall => self.begin_call(call).await,
            ToolId::EndCall => self.end_call(call).await,
            ToolId::RecordReads => self.record_reads(call).await,
            ToolId::Receipt => self.receipt(call).await,
            ToolId::Steps => self.agent_steps(call).await,
            ToolId::Take => self.take(call).await,
            ToolId::SubmitAndTake => self.submit_and_take(call).await,
            ToolId::WithdrawAction => self.withdraw_action(call).await,
            ToolId::BeginAction => self.begin_action(call).await,
            ToolId::Actions => self.actions_of_claim(call).await,
            ToolId::Claimed => self.claimed(call).await,
            ToolId::CheckCall => self.check_call(call).await,
            ToolId::FindCall => Box::pin(self.find_call(call)).await,
            ToolId::PendingCall => Box::pin(self.pending_call(call)).await,
            ToolId::Turn => Box::pin(self.turn(call)).await,
        };
        let leader = || call.shard.map(|shard| self.groups.leader(GroupId::Shard(shard)));
        match result {
            Ok(data) => CallResponse::Done(envelope::ok(&data)),
            Err(ToolError::RetryInShard(shard)) => CallResponse::RetryInShard(shard),
            // The leadership has moved during the call. The new leader can repeat it.
            Err(ToolError::Refused(Refusal { code: Code::Retry, .. })) if let Some(Leader::Node(node)) = leader() => {
                CallResponse::NotLeader(Some(node))
            }
            Err(ToolError::Refused(refusal)) => {
                CallResponse::Done(envelope::refused(&self.with_blocker(call, refusal)))
            }
        }
    }
}
