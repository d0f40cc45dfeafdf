//! Concurrent reads share one read index (Raft §6.4): the leader confirms its leadership once for all of them.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Mutex;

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
        let mut last = self.last.lock().await;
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

    use std::time::Duration;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn concurrent_callers_share_a_request_that_started_after_their_call() {
        let (shared, requests) = (SharedReadIndex::default(), AtomicU64::new(0));
        let get = |after_ms| {
            let (shared, requests) = (&shared, &requests);
            async move {
                tokio::time::sleep(Duration::from_millis(after_ms)).await;
                let request = async || {
                    let number = requests.fetch_add(1, Ordering::SeqCst);
                    tokio::time::sleep(Duration::from_millis(200)).await;
                    Ok::<_, ()>(number)
                };
                shared.get(request).await.unwrap()
            }
        };
        assert_eq!(join_all([get(0), get(50), get(60), get(70)]).await, [0, 1, 1, 1]);
        assert_eq!(get(0).await, 2);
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
