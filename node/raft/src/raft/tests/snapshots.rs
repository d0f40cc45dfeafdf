//! Building, receiving and installing snapshots.

use futures_util::stream;
use openraft::EntryPayload;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use openraft::vote::RaftLeaderId;
use quorate_proto::{Entry, codec};
use quorate_statemachine::transfer::{Position, export};

use super::super::message::{Request, Response};
use super::super::snapshot::SnapshotData;
use super::super::state_machine::StateMachineStore;
use super::super::state_rows::StateRows;
use super::super::type_config::{EncodedEntry, LogEntry, LogId, SnapshotMeta, TypeConfig, Vote};
use super::storage::open_state_machine;
use super::*;

/// Applies one write for each index.
pub(super) async fn apply(state_machine: &mut StateMachineStore, indexes: std::ops::Range<u32>) {
    let entry = |index: u32| {
        let command = store_chunk(index, vec![7]);
        let proposal = EncodedEntry::new(Entry { level: 1, at: Timestamp(5), origin: 1, command });
        let leader: openraft::alias::LeaderIdOf<TypeConfig> = RaftLeaderId::new(1, 1);
        let log_id = LogId::new(leader.to_committed(), u64::from(index));
        Ok((LogEntry { log_id, payload: EntryPayload::Normal(proposal) }, None))
    };
    state_machine.apply(stream::iter(indexes.map(entry))).await.unwrap();
}

fn digest_in(engine: &Memory) -> [u8; 32] {
    digest(&StateRows::current(engine.view().unwrap(), SHARD).unwrap().0).unwrap()
}

async fn build_snapshot(state_machine: &mut StateMachineStore) -> (SnapshotMeta, StateRows) {
    let snapshot = state_machine.build_snapshot().await.unwrap();
    let SnapshotData::View(rows) = snapshot.snapshot else { panic!("not a view") };
    (snapshot.meta, rows)
}

#[tokio::test]
async fn a_snapshot_replaces_the_whole_state() {
    let (from, to) = (Arc::new(Memory::new()), Arc::new(Memory::new()));
    let (mut source, mut target) =
        (open_state_machine(Arc::clone(&from) as _), open_state_machine(Arc::clone(&to) as _));
    apply(&mut source, 0..300).await;
    let digest_before = digest_in(&from);
    let (meta, rows) = build_snapshot(&mut source).await;
    // The snapshot does not contain later entries.
    apply(&mut source, 300..310).await;
    assert_ne!(digest_in(&from), digest_before);

    apply(&mut target, 7000..7010).await;
    let unfinished = target.snapshot_writer().copy(&rows).unwrap();
    drop(unfinished);
    let received = target.snapshot_writer().copy(&rows).unwrap();
    target.install_snapshot(&meta, SnapshotData::Received(received)).await.unwrap();
    assert_eq!(digest_in(&to), digest_before);
    assert_eq!(target.applied_state().await.unwrap().0.unwrap().index(), 299);

    // After a restart, later entries apply, and no rows of other generations are left.
    let mut restarted = open_state_machine(Arc::clone(&to) as _);
    apply(&mut restarted, 300..310).await;
    assert_eq!(digest_in(&to), digest_in(&from));
    let row_count = |engine: &Memory| {
        engine.scan(Table::State, keys::generations(SHARD, 0, None), false, usize::MAX).unwrap().len()
    };
    assert_eq!(row_count(&to), row_count(&from));
}

/// A state as many small chunks.
fn export_chunks(rows: &StateRows) -> Vec<Vec<u8>> {
    let (mut chunks, mut next) = (Vec::new(), Some(Position::default()));
    while let Some(position) = next {
        let (bytes, after) = export(rows, &position, 500).unwrap();
        chunks.push(bytes);
        next = after;
    }
    assert!(chunks.len() > 3);
    chunks
}

#[tokio::test]
async fn missing_and_damaged_chunks_are_refused() {
    let mut source = open_state_machine(Arc::new(Memory::new()));
    apply(&mut source, 0..200).await;
    let chunks = export_chunks(&build_snapshot(&mut source).await.1);
    let mut writer = open_state_machine(Arc::new(Memory::new())).snapshot_writer();
    writer.write_chunk(&chunks[0]).unwrap();
    assert!(writer.write_chunk(&chunks[2]).is_err());
    let mut damaged = chunks[1].clone();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    assert!(writer.write_chunk(&damaged).is_err());
    writer.write_chunk(&chunks[1]).unwrap();
}

/// A delayed request to install can arrive between the chunks of the next attempt, which continues.
#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_snapshot_is_not_installed() {
    let (from, to) = (Arc::new(Memory::new()), Arc::new(Memory::new()));
    let mut source = open_state_machine(Arc::clone(&from) as _);
    apply(&mut source, 0..200).await;
    let (meta, rows) = build_snapshot(&mut source).await;
    let chunks = export_chunks(&rows);
    // One of three nodes. It follows any leader with a higher vote.
    let members = BTreeSet::from([1, 2, 3]);
    let follower =
        RaftGroups::start(Options { default_initial_voters: members, ..options(Arc::clone(&to) as _) }).await.unwrap();
    let call = async |request: Request| {
        let bytes = follower.serve(SHARD, &codec::encode(&request)).await;
        codec::decode::<Response>(&bytes).unwrap()
    };
    let chunk = |index: usize| {
        let first = (index == 0).then(|| (&meta).into());
        Request::SnapshotChunk { first, bytes: chunks[index].clone() }
    };
    let install =
        |meta: &SnapshotMeta| Request::InstallSnapshot { vote: Vote::new_committed(99, 2).into(), meta: meta.into() };

    let nothing = call(install(&meta)).await;
    assert!(matches!(nothing, Response::Failed(why) if why.contains("is not complete")));
    assert!(matches!(call(chunk(1)).await, Response::Failed(why) if why.contains("first chunk")));
    for index in [0, 1] {
        assert!(matches!(call(chunk(index)).await, Response::Done));
    }
    let incomplete = call(install(&meta)).await;
    assert!(matches!(incomplete, Response::Failed(why) if why.contains("is not complete")));
    assert_ne!(digest_in(&to), digest_in(&from));

    follower.set_disk_free_bytes_min(8 << 20);
    let no_space = Some("full".to_owned());
    follower.set_health(super::super::NodeHealth { disk_free_bytes: Some(3 << 20), no_space, ..follower.health() });
    let problem = "it cannot receive a copy of shard 0: its disk has 3 MiB left";
    assert!(matches!(call(chunk(2)).await, Response::Failed(why) if why.contains(problem)));
    assert!(follower.ready().is_err_and(|why| why.contains(problem)));
    follower.set_health(super::super::NodeHealth::default());

    for index in 2..chunks.len() {
        assert!(matches!(call(chunk(index)).await, Response::Done));
    }
    let earlier = call(install(&SnapshotMeta { last_log_id: None, ..meta.clone() })).await;
    assert!(matches!(earlier, Response::Failed(_)), "it names another snapshot");
    assert!(matches!(call(install(&meta)).await, Response::SnapshotInstalled(_)));
    assert_eq!(digest_in(&to), digest_in(&from));
    follower.shutdown().await;
}
