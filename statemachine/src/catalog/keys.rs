//! The kinds of the catalog's rows. A new kind needs one line here.
//!
//! A line has the tag and the fields of the key, and its comment describes the value. A key is its tag, followed by its fields.

use std::ops::Range;

use agentprocess::time::Timestamp;

use crate::key_bytes::{Reader, Writer, range};

macro_rules! rows {
    ($($(#[$doc:meta])* $tag:literal $name:ident $(($($field:ident: $method:ident),*))?,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Key<'a> {
            $($(#[$doc])* $name $(($(field_type!($method, 'a)),*))?,)*
        }

        /// The first byte of a key.
        #[derive(Clone, Copy)]
        #[repr(u8)]
        pub enum Tag {
            $($name = $tag,)*
        }

        impl Key<'_> {
            pub fn encode(&self) -> Vec<u8> {
                match *self {
                    $(Self::$name $(($($field),*))? => Writer::new($tag)$($(.$method($field))*)?.done(),)*
                }
            }
        }
    };
}

/// The type that a method of [`Writer`] takes.
macro_rules! field_type {
    (text, $lifetime:lifetime) => { &$lifetime str };
    (instant, $lifetime:lifetime) => { Timestamp };
    (flag, $lifetime:lifetime) => { bool };
    ($number:ident, $lifetime:lifetime) => { $number };
}

rows! {
    /// The group's clock (`Timestamp`).
    b'c' Clock,
    /// The feature level of the cluster (`u32`).
    b'l' FeatureLevel,
    /// A signing key, 32 bytes.
    b'k' SigningKey(number: u32),
    /// When a signing key was added (`Timestamp`).
    b'W' SigningKeyAdded(number: u32),
    /// `WithdrawnKeyRow` of a deleted signing key.
    b'w' WithdrawnKey(number: u32),
    /// `NodeRow`, also of removed nodes.
    b'n' Node(number: u64),
    /// `DrainRow` of a drained node.
    b'q' Drain(number: u64),
    /// The public key of a node, 32 bytes.
    b'i' NodeKey(number: u64),
    /// An empty row that exists if the removal of this node is final.
    b'F' FinalRemoval(number: u64),
    /// The replication factor (`u16`).
    b'f' ReplicationFactor,
    /// The nodes that should have a replica (`BTreeSet<u64>`).
    b'p' Placement(shard: u16),
    /// The initial voters of a shard that was added later (`BTreeSet<u64>`).
    b'g' InitialVoters(shard: u16),
    /// The number of shards, if some were added (`u16`).
    b'm' Shards,
    /// `HomeMove` of request ids.
    b'o' HomeMove,
    /// A process's draft (`DraftRow`).
    b'd' Draft(org: text, process: text),
    /// A process's `HeadRow`.
    b'h' Head(org: text, process: text),
    /// An empty row that exists if the process can be started.
    b'a' Active(org: text, process: text),
    /// A published version (`VersionRow`).
    b'v' Version(org: text, process: text, number: u32),
    /// A version's `PROCESS.md`, as it was imported.
    b's' Source(org: text, process: text, number: u32),
    /// An entry of the audit log (`AuditRow`).
    b'j' Audit(org: text, sequence: u64),
    /// `ExecutedRow` of a recent command.
    b'r' Executed(sequence: u64),
    /// A person who has signed in (`PersonRow`).
    b'u' Person(org: text, id: text),
    /// The retention `Rules` of a node.
    b't' RetentionRules(number: u64),
    /// The `SettingsReport` of a node.
    b'S' Settings(number: u64),
    /// `DeletionRow`.
    b'x' Deletion,
    /// `NameRow`.
    b'N' Name(org: text, id: text),
    /// The identity id of a name with this address in lower case.
    b'A' Address(org: text, address: text),
    /// An empty row that exists if this version is retired.
    b'R' RetiredVersion(org: text, process: text, number: u32),
    /// `AbsenceRow`, by address in lower case or by identity id.
    b'D' Absence(org: text, is_address: flag, person: text),
    /// The identity id of the person who named the deputy of an absence.
    b'V' AbsenceAuthor(org: text, is_address: flag, person: text),
    /// The identity ids of the people who are auditors (`BTreeSet<String>`).
    b'I' Auditors(org: text),
    /// `AgentKeyRow`.
    b'K' AgentKey(org: text, id: text),
    /// The organization of an agent key.
    b'L' AgentKeyOrg(id: text),
    /// The number of names (`u32`).
    b'C' NameCount(org: text),
    /// The identity id of a person, by the time of the last sign-in.
    b'U' SignIn(org: text, at: instant, id: text),
    /// `BindingsRow`.
    b'B' Bindings(org: text, process: text),
    /// `Proposal`.
    b'O' Proposal(org: text, process: text),
    /// When the sessions of a person were last ended (`Timestamp`).
    b'E' SessionsEnded(org: text, id: text),
    /// How often any bindings have changed (`u64`).
    b'b' BindingsChanges,
    /// The number of people (`u32`).
    b'P' PersonCount(org: text),
    /// `ScheduleRow`.
    b'T' Schedule(org: text, process: text, name: text),
    /// The history of a schedule (a list of `ScheduleEntry`).
    b'H' ScheduleHistory(org: text, process: text, name: text),
    /// The number of changes of schedules (`u64`).
    b'Y' ScheduleRevision,
    /// `RestoreRow`; after each restore or recovery.
    b'Z' Restore,
    /// The time of a restore, until an owner confirms the counters of the process (`Timestamp`).
    b'Q' LimitsRestored(org: text, process: text),
    /// `UndoneItem` of the last one.
    b'z' Undone(number: u32),
    /// `SourceRow` of the last one that has read a backup.
    b'M' RestoreSource,
    /// `Suggestion`.
    b'G' Suggestion(org: text, process: text, by: text),
    /// The `PROCESS.md` of a suggested draft (`String`).
    b'J' SuggestedSource(org: text, process: text, by: text),
    /// `WritePauses`.
    b'X' WritePauses(org: text),
    /// `Named<History>`.
    b'e' Stores,
    /// `DraftBindings`, until the draft is published or replaced.
    b'y' DraftBindings(org: text, process: text),
    /// `SuggestedBindings`.
    b'0' SuggestedBindings(org: text, process: text, by: text),
}

pub fn all(tag: Tag) -> Range<Vec<u8>> {
    range(Writer::new(tag as u8), None)
}

/// The rows of an organization's processes under `tag`, after the process `after`.
pub fn processes(tag: Tag, org: &str, after: Option<&str>) -> Range<Vec<u8>> {
    let prefix = Writer::new(tag as u8).text(org);
    let after = after.map(|process| prefix.clone().text(process));
    range(prefix, after)
}

/// The audit rows of an organization with sequence numbers below `before`.
pub(super) fn audit_rows(org: &str, before: Option<u64>) -> Range<Vec<u8>> {
    Key::Audit(org, 0).encode()..Key::Audit(org, before.unwrap_or(u64::MAX)).encode()
}

/// The audit rows of an organization with sequence numbers from `first` on.
pub(super) fn audit_rows_from(org: &str, first: u64) -> Range<Vec<u8>> {
    Key::Audit(org, first).encode()..Key::Audit(org, u64::MAX).encode()
}

/// The versions of a process with numbers below `before`.
pub(super) fn versions(org: &str, process: &str, before: u32) -> Range<Vec<u8>> {
    Key::Version(org, process, 0).encode()..Key::Version(org, process, before).encode()
}

pub(super) fn people(org: &str) -> Range<Vec<u8>> {
    range(Writer::new(Tag::Person as u8).text(org), None)
}

/// The last sign-ins of an organization's people, oldest first.
pub fn sign_ins(org: &str) -> Range<Vec<u8>> {
    range(Writer::new(Tag::SignIn as u8).text(org), None)
}

/// The absent people of an organization.
pub(super) fn absences(org: &str) -> Range<Vec<u8>> {
    range(Writer::new(Tag::Absence as u8).text(org), None)
}

/// The process name in a key of [`processes`]. `None` if the key is invalid.
pub fn process_of(key: &[u8]) -> Option<String> {
    let mut key = Reader(key.get(1..)?);
    key.text()?;
    key.text()
}
