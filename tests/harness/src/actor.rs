use std::sync::Arc;
use std::time::Instant;

use serde_json::Value;

use crate::client::Client;
use crate::history::{History, Staleness, StepKey, Write};
use crate::stop_signal::StopSignal;

/// A new `requestId`: a random UUID, as most clients use.
pub fn request_id() -> String {
    let hex = format!("{:032x}", rand::random::<u128>());
    format!("{}-{}-4{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

/// An agent or a person that writes and records the outcomes.
#[derive(Clone)]
pub struct Actor {
    pub number: usize,
    pub client: Client,
    pub history: Arc<History>,
    pub stop: Arc<StopSignal>,
}

impl Actor {
    /// Writes until the outcome is known. Returns the data of the answer if the write succeeded.
    pub async fn write(&self, tool: &'static str, arguments: Value, step: Option<StepKey>) -> Option<Value> {
        self.write_stale(Staleness::Current, tool, arguments, step).await
    }

    /// Like `write`, based on data that may be outdated.
    pub async fn write_stale(
        &self,
        staleness: Staleness,
        tool: &'static str,
        arguments: Value,
        step: Option<StepKey>,
    ) -> Option<Value> {
        let sent_at = Instant::now();
        let give_up = || self.stop.should_give_up(sent_at);
        let (outcome, node) = self.client.call_with_retries(tool, &arguments, give_up).await;
        let settled_at = Instant::now();
        let write = Write { actor: self.number, tool, arguments, step, outcome, node, sent_at, settled_at, staleness };
        let data = write.acknowledged().cloned();
        self.history.record(write);
        data
    }
}
