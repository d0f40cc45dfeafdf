#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use quorate_proto::GroupId;

use super::buffered::{BufferLimits, Buffered};
use super::keys::{self, MetaKey};
use super::memory::Memory;
use super::{Batch, Change, Engine, EngineError, EngineRead, Row, Table};

const SHARD: GroupId = GroupId::Shard(0);
const NO_LIMITS: BufferLimits = BufferLimits { age: Duration::from_hours(1), bytes: 1 << 40 };

fn start(limits: BufferLimits) -> (Arc<Buffered>, Arc<Memory>) {
    let memory = Arc::new(Memory::new());
    (Buffered::start(Arc::clone(&memory) as _, limits), memory)
}

fn applied(group: GroupId, mut changes: Vec<Change>) -> Batch {
    changes.push(Change::Put(Table::Meta, MetaKey::Applied(group).encode(), vec![1]));
    Batch(changes)
}

fn put(key: u8, value: u8) -> Change {
    Change::Put(Table::State, vec![key], vec![value])
}

fn delete(key: u8) -> Change {
    Change::Delete(Table::State, vec![key])
}

fn rows(engine: &dyn EngineRead) -> Vec<Row> {
    engine.scan(Table::State, vec![0]..vec![255], false, usize::MAX).unwrap()
}

fn flush(engine: &dyn Engine) {
    engine.flush(Box::new(Result::unwrap));
}

#[tokio::test]
async fn the_engine_gets_only_the_net_effect() {
    let (buffered, memory) = start(NO_LIMITS);
    for change in [put(1, 1), put(1, 2), Change::Insert(vec![2]), delete(2)] {
        buffered.write(applied(SHARD, vec![change])).unwrap();
    }
    assert_eq!((rows(&*buffered), rows(&*memory)), (vec![(vec![1], vec![2])], vec![]));
    // A deletion that reached the engine would remove this row.
    memory.write(Batch(vec![put(2, 9)])).unwrap();
    flush(&*buffered);
    assert_eq!(rows(&memory.crashed()), [(vec![1], vec![2]), (vec![2], vec![9])]);
}

#[tokio::test]
async fn an_append_passes_the_buffer_and_other_writes_drain_it() {
    let append = Batch(vec![Change::Put(Table::Log, keys::log(SHARD, 1), vec![1])]);
    for (batch, drains) in [
        (append, false),
        (applied(GroupId::Shard(1), vec![put(2, 1)]), false),
        (applied(GroupId::Catalog, vec![put(2, 1)]), true),
        (applied(SHARD, vec![Change::Put(Table::State, vec![2], vec![0; 17 << 10])]), true),
        (applied(SHARD, vec![Change::Put(Table::Meta, MetaKey::LastDeletion.encode(), vec![1]), delete(2)]), true),
        (Batch(vec![Change::DeleteRange(Table::Log, keys::log_range(SHARD, 0, Some(1)))]), true),
        (Batch(vec![put(2, 1)]), true),
    ] {
        let (buffered, memory) = start(NO_LIMITS);
        buffered.write(applied(SHARD, vec![put(1, 1)])).unwrap();
        buffered.write(batch.clone()).unwrap();
        buffered.flush_log(Box::new(Result::unwrap));
        assert_eq!(memory.crashed().get(Table::State, &[1]).unwrap().is_some(), drains, "{batch:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn it_drains_when_it_is_old_or_full_or_hides_many_rows() {
    let (buffered, memory) = start(BufferLimits { age: Duration::from_secs(1), bytes: 1000 });
    let stored_after = async |millis| {
        tokio::time::sleep(Duration::from_millis(millis)).await;
        rows(&*memory).len()
    };
    buffered.write(applied(SHARD, (0..100).map(|key| put(key, 1)).collect())).unwrap();
    assert_eq!((stored_after(900).await, stored_after(200).await), (0, 100));

    buffered.write(applied(SHARD, (0..99).map(delete).collect())).unwrap();
    assert_eq!(stored_after(10).await, 100);
    assert_eq!(buffered.scan(Table::State, vec![0]..vec![255], false, 1).unwrap(), [(vec![99], vec![1])]);
    assert_eq!(stored_after(10).await, 1);

    let write = |key, bytes| buffered.write(applied(SHARD, vec![Change::Put(Table::State, vec![key], vec![0; bytes])]));
    write(1, 1000).unwrap();
    assert_eq!((rows(&*memory).len(), stored_after(10).await), (1, 2));
    write(2, 2000).unwrap();
    assert_eq!(rows(&*memory).len(), 3, "the write waits");
}

#[tokio::test]
async fn closing_keeps_the_changes() {
    let (buffered, memory) = start(NO_LIMITS);
    buffered.write(applied(SHARD, vec![put(1, 1)])).unwrap();
    assert_eq!((buffered.close(), buffered.close()), (Ok(()), Ok(())));
    assert_eq!(rows(&memory.crashed()).len(), 1);
    assert_eq!(buffered.write(applied(SHARD, vec![put(2, 1)])), Err(EngineError::Closed));
}

#[tokio::test]
async fn after_a_failed_drain_writes_fail_and_reads_lose_no_change() {
    let (buffered, memory) = start(NO_LIMITS);
    buffered.write(applied(SHARD, vec![put(1, 1)])).unwrap();
    memory.close().unwrap();
    assert!(super::flush(&*buffered).await.is_err());
    assert!(buffered.write(applied(SHARD, vec![put(2, 1)])).is_err());
    assert_eq!(buffered.get(Table::State, &[1]), Ok(Some(vec![1])));
}

proptest! {
    #[test]
    fn reads_and_views_equal_those_of_an_engine_without_a_buffer(
        steps in prop::collection::vec((0..9u8, 0..40u8, 0..40u8, any::<bool>(), 0..6usize), 0..200),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _context = runtime.enter();
        let ((buffered, memory), plain) = (start(NO_LIMITS), Memory::new());
        let mut views = Vec::new();
        for (kind, key, other, reverse, limit) in steps {
            let is_absent = plain.get(Table::State, &[key]).unwrap().is_none();
            let change = match kind {
                0..=2 if is_absent => Change::Insert(vec![key]),
                0..=3 => put(key, other),
                _ => delete(key),
            };
            let batch = applied(SHARD, vec![change]);
            buffered.write(batch.clone()).unwrap();
            plain.write(batch).unwrap();
            match kind {
                7 if reverse => flush(&*buffered),
                8 => views.push((buffered.view().unwrap(), rows(&plain))),
                _ => {}
            }
            let scan = |engine: &dyn EngineRead| engine.scan(Table::State, vec![other / 2]..vec![other + 9], reverse, limit);
            prop_assert_eq!(scan(&*buffered), scan(&plain));
            prop_assert_eq!(buffered.get(Table::State, &[other]), plain.get(Table::State, &[other]));
        }
        flush(&*buffered);
        prop_assert_eq!(rows(&*memory), rows(&plain));
        for (view, expected) in views {
            prop_assert_eq!(rows(&*view), expected);
        }
    }
}
