//! The key ring: the secrets that sign tokens, cursors and file URLs. It is stored in the catalog, so that each node
//! can verify what another node signed, and shards contain no secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use agentprocess::time::{Span, Timestamp};
use hmac::{Hmac, KeyInit, Mac};
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Code, Command, GroupId, Refusal};
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::store::{Fatal, Read};
use sha2::Sha256;

use crate::api::envelope::{invalid, retry};
use crate::api::{Api, random_bytes};

/// The purpose of a signature. A signature for one purpose is invalid for all others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyUse(&'static str);

impl KeyUse {
    /// The key signs claim tokens.
    pub(crate) const TOKEN: Self = Self("quorate token 1");
    pub(crate) const CURSOR: Self = Self("quorate cursor 1");
    pub(crate) const URL: Self = Self("quorate url 1");
    /// The key derives file ids.
    pub(crate) const UPLOAD: Self = Self("quorate upload 1");
    /// Join tokens of new nodes.
    pub(crate) const JOIN: Self = Self("quorate join 1");
    /// The key signs sessions of the pages.
    pub(crate) const SESSION: Self = Self("quorate session 1");
    /// Sign-ins that are not complete.
    pub(crate) const SIGN_IN: Self = Self("quorate sign-in 1");
    /// Seeds of the keys that sign records and audit logs.
    pub(crate) const AUDIT: Self = Self("quorate audit 1");
    /// Seeds of the keys that sign receipts.
    pub(crate) const RECEIPT: Self = Self("quorate receipt 1");
}

#[derive(Clone)]
pub(crate) struct Key {
    /// Number of the key in the key ring.
    pub(crate) id: u32,
    secret: [u8; 32],
}

impl Key {
    #[cfg(test)]
    pub(crate) fn new(id: u32, secret: [u8; 32]) -> Self {
        Self { id, secret }
    }

    fn mac(&self, usage: KeyUse, parts: &[&[u8]]) -> Hmac<Sha256> {
        #[expect(clippy::expect_used, reason = "HMAC takes keys of every length")]
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.secret).expect("any length");
        for part in [usage.0.as_bytes()].iter().chain(parts) {
            // Lengths keep ("a", "bc") and ("ab", "c") apart.
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac
    }

    pub(crate) fn sign(&self, usage: KeyUse, parts: &[&[u8]]) -> [u8; 32] {
        self.mac(usage, parts).finalize().into_bytes().into()
    }

    /// Verifies a MAC in constant time.
    pub(crate) fn verify(&self, usage: KeyUse, parts: &[&[u8]], mac: &[u8]) -> bool {
        self.mac(usage, parts).verify_slice(mac).is_ok()
    }
}

/// The keys that this node has read. Keys are only added and withdrawn, so what is missing here is new.
#[derive(Default)]
pub(crate) struct KeyRing(Mutex<KnownKeys>);

#[derive(Default)]
struct KnownKeys {
    secrets: BTreeMap<u32, [u8; 32]>,
    added_at: BTreeMap<u32, Timestamp>,
    withdrawn: BTreeSet<u32>,
}

impl KeyRing {
    fn get(&self, id: u32) -> Option<Key> {
        self.lock().secrets.get(&id).map(|secret| Key { id, secret: *secret })
    }

    fn newest(&self) -> Option<Key> {
        self.lock().secrets.last_key_value().map(|(id, secret)| Key { id: *id, secret: *secret })
    }

    /// The newest key of at least this age, or else the oldest one.
    pub(super) fn of_age(&self, age: Span, now: Timestamp) -> Option<Key> {
        let known = self.lock();
        let has_age = |id: &u32| known.added_at.get(id).is_none_or(|at| at.plus(age) <= now);
        let found = known.secrets.iter().rfind(|(id, _)| has_age(id)).or_else(|| known.secrets.first_key_value());
        found.map(|(id, secret)| Key { id: *id, secret: *secret })
    }

    fn is_withdrawn(&self, id: u32) -> bool {
        self.lock().withdrawn.contains(&id)
    }

    /// The state of the catalog may be older than what this node knows.
    fn update(&self, state: &dyn Read) -> Result<(), Fatal> {
        let (keys, withdrawn) = (catalog::keys(state)?, catalog::withdrawn_keys(state)?);
        let times = catalog::key_times(state)?;
        let mut known = self.lock();
        let KnownKeys { secrets, added_at, withdrawn: all_withdrawn } = &mut *known;
        all_withdrawn.extend(withdrawn.into_keys());
        secrets.extend(keys);
        added_at.extend(times);
        secrets.retain(|id, _| !all_withdrawn.contains(id));
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, KnownKeys> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Api {
    /// The newest key. Creates the first key of a new cluster. If two nodes do so at once, both keys are added, and
    /// both nodes read them.
    pub(crate) async fn signing_key(&self) -> Result<Key, Refusal> {
        if let Some(key) = self.key_ring.newest() {
            return Ok(key);
        }
        self.read_key_ring().await?;
        if self.key_ring.newest().is_none() {
            let add = Command::Catalog(CatalogCommand::AddKey { secret: random_bytes()? });
            self.groups.propose(GroupId::Catalog, add).await??;
            self.read_key_ring().await?;
        }
        self.key_ring.newest().ok_or_else(|| retry("no signing key"))
    }

    /// Finds a key by number. Reads the key ring again if the number is higher than all known ones.
    pub(crate) async fn find_key(&self, id: u32) -> Result<Option<Key>, Refusal> {
        if let Some(key) = self.key_ring.get(id) {
            return Ok(Some(key));
        }
        if self.key_ring.newest().is_none_or(|newest| id > newest.id) {
            self.read_key_ring().await?;
        }
        Ok(self.key_ring.get(id))
    }

    /// All keys that are not withdrawn. If the catalog does not answer, those that this node has read.
    pub(crate) async fn valid_keys(&self) -> Vec<Key> {
        self.read_key_ring().await.ok();
        self.key_ring.lock().secrets.iter().map(|(id, secret)| Key { id: *id, secret: *secret }).collect()
    }

    async fn read_key_ring(&self) -> Result<(), Refusal> {
        self.read(GroupId::Catalog, |state| self.key_ring.update(state)).await
    }

    /// Uses the keys in this state of the catalog from now on, and refuses withdrawn ones.
    pub fn update_keys(&self, catalog: &dyn Read) -> Result<(), Fatal> {
        self.key_ring.update(catalog)
    }

    pub(crate) fn check_withdrawn(&self, id: u32, usage: KeyUse) -> Result<(), Refusal> {
        if !self.key_ring.is_withdrawn(id) {
            return Ok(());
        }
        let advice = match usage {
            KeyUse::TOKEN => {
                "token: its key was withdrawn by an operator; claim the step again after the lease has ended"
            }
            KeyUse::CURSOR => "cursor: its key was withdrawn by an operator; leave it out to start from the first page",
            KeyUse::JOIN => {
                let message =
                    "the key of the join token was withdrawn; make another one with quorate cluster join-token";
                return Err(Refusal::new(Code::Forbidden, message));
            }
            _ => "its key was withdrawn by an operator",
        };
        Err(invalid(vec![advice.to_owned()]))
    }
}
