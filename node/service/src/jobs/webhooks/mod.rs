//! Sends the messages of outbound webhooks, at least once and in any order, as the [`outbox`](super::outbox) sends notifications.
//!
//! Each webhook with waiting messages has its own [`Sender`] in each shard, so a dead receiver holds up no other.

mod sender;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_env::delivery::WebhookSender;
use quorate_env::live::Live;
use quorate_proto::{FeatureLevels, GroupId};
use quorate_raft::groups::{GroupState, for_each_shard};
use quorate_statemachine::shard::webhooks::queue;

use crate::api::Api;

use sender::Sender;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The most waiting messages of one webhook in one shard. Beyond that, the oldest are dropped.
pub const WAITING_MAX: usize = 10_000;

/// The state of a shard if this node leads it. It needs no message to other nodes, and may be outdated.
pub type LedState = Box<dyn Fn(GroupId) -> Option<GroupState> + Send + Sync>;

pub struct Webhooks {
    pub api: Arc<Api>,
    pub receivers: Live<dyn WebhookSender>,
    pub led_state: LedState,
    /// [`WAITING_MAX`], except in tests.
    pub waiting_max: usize,
}

impl Webhooks {
    /// Works on all shards that this node leads. Never returns.
    pub async fn run(self) {
        for_each_shard(&**self.api.groups(), |shard| self.run_shard(shard)).await;
    }

    async fn run_shard(&self, shard: GroupId) {
        let mut senders = FuturesUnordered::new();
        let mut active = BTreeSet::new();
        loop {
            if self.api.groups().feature_level() >= FeatureLevels::BINDINGS
                && let Some(state) = (self.led_state)(shard)
            {
                // A replica that cannot read its rows stops by itself.
                for webhook in queue::with_messages(&state).unwrap_or_default() {
                    if active.insert(webhook.clone()) {
                        senders.push(Sender::new(self, shard, webhook).run());
                    }
                }
            }
            let send = async {
                while let Some(finished) = senders.next().await {
                    active.remove(&finished);
                }
                std::future::pending::<()>().await;
            };
            // The senders continue in the next round.
            let _ = tokio::time::timeout(POLL_INTERVAL, send).await;
        }
    }
}
