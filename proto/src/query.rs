//! Queries that a node sends to the leader of a shard, and their answers.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_views::run::ListedRun;
use serde::{Deserialize, Serialize};

use crate::actions::ActionsOf;
use crate::assignment::WorkFilter;
use crate::bindings::{Access, Principal};
use crate::call_list::{CallFilter, CallKey};
use crate::caller::Caller;
use crate::figures::{Counter, FigureCounts, FigureFilter, FigureScope, ProcessCounts};
use crate::id::{FileId, RunId, WorkItemId};
use crate::inbox::{Inbox, InboxQuery};
use crate::retention::{ExpiredRuns, Rules};
pub use crate::runs_key::RunsKey;
use crate::shard::FileCheck;
use crate::take::{OldestStep, StepFilter};
use crate::usage::Usage;
use crate::webhooks::{DeliveryCounts, ShardWebhooks};
pub use crate::work_key::WorkKey;

/// A read of one shard. `quorate_statemachine::query` answers it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// `get_work`: the caller's oldest work after `after`.
    Work { caller: Caller, process: Option<String>, after: Option<WorkKey>, size: PageSize },
    /// `list_runs`: the newest runs after `after`.
    Runs { org: String, filter: RunFilter, after: Option<RunsKey>, limit: usize },
    /// The inputs of runs that [`Query::Runs`] listed without them.
    Inputs { runs: Vec<RunId> },
    /// Checks whether cited files exist and still match their hash (FILE-VERIFY). Reads no file if all together have
    /// more than `bytes_max` bytes.
    Files { org: String, files: Vec<FileId>, bytes_max: u64 },
    /// A part of a file's content, starting at a chunk.
    File { org: String, file: FileId, chunk: u32 },
    /// Whether a call uses this request id, in this shard or in another one that this home shard reserved it for.
    RequestUsed { org: String, request: String },
    /// The number of an installed version's role map.
    RoleMap { org: String, process: String, version: u32 },
    /// The shard's clock.
    Clock,
    /// What an organization uses of the shard.
    Usage { org: String },
    /// The changes of a run, starting at a revision, for its record.
    Journal { org: String, run: RunId, revision: u64 },
    /// The entries of the audit log after `after`, oldest first.
    Audit { org: String, after: AuditKey, limit: usize },
    /// Which of these files do runs of this shard cite?
    FilesInUse { files: Vec<FileId> },
    /// A person's most urgent work items.
    Inbox(InboxQuery),
    /// The newest runs after `after` that match a search.
    Search { org: String, search: RunSearch, after: Option<RunsKey>, limit: usize },
    /// One run, as [`Query::Search`] shows it.
    Run { org: String, run: RunId },
    /// The steps of a list after `after`, the oldest problem first.
    Stuck { org: String, list: StuckList, after: Option<WorkKey>, limit: usize },
    /// The groups of people with open work.
    GroupsWithWork { org: String },
    /// The last changes of a run, or the last ones before a revision.
    LastChanges { org: String, run: RunId, before: Option<u64>, limit: u64 },
    /// The entries of the audit log before `before`, newest first. [`QueryAnswer::Audit`] answers it.
    AuditBefore { org: String, before: AuditKey, limit: usize },
    /// How a work item was closed.
    ClosedItem { org: String, item: WorkItemId },
    /// Names and sizes of files.
    FileInfo { org: String, files: Vec<FileId> },
    /// Counts the runs that these rules delete at a time. Since feature level 2.
    ExpiredRuns { rules: Rules, at: Timestamp },
    /// Who started these runs. Since feature level 2.
    Starters { org: String, runs: Vec<RunId> },
    /// Like `RequestUsed`, with the same answer, but an id also counts as used if its home is another shard. Since feature level 2.
    RequestUsedOrMoved { org: String, request: String },
    /// The counters behind the figures of a process. Since feature level 2.
    Figures(FigureScope),
    /// The newest runs after `after` that add to a counter in one of these inclusive ranges. [`QueryAnswer::Runs`] answers it. Since
    /// feature level 2.
    FigureRuns { scope: FigureScope, counters: Vec<(Counter, Counter)>, after: Option<RunsKey>, limit: usize },
    /// [`Query::Search`] for the runs of one version. Since feature level 2.
    SearchVersion { org: String, search: RunSearch, version: u32, after: Option<RunsKey>, limit: usize },
    /// What agents have reported about the present results and escalations of a run. Since feature level 3.
    Reports { org: String, run: RunId },
    /// What lists show of these runs. Since feature level 3.
    Cases { org: String, runs: Vec<RunId> },
    /// How many runs match a search. Since feature level 3.
    RunCount { org: String, search: RunSearch, version: Option<u32> },
    /// [`Query::Figures`] for the versions from `oldest` to that of the scope, with their open work. Since feature level 3.
    ProcessFigures { scope: FigureScope, oldest: u32 },
    /// [`Query::FigureRuns`] for the versions of the filter. Since feature level 3.
    ProcessFigureRuns { scope: FigureScope, filter: FigureFilter, after: Option<RunsKey>, limit: usize },
    /// What the shard knows about the business key with this request id. Since feature level 3.
    KeyHolder { org: String, id: String },
    /// The waiting messages and the latest deliveries of the webhooks of a process. Since feature level 3.
    Webhooks { org: String, process: String },
    /// Whether a write has taken effect in this shard with this request id. [`QueryAnswer::RequestUsed`] answers it. Since feature
    /// level 3.
    RequestRecorded { org: String, request: String },
    /// A query whose answer has only the runs that `reader` may read (ACCESS). Since feature level 3.
    ForReader { reader: Box<Caller>, query: Box<Query> },
    /// Whether `reader` has uploaded these files, or reads a run that cites them. Since feature level 3.
    FileRights { reader: Caller, files: Vec<FileId> },
    /// Who may read a run. Since feature level 3.
    RunAccess { org: String, run: RunId },
    /// The counters of the inbound webhooks of a process. Since feature level 4.
    DeliveryCounts { org: String, process: String },
    /// The runs with an open question to this person, or about a work item of theirs. [`QueryAnswer::Runs`] answers it. Since feature
    /// level 4.
    Questions(Box<Caller>),
    /// The results that agents have submitted for a step, as cases of a backtest. Since feature level 4.
    StepCases { org: String, run: RunId, step: String },
    /// The oldest step that an agent could take. Since feature level 4.
    OldestStep { caller: Box<Caller>, filter: StepFilter },
    /// The writing calls of a run for people, or only that with this step id and number. Since feature level 5.
    ToolCalls { org: String, run: RunId, only: Option<(String, u32)> },
    /// The actions of runs, or what their work items allow. An answer that would take more than `bytes_max` has only their number.
    /// Since feature level 5.
    Actions { org: String, of: Vec<ActionsOf>, bytes_max: u64 },
    /// [`Query::Search`] for the runs in which a call or a proposal was refused. Since feature level 5.
    SearchRefused { org: String, search: RunSearch, version: Option<u32>, after: Option<RunsKey>, limit: usize },
    /// [`Query::RunCount`] for those runs, with the same answer. Since feature level 5.
    CountRefused { org: String, search: RunSearch, version: Option<u32> },
    /// A query about the counters of limits. Since feature level 5.
    Counters(Box<crate::counters::CounterQuery>),
    /// A page of the writing calls of all runs, newest first. Since feature level 5.
    Calls { org: String, filter: CallFilter, after: Option<CallKey>, limit: usize },
    /// The runs that wait for an owner after a restore. [`QueryAnswer::Work`] answers it. Since feature level 5.
    RestoredRuns { org: String, filter: RestoredFilter, after: Option<WorkKey>, limit: usize },
    /// Asks which of these runs have a current result that has not passed its advisory check. Since feature level 5.
    FailedChecks { org: String, runs: Vec<RunId> },
}

/// The answer to the [`Query`] variant of the same name. `Search` and `Run` are answered with `Runs`, `Stuck` with `Work`,
/// and `LastChanges` with `Journal`.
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
    /// Identity ids, only for the runs of this shard.
    Starters(Vec<(RunId, String)>),
    Figures(FigureCounts),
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
    /// The person who started the run has asked to stop it. Since feature level 2.
    StopRequested = 3,
    /// Agents gave the step back with a pause again and again. Since feature level 3.
    GivenBack = 4,
    /// The run got an event that no step of its process awaits. Since feature level 3.
    UnawaitedEvent = 5,
    /// Everybody who could give an approval is excluded from it (FOUR-EYES). Since feature level 3.
    NoApprover = 6,
    /// An approval that the gate of the step needs does not count (GATES). Since feature level 4.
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
    /// Open work of people or groups. Since feature level 2.
    Assigned(WorkFilter),
    /// Work items without a due time that have been open since this time or longer. Since feature level 2.
    Undecided {
        since: Timestamp,
    },
    /// Tool calls that wait for a person, also in runs that have ended. Since feature level 5.
    UnsettledCalls {
        process: Option<String>,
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
