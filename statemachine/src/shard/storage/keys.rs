//! The kinds of a shard's rows. A new kind needs one line here.
//!
//! A line has the tag, the [`AccessPattern`] and the fields of the key, and its comment describes the value. A key is its tag, followed by
//! its fields in their order. Keep the lines sorted by tag.
//!
//! The rows from `Ready` to `Timer` are computed from the head of their run alone ([`super::index`]), except those of
//! [`crate::shard::access`], the audit log, the run lists of words, people and refused calls, and the `Stuck` rows with a value.
//! `Outbox` and `Notice` share their sequence. `FenceAge` and `Fences` limit the number of fences ([`crate::shard::request_ids::request`]).

use std::ops::{Bound, Range};

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Principal;
use quorate_proto::call_list::{CallFacet, CallKey};
use quorate_proto::limits::{CounterId, UseId};
use quorate_proto::shard::NoticeReceiver;
use quorate_proto::webhooks::{DeliveryResult, WebhookId};
use quorate_proto::{Attempt, AuditKey, FileId, RunId, RunState, RunsKey, StuckCause, WorkKey};

use crate::key_bytes::{Part, ReadPart, Reader, Writer};
use crate::shard::run::head::{Assigned, Pointer};
use crate::shard::run::timer::TimerKind;
use crate::store::{RowChange, RowChanges};

/// How rows of a kind are used, so that they can be read fast.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AccessPattern {
    Plain,
    /// Most are deleted soon, and reads start with the oldest.
    Queue,
    /// Most writes look for one, and a shard without bindings rarely has any.
    Rare,
}

/// A key that owns its texts, as a decoded one does.
pub type Key = ShardKey<String>;
/// A key that borrows its texts.
pub type KeyRef<'a> = ShardKey<&'a str>;

macro_rules! rows {
    ($($(#[$doc:meta])* $tag:literal $pattern:ident $name:ident $({ $($field:ident: $type:ty),* })?,)*) => {
        /// Encoded keys sort in the same order as these values.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ShardKey<Text> {
            $($(#[$doc])* $name $({ $($field: $type),* })?,)*
        }

        /// The first byte of a key.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Tag {
            $($name = $tag,)*
        }

        fn access_pattern(tag: u8) -> Option<AccessPattern> {
            match tag {
                $($tag => Some(AccessPattern::$pattern),)*
                _ => None,
            }
        }

        impl<Text: Part> ShardKey<Text> {
            /// The bytes of the key, without an allocation.
            pub fn writer(&self) -> Writer {
                match self {
                    $(Self::$name $({ $($field),* })? => Writer::new($tag)$($(.part($field))*)?,)*
                }
            }

            pub fn encode(&self) -> Vec<u8> {
                self.writer().done()
            }
        }

        impl Key {
            /// Decodes a key, or returns `None` if the bytes are not one.
            pub fn decode(bytes: &[u8]) -> Option<Self> {
                let mut reader = Reader(bytes);
                let key = match reader.byte()? {
                    $($tag => Self::$name $({ $($field: ReadPart::read(&mut reader)?),* })?,)*
                    _ => return None,
                };
                reader.end(key)
            }
        }
    };
}

rows! {
    /// The group's clock (`Timestamp`).
    0x01 Plain Clock,
    /// Next outbox sequence number (`u64`).
    0x02 Plain OutboxNext,
    /// Last attempt number that this shard gave as a home (`u64`).
    0x03 Plain AttemptLast,
    /// The highest feature level of an entry (`u32`).
    0x04 Plain FeatureLevel,
    /// Number of the last entry of the audit log (`u64`).
    0x05 Plain AuditLast,
    /// Notifications from this sequence number on have a digest in their id (`u64`).
    0x06 Plain OutboxDigestsFrom,
    /// `InstalledVersion`.
    0x10 Plain Version { org: Text, process: Text, version: u32 },
    /// An installed version of a process (`Definition`).
    0x11 Plain Definition { org: Text, process: Text, version: u32 },
    /// The step's workflow (JSON object).
    0x12 Plain Workflow { org: Text, process: Text, version: u32, step: Text },
    /// The `PROCESS.md` of a version with workflows.
    0x13 Plain Source { org: Text, process: Text, version: u32 },
    /// The setting `repeated_leases` of the last claim, unless it was always the default (`u32`).
    0x14 Plain LeaseLimit,
    /// `RulesRow`.
    0x15 Rare Rules { org: Text, process: Text },
    /// `Gates`, as in the rules, with those that actions imply.
    0x16 Rare Gates { org: Text, process: Text },
    /// The processes whose open runs have not all seen their gates (a list of `GateReview`).
    0x17 Rare GateReviews,
    /// `ToolRules`, as in the rules.
    0x18 Rare ToolRules { org: Text, process: Text },
    /// `ShardPauses`.
    0x19 Rare WritePauses { org: Text },
    /// An empty row: a call of this step has met the pause of this scope.
    0x1a Plain ParkedStep { org: Text, scope: Text, run: RunId, position: u32 },
    /// The key of the next `ToolCalls` or `Head` that is searched for old calls.
    0x1e Plain CallBackfill,
    /// The key of the next run that `reindex` reads.
    0x1f Plain Reindex,
    /// A run's current state (`Head`).
    0x20 Plain Head { run: RunId },
    /// One change of a run (`JournalRow`).
    0x21 Plain Journal { run: RunId, revision: u64 },
    /// Length of the held event's data (`u64`).
    0x22 Plain Held { run: RunId, name: Text, place: Pointer },
    /// `DeletedRun`; the rest of a run that is being deleted.
    0x23 Plain DeletedRun { run: RunId },
    /// An empty row for a person who has acted on the run.
    0x24 Plain Participant { run: RunId, person: Text },
    /// An empty row, or `InputFiles`: the file is deleted with the run, although its journal does not cite it.
    0x25 Plain AttachedFile { run: RunId, file: FileId },
    /// The request id that stands for the business key of an open run (`String`).
    0x26 Rare RunKey { run: RunId },
    /// The participants of a restricted run (`BTreeSet<Principal>`).
    0x27 Rare Readers { run: RunId },
    /// Other names of an approver, or those of the person whose assistant started the run (`Vec<String>`).
    0x28 Rare Aliases { run: RunId, id: Text },
    /// An empty row: the rules of the process exclude people from approvals.
    0x29 Rare FourEyes { org: Text, process: Text },
    /// `Marks`.
    0x2a Rare ItemMarks { org: Text, run: RunId, position: u32 },
    /// The writing calls of a step (a list of `CallRow`).
    0x2b Rare ToolCalls { run: RunId, position: u32 },
    /// `Doubts` of an open run after a restore.
    0x2c Rare Doubts { run: RunId },
    /// `Doubts` of a run that a restore has lost, by a digest of the request id that started it.
    0x2d Rare LostRun { org: Text, request: [u8; 16] },
    /// `FollowUp`.
    0x2e Rare FollowUp { run: RunId },
    /// An empty row: the run has an open question to this person, or about a work item of theirs.
    0x2f Plain Question { org: Text, party: Assigned, run: RunId },
    /// The index of ready steps, for all processes and for each. Its rows are empty.
    0x30 Queue Ready { org: Text, process: Option<Text>, place: WorkKey },
    /// The index of open work items, for all processes and for each. Its rows are empty.
    0x31 Queue Item { org: Text, assigned: Assigned, process: Option<Text>, place: WorkKey },
    /// The index of open work items, the most urgent first. Its rows are empty.
    0x32 Queue Inbox { org: Text, assigned: Assigned, due: Timestamp, place: WorkKey },
    /// The index of runs, the latest start first. A row is empty, or has the revision of the first refused call (`u64`).
    0x40 Plain RunList { org: Text, facet: Facet, place: RunsKey },
    /// Run and revision of an entry of the audit log (`(RunId, u64)`).
    0x41 Plain Audit { org: Text, place: AuditKey },
    /// The index of ended runs without a legal hold and without an unreconciled call. Its rows are empty.
    0x42 Plain Ended { org: Text, process: Text, at: Timestamp, run: RunId },
    /// An empty row: the run has a legal hold.
    0x43 Plain LegalHold { run: RunId },
    /// The index of stuck steps. A row is empty, or has `Failures`, `GiveBacks`, or the place of a request to stop the run.
    0x44 Queue Stuck { org: Text, cause: StuckCause, place: WorkKey },
    /// `Access` that names readers or agents, or that of a process with tools by step.
    0x45 Plain Limited { org: Text, process: Text },
    /// The last run that got its `Readers` (`Option<RunsKey>`).
    0x46 Plain ReaderBackfill { org: Text, process: Text },
    /// An empty row for a call that waits for a person, by the time at which it began.
    0x47 Queue UnreconciledCall { org: Text, process: Text, place: WorkKey, number: u32 },
    /// The size of a run's events about tool calls (`u64`).
    0x48 Rare CallBytes { run: RunId },
    /// The `Plan` of a run with actions, or with approvals that have shown calls.
    0x49 Rare Plan { run: RunId },
    /// `ActionRow`.
    0x4a Plain Action { run: RunId, number: u32 },
    /// The number of the action with this step, tool, arguments and copy (`u32`).
    0x4b Plain ActionNumber { run: RunId, digest: [u8; 16] },
    /// The calls of an earlier action, like `ToolCalls`. Their numbers follow `offset`.
    0x4c Plain PastCalls { run: RunId, position: u32, offset: u32 },
    /// What people have allowed by their answers (`Named<Vec<Granted>>`).
    0x4d Rare Waivers { run: RunId },
    /// `Named<Context>`.
    0x4e Plain ActionContext { run: RunId },
    /// The names of those who chose the assignee of a work item (`Vec<String>`).
    0x4f Rare Choosers { run: RunId, item: u32 },
    /// An empty row for a step's timer, by its due time.
    0x50 Queue Timer { at: Timestamp, run: RunId, position: u32, kind: TimerKind },
    /// An empty row for the next reminder of an open work item.
    0x51 Queue Reminder { at: Timestamp, run: RunId, item: u32 },
    /// The reminders that operators sent about a work item (`OperatorReminders`).
    0x52 Queue OperatorReminders { run: RunId, item: u32 },
    /// A used or reserved request id (`RequestRow`).
    0x60 Plain Request { org: Text, id: Text },
    /// Attempts up to this number never take effect here (`u64`).
    0x61 Plain Fence { org: Text, id: Text },
    /// Organization and id of the fence with this number (`(String, String)`).
    0x62 Plain FenceAge { attempt: Attempt },
    /// The `Fences` of one home shard.
    0x63 Plain Fences { home: u16 },
    /// `HomesRow`.
    0x64 Plain Homes,
    /// The id's present home must free it, up to this `Attempt`.
    0x65 Plain FreedRequest { org: Text, id: Text },
    /// An uploaded file (`FileRow`).
    0x70 Plain File { file: FileId },
    0x71 Plain FileChunk { file: FileId, index: u32 },
    /// A file whose upload is not complete (`IncompleteFile`).
    0x72 Plain IncompleteFile { file: FileId },
    /// An empty row for the time at which the chunks of an incomplete file are deleted.
    0x73 Queue FileExpiry { at: Timestamp, file: FileId },
    /// An empty row: the run of this shard cites the file, which may be in another shard.
    0x74 Plain FileUse { file: FileId, run: RunId },
    /// When it was deleted (`Timestamp`); the store of uploads still has its bytes.
    0x75 Plain DeletedFile { file: FileId },
    /// A `Notification` for programs that waits to be sent.
    0x80 Queue Outbox { sequence: u64 },
    /// A `Notification` for people that waits to be sent.
    0x81 Queue Notice { sequence: u64 },
    /// `LastMessage`; the last message to a receiver of notices.
    0x82 Plain LastMessage { receiver: NoticeReceiver },
    /// `WebhookMessage`.
    0x83 Queue WebhookMessage { webhook: WebhookId, sequence: u64 },
    /// The index that finds the messages of a run that is deleted. Its rows are empty.
    0x84 Plain MessageOfRun { run: RunId, webhook: WebhookId, sequence: u64 },
    /// `WebhookQueue`.
    0x85 Plain WebhookQueue { webhook: WebhookId },
    /// A list of `InboundDelivery`, the latest first.
    0x86 Plain Deliveries { webhook: WebhookId, result: DeliveryResult },
    /// `DeliveryCounts`.
    0x87 Plain DeliveryCounts { webhook: WebhookId },
    /// An organization's `Usage`, which counts other rows.
    0x90 Plain Usage { org: Text },
    /// `FigureCursor`.
    0xa0 Plain FigureCursor { org: Text },
    /// The revision up to which a changed run is counted (`u64`).
    0xa1 Queue Uncounted { org: Text, run: RunId },
    /// `Tally`.
    0xa2 Plain Tally { org: Text, process: Text, version: u32, day: Timestamp },
    /// The index of runs with a rejection, an escalation or the like. Its rows are empty.
    0xa3 Plain Exception { org: Text, process: Text, place: RunsKey },
    /// `Days`.
    0xa4 Plain Days { org: Text },
    /// The latest times of a schedule: nothing if it has started a run here, or else a `Refusal`.
    0xb0 Plain ScheduledTime { org: Text, trigger: Text, time: Timestamp },
    /// `CounterRow`.
    0xc0 Plain Counter { counter: CounterId },
    /// One use of a limit's counter (`UseRow`).
    0xc1 Plain CounterUse { id: UseId },
    /// `Hold`; a use whose call may not have been made.
    0xc2 Queue CounterHold { id: UseId },
    /// An empty row for the time at which a use of a limit stops counting.
    0xc3 Queue CounterExpiry { until: Timestamp, id: UseId },
    /// `Named<LateUse>`, in the shard of its run, until its counter has it.
    0xc4 Rare LateUse { id: UseId },
    /// `Named<RecountRow>`, while limits take in earlier calls.
    0xc5 Rare Recount { org: Text, process: Text },
    /// The longest period that each changed or removed limit has had (`BTreeMap<String, Span>`).
    0xc6 Plain FormerPeriods { org: Text, process: Text },
    /// The fields of an audit entry about a call that outlast an erasure (JSON object).
    0xd0 Plain CallEntry { run: RunId, revision: u64 },
    /// `ListedCall`, by the revision in which the call began or was refused.
    0xd1 Plain ListedCall { run: RunId, revision: u64 },
    /// The index of tool calls, the latest first. Its rows are empty.
    0xd2 Plain CallList { org: Text, facet: CallFacet, place: CallKey },
    /// The audit log keeps the calls of this erased run. Nothing, or one byte if they are anonymous.
    0xd3 Plain ErasedRun { run: RunId },
    /// `SecretsRow`.
    0xd4 Rare CallSecrets { run: RunId, revision: u64 },
    /// An empty row for a word in the arguments of the run's calls.
    0xd5 Plain CallTerm { run: RunId, term: Text },
    /// The number of search terms of the run's calls (`u64`).
    0xd6 Rare CallTermCount { run: RunId },
}

impl Tag {
    pub fn all(self) -> Range<Vec<u8>> {
        vec![self as u8]..vec![self as u8 + 1]
    }

    /// The changes of rows with this tag.
    pub(crate) fn among(self, changes: &RowChanges) -> impl Iterator<Item = (&Vec<u8>, &RowChange)> {
        changes.range::<[u8], _>((Bound::Included(&[self as u8][..]), Bound::Excluded(&[self as u8 + 1][..])))
    }

    pub fn starts(self, key: &[u8]) -> bool {
        key.first() == Some(&(self as u8))
    }

    pub(crate) fn prefix(self) -> Writer {
        Writer::new(self as u8)
    }
}

pub fn is_queue(tag: u8) -> bool {
    access_pattern(tag) == Some(AccessPattern::Queue)
}

pub(crate) fn rare_tags() -> impl Iterator<Item = u8> {
    (0..u8::MAX).filter(|tag| access_pattern(*tag) == Some(AccessPattern::Rare))
}

/// Each run list contains the runs that have one property in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Facet {
    All,
    Process(String),
    State(RunState),
    ProcessState(String, RunState),
    /// Runs with an input that has this digest ([`crate::shard::run::data::input_digest`]).
    Input([u8; 16]),
    /// Runs that ended with this outcome.
    Outcome(String),
    /// Runs on which this person has acted ([`crate::shard::lists::search_index`]).
    Person(String),
    /// Runs with this word or term in their inputs or calls ([`crate::shard::lists::search_index`]).
    Word(String),
    /// Restricted runs with this participant ([`crate::shard::access::readers`]).
    Reader(Principal),
    /// Runs in which a call or a proposal was refused ([`crate::shard::people::refused_calls`]).
    RefusedCall,
}
