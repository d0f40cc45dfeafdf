//! The token of a claim, and the loop that renews its lease, for the worker and the gateway.

use std::time::Duration;

use quorate_views::claim::Renewal;
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, sleep_until};

use crate::server::{CALL_TIMEOUT, CallError, Server, request_id};

const LONGEST_RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

pub struct ClaimToken<'a> {
    server: &'a Server,
    run: String,
    /// The length of a lease. `None` if the server does not renew leases.
    lease: Option<Duration>,
    /// Locked during each call that uses the token, since a renewal invalidates it.
    pub current: Mutex<Grant>,
}

pub struct Grant {
    pub token: String,
    /// The lease started after this instant. Unlike `expiresAt`, it needs no synchronized clocks.
    pub requested_at: Instant,
    /// A renewal that was sent, but not answered. Only its repetition tells which token is valid.
    renewal: Option<(Value, Instant)>,
}

impl Grant {
    pub fn new(token: String, requested_at: Instant) -> Self {
        Self { token, requested_at, renewal: None }
    }
}

impl<'a> ClaimToken<'a> {
    pub fn new(server: &'a Server, run: &str, lease: Option<Duration>, grant: Grant) -> Self {
        Self { server, run: run.to_owned(), lease, current: Mutex::new(grant) }
    }

    /// The valid token, if the lease has not ended.
    pub async fn lock(&self) -> Result<MutexGuard<'_, Grant>, CallError> {
        let mut current = self.current.lock().await;
        match self.finish_renewal(&mut current, CALL_TIMEOUT).await {
            Ok(()) | Err(CallError::Refused(_)) => Ok(current),
            Err(error) => Err(error),
        }
    }

    /// Renews the lease now, if the server can. People see `progress` on the run's page.
    pub async fn renew(&self, progress: &str) -> Result<(), CallError> {
        if self.lease.is_none() {
            return Ok(());
        }
        self.send_renewal(&mut *self.lock().await?, Some(progress.to_owned()), CALL_TIMEOUT).await
    }

    /// Runs `work` to its end, and renews the lease as far as possible.
    pub async fn renewing<T>(&self, work: impl Future<Output = T>, progress: impl Fn() -> Option<String>) -> T {
        let renew = async {
            loop {
                // After any other failure, the work may still claim the step again.
                if self.keep_renewing(&progress).await.has_issue("run_ended") {
                    return std::future::pending().await;
                }
                sleep(FAILURE_PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            result = work => result,
            never = Box::pin(renew) => never,
        }
    }

    /// Returns when a renewal has failed.
    pub async fn keep_renewing(&self, progress: impl Fn() -> Option<String>) -> CallError {
        let Some(lease) = self.lease else { return std::future::pending().await };
        loop {
            let requested_at = self.current.lock().await.requested_at;
            sleep_until(requested_at + (lease / 3).min(LONGEST_RENEWAL_INTERVAL)).await;
            let mut current = self.current.lock().await;
            // After a stall, the server decides whether the lease is still valid.
            let remaining = lease.saturating_sub(requested_at.elapsed()).max(Duration::from_secs(1));
            if let Err(error) = self.send_renewal(&mut current, progress(), remaining).await {
                return error;
            }
        }
    }

    /// Can be cancelled without losing the token.
    async fn send_renewal(
        &self,
        current: &mut Grant,
        progress: Option<String>,
        limit: Duration,
    ) -> Result<(), CallError> {
        let mut arguments = json!({ "token": current.token, "requestId": request_id(&self.run) });
        if let Some(progress) = progress {
            arguments["progress"] = progress.into();
        }
        current.renewal.get_or_insert((arguments, Instant::now()));
        self.finish_renewal(current, limit).await
    }

    async fn finish_renewal(&self, current: &mut Grant, limit: Duration) -> Result<(), CallError> {
        let Some((arguments, requested_at)) = current.renewal.clone() else { return Ok(()) };
        let result = self.server.call_for_field("renew", &arguments, limit, Renewal::TOKEN).await;
        if matches!(result, Err(CallError::Refused(_))) {
            current.renewal = None;
        }
        *current = Grant::new(result?, requested_at);
        Ok(())
    }
}
