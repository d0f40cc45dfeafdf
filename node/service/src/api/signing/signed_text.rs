//! Signed texts, such as tokens and cursors: `v1.<payload>.<mac>`, with both parts in base64url without padding. The
//! payload starts with the number of the signing key. It is not encrypted.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_proto::{Refusal, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::keys::{Key, KeyUse};
use crate::api::Api;

/// Signs `payload` and `context`. The context is not part of the text, and must be the same for [`Api::verify`].
pub(crate) fn sign<T: Serialize>(key: &Key, usage: KeyUse, context: &[u8], payload: &T) -> String {
    sign_encoded(key, usage, context, &codec::encode(payload))
}

pub(crate) fn sign_encoded(key: &Key, usage: KeyUse, context: &[u8], payload: &[u8]) -> String {
    let bytes = [&key.id.to_be_bytes(), payload].concat();
    let mac = key.sign(usage, &[context, &bytes]);
    format!("v1.{}.{}", URL_SAFE_NO_PAD.encode(bytes), URL_SAFE_NO_PAD.encode(mac))
}

/// A parsed text whose signature is not verified yet.
#[derive(Debug)]
pub(crate) struct SignedText {
    bytes: Vec<u8>,
    mac: Vec<u8>,
    /// Number of the signing key, as the text claims.
    pub(crate) key: u32,
}

/// Returns `None` if the format is invalid. Accepts only one spelling of each text: no padding, white space or stray
/// bits in base64.
pub(crate) fn parse(text: &str) -> Option<SignedText> {
    let (bytes, mac) = text.strip_prefix("v1.")?.split_once('.')?;
    let (bytes, mac) = (URL_SAFE_NO_PAD.decode(bytes).ok()?, URL_SAFE_NO_PAD.decode(mac).ok()?);
    let key = u32::from_be_bytes(*bytes.first_chunk()?);
    Some(SignedText { bytes, mac, key })
}

impl SignedText {
    /// Returns the payload if the signature is valid.
    pub(crate) fn verify<T: DeserializeOwned>(&self, key: &Key, usage: KeyUse, context: &[u8]) -> Option<T> {
        if !key.verify(usage, &[context, &self.bytes], &self.mac) {
            return None;
        }
        self.unverified()
    }

    /// The payload without verifying the signature. Anyone can have made it.
    pub(crate) fn unverified<T: DeserializeOwned>(&self) -> Option<T> {
        let payload = self.bytes.get(4..)?;
        codec::decode(payload).or_else(|_| codec::decode_format_1(payload)).ok()
    }
}

impl Api {
    /// The payload of a text that this cluster signed. `None` for any other text.
    pub(crate) async fn verify<T: DeserializeOwned>(
        &self,
        text: &str,
        usage: KeyUse,
        context: &[u8],
    ) -> Result<Option<T>, Refusal> {
        let Some(text) = parse(text) else { return Ok(None) };
        let key = self.find_key(text.key).await?;
        self.check_withdrawn(text.key, usage)?;
        Ok(key.and_then(|key| text.verify(&key, usage, context)))
    }
}
