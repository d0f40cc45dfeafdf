//! The tools of §4, independent of HTTP and MCP: takes a caller, a tool's name and its arguments, and returns the
//! envelope.
//!
//! A call about one run is forwarded to the node that leads the run's shard ([`calls`]). A list asks the leaders of all
//! shards, and sends one query to each node ([`lists`]). The state machine decides whether a call is allowed.

pub(crate) mod access;
pub(crate) mod agent_keys;
pub(crate) mod audit;
mod bindings;
pub(crate) mod calls;
pub mod envelope;
pub(crate) mod files;
pub(crate) mod lists;
mod owners;
mod pauses;
mod pending;
pub(crate) mod people;
pub(crate) mod runs;
mod settings;
mod sha256;
pub(crate) mod signing;
#[cfg(test)]
pub(crate) mod tests;
mod tool;
mod tools;
pub(crate) mod updates;
mod usage_limits;
pub mod webhooks;
pub(crate) mod work;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_env::clock::Clock;
use quorate_env::fair_semaphore::FairSemaphore;
use quorate_env::limit_metrics::LimitGauge;
use quorate_env::live::Live;
use quorate_proto::{Caller, GroupId, Refusal, UsageLimit};
use quorate_raft::groups::{GroupState, Groups, REMOVED, Unavailable};
use quorate_statemachine::rights;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::store::Fatal;
use tokio::sync::{Semaphore, SemaphorePermit};

pub use agent_keys::{KEY_TRUSTED_FOR, KeyError};
pub use audit::audit_log::{AuditRange, ShowCatalogEntry};
pub use audit::audit_page::{AuditPage, AuditSearch, AuditSubject};
pub use calls::arguments::DEPTH_MAX;
pub use calls::evaluate::Evaluate;
pub use files::file::{FileBody, FileError};
pub use files::input_files::StartFields;
pub use people::item_page::FileInfos;
pub use people::names::Names;
pub use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
pub use quorate_env::object_storage::{StoredPart, UploadStore};
pub use runs::by_key::EventByKey;
pub use runs::counting;
pub use runs::search::FoundRuns;
pub use settings::{CheckSettings, Settings};
pub use signing::session::Session;
pub use tools::{
    ACTIONS_PROFILE, CLAIMS_PROFILE, COPY_PROFILE, EVALUATOR_TIMEOUT_MAX_S, TAKE_PROFILE, TOOLS_PROFILE, Tool, ToolId,
    extension_tools, tools,
};
pub use updates::subscriptions::Subscription;
pub use updates::wait::is_empty_answer;
pub use updates::{resources, subscriptions};
pub use usage_limits::{AllUsageLimits, UsageLimits};

use calls::arguments::Arguments;
use calls::call::ApiCall;
use envelope::{Envelope, invalid, retry, storage_error};
use updates::subscriptions::Subscriptions;

use crate::intents::IntentWriter;
use crate::organization::Organization;
use crate::standing::ServiceState;

/// Whether a user group may have members. Arguments: organization and group.
pub type HasMembers = Box<dyn Fn(&str, &str) -> bool + Send + Sync>;

/// A callback for calls that are refused because of a usage limit.
pub type LimitReached = Box<dyn Fn(UsageLimit) + Send + Sync>;

/// The tools of a server.
pub struct Api {
    groups: Arc<dyn Groups>,
    settings: Settings,
    clock: Arc<Clock>,
    key_ring: signing::keys::KeyRing,
    key_cache: agent_keys::KeyCache,
    owner_cache: owners::OwnerCache,
    definitions: Arc<Definitions>,
    attempts: calls::write::AttemptHints,
    homes: calls::route::KnownHomes,
    has_members: HasMembers,
    organizations: Live<BTreeMap<String, Organization>>,
    subscriptions: Arc<Subscriptions>,
    offers: work::offers::Offers,
    work_batches: work::batches::WorkBatches,
    recent_agents: work::recent_agents::RecentAgents,
    backlogs: work::backlogs::Backlogs,
    claims: tool::RunningClaims,
    log_limits: webhooks::LogLimits,
    /// The evaluator of checks. With `None`, the profile `check-1` is not supported.
    evaluator: Option<Arc<dyn Evaluate>>,
    /// The store of uploaded files. With `None`, the shards store the bytes.
    upload_store: Option<Arc<dyn UploadStore>>,
    /// Announces calls in the backup stores. `None` if the cluster has no backup.
    intent_writer: Option<IntentWriter>,
    evaluations: calls::evaluate::RunningEvaluations,
    /// Set once the catalog says that the cluster is neither held nor a copy. That never changes while the node runs.
    is_in_service: AtomicBool,
    usage_counts: usage_limits::UsageCounts,
    limit_reached: LimitReached,
    /// Limits reads that take much time or memory.
    heavy_reads: Arc<Semaphore>,
    /// A node checks one version or bindings file at a time.
    pub(crate) proofs: Arc<Semaphore>,
    /// Each is held until the client has received the file.
    downloads: FairSemaphore,
}

const HEAVY_READS_MAX: usize = 2;
/// Maximum number of concurrent downloads. Each takes the memory of one [`FilePart`](quorate_proto::FilePart).
const DOWNLOADS_MAX: u32 = 64;
const PERMIT_WAIT: Duration = Duration::from_secs(10);

impl Api {
    pub fn new(groups: Arc<dyn Groups>, settings: Settings, clock: Arc<Clock>) -> Self {
        Self {
            attempts: calls::write::AttemptHints::default(),
            homes: calls::route::KnownHomes::default(),
            groups,
            settings,
            clock,
            key_ring: signing::keys::KeyRing::default(),
            key_cache: agent_keys::KeyCache::default(),
            owner_cache: owners::OwnerCache::default(),
            definitions: Arc::default(),
            has_members: Box::new(|_, _| true),
            organizations: Live::fixed(BTreeMap::new()),
            subscriptions: Arc::default(),
            offers: work::offers::Offers::default(),
            work_batches: work::batches::WorkBatches::default(),
            recent_agents: work::recent_agents::RecentAgents::default(),
            backlogs: work::backlogs::Backlogs::default(),
            claims: tool::RunningClaims::default(),
            log_limits: webhooks::LogLimits::default(),
            evaluator: None,
            upload_store: None,
            intent_writer: None,
            is_in_service: AtomicBool::new(false),
            evaluations: calls::evaluate::RunningEvaluations::default(),
            proofs: Arc::new(Semaphore::new(1)),
            heavy_reads: Arc::new(Semaphore::new(HEAVY_READS_MAX)),
            usage_counts: usage_limits::UsageCounts::default(),
            limit_reached: Box::new(|_| {}),
            downloads: FairSemaphore::new(DOWNLOADS_MAX),
        }
    }

    /// Sets the function that says which user groups may have members (ESC-WHERE). Without it, all may.
    #[must_use]
    pub fn with_members(self, has_members: HasMembers) -> Self {
        Self { has_members, ..self }
    }

    /// Sets the settings of organizations, for their secrets.
    #[must_use]
    pub fn with_organizations(self, organizations: Live<BTreeMap<String, Organization>>) -> Self {
        Self { organizations, ..self }
    }

    /// Sets the function that counts refused calls.
    #[must_use]
    pub fn with_limit_reached(self, limit_reached: LimitReached) -> Self {
        Self { limit_reached, ..self }
    }

    #[must_use]
    pub fn with_evaluator(self, evaluator: Option<Arc<dyn Evaluate>>) -> Self {
        Self { evaluator, ..self }
    }

    /// Sets where uploaded bytes are stored.
    #[must_use]
    pub fn with_upload_store(self, upload_store: Option<Arc<dyn UploadStore>>) -> Self {
        Self { upload_store, ..self }
    }

    /// Sets where intent records are written.
    #[must_use]
    pub fn with_intent_writer(self, intent_writer: Option<IntentWriter>) -> Self {
        Self { intent_writer, ..self }
    }

    /// Returns a reader of the metrics for permits in use.
    pub fn permits(&self) -> impl Fn() -> Vec<LimitGauge> + Send + Sync + use<> {
        let (reads, downloads) = (Arc::clone(&self.heavy_reads), self.downloads.usage("downloads"));
        move || {
            let used = HEAVY_READS_MAX.saturating_sub(reads.available_permits()) as u64;
            vec![LimitGauge { limit: "large_reads", used, max: HEAVY_READS_MAX as u64 }, downloads()]
        }
    }

    pub fn groups(&self) -> &Arc<dyn Groups> {
        &self.groups
    }

    pub(crate) fn operator_group(&self) -> &str {
        &self.settings.operators
    }

    pub fn clock(&self) -> &Arc<Clock> {
        &self.clock
    }

    /// Calls a tool. `arguments` is the JSON text as it was sent. Returns `None` if there is no such tool.
    pub async fn call(&self, caller: &Caller, tool: &str, arguments: impl AsRef<[u8]>) -> Option<Envelope> {
        let tool = tools().iter().chain(extension_tools()).find(|known| known.name == tool)?;
        if caller.is_machine() {
            return Some(envelope::refused(&rights::Denied::Machine.into()));
        }
        // Here and not only in the shard, because an upload stores its bytes first.
        if tool.writes
            && let Err(denied) = rights::change(caller)
        {
            return Some(envelope::refused(&denied.into()));
        }
        let parsed = Arguments::parse(tool, &self.settings, arguments.as_ref());
        // Free the text early: it can be as large as an upload.
        drop(arguments);
        Some(match parsed {
            Ok(arguments) => {
                let public_url = self.settings.public_url.clone();
                let decided = (tool.id == ToolId::Decide).then(|| arguments.str("runId")?.parse().ok()).flatten();
                let call = ApiCall { caller: caller.clone(), tool: tool.id, arguments, public_url, shard: None };
                let answer =
                    self.unless_removed(self.route(call)).await.unwrap_or_else(|refusal| envelope::refused(&refusal));
                if let Some(run) = decided.filter(|_| answer.code() == "forbidden") {
                    Box::pin(self.note_refused_decision(caller, run)).await;
                }
                if tool.id == ToolId::Take { tool::without_no_work(answer) } else { answer }
            }
            Err(refusal) => envelope::refused(&refusal),
        })
    }

    pub(crate) fn standing(&self) -> Result<ServiceState, Refusal> {
        if self.is_in_service.load(Ordering::Relaxed) {
            return Ok(ServiceState::default().with(self.groups.authority()));
        }
        let standing = ServiceState::of_catalog(&*self.groups).map_err(|why| retry(&why))?;
        self.is_in_service.store(standing.uses_stores(), Ordering::Relaxed);
        Ok(standing.with(self.groups.authority()))
    }

    /// Tells the stores that this cluster is about to have an outside effect: a call or a receipt.
    fn note_effect(&self) {
        if let Some(intent_writer) = &self.intent_writer
            && self.standing().is_ok_and(|standing| standing.uses_stores())
        {
            intent_writer.stores.note_effect();
        }
    }

    /// Whether the cluster was restored with `--copy`.
    pub fn is_copy(&self) -> bool {
        self.standing().is_ok_and(|standing| standing.copy.is_some())
    }

    /// Does the work of a client's request, unless this node was removed from the cluster or is removed meanwhile.
    async fn unless_removed<T>(&self, work: impl Future<Output = T>) -> Result<T, Refusal> {
        tokio::select! {
            biased;
            () = self.groups.removed() => Err(retry(REMOVED)),
            done = work => Ok(done),
        }
    }

    /// Maximum length of the arguments of a call as compact JSON.
    pub fn argument_bytes_max(&self) -> u64 {
        calls::arguments::bytes_max(&self.settings)
    }

    /// The answer to a call that exceeds the size limit of a request.
    pub fn too_large(&self, tool: &Tool) -> Envelope {
        let issue = if tool.id == ToolId::Upload {
            tool::too_large_issue(self.settings.upload_bytes_max)
        } else {
            format!("arguments: over {} bytes", calls::arguments::bytes_max(&self.settings))
        };
        envelope::refused(&invalid(vec![issue]))
    }

    async fn read<T>(&self, group: GroupId, read: impl FnOnce(&GroupState) -> Result<T, Fatal>) -> Result<T, Refusal> {
        read(&self.groups.state(group).await?).map_err(|e| storage_error(&e))
    }
}

/// Waits for a permit. Hold it until the result of the read is dropped.
async fn acquire_permit(semaphore: &Semaphore) -> Result<SemaphorePermit<'_>, Refusal> {
    match tokio::time::timeout(PERMIT_WAIT, semaphore.acquire()).await {
        Ok(Ok(permit)) => Ok(permit),
        Ok(Err(_)) | Err(_) => Err(retry("this node is busy with large reads")),
    }
}

pub fn random_bytes<const N: usize>() -> Result<[u8; N], Unavailable> {
    let mut bytes = [0; N];
    quorate_env::random::fill(&mut bytes).map_err(|e| Unavailable(format!("no random bytes: {e}")))?;
    Ok(bytes)
}
