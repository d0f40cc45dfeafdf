//! The answers to [queries](crate::ask), and the types of their fields.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_views::run::ListedRun;
use serde::{Deserialize, Serialize};

use crate::actions::ActionsOf;
pub use crate::ask::Query;
use crate::assignment::WorkFilter;
use crate::bindings::{Access, Principal};
use crate::call_list::CallKey;
use crate::figures::ProcessCounts;
use crate::id::{FileId, RunId};
use crate::inbox::Inbox;
use crate::retention::ExpiredRuns;
pub use crate::runs_key::RunsKey;
use crate::shard::FileCheck;
use crate::take::OldestStep;
use crate::usage::Usage;
use crate::webhooks::{DeliveryCounts, ShardWebhooks};
pub use crate::work_key::WorkKey;

/// The answer to a [`Query`], whose table names the variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryAnswer {
    Work(Page<WorkKey, WorkListItem>),
    Runs(Page<RunsKey, RunListItem>),
    Inputs(Vec<(RunId, Object)>),
    /// The result of each check, and the number of bytes read. `None` if the files exceed `bytes_max`.
    Files(Option<(Vec<(FileId, FileCheck)>, u64)>),
    File(Option<FilePart>),
    RequestUsed(bool),
    /// The number of the version's role map, or `None` if the version is not installed.
    RoleMap(Option<u64>),
    Clock(Timestamp),
    Usage(Usage),
    /// A part of the journal, or `None` if there is no such run.
    Journal(Option<JournalPart>),
    Audit(Page<AuditKey, Object>),
    FilesInUse(Vec<FileId>),
    Inbox(Inbox),
    GroupsWithWork(Vec<String>),
    /// The closed work item, or `None` if it is open or does not exist.
    ClosedItem(Option<Object>),
    /// The metadata of the files that exist.
    FileInfo(Vec<(FileId, FileInfo)>),
    /// The expired runs of each process that has any.
    ExpiredRuns(Vec<ExpiredRuns>),
    /// These two keep the positions of the later variants.
    Unused17,
    Unused18,
    /// The progress reports of agents, by step id.
    Reports(Object),
    /// The cases of those runs that are in this shard.
    Cases(Vec<(RunId, Case)>),
    RunCount(RunCount),
    ProcessFigures(ProcessCounts),
    KeyHolder(KeyHolder),
    Webhooks(ShardWebhooks),
    /// Omits the files about which the shard cannot tell. One `true` of any shard decides.
    FileRights(Vec<(FileId, bool)>),
    /// The access data of the run, or `None` if there is no such run.
    RunAccess(Option<Box<RunAccess>>),
    /// The delivery counts, by webhook name.
    DeliveryCounts(Vec<(String, DeliveryCounts)>),
    /// The past cases of a step, oldest first.
    StepCases(Vec<Object>),
    OldestStep(OldestStep),
    /// The run's tool calls, or `None` if there is no such run.
    ToolCalls(Option<Object>),
    /// The actions of the runs and work items that exist.
    Actions(Vec<(ActionsOf, Object)>),
    Counters(crate::counters::CounterAnswer),
    Calls(Page<CallKey, WorkListItem>),
    /// The runs with a failed check, except those that hide the verdict as a blind sample.
    FailedChecks(Vec<RunId>),
}

/// What a present or earlier home of a business key knows about it (RUN-KEY).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyHolder {
    /// The open run of this shard that has the key.
    pub run: Option<RunId>,
    /// An earlier home that had an open run when the key left it.
    pub earlier_home: Option<u16>,
    /// The key's new home shard, set once the key has left this one.
    pub later_home: Option<u16>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunAccess {
    pub process: String,
    pub access: Access,
    /// The requester, and all who have or had work in the run.
    pub participants: BTreeSet<Principal>,
}

/// What tells a run from others in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    /// The identity id of the run's requester.
    pub started_by: String,
    /// Name and value of the input that names the run.
    pub subject: Option<(String, String)>,
    /// The first fields with a number: of the inputs, then of the present outputs.
    pub numbers: Object,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCount {
    pub runs: usize,
    /// Whether more runs may match than were counted.
    pub has_more: bool,
}

/// What people see of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileInfo {
    /// A label, never a path.
    pub name: String,
    pub content_type: String,
    pub bytes: u64,
}

/// A part of a list, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<K, T> {
    /// The page's rows. There can be fewer than the limit even if more follow.
    pub rows: Vec<(K, T)>,
    /// The key after which more rows can follow. `None` at the end of the list.
    pub more: Option<K>,
}

/// The largest size of a page. A page always has room for its first row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageSize {
    pub items: usize,
    /// Total size of the items.
    pub bytes: u64,
}

/// A row of `get_work`, or of the list of calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkListItem {
    /// The work item, as the caller sees it.
    pub item: Value,
    /// The item's size in a page. Includes a part of the run data that was read for it.
    pub bytes: u64,
}

/// Selects runs that match all given fields (RUNS-MATCH).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunFilter {
    pub process: Option<String>,
    pub state: Option<RunState>,
    /// The run has each of these inputs with an equal value.
    pub inputs: Option<Object>,
}

/// Selects runs that match all given fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSearch {
    /// Words of the inputs. The last one may be incomplete.
    pub text: String,
    pub process: Option<String>,
    /// The run is in one of these states. Empty: in any.
    pub states: Vec<RunState>,
    pub outcome: Option<String>,
    /// E-mail address, or identity id if the address is not known, of a person who has acted on the run.
    pub person: Option<String>,
    /// The run started at this time or later.
    pub since: Option<Timestamp>,
    /// The run started before this time.
    pub before: Option<Timestamp>,
}

/// Why a step does not go on without help. Keys of rows contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StuckCause {
    Overdue = 0,
    /// An agent or a check gave the step to people.
    Escalated = 1,
    /// Leases ended, or submitted work was refused again and again.
    Failing = 2,
    /// The person who started the run has asked to stop it.
    StopRequested = 3,
    /// Agents gave the step back with a pause again and again.
    GivenBack = 4,
    /// The run got an event that no step of its process awaits.
    UnawaitedEvent = 5,
    /// Everybody who could give an approval is excluded from it (FOUR-EYES).
    NoApprover = 6,
    /// An approval that the gate of the step needs does not count (GATES).
    Blocked = 7,
}

impl StuckCause {
    pub const ALL: [Self; 8] = [
        Self::Overdue,
        Self::Escalated,
        Self::Failing,
        Self::StopRequested,
        Self::GivenBack,
        Self::UnawaitedEvent,
        Self::NoApprover,
        Self::Blocked,
    ];
}

/// Selects restored runs that match all given fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredFilter {
    pub process: Option<String>,
    pub run: Option<RunId>,
}

/// A list of steps that may be stuck.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StuckList {
    Cause(StuckCause),
    /// Steps for agents that have been ready since this time or longer.
    Unclaimed {
        since: Timestamp,
    },
    /// Open work of a group.
    Group(String),
    /// Open work of people or groups.
    Assigned(WorkFilter),
    /// Work items without a due time that have been open since this time or longer.
    Undecided {
        since: Timestamp,
    },
    /// Tool calls that wait for a person, also in runs that have ended.
    UnreconciledCalls {
        process: Option<String>,
    },
    /// All steps of a process that are ready for agents.
    Ready {
        process: String,
    },
}

/// A row of `list_runs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunListItem {
    /// The run, as the caller sees it, but without large inputs.
    pub item: Object,
    /// Length of the inputs as compact JSON.
    pub input_bytes: u64,
}

impl RunListItem {
    /// Whether the inputs must be read with [`Query::Inputs`].
    pub fn lacks_inputs(&self) -> bool {
        self.item.get(ListedRun::INPUTS).is_none()
    }
}

/// A part of a file's content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePart {
    pub file_name: String,
    pub content_type: String,
    /// SHA-256 of the whole content.
    pub sha256: [u8; 32],
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
    /// First chunk of the next part. `None` if this is the last part.
    pub next: Option<u32>,
}

/// A part of a run's journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalPart {
    pub process: String,
    pub version: u32,
    /// One object for each journal row.
    pub changes: Vec<Object>,
    /// The files that the changes cite.
    pub files: Vec<FileId>,
    /// First revision of the next part. `None` if this is the last part.
    pub next: Option<u64>,
}

/// The place of an entry in the audit log of a shard. Each new entry comes after all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AuditKey {
    pub at: Timestamp,
    /// Counts the entries of the shard.
    pub number: u64,
}

/// The states of a run (§3.5). Keys of rows contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RunState {
    /// Some step is ready or claimed.
    Active = 0,
    /// All open steps wait for a person, a timer or an event.
    Waiting = 1,
    Ended = 2,
    /// An operator has cancelled the run.
    Cancelled = 3,
}

impl RunState {
    pub const ALL: [Self; 4] = [Self::Active, Self::Waiting, Self::Ended, Self::Cancelled];

    /// The state as callers see it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Waiting => "waiting",
            Self::Ended => "ended",
            Self::Cancelled => "cancelled",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.as_str() == text)
    }
}
