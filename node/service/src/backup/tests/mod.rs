//! Backups of a node in this process.
//!
//! Time is paused, so a sleep ends only when the backup has nothing left to do, however slow the disk is.
#![expect(clippy::unwrap_used, reason = "tests")]

mod bindings;
mod broken;
mod notifications;
mod others;
mod wrong_clock;

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_env::clock::{Clock, system_time};
use quorate_env::engine::Engine;
use quorate_env::engine::memory::Memory;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FileId, GroupId, ShardedId};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{Options, RaftGroups, stored_state};
use quorate_statemachine::digest;
use quorate_testing::Folder;

use super::restore::{GroupReport, Report, RestoreError, RestoreOptions};
use super::{Backup, BackupCipher, BackupMonitor, BackupOptions, Storage};

const SHARD: GroupId = GroupId::Shard(0);
const DAY: Span = Span(24 * 3_600_000);
const CLUSTER: &str = "c1";

async fn restore_at(
    now: Timestamp,
    storage: &Storage,
    engine: &Arc<dyn Engine>,
    at: Option<Timestamp>,
    restored: fn(&GroupReport),
) -> Result<Report, RestoreError> {
    let scratch: Arc<dyn Engine> = Arc::new(Memory::new());
    let options = RestoreOptions { at, ..RestoreOptions::latest(now) };
    super::restore::restore(storage, [engine, &scratch], &options, restored).await
}

/// Trusts the times in the backup.
async fn restore(
    storage: &Storage,
    engine: &Arc<dyn Engine>,
    at: Option<Timestamp>,
    restored: fn(&GroupReport),
) -> Result<Report, RestoreError> {
    restore_at(Timestamp::MAX, storage, engine, at, restored).await
}

struct TestNode {
    folder: Folder,
    clock: Arc<Clock>,
    groups: Arc<RaftGroups>,
    monitor: BackupMonitor,
    task: AbortOnDropHandle<()>,
}

impl TestNode {
    /// Backs up to `backup` in the folder. Stores the whole state every day, and keeps it for ten days.
    async fn start(folder: Folder) -> Self {
        Self::start_with(folder, Arc::new(Memory::new())).await
    }

    async fn start_with(folder: Folder, engine: Arc<Memory>) -> Self {
        Self::start_at(system_time(), folder, engine).await
    }

    async fn start_at(now: Timestamp, folder: Folder, engine: Arc<Memory>) -> Self {
        let clock = Arc::new(Clock::test(now));
        let options = Options::alone(1, Arc::clone(&clock), engine);
        // Raft purges its log after a few entries.
        let groups = RaftGroups::start(Options { snapshot_entries: 16, ..options }).await.unwrap();
        let (interval, day) = (Duration::from_hours(1), Duration::from_hours(24));
        let url = format!("file://{}/mount/backup", folder.path().display());
        let options = BackupOptions {
            url,
            seal: Arc::new(BackupCipher::new(None)),
            interval,
            base_every: day,
            keep: 10 * day,
            start_empty: false,
        };
        let monitor = BackupMonitor::new(Arc::clone(&clock), interval).with_groups(Arc::clone(&groups));
        let backup = Backup {
            open_store: quorate_adapters::object_storage::opener(),
            groups: Arc::clone(&groups),
            clock: Arc::clone(&clock),
            options,
            cluster: CLUSTER.to_owned(),
            address: None,
            monitor: monitor.clone(),
        };
        let runner = crate::runner::Runner::new(Arc::clone(&groups) as _);
        let task = AbortOnDropHandle::new(tokio::spawn(async move { runner.run(|_| backup.job()).await }));
        Self { folder, clock, groups, monitor, task }
    }

    async fn stop(self) -> Folder {
        self.task.abort();
        drop(self.task.await);
        self.groups.shutdown().await;
        self.folder
    }

    fn mount(&self) {
        std::fs::create_dir(self.folder.path().join("mount")).unwrap();
    }

    fn storage(&self) -> Storage {
        let store =
            quorate_adapters::object_storage::open(&format!("file://{}/mount/backup", self.folder.path().display()));
        Storage::new(store.unwrap(), Arc::new(BackupCipher::new(None)), CLUSTER.to_owned())
    }

    async fn write(&self, indexes: std::ops::Range<u32>) {
        for index in indexes {
            let file = FileId(ShardedId { shard: 0, random: [7; 10] });
            let command = ShardCommand::StoreChunk { file, index, bytes: index.to_be_bytes().to_vec() };
            self.groups.propose(SHARD, Command::Shard(command)).await.unwrap().unwrap();
        }
    }

    /// Waits until everything until now is stored.
    async fn back_up(&self) {
        self.clock.advance(Span(1));
        let now = self.clock.now();
        for _ in 0..500 {
            self.groups.request_backup([]).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
            let progress = self.storage().progress().await.unwrap();
            if progress.len() == usize::from(self.groups.shards().total) + 1
                && progress.iter().all(|group| group.through >= now)
            {
                return;
            }
        }
        panic!("the backup is not complete: {:?}", self.monitor.problem());
    }

    async fn bases(&self) -> Vec<Timestamp> {
        self.storage().bases(SHARD).await.unwrap().0.iter().map(|base| base.at).collect()
    }

    async fn digest(&self) -> [u8; 32] {
        digest(&self.groups.state(SHARD).await.unwrap()).unwrap()
    }

    async fn restore(&self, until: Option<Timestamp>) -> ([u8; 32], Report) {
        let engine: Arc<dyn Engine> = Arc::new(Memory::new());
        let report = restore(&self.storage(), &engine, until, |_| ()).await.unwrap();
        (digest(&stored_state(engine.as_ref(), SHARD).unwrap()).unwrap(), report)
    }
}

#[tokio::test(start_paused = true)]
async fn each_time_can_be_restored_although_raft_purges_its_log() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    let mut states = Vec::new();
    for round in 0..4 {
        node.write(100 * round..100 * round + 100).await;
        node.back_up().await;
        states.push((node.clock.now(), node.digest().await));
        node.clock.advance(Span(1000));
    }
    assert_eq!(node.bases().await.len(), 1, "the log has no gap");
    for (at, state) in &states {
        let (restored, report) = node.restore(Some(*at)).await;
        assert_eq!((restored, report.through(), report.gaps), (*state, *at, vec![]));
    }
    let (restored, report) = node.restore(None).await;
    assert_eq!((restored, report.through()), (states[3].1, states[3].0));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_lost_while_the_store_is_down() {
    let node = TestNode::start(Folder::new()).await;
    node.write(0..100).await;
    node.groups.request_backup([]).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    node.mount();
    node.back_up().await;
    std::fs::rename(node.folder.path().join("mount"), node.folder.path().join("away")).unwrap();
    node.write(100..200).await;
    node.clock.advance(DAY);
    node.groups.request_backup([]).await;
    let mut problem = None;
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        problem = node.monitor.problem().filter(|problem| !problem.contains("slower"));
        if problem.is_some() {
            break;
        }
    }
    assert!(problem.unwrap().contains("has had no new data since"));
    std::fs::rename(node.folder.path().join("away"), node.folder.path().join("mount")).unwrap();
    node.back_up().await;
    assert_eq!(node.monitor.problem(), None);
    assert_eq!(node.restore(None).await.0, node.digest().await);
}

/// For example after an outage in which the log became too large.
#[tokio::test(start_paused = true)]
async fn a_gap_in_the_log_needs_a_new_base() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    node.back_up().await;
    let before = node.clock.now();
    node.clock.advance(Span(1000));
    node.groups.keep_log_from(SHARD, 0);
    node.write(0..200).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    node.back_up().await;
    assert_eq!(node.bases().await.len(), 2);
    node.write(200..300).await;
    node.back_up().await;
    assert_eq!(node.restore(None).await.0, node.digest().await);
    // Nothing says any more that nothing else was written before this time.
    let (restored, report) = node.restore(Some(before)).await;
    let mut empty = quorate_statemachine::store::MemoryStore::default();
    quorate_statemachine::replay::raise_shard(&mut empty, quorate_proto::FeatureLevels::SERVED.oldest).unwrap();
    assert_eq!(restored, quorate_statemachine::digest(&empty).unwrap());
    assert!(report.gaps[0].contains("shard-0/log: the entries after"), "{:?}", report.gaps);
}

/// Its log has other entries with the same indexes.
#[tokio::test(start_paused = true)]
async fn the_log_of_an_older_copy_is_not_added_to_the_stored_one() {
    let engine = Arc::new(Memory::new());
    let node = TestNode::start_with(Folder::new(), Arc::clone(&engine)).await;
    node.mount();
    node.write(0..10).await;
    node.back_up().await;
    let copy = Arc::new(engine.crashed());
    node.write(10..40).await;
    node.back_up().await;
    let folder = node.stop().await;

    let node = TestNode::start_with(folder, copy).await;
    node.write(50..55).await;
    node.groups.request_backup([]).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    node.clock.advance(DAY);
    let problem = node.monitor.problem().unwrap();
    assert!(problem.contains("started with an older copy"), "{problem}");
    // Later, only the content shows that it is another log.
    node.write(55..100).await;
    node.back_up().await;
    assert_eq!(node.bases().await.len(), 2);
    assert_eq!(node.restore(None).await.0, node.digest().await);
}

#[tokio::test(start_paused = true)]
async fn old_files_are_deleted_but_not_the_last_base() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    let kept = ["calls/00ff.1", ".quorate-owner-1"].map(|name| node.folder.path().join("mount/backup").join(name));
    for file in &kept {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "{}").unwrap();
    }
    for day in 0..13 {
        node.write(day * 20..day * 20 + 20).await;
        node.back_up().await;
        node.clock.advance(DAY);
    }
    let (bases, now) = (node.bases().await, node.clock.now());
    assert!((10..=12).contains(&bases.len()), "{} bases", bases.len());
    assert!(bases[0].0 <= now.0 - 10 * i64::try_from(DAY.0).unwrap(), "ten days can be restored");
    assert_eq!(node.restore(None).await.0, node.digest().await);
    let oldest = node.restore(Some(bases[0])).await.1;
    assert_eq!(oldest.through(), bases[0]);
    // Nothing is left of the deleted ones.
    let names = std::process::Command::new("ls").arg(node.folder.path().join("mount/backup/c1/shard-0")).output();
    let names = String::from_utf8(names.unwrap().stdout).unwrap();
    assert_eq!(names.lines().filter(|name| name.starts_with("base-")).count(), 2 * bases.len(), "{names}");
    assert!(kept.iter().all(|file| file.exists()), "announcements and owners outlive each backup");
    let store =
        quorate_adapters::object_storage::open(&format!("file://{}/mount/backup", node.folder.path().display()));
    assert_eq!(super::clusters(&*store.unwrap()).await.unwrap(), [""; 0], "only folders with an id are clusters");
    // An old backup stays, whatever its age.
    node.clock.advance(Span(100 * DAY.0));
    node.write(0..1).await;
    node.back_up().await;
    assert!(node.restore(None).await.1.gaps.is_empty());
}

#[tokio::test]
async fn a_backup_that_never_reaches_its_store_becomes_overdue() {
    let node = TestNode::start(Folder::new()).await;
    node.task.abort();
    assert_eq!(node.monitor.problem(), None);
    node.clock.advance(DAY);
    assert!(node.monitor.problem().is_some());
}

#[tokio::test(start_paused = true)]
async fn no_files_are_deleted_while_deletion_is_paused() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    let [org, by, reason] = ["demo", "olga", "Why."].map(str::to_owned);
    let pause = Command::Catalog(quorate_proto::catalog::CatalogCommand::PauseDeletion { org, by, reason });
    node.groups.propose(GroupId::Catalog, pause).await.unwrap().unwrap();
    node.back_up().await;
    let first = node.bases().await[0];
    for round in 0..4 {
        node.clock.advance(Span(20 * DAY.0));
        node.write(2 * round..2 * round + 2).await;
        node.back_up().await;
    }
    let bases = node.bases().await;
    assert!(bases.len() >= 4 && bases[0] == first, "{bases:?}");
}
