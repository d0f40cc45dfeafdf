//! All groups of a node: sends writes and reads to the leader of their group.

use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, Weak};
use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, select};
use openraft::AsyncRuntime as _;
use quorate_env::clock::Clock;
use quorate_env::engine::StoreHealth;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Capacity, Command, Entry, GroupId, Outcome, Release, codec};
use quorate_statemachine::shard::read::next_tick;
use tokio::sync::Notify;
use tracing::Instrument as _;

use super::catalog_lease::{CatalogLease, affects_starts};
use super::disk_space::DiskSpace;
use super::group::Group;
use super::leadership::NodeHealth;
use super::message::{LeaderRequest, LeaderResponse, ReadIndex, Request, Response};
use super::open::GroupContext;
use super::scrub::ScrubState;
use super::status::Warnings;
use super::transport::call_peer;
use super::type_config::{LogId, Runtime, name};
use crate::blocker::Authority;
use crate::groups::{
    Changes, GroupState, Groups, Leader, NoAnswer, REMOVED, Shards, Unavailable, Witness, async_trait,
};

/// Pause before the leader is asked again.
const RETRY: Duration = Duration::from_millis(10);
/// How long a call waits until this node has opened an added shard.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of times to follow a node's answer that another node leads, before a pause.
const HOPS_MAX: usize = 2;
/// Maximum size of a command. Peers refuse larger requests, so such a log entry could not be replicated, and would block its group.
const COMMAND_BYTES_MAX: usize = 17 << 20;

/// Handles requests from other nodes to the API of this node.
pub type ApiHandler = Box<dyn Fn(Vec<u8>) -> BoxFuture<'static, Vec<u8>> + Send + Sync>;

/// All groups of a node. Writes and reads are in its implementation of [`Groups`].
pub struct RaftGroups {
    pub(super) context: GroupContext,
    pub(super) clock: Arc<Clock>,
    /// Time-out of a call, with all its attempts.
    pub(super) call_timeout: Duration,
    pub(super) initial_shards: u16,
    pub(super) release: Release,
    /// The feature level of the cluster, as far as this node knows. The data folder has it, too.
    pub(super) feature_level: AtomicU32,
    /// The catalog, then the shards in order. Groups are never removed.
    pub(super) groups: RwLock<Vec<Arc<Group>>>,
    /// Whether this node shuts down, and accepts no leadership.
    pub(super) stopping: AtomicBool,
    pub(super) health: RwLock<NodeHealth>,
    pub(super) authority: RwLock<Arc<Authority>>,
    /// Why this node is still joining. See [`Self::why_joining`].
    pub(super) joining: Mutex<Option<String>>,
    /// Whether this node will join again. See [`Self::announce_rejoin`].
    pub(super) rejoins: AtomicBool,
    /// Wakes the waiters of [`Groups::removed`].
    pub(super) removed: Notify,
    pub(super) backup_requested: Notify,
    pub(super) catalog_lease: CatalogLease,
    pub(super) api: OnceLock<ApiHandler>,
    pub(super) warnings: OnceLock<Weak<Warnings>>,
    pub(super) scrub: ScrubState,
    pub(super) disk_space: DiskSpace,
}

impl RaftGroups {
    pub fn node(&self) -> u64 {
        self.context.node
    }

    /// Sets the handler of API requests, which fail until then. Call this once.
    pub fn set_api(&self, handler: ApiHandler) {
        drop(self.api.set(handler));
    }

    pub(super) fn all(&self) -> Vec<Arc<Group>> {
        self.groups.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn group(&self, group: GroupId) -> Result<Arc<Group>, Unavailable> {
        let at = match group {
            GroupId::Catalog => 0,
            GroupId::Shard(number) => usize::from(number) + 1,
        };
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(at).cloned().ok_or_else(|| Unavailable(format!("this node has not opened {} yet", name(group))))
    }

    /// Waits a moment for a group that this node has not opened: other nodes can know an added shard earlier.
    async fn added_group(&self, group: GroupId) -> Result<Arc<Group>, Unavailable> {
        if let Ok(group) = self.group(group) {
            return Ok(group);
        }
        let opened = async {
            while self.group(group).is_err() {
                tokio::time::sleep(RETRY).await;
            }
        };
        drop(tokio::time::timeout(OPEN_TIMEOUT, opened).await);
        self.group(group)
    }

    /// Stops all groups. Later calls fail. The store stays open.
    pub async fn stop_groups(&self) {
        for group in self.all() {
            if let Err(e) = group.raft().shutdown().await {
                tracing::error!(group = %name(group.id), error = %e, "cannot stop a replica");
            }
            group.incoming_snapshot.clear();
            group.shared.drop_views();
        }
    }

    /// Stops all groups, and flushes and closes the store. Later calls fail.
    pub async fn shutdown(&self) {
        self.stop_groups().await;
        // This blocks until all views of the store are dropped.
        let engine = Arc::clone(&self.context.engine);
        match Runtime::spawn_blocking(move || engine.close()).await {
            Ok(Ok(())) => {}
            Ok(Err(e)) => tracing::error!(error = %e, "cannot close the store"),
            Err(e) => tracing::error!(error = %e, "closing the store panicked"),
        }
    }

    pub fn leads(&self, group: GroupId) -> bool {
        self.group(group).is_ok_and(|group| group.leads())
    }

    pub fn store_health(&self) -> StoreHealth {
        self.context.engine.health()
    }

    /// The state of the local replica. It may be outdated.
    pub fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        let group = self.group(group)?;
        let (rows, _) = group.view(self.context.engine.as_ref()).map_err(Unavailable)?;
        let at = group.clock(&rows).map_err(Unavailable)?;
        Ok(GroupState::new(Arc::new(rows), at))
    }

    /// The state of the local replica, once it has applied this entry.
    async fn state_with(&self, group: &Group, log_id: LogId) -> Result<GroupState, Unavailable> {
        let engine = self.context.engine.as_ref();
        if let Some(state) = group.known_state(engine, log_id) {
            return Ok(state);
        }
        let rows = Box::pin(self.in_time(group.id, group.view_with(engine, log_id))).await?;
        let at = group.clock(&rows).map_err(Unavailable)?;
        Ok(GroupState::new(Arc::new(rows), at))
    }

    async fn state_for_read(&self, group: &Group, confirmed: ReadIndex) -> Result<GroupState, Unavailable> {
        let mut state = self.state_with(group, confirmed.log_id.into()).await?;
        state.at = state.at.max(confirmed.at);
        Ok(state)
    }

    /// Like [`Groups::state`], but also for a group below the [floor](super::floor).
    pub async fn state_at_any_level(&self, id: GroupId) -> Result<GroupState, Unavailable> {
        let group = self.group(id)?;
        if group.remote_hosts(self.context.node).is_some() {
            return Err(Unavailable(format!("{} has no replica on node {}", name(id), self.context.node)));
        }
        let confirm = async || {
            let done = self.call_leader(&group, LeaderRequest::ReadIndex).await?;
            if let LeaderResponse::ReadIndex(confirmed) = done { Ok(confirmed) } else { Err(unexpected(id)) }
        };
        // Also limits how long a read waits for the reads before it.
        let confirmed = async { group.shared_read_index.get(confirm).await.map_err(|e: Unavailable| e.0) };
        let span = tracing::trace_span!("confirm_leader", group = %name(id));
        let confirmed = self.in_time(id, confirmed).instrument(span).await?;
        self.state_for_read(&group, confirmed).await
    }

    /// The next timer of a shard, if this node leads it. After this call, [`Self::timer_changed`] only returns for an earlier
    /// timer. If this node does not lead the shard, it returns for every change.
    pub fn first_timer(&self, shard: GroupId) -> Result<Option<Timestamp>, Unavailable> {
        let group = self.group(shard)?;
        // Before the read, so that a concurrent write counts as a change.
        group.shared.known_timer.store(0, Ordering::SeqCst);
        if !group.leads() {
            return Ok(None);
        }
        let first = next_tick(&self.local_state(shard)?).map_err(|e| Unavailable(e.0))?;
        group.shared.known_timer.store(first.map_or(i64::MAX, |first| first.0), Ordering::SeqCst);
        Ok(first)
    }

    /// Waits until the local replica may have an earlier timer. Only one task may call this. A change before the call
    /// counts, too.
    pub async fn timer_changed(&self, group: GroupId) {
        match self.group(group) {
            Ok(group) => group.shared.timer_changed.notified().await,
            Err(_) => std::future::pending().await,
        }
    }

    /// The node that leads a group, as far as this node knows.
    fn leader_of(&self, group: &Group) -> Option<u64> {
        if group.leads() {
            return Some(self.context.node);
        }
        match group.remote_hosts(self.context.node) {
            // Raft knows the leader, except on a new node without the catalog.
            None => group.leader().filter(|leader| *leader != self.context.node),
            Some(hosts) => group.leader_hint(&hosts),
        }
    }

    /// Sends a request to the leader of the group, which may be this node. Sends it again while the outcome is unknown,
    /// so a command can be committed twice. Writes with a request id (ADR 0012) and operators' commands (ADR 0032) take
    /// effect once.
    pub(super) async fn call_leader(
        &self,
        group: &Group,
        request: LeaderRequest,
    ) -> Result<LeaderResponse, Unavailable> {
        let asked = async {
            loop {
                let mut named = None;
                for _ in 0..=HOPS_MAX {
                    let Some(leader) = named.take().or_else(|| self.leader_of(group)) else { break };
                    let response = if leader == self.context.node {
                        self.handle_as_leader(group, request.clone()).await
                    } else {
                        self.ask_leader(group, leader, &request).await
                    };
                    match response {
                        LeaderResponse::NotLeader(next) => {
                            group.learn_leader(next);
                            named = next.filter(|next| *next != leader);
                            if named.is_none() {
                                break;
                            }
                        }
                        LeaderResponse::Refused(why) => return Err(why),
                        LeaderResponse::Unknown(why) => {
                            tracing::debug!(group = %name(group.id), reason = %why, "asking the leader again");
                            break;
                        }
                        done @ (LeaderResponse::Proposed(..)
                        | LeaderResponse::ReadIndex(_)
                        | LeaderResponse::Members(_)) => return Ok(done),
                    }
                }
                // The other nodes no longer answer this one.
                if self.is_refused() {
                    return Err(REMOVED.to_owned());
                }
                // Without other voters, nobody can take over from a stopped replica.
                if group.voters() == [self.context.node] {
                    group.running()?;
                }
                tokio::time::sleep(RETRY).await;
            }
        };
        // In a box, since this future is in those of all tools, which would have several kilobytes more.
        let response = self.in_time(group.id, Box::pin(asked)).await;
        if response.is_err() {
            // The known leader may be cut off from the others.
            group.learn_leader(None);
        }
        response
    }

    /// Handles a request if this node leads the group. Only this function gives entries their time and feature level.
    pub(super) async fn handle_as_leader(&self, group: &Group, request: LeaderRequest) -> LeaderResponse {
        match request {
            LeaderRequest::Propose(mut command) => {
                if let Some(why) = self.health().no_space.filter(|_| group.leads())
                    && !prepare_for_low_space(&mut command)
                {
                    return LeaderResponse::Refused(format!("node {}: {why}; it accepts no files", self.context.node));
                }
                if group.id != GroupId::Catalog
                    && let Err(Unavailable(why)) = self.check_floor(GroupId::Catalog)
                {
                    return LeaderResponse::Refused(why);
                }
                let (level, at) = (self.entry_level(), self.clock.now());
                group.propose(Entry { level, at, origin: self.context.node, command }).await
            }
            LeaderRequest::ReadIndex => group.read_index(&self.clock).await,
            LeaderRequest::Members => group.confirm_members(&self.clock, self.context.node).await,
        }
    }

    pub(super) async fn ask_leader(&self, group: &Group, node: u64, request: &LeaderRequest) -> LeaderResponse {
        let changes = matches!(request, LeaderRequest::Propose(_));
        let asked = call_peer(self.context.transport.as_ref(), node, group.id, &Request::Leader(request.clone()));
        match self.until_leader_changes(group, node, asked).await {
            Some(Ok(Response::Leader(response))) => response,
            Some(Err(error)) if error.may_have_run && changes => LeaderResponse::Unknown(error.to_string()),
            None if changes => {
                LeaderResponse::Unknown(format!("node {node} does not lead {} any more", name(group.id)))
            }
            // The peer did nothing, or only a read.
            Some(_) | None => LeaderResponse::NotLeader(None),
        }
    }

    /// Waits for the response of a leader. Returns `None` if another node becomes leader first: a disconnected one may
    /// never respond.
    async fn until_leader_changes<T>(&self, group: &Group, leader: u64, asked: impl Future<Output = T>) -> Option<T> {
        // Without a local replica, this node does not notice a new leader.
        if group.remote_hosts(self.context.node).is_some() {
            return Some(asked.await);
        }
        match select(pin!(asked), pin!(group.wait_for_other_leader(leader))).await {
            Either::Left((answer, _)) => Some(answer),
            Either::Right(((), _)) => None,
        }
    }

    pub(super) async fn in_time<T>(
        &self,
        group: GroupId,
        work: impl Future<Output = Result<T, String>>,
    ) -> Result<T, Unavailable> {
        match tokio::time::timeout(self.call_timeout, work).await {
            Ok(done) => done.map_err(Unavailable),
            Err(_) => Err(Unavailable(format!("{} did not answer within {:?}", name(group), self.call_timeout))),
        }
    }
}

/// Prepares a command for a leader whose disk is nearly full. Returns whether it may be proposed: files may not.
///
/// The state machine refuses to start a run, after it has checked the request id. All other commands are executed, so
/// that runs can end.
fn prepare_for_low_space(command: &mut Command) -> bool {
    match command {
        Command::Shard(ShardCommand::StoreChunk { .. }) => false,
        Command::Catalog(CatalogCommand::Once { command, .. }) => {
            !matches!(**command, CatalogCommand::ImportDraft(_) | CatalogCommand::ImportWithBindings { .. })
        }
        Command::Shard(ShardCommand::Write { write, .. }) => {
            write.set_capacity(Capacity::LowSpace);
            true
        }
        Command::Shard(_) | Command::Catalog(_) | Command::ComputeDigest | Command::ReplaceRows { .. } => true,
    }
}

fn unexpected(group: GroupId) -> Unavailable {
    Unavailable(format!("the leader of {} sent a response of the wrong type", name(group)))
}

#[async_trait]
impl Groups for RaftGroups {
    fn authority(&self) -> Arc<Authority> {
        self.authority.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn is_upgraded(&self) -> bool {
        self.uses_newest_level()
    }

    fn is_served(&self, group: GroupId) -> bool {
        self.check_floor(group).is_ok()
    }

    fn shards(&self) -> Shards {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner).len();
        Shards { initial: self.initial_shards, total: u16::try_from(groups.saturating_sub(1)).unwrap_or(u16::MAX) }
    }

    async fn propose(&self, id: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        let bytes = codec::encoded_len(&command);
        if bytes > COMMAND_BYTES_MAX {
            return Err(Unavailable(format!("a command of {bytes} bytes is larger than {COMMAND_BYTES_MAX}")));
        }
        let group = self.added_group(id).await?;
        let affects_starts = matches!(&command, Command::Catalog(command) if affects_starts(command));
        let span = tracing::trace_span!("propose", group = %name(id));
        let done = self.call_leader(&group, LeaderRequest::Propose(command)).instrument(span).await?;
        let LeaderResponse::Proposed(outcome, log_id) = done else { return Err(unexpected(id)) };
        group.record_answered(log_id.into());
        if affects_starts && outcome.is_ok() {
            Box::pin(self.wait_for_leaseholders(&group, log_id.into())).await;
        }
        Ok(outcome)
    }

    async fn state(&self, id: GroupId) -> Result<GroupState, Unavailable> {
        let state = self.state_at_any_level(id).await?;
        self.served(&*self.group(id)?, state)
    }

    fn witness(&self, leader: u64) -> Witness {
        self.witness_for(leader)
    }

    async fn state_with_witness(&self, id: GroupId, witness: &Witness) -> Result<GroupState, Unavailable> {
        let group = self.group(id)?;
        let confirmed = group.witnessed_read_index(self.context.node, witness, &self.clock);
        match self.in_time(id, confirmed.map(Ok)).await? {
            Some(confirmed) => self.served(&group, self.state_for_read(&group, confirmed).await?),
            None => self.state(id).await,
        }
    }

    async fn state_with_own_writes(&self, id: GroupId) -> Result<GroupState, Unavailable> {
        let group = self.group(id)?;
        let last = group.last_answered().filter(|_| group.remote_hosts(self.context.node).is_none());
        let Some(log_id) = last else { return self.state(id).await };
        self.served(&group, self.state_with(&group, log_id).await?)
    }

    async fn catalog_for_starts(&self) -> Result<GroupState, Unavailable> {
        self.leased_catalog().await
    }

    async fn spread_catalog(&self) -> Result<(), Unavailable> {
        let catalog = self.group(GroupId::Catalog)?;
        let (_, applied) = catalog.view(self.context.engine.as_ref()).map_err(Unavailable)?;
        if let Some(log_id) = applied {
            self.wait_for_leaseholders(&catalog, log_id).await;
        }
        Ok(())
    }

    async fn changes(&self, group: GroupId, after: Option<u64>) -> Changes {
        match self.group(group) {
            Ok(group) => group.shared.recent_changes.after(after).await,
            Err(_) => std::future::pending().await,
        }
    }

    async fn removed(&self) {
        // Created before the check, so that it gets wake-ups since then.
        let woken = self.removed.notified();
        if !self.is_refused() {
            woken.await;
        }
    }

    fn leader(&self, group: GroupId) -> Leader {
        match self.group(group).ok().and_then(|group| self.leader_of(&group)) {
            Some(node) if node == self.context.node => Leader::Here,
            Some(node) => Leader::Node(node),
            None => Leader::Unknown,
        }
    }

    fn leads(&self, group: GroupId) -> bool {
        Self::leads(self, group)
    }

    fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        Self::local_state(self, group)
    }

    fn learn_leader(&self, group: GroupId, leader: Option<u64>) {
        if let Ok(group) = self.group(group) {
            group.learn_leader(leader);
        }
    }

    async fn send(&self, node: u64, id: GroupId, request: Vec<u8>) -> Result<Vec<u8>, NoAnswer> {
        let group = self.group(id).map_err(|e| NoAnswer { why: e.0, late: None })?;
        let mut asked = Box::pin(call_peer(self.context.transport.as_ref(), node, id, &Request::Api(request)));
        match self.until_leader_changes(&group, node, &mut asked).await {
            Some(Ok(Response::Api(response))) => Ok(response),
            Some(Ok(Response::Failed(why))) => {
                group.forget_leader(node);
                Err(NoAnswer { why, late: None })
            }
            Some(Ok(_)) => Err(NoAnswer { why: unexpected(id).0, late: None }),
            Some(Err(error)) => {
                group.forget_leader(node);
                let late = error.may_have_run.then(|| std::future::ready(false).boxed());
                Err(NoAnswer { why: error.to_string(), late })
            }
            None => {
                let late = asked.map(|answer| !answer.is_err_and(|error| error.may_have_run)).boxed();
                Err(NoAnswer { why: format!("node {node} does not lead {} any more", name(id)), late: Some(late) })
            }
        }
    }
}
