//! The queries that a node sends to the leader of a shard. Each names its cost and the type of its answer.
//!
//! The table below gives both the variants of [`Query`], which travel between nodes, and a struct of the same name for each. Callers use
//! the struct, and get its answer with the right type: `api.query(shard, ask::Usage { org })` returns a [`crate::Usage`].

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::actions::ActionsOf;
use crate::call_list::{CallFilter, CallKey};
use crate::counters::{CounterAnswer, CounterQuery};
use crate::figures::{FigureFilter, FigureScope, ProcessCounts};
use crate::retention::Rules;
use crate::shard::FileCheck;
use crate::take::StepFilter;
use crate::webhooks::ShardWebhooks;
use crate::{
    AuditKey, Caller, CallerKind, Case, FileId, FilePart, InboxQuery, JournalPart, Page, PageSize, QueryAnswer,
    RestoredFilter, RunFilter, RunId, RunListItem, RunSearch, RunsKey, StuckList, WorkItemId, WorkKey, WorkListItem,
};

pub type WorkPage = Page<WorkKey, WorkListItem>;
pub type RunsPage = Page<RunsKey, RunListItem>;

/// A query whose answer has the type `A`.
#[derive(Clone)]
pub struct Typed<A> {
    pub query: Query,
    /// Returns `None` for the answer to another query.
    pub read: fn(QueryAnswer) -> Option<A>,
}

pub trait Ask {
    type Answer;

    fn typed(self) -> Typed<Self::Answer>;
}

impl<A> Ask for Typed<A> {
    type Answer = A;

    fn typed(self) -> Self {
        self
    }
}

/// Limits the answer to the runs that `reader` may read. A shard with restricted runs answers no query about runs without this.
pub fn for_reader<Q: Ask>(reader: &Caller, query: Q) -> Typed<Q::Answer> {
    let Typed { query, read } = query.typed();
    Typed { query: Query::ForReader { reader: Box::new(reader.clone()), query: Box::new(query) }, read }
}

/// What a query needs of the node that answers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    /// A list first fires the shard's due timers, and waits only briefly for a shard.
    pub is_list: bool,
    /// A query that takes much time or memory gets a thread of its own.
    pub is_heavy: bool,
}

const LIGHT: Cost = Cost { is_list: false, is_heavy: false };
const HEAVY: Cost = LIGHT.heavy_if(true);
const LIST: Cost = Cost { is_list: true, is_heavy: false };
const HEAVY_LIST: Cost = LIST.heavy_if(true);

impl Cost {
    const fn heavy_if(self, is_heavy: bool) -> Self {
        Self { is_heavy, ..self }
    }
}

macro_rules! queries {
    ($(#[$attribute:meta])* pub enum Query {$(
        $(#[doc = $doc:literal])*
        #[query(cost = $cost:expr $(, answer = $variant:ident($answer:ty))?)]
        $name:ident { $($field:ident: $type:ty),* },
    )*}) => {
        $(#[$attribute])*
        pub enum Query {
            $($(#[doc = $doc])* $name { $($field: $type),* },)*
        }

        impl Query {
            #[expect(unused_variables, reason = "few costs depend on a field")]
            pub fn cost(&self) -> Cost {
                match self {
                    $(Self::$name { $($field),* } => $cost,)*
                }
            }
        }

        $(queries!(struct $name { $($field: $type),* } $($variant($answer))?);)*
    };
    // A variant without an answer gets no struct.
    (struct $name:ident $fields:tt) => {};
    (struct $name:ident { $($field:ident: $type:ty),* } $variant:ident($answer:ty)) => {
        #[doc = concat!("See [`Query::", stringify!($name), "`].")]
        pub struct $name {
            $(pub $field: $type),*
        }

        impl Ask for $name {
            type Answer = $answer;

            fn typed(self) -> Typed<$answer> {
                let read = |answer| if let QueryAnswer::$variant(found) = answer { Some(found) } else { None };
                Typed { query: Query::$name { $($field: self.$field),* }, read }
            }
        }
    };
}

queries! {
    /// A read of one shard. `quorate_statemachine::query` answers it.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub enum Query {
        /// `get_work`: the caller's oldest work after `after`. Each work item of a person has a hash over all data of its run.
        #[query(cost = LIST.heavy_if(caller.kind == CallerKind::Human), answer = Work(WorkPage))]
        Work { caller: Caller, process: Option<String>, after: Option<WorkKey>, size: PageSize },
        /// `list_runs`: the newest runs after `after`.
        #[query(cost = LIST, answer = Runs(RunsPage))]
        Runs { org: String, filter: RunFilter, after: Option<RunsKey>, limit: usize },
        /// The inputs of runs that [`Query::Runs`] listed without them.
        #[query(cost = HEAVY, answer = Inputs(Vec<(RunId, Object)>))]
        Inputs { runs: Vec<RunId> },
        /// Checks whether cited files exist and still match their hash (FILE-VERIFY). Reads no file if all together have
        /// more than `bytes_max` bytes.
        #[query(cost = HEAVY, answer = Files(Option<(Vec<(FileId, FileCheck)>, u64)>))]
        Files { org: String, files: Vec<FileId>, bytes_max: u64 },
        /// A part of a file's content, starting at a chunk.
        #[query(cost = HEAVY, answer = File(Option<FilePart>))]
        File { org: String, file: FileId, chunk: u32 },
        /// Whether a call uses this request id, in this shard or in another one that this home shard reserved it for.
        #[query(cost = LIGHT, answer = RequestUsed(bool))]
        RequestUsed { org: String, request: String },
        /// The number of an installed version's role map.
        #[query(cost = LIGHT, answer = RoleMap(Option<u64>))]
        RoleMap { org: String, process: String, version: u32 },
        /// The shard's clock.
        #[query(cost = LIGHT, answer = Clock(Timestamp))]
        Clock {},
        /// What an organization uses of the shard.
        #[query(cost = LIGHT, answer = Usage(crate::Usage))]
        Usage { org: String },
        /// The changes of a run, starting at a revision, for its record.
        #[query(cost = HEAVY, answer = Journal(Option<JournalPart>))]
        Journal { org: String, run: RunId, revision: u64 },
        /// The entries of the audit log after `after`, oldest first.
        #[query(cost = HEAVY, answer = Audit(Page<AuditKey, Object>))]
        Audit { org: String, after: AuditKey, limit: usize },
        /// Which of these files do runs of this shard cite?
        #[query(cost = LIGHT, answer = FilesInUse(Vec<FileId>))]
        FilesInUse { files: Vec<FileId> },
        /// A person's most urgent work items.
        #[query(cost = LIST.heavy_if(query.is_long()), answer = Inbox(crate::Inbox))]
        Inbox { query: InboxQuery },
        /// The newest runs after `after` that match a search.
        #[query(cost = HEAVY_LIST, answer = Runs(RunsPage))]
        Search { org: String, search: RunSearch, after: Option<RunsKey>, limit: usize },
        /// One run, as [`Query::Search`] shows it.
        #[query(cost = LIGHT, answer = Runs(RunsPage))]
        Run { org: String, run: RunId },
        /// The steps of a list after `after`, the oldest problem first.
        #[query(cost = HEAVY_LIST, answer = Work(WorkPage))]
        Stuck { org: String, list: StuckList, after: Option<WorkKey>, limit: usize },
        /// The groups of people with open work.
        #[query(cost = LIGHT, answer = GroupsWithWork(Vec<String>))]
        GroupsWithWork { org: String },
        /// The last changes of a run, or the last ones before a revision.
        #[query(cost = HEAVY, answer = Journal(Option<JournalPart>))]
        LastChanges { org: String, run: RunId, before: Option<u64>, limit: u64 },
        /// The entries of the audit log before `before`, newest first.
        #[query(cost = HEAVY, answer = Audit(Page<AuditKey, Object>))]
        AuditBefore { org: String, before: AuditKey, limit: usize },
        /// How a work item was closed.
        #[query(cost = HEAVY, answer = ClosedItem(Option<Object>))]
        ClosedItem { org: String, item: WorkItemId },
        /// Names and sizes of files.
        #[query(cost = LIGHT, answer = FileInfo(Vec<(FileId, crate::FileInfo)>))]
        FileInfo { org: String, files: Vec<FileId> },
        /// Counts the runs that these rules delete at a time.
        #[query(cost = HEAVY, answer = ExpiredRuns(Vec<crate::retention::ExpiredRuns>))]
        ExpiredRuns { rules: Rules, at: Timestamp },
        /// No served release sends this or the other unused variants. They keep the positions of the later ones.
        #[query(cost = LIGHT)]
        Unused22 {},
        /// Like `RequestUsed`, with the same answer, but an id also counts as used if its home is another shard.
        #[query(cost = LIGHT, answer = RequestUsed(bool))]
        RequestUsedOrMoved { org: String, request: String },
        #[query(cost = LIGHT)]
        Unused24 {},
        #[query(cost = LIGHT)]
        Unused25 {},
        /// [`Query::Search`] for the runs of one version.
        #[query(cost = HEAVY_LIST, answer = Runs(RunsPage))]
        SearchVersion { org: String, search: RunSearch, version: u32, after: Option<RunsKey>, limit: usize },
        /// What agents have reported about the present results and escalations of a run.
        #[query(cost = HEAVY, answer = Reports(Object))]
        Reports { org: String, run: RunId },
        /// What lists show of these runs.
        #[query(cost = HEAVY, answer = Cases(Vec<(RunId, Case)>))]
        Cases { org: String, runs: Vec<RunId> },
        /// How many runs match a search.
        #[query(cost = HEAVY, answer = RunCount(crate::RunCount))]
        RunCount { org: String, search: RunSearch, version: Option<u32> },
        /// The counters behind the figures of a process, for the versions from `oldest` to that of the scope, with their open work.
        #[query(cost = HEAVY_LIST, answer = ProcessFigures(ProcessCounts))]
        ProcessFigures { scope: FigureScope, oldest: u32 },
        /// The newest runs after `after` that add to the counters of the filter.
        #[query(cost = HEAVY_LIST, answer = Runs(RunsPage))]
        ProcessFigureRuns { scope: FigureScope, filter: FigureFilter, after: Option<RunsKey>, limit: usize },
        /// What the shard knows about the business key with this request id.
        #[query(cost = LIGHT, answer = KeyHolder(crate::KeyHolder))]
        KeyHolder { org: String, id: String },
        /// The waiting messages and the latest deliveries of the webhooks of a process.
        #[query(cost = LIGHT, answer = Webhooks(ShardWebhooks))]
        Webhooks { org: String, process: String },
        /// Whether a write has taken effect in this shard with this request id.
        #[query(cost = LIGHT, answer = RequestUsed(bool))]
        RequestRecorded { org: String, request: String },
        /// A query whose answer has only the runs that `reader` may read (ACCESS).
        #[query(cost = query.cost())]
        ForReader { reader: Box<Caller>, query: Box<Query> },
        /// Whether `reader` has uploaded these files, or reads a run that cites them.
        #[query(cost = HEAVY, answer = FileRights(Vec<(FileId, bool)>))]
        FileRights { reader: Caller, files: Vec<FileId> },
        /// Who may read a run.
        #[query(cost = HEAVY, answer = RunAccess(Option<Box<crate::RunAccess>>))]
        RunAccess { org: String, run: RunId },
        /// The counters of the inbound webhooks of a process.
        #[query(cost = LIGHT, answer = DeliveryCounts(Vec<(String, crate::webhooks::DeliveryCounts)>))]
        DeliveryCounts { org: String, process: String },
        /// The runs with an open question to this person, or about a work item of theirs.
        #[query(cost = LIGHT, answer = Runs(RunsPage))]
        Questions { caller: Box<Caller> },
        /// The results that agents have submitted for a step, as cases of a backtest.
        #[query(cost = HEAVY, answer = StepCases(Vec<Object>))]
        StepCases { org: String, run: RunId, step: String },
        /// The oldest step that an agent could take.
        #[query(cost = LIST, answer = OldestStep(crate::take::OldestStep))]
        OldestStep { caller: Box<Caller>, filter: StepFilter },
        /// The writing calls of a run for people, or only that with this step id and number.
        #[query(cost = HEAVY, answer = ToolCalls(Option<Object>))]
        ToolCalls { org: String, run: RunId, only: Option<(String, u32)> },
        /// The actions of runs, or what their work items allow. An answer that would take more than `bytes_max` has only their number.
        #[query(cost = HEAVY, answer = Actions(Vec<(ActionsOf, Object)>))]
        Actions { org: String, of: Vec<ActionsOf>, bytes_max: u64 },
        /// [`Query::Search`] for the runs in which a call or a proposal was refused.
        #[query(cost = HEAVY_LIST, answer = Runs(RunsPage))]
        SearchRefused { org: String, search: RunSearch, version: Option<u32>, after: Option<RunsKey>, limit: usize },
        /// [`Query::RunCount`] for those runs, with the same answer.
        #[query(cost = HEAVY, answer = RunCount(crate::RunCount))]
        CountRefused { org: String, search: RunSearch, version: Option<u32> },
        /// A query about the counters of limits.
        #[query(cost = LIGHT.heavy_if(query.is_heavy()), answer = Counters(CounterAnswer))]
        Counters { query: Box<CounterQuery> },
        /// A page of the writing calls of all runs, newest first.
        #[query(cost = HEAVY_LIST, answer = Calls(Page<CallKey, WorkListItem>))]
        Calls { org: String, filter: CallFilter, after: Option<CallKey>, limit: usize },
        /// The runs that wait for an owner after a restore.
        #[query(cost = HEAVY, answer = Work(WorkPage))]
        RestoredRuns { org: String, filter: RestoredFilter, after: Option<WorkKey>, limit: usize },
        /// Asks which of these runs have a current result that has not passed its advisory check.
        #[query(cost = HEAVY, answer = FailedChecks(Vec<RunId>))]
        FailedChecks { org: String, runs: Vec<RunId> },
    }
}
