//! The ids of notifications after a restore.

use quorate_proto::shard::Notification;
use quorate_proto::{RunId, codec};
use quorate_statemachine::replay;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::outbox;
use quorate_statemachine::store::{MemoryStore, Store as _};

use super::*;

/// The id of the notification with this sequence number, about one of several runs.
fn id(store: &MemoryStore, sequence: u64, run: u8) -> String {
    let notification = Notification {
        kind: "step_overdue".to_owned(),
        at: Timestamp(1_700_000_000_000),
        org: "o".to_owned(),
        run: RunId(ShardedId { shard: 0, random: [run; 10] }),
        process: "p".to_owned(),
        step: "s".to_owned(),
        groups: Vec::new(),
        people: Vec::new(),
        details: agentprocess::json::Value::Null,
    };
    outbox::id(store, sequence, &notification).unwrap()
}

#[test]
fn a_notification_of_an_earlier_release_keeps_its_id() {
    let mut store = MemoryStore::default();
    replay::raise_shard(&mut store, 3).unwrap();
    store.put(Key::OutboxNext.encode(), codec::encode(&5u64));
    assert_eq!([id(&store, 4, 1), id(&store, 5, 1)], ["n_0_4", "n_0_5"], "an older node may send them, too");
    replay::raise_shard(&mut store, replay::NOTIFICATION_DIGESTS.level()).unwrap();
    assert_eq!(id(&store, 4, 1), "n_0_4");
    assert!(id(&store, 5, 1).starts_with("n_0_5_"));
    assert_ne!(id(&store, 5, 1), id(&store, 5, 2));
}

#[tokio::test(start_paused = true)]
async fn a_restored_sequence_number_gives_a_new_id() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    node.back_up().await;
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    restore(&node.storage(), &engine, None, |_| ()).await.unwrap();
    let mut restored = MemoryStore::default();
    let state = stored_state(engine.as_ref(), SHARD).unwrap();
    for (key, value) in quorate_statemachine::store::Read::scan(&state, vec![0]..vec![0xff], false, 99).unwrap() {
        restored.put(key, value);
    }
    assert_ne!(id(&restored, 0, 1), id(&restored, 0, 2));
}
