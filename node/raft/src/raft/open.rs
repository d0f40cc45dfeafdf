//! Starts the groups of a node. Creates a group once, on all of its initial voters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, try_join_all};
use openraft::{Config, SnapshotPolicy};
use quorate_env::clock::{Clock, system_time};
use quorate_env::engine::keys::{MetaKey, SHARDS_MAX};
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_proto::{FeatureLevels, GroupId, Release, codec};
use quorate_statemachine::Machine;
use quorate_statemachine::catalog::read as catalog;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::catalog_lease::CatalogLease;
use super::commit_delay::CommitDelay;
use super::consistency_check::{REPLACE, StateDigests, corruption};
use super::disk_space::DiskSpace;
use super::divergence::divergence;
use super::group::{Group, LastPurge, PurgePolicy, Replica};
use super::groups::RaftGroups;
use super::log_store::LogStore;
use super::lost_entries::SenderMetrics;
use super::network::NetworkFactory;
use super::replica_cleanup::read_log_end;
use super::rounds::ProposalBatcher;
use super::scrub::ScrubState;
use super::shared_read_index::SharedReadIndex;
use super::snapshot::IncomingSnapshot;
use super::state_machine::{GroupShared, StateMachineStore};
use super::transport::Transport;
use super::type_config::{Raft, TypeConfig, name};
use crate::groups::Groups as _;

/// Default of [`Options::snapshot_entries`]. A node that was away for some seconds under full load still gets entries: with a
/// snapshot, it lags for seconds, and cannot replace a leader that fails meanwhile.
const SNAPSHOT_ENTRIES: u64 = 1 << 17;
/// Default of [`Options::purge_policy`].
const PURGE_POLICY: PurgePolicy = PurgePolicy { after_bytes: 64 << 20, after: Duration::from_hours(24) };
/// How long to wait until a single voter leads a group.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Default of [`Options::election_timeout_ms`].
pub const ELECTION_TIMEOUT_MS: u64 = 600;
/// Default of [`Options::call_timeout`].
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Options {
    pub node: u64,
    /// The initial voters of all groups that are not in `initial_voters`. Empty on a node of a cluster.
    pub default_initial_voters: BTreeSet<u64>,
    /// The initial voters of single groups.
    pub initial_voters: BTreeMap<GroupId, BTreeSet<u64>>,
    /// Number of initial shards of a new cluster. `None`: the number in the store, or one.
    pub shards: Option<u16>,
    pub clock: Arc<Clock>,
    pub engine: Arc<dyn Engine>,
    pub transport: Arc<dyn Transport>,
    /// Time-out of a call, with all its attempts.
    pub call_timeout: Duration,
    /// The lease of a leader. It sends four heartbeats in this time.
    pub election_timeout_ms: u64,
    /// Build a snapshot after this number of entries. A quarter of them stays in the log, for followers that are a
    /// little behind.
    pub snapshot_entries: u64,
    /// Build a snapshot and purge the log then, even if there are few entries.
    pub purge_policy: PurgePolicy,
    pub levels: FeatureLevels,
    /// Whether this node may ask for votes at once. Otherwise it waits for [`RaftGroups::set_electable`].
    pub electable: bool,
}

impl Options {
    pub fn alone(shards: impl Into<Option<u16>>, clock: Arc<Clock>, engine: Arc<dyn Engine>) -> Self {
        let (default_initial_voters, transport) = (BTreeSet::from([1]), Arc::new(super::NoPeers));
        Self {
            node: 1,
            default_initial_voters,
            initial_voters: BTreeMap::new(),
            shards: shards.into(),
            clock,
            engine,
            transport,
            call_timeout: CALL_TIMEOUT,
            election_timeout_ms: ELECTION_TIMEOUT_MS,
            snapshot_entries: SNAPSHOT_ENTRIES,
            purge_policy: PURGE_POLICY,
            levels: FeatureLevels::SERVED,
            electable: true,
        }
    }
}

impl Options {
    fn initial_voters_of(&self, group: GroupId) -> &BTreeSet<u64> {
        self.initial_voters.get(&group).unwrap_or(&self.default_initial_voters)
    }

    fn is_initial_voter(&self, group: GroupId) -> bool {
        self.initial_voters_of(group).contains(&self.node)
    }

    /// Whether this node helped to create the cluster, rather than joining an existing one.
    fn is_initial_node(&self) -> bool {
        !self.default_initial_voters.is_empty() || !self.initial_voters.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("the data folder was created with {what} {stored}, but {asked} was requested")]
    Other { what: &'static str, stored: u64, asked: u64 },
    #[error("there can be 1 to {SHARDS_MAX} shards, not {0}")]
    Shards(u16),
    #[error("{0}")]
    Release(String),
    #[error("{0}")]
    Damaged(String),
}

/// Describes the data folder. Its form never changes, so that older releases can read the feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreInfo {
    /// The feature level of the cluster, as far as this node knows.
    pub feature_level: u32,
    /// The release that opened the folder last.
    pub release: Release,
    pub node: u64,
    /// Number of initial shards. Shards that were added later are in the catalog.
    pub shards: u16,
    /// Whether the node has got its first replicas: an initial node has created them, and a later one has voted in its planned
    /// groups. From then on, an empty log means data loss, and the group is not created again.
    pub created: bool,
}

impl RaftGroups {
    /// Opens the groups of a node, or creates them. A single node leads all groups when this returns.
    pub fn start(options: Options) -> BoxFuture<'static, Result<Arc<Self>, OpenError>> {
        Box::pin(Self::open(options))
    }

    async fn open(options: Options) -> Result<Arc<Self>, OpenError> {
        super::boot_time::resume_clock(options.engine.as_ref(), &options.clock)?;
        let store = StoreInfo::open(&options)?;
        if let Some(why) = divergence(options.engine.as_ref())? {
            return Err(OpenError::Damaged(why));
        }
        let ids = std::iter::once(GroupId::Catalog).chain((0..store.shards).map(GroupId::Shard));
        let damaged = |e: openraft::ConfigError| OpenError::Damaged(e.to_string());
        let config = Arc::new(config(&options).validate().map_err(damaged)?);
        let context = GroupContext {
            node: options.node,
            engine: Arc::clone(&options.engine),
            transport: Arc::clone(&options.transport),
            machine: Machine { levels: options.levels, ..Machine::default() },
            config,
            commit_delay: CommitDelay::new(Arc::clone(&options.clock)),
            purge_policy: options.purge_policy,
        };
        let groups = try_join_all(ids.map(|id| open_group(&context, id, options.electable))).await?;
        try_join_all(groups.iter().map(|group| create_group(&options, store, group))).await?;
        let created = groups
            .iter()
            .filter(|group| group.id == GroupId::Catalog || options.is_initial_voter(group.id))
            .map(is_initialized);
        if !store.created
            && options.is_initial_node()
            && try_join_all(created).await?.into_iter().all(|created| created)
        {
            write_store_info(options.engine.as_ref(), StoreInfo { created: true, ..store })?;
            flush(options.engine.as_ref()).await?;
        }
        try_join_all(groups.iter().map(|group| elect_single_voter(options.node, group))).await?;
        let opened = Arc::new(Self {
            context,
            clock: options.clock,
            call_timeout: options.call_timeout,
            initial_shards: store.shards,
            release: store.release,
            feature_level: AtomicU32::new(store.feature_level),
            groups: RwLock::new(groups.into_iter().map(Arc::new).collect()),
            stopping: AtomicBool::new(false),
            health: RwLock::default(),
            authority: RwLock::default(),
            joining: Mutex::default(),
            rejoins: AtomicBool::new(false),
            removed: Notify::new(),
            backup_requested: Notify::new(),
            catalog_lease: CatalogLease::default(),
            api: OnceLock::new(),
            warnings: OnceLock::new(),
            scrub: ScrubState::default(),
            disk_space: DiskSpace::default(),
        });
        opened.open_added_shards().await?;
        Ok(opened)
    }

    pub fn release(&self) -> Release {
        self.release
    }

    /// The feature level of the cluster, as far as this node knows.
    pub fn feature_level(&self) -> u32 {
        self.feature_level.load(Ordering::Relaxed)
    }

    /// Uses the feature level of the cluster for new log entries, after it was recorded in the data folder: from then on, older
    /// releases must not open the folder.
    pub async fn set_feature_level(&self, feature_level: u32) -> Result<(), OpenError> {
        let engine = self.context.engine.as_ref();
        if let Some(store) = StoreInfo::read(engine, self.context.machine.levels)? {
            write_store_info(engine, StoreInfo { feature_level, ..store })?;
            flush(engine).await?;
        }
        self.feature_level.store(feature_level, Ordering::Relaxed);
        Ok(())
    }

    /// Records in the data folder that this node has got its first replicas. Never call it during [`Self::set_feature_level`].
    pub async fn finish_joining(&self) -> Result<(), OpenError> {
        let engine = self.context.engine.as_ref();
        if let Some(store) = StoreInfo::read(engine, self.context.machine.levels)? {
            write_store_info(engine, StoreInfo { created: true, ..store })?;
            flush(engine).await?;
        }
        *self.joining.lock().unwrap_or_else(PoisonError::into_inner) = None;
        Ok(())
    }

    /// Opens the shards that were added to the local catalog since the last call.
    pub fn open_added_shards(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(self.open_missing_shards())
    }

    async fn open_missing_shards(&self) -> Result<(), OpenError> {
        let damaged = |why: String| OpenError::Damaged(why);
        let state = self.local_state(GroupId::Catalog).map_err(|e| damaged(e.0))?;
        let total = catalog::shards(&state).map_err(|e| damaged(e.0))?.unwrap_or(0);
        for shard in self.shards().total..total {
            let initial_voters = catalog::initial_voters(&state, shard).map_err(|e| damaged(e.0))?.unwrap_or_default();
            let electable = self.group(GroupId::Catalog).is_ok_and(|catalog| catalog.is_electable());
            let group = open_group(&self.context, GroupId::Shard(shard), electable).await?;
            if initial_voters.contains(&self.context.node) && !is_initialized(&group).await? {
                let created = group.raft().initialize(initial_voters).await;
                created.map_err(|e| damaged(format!("{} cannot be created: {e}", name(group.id))))?;
            }
            elect_single_voter(self.context.node, &group).await?;
            self.groups.write().unwrap_or_else(PoisonError::into_inner).push(Arc::new(group));
        }
        Ok(())
    }
}

impl StoreInfo {
    /// Describes the data folder of a node that was restored from a backup.
    pub fn restored(node: u64, shards: u16, feature_level: u32) -> Self {
        let release = Release { levels: FeatureLevels::SERVED, since: system_time() };
        Self { feature_level: feature_level.max(release.levels.oldest), release, node, shards, created: true }
    }

    pub fn put(&self, batch: &mut Batch) {
        batch.put(Table::Meta, MetaKey::Store.encode(), codec::encode(self));
    }

    /// Reads the description of the data folder and compares it with the options. Writes it to an empty folder.
    pub fn open(options: &Options) -> Result<Self, OpenError> {
        let shards = options.shards.unwrap_or(1);
        if !(1..=SHARDS_MAX).contains(&shards) {
            return Err(OpenError::Shards(shards));
        }
        let (engine, levels) = (options.engine.as_ref(), options.levels);
        let release = Release { levels, since: options.clock.now() };
        let Some(stored) = Self::read(engine, levels)? else {
            // The nodes of a new cluster all support the same levels. An existing cluster tells its level later.
            let feature_level = if options.is_initial_node() { levels.newest } else { levels.oldest };
            let new = Self { feature_level, release, node: options.node, shards, created: false };
            write_store_info(engine, new)?;
            return Ok(new);
        };
        let same =
            |what, stored, asked| if stored == asked { Ok(()) } else { Err(OpenError::Other { what, stored, asked }) };
        same("node", stored.node, options.node)?;
        same("shards", u64::from(stored.shards), u64::from(options.shards.unwrap_or(stored.shards)))?;
        if stored.release.levels == levels {
            return Ok(stored);
        }
        let upgraded = Self { release, ..stored };
        write_store_info(engine, upgraded)?;
        Ok(upgraded)
    }

    /// Reads the store's metadata, or `None` if the data folder is empty. Fails if its feature level is above `levels`.
    pub fn read(engine: &dyn Engine, levels: FeatureLevels) -> Result<Option<Self>, OpenError> {
        let Some(bytes) = engine.get(Table::Meta, &MetaKey::Store.encode())? else { return Ok(None) };
        let stored: Self = codec::decode(&bytes).map_err(|e| {
            OpenError::Damaged(format!("the data folder is damaged, or was written by another version of Quorate: {e}"))
        })?;
        levels.check_data(stored.feature_level, "this node").map_err(OpenError::Release)?;
        Ok(Some(stored))
    }
}

fn write_store_info(engine: &dyn Engine, store: StoreInfo) -> Result<(), EngineError> {
    let mut batch = Batch::default();
    store.put(&mut batch);
    engine.write(batch)
}

fn config(options: &Options) -> Config {
    Config {
        cluster_name: "quorate".to_owned(),
        heartbeat_interval: options.election_timeout_ms / 4,
        // A voter starts an election after the leader's lease, which is the maximum, and a random time in this range:
        // by default 0.8 to 1.2 seconds after the leader failed. Shorter times would depose leaders that are only slow.
        election_timeout_min: options.election_timeout_ms / 3,
        election_timeout_max: options.election_timeout_ms,
        install_snapshot_timeout: 5000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_entries),
        max_in_snapshot_log_to_keep: options.snapshot_entries / 4,
        purge_batch_size: (options.snapshot_entries / 16).max(1),
        // Limits the size of an append request: uploads are large entries.
        max_payload_entries: 64,
        enable_pre_vote: Some(true),
        // `Group::set_candidate` allows elections once the replica is open.
        enable_elect: false,
        // Otherwise a restarted leader starts an election at once, even if elections are off. It skips the pre-vote, so it can depose
        // its successor.
        enable_leader_restore: Some(false),
        ..Config::default()
    }
}

/// Shared by all groups of a node.
pub(super) struct GroupContext {
    pub(super) node: u64,
    pub(super) engine: Arc<dyn Engine>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) machine: Machine,
    pub(super) config: Arc<Config>,
    pub(super) commit_delay: Arc<CommitDelay>,
    pub(super) purge_policy: PurgePolicy,
}

pub(super) async fn open_replica(
    context: &GroupContext,
    id: GroupId,
    shared: &Arc<GroupShared>,
) -> Result<Replica, String> {
    let state_machine =
        StateMachineStore::open(Arc::clone(&context.engine), id, context.machine.clone(), Arc::clone(shared));
    let state_machine = state_machine.map_err(|e| e.to_string())?;
    let transport = Arc::clone(&context.transport);
    let log = LogStore::new(Arc::clone(&context.engine), id).with_shared(Arc::clone(shared));
    let (shared, metrics) = (Arc::clone(shared), SenderMetrics::default());
    let network = NetworkFactory {
        engine: Arc::clone(&context.engine),
        transport,
        node: context.node,
        group: id,
        shared,
        metrics: Arc::clone(&metrics),
    };
    let raft = Raft::new(context.node, Arc::clone(&context.config), network, log, state_machine.clone()).await;
    let raft = raft.map_err(|e| e.to_string())?;
    drop(metrics.set(raft.metrics()));
    Ok(Replica { rounds: ProposalBatcher::new(raft.clone(), Arc::clone(&context.commit_delay)), raft, state_machine })
}

async fn open_group(context: &GroupContext, id: GroupId, electable: bool) -> Result<Group, OpenError> {
    let bad = |why: String| OpenError::Damaged(format!("{} cannot start: {why}", name(id)));
    if let Some(why) = corruption(context.engine.as_ref(), id)? {
        return Err(bad(format!("{why}; {REPLACE}")));
    }
    let shared = Arc::new(GroupShared::default());
    shared.unelectable.store(!electable, Ordering::Relaxed);
    let replica = open_replica(context, id, &shared).await.map_err(bad)?;
    let last_purge = LastPurge { at: Instant::now(), index: replica.applied_index() };
    let group = Group {
        id,
        replica: RwLock::new(replica),
        shared,
        incoming_snapshot: IncomingSnapshot::default(),
        deleted_log: Mutex::new(read_log_end(context.engine.as_ref(), MetaKey::DeletedLog(id))?),
        migrated_log: read_log_end(context.engine.as_ref(), MetaKey::MigratedLog(id))?,
        known_level: AtomicU32::new(0),
        purge_policy: context.purge_policy,
        last_purge: Mutex::new(last_purge),
        transfer: tokio::sync::Mutex::default(),
        last_answered: Mutex::new(None),
        shared_read_index: SharedReadIndex::default(),
        digests: StateDigests::default(),
        hosts: RwLock::default(),
        leader_hint: AtomicU64::new(0),
        next_host: AtomicUsize::new(0),
    };
    group.set_candidate(true);
    Ok(group)
}

/// Creates a new group: its members become the first log entry. Each initial voter does this, with the same members.
async fn create_group(options: &Options, store: StoreInfo, group: &Group) -> Result<(), OpenError> {
    let bad = |why: String| OpenError::Damaged(format!("{} cannot be created: {why}", name(group.id)));
    if is_initialized(group).await? {
        return Ok(());
    }
    if store.created && (group.id == GroupId::Catalog || options.is_initial_voter(group.id)) {
        return Err(OpenError::Damaged(format!("{} has lost its log: the data folder is damaged", name(group.id))));
    }
    if !options.is_initial_voter(group.id) {
        return Ok(());
    }
    group.raft().initialize(options.initial_voters_of(group.id).clone()).await.map_err(|e| bad(e.to_string()))
}

/// Whether this node has a log or a vote of the group.
async fn is_initialized(group: &Group) -> Result<bool, OpenError> {
    let bad = |e| OpenError::Damaged(format!("{} cannot start: {e}", name(group.id)));
    group.raft().is_initialized().await.map_err(bad)
}

/// Makes this node the leader if it is the only voter, without waiting for the election time-out.
async fn elect_single_voter(node: u64, group: &Group) -> Result<(), OpenError> {
    let bad = |why: String| OpenError::Damaged(format!("{} cannot start: {why}", name(group.id)));
    let voters = group.raft().with_raft_state(voters).await.map_err(|e| bad(e.to_string()))?;
    if voters != [node] || group.repeats_deleted_log() {
        return Ok(());
    }
    if !group.raft().is_leader() {
        group.raft().trigger().elect(false).await.map_err(|e| bad(e.to_string()))?;
    }
    let wait = group.raft().wait(Some(START_TIMEOUT));
    wait.current_leader(node, "one voter leads").await.map(drop).map_err(|e| bad(e.to_string()))
}

fn voters(state: &openraft::RaftState<TypeConfig>) -> Vec<u64> {
    state.membership_state.effective().voter_ids().collect()
}
