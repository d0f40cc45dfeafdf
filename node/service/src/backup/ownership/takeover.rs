//! The release of a restored cluster takes over the stores of its settings and of its history.
//!
//! The takeover link is what ends the old cluster's right to act, whether that cluster runs or not. Two questions before it protect a
//! running cluster from a mistake, such as a forgotten `--copy`: a challenge in the store, and a request to its address. Silence proves
//! nothing, so an operator must then name the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, bail};
use futures_util::future::{join, join_all, try_join};
use quorate_env::object_storage::error_text;
use quorate_env::other_cluster::ProbeResult;
use quorate_proto::stores::{History, KnownStore, RefusedRelease, StoreChange, store_key};
use quorate_proto::{Code, Refusal};
use quorate_statemachine::catalog::held::SourceRow;
use tokio::time::{sleep, timeout};

use super::chain::{Chain, Link, OwnerFile, Store, create_first, overwrite_first};
use super::family::learn;
use super::{StoreRole, Stores};
use crate::backup::{GroupProgress, Storage};

/// How long a takeover waits for the old cluster to answer. It is longer than the lease of a running cluster.
const CHALLENGE_TIME: Duration = Duration::from_secs(6);
/// Time limit for each of the four steps of a takeover. All of them end within the minute that a command waits.
const STEP_TIMEOUT: Duration = Duration::from_secs(13);
const COMPARE_TIMEOUT: Duration = Duration::from_secs(4);
const ACCEPT: &str = "quorate cluster release --accept-data-loss";

pub struct Takeover {
    pub source: Option<SourceRow>,
    pub consent: TakeoverConsent,
}

/// What the operator has stated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TakeoverConsent {
    #[default]
    None,
    /// The cluster with this id is stopped, although its address does not prove that.
    Replaces(String),
    /// Goes on although an old cluster is silent or has run after the restore. Also [waives](StoreTakeover::may_waive) stores.
    DataLoss,
}

/// A reason not to take over a store. Errors of the store itself have other types.
#[derive(Debug, thiserror::Error)]
enum Objection {
    #[error(
        "cluster {0} still writes there. If this cluster is meant to run beside it, restore again with --copy. If not, stop all of its \
         nodes, and restore again to get its latest writes"
    )]
    Runs(String),
    #[error(
        "{0}. This cluster lacks those writes, and quorate cluster undone does not list them. Stop all nodes of that cluster, and \
         restore again. To give up those writes: {ACCEPT}"
    )]
    HasRun(String),
    #[error(
        "cluster {cluster} may still run, since {address} gives no clear answer ({error}). Ending maintenance mode would stop it. For a rehearsal, \
         restore again with --copy. If it is lost or stopped, repeat the command with: --replaces {cluster}"
    )]
    Silent { cluster: String, address: String, error: String },
    #[error(
        "cluster {0} has a release that cannot say whether it still runs. Stop all of its nodes, and repeat the command with: --replaces {0}"
    )]
    TooOld(String),
    #[error(
        "it was emptied or exchanged, so calls of the old cluster could be executed a second time. Bring its objects back. To accept \
         that: {ACCEPT}"
    )]
    Emptied,
    #[error("cluster {0} has taken it over from this one")]
    Replaced(String),
    #[error("another restored cluster is taking it over, too; stop one of them, and try again")]
    Rival,
}

struct StoreTakeover<'a> {
    stores: &'a Stores,
    takeover: &'a Takeover,
    url: String,
    role: StoreRole,
    /// The opened store, or `None` if it is left out.
    store: Option<Store>,
    chain: Chain,
    has_answered: bool,
    is_waived: bool,
}

#[derive(Clone, Copy)]
enum Step {
    Read,
    Challenge,
    Check,
    Commit,
}

impl Stores {
    /// Changes no owner while an old cluster objects in any store. Returns what the history must have before the cluster acts.
    pub async fn take_over(&self, takeover: &Takeover) -> Result<Vec<StoreChange>, Refusal> {
        self.findings().releases += 1;
        let mut history = self.refresh();
        // A restore by an earlier release has left no history.
        if let Some(source) = &takeover.source {
            history.stores.entry(store_key(&source.url)).or_insert(KnownStore::Needed { mark: None });
        }
        let mut attempts = self.read_all(takeover, &mut history).await?;
        run_all(&mut attempts, Step::Challenge, &history).await?;
        // Only release 0.2.0 and earlier ones leave a store without an owner, and they answer no challenge.
        if attempts.iter().any(|attempt| attempt.is_open() && (attempt.chain.owner().is_some() || attempt.is_waived)) {
            sleep(CHALLENGE_TIME).await;
        }
        run_all(&mut attempts, Step::Check, &history).await?;
        run_all(&mut attempts, Step::Commit, &history).await?;
        let mut changes = vec![StoreChange::Replace { clusters: history.replaced.clone() }];
        changes.extend(attempts.iter().flat_map(|attempt| attempt.changes(&history)));
        Ok(changes)
    }

    /// After a refused takeover: what the history must have before the operator reads the refusal.
    pub fn refusal(&self) -> StoreChange {
        let findings = self.findings();
        let failed = findings.failed_in_release.iter().filter(|(_, release)| **release == findings.releases);
        let failed = failed.map(|(url, _)| url.clone()).collect();
        StoreChange::RefuseRelease(RefusedRelease { cluster: self.cluster.clone(), failed })
    }

    /// Reads all stores of the history, including those that a chain names, which it adds to the history.
    async fn read_all<'a>(
        &'a self,
        takeover: &'a Takeover,
        history: &mut History,
    ) -> Result<Vec<StoreTakeover<'a>>, Refusal> {
        let mut attempts: Vec<StoreTakeover> = Vec::new();
        loop {
            let mut roles = self.roles(history);
            roles.retain(|url, _| attempts.iter().all(|attempt| attempt.url != *url));
            if roles.is_empty() {
                return Ok(attempts);
            }
            let mut more: Vec<_> =
                roles.into_iter().map(|(url, role)| StoreTakeover::new(self, takeover, url, role)).collect();
            run_all(&mut more, Step::Read, history).await?;
            for attempt in more {
                learn(history, &attempt.chain);
                attempts.push(attempt);
            }
            history.replaced.remove(&self.cluster);
        }
    }

    /// Says so if the backup of the old cluster has more than the restore has seen. `None` also if its store does not answer.
    pub async fn later_backup(&self, source: &SourceRow) -> Option<String> {
        let progress = async {
            let store = (self.open_store)(source.url.clone()).await.ok()?;
            self.backup_of(&source.cluster, &store).progress_with_any_key().await.ok()
        };
        later_than(source, &timeout(COMPARE_TIMEOUT, progress).await.ok()??)
    }

    fn backup_of(&self, cluster: &str, store: &Store) -> Storage {
        Storage::new(Arc::clone(store), Arc::clone(&self.seal), cluster.to_owned())
    }
}

fn later_than(source: &SourceRow, progress: &[GroupProgress]) -> Option<String> {
    let later = progress.iter().filter(|now| source.stored.get(&now.group) < Some(&(now.index, now.through)));
    let until = later.map(|group| group.through).max()?;
    Some(format!("cluster {} has run after the restore, at least until {until}", source.cluster))
}

/// The refusal names the first failure, and each other store that `--accept-data-loss` would then waive.
async fn run_all(attempts: &mut [StoreTakeover<'_>], step: Step, history: &History) -> Result<(), Refusal> {
    let results = join_all(attempts.iter_mut().map(|attempt| attempt.run(step, history))).await;
    let mut failures = attempts.iter().zip(results).filter_map(|(attempt, result)| Some((attempt, result.err()?)));
    let Some((_, mut why)) = failures.next() else { return Ok(()) };
    for (_, other) in failures.filter(|(attempt, _)| attempt.needs_waiver()) {
        why.push_str(". It also cannot take over ");
        why.push_str(&other);
    }
    Err(Refusal::new(
        Code::Conflict,
        format!("The cluster stays in maintenance mode, because it cannot take over {why}."),
    ))
}

impl<'a> StoreTakeover<'a> {
    fn new(stores: &'a Stores, takeover: &'a Takeover, url: String, role: StoreRole) -> Self {
        let chain = stores.known_chain(&url, role);
        Self { stores, takeover, url, role, store: None, chain, has_answered: false, is_waived: false }
    }

    async fn run(&mut self, step: Step, history: &History) -> Result<(), String> {
        let replaced = history.replaced.iter().cloned().collect::<Vec<_>>();
        let work = Box::pin(async {
            match (step, self.store.clone()) {
                (Step::Read, _) => self.read(history).await,
                (Step::Challenge, Some(store)) if self.is_open() => self.challenge(store, replaced).await,
                (Step::Check, Some(store)) if self.is_open() => self.check(store, &replaced).await,
                (Step::Commit, Some(store)) => self.commit(store, replaced).await,
                (Step::Challenge | Step::Check | Step::Commit, _) => Ok(()),
            }
        });
        let silent = |_| Err(anyhow!("it does not answer"));
        let Err(error) = timeout(STEP_TIMEOUT, work).await.unwrap_or_else(silent) else { return Ok(()) };
        let is_in_settings = self.stores.setting_of(&self.url).is_some();
        if error.is::<Objection>() {
            return Err(format!("{}: {error}", self.name()));
        }
        if history.is_waived(&self.url) || (!is_in_settings && self.may_waive()) {
            tracing::warn!(url = self.url, error = error_text(error), "maintenance mode ends without a store");
            self.store = None;
            self.is_waived = true;
            return Ok(());
        }
        let advice = if is_in_settings {
            "Repair it, or correct the settings".to_owned()
        } else {
            format!(
                "Let this node read and write there. For staging, restore again with --copy. If that store is gone, the calls whose intent \
                 records it has can be executed a second time. To accept that: {ACCEPT}"
            )
        };
        Err(format!("{}: {}. {advice}", self.name(), error_text(error)))
    }

    fn name(&self) -> String {
        match (self.stores.setting_of(&self.url), self.source()) {
            (Some(setting), _) => format!("the store in {setting}"),
            (None, Some(_)) => format!("{}, which it was restored from", self.url),
            (None, None) => format!("{}, which a related cluster has used", self.url),
        }
    }

    fn cluster(&self) -> &str {
        &self.stores.cluster
    }

    fn source(&self) -> Option<&'a SourceRow> {
        self.takeover.source.as_ref().filter(|source| store_key(&source.url) == self.url)
    }

    fn accepts_data_loss(&self) -> bool {
        self.takeover.consent == TakeoverConsent::DataLoss
    }

    /// Whether it still needs the takeover link.
    fn is_open(&self) -> bool {
        self.store.is_some() && !self.chain.was_owned_by(self.cluster())
    }

    fn has_last_word(&self) -> bool {
        matches!(self.chain.links.last(), Some(Link::Challenge { cluster, .. }) if cluster == self.cluster())
    }

    /// The first owner, if this cluster replaces it.
    fn related_first(&self, replaced: &[String]) -> Option<&OwnerFile> {
        self.chain.first.as_ref().filter(|first| replaced.contains(&first.cluster))
    }

    /// Releases up to 0.3.0 read no links. A store without a mark can be theirs, since only 0.5.0 and later ones leave a mark.
    fn may_ignore_challenge(&self) -> bool {
        self.role != StoreRole::Files && self.chain.mark.is_none() && !self.is_waived
    }

    /// An operator who gives up the old cluster's writes has not given up a store that fails just now. So the store must have stopped
    /// the previous release, at any node. If the history knows of none, it is enough that the store has been gone since the start.
    fn may_waive(&self) -> bool {
        let mut findings = self.stores.findings();
        let release = findings.releases;
        let last_failure = findings.failed_in_release.insert(self.url.clone(), release);
        if let Some(refusal) = findings.history.last_refusal.as_ref().filter(|it| it.cluster == self.cluster()) {
            return self.accepts_data_loss() && refusal.failed.contains(&self.url);
        }
        let has_stopped_release = last_failure.is_some_and(|last| last + 1 >= release);
        let is_gone = !self.has_answered && !findings.of(&self.url).has_answered;
        self.accepts_data_loss() && (has_stopped_release || is_gone)
    }

    /// After a failure: whether the next release with [`TakeoverConsent::DataLoss`] would go on without this store.
    fn needs_waiver(&self) -> bool {
        let findings = self.stores.findings();
        self.is_waived || findings.failed_in_release.get(&self.url) == Some(&findings.releases)
    }

    fn waive_emptied(&mut self, is_allowed: bool) -> Result<(), Objection> {
        self.is_waived = true;
        if is_allowed { Ok(()) } else { Err(Objection::Emptied) }
    }

    async fn read(&mut self, history: &History) -> anyhow::Result<()> {
        let store = self.stores.open(&self.url).await?;
        self.chain.update(&*store).await?;
        self.store = Some(store);
        if let Some(successor) = self.chain.successors_of(self.cluster()).next() {
            bail!(Objection::Replaced(successor.clone()));
        }
        if history.is_emptied(&self.url, self.chain.mark.as_ref()) {
            self.waive_emptied(self.may_waive())?;
        }
        self.has_answered = true;
        if self.accepts_data_loss() || !self.is_open() {
            return Ok(());
        }
        let known = history.replaced.iter().cloned().collect::<Vec<_>>();
        let relatives = self.chain.relatives(&known);
        let unseen = relatives.iter().find(|id| !known.contains(id) && self.chain.has_acted(id));
        if let Some(old) = self.chain.answer_to(self.cluster()).or(unseen) {
            bail!(Objection::HasRun(format!("cluster {old} has run after the restore, and may still run")));
        }
        Ok(())
    }

    async fn challenge(&mut self, store: Store, replaced: Vec<String>) -> anyhow::Result<()> {
        if !self.has_last_word() {
            self.chain.append(&*store, &Link::Challenge { cluster: self.cluster().to_owned(), replaced }).await?;
        }
        Ok(())
    }

    async fn check(&mut self, store: Store, replaced: &[String]) -> anyhow::Result<()> {
        self.chain.update(&*store).await?;
        if !self.has_last_word() {
            bail!(self.objection());
        }
        if let Some(first) = self.related_first(replaced).filter(|_| self.may_ignore_challenge())
            && !self.accepts_data_loss()
            && self.takeover.consent != TakeoverConsent::Replaces(first.cluster.clone())
        {
            bail!(Objection::TooOld(first.cluster.clone()));
        }
        let (silence, is_gone) = try_join(self.ask_old_nodes(&store, replaced), self.compare_source(&store)).await?;
        if is_gone {
            self.waive_emptied(self.accepts_data_loss())?;
        }
        silence.map_or(Ok(()), |silence| Err(silence.into()))
    }

    /// Returns whether the backup that the restore has read is gone. That shows an emptied store of a release without marks.
    async fn compare_source(&self, store: &Store) -> anyhow::Result<bool> {
        let Some(source) = self.takeover.source.as_ref().filter(|_| self.role != StoreRole::Files) else {
            return Ok(false);
        };
        let mut progress = self.stores.backup_of(&source.cluster, store).progress_with_any_key().await?;
        let is_source = self.source().is_some();
        // The old cluster can have moved to this store. Or the source is its replica, and lacks only idle time.
        progress.retain(|now| is_source || source.stored.get(&now.group).is_none_or(|(index, _)| *index < now.index));
        if let Some(later) = later_than(source, &progress).filter(|_| !self.accepts_data_loss()) {
            bail!(Objection::HasRun(later));
        }
        Ok(is_source && self.chain.first.is_none() && progress.is_empty() && !source.stored.is_empty())
    }

    /// Fails if a cluster without a successor answers at its address. Returns the objection if the address is silent.
    async fn ask_old_nodes(&self, store: &Store, replaced: &[String]) -> anyhow::Result<Option<Objection>> {
        let mut addresses = BTreeSet::new();
        for cluster in replaced.iter().filter(|_| self.role != StoreRole::Files) {
            if self.chain.successors_of(cluster).next().is_none() {
                let of_nodes = self.stores.backup_of(cluster, store).addresses().await?;
                addresses.extend(of_nodes.into_iter().map(|address| (cluster.clone(), address)));
            }
        }
        let asked: Vec<_> = addresses.iter().map(|(_, address)| (self.stores.ask_cluster)(address.clone())).collect();
        let mut silence = None;
        let mut is_named = self.accepts_data_loss();
        for ((cluster, address), presence) in addresses.into_iter().zip(join_all(asked).await) {
            is_named |= self.takeover.consent == TakeoverConsent::Replaces(cluster.clone());
            match presence {
                ProbeResult::Cluster(id) if id == cluster => bail!(Objection::Runs(cluster)),
                ProbeResult::Cluster(_) | ProbeResult::Nobody => {}
                ProbeResult::Unknown(error) => silence = Some(Objection::Silent { cluster, address, error }),
            }
        }
        Ok(silence.filter(|_| !is_named))
    }

    /// Returns the objection to the takeover after another cluster has created a link.
    fn objection(&self) -> Objection {
        match self.chain.links.last() {
            Some(Link::Answer { cluster } | Link::Acted { cluster }) => Objection::Runs(cluster.clone()),
            Some(_) | None => Objection::Rival,
        }
    }

    async fn commit(&mut self, store: Store, replaced: Vec<String>) -> anyhow::Result<()> {
        let cluster = self.cluster().to_owned();
        if self.is_open() {
            let takeover = Link::Takeover { cluster: cluster.clone(), replaced: replaced.clone(), can_be_undone: true };
            self.chain.append(&*store, &takeover).await?;
            if !self.chain.was_owned_by(&cluster) {
                bail!(self.objection());
            }
            tracing::warn!(store = self.url, ?replaced, "took over a store");
        }
        let is_new = self.chain.first.is_none();
        let replaces_first = self.related_first(&replaced).is_some();
        let own = OwnerFile { cluster, replaced };
        let first = async {
            if replaces_first {
                overwrite_first(&*store, &own).await;
            }
            if is_new { create_first(&*store, &own).await } else { Ok(()) }
        };
        if self.role == StoreRole::Files {
            return first.await;
        }
        let (first, mark) = join(first, self.chain.ensure_mark(&*store)).await;
        first.and(mark.map(drop))
    }

    /// Returns the changes to the history of stores. After its waiver, an emptied `backup.url` counts again with a new mark.
    fn changes(&self, history: &History) -> Vec<StoreChange> {
        let url = || self.url.clone();
        let is_used =
            self.store.is_some() && !history.is_waived(&self.url) && (self.role == StoreRole::Own || !self.is_waived);
        let mark = self.chain.mark.clone().filter(|_| is_used);
        let waiver = self.is_waived.then(|| StoreChange::Waive { url: url() });
        waiver.into_iter().chain(mark.map(|mark| StoreChange::Use { url: url(), mark })).collect()
    }
}
