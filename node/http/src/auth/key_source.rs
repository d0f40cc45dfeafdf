//! Provides the keys of a token issuer: from the settings, or fetched from its URL and cached.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jsonwebtoken::{Algorithm, DecodingKey};
use tokio::time::Instant;

use super::health::Outage;
use super::keys::KeySet;
use super::provider::Provider;

/// Keys older than this are fetched again.
const REFRESH_AFTER: Duration = Duration::from_mins(10);
/// Maximum age of cached keys, even if the issuer is unreachable. Otherwise a revoked key could stay valid forever.
const STALE_MAX: Duration = Duration::from_hours(24);
/// Minimum time between two fetches, so that tokens with invented key ids cause no load at the issuer.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The issuer has no such key.
    Unknown,
    /// The issuer is unreachable, and no usable keys are cached.
    Unavailable(String),
}

pub enum KeySource {
    Fixed(KeySet),
    Remote(Arc<RemoteKeys>),
}

/// Keys fetched from a URL, with their cache.
pub struct RemoteKeys {
    pub(super) provider: Provider,
    cached: Mutex<Option<(Instant, Arc<KeySet>)>>,
    /// Why the latest fetch failed.
    error: Mutex<Option<String>>,
    /// Locked during a fetch, so that concurrent callers share it.
    last_fetch: tokio::sync::Mutex<Option<Fetch>>,
}

struct Fetch {
    start: Instant,
    result: Result<(), String>,
}

impl KeySource {
    /// The key for a token with this `kid` and `alg` in its header.
    pub async fn find(&self, kid: Option<&str>, algorithm: Algorithm) -> Result<DecodingKey, KeyError> {
        match self {
            Self::Fixed(keys) => keys.find(kid, algorithm).cloned().ok_or(KeyError::Unknown),
            Self::Remote(remote) => remote.find(kid, algorithm).await,
        }
    }

    /// Finds a key without a call to the issuer.
    pub fn find_cached(&self, kid: Option<&str>, algorithm: Algorithm) -> Option<DecodingKey> {
        match self {
            Self::Fixed(keys) => keys.find(kid, algorithm).cloned(),
            Self::Remote(remote) => remote.usable()?.1.find(kid, algorithm).cloned(),
        }
    }
}

impl RemoteKeys {
    /// Fetches the keys when they are first needed.
    pub fn new(provider: Provider) -> Self {
        Self { provider, cached: Mutex::new(None), error: Mutex::new(None), last_fetch: tokio::sync::Mutex::new(None) }
    }

    /// Fetches the keys if they are missing or old, or if the last fetch failed. This does not count for the minimum interval, so
    /// that a caller is served as soon as the issuer is back.
    pub async fn refresh(&self) {
        let is_fresh = self.usable().is_some_and(|(at, _)| at.elapsed() < REFRESH_AFTER);
        if !is_fresh || self.outage().is_some() {
            // `outage` has the error.
            drop(self.fetch_now().await);
        }
    }

    pub(super) fn outage(&self) -> Option<Outage> {
        let error = self.error.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        Some(Outage { error, has_keys: self.usable().is_some() })
    }

    async fn find(&self, kid: Option<&str>, algorithm: Algorithm) -> Result<DecodingKey, KeyError> {
        let find = |(_, keys): (Instant, Arc<KeySet>)| keys.find(kid, algorithm).cloned();
        let cached = self.usable();
        let fetched_at = cached.as_ref().map(|(at, _)| *at);
        if let Some(key) = cached.and_then(find) {
            if fetched_at.is_some_and(|at| at.elapsed() < REFRESH_AFTER) {
                return Ok(key);
            }
            // One caller refreshes the keys. Until then, and if that fails, the old ones are used.
            let Ok(last) = self.last_fetch.try_lock() else { return Ok(key) };
            if self.fetch(last).await.is_err() {
                return Ok(key);
            }
        } else {
            let last = self.last_fetch.lock().await;
            // Another caller may have fetched the keys while this one waited for the lock.
            if self.usable().is_none_or(|(at, _)| Some(at) == fetched_at)
                && let Err(error) = self.fetch(last).await
                && self.usable().is_none()
            {
                return Err(KeyError::Unavailable(error));
            }
        }
        // The new keys may lack the one that was known before.
        self.usable().and_then(find).ok_or(KeyError::Unknown)
    }

    /// The cached keys and when they were fetched.
    fn usable(&self) -> Option<(Instant, Arc<KeySet>)> {
        let cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner).clone();
        cached.filter(|(at, _)| at.elapsed() < STALE_MAX)
    }

    /// Soon after the last fetch, this only returns its result.
    async fn fetch(&self, mut last: tokio::sync::MutexGuard<'_, Option<Fetch>>) -> Result<(), String> {
        if let Some(last) = last.as_ref().filter(|last| last.start.elapsed() < FETCH_INTERVAL_MIN) {
            return last.result.clone();
        }
        let start = Instant::now();
        // If the caller gives up, the next one does not fetch again at once.
        let unfinished = Err("the last fetch did not finish".to_owned());
        last.insert(Fetch { start, result: unfinished }).result = self.fetch_now().await;
        last.as_ref().map_or(Ok(()), |last| last.result.clone())
    }

    async fn fetch_now(&self) -> Result<(), String> {
        let set = self.provider.key_set().await;
        let keys = set.and_then(|(set, _)| KeySet::parse(&set));
        *self.error.lock().unwrap_or_else(PoisonError::into_inner) = keys.as_ref().err().cloned();
        let keys = keys.inspect_err(|error| {
            tracing::warn!(error, "cannot fetch the keys of a token issuer");
        })?;
        let fetched = Some((Instant::now(), Arc::new(keys)));
        *self.cached.lock().unwrap_or_else(PoisonError::into_inner) = fetched;
        Ok(())
    }
}
