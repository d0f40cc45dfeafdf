//! A cluster whose shards have purged their logs. Node 3 was down at the last purge, so only snapshots can bring it up to date.

use std::path::Path;

use quorate_adapters::engine::rocks::Rocks;
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Engine as _, EngineRead as _, Table};
use quorate_proto::{GroupId, codec};

use super::continues_where_it_stopped;
use super::sample::Sample;

const SHARDS: [GroupId; 3] = [GroupId::Shard(0), GroupId::Shard(1), GroupId::Shard(2)];

/// The index of the last purged entry of each shard. Checks that the entries up to it are gone.
fn last_purged(folder: &Path) -> [Option<u64>; 3] {
    let engine = Rocks::open(&folder.join("store")).unwrap();
    let indexes = SHARDS.map(|shard| {
        let log_id = engine.get(Table::Meta, &MetaKey::Purged(shard).encode()).unwrap()?;
        let (_term, _leader, index): (u64, u64, u64) = codec::decode(&log_id).unwrap();
        assert!(!(0..=index).any(|index| has_entry(&engine, shard, index)), "{shard:?} still has purged entries");
        Some(index)
    });
    engine.close().unwrap();
    indexes
}

fn has_entry(engine: &Rocks, shard: GroupId, index: u64) -> bool {
    engine.get(Table::Log, &keys::log(shard, index)).unwrap().is_some()
}

fn lacks_purged_entries(release: &str) {
    let sample = Sample::unpack(release, "purged-log");
    let folders = sample.data_folders();
    let [first, second, last] = [0, 1, 2].map(|node| last_purged(&folders[node]));
    assert_eq!(first, second);
    assert!(last.iter().any(Option::is_some), "node 3 has installed no snapshot");
    let engine = Rocks::open(&folders[2].join("store")).unwrap();
    for (position, shard) in SHARDS.into_iter().enumerate() {
        let purged = first[position].expect("the log is purged");
        assert!(last[position] < Some(purged) && !has_entry(&engine, shard, purged), "{shard:?} needs no snapshot");
    }
    engine.close().unwrap();
}

async fn gets_snapshots(release: &str) {
    // Opening a store changes its files, so the nodes start from another copy.
    let needed = last_purged(&Sample::unpack(release, "purged-log").data_folders()[0]);
    let sample = Sample::unpack(release, "purged-log");
    continues_where_it_stopped(&sample).await;
    let installed = last_purged(&sample.data_folders()[2]);
    let has_snapshots = installed.iter().zip(&needed).all(|(installed, needed)| installed >= needed);
    assert!(has_snapshots, "node 3 has snapshots up to {installed:?}, and needs {needed:?}");
}

/// For each release with such a sample: its module and its commit.
macro_rules! purged_logs {
    ($($module:ident $commit:literal;)+) => {$(
        mod $module {
            #[test]
            fn the_last_node_lacks_entries_that_the_others_have_purged() {
                super::lacks_purged_entries($commit);
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn the_cluster_continues_and_the_last_node_gets_snapshots() {
                super::gets_snapshots($commit).await;
            }
        }
    )+};
}

purged_logs! {
    release_9cc8877 "9cc8877";
    release_237999e "237999e";
    release_32dd042 "32dd042";
    release_5427eaf "5427eaf";
    release_5ba5ae0 "5ba5ae0";
    release_0fa0bb6 "0fa0bb6";
}
