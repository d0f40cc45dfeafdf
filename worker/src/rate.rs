//! `--rate`: at most N tries start in any span of time.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};

/// A service sees a try later than it starts. So the span counts from the end of the try, or from this long after its start.
const START_UP: Duration = Duration::from_secs(1);

pub struct StartRateLimiter(Option<(Arc<Semaphore>, Duration)>);

/// The right to start one try. If it is dropped unspent, it is free again at once.
pub struct StartPermit(Option<(OwnedSemaphorePermit, Duration)>);

impl StartRateLimiter {
    pub fn new(limit: Option<(u32, Duration)>) -> Self {
        Self(limit.map(|(count, span)| (Arc::new(Semaphore::new(count as usize)), span)))
    }

    pub fn try_turn(&self) -> Option<StartPermit> {
        let Some((permits, span)) = &self.0 else { return Some(StartPermit(None)) };
        Some(StartPermit(Some((permits.clone().try_acquire_owned().ok()?, *span))))
    }

    pub async fn turn(&self) -> StartPermit {
        let Some((permits, span)) = &self.0 else { return StartPermit(None) };
        StartPermit(permits.clone().acquire_owned().await.ok().map(|permit| (permit, *span)))
    }
}

impl StartPermit {
    pub async fn spend<T>(self, work: impl Future<Output = T>) -> T {
        let (_running, ended) = oneshot::channel::<()>();
        if let Some((permit, span)) = self.0 {
            tokio::spawn(async move {
                drop(timeout(START_UP, ended).await);
                sleep(span).await;
                drop(permit);
            });
        }
        work.await
    }
}
