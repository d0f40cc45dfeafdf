//! Feature levels let releases with different formats and rules run in one cluster
//! (`docs/contributors/adr/releases.md`).

use std::fmt;

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The feature levels that a release supports. Each change of a message, log entry, row or rule of the state machine gets
/// the next level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureLevels {
    pub oldest: u32,
    pub newest: u32,
}

impl FeatureLevels {
    /// Those of this release.
    pub const SUPPORTED: Self = Self { oldest: 1, newest: 7 };
    /// The first level with the profile `workflow-1`.
    pub const WORKFLOWS: u32 = 2;
    /// The first level at which shards count runs for the figures of processes.
    pub const FIGURES: u32 = 2;
    /// The first level at which the catalog has the retention rules and the pause of deletion, and clocks can be reset.
    pub const AGREED_RETENTION: u32 = 2;
    /// The first level at which the search ignores accents, and finds parts of text without spaces.
    pub const SEARCH_TERMS: u32 = 2;
    /// The first level at which the catalog has the names of people, and shards tell who started the runs of an inbox.
    pub const NAMES: u32 = 2;
    /// The first level at which leaders offer steps, refuse lost claims without an entry, and act on leases that end again and again.
    pub const FLEETS: u32 = 2;
    /// The first level at which the homes of request ids move to added shards, and to the shards of their runs.
    pub const MOVING_HOMES: u32 = 2;
    /// The first level with reassignment, deputies, retired versions, requests to stop a run, and notices of its end.
    pub const REPAIRS: u32 = 2;
    /// The first level at which group names can have spaces, and sessions can refer to groups in the catalog.
    pub const DIRECTORY_GROUPS: u32 = 2;
    /// The first level at which the removal of a node can be final.
    pub const FINAL_REMOVAL: u32 = 3;
    /// The first level at which nodes report the snapshots that they send, and whether they join again after a removal.
    pub const NODE_DETAILS: u32 = 3;
    /// The first level at which the catalog counts people, and sorts them by their last sign-in.
    pub const PEOPLE_INDEX: u32 = 3;
    /// The first level at which the catalog remembers the ids of changes that write to several runs.
    pub const RESERVED_CHANGES: u32 = 3;
    /// The first level at which the catalog has the settings of all nodes, and nodes take turns to scrub.
    pub const COMPARED_SETTINGS: u32 = 3;
    /// The first level at which a claim can be given back or ended by an operator, its holder can report what it has used, steps
    /// can be paused, and the files of refused work are erased with their run.
    pub const GIVE_BACK: u32 = 3;
    /// The first level at which figures cover several versions, and say how long open work has waited.
    pub const OPEN_WORK: u32 = 3;
    /// The first level at which shards tell the names and numbers of runs, and count the runs of a search.
    pub const CASES: u32 = 3;
    /// The first level with the bindings of processes, agent keys, and tasks that a member of a group takes.
    pub const BINDINGS: u32 = 3;
    /// Leaders offer free steps to several calls of `get_work` at once.
    pub const WORK_BATCHES: u32 = 3;
    /// The first level at which the ids of notifications stay unique after a recovery.
    pub const NOTIFICATION_DIGESTS: u32 = 4;
    /// The first level with gates, senders of events, protected processes, and four-eyes rules beyond approvals.
    pub const CONTROLS: u32 = 4;
    /// The first level with the journal of tool calls, tools by step, receipts, and tokens in the figures.
    pub const TOOL_JOURNAL: u32 = 4;
    /// The first level at which a person gets a step that a gate has blocked after a tool call.
    pub const REOPENED_CALLS: u32 = 5;
    /// The first level at which a repeated tool call gets its recorded result, and people settle unknown outcomes.
    pub const OUTCOMES: u32 = 5;
    /// The first level with actions, and at which an approval allows only the calls that its work item has shown.
    pub const ACTIONS: u32 = 5;
    /// The first level with limits across runs, and announcements of calls.
    pub const LIMITS: u32 = 5;
    /// The first level at which agents can come through a gateway, and bindings can demand one.
    pub const GATEWAY: u32 = 5;
    /// The first level at which an agent or its gateway can withdraw a held call.
    pub const WITHDRAWN_CALLS: u32 = 6;
    /// The first level at which a tick changes fewer runs if their gates are costly.
    pub const GATE_COSTS: u32 = 5;
    /// The first level that records who has reassigned an approval, or named a deputy.
    pub const CHOOSERS: u32 = 5;
    /// The first level at which the catalog knows the auditors.
    pub const AUDITORS: u32 = 5;
    /// Pauses of the calls that may write.
    pub const WRITE_PAUSES: u32 = 5;
    /// The first level at which owners confirm restored runs, and records and the audit log name each part of a restore.
    pub const CONFIRMATIONS: u32 = 5;
    /// The first level at which questions are values, one table judges their answers, and approvals can expire.
    pub const QUESTIONS: u32 = 6;
    /// The first level with declared amounts, tiers of approvals, periods of the calendar, and limits that take in earlier calls.
    pub const MONEY: u32 = 6;
    /// The first level at which nodes record their stores in the catalog, and tell each other why they may not act.
    pub const STORES: u32 = 6;
    /// The first level at which drafts have bindings of their own.
    pub const DRAFT_BINDINGS: u32 = 6;
    /// Approvers leave out and correct actions. Runs record the definitions of tools, and the kinds of refusals.
    pub const AMENDMENTS: u32 = 6;
    /// The first level at which runs start from a node's own replica of the catalog, and changes of processes wait for all nodes.
    pub const CATALOG_LEASES: u32 = 6;
    /// The first level at which an effect keeps its state across corrections, reworks and restores, and a call names all its consents.
    pub const EFFECTS: u32 = 7;
    /// The first level at which the votes of the asking node confirm a query, and lists learn the number of shards from the shards.
    pub const WITNESSES: u32 = 7;
    /// The first level at which an operator can skip what a restore would repeat.
    pub const SKIPS: u32 = 4;

    /// The first level with comments, approvals of several items at once, the mark of a step that was possibly done twice, and
    /// suggested drafts.
    pub const FOLLOW_UP: u32 = 4;
    /// Blind samples, days in a time zone, the approvals behind a check, and the cases of backtests.
    pub const TRUST: u32 = 4;
    /// Finding and claiming a step in one call.
    pub const TAKE: u32 = 4;

    /// Fails if the level of the cluster is not supported. `node` has this release: `this node` or `node 3`.
    pub fn check(self, level: u32, node: &str) -> Result<(), String> {
        if (self.oldest..=self.newest).contains(&level) {
            return Ok(());
        }
        let release = if level > self.newest { "a newer" } else { "an older" };
        Err(format!(
            "the cluster uses feature level {level}, but the release on {node} supports only {self}; install {release} release \
             on {node}"
        ))
    }
}

impl Default for FeatureLevels {
    fn default() -> Self {
        Self::SUPPORTED
    }
}

impl fmt::Display for FeatureLevels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { oldest, newest } = self;
        if oldest == newest { write!(f, "level {newest}") } else { write!(f, "levels {oldest} to {newest}") }
    }
}

/// The release that runs on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub levels: FeatureLevels,
    /// The time since which the node has run a release with these levels.
    pub since: Timestamp,
}
