//! Protects the parts of a backup: each has a checksum, or is encrypted if there is a key.
//!
//! The name of a part is included. So a part that was damaged, renamed or exchanged is detected.
//!
//! | Bytes | Content |
//! |---|---|
//! | 1 | 1: with a checksum; 2: encrypted |
//! | 32 | SHA-256 of name, zero byte and content; or the salt of the part's key |
//! | rest | the content, compressed with LZ4; if it is encrypted, with AES-256-GCM |
//!
//! Each part has its own key: HKDF-SHA-256 of the secret and a random salt. So no nonce can repeat.

use agentprocess::hex;
use lz4_flex::block::{compress_prepend_size, decompress_size_prepended};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::{digest, hmac};

const WITH_CHECKSUM: u8 = 1;
const ENCRYPTED: u8 = 2;
const SALT_BYTES: usize = 32;
/// Maximum size of a part's content. Larger ones count as damaged, which limits the memory for reading one.
const CONTENT_BYTES_MAX: u32 = 256 << 20;
/// Minimum length of the secret, in bytes.
pub const SECRET_BYTES_MIN: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    #[error("{0} is damaged, or belongs in another place")]
    Damaged(String),
    #[error("{0} is encrypted with another key; name its variable in backup.key_env or backup.other_keys_env")]
    OtherKey(String),
    #[error("{0} is encrypted; set the variable with the key (backup.key_env)")]
    NoKey(String),
    #[error(
        "{0} is not encrypted, although there is a key; it was not written by this cluster, or before the key was set. To read it, add none to backup.other_keys_env"
    )]
    NotEncrypted(String),
    #[error("cannot encrypt: no random numbers")]
    Random,
}

/// Encrypts and decrypts the parts of a backup.
pub struct BackupCipher {
    secret: Option<Vec<u8>>,
    /// Other keys of a rotation. They only open.
    others: Vec<Self>,
}

impl BackupCipher {
    /// Returns the seal for this secret. Without a secret, parts are not encrypted.
    pub fn new(secret: Option<&str>) -> Self {
        Self { secret: secret.map(|secret| secret.as_bytes().to_vec()), others: Vec::new() }
    }

    /// With `None` among them, parts that are not encrypted open, too.
    #[must_use]
    pub fn with_other_keys(self, secrets: impl IntoIterator<Item = Option<String>>) -> Self {
        Self { others: secrets.into_iter().map(|secret| Self::new(secret.as_deref())).collect(), ..self }
    }

    /// The key with this [id](Self::key_id).
    pub fn with_id(&self, id: Option<&str>) -> Option<&Self> {
        std::iter::once(self).chain(&self.others).find(|seal| seal.key_id().as_deref() == id)
    }

    /// Identifies the key without revealing it. `None` without a key.
    pub fn key_id(&self) -> Option<String> {
        let id = self.derive(b"quorate backup key id")?;
        Some(hex(&id[..4]))
    }

    fn derive(&self, purpose: &[u8]) -> Option<[u8; 32]> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_ref()?);
        hmac::sign(&key, purpose).as_ref().try_into().ok()
    }

    pub fn seal(&self, name: &str, content: &[u8]) -> Result<Vec<u8>, SealError> {
        let compressed = compress_prepend_size(content);
        let Some(secret) = &self.secret else {
            return Ok([&[WITH_CHECKSUM], checksum(name, &compressed).as_ref(), &compressed].concat());
        };
        let mut salt = [0; SALT_BYTES];
        quorate_env::random::fill(&mut salt).map_err(|_| SealError::Random)?;
        let mut encrypted = compressed;
        let key = part_key(secret, &salt).ok_or(SealError::Random)?;
        let sealed = key.seal_in_place_append_tag(zero_nonce(), Aad::from(name), &mut encrypted);
        sealed.map_err(|_| SealError::Random)?;
        Ok([&[ENCRYPTED], salt.as_slice(), &encrypted].concat())
    }

    /// The content of a sealed part. A part does not name its key, so this tries each.
    pub fn open(&self, name: &str, sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        let with_other = || self.others.iter().find_map(|other| other.open_with_own_key(name, sealed).ok());
        self.open_with_own_key(name, sealed).or_else(|error| with_other().ok_or(error))
    }

    fn open_with_own_key(&self, name: &str, sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        let damaged = || SealError::Damaged(name.to_owned());
        let (form, rest) = sealed.split_first().ok_or_else(damaged)?;
        let (head, body) = rest.split_at_checked(SALT_BYTES).ok_or_else(damaged)?;
        match (*form, &self.secret) {
            (WITH_CHECKSUM, None) if checksum(name, body).as_ref() == head => decompress(body).ok_or_else(damaged),
            (WITH_CHECKSUM, Some(_)) => Err(SealError::NotEncrypted(name.to_owned())),
            (ENCRYPTED, None) => Err(SealError::NoKey(name.to_owned())),
            (ENCRYPTED, Some(secret)) => {
                let key = part_key(secret, head).ok_or_else(damaged)?;
                let mut body = body.to_vec();
                let opened = key.open_in_place(zero_nonce(), Aad::from(name), &mut body).map_err(|_| damaged())?;
                decompress(opened).ok_or_else(damaged)
            }
            _ => Err(damaged()),
        }
    }

    /// A checksum of a readable text. With a key, nobody can compute it without the key.
    pub fn sign(&self, name: &str, text: &str) -> String {
        let secret = self.derive(b"quorate backup manifest").unwrap_or_default();
        let mut signing = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &secret));
        signing.update(name.as_bytes());
        signing.update(&[0]);
        signing.update(text.as_bytes());
        hex(signing.sign().as_ref())
    }
}

fn checksum(name: &str, content: &[u8]) -> digest::Digest {
    let mut hash = digest::Context::new(&digest::SHA256);
    hash.update(name.as_bytes());
    hash.update(&[0]);
    hash.update(content);
    hash.finish()
}

fn decompress(bytes: &[u8]) -> Option<Vec<u8>> {
    let size = u32::from_le_bytes(*bytes.first_chunk()?);
    (size <= CONTENT_BYTES_MAX).then(|| decompress_size_prepended(bytes).ok()).flatten()
}

/// Derives a part's key from the secret. It never returns `None` for a key of this length.
fn part_key(secret: &[u8], salt: &[u8]) -> Option<LessSafeKey> {
    let (extracted, purpose) = (Salt::new(HKDF_SHA256, salt).extract(secret), [b"quorate backup part".as_slice()]);
    let key = extracted.expand(&purpose, &AES_256_GCM).ok()?;
    Some(LessSafeKey::new(UnboundKey::from(key)))
}

/// Each key is used once.
fn zero_nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    const SECRET: &str = "a secret with at least 32 characters";

    #[test]
    fn damaged_and_exchanged_parts_are_detected() {
        for seal in [BackupCipher::new(None), BackupCipher::new(Some(SECRET))] {
            let content = b"a canary, a canary, a canary".repeat(9);
            let sealed = seal.seal("a/1", &content).unwrap();
            assert_eq!(seal.open("a/1", &sealed).unwrap(), content);
            assert_eq!(seal.open("a/2", &sealed), Err(SealError::Damaged("a/2".to_owned())));
            for position in 0..sealed.len() {
                let mut damaged = sealed.clone();
                damaged[position] ^= 1;
                assert!(seal.open("a/1", &damaged).is_err(), "byte {position}");
                assert!(seal.open("a/1", &sealed[..position]).is_err(), "{position} bytes");
            }
        }
    }

    #[test]
    fn an_encrypted_part_needs_its_key() {
        let (plain, encrypted) = (BackupCipher::new(None), BackupCipher::new(Some(SECRET)));
        let sealed = encrypted.seal("a", b"a canary").unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"canary"));
        assert_ne!(encrypted.seal("a", b"a canary").unwrap(), sealed, "each part has a key of its own");
        assert_eq!(plain.open("a", &sealed), Err(SealError::NoKey("a".to_owned())));
        let other = BackupCipher::new(Some("another secret with 32 characters"));
        assert_eq!(other.open("a", &sealed), Err(SealError::Damaged("a".to_owned())));
        assert_ne!(other.key_id(), encrypted.key_id());
        let unencrypted = plain.seal("a", b"forged").unwrap();
        assert_eq!(encrypted.open("a", &unencrypted), Err(SealError::NotEncrypted("a".to_owned())));
        assert_ne!(encrypted.sign("a", "{}"), plain.sign("a", "{}"));
        assert_ne!(plain.sign("a", "{}"), plain.sign("b", "{}"));
    }
}
