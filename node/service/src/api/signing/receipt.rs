//! Signs receipts as JWTs with Ed25519 (RECEIPT, RFC 8037). Each key of the key ring gives one key that signs nothing else.

use agentprocess::json::{Object, Value};
use agentprocess::time::{Span, Timestamp};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ed25519_dalek::{Signer as _, SigningKey};
use quorate_proto::Refusal;
use quorate_raft::blocker::BlockedWork;

use super::keys::{Key, KeyUse};
use crate::api::Api;
use crate::api::envelope::retry;

const LIFE_MAX: Span = Span(300_000);
/// How long a key is published before it signs. By default, the JWT libraries of Python and Node.js cache a key set at most this long.
const KEY_AGE_MIN: Span = Span(600_000);
const ALGORITHM: &str = "EdDSA";

fn signing_key(key: &Key) -> SigningKey {
    SigningKey::from_bytes(&key.sign(KeyUse::RECEIPT, &[]))
}

/// Encodes the public key. It is also the key's id: after a restore, a number of the key ring can belong to another key.
fn public(key: &SigningKey) -> String {
    URL_SAFE_NO_PAD.encode(key.verifying_key().as_bytes())
}

impl Api {
    /// Signs a receipt. It has no `iat`, since libraries refuse one that is ahead of their clock.
    pub(crate) fn sign_receipt(
        &self,
        mut claims: Object,
        issuer: &str,
        at: Timestamp,
        lease_end: Timestamp,
    ) -> Result<String, Refusal> {
        if let Some(blocker) = self.groups.authority().stops(BlockedWork::Effects) {
            return Err(retry(&format!("this node signs no receipts, since {}", blocker.reason.cause())));
        }
        self.note_effect();
        // The node has read the key ring for the claim's token.
        let key = signing_key(&self.key_ring.of_age(KEY_AGE_MIN, at).ok_or_else(|| retry("no signing key"))?);
        let expires = lease_end.min(at.plus(LIFE_MAX));
        let mut header = Object::new();
        header.set("alg", ALGORITHM).set("typ", "JWT").set("kid", public(&key));
        claims.set("iss", issuer).set("exp", u64::try_from(expires.0 / 1000).unwrap_or(0));
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes()).to_bytes())))
    }

    /// The public keys as a JWK set. It is never empty: a library would cache that, and refuse the first receipt.
    pub async fn receipt_keys(&self) -> Result<Object, Refusal> {
        self.signing_key().await?;
        let jwk = |key: &Key| {
            let (public, mut fields) = (public(&signing_key(key)), Object::new());
            fields.set("kty", "OKP").set("crv", "Ed25519").set("alg", ALGORITHM).set("use", "sig");
            fields.set("kid", public.as_str()).set("x", public);
            Value::from(fields)
        };
        let mut set = Object::new();
        set.set("keys", self.valid_keys().await.iter().map(jwk).collect::<Vec<_>>());
        Ok(set)
    }
}
