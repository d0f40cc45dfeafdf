//! Offers each ready step to one of the competing agents at a time (WORK-SPREAD, `docs/contributors/adr/calls.md`).
//!
//! All of this is a hint in memory. An offer reserves nothing, and losing one costs at most a lost claim.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agentprocess::json::Value;
use quorate_proto::{Caller, Code, GroupId, WorkKey, codec};
use quorate_raft::groups::Leader;
use quorate_views::work_item::ReadyItem;
use serde::{Deserialize, Serialize};

use super::expiring::ExpiringMap;
use crate::api::calls::call::{ApiCall, PeerRequest, PeerResponse};
use crate::api::envelope::Envelope;
use crate::api::{Api, ToolId};

/// How long an agent has to claim its step, before the next agent gets the offer.
pub(crate) const OFFER_LIFE: Duration = Duration::from_secs(1);
/// How long an identity counts as competing after a lost claim.
const LATELY: Duration = Duration::from_secs(30);
/// How long a leader has to answer.
pub(super) const ASK_LIMIT: Duration = Duration::from_millis(500);

/// Asks the leader of a shard for the first of these steps that is not offered to another agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OfferRequest {
    pub(crate) shard: u16,
    pub(crate) steps: Vec<WorkKey>,
}

pub(crate) struct Offers {
    /// Run id and step id of the items that this node has listed first.
    listed_first: Mutex<ExpiringMap<(String, String)>>,
    /// Organization and id of the identities that have called this node, and lost the claim of such a step.
    competing: Mutex<ExpiringMap<(String, String)>>,
    /// The offered steps in the shards that this node leads. Includes offers that ended recently.
    pub(super) offered: Mutex<ExpiringMap<WorkKey>>,
}

impl Default for Offers {
    fn default() -> Self {
        Self {
            listed_first: Mutex::new(ExpiringMap::new(LATELY)),
            competing: Mutex::new(ExpiringMap::new(LATELY)),
            offered: Mutex::new(ExpiringMap::new(LATELY)),
        }
    }
}

impl Offers {
    /// Remembers the first item of an agent's list.
    pub(crate) fn note_first(&self, item: &Value) {
        let text = |name: &str| item.as_object()?.get(name)?.as_str().map(str::to_owned);
        if let Some(step) = text(ReadyItem::RUN_ID).zip(text(ReadyItem::STEP_ID)) {
            lock(&self.listed_first).insert(step);
        }
    }

    /// Remembers who has lost a claim. Other steps than the first do not count: their agents do not follow the order of the list.
    pub(crate) fn note_answer(&self, call: &ApiCall, answer: &Envelope) {
        if call.tool == ToolId::Claim
            && answer.error_code == Some(Code::Conflict)
            && let Some(step) = call.arguments.string("runId").zip(call.arguments.string("stepId"))
            && lock(&self.listed_first).contains(&step)
        {
            lock(&self.competing).insert(identity(&call.caller));
        }
    }

    pub(crate) fn is_competing(&self, caller: &Caller) -> bool {
        lock(&self.competing).contains(&identity(caller))
    }

    /// An offer outlives the claim of its step, since lists that were read before the claim still have the step.
    pub(crate) fn offer(&self, steps: &[WorkKey]) -> Option<WorkKey> {
        let mut offered = lock(&self.offered);
        let free = *steps.iter().find(|step| offered.age(step).is_none_or(|age| age >= OFFER_LIFE))?;
        offered.insert(free);
        Some(free)
    }
}

impl Api {
    /// Gets the offer of one of these steps. Asks their shards in the order of the list. `None` if all are offered to others.
    pub(crate) async fn get_offer(&self, mut steps: Vec<WorkKey>) -> Option<WorkKey> {
        while let Some(shard) = steps.first().map(|step| step.run.0.shard) {
            let (own, others): (Vec<_>, Vec<_>) = steps.into_iter().partition(|step| step.run.0.shard == shard);
            if let Some(offered) = self.ask_for_offer(OfferRequest { shard, steps: own }).await {
                return Some(offered);
            }
            steps = others;
        }
        None
    }

    async fn ask_for_offer(&self, request: OfferRequest) -> Option<WorkKey> {
        let group = GroupId::Shard(request.shard);
        if let Leader::Node(node) = self.groups.leader(group) {
            let asked = self.ask_peer(node, group, codec::encode(&PeerRequest::Offer(request.clone())));
            if let Ok(Ok(PeerResponse::Offer(offered))) = tokio::time::timeout(ASK_LIMIT, asked).await {
                return offered;
            }
        }
        // Without the leader, this still spreads the agents that call this node.
        self.offers.offer(&request.steps)
    }
}

fn identity(caller: &Caller) -> (String, String) {
    (caller.org.clone(), caller.id.clone())
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
