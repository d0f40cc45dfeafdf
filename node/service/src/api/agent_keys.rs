//! Turns an agent key into a caller.
//!
//! A node reads a key in use from the catalog once a second, not for each call. The read is linearizable, and is trusted for
//! [`KEY_TRUSTED_FOR`] after it began. So a node that is cut off from the catalog cannot go on accepting a revoked key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_proto::agent_keys::{IDENTITY_PREFIX, TOKEN_PREFIX};
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Caller, Command, GroupId, Refusal};
use quorate_statemachine::catalog::agent_keys::{self, AgentKeyRow};
use quorate_statemachine::catalog::bindings;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, timeout};

use super::Api;

/// No node accepts a key later than this after its revocation. It is long enough for the catalog to elect a new leader.
pub const KEY_TRUSTED_FOR: Duration = Duration::from_secs(5);
const READ_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// How long a call waits for the catalog while an earlier read is still trusted.
const SHORT_WAIT: Duration = Duration::from_millis(200);
/// The last use of a key is stored again when it differs by this much.
const USE_PRECISION_MS: u64 = 10 * 60_000;
pub(crate) const ID_BYTES: usize = 8;

/// Why an agent key is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The key is unknown or revoked.
    Unknown,
    Expired,
    /// The catalog does not answer.
    Unavailable,
}

#[derive(Default)]
pub(super) struct KeyCache(Mutex<RecentKeys>);

#[derive(Default)]
struct RecentKeys {
    /// The cached keys by id, each with the time at which its read began.
    rows: BTreeMap<String, (Instant, Arc<AgentKeyRow>)>,
    /// The ids of the keys whose last use is to be stored.
    used: BTreeSet<String>,
}

impl KeyCache {
    fn lock(&self) -> MutexGuard<'_, RecentKeys> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, id: &str, age_max: Duration) -> Option<Arc<AgentKeyRow>> {
        self.lock().rows.get(id).filter(|(read_at, _)| read_at.elapsed() < age_max).map(|(_, row)| Arc::clone(row))
    }
}

pub(crate) fn is_id(text: &str) -> bool {
    text.len() == 2 * ID_BYTES && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

pub(crate) fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}

impl Api {
    pub async fn authenticate_key(&self, token: &str) -> Result<Caller, KeyError> {
        let parts = token.strip_prefix(TOKEN_PREFIX).and_then(|rest| rest.split_once('_'));
        let (id, _) = parts.filter(|(id, _)| is_id(id)).ok_or(KeyError::Unknown)?;
        let row = match self.key_cache.get(id, READ_AGAIN_AFTER) {
            Some(row) => row,
            None => self.read_agent_key(id).await?,
        };
        // The time of this comparison can reveal only the hash.
        if row.hash != hash(token) {
            return Err(KeyError::Unknown);
        }
        let now = self.clock.now();
        if now >= row.key.expires_at {
            return Err(KeyError::Expired);
        }
        if row.used_at.is_none_or(|at| at.0.abs_diff(now.0) >= USE_PRECISION_MS) {
            self.key_cache.lock().used.insert(id.to_owned());
        }
        let mut caller = row.key.caller(&row.org);
        caller.grant(quorate_proto::Grant::CreatedBy(&row.created_by));
        Ok(caller)
    }

    async fn read_agent_key(&self, id: &str) -> Result<Arc<AgentKeyRow>, KeyError> {
        let began = Instant::now();
        let wait = if self.key_cache.get(id, KEY_TRUSTED_FOR).is_some() { SHORT_WAIT } else { KEY_TRUSTED_FOR };
        match timeout(wait, self.read(GroupId::Catalog, |catalog| agent_keys::find(catalog, id))).await {
            Ok(Ok(Some(row))) => {
                self.key_cache.lock().rows.insert(id.to_owned(), (began, Arc::new(row)));
            }
            Ok(Ok(None)) => {
                self.forget_agent_key(id);
                return Err(KeyError::Unknown);
            }
            Ok(Err(_)) | Err(_) => {}
        }
        self.key_cache.get(id, KEY_TRUSTED_FOR).ok_or(KeyError::Unavailable)
    }

    /// Whether an existing key, or a trigger of a process with bindings, has the identity id of this caller. Reads nothing for other ids.
    pub async fn is_identity_taken(&self, caller: &Caller) -> Result<bool, Refusal> {
        if let Some(name) = caller.id.strip_prefix(IDENTITY_PREFIX) {
            let rows = self.read(GroupId::Catalog, |catalog| agent_keys::of_org(catalog, &caller.org)).await?;
            return Ok(rows.iter().any(|row| row.key.name == name));
        }
        let Some((process, _)) = caller.id.strip_prefix("trigger:").and_then(|path| path.split_once('/')) else {
            return Ok(false);
        };
        Ok(self.read(GroupId::Catalog, |catalog| bindings::rules(catalog, &caller.org, process)).await?.is_some())
    }

    pub(crate) fn forget_agent_key(&self, id: &str) {
        self.key_cache.lock().rows.remove(id);
    }

    /// Stores the last use of keys with one command for all, and forgets keys that are not in use.
    pub async fn record_key_use(&self) -> Result<(), String> {
        self.key_cache.lock().rows.retain(|_, (read_at, _)| read_at.elapsed() < KEY_TRUSTED_FOR);
        let keys = self.key_cache.lock().used.clone();
        if keys.is_empty() {
            return Ok(());
        }
        let command = Command::Catalog(CatalogCommand::RecordKeyUse { keys: keys.clone() });
        self.groups.change(GroupId::Catalog, command).await?;
        let mut recent = self.key_cache.lock();
        for id in &keys {
            recent.used.remove(id);
            if let Some((_, row)) = recent.rows.get_mut(id) {
                Arc::make_mut(row).used_at = Some(self.clock.now());
            }
        }
        Ok(())
    }
}
