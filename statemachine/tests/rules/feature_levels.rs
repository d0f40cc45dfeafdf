//! Replicas of different releases apply the same rules.

use agentprocess::time::Timestamp;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, Entry, FeatureLevels};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::read::feature_level;
use quorate_statemachine::store::MemoryStore;

#[test]
fn a_replica_stops_before_an_entry_that_needs_a_newer_release() {
    let machine = Machine { levels: FeatureLevels { oldest: 1, newest: 2 }, ..Machine::default() };
    let (mut store, tick) = (MemoryStore::default(), Command::Shard(ShardCommand::Tick { run: None }));
    let entry = |level| Entry { level, at: Timestamp(1), origin: 1, command: tick.clone() };
    machine.apply(&mut store, &entry(1)).unwrap().unwrap();
    machine.apply(&mut store, &entry(2)).unwrap().unwrap();
    let before = store.clone();
    let fatal = machine.apply(&mut store, &entry(3)).unwrap_err();
    assert!(fatal.0.contains("install a newer release on this node"), "{fatal}");
    assert_eq!(store, before);
    // A new leader may not know the new level yet.
    machine.apply(&mut store, &entry(1)).unwrap().unwrap();
    assert_eq!(feature_level(&store), Ok(2));
}
