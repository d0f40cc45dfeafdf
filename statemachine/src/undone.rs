//! The list of what a restore or a recovery has undone (`docs/contributors/adr/backup-and-recovery.md`). The catalog keeps it until the
//! next one. Its only data of runs are the keys of lost ones, so an erasure can leave it alone.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use quorate_proto::released_texts::{self, LOST_KEY};
use quorate_proto::{RunId, codec};
use serde::{Deserialize, Serialize};

/// Maximum number of items of a kind. Further ones are only counted.
pub const ITEMS_MAX: u64 = 5000;

/// The kinds of changes that a restore can undo, in the order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UndoneKind {
    /// A protection, which was applied again.
    Protection,
    LostRun,
    Decision,
    ToolCall,
    /// A step, which goes to a person.
    Step,
    Message,
    Schedule,
}

impl UndoneKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Protection => "protection",
            Self::LostRun => "lost_run",
            Self::Decision => "decision",
            Self::ToolCall => "tool_call",
            Self::Step => "step",
            Self::Message => "message",
            Self::Schedule => "schedule",
        }
    }
}

/// What happens a second time after the release, unless an operator skips it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Repeat {
    /// The time of the item starts a run again.
    ScheduledTime {
        schedule: String,
    },
    WebhookMessage {
        webhook: String,
        sequence: u64,
    },
    /// The run is open again, so its next end is reported, too.
    RunEnd {
        webhook: String,
    },
    Notification {
        shard: u16,
        sequence: u64,
    },
    Notice {
        shard: u16,
        sequence: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoneItem {
    pub kind: UndoneKind,
    /// The organization. Empty for an item about the whole cluster, like `process` for one about an organization.
    pub org: String,
    pub process: String,
    pub run: Option<RunId>,
    pub at: Option<Timestamp>,
    pub text: String,
    pub repeat: Option<Repeat>,
    pub is_skipped: bool,
}

impl UndoneItem {
    pub fn new(kind: UndoneKind, org: &str, process: &str, text: String) -> Self {
        let [org, process] = [org, process].map(str::to_owned);
        Self { kind, org, process, run: None, at: None, text, repeat: None, is_skipped: false }
    }

    /// Adds the business key of a lost run.
    #[must_use]
    pub fn with_key(self, key: Option<&str>) -> Self {
        let Some(key) = key else { return self };
        Self { text: format!("{}{LOST_KEY}{key}", self.text), ..self }
    }

    /// Whether this protection belongs to a lost version of its process.
    pub fn needs_lost_version(&self) -> bool {
        self.kind == UndoneKind::Protection && released_texts::needs_lost_version(&self.text)
    }

    /// Returns the item's text without a business key, for the audit log, which is never erased.
    pub fn text_without_key(&self) -> &str {
        if self.kind == UndoneKind::LostRun { released_texts::without_lost_key(&self.text) } else { &self.text }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UndoneList {
    pub items: Vec<UndoneItem>,
    pub counts: BTreeMap<UndoneKind, u64>,
    /// The open runs with steps that no agent gets yet.
    pub waiting_runs: u64,
}

impl UndoneList {
    /// Adds the list of another history, without the items that both share.
    pub fn merge(&mut self, other: Self) {
        let known: BTreeSet<_> = self.items.iter().map(codec::encode).collect();
        for item in other.items.into_iter().filter(|item| !known.contains(&codec::encode(item))) {
            self.add(item);
        }
        for (kind, count) in other.counts.into_iter().filter(|(_, count)| *count > ITEMS_MAX) {
            *self.counts.entry(kind).or_default() += count - ITEMS_MAX;
        }
    }

    pub fn add(&mut self, item: UndoneItem) {
        let count = self.counts.entry(item.kind).or_default();
        *count += 1;
        if *count <= ITEMS_MAX {
            self.items.push(item);
        }
    }
}
