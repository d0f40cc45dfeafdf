//! Old and restored clusters at their stores, with paused time. The first cluster is always `a`, with its backup in [`OLD`].
#![expect(clippy::unwrap_used, reason = "tests")]

mod access;
mod faults;
mod history;
mod keys;
mod takeovers;

use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::TryStreamExt as _;
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use quorate_env::clock::{Clock, system_time};
use quorate_env::engine::memory::Memory;
use quorate_env::other_cluster::ProbeResult;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::Command;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::codec::Named;
use quorate_proto::limits::IntentRecord;
use quorate_proto::stores::StoreChange;
use quorate_raft::blocker::BlockReason;
use quorate_raft::groups::Groups;
use quorate_raft::raft::Options;
use quorate_statemachine::catalog::held::SourceRow;
use tokio::time::sleep;

use super::*;
use crate::backup::storage::NodeProgress;
use crate::backup::{GroupProgress, Storage};
use crate::intents::IntentWriter;
use access::{Access, Behaviour};

const OLD: &str = "s3://old";
const NEW: &str = "s3://new";
const THIRD: &str = "s3://third";
/// Each running cluster has tested and checked its stores by then.
const ROUND: Duration = Duration::from_secs(7);

#[derive(Clone)]
struct World {
    buckets: BTreeMap<&'static str, InMemory>,
    /// What answers at the address of `a`.
    presence: Arc<Mutex<ProbeResult>>,
    /// The key of the backup of `a`, and that of all nodes.
    backup_key: Option<&'static str>,
    node_key: Option<&'static str>,
}

type Behaviours = BTreeMap<&'static str, Arc<Mutex<Behaviour>>>;

struct TestCluster {
    world: World,
    behaviours: Behaviours,
    stores: Arc<Stores>,
    source: Option<SourceRow>,
    job: Option<AbortOnDropHandle<()>>,
}

#[derive(Debug, PartialEq, Eq)]
enum Call {
    Made,
    GoesToPerson,
    Waits(BlockReason),
}

impl World {
    fn new() -> Self {
        let buckets = [OLD, NEW, THIRD].map(|url| (url, InMemory::new())).into();
        Self { buckets, presence: Arc::new(Mutex::new(ProbeResult::Nobody)), backup_key: None, node_key: None }
    }

    fn opener(&self, behaviours: Behaviours) -> OpenStore {
        let buckets = self.buckets.clone();
        Arc::new(move |url| {
            let behaviour = behaviours.get(&*url).cloned().unwrap_or_default();
            let store: Store = Arc::new(Access { bucket: buckets[&*url].clone(), behaviour });
            Box::pin(std::future::ready(Ok(store)))
        })
    }

    fn stores(&self, groups: Arc<RaftGroups>, id: &str, url: Option<&str>, behaviours: Behaviours) -> Arc<Stores> {
        let presence = Arc::clone(&self.presence);
        let ask: AskCluster = Arc::new(move |_| Box::pin(std::future::ready(presence.lock().unwrap().clone())));
        let urls = url.map(|url| (BACKUP.to_owned(), url.to_owned())).into_iter().collect();
        let seal = Arc::new(BackupCipher::new(self.node_key));
        Arc::new(Stores::new(groups, self.opener(behaviours), ask, urls, id.to_owned(), Some(seal)))
    }

    /// It does not run.
    async fn cluster(&self, id: &str, url: &str) -> TestCluster {
        let options = Options::alone(1, Arc::new(Clock::test(system_time())), Arc::new(Memory::new()));
        let behaviours: Behaviours = self.buckets.keys().map(|url| (*url, Arc::default())).collect();
        let stores = self.stores(RaftGroups::start(options).await.unwrap(), id, Some(url), behaviours.clone());
        TestCluster { world: self.clone(), behaviours, stores, source: None, job: None }
    }

    async fn first(&self) -> TestCluster {
        self.back_up(1).await;
        self.cluster("a", OLD).await.start().await
    }

    fn backup(&self) -> Storage {
        let seal = Arc::new(BackupCipher::new(self.backup_key));
        let storage = Storage::new(Arc::new(self.buckets[OLD].clone()), seal, "a".to_owned());
        storage.with_url(OLD).with_opener(self.opener(Behaviours::new()))
    }

    async fn back_up(&self, through: i64) {
        let group = "shard-0".to_owned();
        let through = Timestamp(through);
        let progress = GroupProgress { group, index: 1, through, since: through, open_runs: None, stored_bytes: None };
        let address = Some("https://a.example".to_owned());
        self.backup().write_progress(&NodeProgress { node: 1, groups: vec![progress], address }).await.unwrap();
    }

    /// From the backup of `a`. It is not released.
    async fn restore(&self, id: &str, url: &str) -> TestCluster {
        let family = RelatedBackups::find(&self.backup(), &BackupSearch::default()).await;
        let cluster = TestCluster { source: self.backup().source().await.unwrap(), ..self.cluster(id, url).await };
        let mut restored = quorate_statemachine::store::MemoryStore::default();
        stores::put(&mut restored, &family.history);
        let (key, value) = restored.rows().next().map(|(key, value)| (key.to_vec(), value.to_vec())).unwrap();
        let keys = key.clone()..[key.as_slice(), &[0]].concat();
        cluster.propose(Command::ReplaceRows { keys, rows: vec![quorate_proto::StateRow { key, value }] }).await;
        cluster
    }

    async fn successor(&self, id: &str, url: &str) -> TestCluster {
        let cluster = self.restore(id, url).await;
        cluster.release(TakeoverConsent::None).await.unwrap();
        cluster.start().await
    }

    async fn delete(&self, url: &str, prefix: &str) {
        let objects: Vec<_> = self.buckets[url].list(Some(&prefix.into())).try_collect().await.unwrap();
        for object in objects {
            self.buckets[url].delete(&object.location).await.unwrap();
        }
    }

    async fn owner(&self) -> String {
        owner(&self.buckets[OLD]).await.unwrap()
    }
}

impl TestCluster {
    async fn start(self) -> Self {
        let url = self.stores.own_url();
        self.start_at(url.as_deref()).await
    }

    /// Keeps only the data folder.
    async fn start_at(mut self, url: Option<&str>) -> Self {
        self.job = None;
        let groups = Arc::clone(&self.stores.groups);
        self.stores = self.world.stores(groups, &self.stores.cluster, url, self.behaviours.clone());
        self.stores.ask_at_start().await.unwrap();
        let stores = Arc::clone(&self.stores);
        let runner = crate::runner::Runner::new(Arc::clone(&stores.groups) as _);
        self.job = Some(AbortOnDropHandle::new(tokio::spawn(async move { runner.run(|_| stores.job()).await })));
        sleep(ROUND).await;
        self
    }

    fn stop(self) -> Self {
        Self { job: None, ..self }
    }

    fn set(&self, url: &str, behaviour: Behaviour) {
        *self.behaviours[url].lock().unwrap() = behaviour;
    }

    async fn propose(&self, command: Command) {
        <dyn Groups>::change(&*self.stores.groups, GroupId::Catalog, command).await.unwrap();
        self.stores.refresh();
    }

    async fn change(&self, change: StoreChange) {
        let change = Box::new(Named(change));
        self.propose(Command::Catalog(CatalogCommand::ChangeStores { org: String::new(), by: String::new(), change }))
            .await;
    }

    async fn waive(&self, url: &str) {
        self.change(StoreChange::Waive { url: url.to_owned() }).await;
    }

    async fn release(&self, consent: TakeoverConsent) -> Result<(), String> {
        let takeover = Takeover { source: self.source.clone(), consent };
        let changes = self.stores.take_over(&takeover).await;
        if changes.is_err() {
            self.change(self.stores.refusal()).await;
        }
        for change in changes.map_err(|refusal| refusal.message)? {
            self.change(change).await;
        }
        Ok(())
    }

    async fn call(&self, name: &str) -> Call {
        let intent_writer = IntentWriter::with_stores(Arc::clone(&self.stores) as _, self.stores.cluster.clone());
        match intent_writer.record(&[IntentRecord { name: name.to_owned(), number: 0 }], Timestamp(0)).await {
            Ok(foreign) if foreign.is_empty() => Call::Made,
            Ok(_) => Call::GoesToPerson,
            Err(reason) => Call::Waits(reason),
        }
    }

    fn reasons(&self) -> Vec<BlockReason> {
        ServiceState::read(&*self.stores.groups).unwrap().blockers().map(|blocker| blocker.reason).collect()
    }

    fn acts(&self) -> bool {
        ServiceState::read(&*self.stores.groups).unwrap().stops_effects().is_none()
    }
}

#[track_caller]
fn assert_refused(result: Result<(), String>, text: &str) {
    let message = result.unwrap_err();
    assert!(message.contains(text), "{message}");
}
