//! The one answer to "may this cluster act, and if not, why?" (`docs/contributors/adr/right-to-act.md`).
//!
//! The status, `/readyz`, the gate, the metric `quorate_blocked` and the refusals of agents all read these values.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockReason {
    Replaced,
    Held,
    Unconfirmed,
    StoreEmptied,
    StoreFails,
    NoCreateOnly,
    EarlierStore,
    /// Nothing waits, but the guarantee is suspended.
    StoreWaived,
}

/// The kinds of work that a blocker stops. Each includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockedWork {
    Nothing,
    CallsWithIntent,
    /// All that acts on other systems.
    Effects,
    Writes,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocker {
    pub reason: BlockReason,
    /// The URL of the store that causes it.
    pub store: Option<String>,
    /// The store's own error. For a replaced cluster: the whole problem, as its data folder has it.
    pub error: Option<String>,
}

/// What one node knows from its stores and its peers. The hold after a restore is in the catalog instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    pub blockers: Vec<Blocker>,
    /// Whether the stores have said, since the start of this node or of a peer, that the cluster has no successor.
    pub is_confirmed: bool,
    /// The id of the cluster that has replaced this one, if it is known.
    pub successor: Option<String>,
    /// Whether this node cannot use a store, and another node can.
    pub has_better_peer: bool,
    /// This node's `backup.url`.
    pub store: Option<String>,
}

impl BlockReason {
    pub const ALL: [Self; 8] = [
        Self::Replaced,
        Self::Held,
        Self::Unconfirmed,
        Self::StoreEmptied,
        Self::StoreFails,
        Self::NoCreateOnly,
        Self::EarlierStore,
        Self::StoreWaived,
    ];

    /// Returns the reason's name in metrics and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Replaced => "replaced",
            Self::Held => "held",
            Self::Unconfirmed => "unconfirmed",
            Self::StoreEmptied => "store_emptied",
            Self::StoreFails => "store_fails",
            Self::NoCreateOnly => "no_create_only",
            Self::EarlierStore => "earlier_store",
            Self::StoreWaived => "store_waived",
        }
    }

    pub fn waiting(self) -> BlockedWork {
        match self {
            Self::Replaced => BlockedWork::Writes,
            Self::Held | Self::Unconfirmed => BlockedWork::Effects,
            Self::StoreEmptied | Self::StoreFails | Self::NoCreateOnly | Self::EarlierStore => {
                BlockedWork::CallsWithIntent
            }
            Self::StoreWaived => BlockedWork::Nothing,
        }
    }

    /// Whether `quorate cluster wait` waits for its end. Nodes join a held cluster before its release, and a store can lack
    /// create-only writes on purpose.
    pub fn unreconciles(self) -> bool {
        match self {
            Self::Replaced | Self::Unconfirmed | Self::StoreEmptied | Self::StoreFails | Self::EarlierStore => true,
            Self::Held | Self::NoCreateOnly | Self::StoreWaived => false,
        }
    }

    /// Names no store, so that agents of all organizations may read it.
    pub fn cause(self) -> &'static str {
        match self {
            Self::Replaced => "a restored cluster has replaced this one",
            Self::Held => "the cluster is held until an operator finishes its restore or recovery",
            Self::Unconfirmed => {
                "a store of the backup has not answered since this node started, so a restored cluster may have replaced this one"
            }
            Self::StoreEmptied => "a store of the backup has lost its announcements, since it was emptied or exchanged",
            Self::StoreFails => "the store of the backup fails",
            Self::NoCreateOnly => "the store of the backup has no create-only writes",
            Self::EarlierStore => "an earlier store of the backup fails, and it can have announcements of calls",
            Self::StoreWaived => "an operator has waived the store of the backup, so a restore could repeat calls",
        }
    }

    /// Explains what waits and why, in words that people of any organization may see.
    pub fn sentence(self) -> String {
        format!("{}, because {}.", self.waiting().text(), self.cause())
    }

    pub fn for_agents(self) -> String {
        format!("The reason is {}: {}. An operator sees more in quorate cluster status.", self.name(), self.cause())
    }
}

impl BlockedWork {
    pub fn text(self) -> &'static str {
        match self {
            Self::Nothing => "Nothing waits",
            Self::CallsWithIntent => "Actions and other calls that need an intent record wait",
            Self::Effects => "Schedules, messages, receipts, deletion and steps with writing tools wait",
            Self::Writes => "All writes are refused",
        }
    }
}

impl Blocker {
    pub const HELD: Self = Self { reason: BlockReason::Held, store: None, error: None };

    pub fn of_store(reason: BlockReason, url: &str, error: Option<String>) -> Self {
        Self { reason, store: Some(url.to_owned()), error }
    }

    /// Returns advice for operators. The [command](Self::command) completes its last sentence.
    pub fn advice(&self) -> &'static str {
        match self.reason {
            BlockReason::Replaced => "Stop this cluster. If the takeover was a mistake",
            BlockReason::Held => "To see all that is left, and to end maintenance mode",
            BlockReason::Unconfirmed | BlockReason::StoreFails | BlockReason::EarlierStore => {
                "Repair the store. To go on without it"
            }
            BlockReason::StoreEmptied => "Check its mount, or bring its objects back. To go on without them",
            BlockReason::NoCreateOnly => "Use a store with conditional writes. To go on without them",
            BlockReason::StoreWaived => "Repair the store, which ends the override. To test it",
        }
    }

    pub fn command(&self) -> String {
        match self.reason {
            BlockReason::Replaced => "quorate cluster reclaim".to_owned(),
            BlockReason::Held => "quorate cluster finish-restore".to_owned(),
            BlockReason::StoreWaived => "quorate doctor".to_owned(),
            BlockReason::Unconfirmed
            | BlockReason::StoreEmptied
            | BlockReason::StoreFails
            | BlockReason::NoCreateOnly
            | BlockReason::EarlierStore => {
                let url = self.store.as_deref().unwrap_or_default();
                format!("quorate backup waive '{}'", url.replace('\'', r"'\''"))
            }
        }
    }
}

/// Describes the blocker for operators.
impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = self.reason.cause();
        match (&self.store, &self.error) {
            (None, Some(problem)) => return f.write_str(problem),
            (None, None) => f.write_str(cause)?,
            (Some(url), None) => write!(f, "{cause} ({url})")?,
            (Some(url), Some(error)) => write!(f, "{cause} ({url}: {error})")?,
        }
        write!(f, ". {}. {}: {}", self.reason.waiting().text(), self.advice(), self.command())
    }
}

impl Authority {
    /// The first blocker that lets this work wait.
    pub fn stops(&self, work: BlockedWork) -> Option<&Blocker> {
        self.blockers.iter().find(|blocker| blocker.reason.waiting() >= work)
    }

    pub fn replacement(&self) -> Option<&Blocker> {
        self.blockers.iter().find(|blocker| blocker.reason == BlockReason::Replaced)
    }
}
