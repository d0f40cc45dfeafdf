//! Runs the futures of Raft and of the connections to peers on one task of their node: the *driver*.
//!
//! A write passes many of these futures, and each does little. As tasks of tokio, they would often wake another thread for the next step.
//! The driver has its own queue of ready futures, so it takes all these steps in a row. For example, it reads an append from a socket,
//! passes it to openraft, and writes it to the log, before it gives up its thread.
//!
//! A future that blocks the thread stalls all others of its driver. Long work belongs on tokio's pool.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use futures_util::future::{AbortHandle, BoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::{Notify, mpsc, oneshot};

use crate::task::unconstrained;

/// After this many passes over its ready futures, the driver lets other tasks run.
const PASSES_MAX: usize = 16;

tokio::task_local! {
    static CURRENT: Spawner;
}

type Job = BoxFuture<'static, ()>;

/// Starts futures on a driver. Outside of a node there is none, and each future gets a task of tokio.
#[derive(Clone, Debug, Default)]
pub struct Spawner(Option<mpsc::UnboundedSender<Job>>);

impl Spawner {
    /// The driver ends when its futures have ended, and its spawners are dropped.
    pub fn with_new_driver() -> Self {
        let (sender, inbox) = mpsc::unbounded_channel();
        // The futures would share one coop budget, and the first could use it up in each pass.
        tokio::spawn(unconstrained(Driver { inbox, jobs: FuturesUnordered::new() }.run()));
        Self(Some(sender))
    }

    /// The spawner that has started the running future, or whose [`Self::scope`] it is in.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Makes this the current spawner of a future that runs elsewhere.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), future)
    }

    /// The future goes on if the handle is dropped.
    pub fn spawn<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        let (sender, result) = oneshot::channel();
        self.start(send_result(future, sender));
        JoinHandle { result, abort_on_drop: None }
    }

    #[must_use]
    pub fn spawn_until_dropped<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let (sender, result) = oneshot::channel();
        let (job, abort) = abortable(send_result(future, sender));
        self.start(job.map(drop));
        JoinHandle { result, abort_on_drop: Some(abort) }
    }

    fn start(&self, job: impl Future<Output = ()> + Send + 'static) {
        match &self.0 {
            // Fails if the runtime is shutting down.
            Some(driver) => drop(driver.send(Box::pin(self.scope(job)))),
            None => drop(tokio::spawn(job)),
        }
    }
}

/// As with a task, a panic ends only this future, but it fails a simulation.
fn send_result<T>(
    future: impl Future<Output = T>,
    sender: oneshot::Sender<Result<T, JoinError>>,
) -> impl Future<Output = ()> {
    AssertUnwindSafe(future).catch_unwind().map(|result| match result {
        Err(panic) if cfg!(madsim) => resume_unwind(panic),
        result => drop(sender.send(result.map_err(|_| JoinError::Panicked))),
    })
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    #[error("the task panicked")]
    Panicked,
    #[error("the task was cancelled")]
    Cancelled,
}

pub struct JoinHandle<T> {
    result: oneshot::Receiver<Result<T, JoinError>>,
    abort_on_drop: Option<AbortHandle>,
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.result.poll_unpin(context).map(|result| result.unwrap_or(Err(JoinError::Cancelled)))
    }
}

impl<T> Drop for JoinHandle<T> {
    fn drop(&mut self) {
        if let Some(abort) = &self.abort_on_drop {
            abort.abort();
        }
    }
}

struct Driver {
    inbox: mpsc::UnboundedReceiver<Job>,
    jobs: FuturesUnordered<Job>,
}

/// Wakes the driver's task only while it waits. Tokio would queue a running task again, and wake another thread for it.
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl Driver {
    async fn run(mut self) {
        let wakeup = Arc::new(Wakeup(Notify::new()));
        let waker = Waker::from(Arc::clone(&wakeup));
        loop {
            for _ in 0..PASSES_MAX {
                if self.pass(&waker).is_ready() {
                    return;
                }
                wakeup.0.notified().await;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Polls the new and the ready futures. Each of them has a spawner, so the inbox closes only after the last one.
    fn pass(&mut self, waker: &Waker) -> Poll<()> {
        let mut context = Context::from_waker(waker);
        while let Poll::Ready(job) = self.inbox.poll_recv(&mut context) {
            let Some(job) = job else { return Poll::Ready(()) };
            self.jobs.push(job);
        }
        while self.jobs.poll_next_unpin(&mut context) == Poll::Ready(Some(())) {}
        Poll::Pending
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::future::{pending, poll_fn};

    use tokio::runtime::{Builder, Handle};
    use tokio::task::{id, yield_now};

    use super::*;

    #[tokio::test]
    async fn each_driver_runs_its_futures_and_theirs_on_one_task() {
        let ids = || async { (id(), Spawner::current().spawn(async { id() }).await.unwrap()) };
        let (one, other) = (Spawner::with_new_driver(), Spawner::with_new_driver());
        let (parent, child) = one.spawn(ids()).await.unwrap();
        assert_eq!(parent, child);
        assert_eq!(tokio::spawn(one.scope(ids())).await.unwrap().1, parent);
        assert_ne!(other.spawn(ids()).await.unwrap().1, parent);
        let (parent, child) = Spawner::current().spawn(ids()).await.unwrap();
        assert_ne!(parent, child, "there is no driver");
    }

    #[test]
    fn a_hand_over_between_futures_does_not_wake_the_task() {
        let (sender, inbox) = mpsc::unbounded_channel();
        let spawner = Spawner(Some(sender));
        let (hand_over, handed_over) = oneshot::channel();
        let mut receiver = spawner.spawn(handed_over);
        spawner.spawn(async { hand_over.send(7) });

        let task = Arc::new(Wakeup(Notify::new()));
        let waker = Waker::from(Arc::clone(&task));
        let mut driver = Box::pin(Driver { inbox, jobs: FuturesUnordered::new() }.run());
        assert!(driver.poll_unpin(&mut Context::from_waker(&waker)).is_pending());
        assert_eq!((&mut receiver).now_or_never(), Some(Ok(Ok(7))));
        assert_eq!(task.0.notified().now_or_never(), None);
        spawner.spawn(async {});
        assert_eq!(task.0.notified().now_or_never(), Some(()), "work from outside wakes it");
    }

    #[tokio::test]
    async fn a_panic_ends_only_its_future() {
        let spawner = Spawner::with_new_driver();
        let (wake, woken) = oneshot::channel();
        let other = spawner.spawn(woken);
        let panicked: JoinHandle<()> = spawner.spawn(async { panic!("this panic is part of the test") });
        assert_eq!(panicked.await, Err(JoinError::Panicked));
        wake.send(7).unwrap();
        assert_eq!(other.await, Ok(Ok(7)));
    }

    #[tokio::test]
    async fn a_future_that_is_always_ready_stops_neither_futures_nor_tasks() {
        let spawner = Spawner::with_new_driver();
        let _busy = spawner.spawn_until_dropped(poll_fn(|context| {
            context.waker().wake_by_ref();
            Poll::<()>::Pending
        }));
        assert_eq!(spawner.spawn(async { tokio::spawn(async { 7 }).await.unwrap() }).await, Ok(7));
    }

    #[tokio::test]
    async fn the_driver_ends_after_its_spawners_and_futures() {
        let spawner = Spawner::with_new_driver();
        let (wake, woken) = oneshot::channel::<()>();
        let (done, is_done) = oneshot::channel();
        let endless = spawner.spawn_until_dropped(pending::<()>());
        drop(spawner.spawn(woken.map(|_| done.send(7))));
        drop((spawner, endless));
        yield_now().await;
        wake.send(()).unwrap();
        assert_eq!(is_done.await, Ok(7));
        for _ in 0..10 {
            yield_now().await;
        }
        assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
    }

    #[test]
    fn a_killed_driver_drops_its_futures() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let spawner = runtime.block_on(async { Spawner::with_new_driver() });
        let waiting = spawner.spawn(pending::<()>());
        runtime.block_on(spawner.spawn(async {})).unwrap();
        let queued = spawner.spawn(async {});
        drop(runtime);
        for handle in [waiting, queued, spawner.spawn(async {})] {
            assert_eq!(handle.now_or_never(), Some(Err(JoinError::Cancelled)));
        }
    }
}
