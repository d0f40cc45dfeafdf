//! The encoding of keys.

use agentprocess::time::Timestamp;
use proptest::prelude::*;
use quorate_proto::bindings::Principal;
use quorate_proto::{Attempt, AuditKey, FileId, RunId, ShardedId};
use quorate_proto::{RunState, RunsKey, StuckCause, WorkKey};
use quorate_statemachine::shard::head::{Assigned, Pointer};
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::timer::TimerKind;

/// Short texts of few different letters, so that equal texts and prefixes are common.
fn text() -> impl Strategy<Value = String> {
    proptest::collection::vec(prop_oneof![Just('\0'), Just('\u{1}'), Just('a'), Just('é')], 0..4)
        .prop_map(|letters| letters.into_iter().collect())
}

fn instant() -> impl Strategy<Value = Timestamp> {
    prop_oneof![Just(-1i64), Just(0), Just(1), any::<i64>()].prop_map(Timestamp)
}

fn unique() -> impl Strategy<Value = ShardedId> {
    (0..2u16, 0..3u8).prop_map(|(shard, n)| ShardedId { shard, random: [n; 10] })
}

fn work() -> impl Strategy<Value = WorkKey> {
    (instant(), unique(), 0..3u32).prop_map(|(since, run, position)| WorkKey { since, run: RunId(run), position })
}

fn facet() -> impl Strategy<Value = Facet> {
    let state = || proptest::sample::select(RunState::ALL.as_slice());
    prop_oneof![
        Just(Facet::All),
        text().prop_map(Facet::Process),
        state().prop_map(Facet::State),
        (text(), state()).prop_map(|(process, state)| Facet::ProcessState(process, state)),
        any::<[u8; 16]>().prop_map(Facet::Input),
        text().prop_map(Facet::Outcome),
        text().prop_map(Facet::Person),
        text().prop_map(Facet::Word),
        (0..4usize, text()).prop_map(|(kind, name)| Facet::Reader([
            Principal::Group,
            Principal::Person,
            Principal::Identity,
            Principal::Agent
        ][kind](name))),
    ]
}

fn key() -> impl Strategy<Value = Key> {
    let assigned = prop_oneof![
        text().prop_map(Assigned::Group),
        text().prop_map(Assigned::Person),
        text().prop_map(Assigned::Identity)
    ];
    let kind =
        proptest::sample::select([TimerKind::Lease, TimerKind::Wait, TimerKind::Due, TimerKind::Pause].as_slice());
    let some = || proptest::option::of(text());
    let group = || text().prop_map(Assigned::Group);
    prop_oneof![
        Just(Key::Clock),
        Just(Key::OutboxNext),
        Just(Key::FeatureLevel),
        Just(Key::LeaseLimit),
        (text(), text()).prop_map(|(org, process)| Key::Rules { org, process }),
        (text(), text(), 0..3u32).prop_map(|(org, process, version)| Key::Version { org, process, version }),
        (text(), text(), 0..3u32).prop_map(|(org, process, version)| Key::Definition { org, process, version }),
        (text(), text(), 0..3u32, text()).prop_map(|(org, process, version, step)| Key::Workflow {
            org,
            process,
            version,
            step
        }),
        (text(), text(), 0..3u32).prop_map(|(org, process, version)| Key::Source { org, process, version }),
        unique().prop_map(|run| Key::Head { run: RunId(run) }),
        (unique(), 0..3u64).prop_map(|(run, revision)| Key::Journal { run: RunId(run), revision }),
        (unique(), text(), 0..3u64, 0..3u32).prop_map(|(run, name, revision, index)| Key::Held {
            run: RunId(run),
            name,
            place: Pointer { revision, index }
        }),
        (text(), some(), work()).prop_map(|(org, process, place)| Key::Ready { org, process, place }),
        (text(), assigned, some(), work()).prop_map(|(org, assigned, process, place)| Key::Item {
            org,
            assigned,
            process,
            place
        }),
        (text(), group(), instant(), work()).prop_map(|(org, assigned, due, place)| Key::Inbox {
            org,
            assigned,
            due,
            place
        }),
        (text(), facet(), instant(), unique()).prop_map(|(org, facet, started, run)| {
            Key::RunList { org, facet, place: RunsKey { started, run: RunId(run) } }
        }),
        (unique(), text()).prop_map(|(run, person)| Key::Participant { run: RunId(run), person }),
        (text(), proptest::sample::select(StuckCause::ALL.as_slice()), work())
            .prop_map(|(org, cause, place)| Key::Stuck { org, cause, place }),
        (instant(), unique(), 0..3u32, kind).prop_map(|(at, run, position, kind)| Key::Timer {
            at,
            run: RunId(run),
            position,
            kind
        }),
        unique().prop_map(|run| Key::RunKey { run: RunId(run) }),
        (unique(), unique()).prop_map(|(run, file)| Key::AttachedFile { run: RunId(run), file: FileId(file) }),
        unique().prop_map(|run| Key::Readers { run: RunId(run) }),
        (text(), text()).prop_map(|(org, process)| Key::Limited { org, process }),
        (text(), text()).prop_map(|(org, process)| Key::ReaderBackfill { org, process }),
        Just(Key::AttemptLast),
        Just(Key::AuditLast),
        Just(Key::Reindex),
        (text(), instant(), 0..3u64).prop_map(|(org, at, number)| Key::Audit { org, place: AuditKey { at, number } }),
        (text(), text(), instant(), unique()).prop_map(|(org, process, at, run)| Key::Ended {
            org,
            process,
            at,
            run: RunId(run)
        }),
        unique().prop_map(|run| Key::LegalHold { run: RunId(run) }),
        unique().prop_map(|run| Key::DeletedRun { run: RunId(run) }),
        (unique(), unique()).prop_map(|(file, run)| Key::FileUse { file: FileId(file), run: RunId(run) }),
        unique().prop_map(|file| Key::DeletedFile { file: FileId(file) }),
        (text(), text()).prop_map(|(org, id)| Key::Request { org, id }),
        (text(), text()).prop_map(|(org, id)| Key::FreedRequest { org, id }),
        (text(), text()).prop_map(|(org, id)| Key::Fence { org, id }),
        (0..3u16, 0..3u64).prop_map(|(home, number)| Key::FenceAge { attempt: Attempt { home, number } }),
        (0..3u16).prop_map(|home| Key::Fences { home }),
        unique().prop_map(|file| Key::File { file: FileId(file) }),
        (unique(), 0..3u32).prop_map(|(file, index)| Key::FileChunk { file: FileId(file), index }),
        unique().prop_map(|file| Key::IncompleteFile { file: FileId(file) }),
        (instant(), unique()).prop_map(|(at, file)| Key::FileExpiry { at, file: FileId(file) }),
        (0..3u64).prop_map(|sequence| Key::Outbox { sequence }),
        text().prop_map(|org| Key::Usage { org }),
        text().prop_map(|org| Key::FigureCursor { org }),
        (text(), unique()).prop_map(|(org, run)| Key::Uncounted { org, run: RunId(run) }),
        (text(), text(), instant()).prop_map(|(org, trigger, time)| Key::ScheduledTime { org, trigger, time }),
        (text(), text(), 0..3u32, instant()).prop_map(|(org, process, version, day)| Key::Tally {
            org,
            process,
            version,
            day
        }),
        (text(), text(), instant(), unique()).prop_map(|(org, process, started, run)| {
            Key::Exception { org, process, place: RunsKey { started, run: RunId(run) } }
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn a_decoded_key_is_the_encoded_one(key in key()) {
        let bytes = key.encode();
        prop_assert!(bytes[0] < 255, "no key starts with byte 255");
        prop_assert_eq!(Key::decode(&bytes).unwrap(), key);
        prop_assert_eq!(Key::decode(&bytes[..bytes.len() - 1]), None);
        prop_assert_eq!(Key::decode(&[bytes.as_slice(), &[0]].concat()), None);
    }

    #[test]
    fn encoded_keys_sort_like_keys(a in key(), b in key()) {
        prop_assert_eq!(a.encode().cmp(&b.encode()), a.cmp(&b));
    }

    #[test]
    fn each_key_has_one_encoding(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
        if let Some(key) = Key::decode(&bytes) {
            prop_assert_eq!(key.encode(), bytes);
        }
    }
}
