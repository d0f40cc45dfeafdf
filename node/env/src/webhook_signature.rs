//! Makes and checks the signatures of webhooks. All are HMAC-SHA256, and are compared in constant time.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use quorate_proto::inbound::Encoding;
use sha2::Sha256;

const DIGEST_BYTES: usize = 32;
const PREFIX: &[u8] = b"whsec_";

/// The header `webhook-signature` of Standard Webhooks. `timestamp` is the text of the header `webhook-timestamp`.
///
/// The key of a secret in the form `whsec_BASE64` is the decoded part. Any other secret is the key itself.
pub fn standard(secret: &[u8], id: &str, timestamp: &str, body: &[u8]) -> String {
    let mac = mac(standard_key(secret).as_deref().unwrap_or(secret), format!("{id}.{timestamp}.").as_bytes());
    format!("v1,{}", STANDARD.encode(mac.chain_update(body).finalize().into_bytes()))
}

/// The keys that a sender's secret can stand for. The libraries of Standard Webhooks also decode one without `whsec_`.
pub fn standard_keys(secret: &[u8]) -> Vec<Vec<u8>> {
    base64(secret.strip_prefix(PREFIX).unwrap_or(secret)).into_iter().chain([secret.to_vec()]).collect()
}

/// Decodes a secret of the form `whsec_BASE64`, with or without padding. Returns `None` for other secrets.
pub fn standard_key(secret: &[u8]) -> Option<Vec<u8>> {
    secret.strip_prefix(PREFIX).and_then(base64)
}

/// The HMAC of a text, with the secret itself as the key.
pub fn plain(secret: &[u8], text: &[u8]) -> Vec<u8> {
    mac(secret, text).finalize().into_bytes().to_vec()
}

/// Whether one of the signatures is the HMAC of the text. Without an encoding, each may have either.
pub fn has_valid(signatures: &[&str], encoding: Option<Encoding>, key: &[u8], text: &[u8]) -> bool {
    let mac = mac(key, text);
    let decode = |signature: &str| match (encoding, signature.len() == 2 * DIGEST_BYTES) {
        (None | Some(Encoding::Hex), true) => {
            (0..DIGEST_BYTES).map(|byte| u8::from_str_radix(signature.get(2 * byte..2 * byte + 2)?, 16).ok()).collect()
        }
        (None | Some(Encoding::Base64), false) => base64(signature.as_bytes()),
        (Some(_), _) => None,
    };
    signatures.iter().filter_map(|signature| decode(signature)).any(|bytes| mac.clone().verify_slice(&bytes).is_ok())
}

/// Compares a fixed token with the secret. The time that it takes tells nothing about the secret.
pub fn is_token(token: &str, secret: &[u8]) -> bool {
    mac(secret, secret).verify_slice(&plain(secret, token.as_bytes())).is_ok()
}

fn base64(text: &[u8]) -> Option<Vec<u8>> {
    STANDARD.decode(text).or_else(|_| STANDARD_NO_PAD.decode(text)).ok().filter(|bytes| !bytes.is_empty())
}

fn mac(key: &[u8], text: &[u8]) -> Hmac<Sha256> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("any length");
    mac.chain_update(text)
}

#[cfg(test)]
mod tests {
    use quorate_statemachine::shard::data::hex;

    use super::*;

    const SECRET: &[u8] = b"0123456789abcdef";
    const SIGNATURE: &str = "v1,e3jgWwaZNley/JTjJmNzCQmpxUWjp7ndE35XXSmUiIs=";

    #[test]
    fn each_form_of_a_secret_gives_the_standard_signature() {
        for secret in [SECRET, b"whsec_MDEyMzQ1Njc4OWFiY2RlZg", b"whsec_MDEyMzQ1Njc4OWFiY2RlZg=="] {
            assert_eq!(standard(secret, "n_0_1", "1800000000", b"{}"), SIGNATURE);
        }
    }

    #[test]
    fn a_signature_is_hex_or_base64() {
        let digest = plain(SECRET, b"{}");
        for encoded in [hex(&digest), hex(&digest).to_uppercase(), STANDARD.encode(&digest)] {
            let is_valid = |text: &[u8]| has_valid(&["AAAA", &encoded], None, SECRET, text);
            assert!(is_valid(b"{}") && !is_valid(b"[]"), "{encoded}");
        }
        assert!(!has_valid(&[&hex(&digest)], Some(Encoding::Base64), SECRET, b"{}"));
        for wrong in [String::new(), STANDARD.encode(&digest[..8]), format!("a{}", "€".repeat(21))] {
            assert!(!has_valid(&[&wrong], None, SECRET, b"{}"), "{wrong}");
        }
    }
}
