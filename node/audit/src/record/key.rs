//! The Ed25519 keys that sign records and audit logs.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};

/// A public key in X.509 form is this prefix and its 32 bytes (RFC 8410 §4).
const SPKI_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];

/// Computed from a key of the key ring, so each node has it, and it changes with the ring.
pub struct AuditKey(SigningKey);

impl AuditKey {
    pub fn new(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// The public key as in a PEM file, but without its first and last line.
    pub fn public(&self) -> String {
        STANDARD.encode([&SPKI_PREFIX[..], self.0.verifying_key().as_bytes()].concat())
    }

    pub(super) fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.0.sign(message).to_bytes()
    }
}

/// A public key as a PEM file.
pub fn pem(public: &str) -> String {
    format!("-----BEGIN PUBLIC KEY-----\n{public}\n-----END PUBLIC KEY-----\n")
}

/// The public keys in a file of [`pem`] keys.
pub fn read_public_keys(text: &str) -> Result<BTreeSet<String>, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("-----"));
    let keys: BTreeSet<String> = lines.map(str::to_owned).collect();
    match keys.iter().find(|key| decode(key).is_none()) {
        Some(_) => Err("it has a line that is no Ed25519 public key".to_owned()),
        None if keys.is_empty() => Err("it has no public key".to_owned()),
        None => Ok(keys),
    }
}

pub(super) fn is_signed(message: &[u8], public: &str, signature: &[u8; 64]) -> bool {
    decode(public).is_some_and(|key| key.verify_strict(message, &Signature::from_bytes(signature)).is_ok())
}

fn decode(public: &str) -> Option<VerifyingKey> {
    let bytes = STANDARD.decode(public).ok()?;
    VerifyingKey::from_bytes(bytes.strip_prefix(&SPKI_PREFIX)?.try_into().ok()?).ok()
}
