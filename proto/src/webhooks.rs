//! Messages of outbound webhooks, and the deliveries that inbound webhooks have received.

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::bindings::Occasion;
use crate::id::RunId;

/// Names a webhook in the bindings of a process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WebhookId {
    pub org: String,
    pub process: String,
    pub name: String,
}

impl WebhookId {
    pub fn new(org: &str, process: &str, name: &str) -> Self {
        Self { org: org.to_owned(), process: process.to_owned(), name: name.to_owned() }
    }
}

/// Messages are named by their sequence numbers. Unknown numbers are ignored, so each command can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookCommand {
    /// Removes the messages that the receiver has accepted, and stores why the others have failed.
    Attempted { sent: Vec<u64>, failed: Vec<(u64, String)> },
    /// Removes messages that were not sent, and counts them.
    Discard { messages: Vec<u64> },
    /// Asks the leader to send all waiting messages now.
    Retry,
    /// Adds to the latest deliveries. `bound` names all inbound webhooks of the process, so that the shard can forget others.
    Received { delivery: InboundDelivery, bound: Vec<String> },
    /// Changes the [`DeliveryCounts`]. A repetition counts again.
    Count { result: DeliveryResult, count: u32 },
    /// Sends no message about the end of this run: the receiver got one before a restore.
    SkipEnd { run: RunId },
}

/// A message that its receiver has not accepted yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookMessage {
    pub occasion: Occasion,
    pub at: Timestamp,
    pub run: RunId,
    /// The field `data` of the body.
    pub data: Object,
    pub failed_attempts: u32,
    /// The time and the error of the last attempt.
    pub failure: Option<(Timestamp, String)>,
}

/// The counters of an outbound webhook in one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookQueue {
    /// All messages so far. This is also the next sequence number.
    pub added: u64,
    pub sent: u64,
    pub dropped: u64,
    pub last_dropped: Option<Timestamp>,
    /// Counts the commands [`WebhookCommand::Retry`].
    pub retries: u64,
}

impl WebhookQueue {
    pub fn waiting(&self) -> u64 {
        self.added.saturating_sub(self.sent + self.dropped)
    }
}

/// A request to an inbound webhook. It holds no value of the body but the delivery id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboundDelivery {
    pub at: Timestamp,
    pub result: DeliveryResult,
    /// The delivery's id, or `None` if the request has no valid signature or id.
    pub id: Option<String>,
    /// The run, if the delivery was accepted.
    pub run: Option<RunId>,
    /// Why it was not accepted.
    pub reason: Option<String>,
}

/// Each result has its own list, so that unsigned requests push out no signed ones. Keys of rows contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DeliveryResult {
    Accepted = 0,
    /// An earlier delivery with this id has taken effect.
    Repeated = 1,
    Refused = 2,
    /// The signature is missing, wrong or too old.
    Unverified = 3,
    /// The bindings ask for no action.
    Ignored = 4,
}

impl DeliveryResult {
    pub const ALL: [Self; 5] = [Self::Accepted, Self::Repeated, Self::Refused, Self::Unverified, Self::Ignored];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Repeated => "repeated",
            Self::Refused => "refused",
            Self::Unverified => "unverified",
            Self::Ignored => "ignored",
        }
    }
}

/// The counters of an inbound webhook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryCounts {
    pub ignored: u64,
    /// The refused and unverified deliveries since the last accepted one.
    pub refused_in_a_row: u64,
    pub last_refused: Option<Timestamp>,
    /// When the owners were last told of refusals.
    pub told: Option<Timestamp>,
}

/// What one shard knows about the webhooks of a process. Each entry starts with the name of its webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardWebhooks {
    pub queues: Vec<(String, WebhookQueue)>,
    /// The oldest waiting messages, with their sequence numbers.
    pub messages: Vec<(String, u64, WebhookMessage)>,
    pub deliveries: Vec<(String, InboundDelivery)>,
}
