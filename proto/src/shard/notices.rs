//! Notifications and notices as a shard stores them, and what it remembers about their receivers.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::id::RunId;

/// A notification for the webhook, or a notice for people, as a row stores it. Test runs have none (§3.3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// `step_overdue`, `lease_repeated` or `escalation_unattended`. For people: the first two, `work_opened`, `work_reminder`,
    /// `work_reassigned`, `run_ended`, `stop_requested`, `stop_declined`, `question`, `answer`, `possibly_twice`,
    /// `unsettled_call` or `refused_call`.
    pub kind: String,
    pub at: Timestamp,
    pub org: String,
    pub run: RunId,
    pub process: String,
    /// The step's id.
    pub step: String,
    pub groups: Vec<String>,
    /// People to notify: e-mail addresses, or identity ids of people without one, unless the id looks like an address.
    pub people: Vec<String>,
    /// The details, whose form depends on `kind`.
    pub details: Value,
}

/// A person or a channel that gets messages about work.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NoticeReceiver {
    pub org: String,
    /// An e-mail address, or the name of a channel.
    pub address: String,
}

/// The last message to a receiver. It has the notices with sequence numbers from `from` on, below `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastMessage {
    pub from: u64,
    pub until: u64,
    pub at: Timestamp,
    /// Whether the message was sent, or is needless by now.
    pub is_sent: bool,
}
