//! The keys of the catalog's rows.
//!
//! | Tag | Key | Value |
//! |---|---|---|
//! | `c` | | the group's clock ([`Timestamp`]) |
//! | `l` | | the feature level of the cluster (`u32`) |
//! | `k` | number | a signing key, 32 bytes |
//! | `w` | number | [`WithdrawnKeyRow`](super::rows::WithdrawnKeyRow) of a deleted signing key |
//! | `n` | number | [`NodeRow`](super::rows::NodeRow), also of removed nodes |
//! | `q` | number | [`DrainRow`](super::rows::DrainRow) of a drained node |
//! | `i` | number | the public key of a node, 32 bytes |
//! | `F` | number | nothing; exists if the removal of this node is final; since feature level 3 |
//! | `f` | | the replication factor (`u16`) |
//! | `p` | shard | the nodes that should have a replica (`BTreeSet<u64>`) |
//! | `g` | shard | the initial voters of a shard that was added later (`BTreeSet<u64>`) |
//! | `m` | | the number of shards, if some were added (`u16`) |
//! | `o` | | [`HomeMove`](quorate_proto::homes::HomeMove) of request ids; since feature level 2 |
//! | `d` | org, process | [`DraftRow`](super::rows::DraftRow) |
//! | `h` | org, process | [`HeadRow`](super::rows::HeadRow) |
//! | `a` | org, process | nothing; exists if the process can be started |
//! | `v` | org, process, number | [`VersionRow`](super::rows::VersionRow) |
//! | `s` | org, process, number | the file as imported |
//! | `j` | org, sequence | [`AuditRow`](super::rows::AuditRow) |
//! | `u` | org, identity id | [`PersonRow`](super::rows::PersonRow) |
//! | `U` | org, time of the last sign-in, identity id | the identity id of a person; since feature level 3 |
//! | `P` | org | the number of people (`u32`); since feature level 3 |
//! | `N` | org, identity id | [`NameRow`](super::names::NameRow); since feature level 2 |
//! | `A` | org, e-mail address in lower case | the identity id of a name with this address; since feature level 2 |
//! | `C` | org | the number of names (`u32`); since feature level 2 |
//! | `r` | sequence | [`ExecutedRow`](super::rows::ExecutedRow) of a recent command |
//! | `t` | number | the retention [`Rules`](quorate_proto::retention::Rules) of a node; since feature level 2 |
//! | `S` | number | the [`SettingsReport`](quorate_proto::settings::SettingsReport) of a node; since feature level 3 |
//! | `x` | | [`DeletionRow`](super::rows::DeletionRow); since feature level 2, and after each restore |
//! | `R` | org, process, number | nothing; exists if this version is retired; since feature level 2 |
//! | `D` | org, whether by address, address in lower case or identity id | [`AbsenceRow`](super::rows::AbsenceRow); since feature level 2 |
//! | `B` | org, process | [`BindingsRow`](super::bindings::BindingsRow); since feature level 3 |
//! | `b` | | how often any bindings have changed (`u64`); since feature level 3 |
//! | `T` | org, process, name | [`ScheduleRow`](super::schedules::ScheduleRow); this and the next two since feature level 3 |
//! | `H` | org, process, name | the history of a schedule (a list of [`ScheduleEntry`](super::schedules::ScheduleEntry)) |
//! | `Y` | | the number of changes of schedules (`u64`) |
//! | `K` | org, id | [`AgentKeyRow`](super::agent_keys::AgentKeyRow); since feature level 3 |
//! | `L` | id | the organization of an agent key; since feature level 3 |
//!
//! Texts are encoded so that keys sort in the order of the texts, and no text is a prefix of another.

use std::ops::Range;

use agentprocess::time::Timestamp;

use crate::key_bytes::{Reader, Writer, range};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key<'a> {
    Clock,
    FeatureLevel,
    SigningKey(u32),
    WithdrawnKey(u32),
    Node(u64),
    Drain(u64),
    NodeKey(u64),
    FinalRemoval(u64),
    ReplicationFactor,
    Placement(u16),
    InitialVoters(u16),
    Shards,
    HomeMove,
    Draft(&'a str, &'a str),
    Head(&'a str, &'a str),
    Active(&'a str, &'a str),
    Version(&'a str, &'a str, u32),
    Source(&'a str, &'a str, u32),
    Audit(&'a str, u64),
    Executed(u64),
    Person(&'a str, &'a str),
    RetentionRules(u64),
    Settings(u64),
    Deletion,
    Name(&'a str, &'a str),
    Address(&'a str, &'a str),
    RetiredVersion(&'a str, &'a str, u32),
    Absence(&'a str, bool, &'a str),
    NameCount(&'a str),
    SignIn(&'a str, i64, &'a str),
    PersonCount(&'a str),
    Bindings(&'a str, &'a str),
    BindingsChanges,
    Schedule(&'a str, &'a str, &'a str),
    ScheduleHistory(&'a str, &'a str, &'a str),
    ScheduleRevision,
    AgentKey(&'a str, &'a str),
    AgentKeyOrg(&'a str),
}

impl Key<'_> {
    pub fn encode(&self) -> Vec<u8> {
        let key = match *self {
            Self::Clock => Writer::new(b'c'),
            Self::FeatureLevel => Writer::new(b'l'),
            Self::SigningKey(number) => Writer::new(b'k').u32(number),
            Self::WithdrawnKey(number) => Writer::new(b'w').u32(number),
            Self::Node(number) => Writer::new(b'n').u64(number),
            Self::Drain(number) => Writer::new(b'q').u64(number),
            Self::NodeKey(number) => Writer::new(b'i').u64(number),
            Self::FinalRemoval(number) => Writer::new(b'F').u64(number),
            Self::ReplicationFactor => Writer::new(b'f'),
            Self::Placement(shard) => Writer::new(b'p').u16(shard),
            Self::InitialVoters(shard) => Writer::new(b'g').u16(shard),
            Self::Shards => Writer::new(b'm'),
            Self::HomeMove => Writer::new(b'o'),
            Self::Draft(org, process) => Writer::new(b'd').text(org).text(process),
            Self::Head(org, process) => Writer::new(b'h').text(org).text(process),
            Self::Active(org, process) => Writer::new(b'a').text(org).text(process),
            Self::Version(org, process, number) => Writer::new(b'v').text(org).text(process).u32(number),
            Self::Source(org, process, number) => Writer::new(b's').text(org).text(process).u32(number),
            Self::Audit(org, sequence) => Writer::new(b'j').text(org).u64(sequence),
            Self::Executed(sequence) => Writer::new(b'r').u64(sequence),
            Self::Person(org, id) => Writer::new(b'u').text(org).text(id),
            Self::RetentionRules(number) => Writer::new(b't').u64(number),
            Self::Settings(number) => Writer::new(b'S').u64(number),
            Self::Deletion => Writer::new(b'x'),
            Self::Name(org, id) => Writer::new(b'N').text(org).text(id),
            Self::Address(org, address) => Writer::new(b'A').text(org).text(address),
            Self::RetiredVersion(org, process, number) => Writer::new(b'R').text(org).text(process).u32(number),
            Self::Absence(org, is_address, person) => Writer::new(b'D').text(org).byte(is_address.into()).text(person),
            Self::AgentKey(org, id) => Writer::new(b'K').text(org).text(id),
            Self::AgentKeyOrg(id) => Writer::new(b'L').text(id),
            Self::NameCount(org) => Writer::new(b'C').text(org),
            Self::SignIn(org, ms, id) => Writer::new(b'U').text(org).instant(Timestamp(ms)).text(id),
            Self::Bindings(org, process) => Writer::new(b'B').text(org).text(process),
            Self::BindingsChanges => Writer::new(b'b'),
            Self::PersonCount(org) => Writer::new(b'P').text(org),
            Self::Schedule(org, process, name) => Writer::new(b'T').text(org).text(process).text(name),
            Self::ScheduleHistory(org, process, name) => Writer::new(b'H').text(org).text(process).text(name),
            Self::ScheduleRevision => Writer::new(b'Y'),
        };
        key.done()
    }
}

/// All rows under `tag`.
pub(super) fn all(tag: u8) -> Range<Vec<u8>> {
    range(Writer::new(tag), None)
}

/// The rows of an organization's processes under `tag`, after the process `after`.
pub(super) fn processes(tag: u8, org: &str, after: Option<&str>) -> Range<Vec<u8>> {
    let prefix = Writer::new(tag).text(org);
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

/// The people of an organization.
pub(super) fn people(org: &str) -> Range<Vec<u8>> {
    range(Writer::new(b'u').text(org), None)
}

/// The last sign-ins of an organization's people, oldest first.
pub(super) fn sign_ins(org: &str) -> Range<Vec<u8>> {
    range(Writer::new(b'U').text(org), None)
}

/// The absent people of an organization.
pub(super) fn absences(org: &str) -> Range<Vec<u8>> {
    range(Writer::new(b'D').text(org), None)
}

/// The process name in a key of [`processes`]. `None` if the key is invalid.
pub(super) fn process_of(key: &[u8]) -> Option<String> {
    let mut key = Reader(key.get(1..)?);
    key.text()?;
    key.text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_do_not_run_into_each_other() {
        for name in ["a", "supplier-onboarding", "", "\0", "\0\u{1}"] {
            assert_eq!(process_of(&Key::Active("o\0rg", name).encode()).as_deref(), Some(name));
            assert!(processes(b'a', "o\0rg", None).contains(&Key::Active("o\0rg", name).encode()));
            assert!(!processes(b'a', "o", None).contains(&Key::Active("o\0rg", name).encode()));
            assert!(!processes(b'a', "o\0rg", Some(name)).contains(&Key::Active("o\0rg", name).encode()));
        }
        assert!(processes(b'a', "o", Some("a")).contains(&Key::Active("o", "a-b").encode()));
        assert_ne!(Key::Head("ab", "c").encode(), Key::Head("a", "bc").encode());
    }
}
