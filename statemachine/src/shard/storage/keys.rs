//! The keys of a shard's rows.
//!
//! | Tag | Key | Value |
//! |---|---|---|
//! | 01 | `Clock` | the group's clock ([`Timestamp`]) |
//! | 02 | `OutboxNext` | next outbox sequence number (`u64`) |
//! | 03 | `AttemptLast` | last attempt number that this shard gave as a home (`u64`) |
//! | 04 | `FeatureLevel` | the highest feature level of an entry (`u32`) |
//! | 05 | `AuditLast` | number of the last entry of the audit log (`u64`) |
//! | 10 | `Version` organization, process, number | [`super::rows::InstalledVersion`] |
//! | 11 | `Definition` organization, process, number | [`super::rows::Definition`] |
//! | 12 | `Workflow` organization, process, number, step id | the step's workflow (JSON object); since feature level 2 |
//! | 13 | `Source` organization, process, number | the `PROCESS.md` of a version with workflows; since feature level 2 |
//! | 14 | `LeaseLimit` | the setting `repeated_leases` of the last claim, unless it was always the default (`u32`); since feature level 2 |
//! | 15 | `Rules` organization, process | [`crate::shard::rules::RulesRow`]; since feature level 3 |
//! | 1f | `Reindex` | the key of the next run that [`crate::shard::lists::reindex`] reads; since feature level 2 |
//! | 20 | `Head` run | [`crate::shard::run::head::Head`] |
//! | 21 | `Journal` run, revision | [`crate::shard::run::event::JournalRow`] |
//! | 22 | `Held` run, event name, place in the journal | length of the held event's data (`u64`) |
//! | 23 | `DeletedRun` run | [`super::rows::DeletedRun`]; the rest of a run that is being deleted |
//! | 24 | `Participant` run, person | nothing; a person who has acted on the run |
//! | 25 | `AttachedFile` run, file | nothing, or [`crate::shard::run::input_files::InputFiles`]; a file that is deleted with the run, although its journal does not cite it; since feature level 3 |
//! | 26 | `RunKey` run | the request id that stands for the business key of an open run (`String`); since feature level 3 |
//! | 27 | `Readers` run | the participants of a restricted run (`BTreeSet<Principal>`); since feature level 3 |
//! | 28 | `Aliases` run, identity id | other names of an approver, or those of the person whose assistant started the run (`Vec<String>`); this and the next two since feature level 3 |
//! | 29 | `FourEyes` organization, process | nothing; the rules of the process exclude people from approvals |
//! | 2a | `ItemMarks` organization, run, position | [`crate::shard::people::marks::Marks`] |
//! | 30 | `Ready` organization, all or process, ready since, run, position | nothing |
//! | 31 | `Item` organization, assignee, all or process, opened, run, position | nothing |
//! | 32 | `Inbox` organization, assignee, due, opened, run, position | nothing; open work items, the most urgent first |
//! | 40 | `RunList` organization, facet, start (latest first), run | nothing |
//! | 41 | `Audit` organization, instant, number | run and revision of an entry of the audit log (`(RunId, u64)`) |
//! | 42 | `Ended` organization, process, end, run | nothing; ended runs without a legal hold |
//! | 43 | `LegalHold` run | nothing |
//! | 44 | `Stuck` organization, cause, since, run, position | nothing, how often agents failed ([`crate::shard::steps::stuck::Failures`]) or gave the step back ([`crate::shard::steps::give_backs::GiveBacks`]), or the place of a request to stop the run |
//! | 45 | `Limited` organization, process | [`quorate_proto::bindings::Access`] that names readers or agents; since feature level 3 |
//! | 46 | `ReaderBackfill` organization, process | the last run that got its row 27 (`Option<RunsKey>`); since feature level 3 |
//! | 50 | `Timer` instant, run, position, kind | nothing |
//! | 51 | `Reminder` instant, run, item | nothing; the next reminder of an open work item |
//! | 52 | `OperatorReminders` run, item | [`super::rows::OperatorReminders`] |
//! | 60 | `Request` organization, id | [`super::rows::RequestRow`] |
//! | 61 | `Fence` organization, id | attempts up to this number never take effect here (`u64`) |
//! | 62 | `FenceAge` home shard, number | organization and id of the fence with this number (`(String, String)`) |
//! | 63 | `Fences` home shard | [`super::rows::Fences`] |
//! | 64 | `Homes` | [`crate::shard::request_ids::homes::HomesRow`]; since feature level 2 |
//! | 65 | `FreedRequest` organization, id | the id's present home must free it, up to this [`Attempt`]; since feature level 2 |
//! | 70 | `File` file | [`super::rows::FileRow`] |
//! | 71 | `FileChunk` file, index | the bytes |
//! | 72 | `IncompleteFile` file | [`super::rows::IncompleteFile`] |
//! | 73 | `FileExpiry` instant, file | nothing; when the chunks of an incomplete file are deleted |
//! | 74 | `FileUse` file, run | nothing; the run of this shard cites the file, which may be in another shard |
//! | 75 | `DeletedFile` file | when it was deleted ([`Timestamp`]); the store of uploads still has its bytes; since feature level 2 |
//! | 80 | `Outbox` sequence | [`quorate_proto::shard::Notification`] |
//! | 81 | `Notice` sequence | [`quorate_proto::shard::Notification`] for people |
//! | 82 | `LastMessage` organization, address | [`quorate_proto::shard::LastMessage`]; the last message to a receiver of notices |
//! | 83 to 86 | `Webhook` | see [`WebhookKey`]; since feature level 3 |
//! | 90 | `Usage` organization | [`quorate_proto::Usage`]; counts other rows ([`super::usage`]) |
//! | A0 | `FigureCursor` organization | [`crate::shard::figures::FigureCursor`]; this and the next three since feature level 2 |
//! | A1 | `Uncounted` organization, run | the revision up to which a changed run is counted (`u64`) |
//! | A2 | `Tally` organization, process, number, day | [`quorate_proto::figures::Tally`] |
//! | A3 | `Exception` organization, process, start (latest first), run | nothing; runs with a rejection, an escalation or the like |
//! | B0 | `ScheduledTime` organization, trigger, time | the latest times of a schedule: nothing if it has started a run here, or else a `Refusal`; since feature level 3 |
//!
//! Rows 30 to 50 are computed from the head of their run alone ([`super::index`]), except the rows of [`crate::shard::access`],
//! the audit log, the run lists of words and
//! people ([`crate::shard::lists::search_index`]), counted failures ([`crate::shard::steps::stuck`]), counted give-backs and requests to stop. Rows 80 and 81 share their sequence. Rows 62 and 63
//! limit the number of rows 61 ([`crate::shard::request_ids::request`]).

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Principal;
use quorate_proto::shard::NoticeReceiver;
use quorate_proto::{Attempt, AuditKey, FileId, RunId, RunState, RunsKey, StuckCause, WorkKey};

use super::ranges::{audit, fence_age, held, inbox, item, ready, run_list, stuck, work};
use crate::key_bytes::{Reader, Writer};
use crate::shard::run::head::{Assigned, Pointer};
use crate::shard::timers::timer::TimerKind;
use crate::shard::webhooks::WebhookKey;

/// Most writes look for rows with these tags, and a shard without bindings rarely has any.
pub(crate) const RARE_TAGS: [u8; 6] = [0x15, 0x26, 0x27, 0x28, 0x29, 0x2a];

/// Whether rows with this tag are a queue: most are deleted soon, and reads start with the oldest.
pub fn is_queue(tag: u8) -> bool {
    matches!(tag, 0x30..=0x32 | 0x44 | 0x50..=0x52 | 0x73 | 0x80..=0x81 | 0x83 | 0xA1)
}

/// Encoded keys sort in the same order as these values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    Clock,
    OutboxNext,
    AttemptLast,
    FeatureLevel,
    AuditLast,
    Version { org: String, process: String, version: u32 },
    Definition { org: String, process: String, version: u32 },
    Workflow { org: String, process: String, version: u32, step: String },
    Source { org: String, process: String, version: u32 },
    LeaseLimit,
    Rules { org: String, process: String },
    Reindex,
    Head { run: RunId },
    Journal { run: RunId, revision: u64 },
    Held { run: RunId, name: String, place: Pointer },
    DeletedRun { run: RunId },
    Participant { run: RunId, person: String },
    AttachedFile { run: RunId, file: FileId },
    RunKey { run: RunId },
    Readers { run: RunId },
    Aliases { run: RunId, id: String },
    FourEyes { org: String, process: String },
    ItemMarks { org: String, run: RunId, position: u32 },
    Ready { org: String, process: Option<String>, place: WorkKey },
    Item { org: String, assigned: Assigned, process: Option<String>, place: WorkKey },
    Inbox { org: String, assigned: Assigned, due: Timestamp, place: WorkKey },
    RunList { org: String, facet: Facet, place: RunsKey },
    Audit { org: String, place: AuditKey },
    Ended { org: String, process: String, at: Timestamp, run: RunId },
    LegalHold { run: RunId },
    Stuck { org: String, cause: StuckCause, place: WorkKey },
    Limited { org: String, process: String },
    ReaderBackfill { org: String, process: String },
    Timer { at: Timestamp, run: RunId, position: u32, kind: TimerKind },
    Reminder { at: Timestamp, run: RunId, item: u32 },
    OperatorReminders { run: RunId, item: u32 },
    Request { org: String, id: String },
    Fence { org: String, id: String },
    FenceAge { attempt: Attempt },
    Fences { home: u16 },
    Homes,
    FreedRequest { org: String, id: String },
    File { file: FileId },
    FileChunk { file: FileId, index: u32 },
    IncompleteFile { file: FileId },
    FileExpiry { at: Timestamp, file: FileId },
    FileUse { file: FileId, run: RunId },
    DeletedFile { file: FileId },
    Outbox { sequence: u64 },
    Notice { sequence: u64 },
    LastMessage(NoticeReceiver),
    Webhook(WebhookKey),
    Usage { org: String },
    FigureCursor { org: String },
    Uncounted { org: String, run: RunId },
    Tally { org: String, process: String, version: u32, day: Timestamp },
    Exception { org: String, process: String, place: RunsKey },
    ScheduledTime { org: String, trigger: String, time: Timestamp },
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
    /// Runs with this word or term in their inputs ([`crate::shard::lists::search_index`]).
    Word(String),
    /// Restricted runs with this participant ([`crate::shard::access::readers`]). Since feature level 3.
    Reader(Principal),
}

impl Key {
    pub fn encode(&self) -> Vec<u8> {
        let key = match self {
            Self::Clock => Writer::new(0x01),
            Self::OutboxNext => Writer::new(0x02),
            Self::AttemptLast => Writer::new(0x03),
            Self::FeatureLevel => Writer::new(0x04),
            Self::AuditLast => Writer::new(0x05),
            Self::Version { org, process, version } => Writer::new(0x10).text(org).text(process).u32(*version),
            Self::Definition { org, process, version } => Writer::new(0x11).text(org).text(process).u32(*version),
            Self::Workflow { org, process, version, step } => {
                Writer::new(0x12).text(org).text(process).u32(*version).text(step)
            }
            Self::Source { org, process, version } => Writer::new(0x13).text(org).text(process).u32(*version),
            Self::LeaseLimit => Writer::new(0x14),
            Self::Rules { org, process } => Writer::new(0x15).text(org).text(process),
            Self::Reindex => Writer::new(0x1f),
            Self::Head { run } => Writer::new(0x20).run(*run),
            Self::Journal { run, revision } => Writer::new(0x21).run(*run).u64(*revision),
            Self::Held { run, name, place } => held(*run, name).u64(place.revision).u32(place.index),
            Self::DeletedRun { run } => Writer::new(0x23).run(*run),
            Self::Participant { run, person } => Writer::new(0x24).run(*run).text(person),
            Self::AttachedFile { run, file } => Writer::new(0x25).run(*run).file(*file),
            Self::RunKey { run } => Writer::new(0x26).run(*run),
            Self::Readers { run } => Writer::new(0x27).run(*run),
            Self::Aliases { run, id } => Writer::new(0x28).run(*run).text(id),
            Self::FourEyes { org, process } => Writer::new(0x29).text(org).text(process),
            Self::ItemMarks { org, run, position } => Writer::new(0x2a).text(org).run(*run).u32(*position),
            Self::Ready { org, process, place } => work(ready(org, process.as_deref()), *place),
            Self::Item { org, assigned, process, place } => work(item(org, assigned, process.as_deref()), *place),
            Self::Inbox { org, assigned, due, place } => work(inbox(org, assigned).instant(*due), *place),
            Self::RunList { org, facet, place } => run_list(org, facet).instant_reversed(place.started).run(place.run),
            Self::Audit { org, place } => audit(org, *place),
            Self::Ended { org, process, at, run } => Writer::new(0x42).text(org).text(process).instant(*at).run(*run),
            Self::LegalHold { run } => Writer::new(0x43).run(*run),
            Self::Stuck { org, cause, place } => work(stuck(org, *cause), *place),
            Self::Limited { org, process } => Writer::new(0x45).text(org).text(process),
            Self::ReaderBackfill { org, process } => Writer::new(0x46).text(org).text(process),
            Self::Timer { at, run, position, kind } => {
                Writer::new(0x50).instant(*at).run(*run).u32(*position).byte(*kind as u8)
            }
            Self::Reminder { at, run, item } => Writer::new(0x51).instant(*at).run(*run).u32(*item),
            Self::OperatorReminders { run, item } => Writer::new(0x52).run(*run).u32(*item),
            Self::Request { org, id } => Writer::new(0x60).text(org).text(id),
            Self::Fence { org, id } => Writer::new(0x61).text(org).text(id),
            Self::FenceAge { attempt } => fence_age(attempt.home).u64(attempt.number),
            Self::Fences { home } => Writer::new(0x63).u16(*home),
            Self::Homes => Writer::new(0x64),
            Self::FreedRequest { org, id } => Writer::new(0x65).text(org).text(id),
            Self::File { file } => Writer::new(0x70).file(*file),
            Self::FileChunk { file, index } => Writer::new(0x71).file(*file).u32(*index),
            Self::IncompleteFile { file } => Writer::new(0x72).file(*file),
            Self::FileExpiry { at, file } => Writer::new(0x73).instant(*at).file(*file),
            Self::FileUse { file, run } => Writer::new(0x74).file(*file).run(*run),
            Self::DeletedFile { file } => Writer::new(0x75).file(*file),
            Self::Outbox { sequence } => Writer::new(0x80).u64(*sequence),
            Self::Notice { sequence } => Writer::new(0x81).u64(*sequence),
            Self::LastMessage(NoticeReceiver { org, address }) => Writer::new(0x82).text(org).text(address),
            Self::Webhook(key) => key.write(),
            Self::Usage { org } => Writer::new(0x90).text(org),
            Self::FigureCursor { org } => Writer::new(0xA0).text(org),
            Self::Uncounted { org, run } => Writer::new(0xA1).text(org).run(*run),
            Self::Tally { org, process, version, day } => {
                Writer::new(0xA2).text(org).text(process).u32(*version).instant(*day)
            }
            Self::Exception { org, process, place } => {
                Writer::new(0xA3).text(org).text(process).instant_reversed(place.started).run(place.run)
            }
            Self::ScheduledTime { org, trigger, time } => Writer::new(0xB0).text(org).text(trigger).instant(*time),
        };
        key.done()
    }

    /// `None` if the bytes are no key.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut r = Reader(bytes);
        let key = match r.byte()? {
            0x01 => Self::Clock,
            0x02 => Self::OutboxNext,
            0x03 => Self::AttemptLast,
            0x04 => Self::FeatureLevel,
            0x05 => Self::AuditLast,
            0x10 => Self::Version { org: r.text()?, process: r.text()?, version: r.u32()? },
            0x11 => Self::Definition { org: r.text()?, process: r.text()?, version: r.u32()? },
            0x12 => Self::Workflow { org: r.text()?, process: r.text()?, version: r.u32()?, step: r.text()? },
            0x13 => Self::Source { org: r.text()?, process: r.text()?, version: r.u32()? },
            0x14 => Self::LeaseLimit,
            0x15 => Self::Rules { org: r.text()?, process: r.text()? },
            0x1f => Self::Reindex,
            0x20 => Self::Head { run: r.run()? },
            0x21 => Self::Journal { run: r.run()?, revision: r.u64()? },
            0x22 => {
                Self::Held { run: r.run()?, name: r.text()?, place: Pointer { revision: r.u64()?, index: r.u32()? } }
            }
            0x23 => Self::DeletedRun { run: r.run()? },
            0x24 => Self::Participant { run: r.run()?, person: r.text()? },
            0x25 => Self::AttachedFile { run: r.run()?, file: r.file()? },
            0x26 => Self::RunKey { run: r.run()? },
            0x27 => Self::Readers { run: r.run()? },
            0x28 => Self::Aliases { run: r.run()?, id: r.text()? },
            0x29 => Self::FourEyes { org: r.text()?, process: r.text()? },
            0x2a => Self::ItemMarks { org: r.text()?, run: r.run()?, position: r.u32()? },
            0x30 => Self::Ready { org: r.text()?, process: read_process(&mut r)?, place: read_work(&mut r)? },
            0x31 => Self::Item {
                org: r.text()?,
                assigned: read_assigned(&mut r)?,
                process: read_process(&mut r)?,
                place: read_work(&mut r)?,
            },
            0x32 => Self::Inbox {
                org: r.text()?,
                assigned: read_assigned(&mut r)?,
                due: r.instant()?,
                place: read_work(&mut r)?,
            },
            0x40 => Self::RunList {
                org: r.text()?,
                facet: read_facet(&mut r)?,
                place: RunsKey { started: r.instant_reversed()?, run: r.run()? },
            },
            0x41 => Self::Audit { org: r.text()?, place: AuditKey { at: r.instant()?, number: r.u64()? } },
            0x42 => Self::Ended { org: r.text()?, process: r.text()?, at: r.instant()?, run: r.run()? },
            0x43 => Self::LegalHold { run: r.run()? },
            0x44 => Self::Stuck { org: r.text()?, cause: read_cause(&mut r)?, place: read_work(&mut r)? },
            0x45 => Self::Limited { org: r.text()?, process: r.text()? },
            0x46 => Self::ReaderBackfill { org: r.text()?, process: r.text()? },
            0x50 => Self::Timer {
                at: r.instant()?,
                run: r.run()?,
                position: r.u32()?,
                kind: TimerKind::from_byte(r.byte()?)?,
            },
            0x51 => Self::Reminder { at: r.instant()?, run: r.run()?, item: r.u32()? },
            0x52 => Self::OperatorReminders { run: r.run()?, item: r.u32()? },
            0x60 => Self::Request { org: r.text()?, id: r.text()? },
            0x61 => Self::Fence { org: r.text()?, id: r.text()? },
            0x62 => Self::FenceAge { attempt: Attempt { home: r.u16()?, number: r.u64()? } },
            0x63 => Self::Fences { home: r.u16()? },
            0x64 => Self::Homes,
            0x65 => Self::FreedRequest { org: r.text()?, id: r.text()? },
            0x70 => Self::File { file: r.file()? },
            0x71 => Self::FileChunk { file: r.file()?, index: r.u32()? },
            0x72 => Self::IncompleteFile { file: r.file()? },
            0x73 => Self::FileExpiry { at: r.instant()?, file: r.file()? },
            0x74 => Self::FileUse { file: r.file()?, run: r.run()? },
            0x75 => Self::DeletedFile { file: r.file()? },
            0x80 => Self::Outbox { sequence: r.u64()? },
            0x81 => Self::Notice { sequence: r.u64()? },
            0x82 => Self::LastMessage(NoticeReceiver { org: r.text()?, address: r.text()? }),
            tag @ 0x83..=0x86 => Self::Webhook(WebhookKey::read(tag, &mut r)?),
            0x90 => Self::Usage { org: r.text()? },
            0xA0 => Self::FigureCursor { org: r.text()? },
            0xA1 => Self::Uncounted { org: r.text()?, run: r.run()? },
            0xA2 => Self::Tally { org: r.text()?, process: r.text()?, version: r.u32()?, day: r.instant()? },
            0xA3 => Self::Exception {
                org: r.text()?,
                process: r.text()?,
                place: RunsKey { started: r.instant_reversed()?, run: r.run()? },
            },
            0xB0 => Self::ScheduledTime { org: r.text()?, trigger: r.text()?, time: r.instant()? },
            _ => return None,
        };
        r.end(key)
    }
}

#[expect(clippy::option_option, reason = "the outer option says whether the bytes are valid")]
fn read_process(r: &mut Reader) -> Option<Option<String>> {
    match r.byte()? {
        0 => Some(None),
        1 => r.text().map(Some),
        _ => None,
    }
}

fn read_assigned(r: &mut Reader) -> Option<Assigned> {
    match r.byte()? {
        0 => r.text().map(Assigned::Group),
        1 => r.text().map(Assigned::Person),
        2 => r.text().map(Assigned::Identity),
        _ => None,
    }
}

fn read_work(r: &mut Reader) -> Option<WorkKey> {
    Some(WorkKey { since: r.instant()?, run: r.run()?, position: r.u32()? })
}

fn read_state(r: &mut Reader) -> Option<RunState> {
    let byte = r.byte()?;
    RunState::ALL.into_iter().find(|state| *state as u8 == byte)
}

fn read_cause(r: &mut Reader) -> Option<StuckCause> {
    let byte = r.byte()?;
    StuckCause::ALL.into_iter().find(|cause| *cause as u8 == byte)
}

fn read_facet(r: &mut Reader) -> Option<Facet> {
    Some(match r.byte()? {
        0 => Facet::All,
        1 => Facet::Process(r.text()?),
        2 => Facet::State(read_state(r)?),
        3 => Facet::ProcessState(r.text()?, read_state(r)?),
        4 => Facet::Input(r.fixed()?),
        5 => Facet::Outcome(r.text()?),
        6 => Facet::Person(r.text()?),
        7 => Facet::Word(r.text()?),
        8 => Facet::Reader(match r.byte()? {
            0 => Principal::Group(r.text()?),
            1 => Principal::Person(r.text()?),
            2 => Principal::Identity(r.text()?),
            3 => Principal::Agent(r.text()?),
            _ => return None,
        }),
        _ => return None,
    })
}
