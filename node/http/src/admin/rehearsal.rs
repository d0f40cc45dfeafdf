//! Rehearsals: a process is played in memory. They read and change nothing, so they need no operator.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use quorate_model::rehearsal::{Rehearsal, RehearsalRequest};
use quorate_model::routes::Rehearse;
use quorate_proto::{Caller, Code, Refusal};
use quorate_service::operations::{OperationError, Operations};
use quorate_service::rehearsal::published_rules;
use quorate_service::rehearsal::{IsLate, TIME_LIMIT, rehearse};
use quorate_workflow::read_process;
use tokio::sync::Semaphore;

use super::router::AdminRouter;

const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);
/// The threads of this process that rehearse at once.
static THREADS: Semaphore = Semaphore::const_new(2);
/// A semaphore for each organization, so that its rehearsals use one thread at most.
static ORGANIZATIONS: Mutex<BTreeMap<String, Weak<Semaphore>>> = Mutex::new(BTreeMap::new());

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.route(async |ops, caller: Arc<Caller>, Rehearse { body }| play(&ops, &caller, body).await);
}

async fn play(
    operations: &Operations,
    caller: &Caller,
    request: RehearsalRequest,
) -> Result<Rehearsal, OperationError> {
    if caller.is_machine() {
        return Err(OperationError::new(Code::Forbidden, "A token that publishes or monitors cannot rehearse."));
    }
    let now = operations.api.clock().now();
    let (groups, org) = (Arc::clone(operations.api.groups()), caller.org.clone());
    let played = queue_rehearsal(&caller.org, move |is_late| -> Result<Rehearsal, OperationError> {
        let (document, _) = read_process(None, request.source.as_bytes()).map_err(|issues| {
            OperationError::invalid(
                "The process is invalid. Fix all issues.",
                issues.iter().map(ToString::to_string).collect(),
            )
        })?;
        let rules = published_rules(&*groups, &org, &document.process.name)?;
        Ok(rehearse(&document, &rules, &request.moves, now, is_late)?.report)
    });
    played.await?
}

/// Runs a rehearsal on a thread that serves no requests, once the earlier ones of the organization are done.
pub async fn queue_rehearsal<T: Send + 'static>(
    org: &str,
    work: impl FnOnce(IsLate<'_>) -> T + Send + 'static,
) -> Result<T, Refusal> {
    let own = semaphore_of(org);
    let permits = async { Some((own.acquire_owned().await.ok()?, THREADS.acquire().await.ok()?)) };
    let permits = tokio::time::timeout(QUEUE_TIMEOUT, permits).await.ok().flatten();
    let permits = permits.ok_or_else(|| Refusal::new(Code::Retry, "Too many rehearsals are running. Try again."))?;
    let task = tokio::task::spawn_blocking(move || {
        // The thread goes on if the client disconnects, so it keeps the permits.
        let (_permits, start) = (permits, Instant::now());
        work(&|| start.elapsed() > TIME_LIMIT)
    });
    task.await.map_err(|error| {
        tracing::error!(%error, "a rehearsal did not finish");
        Refusal::new(Code::Retry, "The rehearsal did not finish. See the log of this node.")
    })
}

fn semaphore_of(org: &str) -> Arc<Semaphore> {
    let mut all = ORGANIZATIONS.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|_, semaphore| semaphore.strong_count() > 0);
    let own = all.get(org).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Semaphore::new(1)));
    all.insert(org.to_owned(), Arc::downgrade(&own));
    own
}
