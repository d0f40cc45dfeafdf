//! Concurrent reads share one read index (Raft §6.4): the leader confirms its leadership once for all of them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;

/// How long a read waits for the request of another. On a slow network, two requests in a row take longer than a list may.
const WAIT_MAX: Duration = Duration::from_millis(50);

pub(super) struct SharedReadIndex<T> {
    /// Number of requests that were started.
    started: AtomicU64,
    /// Number and result of the last successful request. Locked while a request runs.
    last: Mutex<(u64, Option<T>)>,
}

impl<T> Default for SharedReadIndex<T> {
    fn default() -> Self {
        Self { started: AtomicU64::new(0), last: Mutex::new((0, None)) }
    }
}

impl<T: Clone> SharedReadIndex<T> {
    /// The result of a request that started after this call: of another caller, or of `request`.
    pub(super) async fn get<E, F>(&self, request: impl FnOnce() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let before = self.started.load(Ordering::SeqCst);
        let Ok(mut last) = tokio::time::timeout(WAIT_MAX, self.last.lock()).await else { return request().await };
        if let (number, Some(result)) = &*last
            && *number > before
        {
            return Ok(result.clone());
        }
        let number = self.started.fetch_add(1, Ordering::SeqCst) + 1;
        let result = request().await?;
        *last = (number, Some(result.clone()));
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use futures_util::future::join_all;

    use super::*;

    /// For callers that arrive at these times: the number of the request that answers each, and when.
    async fn answers(request_ms: u64, arrivals_ms: [u64; 4]) -> Vec<(u64, u128)> {
        let start = tokio::time::Instant::now();
        let (shared, requests) = (SharedReadIndex::default(), AtomicU64::new(0));
        let get = |after_ms| {
            let (shared, requests) = (&shared, &requests);
            async move {
                tokio::time::sleep(Duration::from_millis(after_ms)).await;
                let request = async || {
                    let number = requests.fetch_add(1, Ordering::SeqCst);
                    tokio::time::sleep(Duration::from_millis(request_ms)).await;
                    Ok::<_, ()>(number)
                };
                (shared.get(request).await.unwrap(), start.elapsed().as_millis())
            }
        };
        join_all(arrivals_ms.map(get)).await
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_callers_share_a_request_that_started_after_their_call() {
        assert_eq!(answers(20, [0, 5, 6, 45]).await, [(0, 20), (1, 40), (1, 40), (2, 65)]);
    }

    #[tokio::test(start_paused = true)]
    async fn callers_do_not_wait_for_a_slow_request() {
        assert_eq!(answers(600, [0, 10, 20, 30]).await, [(0, 600), (1, 660), (2, 670), (3, 680)]);
    }

    #[tokio::test]
    async fn failed_and_cancelled_requests_are_not_shared() {
        let shared = SharedReadIndex::<u8>::default();
        assert_eq!(shared.get(async || Err("no")).await, Err("no"));
        let never = shared.get(std::future::pending::<Result<u8, ()>>);
        assert!(tokio::time::timeout(Duration::from_millis(10), never).await.is_err());
        assert_eq!(shared.get(async || Ok::<_, ()>(7)).await, Ok(7));
    }
}
