//! Remembers the outcome for a token: checking a signature costs more than most calls.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use sha2::{Digest, Sha256};

const TOKENS_MAX: usize = 10_000;

/// SHA-256 of a token → its outcome, and when the entry expires (time since the epoch).
pub struct TokenCache<T> {
    ttl: Duration,
    entries: Mutex<HashMap<[u8; 32], (T, Duration)>>,
}

impl<T: Clone> TokenCache<T> {
    pub fn new(ttl: Duration) -> Self {
        Self { ttl, entries: Mutex::default() }
    }

    pub fn get(&self, token: &str, now: Duration) -> Option<T> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.get(&digest(token)).filter(|(_, expires)| now < *expires).map(|(outcome, _)| outcome.clone())
    }

    /// `expires` is the token's own expiry. The entry may expire earlier.
    pub fn insert(&self, token: &str, outcome: T, now: Duration, expires: Duration) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.len() >= TOKENS_MAX {
            entries.retain(|_, (_, expires)| now < *expires);
        }
        if entries.len() < TOKENS_MAX {
            entries.insert(digest(token), (outcome, expires.min(now + self.ttl)));
        }
    }
}

fn digest(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}
