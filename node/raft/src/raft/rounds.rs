//! A busy leader passes its proposals to openraft together, in rounds.
//!
//! Much of the cost of a write is for its batch: messages, flushes, and tasks that wake up. Without rounds, each further shard
//! makes the batches smaller. A round starts when the one before is applied, so its size follows the load. On a busy node, it
//! also waits for the [`CommitDelay`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{WriteOption, WriteResult};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::commit_delay::{CommitDelay, Proposer};
use super::type_config::{EncodedEntry, Raft, TypeConfig};

/// The number of proposals in progress from which a node is busy. Below it, a new proposal does not wait.
const BUSY_PROPOSALS_MIN: usize = 4;
/// The next round starts after this time, even if the disks or the network are slower.
const ROUND_MAX: Duration = Duration::from_millis(20);

pub(super) type ProposalResult = Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>;
type Proposal = (EncodedEntry, oneshot::Sender<ProposalResult>);

pub(super) struct ProposalBatcher {
    raft: Raft,
    commit_delay: Arc<CommitDelay>,
    /// The proposals of the next round. `None` while no task runs the rounds.
    next: Mutex<Option<Vec<Proposal>>>,
}

impl ProposalBatcher {
    pub(super) fn new(raft: Raft, commit_delay: Arc<CommitDelay>) -> Arc<Self> {
        Arc::new(Self { raft, commit_delay, next: Mutex::default() })
    }

    /// Commits and applies an entry.
    pub(super) async fn write(self: Arc<Self>, entry: EncodedEntry) -> ProposalResult {
        let in_progress = self.commit_delay.count_proposal(Proposer::of(&entry.entry.command));
        if in_progress.others >= BUSY_PROPOSALS_MIN || self.commit_delay.interval_ms().is_some() {
            return self.add(entry).await.unwrap_or(Err(Fatal::Stopped));
        }
        match Box::pin(self.raft.client_write(entry)).await {
            Ok(written) => Ok(Ok(written.into())),
            Err(RaftError::APIError(e)) => Ok(Err(e)),
            Err(RaftError::Fatal(e)) => Err(e),
        }
    }

    fn add(self: &Arc<Self>, entry: EncodedEntry) -> oneshot::Receiver<ProposalResult> {
        let (answer, answered) = oneshot::channel();
        let mut next = self.lock();
        if next.is_none() {
            tokio::spawn(Arc::clone(self).run());
        }
        next.get_or_insert_default().push((entry, answer));
        answered
    }

    async fn run(self: Arc<Self>) {
        loop {
            self.commit_delay.wait().await;
            let Some(round) = self.take_round() else { return };
            let start = Instant::now();
            drop(timeout(ROUND_MAX, tokio::spawn(write_all(self.raft.clone(), round))).await);
            self.commit_delay.record_round(start.elapsed());
        }
    }

    fn take_round(&self) -> Option<Vec<Proposal>> {
        let mut next = self.lock();
        let round = next.take().filter(|round| !round.is_empty())?;
        *next = Some(Vec::new());
        Some(round)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Proposal>>> {
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Proposes all entries of a round, and answers their callers. If Raft stops, the remaining answers are dropped.
async fn write_all(raft: Raft, round: Vec<Proposal>) {
    let (entries, answers): (Vec<_>, Vec<_>) = round.into_iter().unzip();
    let Ok(mut results) = raft.client_write_many(entries, WriteOption::default()).await else { return };
    for answer in answers {
        let Some(written) = results.next().await else { return };
        drop(answer.send(written));
    }
}
