#![expect(clippy::unwrap_used, reason = "tests")]

mod append_pipeline;
mod backlog;
mod catalog_lease;
mod consistency_check;
mod delayed_answers;
mod disk_failures;
mod durability;
mod engine_equality;
mod floor;
mod format1;
mod formats;
mod leader_changes;
mod lost_entries;
mod lost_shard;
mod released_rows;
mod replica_cleanup;
mod replication;
mod scrub;
mod slow_links;
mod snapshot_transfer;
mod snapshots;
mod spare_followers;
mod storage;
mod stored_kinds;
mod test_network;
mod timers;
mod transfers;
mod witness;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_env::engine::memory::Memory;
use quorate_env::engine::{Engine, EngineRead as _, Table, keys};
use quorate_proto::catalog::{CatalogCommand, CatalogReply};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FileId, GroupId, Reply, ShardedId};
use quorate_statemachine::shard::read::file_chunk;
use quorate_statemachine::{catalog, digest};

use super::{OpenError, Options, PeerCallError, PurgePolicy, RaftGroups, Transport};
use crate::groups::{Groups, Unavailable};

const SHARD: GroupId = GroupId::Shard(0);

fn file() -> FileId {
    FileId(ShardedId { shard: 0, random: [7; 10] })
}

/// A write of one row: the chunk `index` of a file.
fn store_chunk(index: u32, bytes: Vec<u8>) -> Command {
    Command::Shard(ShardCommand::StoreChunk { file: file(), index, bytes })
}

/// A single node with two shards. It builds a snapshot after 64 entries.
fn options(engine: Arc<dyn Engine>) -> Options {
    let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
    Options { snapshot_entries: 64, ..Options::alone(2, clock, engine) }
}

async fn start(engine: Arc<dyn Engine>) -> Result<Arc<RaftGroups>, OpenError> {
    RaftGroups::start(options(engine)).await
}

async fn write(groups: &RaftGroups, index: u32) -> Result<(), Unavailable> {
    let outcome = groups.propose(SHARD, store_chunk(index, index.to_be_bytes().to_vec())).await?;
    assert_eq!(outcome, Ok(Reply::Done));
    Ok(())
}

/// The indexes before `end` that were written.
async fn written(groups: &RaftGroups, end: u32) -> Vec<u32> {
    let state = groups.state(SHARD).await.unwrap();
    (0..end).filter(|index| file_chunk(&state, file(), *index).unwrap().is_some()).collect()
}

async fn digest_of(groups: &RaftGroups, group: GroupId) -> [u8; 32] {
    digest(&groups.state(group).await.unwrap()).unwrap()
}

/// Number of entries in the shard's log.
fn log_length(engine: &Memory) -> usize {
    engine.scan(Table::Log, keys::log_range(SHARD, 0, None), false, usize::MAX).unwrap().len()
}

/// Waits until the shard's log has at most this number of entries. Snapshots and purges run in the background.
async fn wait_for_purge(engine: &Memory, length_max: usize) {
    for _ in 0..100 {
        if log_length(engine) <= length_max {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("the log still has {} entries", log_length(engine));
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    for _ in 0..500 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("{what}");
}

async fn shut_down(nodes: &[Arc<RaftGroups>]) {
    for node in nodes {
        node.shutdown().await;
    }
}
